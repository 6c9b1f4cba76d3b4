//! Keeps faults out of the quiet periods that a workload asks for ([`Environment::quiet`](crate::Environment::quiet)).

use super::wait_until_set;
use std::future::{Future, pending};
use tokio::sync::watch;

/// Plays a fault, unless `quiet` is set. `play` gets a flag that is set as soon as `quiet` or `stopped` is.
pub(super) async fn unless_quiet<F: Future>(
    quiet: Option<watch::Receiver<bool>>,
    mut stopped: watch::Receiver<bool>,
    play: impl FnOnce(watch::Receiver<bool>) -> F,
) -> Option<F::Output> {
    let Some(mut quiet) = quiet else { return Some(play(stopped).await) };
    if *quiet.borrow() {
        return None;
    }
    let (ending, ended) = watch::channel(false);
    let end_early = async {
        tokio::select! {
            () = wait_until_set(&mut quiet) => {}
            () = wait_until_set(&mut stopped) => {}
        }
        ending.send_replace(true);
        pending().await
    };
    tokio::select! {
        biased;
        never = end_early => never,
        played = play(ended) => Some(played),
    }
}

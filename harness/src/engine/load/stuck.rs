//! Ends a run as soon as its files prove that the system is stuck.
//!
//! Each phase after the work waits for up to the recovery limit, but the limit counts only once, from the last heal. So
//! the check `recovery` is asked while these phases wait.

use crate::engine::context::RunContext;
use crate::verdicts::judging;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// The least time between two looks at the files.
const PAUSE: Duration = Duration::from_secs(1);
/// The pause is at least this many times as long as the last look, so that the nodes keep their processors.
const PAUSE_FACTOR: u32 = 5;
/// A history with more events is not read early, because that would take the memory of the final check.
const MAX_EVENTS: u64 = 1_000_000;

/// Completes once the check `recovery` is invalid, and no further waiting can change that.
pub(in crate::engine) fn proven(run: &RunContext<'_>) -> impl Future<Output = ()> + use<> {
    let (folder, subject) = (run.folder.clone(), run.plan.subject.clone());
    let (hooks, recorder) = (run.nemesis_hooks.clone(), Arc::clone(&run.worker_context.recorder));
    let (limit, can_be_stuck) =
        (run.plan.recovery_limit, !run.plan.recovery_unclaimed && run.load.has_history());
    async move {
        let mut pause = PAUSE;
        while can_be_stuck && recorder.len() <= MAX_EVENTS {
            tokio::time::sleep(pause).await;
            if hooks.calm_time() < limit {
                continue;
            }
            let (folder, subject, started) = (folder.clone(), subject.clone(), Instant::now());
            let is_stuck = tokio::task::spawn_blocking(move || judging::is_stuck(&folder, subject));
            if is_stuck.await.unwrap_or(false) {
                return;
            }
            pause = PAUSE.max(started.elapsed() * PAUSE_FACTOR);
        }
        std::future::pending().await
    }
}

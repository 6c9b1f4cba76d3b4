//! Asks every node for a write when a fault has silenced the cluster.
//!
//! The usual clients may all wait for the lost node, or ask only followers. Their silence then does not show whether
//! another node has taken over.

use super::{Session, WorkerContext};
use history::NodeId;
use recording::recorder::RecordError;
use serde_json::json;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use workloads::Invocation;

/// The asking begins after one of so many parts of the limit, within these bounds.
const PARTS_OF_LIMIT: u32 = 8;
const SHORTEST_SILENCE: Duration = Duration::from_millis(500);
const LONGEST_SILENCE: Duration = Duration::from_secs(2);
/// How often to look for a silence, and the time between two attempts.
const PAUSE: Duration = Duration::from_millis(100);
/// The written values begin here, above all values of the work.
const FIRST_VALUE: u64 = 2_000_000_000;

/// Writes through `node` whenever no write has been acknowledged for long during one fault, until `end` becomes true.
///
/// `limit` is how soon the cluster must serve. `only_fault` returns the id of the fault in effect, if there is exactly one.
/// With `has_bounded_keys`, the writes go to the key by which the node shows its recovery.
pub(crate) async fn ask_in_silence(
    context: WorkerContext,
    node: NodeId,
    limit: Duration,
    has_bounded_keys: bool,
    only_fault: impl Fn() -> Option<u64>,
    mut end: watch::Receiver<bool>,
) -> Result<(), RecordError> {
    let patience = (limit / PARTS_OF_LIMIT).clamp(SHORTEST_SILENCE, LONGEST_SILENCE);
    let recorder = &context.recorder;
    // The only fault in effect, and the number of acknowledged writes. A change of either ends the silence.
    let mut state = (None, 0);
    let mut unchanged_since = Instant::now();
    let mut session = None;
    loop {
        tokio::select! {
            biased;
            _ = end.wait_for(|ended| *ended) => return Ok(()),
            () = sleep(PAUSE) => {}
        }

        let fault = only_fault();
        let seen = (fault, recorder.service().ok_writes);
        if fault.is_none() || seen != state {
            state = seen;
            unchanged_since = Instant::now();
            session = None;
        }
        if unchanged_since.elapsed() < patience {
            continue;
        }

        // If possible, each attempt has its own key, so that unknown outcomes do not pile up. The history grows with each attempt.
        let session = session.get_or_insert_with(|| Session::open(context.clone(), Some(node)));
        let number = recorder.len();
        let key = if has_bounded_keys {
            format!("recovery-{node}")
        } else {
            format!("silence-{node}-{number}")
        };
        session.perform(&Invocation::on_key("write", key, json!(FIRST_VALUE + number))).await?;
    }
}

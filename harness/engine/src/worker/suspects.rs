//! Reads and writes the keys that keep failing, so that the check `recovery` sees whether they are stuck.
//!
//! The workload may have retired such a key. The read comes first, because a write would hide that an earlier one was
//! lost.

use super::{Session, WorkerContext};
use recording::recorder::RecordError;
use serde_json::{Value, json};
use std::time::Duration;
use tokio::time::Instant;
use workloads::{Completion, Invocation};

/// How many keys are tried at most.
const MAX_KEYS: usize = 10;
/// The written values begin here, above all values of the work.
const FIRST_VALUE: u64 = 2_000_000_000;
/// Time between two attempts.
const PAUSE: Duration = Duration::from_millis(100);

/// Repeats a read and a write until they succeed, for each key that has failed for at least `span`. Gives up after the
/// first operation that has failed for `patience`.
pub(crate) async fn try_keys(
    context: &WorkerContext,
    span: Duration,
    patience: Duration,
) -> Result<(), RecordError> {
    let keys = context.recorder.failing_keys(span);
    if keys.is_empty() || !context.workload.is_key_value() {
        return Ok(());
    }

    let mut session = Session::open(context.clone(), None);
    'keys: for key in keys.iter().take(MAX_KEYS) {
        for f in ["read", "write"] {
            session.ready().await;
            let start = Instant::now();
            loop {
                // The history grows with each attempt, so its length makes the value unique.
                let value = if f == "write" {
                    json!(FIRST_VALUE + context.recorder.len())
                } else {
                    Value::Null
                };
                let invocation = Invocation::on_key(f, key, value);
                let completion = session.perform(&invocation).await?;

                if matches!(completion, Completion::Ok(_)) {
                    break;
                } else if session.was_redirected(&completion) {
                    // Another node is in charge of the key, so this refusal does not show that the key is stuck.
                    continue 'keys;
                } else if context.recorder.has_expired(start.elapsed(), patience) {
                    return Ok(());
                }
                tokio::time::sleep(PAUSE).await;
            }
        }
    }
    Ok(())
}

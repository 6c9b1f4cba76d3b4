//! Renews leases at their last moment, and asks at once whether they still exist.
//!
//! A renewal can race with the expiry of its lease only while one of them is being committed. The ordinary clients renew
//! early or never. This one renews a little later after each success and earlier after each refusal, so it stays at the
//! edge.

use super::session::{Session, WorkerContext};
use recording::recorder::RecordError;
use serde_json::{Value, json};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::timeout;
use workloads::{Completion, Invocation};

/// How many such clients a run has.
pub(crate) const CLIENTS: usize = 3;
/// The TTL is short, because each new leader restarts the timers.
const TTL: Duration = Duration::from_millis(300);
const STEP: Duration = Duration::from_millis(1);

/// Renews leases until `end` becomes true. Requires the workload `lock`.
pub(crate) async fn race_expiries(
    context: WorkerContext,
    mut end: watch::Receiver<bool>,
) -> Result<(), RecordError> {
    let grant =
        Invocation { f: "grant", key: None, value: json!({ "ttl_ms": TTL.as_millis() as u64 }) };
    let mut session = Session::open(context, None);
    let mut pause = TTL;
    let shortest_pause = TTL - STEP * 30;
    let mut lease = None;
    // A system may round the TTL up, so the steps are large until the first refusal.
    let mut step = TTL / 4;

    while timeout(pause, end.wait_for(|ended| *ended)).await.is_err() {
        if let Some(id) = lease.take() {
            let renew = Invocation { f: "renew", key: None, value: json!({ "lease": id }) };
            match session.perform(&renew).await? {
                Completion::Ok(Value::Bool(true)) => {
                    // The second renewal shows whether the lease still exists.
                    session.perform(&renew).await?;
                    lease = Some(id);
                    // The renewal was in time, so the next one comes later.
                    pause += step;
                }
                Completion::Ok(_) => {
                    // The renewal came too late. Go back past the last step, and approach the expiry in smaller ones.
                    pause = (pause - step - STEP).max(shortest_pause);
                    step = (step / 4).max(STEP);
                }
                _ => {}
            }
        }

        if lease.is_none()
            && let Completion::Ok(id) = session.perform(&grant).await?
        {
            lease = Some(id);
        }
    }
    Ok(())
}

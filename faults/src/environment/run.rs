//! The interface to the run in which the faults are played.

use super::Receipt;
use crate::entry::LoadChange;
use crate::error::BoxFuture;
use history::Nanos;
use serde_json::Value;
use std::time::Duration;

/// The clock, the records and the clients of a run.
pub trait Run: Send + Sync {
    /// Returns the time since the start of the run, on the clock that also timestamps the history.
    fn now(&self) -> Nanos;

    /// Writes an event of the nemesis (type `info`) to the history. The recorder adds the index and the time.
    fn record(&self, fault: &str, value: Value);

    /// Writes a receipt to `faults.jsonl`.
    fn receipt(&self, receipt: &Receipt);

    /// Completes once all nodes have caught up and the system has served clients since this call. Unlike the other
    /// methods, this one may wait forever.
    fn recovered(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {})
    }

    /// Is called when no further round fits into the planned time. Completes with a class that should get one more
    /// round and the most time that it may take, or with `None` if the faults are over. It may wait forever.
    fn further_round(&self) -> BoxFuture<'_, Option<(String, Duration)>> {
        Box::pin(async { None })
    }

    /// Says whether the run must go on beyond its planned time, because a silence of the nodes may need to be decided.
    fn prolong(&self, _is_undecided: bool) {}

    /// Returns whether a wait that has lasted for `waited` has had its `limit`, not counting the time that the nodes
    /// lost to a busy machine. It is true after four times the limit at the latest.
    fn has_waited(&self, waited: Duration, limit: Duration) -> bool {
        waited >= limit
    }

    /// Changes the work of the clients, until the next call.
    fn change_load(&self, _load: LoadChange) {}

    /// Returns how many writes the system has acknowledged to the clients.
    fn acknowledged_writes(&self) -> u64 {
        0
    }
}

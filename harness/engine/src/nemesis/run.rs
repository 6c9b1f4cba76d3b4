//! Gives the nemesis the clock and the clients of the run, and records what it does.

use super::{Activity, FIRST_LOOK, NemesisHooks};
use faults::{BoxFuture, LoadChange, Receipt, Run};
use history::Nanos;
use records::recovery::time_between;
use serde_json::Value;
use std::time::Duration;
use tokio::time::Instant;

/// The minimum time between two heal notifications in a run with rounds. Each notification starts an audit, which
/// reads all sockets of the machine. Rounds heal several faults a second, so auditing every heal would take more
/// processor time than the nodes use.
const ANNOUNCEMENT_PAUSE: Duration = Duration::from_secs(10);

impl Run for NemesisHooks {
    fn now(&self) -> Nanos {
        self.recorder.now()
    }

    /// Writes the start or the end of a fault to the history.
    fn record(&self, fault: &str, value: Value) {
        self.deployment.note_fault(fault, &value);

        let is_round = self.state.lock().next_announcement.is_some();
        if is_round
            && value["phase"] == "start"
            && (value["target"] == "leader"
                || faults::registry::needs(fault, faults::Capability::Transfer))
        {
            // An election is likely, and `worker::handover` must learn of the new leader at once.
            // This call makes the observer poll faster for a while.
            let _ = self.view.watch_leader_changes();
        }
        // Only the receipt, which follows the end event, says whether the heal has worked.
        if value["phase"] == "start" {
            self.begin(value["id"].as_u64().unwrap_or_default(), fault, &value);
        }
        if let Err(error) = self.recorder.nemesis(fault, value) {
            self.state.lock().failure.get_or_insert(error.to_string());
        }
    }

    /// Records the receipt of a fault that has ended, and announces the heal, which starts an audit. A run with
    /// rounds announces at most one heal in each [`ANNOUNCEMENT_PAUSE`].
    fn receipt(&self, receipt: &Receipt) {
        self.end(receipt);
        let mut receipt = receipt.clone();
        if let Some(time) = self.state.lock().failover.take() {
            receipt.set_failover(time);
        }
        self.receipts.append(&receipt);
        match &mut self.state.lock().next_announcement {
            Some(next) if Instant::now() < *next => return,
            Some(next) => *next = Instant::now() + ANNOUNCEMENT_PAUSE,
            None => {}
        }
        // The receipt is the last message about a fault, so the fault is healed.
        self.healed.notify_one();
    }

    /// Completes when the next round may begin. May first take a break to compare the replicas.
    fn recovered(&self) -> BoxFuture<'_, ()> {
        // Setting this time also marks the run as having rounds.
        self.state.lock().next_announcement.get_or_insert_with(Instant::now);
        Box::pin(async move {
            tracing::debug!("waiting for the cluster to recover before the next round");
            self.await_recovery().await;
            self.await_keys().await;
            self.groups.refocus();

            let breaks = {
                let mut state = self.state.lock();
                state.waiting_since = None;
                state.rounds += 1;
                state.breaks.clone().zip(state.pace.clone())
            };

            if let Some(read_back_client) = self.read_back_client() {
                read_back_client.await_read_back().await;
            }
            if let Some((breaks, pace)) = breaks
                && breaks.take(&pace).await
            {
                self.await_first_writes(FIRST_LOOK).await;
            }
            if let Some(inspector) = self.inspector() {
                let is_first = self.state.lock().rounds == 1;
                inspector.prepare_round(is_first).await;
            }
        })
    }

    /// Reports the nemesis as idle, and waits until the run asks for another round. Returns the class of faults for
    /// that round, and the time within which it must end.
    fn further_round(&self) -> BoxFuture<'_, Option<(String, Duration)>> {
        Box::pin(async move {
            self.activity.send_replace(Activity::Idle);
            drop(
                self.activity
                    .subscribe()
                    .wait_for(|activity| *activity != Activity::Idle)
                    .await
                    .ok()?,
            );
            match self.activity.send_replace(Activity::Playing) {
                Activity::Asked(class, left) => Some((class, left)),
                _ => None,
            }
        })
    }

    fn prolong(&self, is_undecided: bool) {
        self.is_undecided.send_replace(is_undecided);
    }

    fn has_waited(&self, waited: Duration, limit: Duration) -> bool {
        // The restart of a stuck cluster begins a new period, of which the nemesis knows nothing.
        let period = time_between(self.recorder.recovery().last_change(), self.recorder.now());
        self.recorder.has_expired(waited.min(period), limit)
    }

    fn change_load(&self, load: LoadChange) {
        self.state.lock().pace.iter().for_each(|pace| pace.change(load));
    }

    fn acknowledged_writes(&self) -> u64 {
        self.recorder.service().ok_writes
    }
}

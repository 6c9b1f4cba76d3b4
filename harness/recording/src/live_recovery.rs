//! Shares the state machine among the parts of a run.

use history::{Nanos, NodeId};
use parking_lot::Mutex;
use records::recovery::{
    Function, Input, LostTime, NodeProgress, RecoveryClaim, RecoveryMonitor, RecoveryState,
};
use records::{Absence, Observed};
use std::time::Duration;
use tokio::sync::watch;

/// The state machine of a run in progress.
#[derive(Default)]
pub struct LiveRecovery {
    machine: Mutex<RecoveryMonitor>,
    is_healthy: watch::Sender<bool>,
}

impl LiveRecovery {
    /// Must be called before the first input.
    pub fn set_claim(&self, claim: RecoveryClaim) {
        *self.machine.lock() = RecoveryMonitor::new(claim, LostTime::default());
    }

    pub fn step(&self, time: Nanos, input: Input<'_>) {
        let mut machine = self.machine.lock();
        let was_healthy = machine.is_healthy();
        machine.step(time, input);
        if machine.is_healthy() != was_healthy {
            self.is_healthy.send_replace(!was_healthy);
        }
    }

    /// Takes a node's answer to a status request. Not all answers are recorded, so this returns what must be.
    pub(crate) fn note_status(
        &self,
        time: Nanos,
        node: NodeId,
        progress: Option<NodeProgress>,
    ) -> Option<Observed> {
        self.step(time, Input::Status(node, progress));
        self.machine.lock().newly_behind(node)
    }

    pub fn state(&self) -> RecoveryState {
        self.machine.lock().state()
    }

    pub fn awaits_replicas(&self) -> bool {
        self.machine.lock().awaits_replicas()
    }

    pub fn absence(&self, node: NodeId) -> Option<Absence> {
        self.machine.lock().absence(node)
    }

    pub fn has_missed_limit(&self) -> bool {
        self.machine.lock().has_missed_limit()
    }

    pub fn has_open_delay(&self) -> bool {
        self.machine.lock().has_open_delay()
    }

    pub fn curable_nodes(&self) -> Option<Vec<NodeId>> {
        self.machine.lock().curable_nodes()
    }

    pub fn has_lost_node(&self) -> bool {
        self.machine.lock().has_lost_node()
    }

    /// Returns when a fault last began or ended. Zero before the first fault.
    pub fn last_change(&self) -> Nanos {
        self.machine.lock().period().from
    }

    pub fn suspect_functions(&self) -> Vec<Function> {
        self.machine.lock().suspect_functions()
    }

    pub fn needs_client_after(&self, created: Nanos) -> bool {
        self.machine.lock().needs_client_after(created)
    }

    pub fn client_patience_in_fault(&self) -> Option<Duration> {
        self.machine.lock().client_patience_in_fault()
    }

    /// Completes when the next round of faults may begin.
    pub async fn healthy(&self) {
        // The wait fails only without a sender, and `self` holds the sender.
        let _ = self.is_healthy.subscribe().wait_for(|is_healthy| *is_healthy).await;
    }

    /// Returns whether a wait that began at `from` has had its `limit`, not counting lost time.
    pub(crate) fn has_expired(&self, from: Nanos, now: Nanos, limit: Duration) -> bool {
        self.machine.lock().lost.has_expired(from, now, limit)
    }
}

//! Connects the nemesis with the run's clock, leader, history and receipts. The deployment provides the processes and
//! proxies that the nemesis acts on.

use crate::deployment::RunObserver;
use crate::engine::observer::ClusterView;
use crate::records::event::{Event, Sink};
use crate::records::recorder::{JsonLines, Recorder};
use crate::systems::NodeStatus;
use crate::verdicts::detail;
use faults::{BoxFuture, Receipt};
use history::{Nanos, NodeId};
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use tokio::sync::Notify;

/// How often to check whether the cluster has recovered.
const RECOVERY_POLL: Duration = Duration::from_millis(5);
/// How long to let nodes catch up if they do not report their progress.
const UNOBSERVED_RECOVERY: Duration = Duration::from_secs(2);
/// The minimum time between two heal notifications in a run with rounds. Each notification starts an audit, which
/// reads all sockets of the machine. Rounds heal several faults a second, so auditing every heal would take more
/// processor time than the nodes use.
const ANNOUNCEMENT_PAUSE: Duration = Duration::from_secs(10);

/// Gives the nemesis the clock and the leader of a run, and records what the nemesis does.
#[derive(Clone)]
pub(super) struct NemesisHooks {
    pub(super) recorder: Arc<Recorder>,
    pub(super) view: Arc<ClusterView>,
    pub(super) receipts: Arc<JsonLines>,
    pub(super) sink: Arc<dyn Sink>,
    healed: Arc<Notify>,
    state: Arc<Mutex<HookState>>,
}

#[derive(Default)]
struct HookState {
    /// Faults that have started and not ended, by id.
    active: BTreeMap<u64, String>,
    failure: Option<String>,
    /// In a run with rounds, the earliest time of the next heal notification.
    next_announcement: Option<Instant>,
    /// Since when the next round has been waiting for the cluster to recover.
    waiting_since: Option<Instant>,
}

impl NemesisHooks {
    pub(super) fn new(
        recorder: Arc<Recorder>,
        view: Arc<ClusterView>,
        receipts: JsonLines,
        sink: Arc<dyn Sink>,
    ) -> Self {
        let (receipts, healed, state) = (Arc::new(receipts), Arc::default(), Arc::default());
        Self { recorder, view, receipts, sink, healed, state }
    }

    /// Returns a handle that is notified after each heal. In a run with rounds, some heals are skipped.
    pub(super) fn healed(&self) -> Arc<Notify> {
        Arc::clone(&self.healed)
    }

    /// Returns the faults in effect, such as `kill n2`.
    pub(super) fn active(&self) -> Vec<String> {
        self.lock().active.values().cloned().collect()
    }

    /// Returns the first write error of the nemesis, if any.
    pub(super) fn failure(&self) -> Option<String> {
        self.receipts.failure().or_else(|| self.lock().failure.clone())
    }

    /// Returns how long the next round has been waiting for the cluster to recover; zero if no round waits.
    pub(super) fn waiting_time(&self) -> Duration {
        self.lock().waiting_since.map_or(Duration::ZERO, |since| since.elapsed())
    }

    /// Waits until clients are served and all of `nodes` have caught up.
    async fn await_recovery(&self, nodes: &[NodeId]) {
        let statuses = || nodes.iter().map(|node| self.view.status(*node));
        let before = self.successes();
        // A workload may have no reads, or only reads.
        let has_served = |now: [u64; 2]| {
            now != before
                && now.iter().zip(before).all(|(now, before)| *now > before || before == 0)
        };
        while !has_served(self.successes()) {
            tokio::time::sleep(RECOVERY_POLL).await;
        }
        // After all nodes have restarted, their last status may be older than the first commit.
        let highest = |index: fn(NodeStatus) -> u64| statuses().flatten().map(index).max();
        while highest(|status| status.commit) == Some(0) && highest(|status| status.last) > Some(0)
        {
            tokio::time::sleep(RECOVERY_POLL).await;
        }
        let commit = highest(|status| status.commit).unwrap_or(0);
        if commit == 0 {
            return tokio::time::sleep(UNOBSERVED_RECOVERY).await;
        }
        while !statuses().all(|status| status.is_some_and(|status| status.applied >= commit)) {
            tokio::time::sleep(RECOVERY_POLL).await;
        }
    }

    /// Returns how many reads and how many other operations have succeeded.
    fn successes(&self) -> [u64; 2] {
        let mut sums = [0, 0];
        for (f, count) in self.recorder.counts() {
            sums[usize::from(f != "read")] += count.ok;
        }
        sums
    }

    fn emit_event(&self, fault: &str, value: &Value) {
        let list = |name: &str| value.get(name).cloned().unwrap_or_default();
        let nodes: Vec<NodeId> = serde_json::from_value(list("nodes")).unwrap_or_default();
        let cut: Vec<(NodeId, NodeId)> = serde_json::from_value(list("cut")).unwrap_or_default();
        let shape = value.get("shape").and_then(Value::as_str).unwrap_or_default();
        let detail = detail(&nodes, &cut, shape);
        let id = value.get("id").and_then(Value::as_u64).unwrap_or_default();
        let fault = fault.to_owned();
        let event = if value.get("phase").and_then(Value::as_str) == Some("start") {
            self.lock().active.insert(id, format!("{fault} {detail}"));
            Event::Injected { fault, detail }
        } else {
            self.lock().active.remove(&id);
            Event::Healed { fault, detail }
        };
        tracing::debug!(id, ?event, "a fault has begun or ended");
        self.sink.emit(Duration::from_nanos(self.recorder.now().0), event);
    }

    fn lock(&self) -> MutexGuard<'_, HookState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl RunObserver for NemesisHooks {
    fn now(&self) -> Nanos {
        self.recorder.now()
    }

    fn leader(&self) -> Option<NodeId> {
        self.view.leader().map(|leader| leader.node)
    }

    fn leader_changes(&self) -> u64 {
        self.view.watch_leader_changes()
    }

    fn recovered(&self, nodes: Vec<NodeId>) -> BoxFuture<'_, ()> {
        self.lock().next_announcement.get_or_insert_with(Instant::now);
        Box::pin(async move {
            self.lock().waiting_since = Some(Instant::now());
            tracing::debug!("waiting for the cluster to recover before the next round");
            self.await_recovery(&nodes).await;
            self.lock().waiting_since = None;
        })
    }

    fn record(&self, fault: &str, value: Value) {
        let is_round = self.lock().next_announcement.is_some();
        if is_round
            && value["phase"] == "start"
            && (value["target"] == "leader"
                || faults::registry::needs(fault, faults::Capability::Transfer))
        {
            // An election is likely, and `worker::handover` must learn of the new leader at once.
            let _ = self.view.watch_leader_changes();
        }
        self.emit_event(fault, &value);
        if let Err(error) = self.recorder.nemesis(fault, value) {
            self.lock().failure.get_or_insert(error.to_string());
        }
    }

    fn receipt(&self, receipt: &Receipt) {
        self.receipts.append(receipt);
        match &mut self.lock().next_announcement {
            Some(next) if Instant::now() < *next => return,
            Some(next) => *next = Instant::now() + ANNOUNCEMENT_PAUSE,
            None => {}
        }
        // The receipt is the last message about a fault, so the fault is healed.
        self.healed.notify_one();
    }
}

//! Connects the nemesis with the run's clock, leader, history and receipts. The deployment provides the processes and
//! proxies that the nemesis acts on. `signs` recognizes a failover and a recovery in any system.

mod signs;

use crate::deployment::RunObserver;
use crate::engine::observer::ClusterView;
use crate::engine::observer::groups::Groups;
use crate::records::event::{Event, Sink};
use crate::records::recorder::{JsonLines, Recorder};
use crate::systems::NodeStatus;
use crate::verdicts::detail;
use crate::verdicts::judging::failover::FAILOVER_EVIDENCE;
use faults::{BoxFuture, Receipt, Shards};
use history::{Nanos, NodeId};
use parking_lot::Mutex;
use serde_json::Value;
use signs::{HealthyCluster, Takeover, TakeoverWatch};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Notify;

/// How often to check whether the cluster has recovered.
const RECOVERY_POLL: Duration = Duration::from_millis(5);
/// The cluster is watched twice for this long before the first round, to learn how it looks when it is healthy.
const FIRST_LOOK: Duration = Duration::from_millis(500);
/// The least time between two rounds if nothing shows that the cluster has recovered.
const LEAST_REST: Duration = Duration::from_secs(1);
/// How long a round waits for the usual roles once clients are served. The number of leaders may change for good.
const ROLES_LIMIT: Duration = Duration::from_secs(10);
/// The minimum time between two heal notifications in a run with rounds. Each notification starts an audit, which
/// reads all sockets of the machine. Rounds heal several faults a second, so auditing every heal would take more
/// processor time than the nodes use.
const ANNOUNCEMENT_PAUSE: Duration = Duration::from_secs(10);

/// Gives the nemesis the clock and the leader of a run, and records what the nemesis does.
#[derive(Clone)]
pub(super) struct NemesisHooks {
    pub(super) recorder: Arc<Recorder>,
    pub(super) view: Arc<ClusterView>,
    pub(super) groups: Arc<dyn Groups>,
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
    /// The nodes that have clients of their own.
    pinned: Vec<NodeId>,
    /// How the cluster looked before the first round, if the nodes report no log indexes.
    healthy: Option<HealthyCluster>,
    /// How long the cluster is left alone between rounds, if no client can show that it has recovered.
    rest: Option<Duration>,
    /// How many rounds have begun.
    rounds: usize,
    /// The failover time that was measured during the active fault.
    failover: Option<Duration>,
}

impl NemesisHooks {
    pub(super) fn new(
        recorder: Arc<Recorder>,
        view: Arc<ClusterView>,
        groups: Arc<dyn Groups>,
        receipts: JsonLines,
        sink: Arc<dyn Sink>,
    ) -> Self {
        let (receipts, healed, state) = (Arc::new(receipts), Arc::default(), Arc::default());
        Self { recorder, view, groups, receipts, sink, healed, state }
    }

    /// Returns a handle that is notified after each heal. In a run with rounds, some heals are skipped.
    pub(super) fn healed(&self) -> Arc<Notify> {
        Arc::clone(&self.healed)
    }

    /// Returns the faults in effect, such as `kill n2`.
    pub(super) fn active(&self) -> Vec<String> {
        self.state.lock().active.values().cloned().collect()
    }

    /// Returns the first write error of the nemesis, if any.
    pub(super) fn failure(&self) -> Option<String> {
        let failure = self.receipts.failure().or_else(|| self.groups.failure());
        failure.or_else(|| self.state.lock().failure.clone())
    }

    /// Returns how long the next round has been waiting for the cluster to recover; zero if no round waits.
    pub(super) fn waiting_time(&self) -> Duration {
        self.state.lock().waiting_since.map_or(Duration::ZERO, |since| since.elapsed())
    }

    /// Names the nodes that have clients of their own. Only these nodes are sure to be asked after a fault.
    pub(super) fn set_pinned(&self, mut nodes: Vec<NodeId>) {
        nodes.sort_unstable();
        nodes.dedup();
        self.state.lock().pinned = nodes;
    }

    /// Says that no client of the harness works. Only a probe can then show a failover, and nothing shows a recovery.
    pub(super) fn do_without_clients(&self, failover: Option<Duration>) {
        self.state.lock().rest = Some(failover.unwrap_or_default().max(LEAST_REST));
    }

    /// Waits until other nodes have taken over from `node`, and returns how long that took. The receipt of the active
    /// fault gets this time. Returns `None` if the others went on without the node.
    pub(super) async fn await_takeover(&self, node: NodeId) -> Option<Duration> {
        let watch = TakeoverWatch::new(node, self.recorder.now(), self.view.leaders());
        loop {
            tokio::time::sleep(RECOVERY_POLL).await;
            let service = self.recorder.service();
            match watch.outcome(self.recorder.now(), &self.view.leaders(), &service) {
                Some(Takeover::After(time)) => {
                    return Some(*self.state.lock().failover.insert(time));
                }
                Some(Takeover::NotNeeded) => return None,
                None => {}
            }
        }
    }

    /// Waits until clients are served and all of `nodes` have caught up.
    async fn await_recovery(&self, nodes: &[NodeId]) {
        let rest = self.state.lock().rest;
        if let Some(rest) = rest {
            return tokio::time::sleep(rest).await;
        }
        let statuses = || nodes.iter().map(|node| self.view.status(*node));
        let (before, since) = (self.successes(), self.recorder.now());
        until(|| self.groups.has_served(before, self.successes())).await;
        // After all nodes have restarted, their last status may be older than the first commit.
        let highest = |index: fn(NodeStatus) -> u64| statuses().flatten().map(index).max();
        until(|| highest(|one| one.commit) != Some(0) || highest(|one| one.last) <= Some(0)).await;
        let commit = highest(|status| status.commit).unwrap_or(0);
        if commit == 0 {
            return self.await_usual_signs(nodes, since).await;
        }
        until(|| statuses().all(|one| one.is_some_and(|one| one.applied >= commit))).await;
    }

    /// Waits until the nodes serve and report their roles as they did before the first round.
    async fn await_usual_signs(&self, nodes: &[NodeId], since: Nanos) {
        let healthy = self.state.lock().healthy.clone();
        let Some(healthy) = healthy else { return self.learn_usual_signs(nodes, since).await };
        until(|| healthy.serves_again(&self.recorder.service(), since)).await;
        let served = Instant::now();
        until(|| healthy.has_its_roles(nodes, &self.view) || served.elapsed() >= ROLES_LIMIT).await;
    }

    /// Learns how the healthy cluster looks. A node must serve in two periods, so that two leaders in a row are not
    /// taken for two nodes that always serve.
    async fn learn_usual_signs(&self, nodes: &[NodeId], since: Nanos) {
        tokio::time::sleep(FIRST_LOOK).await;
        let (first, middle) = (self.recorder.service(), self.recorder.now());
        tokio::time::sleep(FIRST_LOOK).await;
        let second = self.recorder.service();
        let serves = |node| first.has_served(node, since) && second.has_served(node, middle);
        let mut state = self.state.lock();
        state.healthy = Some(HealthyCluster::new(nodes, &state.pinned, serves, &self.view));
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
            self.state.lock().active.insert(id, format!("{fault} {detail}"));
            Event::Injected { fault, detail }
        } else {
            self.state.lock().active.remove(&id);
            Event::Healed { fault, detail }
        };
        tracing::debug!(id, ?event, "a fault has begun or ended");
        self.sink.emit(Duration::from_nanos(self.recorder.now().0), event);
    }
}

async fn until(is_reached: impl Fn() -> bool) {
    while !is_reached() {
        tokio::time::sleep(RECOVERY_POLL).await;
    }
}

impl RunObserver for NemesisHooks {
    fn now(&self) -> Nanos {
        self.recorder.now()
    }

    fn leader(&self) -> Option<NodeId> {
        if let Some(leader) = self.groups.focused_leader() {
            return Some(leader);
        }
        let state = self.state.lock();
        if state.healthy.as_ref().is_some_and(|healthy| healthy.leaders > Some(1)) {
            // The leaders of a sharded system take turns, round by round.
            let leaders = self.view.leaders();
            return leaders.get(state.rounds.checked_rem(leaders.len())?).copied();
        }
        drop(state);
        let reported = self.view.leader().map(|leader| leader.node);
        reported.or_else(|| self.recorder.service().sole_writer(self.recorder.now()))
    }

    fn leader_changes(&self) -> u64 {
        self.groups.leader_changes() + self.view.watch_leader_changes()
    }

    fn shards(&self) -> Option<&dyn Shards> {
        self.groups.shards()
    }

    fn recovered(&self, nodes: Vec<NodeId>) -> BoxFuture<'_, ()> {
        self.state.lock().next_announcement.get_or_insert_with(Instant::now);
        Box::pin(async move {
            self.state.lock().waiting_since = Some(Instant::now());
            tracing::debug!("waiting for the cluster to recover before the next round");
            self.await_recovery(&nodes).await;
            self.groups.await_leaders().await;
            self.groups.refocus();
            let mut state = self.state.lock();
            (state.waiting_since, state.rounds) = (None, state.rounds + 1);
        })
    }

    fn record(&self, fault: &str, value: Value) {
        let is_round = self.state.lock().next_announcement.is_some();
        if is_round
            && value["phase"] == "start"
            && (value["target"] == "leader"
                || faults::registry::needs(fault, faults::Capability::Transfer))
        {
            // An election is likely, and `worker::handover` must learn of the new leader at once.
            let _ = self.view.watch_leader_changes();
        }
        self.emit_event(fault, &value);
        match value["id"].as_u64() {
            Some(id) if value["phase"] == "start" => self.groups.note_fault(id),
            _ if !is_round && self.state.lock().active.is_empty() => self.groups.refocus(),
            _ => {}
        }
        if let Err(error) = self.recorder.nemesis(fault, value) {
            self.state.lock().failure.get_or_insert(error.to_string());
        }
    }

    fn receipt(&self, receipt: &Receipt) {
        let mut receipt = receipt.clone();
        if let (Some(time), Some(evidence)) =
            (self.state.lock().failover.take(), receipt.evidence.as_object_mut())
        {
            evidence.insert(FAILOVER_EVIDENCE.to_owned(), (time.as_millis() as u64).into());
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
}

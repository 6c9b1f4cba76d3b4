//! Connects the nemesis with the run's clock, leader, history and receipts. The deployment provides the processes and
//! proxies that the nemesis acts on. `signs` recognizes a failover and a recovery in any system.

mod signs;

use crate::deployment::RunObserver;
use crate::engine::observer::groups::Groups;
use crate::engine::observer::{ClusterView, KindView};
use crate::engine::worker::{ClientRole, Pace, WorkerContext, suspects};
use crate::records::event::{Event, Sink};
use crate::records::recorder::{JsonLines, Recorder};
use crate::systems::NodeStatus;
use crate::verdicts::judging::failover::FAILOVER_EVIDENCE;
use crate::verdicts::{detail, is_handover};
use faults::{BoxFuture, NodeKind, Receipt, Shards};
use history::{Nanos, NodeId};
use parking_lot::Mutex;
use serde_json::Value;
use signs::{HealthyCluster, Takeover, TakeoverWatch};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::Instant;

/// How often to check whether the cluster has recovered.
const RECOVERY_POLL: Duration = Duration::from_millis(5);
/// The cluster is watched twice for this long before the first round, to learn how it looks when it is healthy.
const FIRST_LOOK: Duration = Duration::from_millis(500);
/// In a short run, each look takes only one of so many parts of the work phase.
const LOOK_PARTS: u32 = 20;
/// The least time between two rounds if nothing shows that the cluster has recovered.
const LEAST_REST: Duration = Duration::from_secs(1);
/// A cluster with shards mostly serves again within this time.
const USUAL_RECOVERY: Duration = Duration::from_secs(3);
/// A key that has failed for this long is tried before the next round.
const SUSPICIOUS_SPAN: Duration = Duration::from_secs(4);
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
    /// The status of the main kind of node.
    pub(super) view: Arc<ClusterView>,
    kinds: Vec<KindView>,
    pub(super) groups: Arc<dyn Groups>,
    pub(super) receipts: Arc<JsonLines>,
    pub(super) sink: Arc<dyn Sink>,
    first_look: Duration,
    healed: Arc<Notify>,
    state: Arc<Mutex<HookState>>,
}

#[derive(Default)]
struct HookState {
    /// The class and the nodes of each fault that has started and not ended, by id.
    active: BTreeMap<u64, (String, String)>,
    has_unhealed: bool,
    failure: Option<String>,
    /// In a run with rounds, the earliest time of the next heal notification.
    next_announcement: Option<Instant>,
    /// Since when the next round has been waiting for the cluster to recover.
    waiting_since: Option<Instant>,
    /// The commit index that the nodes must reach before the next round.
    awaited_commit: Option<u64>,
    /// The ids of the active faults that are handovers. These disable nothing.
    handovers: BTreeSet<u64>,
    /// When a fault last began, or one that is no handover ended.
    last_change: Option<Instant>,
    clients: Vec<ClientRole>,
    pace: Option<Arc<Pace>>,
    /// The means to try keys that may be stuck, if the system claims that none stays so.
    prober: Option<WorkerContext>,
    /// How each kind of node looked before the first round, if the nodes report no log indexes.
    healthy: Vec<HealthyCluster>,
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
        kinds: Vec<KindView>,
        groups: Arc<dyn Groups>,
        receipts: JsonLines,
        sink: Arc<dyn Sink>,
        work: Duration,
    ) -> Self {
        let (receipts, healed, state) = (Arc::new(receipts), Arc::default(), Arc::default());
        let first_look = FIRST_LOOK.min(work / LOOK_PARTS);
        let view = Arc::clone(&kinds[0].view);
        Self { recorder, view, kinds, groups, receipts, sink, first_look, healed, state }
    }

    /// Returns the status of the nodes that are of the same kind as `node`.
    fn view_of(&self, node: NodeId) -> &ClusterView {
        let kind = self.kinds.iter().find(|kind| kind.nodes.contains(&node));
        kind.map_or(&self.view, |kind| &kind.view)
    }

    /// Returns a handle that is notified after each heal. In a run with rounds, some heals are skipped.
    pub(super) fn healed(&self) -> Arc<Notify> {
        Arc::clone(&self.healed)
    }

    /// Returns the faults in effect, such as `kill n2`.
    pub(super) fn active(&self) -> Vec<String> {
        self.state
            .lock()
            .active
            .values()
            .map(|(fault, detail)| format!("{fault} {detail}"))
            .collect()
    }

    pub(super) fn note_unhealed(&self) {
        self.state.lock().has_unhealed = true;
    }

    /// Returns whether the faults have ended without all of them being healed.
    pub(super) fn has_unhealed(&self) -> bool {
        self.state.lock().has_unhealed
    }

    /// Returns the first write error of the nemesis, if any.
    pub(super) fn failure(&self) -> Option<String> {
        let failure = self.receipts.failure().or_else(|| self.groups.failure());
        failure.or_else(|| self.state.lock().failure.clone())
    }

    /// Returns how long the next round has been waiting for the cluster to recover or for a handover to end; zero if no
    /// round waits.
    pub(super) fn waiting_time(&self) -> Duration {
        let calm = self.calm_time();
        let state = self.state.lock();
        let for_handover = if state.handovers.is_empty() { Duration::ZERO } else { calm };
        state.waiting_since.map_or(for_handover, |since| since.elapsed())
    }

    /// Returns how long no fault but a handover has been in effect; zero before the first fault.
    pub(super) fn calm_time(&self) -> Duration {
        let state = self.state.lock();
        let since = state.last_change.filter(|_| state.active.len() == state.handovers.len());
        since.map_or(Duration::ZERO, |since| since.elapsed())
    }

    /// Returns how long one of `nodes` has lacked entries for which the next round waits.
    pub(super) fn time_behind(&self, nodes: &[NodeId]) -> Duration {
        let awaited = self.state.lock().awaited_commit.unwrap_or(0);
        let mut statuses = nodes.iter().filter_map(|node| self.view.status(*node));
        if statuses.any(|one| one.applied < awaited) { self.waiting_time() } else { Duration::ZERO }
    }

    /// Names the clients and their pace. Only nodes with clients of their own are sure to be asked after a fault.
    pub(super) fn set_clients(
        &self,
        clients: Vec<ClientRole>,
        pace: Arc<Pace>,
        prober: Option<WorkerContext>,
    ) {
        let mut state = self.state.lock();
        (state.clients, state.pace, state.prober) = (clients, Some(pace), prober);
    }

    /// Says that no client of the harness works. Only a probe can then show a failover, and nothing shows a recovery.
    pub(super) fn do_without_clients(&self, failover: Option<Duration>) {
        self.state.lock().rest = Some(failover.unwrap_or_default().max(LEAST_REST));
    }

    /// Waits until other nodes have taken over from `node`, and returns how long that took. The receipt of the active
    /// fault gets this time. Returns `None` if the others went on without the node.
    pub(super) async fn await_takeover(&self, node: NodeId) -> Option<Duration> {
        let view = self.view_of(node);
        let watch = TakeoverWatch::new(node, self.recorder.now(), view.leaders());
        loop {
            tokio::time::sleep(RECOVERY_POLL).await;
            let service = self.recorder.service();
            match watch.outcome(self.recorder.now(), &view.leaders(), &service) {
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
            let is_first = self.state.lock().last_change.is_none();
            return tokio::time::sleep(if is_first { self.first_look * 2 } else { rest }).await;
        }
        let statuses = || nodes.iter().map(|node| self.view.status(*node));
        let (before, since) = (self.successes(), self.recorder.now());
        until(|| self.groups.has_served(before, self.successes())).await;
        // After all nodes have restarted, their last status may be older than the first commit.
        let highest = |index: fn(NodeStatus) -> u64| statuses().flatten().map(index).max();
        until(|| highest(|one| one.commit) != Some(0) || highest(|one| one.last) <= Some(0)).await;
        let commit = highest(|status| status.commit).unwrap_or(0);
        if commit == 0 {
            return self.await_usual_signs(since).await;
        }
        self.state.lock().awaited_commit = Some(commit);
        until(|| statuses().all(|one| one.is_some_and(|one| one.applied >= commit))).await;
        self.state.lock().awaited_commit = None;
    }

    /// Holds the clients back until transactions that have lasted long have ended. Under load, a busy shard cannot be
    /// told from a stuck one.
    async fn await_transactions(&self) {
        let pace = self.state.lock().pace.clone();
        if let Some(pace) = pace.filter(|_| self.groups.has_lasting_transactions()) {
            tracing::debug!(
                "holding the clients back until the shards have ended their transactions"
            );
            let _held = pace.hold().await;
            until(|| !self.groups.has_lasting_transactions()).await;
        }
    }

    /// Waits until the keys that have failed for long are served again.
    async fn await_keys(&self) {
        let Some(prober) = self.state.lock().prober.clone() else { return };
        if let Err(error) = suspects::try_keys(&prober, SUSPICIOUS_SPAN, Duration::MAX).await {
            self.state.lock().failure.get_or_insert(error.to_string());
        }
    }

    /// Waits until the nodes serve and report their roles as they did before the first round.
    async fn await_usual_signs(&self, since: Nanos) {
        let healthy = self.state.lock().healthy.clone();
        if healthy.is_empty() {
            return self.learn_usual_signs(since).await;
        }
        until(|| healthy.iter().all(|one| one.serves_again(&self.recorder.service(), since))).await;
        let served = Instant::now();
        let have_roles = || {
            healthy
                .iter()
                .zip(&self.kinds)
                .all(|(one, kind)| one.has_its_roles(&kind.nodes, &kind.view))
        };
        until(|| have_roles() || served.elapsed() >= ROLES_LIMIT).await;
    }

    /// Learns how the healthy cluster looks. A node must serve in two periods, so that two leaders in a row are not
    /// taken for two nodes that always serve.
    async fn learn_usual_signs(&self, since: Nanos) {
        tokio::time::sleep(self.first_look).await;
        let (first, middle) = (self.recorder.service(), self.recorder.now());
        tokio::time::sleep(self.first_look).await;
        let second = self.recorder.service();
        let serves = |node| first.has_served(node, since) && second.has_served(node, middle);
        let reads = |node| first.has_read(node, since) && second.has_read(node, middle);
        let mut state = self.state.lock();
        let learn = |kind: &KindView| {
            HealthyCluster::new(&kind.nodes, &state.clients, serves, reads, &kind.view)
        };
        state.healthy = self.kinds.iter().map(learn).collect();
    }

    /// Returns how many reads and how many other operations have succeeded.
    fn successes(&self) -> [u64; 2] {
        let mut sums = [0, 0];
        for (f, count) in self.recorder.counts() {
            sums[usize::from(f != "read")] += count.ok;
        }
        sums
    }

    fn begin(&self, id: u64, fault: &str, value: &Value) {
        let list = |name: &str| value.get(name).cloned().unwrap_or_default();
        let nodes: Vec<NodeId> = serde_json::from_value(list("nodes")).unwrap_or_default();
        let cut: Vec<(NodeId, NodeId)> = serde_json::from_value(list("cut")).unwrap_or_default();
        let detail = detail(&nodes, &cut, value["shape"].as_str().unwrap_or_default());
        let mut state = self.state.lock();
        state.last_change = Some(Instant::now());
        state.active.insert(id, (fault.to_owned(), detail.clone()));
        state.handovers.extend(is_handover(fault).then_some(id));
        drop(state);
        self.emit(id, Event::Injected { fault: fault.to_owned(), detail });
        self.groups.note_fault(id);
    }

    fn end(&self, receipt: &Receipt) {
        let mut state = self.state.lock();
        let Some((fault, detail)) = state.active.remove(&receipt.id) else { return };
        if !state.handovers.remove(&receipt.id) {
            state.last_change = Some(Instant::now());
        }
        // In a run with rounds, the focus changes only between rounds.
        let can_refocus = state.next_announcement.is_none() && state.active.is_empty();
        drop(state);
        let event = match receipt.healed {
            Some(_) => Event::Healed { fault, detail },
            None => Event::Warning(format!("{fault} {detail} was not healed")),
        };
        self.emit(receipt.id, event);
        if can_refocus {
            self.groups.refocus();
        }
    }

    fn emit(&self, id: u64, event: Event) {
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
        if state.healthy.first().is_some_and(|healthy| healthy.leaders > Some(1)) {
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

    fn leader_of(&self, kind: &NodeKind) -> Option<NodeId> {
        let of_main = self.leader().filter(|leader| kind.nodes.contains(leader));
        of_main.or_else(|| Some(self.view_of(*kind.nodes.first()?).leader()?.node))
    }

    fn leader_changes_of(&self, kind: &NodeKind) -> u64 {
        kind.nodes.first().map_or(0, |node| self.view_of(*node).watch_leader_changes())
    }

    fn shards(&self) -> Option<&dyn Shards> {
        self.groups.shards()
    }

    fn recovered(&self, nodes: Vec<NodeId>) -> BoxFuture<'_, ()> {
        self.state.lock().next_announcement.get_or_insert_with(Instant::now);
        Box::pin(async move {
            self.state.lock().waiting_since = Some(Instant::now());
            tracing::debug!("waiting for the cluster to recover before the next round");
            let mut recovery = std::pin::pin!(self.await_recovery(&nodes));
            // Lasting locks may keep every client from being served.
            if tokio::time::timeout(USUAL_RECOVERY, &mut recovery).await.is_err() {
                self.await_transactions().await;
                recovery.await;
            }
            self.groups.await_leaders().await;
            self.await_transactions().await;
            self.await_keys().await;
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
        // Only the receipt, which follows the end event, says whether the heal has worked.
        if value["phase"] == "start" {
            self.begin(value["id"].as_u64().unwrap_or_default(), fault, &value);
        }
        if let Err(error) = self.recorder.nemesis(fault, value) {
            self.state.lock().failure.get_or_insert(error.to_string());
        }
    }

    fn receipt(&self, receipt: &Receipt) {
        self.end(receipt);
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

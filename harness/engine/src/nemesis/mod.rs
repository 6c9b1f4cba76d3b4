//! Connects the nemesis with the run's clock, leader, history and receipts. `leaders` and `run` implement these
//! parts of its environment, and the deployment provides the rest. `signs` recognizes a failover in any system, and
//! `moments` carries what the nemesis learns from run to run.

mod leaders;
pub(super) mod moments;
mod run;
mod signs;

use crate::observer::{ClusterView, KindView};
use crate::read_back::ReadBackClient;
use crate::replicas::Breaks;
use crate::worker::{ClientPace, ClientRole, Inspector, WorkerContext, suspects};
use deploy::Deployment;
use faults::{Receipt, Run, class_name};
use history::{Nanos, NodeId};
use parking_lot::Mutex;
use recording::recorder::{JsonLines, Recorder};
use records::event::{Event, Sink};
use records::recovery::{Access, Baseline, Input, time_between};
use serde_json::Value;
use signs::{Takeover, TakeoverWatch};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use systems::Groups;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;
use verdict::{detail, is_handover};

/// How often to look for a failover while one is measured, and for the first writes.
const FAST_POLL: Duration = Duration::from_millis(10);
/// How often to look for what takes seconds: a lasting transaction, or a missed limit.
pub(super) const SLOW_POLL: Duration = Duration::from_millis(100);
/// The cluster is watched twice for this long before the first round, to learn how it looks when it is healthy.
const FIRST_LOOK: Duration = Duration::from_millis(500);
/// In a short run, each look takes only one of so many parts of the work phase.
const LOOK_PARTS: u32 = 20;
/// How many acknowledged writes the first fault waits for.
const FIRST_WRITES: u64 = 3;
/// The least time between two rounds if nothing shows that the cluster has recovered.
const LEAST_REST: Duration = Duration::from_secs(1);
/// A key that has failed for this long is tried before the next round.
const SUSPICIOUS_SPAN: Duration = Duration::from_secs(4);

/// What the nemesis is doing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) enum Activity {
    #[default]
    Playing,
    /// The planned rounds are over, and the cluster has recovered.
    Idle,
    /// It is asked for a further round with this class, which must end within this time.
    Asked(String, Duration),
    Ended,
}

/// Gives the nemesis the clock and the leader of a run, and records what the nemesis does.
#[derive(Clone)]
pub(super) struct NemesisHooks {
    pub(super) recorder: Arc<Recorder>,
    deployment: Deployment,
    /// The status of the main kind of node.
    pub(super) view: Arc<ClusterView>,
    kinds: Vec<KindView>,
    pub(super) groups: Arc<dyn Groups>,
    pub(super) receipts: Arc<JsonLines>,
    pub(super) sink: Arc<dyn Sink>,
    pub(super) activity: watch::Sender<Activity>,
    /// Whether the run must go on, because a silence of the nodes may need to be decided.
    pub(super) is_undecided: watch::Sender<bool>,
    work: Duration,
    healed: Arc<Notify>,
    state: Arc<Mutex<HookState>>,
}

#[derive(Default)]
struct HookState {
    /// The class and the nodes of each fault that has started and not ended, by id.
    active: BTreeMap<u64, (String, String)>,
    /// The links that each of these faults holds throughout, by id.
    held_links: BTreeMap<u64, Vec<(NodeId, NodeId)>>,
    has_unhealed: bool,
    failure: Option<String>,
    /// In a run with rounds, the earliest time of the next heal notification.
    next_announcement: Option<Instant>,
    /// Since when the next round has been waiting for the cluster to recover.
    waiting_since: Option<Nanos>,
    clients: Vec<ClientRole>,
    pace: Option<Arc<ClientPace>>,
    breaks: Option<Arc<Breaks>>,
    inspector: Option<Arc<Inspector>>,
    read_back_client: Option<Arc<ReadBackClient>>,
    /// The means to try keys that may be stuck, if the system claims that none stays so.
    prober: Option<WorkerContext>,
    /// Whether several nodes of the main kind claimed to lead before the first round.
    has_several_leaders: bool,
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
        deployment: Deployment,
        kinds: Vec<KindView>,
        groups: Arc<dyn Groups>,
        receipts: JsonLines,
        sink: &Arc<dyn Sink>,
        work: Duration,
    ) -> Self {
        let receipts = Arc::new(receipts);
        let healed = Arc::default();
        let state = Arc::default();
        let view = Arc::clone(&kinds[0].view);
        let activity = watch::Sender::default();
        Self {
            recorder,
            deployment,
            view,
            kinds,
            groups,
            receipts,
            sink: Arc::clone(sink),
            activity,
            is_undecided: watch::Sender::default(),
            work,
            healed,
            state,
        }
    }

    fn first_look(&self) -> Duration {
        FIRST_LOOK.min(self.work / LOOK_PARTS)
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

    /// Returns the links that the faults in effect hold, each from its sender to its receiver.
    pub(super) fn held_links(&self) -> BTreeSet<(NodeId, NodeId)> {
        self.state.lock().held_links.values().flatten().copied().collect()
    }

    /// Returns the id of the fault in effect, if there is exactly one.
    pub(super) fn only_fault(&self) -> Option<u64> {
        let active = &self.state.lock().active;
        if active.len() == 1 { active.keys().next().copied() } else { None }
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

    /// Returns since when the next round has been waiting for the cluster to recover.
    pub(super) fn waiting_since(&self) -> Option<Nanos> {
        self.state.lock().waiting_since
    }

    /// Returns whether the system has missed `limit`, or has kept the next round waiting for that long.
    pub(super) fn is_late(&self, limit: Duration) -> bool {
        let waited = self.waiting_since().map(|since| time_between(since, self.recorder.now()));
        waited.is_some_and(|waited| self.recorder.has_expired(waited, limit))
            || self.recorder.recovery().has_missed_limit()
    }

    /// Names the clients and their pace. Only nodes with clients of their own are sure to be asked after a fault.
    /// Between rounds, `prober` serves to try keys that may be stuck, and `breaks` to compare the replicas.
    pub(super) fn set_clients(
        &self,
        clients: Vec<ClientRole>,
        pace: Arc<ClientPace>,
        prober: Option<WorkerContext>,
        breaks: Option<Breaks>,
    ) {
        let mut state = self.state.lock();
        state.breaks = breaks.map(Arc::new);
        state.clients = clients;
        state.pace = Some(pace);
        state.prober = prober;
    }

    /// Makes each round wait for the readers of the workload `api`.
    pub(super) fn set_inspector(&self, inspector: Inspector) {
        self.state.lock().inspector = Some(Arc::new(inspector));
    }

    pub(super) fn inspector(&self) -> Option<Arc<Inspector>> {
        self.state.lock().inspector.clone()
    }

    /// Makes each round wait until the cluster has been asked for the keys that rest.
    pub(super) fn set_read_back_client(&self, read_back_client: ReadBackClient) {
        self.state.lock().read_back_client = Some(Arc::new(read_back_client));
    }

    pub(super) fn read_back_client(&self) -> Option<Arc<ReadBackClient>> {
        self.state.lock().read_back_client.clone()
    }

    /// Says that no client of the harness works. Only a probe can then show a failover, and nothing shows a recovery.
    pub(super) fn do_without_clients(&self, failover: Option<Duration>) {
        self.state.lock().rest = Some(failover.unwrap_or_default().max(LEAST_REST));
    }

    /// Waits until other nodes have taken over from `node`, and returns how long that took. The receipt of the active
    /// fault gets this time. Returns `None` if the others went on without the node.
    pub(super) async fn await_takeover(&self, node: NodeId) -> Option<Duration> {
        let view = self.view_of(node);
        let leaders =
            if self.unprobed_leader() == Some(node) { Vec::new() } else { view.leaders() };
        let watch = TakeoverWatch::new(node, self.recorder.now(), leaders);
        loop {
            tokio::time::sleep(FAST_POLL).await;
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

    /// Waits until the next round may begin: for a fixed rest if the run has one, and else until the recovery monitor
    /// calls the cluster healthy. Before the first round, it then learns the baseline of a system that reports no
    /// commit indexes.
    async fn await_recovery(&self) {
        let (rest, is_first_round) = {
            let state = self.state.lock();
            (state.rest, state.rounds == 0)
        };

        if let Some(rest) = rest {
            let pause = if is_first_round { self.first_look() * 2 } else { rest };
            tokio::time::sleep(pause).await;
            return;
        }

        if is_first_round {
            self.await_first_writes(self.work / 2).await;
        }
        self.state.lock().waiting_since = Some(self.recorder.now());
        // A round may have ended at once, without any fault.
        tokio::time::sleep(Duration::from_millis(1)).await;
        while tokio::time::timeout(SLOW_POLL, self.recorder.recovery().healthy()).await.is_err() {
            self.await_transactions().await;
        }

        let reports_commit_index =
            |node: &NodeId| self.view.status(*node).is_some_and(|status| status.commit > 0);
        if is_first_round && !self.kinds[0].nodes.iter().any(reports_commit_index) {
            self.learn_baseline().await;
        }
    }

    /// Waits until the system has something to lose, for at most `limit`.
    pub(super) async fn await_first_writes(&self, limit: Duration) {
        let writes = || self.acknowledged_writes();
        let end = Instant::now() + limit;
        let wanted = writes() + FIRST_WRITES;
        while writes() < wanted && Instant::now() < end {
            tokio::time::sleep(FAST_POLL).await;
        }
    }

    /// Holds the clients back until transactions that have lasted long have ended. Under load, a busy shard cannot be
    /// told from a stuck one.
    async fn await_transactions(&self) {
        let pace = self.state.lock().pace.clone();
        if let Some(pace) = pace
            && self.groups.has_lasting_transactions()
        {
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

    /// Tells the recovery monitor how the healthy cluster looks: which nodes serve, how many leaders each kind of
    /// node has, and to which nodes clients are pinned. A node must serve in two periods, so that two leaders in a
    /// row are not taken for two nodes that always serve.
    async fn learn_baseline(&self) {
        let since = self.waiting_since().unwrap_or_default();
        tokio::time::sleep(self.first_look()).await;
        let first = self.recorder.service();
        let middle = self.recorder.now();
        tokio::time::sleep(self.first_look()).await;
        let second = self.recorder.service();

        let serves = |node| first.has_served(node, since) && second.has_served(node, middle);
        let reads = |node| first.has_read(node, since) && second.has_read(node, middle);

        let mut state = self.state.lock();
        let mut baseline = Baseline::default();
        for (place, KindView { nodes, view, .. }) in self.kinds.iter().enumerate() {
            baseline.serving.extend(signs::must_serve(nodes, &state.clients, serves, reads));
            // The number of leaders is known only if every node of the kind reports a status.
            if nodes.iter().all(|node| view.status(*node).is_some()) {
                let is_first_kind = place == 0;
                if is_first_kind && view.leaders().len() > 1 {
                    state.has_several_leaders = true;
                }
                baseline.leaders.push((nodes.clone(), view.leaders().len()));
            }
        }

        let pinned_access = |client: &ClientRole| {
            let node = client.node()?;
            Some((node, Access::new(client.reads_only())))
        };
        baseline.pinned = state.clients.iter().filter_map(pinned_access).collect();
        self.recorder.recovery().step(self.recorder.now(), Input::Learned(baseline));
    }

    /// Notes and shows that a fault has begun. `value` is that of its event in the history.
    fn begin(&self, id: u64, fault: &str, value: &Value) {
        let list = |name: &str| value.get(name).cloned().unwrap_or_default();
        let nodes: Vec<NodeId> = serde_json::from_value(list("nodes")).unwrap_or_default();
        let cut: Vec<(NodeId, NodeId)> = serde_json::from_value(list("cut")).unwrap_or_default();
        // A fault with a `form` is shown under the name of that form, as the check `coverage` counts it.
        let name = value["form"].as_str().unwrap_or(fault);
        let detail = detail(&nodes, &cut, value["shape"].as_str().unwrap_or_default());
        self.state.lock().active.insert(id, (name.to_owned(), detail.clone()));
        // A flapping link delivers part of the time.
        if fault != class_name::FLAP {
            self.state.lock().held_links.insert(id, cut);
        }
        let injected = Input::Injected { id, is_handover: is_handover(fault) };
        self.recorder.recovery().step(self.recorder.now(), injected);
        self.emit(id, Event::Injected { fault: name.to_owned(), detail });
        self.groups.note_fault(id);
    }

    /// Notes and shows that a fault has ended, with or without a heal.
    fn end(&self, receipt: &Receipt) {
        let mut state = self.state.lock();
        state.held_links.remove(&receipt.id);
        let Some((fault, detail)) = state.active.remove(&receipt.id) else { return };
        if let Some(time) = receipt.healed {
            self.recorder.recovery().step(time, Input::Healed { id: receipt.id });
        }
        // The focus is the shard that faults aim at. In a run with rounds, it changes only between rounds.
        let has_rounds = state.next_announcement.is_some();
        let can_refocus = !has_rounds && state.active.is_empty();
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
        tokio::time::sleep(SLOW_POLL).await;
    }
}

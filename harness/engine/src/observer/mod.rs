//! Tracks which node is the leader, by polling the nodes.
//!
//! One task per node polls its status several times a second. The request bypasses the proxies, so a partition does not
//! affect the observer. The answers go to `cluster.jsonl`, to the live line on the terminal, and to faults that target
//! the leader.
//!
//! The answers are not reliable: a deposed leader still claims to lead, and a paused one does not answer. If several
//! nodes claim to lead, the one with the highest term counts, and among equal terms the newest claim. No check of the
//! clients' history uses any of this, but `recovery` judges a role or an index that stays wrong.
//! If nodes report their exact Raft state, `safety` looks for contradictions in it. `elections` does the same
//! for votes alone. `groups` lets a system
//! with several consensus groups watch them.
//!
//! This file has the view of the cluster, which `poller` feeds.

mod elections;
pub(super) mod groups;
mod poller;
mod safety;

use deploy::Deployment;
use elections::Elections;
use history::NodeId;
use parking_lot::Mutex;
use poller::NodePoller;
use recording::recorder::Journal;
use safety::SafetyMonitor;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use systems::{NodeStatus, Probe, Role};
use tokio::sync::{Notify, watch};
use tokio::task::JoinSet;
use tokio::time::Instant;

/// The poll interval once there is a leader.
const PERIOD: Duration = Duration::from_millis(100);
/// The poll interval while there is no leader. It is short because the first operation waits for a leader.
const PERIOD_LEADERLESS: Duration = Duration::from_millis(20);
/// The poll interval for nodes that report their exact Raft state. It is short because a contradiction may be
/// transient.
const PERIOD_EXACT: Duration = Duration::from_millis(32);
/// The poll interval while a fault waits for a leader change, so that the fault strikes within milliseconds of the
/// change.
const PERIOD_WATCHED: Duration = Duration::from_millis(8);
/// How long fast polling continues after the last call to [`ClusterView::watch_leader_changes`].
const WATCH_DURATION: Duration = Duration::from_millis(130);
/// The minimum interval between recorded samples of a node when only its log indexes have changed.
pub(super) const WRITE_EVERY: Duration = Duration::from_millis(500);

/// Gives the observer access to the nodes of a deployment.
pub trait Nodes: Send + Sync {
    /// Returns the address of `node`, or `None` while it is down.
    fn address(&self, node: NodeId) -> Option<SocketAddr>;

    /// Returns a client that asks the node at `address` for its status.
    fn probe(&self, address: SocketAddr) -> Box<dyn Probe>;

    /// Returns how much longer an answer may take than on one machine.
    fn travel_time(&self) -> Duration {
        Duration::ZERO
    }
}

/// Reaches the nodes past the proxies.
impl Nodes for Deployment {
    fn address(&self, node: NodeId) -> Option<SocketAddr> {
        self.status_address(node)
    }

    fn probe(&self, address: SocketAddr) -> Box<dyn Probe> {
        Deployment::probe(self, address)
    }

    fn travel_time(&self) -> Duration {
        Deployment::travel_time(self)
    }
}

/// A leader and its term.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Leader {
    /// The node that leads.
    pub node: NodeId,
    /// The term of the leader.
    pub term: u64,
}

/// The latest status of the nodes, shared with every component that needs to know the leader.
pub(crate) struct ClusterView {
    last: Mutex<BTreeMap<NodeId, NodeStatus>>,
    leader: watch::Sender<Option<Leader>>,
    changes: Mutex<Changes>,
    /// The last error of a status request.
    last_error: Mutex<Option<String>>,
    /// When [`ClusterView::watch_leader_changes`] was last called.
    last_watched: Mutex<Option<Instant>>,
    /// Notified when the poll interval becomes shorter.
    hurried: Notify,
    started: Instant,
    elections: Mutex<Elections>,
    safety: Mutex<SafetyMonitor>,
    has_violation: AtomicBool,
}

#[derive(Default)]
struct Changes {
    last: Option<Leader>,
    count: u64,
    /// The nodes whose last answer was that they lead, the newest claim last. A silent node keeps its place.
    claims: Vec<NodeId>,
    /// Whether a node has ever reported that it follows, or a term.
    has_elections: bool,
}

impl Changes {
    /// Counts a change if `leader` succeeds the last one. In a system without terms, each new claim does.
    fn note_leader(&mut self, leader: Leader, is_new_claim: bool) {
        let Some(old) = self.last else {
            self.last = Some(leader);
            return;
        };
        if leader.term > old.term || (old.term == 0 && is_new_claim) {
            self.count += 1;
            self.last = Some(leader);
        }
    }
}

impl ClusterView {
    pub(super) fn new() -> Self {
        Self {
            last: Mutex::default(),
            leader: watch::Sender::new(None),
            changes: Mutex::default(),
            last_error: Mutex::default(),
            last_watched: Mutex::default(),
            hurried: Notify::new(),
            started: Instant::now(),
            elections: Mutex::default(),
            safety: Mutex::default(),
            has_violation: AtomicBool::new(false),
        }
    }

    /// Returns the leader with the highest term, among the nodes that answered their last request.
    #[must_use]
    pub(crate) fn leader(&self) -> Option<Leader> {
        *self.leader.borrow()
    }

    /// Returns whether the probes tell leaders from other nodes. They do not if no node or every node claims to lead.
    pub(crate) fn tells_leaders(&self) -> bool {
        let changes = self.changes.lock();
        changes.has_elections || changes.claims.len() == 1
    }

    /// Waits for a leader. Returns `None` if the nodes say that they have no leaders.
    pub(crate) async fn first_leader(&self) -> Option<Leader> {
        let mut changes = self.watch();
        while self.leader().is_none() && !self.has_no_leaders() {
            // The role `running` changes no leader, so it must be polled.
            let _ = tokio::time::timeout(PERIOD, changes.changed()).await;
        }
        self.leader()
    }

    /// Returns all nodes that claim to lead. A sharded system has several leaders.
    pub(crate) fn leaders(&self) -> Vec<NodeId> {
        let last = self.last.lock();
        last.iter()
            .filter(|(_, status)| status.role == Role::Leader)
            .map(|(node, _)| *node)
            .collect()
    }

    /// Returns the last error of a status request, with the name of the node.
    #[must_use]
    pub(crate) fn last_error(&self) -> Option<String> {
        self.last_error.lock().clone()
    }

    /// Returns a receiver that is notified when the leader changes, or when there is no leader any more.
    #[must_use]
    pub(crate) fn watch(&self) -> watch::Receiver<Option<Leader>> {
        self.leader.subscribe()
    }

    /// Returns how often the leader or its term changed. The first leader does not count.
    #[must_use]
    pub(crate) fn leader_changes(&self) -> u64 {
        self.changes.lock().count
    }

    /// Like [`Self::leader_changes`], for a fault that waits for a leader change. Nodes are polled faster as long as
    /// this keeps being called.
    #[must_use]
    pub(crate) fn watch_leader_changes(&self) -> u64 {
        let before = self.last_watched.lock().replace(Instant::now());
        if before.is_none_or(|before| before.elapsed() >= WATCH_DURATION) {
            self.hurried.notify_waiters();
        }
        self.leader_changes()
    }

    /// Returns whether the answers of the nodes prove a violation.
    #[must_use]
    pub(crate) fn has_violation(&self) -> bool {
        self.has_violation.load(Ordering::Relaxed)
    }

    /// Records that the answers of the nodes prove a violation. Returns true for the first violation.
    pub(crate) fn record_violation(&self) -> bool {
        !self.has_violation.swap(true, Ordering::Relaxed)
    }

    /// Waits until a node that was last `asked` then is due again. All nodes are due at the same times, so that their
    /// requests share the wake-ups of the threads on their way.
    async fn await_turn(&self, asked: Instant) {
        loop {
            let hurried = self.hurried.notified();
            let period = self.period();
            let late_ns = (asked - self.started).as_nanos() % period.as_nanos();
            let due = asked + period - Duration::from_nanos(late_ns as u64);
            // `hurried` fires when the period becomes shorter, and the due time is then computed again.
            if tokio::time::timeout_at(due, hurried).await.is_err() {
                return;
            }
        }
    }

    /// Returns the poll interval. It is shorter while a fault waits for a change of leader, while the nodes report
    /// their exact Raft state, and while a leader is awaited.
    fn period(&self) -> Duration {
        let is_watched =
            self.last_watched.lock().is_some_and(|time| time.elapsed() < WATCH_DURATION);
        if is_watched {
            PERIOD_WATCHED
        } else if self.leader().is_some() && self.safety.lock().answers() > 0 {
            PERIOD_EXACT
        } else if self.leader().is_some() || self.has_no_leaders() {
            PERIOD
        } else {
            PERIOD_LEADERLESS
        }
    }

    /// Returns whether the system is leaderless. This is known once a node has reported the role `running`.
    fn has_no_leaders(&self) -> bool {
        self.last.lock().values().any(|status| status.role == Role::Running)
    }

    /// Returns the last status of `node`, or `None` if it did not answer the last request.
    #[must_use]
    pub(crate) fn status(&self, node: NodeId) -> Option<NodeStatus> {
        self.last.lock().get(&node).cloned()
    }

    /// Takes the answer of a node, or `None` for its silence, and determines the leader anew.
    fn update(&self, node: NodeId, status: Option<&NodeStatus>) {
        let mut statuses = self.last.lock();
        let mut changes = self.changes.lock();

        let mut is_new_claim = false;
        if let Some(status) = status {
            statuses.insert(node, status.clone());
            changes.has_elections |= status.role == Role::Follower || status.term > 0;
            if status.role != Role::Leader {
                changes.claims.retain(|other| *other != node);
            } else if !changes.claims.contains(&node) {
                changes.claims.push(node);
                is_new_claim = true;
            }
        } else {
            // A silent node keeps its place in `claims`, but cannot be the leader without a status.
            statuses.remove(&node);
        }

        let claim = |node: &NodeId| Some(Leader { node: *node, term: statuses.get(node)?.term });
        // The claims are in the order of their arrival, and `max_by_key` takes the last of equal terms.
        let leader = changes.claims.iter().filter_map(claim).max_by_key(|leader| leader.term);
        if let Some(leader) = leader {
            changes.note_leader(leader, is_new_claim);
        }

        let has_leader_changed =
            self.leader.send_if_modified(|current| std::mem::replace(current, leader) != leader);
        if has_leader_changed && leader.is_none() {
            // Without a leader the nodes are polled more often, so wake the pollers.
            self.hurried.notify_waiters();
        }
    }
}

/// The nodes of one kind, and their latest status. Each kind has its own leader and its own terms.
#[derive(Clone)]
pub(super) struct KindView {
    pub(super) nodes: Vec<NodeId>,
    /// Whether the nodes are asked for their status.
    pub(super) is_polled: bool,
    pub(super) view: Arc<ClusterView>,
}

/// The polling tasks. Dropping the observer aborts them.
pub struct Observer {
    /// The main kind comes first.
    pub(super) kinds: Vec<KindView>,
    /// The main kind, if it has replicas but no elections.
    replicas: Option<KindView>,
    tasks: JoinSet<()>,
}

impl Observer {
    /// Starts the tasks. This must be called within the async runtime.
    #[must_use]
    pub fn start(ids: &[NodeId], nodes: Arc<dyn Nodes>, journal: Arc<Journal>) -> Self {
        Self::of_kinds([(ids.to_vec(), true)], &nodes, &journal)
    }

    /// Starts to poll, with a view for each kind of node. Each item of `kinds` has the nodes of a kind, and whether
    /// they report their status.
    pub(super) fn of_kinds(
        kinds: impl IntoIterator<Item = (Vec<NodeId>, bool)>,
        nodes: &Arc<dyn Nodes>,
        journal: &Arc<Journal>,
    ) -> Self {
        let new =
            |(nodes, is_polled)| KindView { nodes, is_polled, view: ClusterView::new().into() };
        let kinds = Vec::from_iter(kinds.into_iter().map(new));
        let mut tasks = JoinSet::new();
        for kind in kinds.iter().filter(|kind| kind.is_polled) {
            for &node in &kind.nodes {
                tasks.spawn(NodePoller::new(node, nodes, &kind.view, journal).run());
            }
        }
        Self { kinds, replicas: None, tasks }
    }

    /// Records the status of a main kind without elections. Faults do not learn of it.
    pub(super) fn record_replicas(&mut self, nodes: &Arc<dyn Nodes>, journal: &Arc<Journal>) {
        let view = Arc::new(ClusterView::new());
        for &node in &self.kinds[0].nodes {
            let mut poller = NodePoller::new(node, nodes, &view, journal);
            self.tasks.spawn(async move {
                loop {
                    let status = poller.poll().await;
                    poller.write(status);
                    tokio::time::sleep(WRITE_EVERY).await;
                }
            });
        }
        self.replicas =
            Some(KindView { nodes: self.kinds[0].nodes.clone(), is_polled: true, view });
    }

    /// Returns the kinds that have several nodes, and are asked for their roles.
    pub(super) fn clusters(&self) -> impl Iterator<Item = &KindView> {
        let kinds = self.replicas.iter().chain(&self.kinds);
        kinds.filter(|kind| kind.is_polled && kind.nodes.len() > 1)
    }

    /// Stops polling. Called before the nodes are stopped.
    pub fn stop(&mut self) {
        self.tasks.abort_all();
    }

    /// Returns the latest status of the nodes of the main kind.
    #[must_use]
    pub(crate) fn view(&self) -> Arc<ClusterView> {
        Arc::clone(&self.kinds[0].view)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn nodes_are_asked_often_only_while_somebody_waits_for_a_change() {
        let view = ClusterView::new();
        view.update(NodeId(1), Some(&NodeStatus::of(Role::Leader, 3)));
        assert_eq!((view.leader_changes(), view.period()), (0, PERIOD));

        // Watching shortens the period, until nobody has watched for `WATCH_DURATION`.
        assert_eq!((view.watch_leader_changes(), view.period()), (0, PERIOD_WATCHED));
        tokio::time::advance(WATCH_DURATION).await;
        assert_eq!(view.period(), PERIOD);
    }

    #[tokio::test(start_paused = true)]
    async fn a_waiting_fault_or_a_lost_leader_shortens_a_pause_that_has_begun() {
        for period in [PERIOD, PERIOD_WATCHED, PERIOD_LEADERLESS] {
            let view = ClusterView::new();
            let status = NodeStatus::of(Role::Leader, 3);
            view.update(NodeId(1), Some(&status));
            // The pause begins with the usual `PERIOD`. Meanwhile, nothing changes, or a fault begins to watch, or the
            // leader falls silent. The pause must end after the period that applies then.
            tokio::join!(view.await_turn(view.started), async {
                tokio::time::sleep(PERIOD_WATCHED / 2).await;
                view.update(NodeId(1), (period != PERIOD_LEADERLESS).then_some(&status));
                if period == PERIOD_WATCHED {
                    assert_eq!(view.watch_leader_changes(), 0);
                }
            });
            assert_eq!(view.started.elapsed(), period);
        }
    }

    #[test]
    fn only_a_leader_that_there_can_be_is_asked_for_often() {
        let view = ClusterView::new();
        view.update(NodeId(1), Some(&NodeStatus::of(Role::Follower, 3)));
        assert_eq!(view.period(), PERIOD_LEADERLESS);

        // The role `running` shows that the system has no leaders, so none is awaited.
        view.update(NodeId(2), Some(&NodeStatus::running()));
        assert_eq!((view.period(), view.leader()), (PERIOD, None));
    }

    #[test]
    fn without_terms_the_newest_claim_leads() {
        let view = ClusterView::new();
        let report = |node, role| view.update(NodeId(node), Some(&NodeStatus::of(role, 0)));
        for (node, role) in [(2, Role::Leader), (1, Role::Follower), (1, Role::Leader)] {
            report(node, role);
        }

        view.update(NodeId(2), None);
        report(2, Role::Leader);
        assert_eq!(
            view.leader().map(|leader| leader.node),
            Some(NodeId(1)),
            "n2 only repeats its older claim"
        );
        assert_eq!(
            (view.leader_changes(), view.leaders().len()),
            (1, 2),
            "n1 has taken over once, and both still claim to lead"
        );
    }

    #[test]
    fn the_highest_term_leads_and_an_old_claim_changes_nothing() {
        let view = ClusterView::new();
        let (old, new) = (NodeId(1), NodeId(2));
        view.update(old, Some(&NodeStatus::of(Role::Leader, 3)));
        assert_eq!(view.leader(), Some(Leader { node: old, term: 3 }));
        assert_eq!(view.leader_changes(), 0, "the first leader is no change");

        view.update(new, Some(&NodeStatus::of(Role::Candidate, 4)));
        view.update(new, Some(&NodeStatus::of(Role::Leader, 4)));
        assert_eq!(view.leader(), Some(Leader { node: new, term: 4 }));

        view.update(new, None);
        assert_eq!(view.leader(), Some(Leader { node: old, term: 3 }), "all that is heard of");
        view.update(new, Some(&NodeStatus::of(Role::Leader, 4)));
        assert_eq!(view.leader_changes(), 1, "a silence is not a change");

        view.update(old, None);
        view.update(new, Some(&NodeStatus::of(Role::Follower, 5)));
        assert_eq!(view.leader(), None, "no node claims to lead");
        view.update(new, Some(&NodeStatus::of(Role::Leader, 6)));
        assert_eq!(view.leader_changes(), 2, "the same node in a new term");
    }
}

//! The model of a cluster: one map, which a node serves while it reaches a leader that reaches a majority.

use super::trace::{Bug, Condition, Trace};
use deploy::NodePaths;
use deploy::launcher::{ExitHook, ExitStatus, ProcessExit};
use faults::{AppliedPlan, Link, NetworkPlan, Random};
use history::NodeId;
use parking_lot::{Mutex, MutexGuard};
use records::values::seed::Seed;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;
use workloads::{KvAnswer, KvOperation};

/// How often the nodes look for a leader.
pub(super) const HEARTBEAT: Duration = Duration::from_millis(100);
/// How soon another node takes over from a leader without a majority, unless a test sets it.
const FAILOVER: Duration = Duration::from_millis(300);

/// An operation that has reached a running node.
pub struct Call {
    pub node: NodeId,
    pub operation: KvOperation,
    /// How often the cluster has become whole again: all nodes are ready, and the network has no rule.
    pub heals: u32,
    /// The time since the last of these heals, or else since the start.
    pub since_heal: Duration,
    pub has_restarted: bool,
    /// Whether the node reaches no majority.
    pub is_cut_off: bool,
    /// Whether some node is down, paused or cut off from the majority.
    pub has_absent_node: bool,
    /// Whether the key exists in the cluster.
    pub has_value: bool,
    /// Whether the node's own copy of the key differs from the cluster's.
    pub is_behind: bool,
}

/// How a node treats a [`Call`].
#[derive(Clone)]
pub enum Reply {
    /// Executes it as soon as the node reaches a leader.
    Serve,
    /// Serves it after this time, unless the client has given up.
    Slow(Duration),
    /// Answers a read from the node's own copy, and serves any other operation.
    Stale,
    /// Fails it with this error.
    Refuse(&'static str),
    /// Gives this answer, and executes nothing.
    Answer(KvAnswer),
    /// Writes this log, and exits with the code 1.
    Crash(String),
    /// Logs this line, and serves it.
    Log(&'static str),
}

type Replies = Box<dyn Fn(&Call) -> Reply + Send>;

/// How the nodes differ from correct and fast ones.
#[derive(Default)]
pub(super) struct Behaviour {
    pub(super) reply: Option<Replies>,
    pub(super) restart_time: Duration,
    /// How many of the next audits take too long.
    pub(super) slow_audits: u32,
    pub(super) first_candidates: &'static [u16],
    pub(super) loses_writes: bool,
    pub(super) prints_digests: bool,
    pub(super) has_digests_at_indexes: bool,
}

/// The data after so many writes.
#[derive(Clone, Default)]
pub(super) struct Replica {
    pub(super) index: u64,
    pub(super) values: BTreeMap<String, i64>,
}

#[derive(Default)]
pub(super) struct Node {
    /// The number of starts.
    pub(super) pid: i32,
    /// When the latest process is ready, if ever.
    pub(super) ready_at: Option<Instant>,
    pub(super) exit: Option<ExitStatus>,
    pub(super) is_paused: bool,
    pub(super) copy: Arc<Replica>,
    pub(super) has_diverged: bool,
    pub(super) is_candidate: bool,
    is_lagging: bool,
    is_stuck: bool,
    log: PathBuf,
}

impl Node {
    pub(super) fn is_listening(&self) -> bool {
        // The first start is awaited on threads that cannot read the simulated time.
        self.exit.is_none()
            && (self.pid == 1 || self.ready_at.is_some_and(|at| at <= Instant::now()))
    }

    pub(super) fn is_running(&self) -> bool {
        self.is_listening() && !self.is_paused
    }
}

pub(super) struct ClusterState {
    pub(super) behaviour: Behaviour,
    pub(super) random: Random,
    pub(super) nodes: BTreeMap<NodeId, Node>,
    pub(super) network: NetworkPlan,
    pub(super) applied: AppliedPlan,
    pub(super) data: Arc<Replica>,
    pub(super) leader: NodeId,
    pub(super) term: u64,
    pub(super) exit_hook: Option<Arc<ExitHook>>,
    pub(super) trace: Trace,
    pub(super) started: Instant,
    missed_heartbeats: u32,
    failover: Duration,
    /// How many nodes a leader must reach, if that is not a majority.
    quorum: Option<usize>,
    is_whole: bool,
    heals: u32,
    healed_at: Instant,
    signals: watch::Sender<u32>,
}

/// The simulated nodes. All clones refer to the same ones.
#[derive(Clone)]
pub struct Cluster(Arc<Mutex<ClusterState>>);

impl Cluster {
    pub(super) fn new(behaviour: Behaviour, seed: Seed) -> Self {
        Self(Arc::new(Mutex::new(ClusterState {
            behaviour,
            random: Random::new(seed.derive("simulation"), 0),
            nodes: BTreeMap::new(),
            network: NetworkPlan::default(),
            applied: AppliedPlan::default(),
            data: Arc::default(),
            leader: NodeId(1),
            term: 1,
            exit_hook: None,
            trace: Trace::default(),
            started: Instant::now(),
            missed_heartbeats: 0,
            failover: FAILOVER,
            quorum: None,
            is_whole: true,
            heals: 0,
            healed_at: Instant::now(),
            signals: watch::Sender::new(0),
        })))
    }

    /// Creates the nodes, and starts their heartbeats.
    pub(super) fn found(&self, paths: &BTreeMap<NodeId, NodePaths>) {
        let node = |paths: &NodePaths| Node { log: paths.log.clone(), ..Node::default() };
        self.lock().nodes = paths.iter().map(|(id, paths)| (*id, node(paths))).collect();
        let candidates = self.lock().behaviour.first_candidates;
        for &node in candidates {
            self.set_candidate(NodeId(node), true);
        }
        let cluster = self.clone();
        tokio::spawn(async move {
            loop {
                tokio::time::sleep(HEARTBEAT).await;
                cluster.lock().heartbeat();
            }
        });
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, ClusterState> {
        self.0.lock()
    }

    pub(super) fn signals(&self) -> watch::Receiver<u32> {
        self.lock().signals.subscribe()
    }

    /// Sends the harness a signal, as Ctrl-C does.
    pub fn interrupt(&self) {
        self.lock().signals.send_modify(|count| *count += 1);
    }

    pub fn plant(&self, bug: Bug) {
        self.lock().trace.bug = Some(bug);
    }

    pub fn lose_data(&self) {
        Arc::make_mut(&mut self.lock().data).values.clear();
    }

    /// Stops or resumes the updates of a node's own copy. The node goes on serving through the leader.
    pub fn set_lagging(&self, node: NodeId, is_lagging: bool) {
        self.lock().node(node).is_lagging = is_lagging;
    }

    /// Makes a node useless for a majority. It goes on serving through the leader.
    pub fn set_stuck(&self, node: NodeId) {
        self.lock().node(node).is_stuck = true;
    }

    /// Makes a node report the role `candidate`, or its real role again. The node goes on serving.
    pub fn set_candidate(&self, node: NodeId, is_candidate: bool) {
        self.lock().node(node).is_candidate = is_candidate;
    }

    /// Sets how soon another node takes over from the leader. With `Duration::MAX`, none does.
    pub fn set_failover(&self, time: Duration) {
        self.lock().failover = time;
    }

    /// Makes a leader need so many nodes, in place of a majority.
    pub fn set_quorum(&self, nodes: usize) {
        self.lock().quorum = Some(nodes);
    }

    /// Makes the digests of a node wrong, or right again.
    pub fn set_diverged(&self, node: NodeId, has_diverged: bool) {
        self.lock().node(node).has_diverged = has_diverged;
    }

    /// Lets a node log a line, and stamps it with the simulated time.
    pub(super) fn log(&self, node: NodeId, line: &str) {
        let mut state = self.lock();
        let time = state.started.elapsed().as_nanos();
        let log = &state.node(node).log;
        let line = format!("{line}\n");

        // The stamp comes first, because the run's own stamper works in real time and would be late by chance.
        let length = std::fs::metadata(log).map_or(0, |file| file.len()) + line.len() as u64;
        let index = PathBuf::from(format!("{}.times", log.display()));
        if !index.exists() {
            append(&index, "{\"times\":1}\n");
        }
        append(&index, &format!("[{time},{length}]\n"));
        append(log, &line);
    }

    /// Lets a node write `log` and exit with the code 1.
    pub fn crash(&self, node: NodeId, log: &str) {
        append(&self.lock().node(node).log, log);
        self.exit(node, ExitStatus::Code(1));
    }

    pub(super) fn exit(&self, node: NodeId, status: ExitStatus) {
        let mut state = self.lock();
        state.node(node).exit = Some(status);
        state.note_heal();
        let pid = state.node(node).pid;
        let hook = state.exit_hook.clone().unwrap();
        drop(state);
        hook(ProcessExit { node, pid, status });
    }
}

fn append(path: &Path, text: &str) {
    let mut file = File::options().create(true).append(true).open(path).unwrap();
    file.write_all(text.as_bytes()).unwrap();
}

impl ClusterState {
    pub(super) fn node(&mut self, node: NodeId) -> &mut Node {
        self.nodes.get_mut(&node).unwrap()
    }

    fn are_connected(&self, a: NodeId, b: NodeId) -> bool {
        let sends = |from: NodeId, to: NodeId| {
            self.nodes[&from].is_running() && !self.network.rule(Link::new(from, to)).holds()
        };
        sends(a, b) && sends(b, a)
    }

    pub(super) fn has_quorum(&self, node: NodeId) -> bool {
        let is_useful = |peer: &&NodeId| !self.nodes[peer].is_stuck;
        let reached =
            self.nodes.keys().filter(is_useful).filter(|peer| self.are_connected(node, **peer));
        reached.count() >= self.quorum.unwrap_or(self.nodes.len() / 2 + 1)
    }

    pub(super) fn reaches_leader(&self, node: NodeId) -> bool {
        self.are_connected(node, self.leader) && self.has_quorum(self.leader)
    }

    fn heartbeat(&mut self) {
        self.note_heal();
        if self.has_quorum(self.leader) {
            self.missed_heartbeats = 0;
            return self.replicate();
        }
        self.missed_heartbeats += 1;
        let candidate = self.nodes.keys().copied().find(|node| self.has_quorum(*node));
        if let Some(node) = candidate
            && HEARTBEAT * self.missed_heartbeats >= self.failover
        {
            self.leader = node;
            self.term += 1;
        }
    }

    fn replicate(&mut self) {
        for node in Vec::from_iter(self.nodes.keys().copied()) {
            if self.are_connected(node, self.leader) && !self.nodes[&node].is_lagging {
                self.node(node).copy = Arc::clone(&self.data);
            }
        }
    }

    /// Extends the trace, and counts a heal if the cluster has become whole since the last call.
    pub(super) fn note_heal(&mut self) {
        self.extend_trace();
        let is_whole =
            self.network == NetworkPlan::default() && self.nodes.values().all(Node::is_running);
        if !std::mem::replace(&mut self.is_whole, is_whole) && is_whole {
            self.heals += 1;
            self.healed_at = Instant::now();
        }
    }

    pub(super) fn reply(&mut self, node: NodeId, operation: &KvOperation) -> Reply {
        self.note_heal();
        if self.trace.has(Bug::StaleWhileCutOff, Condition::CutOff(node)) {
            if let KvOperation::Read { key } = operation {
                let own = self.nodes[&node].copy.values.get(key);
                self.trace.has_stale_read |= own != self.data.values.get(key);
            }
            return Reply::Stale;
        }
        if self.trace.has(Bug::StuckAfterPause, Condition::Paused(node)) {
            return Reply::Refuse("stuck");
        }

        let own = &self.nodes[&node];
        let value = self.data.values.get(operation.key());
        let call = Call {
            node,
            operation: operation.clone(),
            heals: self.heals,
            since_heal: self.healed_at.elapsed(),
            has_restarted: own.pid > 1 && own.is_running(),
            is_cut_off: own.is_running() && !self.has_quorum(node),
            has_absent_node: self.nodes.keys().any(|other| !self.has_quorum(*other)),
            has_value: value.is_some(),
            is_behind: own.copy.values.get(operation.key()) != value,
        };
        self.behaviour.reply.as_ref().map_or(Reply::Serve, |reply| reply(&call))
    }

    pub(super) fn execute(&mut self, operation: &KvOperation) -> KvAnswer {
        let old = self.data.values.get(operation.key()).copied();
        let (new, answer) = match *operation {
            KvOperation::Read { .. } => return KvAnswer::Value(old),
            KvOperation::Cas { from, .. } if old != Some(from) => return KvAnswer::Mismatch,
            KvOperation::Cas { to, .. } => (Some(to), KvAnswer::Swapped),
            KvOperation::Write { value, .. } => (Some(value), KvAnswer::Done),
            KvOperation::Delete { .. } => (None, KvAnswer::Done),
        };
        let data = Arc::make_mut(&mut self.data);
        data.index += 1;
        data.values.remove(operation.key());
        data.values.extend(new.map(|value| (operation.key().to_owned(), value)));
        self.replicate();
        answer
    }
}

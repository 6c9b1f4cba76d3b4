//! Performs operations with a client, and records them under a process number.
//!
//! If the order within each process is judged, a process must stay with one node; see [`super::affinity`]. A client that
//! would follow the leader is then pinned to one node after the other, and is a new process on each.

use super::role::ClientRole;
use crate::records::recorder::{RecordError, Recorder};
use history::{NodeId, Process};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use workloads::{CONFLICT, Completion, Invocation, KvClient, MISMATCH, Workload};

/// How long the harness waits for a client past its deadline.
const GRACE: Duration = Duration::from_millis(500);
/// After how many refusals in a row a session leaves its node. One refusal may only be a conflict, and sessions that end
/// with each conflict would be too short to show anything.
const REFUSALS_PER_MOVE: u32 = 3;

/// Creates clients for a system under test.
pub trait Clients: Send + Sync {
    /// Creates a client with its own session. The client is pinned to `node`, or follows the leader if `node` is
    /// `None`. With `reader` set, it is read-only for the whole work phase and may use lease reads.
    fn client(&self, node: Option<NodeId>, reader: bool) -> Box<dyn KvClient>;

    /// Returns all nodes if each process must stay with one node. Empty if a process may move.
    fn session_nodes(&self) -> &[NodeId] {
        &[]
    }
}

/// What all workers of a run share.
#[derive(Clone)]
pub struct WorkerContext {
    /// The workload, which defines how to perform operations.
    pub workload: &'static dyn Workload,
    /// Records every event.
    pub recorder: Arc<Recorder>,
    /// Creates the clients.
    pub clients: Arc<dyn Clients>,
    /// The time limit of one operation, including retries.
    pub deadline: Duration,
}

/// A client and its current process number. Performs operations sequentially.
pub struct Session {
    context: WorkerContext,
    node: Option<NodeId>,
    /// Whether the session chose `node` itself, and chooses another one if the node does not serve.
    can_move: bool,
    /// How many of the last operations were refused.
    refusals: u32,
    reader: bool,
    single_attempts: bool,
    process: Process,
    /// The processes for operations that the client sends to other nodes than `node`.
    other_processes: BTreeMap<NodeId, Process>,
    client: Box<dyn KvClient>,
}

impl Session {
    /// Starts a new process with a new client, which is pinned to `node` or else follows the leader.
    #[must_use]
    pub fn open(context: WorkerContext, node: Option<NodeId>) -> Self {
        Self::start(context, node, false)
    }

    /// Starts a new process with a new client for `role`.
    #[must_use]
    pub fn of(context: WorkerContext, role: ClientRole) -> Self {
        Self::start(context, role.node(), role.reads_only())
    }

    fn start(context: WorkerContext, node: Option<NodeId>, reader: bool) -> Self {
        let process = context.recorder.new_process();
        let first = first_node(context.clients.session_nodes(), process);
        let (can_move, node) = (node.is_none() && first.is_some(), node.or(first));
        let client = context.clients.client(node, reader);
        Self {
            context,
            node,
            can_move,
            refusals: 0,
            reader,
            single_attempts: false,
            process,
            other_processes: BTreeMap::new(),
            client,
        }
    }

    /// Disables retries for subsequent mutating operations.
    #[must_use]
    pub fn with_single_attempts(mut self) -> Self {
        self.single_attempts = true;
        self.client.stop_retrying();
        self
    }

    /// Performs and records one operation. After an unknown outcome or a move to another node, the next operation
    /// belongs to a new process.
    ///
    /// # Errors
    /// When the operation could not be recorded.
    pub async fn perform(&mut self, invocation: &Invocation) -> Result<Completion, RecordError> {
        let asked = self.node.or_else(|| self.client.node());
        let process = self.process_of(invocation);
        let operation = self.context.recorder.invoke(process, invocation, asked)?;
        let deadline = self.context.deadline;
        let period = self.context.recorder.period_without_message_faults();
        let answer =
            workloads::perform(self.context.workload, self.client.as_mut(), invocation, deadline);
        let completion = match tokio::time::timeout(deadline + GRACE, answer).await {
            Ok(Completion::Fail { error })
                if invocation.f != "read"
                    && is_refusal(&error)
                    && self.may_be_duplicated(period) =>
            {
                Completion::Info { error }
            }
            Ok(completion) => completion,
            Err(_) => Completion::Info { error: "timeout".to_owned() },
        };
        let node = self.client.node().or(asked);
        let is_retired = self.context.recorder.complete(operation, &completion, node)?.retired;
        let is_refused = matches!(&completion, Completion::Fail { error } if is_refusal(error));
        self.refusals = if is_refused { self.refusals.saturating_add(1) } else { 0 };
        if is_retired || self.can_move && self.refusals >= REFUSALS_PER_MOVE {
            self.restart();
        }
        Ok(completion)
    }

    /// Returns the process under which `invocation` is recorded.
    fn process_of(&mut self, invocation: &Invocation) -> Process {
        if self.context.clients.session_nodes().is_empty() {
            return self.process;
        }
        match self.client.destination(invocation).filter(|node| Some(*node) != self.node) {
            Some(node) => {
                let new = || self.context.recorder.new_process();
                *self.other_processes.entry(node).or_insert_with(new)
            }
            None => self.process,
        }
    }

    /// Continues as a new process with a new client, on the next node if the session can move.
    fn restart(&mut self) {
        if self.can_move {
            let nodes = self.context.clients.session_nodes();
            let next = nodes.iter().skip_while(|node| Some(**node) != self.node).nth(1);
            self.node = next.or(nodes.first()).copied();
        }
        self.refusals = 0;
        self.process = self.context.recorder.new_process();
        self.other_processes.clear();
        self.client = self.context.clients.client(self.node, self.reader);
        if self.single_attempts {
            self.client.stop_retrying();
        }
    }

    /// Returns whether a `message` fault may have duplicated a write that began in `period`. The node of a pinned
    /// client forwards the write to the leader, which may then refuse one copy and apply the other.
    fn may_be_duplicated(&self, period: Option<u64>) -> bool {
        let now = self.context.recorder.period_without_message_faults();
        self.node.is_some() && !self.reader && (period.is_none() || period != now)
    }
}

/// Returns the node on which a session begins. The process numbers spread the sessions over the nodes.
fn first_node(nodes: &[NodeId], process: Process) -> Option<NodeId> {
    let Process::Client(number) = process else { return None };
    let place = number.checked_rem(nodes.len() as u64)?;
    nodes.get(usize::try_from(place).ok()?).copied()
}

/// Returns whether a failed operation was refused, as opposed to executed with a negative result.
pub(super) fn is_refusal(error: &str) -> bool {
    // `txn-conflict` is what Maelstrom calls a conflict.
    ![MISMATCH, CONFLICT, "txn-conflict"].contains(&error)
}

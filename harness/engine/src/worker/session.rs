//! Performs operations with a client, and records them under a process number.
//!
//! If the order within each process is judged, a process must stay with one node; see [`super::affinity`]. A client that
//! would follow the leader is then pinned to one node after the other, and is a new process on each. Otherwise it is
//! pinned only if it does not find the leader; see [`super::leader_search`].
//!
//! A client may fail by itself, as on a dead connection. So it is replaced before its failures can accuse a node.

use super::clients::Clients;
use super::late::{Background, Call};
use super::leader_search::{LeaderSearch, has_stateless_clients};
use super::reuse::HeldClient;
use super::role::ClientRole;
use history::{Nanos, NodeId, Process};
use recording::recorder::{OpenOperation, RecordError, Recorder};
use records::recovery::{Timeout, UNKNOWN_REDIRECT, is_redirect, is_refusal, time_between};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use systems::patience::{self, Patience};
use workloads::{Completion, Invocation, KvClient, Workload};

/// How long the harness waits for a client past its deadline.
const GRACE: Duration = Duration::from_millis(500);
/// After how many refusals in a row a session leaves its node. One refusal may only be a conflict, and sessions that end
/// with each conflict would be too short to show anything.
const REFUSALS_PER_MOVE: u32 = 3;

/// What all workers of a run share.
#[derive(Clone)]
pub(crate) struct WorkerContext {
    /// The workload, which defines how to perform operations.
    pub workload: &'static dyn Workload,
    /// Records every event.
    pub recorder: Arc<Recorder>,
    /// Creates the clients.
    pub clients: Arc<dyn Clients>,
    /// The time limit of one operation, including retries.
    pub deadline: Duration,
}

/// How a session chooses its node.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Placement {
    /// The session keeps its node, or always leaves the choice to its client.
    Fixed,
    /// The session takes the next node if its own does not serve.
    InTurn,
    /// The client chooses. If it keeps missing the leader, it is pinned there for as long as that node serves.
    Leader,
}

/// A client and its current process number. Performs operations sequentially.
pub(crate) struct Session {
    context: WorkerContext,
    node: Option<NodeId>,
    placement: Placement,
    search: LeaderSearch,
    /// How many of the last operations were refused.
    refusals: u32,
    reader: bool,
    single_attempts: bool,
    /// The number of the worker that has this session, if one has.
    worker: Option<usize>,
    process: Process,
    /// The processes for operations that the client sends to other nodes than `node`.
    other_processes: BTreeMap<NodeId, Process>,
    client: HeldClient,
    /// Whether the client has been waited for since the last operation.
    is_ready: bool,
    /// When the client was last replaced because a recovery took long.
    renewed: Nanos,
    /// Whether that has happened since the last operation.
    is_renewed: bool,
    /// The number of all acknowledged writes when this client failed in a fault, and since when it has been so.
    silence: Option<(u64, Nanos)>,
}

impl Session {
    /// Starts a new process with a new client, which is pinned to `node` or else follows the leader.
    #[must_use]
    pub(crate) fn open(context: WorkerContext, node: Option<NodeId>) -> Self {
        Self::start(context, node, false)
    }

    /// Starts a new process with a new client for `role`.
    #[must_use]
    pub(crate) fn of(context: WorkerContext, role: ClientRole) -> Self {
        Self::start(context, role.node(), role.reads_only())
    }

    /// Opens a session as a new process, pinned to `node` if one is given. Otherwise, if processes must stay with a
    /// node, the session picks one itself and may move later. A `reader` only reads.
    fn start(context: WorkerContext, node: Option<NodeId>, reader: bool) -> Self {
        let process = context.recorder.new_process();
        let first = first_node(context.clients.session_nodes(), process);
        let placement = if node.is_some() {
            Placement::Fixed
        } else if first.is_some() {
            Placement::InTurn
        } else if context.clients.may_miss_leader() && has_stateless_clients(context.workload) {
            Placement::Leader
        } else {
            Placement::Fixed
        };

        let node = node.or(first);
        let client = HeldClient::new(&context.clients, node, reader);
        Self {
            context,
            node,
            placement,
            search: LeaderSearch::default(),
            refusals: 0,
            reader,
            single_attempts: false,
            worker: None,
            process,
            other_processes: BTreeMap::new(),
            client,
            is_ready: false,
            renewed: Nanos(0),
            is_renewed: false,
            silence: None,
        }
    }

    /// Records all processes of this session as those of the worker with this number.
    pub(super) fn of_worker(mut self, number: usize) -> Self {
        self.worker = Some(number);
        self.context.recorder.assign_process(self.process, number);
        self
    }

    /// Disables retries for subsequent mutating operations.
    #[must_use]
    pub(crate) fn with_single_attempts(mut self) -> Self {
        self.single_attempts = true;
        self.client.stop_retrying();
        self
    }

    /// Waits until the client can begin an operation at once. Nothing is recorded, and the wait may be cancelled.
    pub(crate) async fn ready(&mut self) {
        if !self.is_ready {
            self.client.ready().await;
            self.is_ready = true;
        }
    }

    /// Returns whether a new client has yet to try what the last one failed at.
    pub(crate) fn is_renewed(&self) -> bool {
        self.is_renewed
    }

    /// Returns whether the last operation, which ended with `completion`, was refused because another node is in charge.
    pub(crate) fn was_redirected(&self, completion: &Completion) -> bool {
        let error = match completion {
            Completion::Fail { error } => error,
            Completion::Info { error } if error == UNKNOWN_REDIRECT => error,
            _ => return false,
        };
        let names_other =
            self.node.zip(self.client.node()).is_some_and(|(own, named)| own != named);
        self.context.clients.may_redirect() && (names_other || is_redirect(error))
    }

    /// Returns whether the session must stay with a node that has just redirected it to a working leader.
    pub(super) fn stays_with_follower(&self, completion: &Completion) -> bool {
        let stays = self.placement == Placement::Fixed && self.node.is_some();
        stays && self.search.has_just_missed() && self.was_redirected(completion)
    }

    /// Performs and records one operation, once the client is ready. After an unknown outcome or a move to another
    /// node, the next operation belongs to a new process.
    ///
    /// # Errors
    /// When the operation could not be recorded.
    pub(crate) async fn perform(
        &mut self,
        invocation: &Invocation,
    ) -> Result<Completion, RecordError> {
        let (operation, request) = self.invoke(invocation).await?;
        let completion = request.send(&self.context, self.client.as_mut(), invocation).await;
        self.complete(operation, request, completion)
    }

    /// Like [`Self::perform`], but an operation that times out moves to the `background` with its client, if there is
    /// room. The result is then `None`. The session is useless if this is cancelled.
    pub(super) async fn perform_patiently(
        &mut self,
        invocation: &Invocation,
        background: &mut Background,
    ) -> Result<Option<Completion>, RecordError> {
        let (operation, request) = self.invoke(invocation).await?;
        let context = self.context.clone();
        let mut client = self.client.take();
        let sent = invocation.clone();
        let patience = Patience::default();
        let mut call: Call = Box::pin(patience.scope(async move {
            let completion = request.send(&context, client.as_mut(), &sent).await;
            (client, completion)
        }));

        let (client, completion) = tokio::select! {
            biased;
            ended = &mut call => ended,
            node = patience.overdue() => {
                if let Some(place) = background.reserve() {
                    let node = node.or(request.asked);
                    background.add(place, invocation.clone(), operation, node, call, patience.clone())?;
                    self.leave_operation(node);
                    return Ok(None);
                }
                patience.hang_up();
                call.await
            }
        };
        self.client = client;
        self.complete(operation, request, completion).map(Some)
    }

    /// Waits for the client, and records the invocation.
    async fn invoke(
        &mut self,
        invocation: &Invocation,
    ) -> Result<(OpenOperation, Request), RecordError> {
        self.ready().await;
        self.is_ready = false;
        let asked = self.node.or_else(|| self.client.node());
        let process = self.process_of(invocation);
        let operation = self.context.recorder.invoke(process, invocation, asked)?;

        let may_be_forwarded = self.context.clients.may_repeat_forwarded(self.node.is_some());
        let request = Request {
            invoked: operation.invoked(),
            asked,
            may_be_repeated: may_be_forwarded && !self.reader && invocation.f != "read",
        };
        Ok((operation, request))
    }

    /// Records the outcome, and prepares the next operation.
    fn complete(
        &mut self,
        operation: OpenOperation,
        request: Request,
        completion: Completion,
    ) -> Result<Completion, RecordError> {
        // Prefer the node that the client has ended up with, because it may have moved during the operation.
        let node = self.client.node().or(request.asked);
        let is_retired = self.context.recorder.complete(operation, &completion, node)?.retired;
        self.search.add(node, &completion, &self.context.recorder);
        self.restart_if_needed(&completion, is_retired);
        Ok(completion)
    }

    /// Goes on as after a timeout at `node`, without the client and the process of the last operation.
    fn leave_operation(&mut self, node: Option<NodeId>) {
        let completion = timed_out();
        self.client = HeldClient::new(&self.context.clients, self.node, self.reader);
        self.search.add(node, &completion, &self.context.recorder);
        let is_retired = true;
        self.restart_if_needed(&completion, is_retired);
    }

    /// Restarts the session if its process `is_retired`, if its failing client is due to be replaced, or if it
    /// should move to another node.
    fn restart_if_needed(&mut self, completion: &Completion, is_retired: bool) {
        let is_refused = matches!(completion, Completion::Fail { error } if is_refusal(error));
        self.refusals = if is_refused { self.refusals.saturating_add(1) } else { 0 };
        self.is_renewed = (is_retired || is_refused)
            && (self.has_failed_through_silence()
                || self.context.recorder.recovery().needs_client_after(self.renewed));
        if self.is_renewed {
            self.renewed = self.context.recorder.now();
        }
        let must_restart = is_retired || self.is_renewed;
        let node = self.next_node(must_restart || self.refusals >= REFUSALS_PER_MOVE);
        if must_restart || node != self.node {
            self.restart(node);
        }
    }

    /// Notes a failure, and returns whether this client has failed for long in a fault in which no write succeeded.
    fn has_failed_through_silence(&mut self) -> bool {
        let recorder = &self.context.recorder;
        let Some(patience) = recorder.recovery().client_patience_in_fault() else {
            self.silence = None;
            return false;
        };

        let (ok_writes, now) = (recorder.service().ok_writes, recorder.now());
        self.silence.take_if(|(earlier_writes, _)| *earlier_writes != ok_writes);
        let (_, since) = *self.silence.get_or_insert((ok_writes, now));
        time_between(since.max(self.renewed), now) >= patience
    }

    /// Returns the node for the next operation. `is_failing` says that the present node does not serve.
    fn next_node(&mut self, is_failing: bool) -> Option<NodeId> {
        match self.placement {
            Placement::InTurn if is_failing => {
                let nodes = self.context.clients.session_nodes();
                let next = nodes.iter().skip_while(|node| Some(**node) != self.node).nth(1);
                next.or(nodes.first()).copied()
            }
            Placement::Leader if is_failing => self.search.take_leader(),
            Placement::Leader => self.search.take_leader().or(self.node),
            Placement::Fixed | Placement::InTurn => self.node,
        }
    }

    /// Returns the process under which `invocation` is recorded.
    /// If sessions are judged, operations that the client sends to another node belong to a separate process for that
    /// node.
    fn process_of(&mut self, invocation: &Invocation) -> Process {
        if self.context.clients.session_nodes().is_empty() {
            return self.process;
        }
        match self.client.destination(invocation).filter(|node| Some(*node) != self.node) {
            Some(node) => {
                let new = || new_process(&self.context.recorder, self.worker);
                *self.other_processes.entry(node).or_insert_with(new)
            }
            None => self.process,
        }
    }

    /// Continues as a new process, on `node`. The client is replaced unless it is reusable and stays on its node.
    fn restart(&mut self, node: Option<NodeId>) {
        let has_moved = node != self.node;
        self.node = node;
        self.refusals = 0;
        self.process = new_process(&self.context.recorder, self.worker);
        self.other_processes.clear();
        if self.is_renewed {
            self.client.renew(self.node, self.reader);
        } else if has_moved || !self.client.is_reusable() {
            self.client = HeldClient::new(&self.context.clients, self.node, self.reader);
        }
        if self.single_attempts {
            self.client.stop_retrying();
        }
    }
}

/// What is known about an operation before it is sent.
#[derive(Clone, Copy)]
struct Request {
    invoked: Nanos,
    asked: Option<NodeId>,
    /// Whether this is a write that a node may forward to the leader, where a `message` fault can duplicate it.
    may_be_repeated: bool,
}

impl Request {
    /// Performs the operation, and returns the outcome to record.
    async fn send(
        self,
        context: &WorkerContext,
        client: &mut dyn KvClient,
        invocation: &Invocation,
    ) -> Completion {
        let WorkerContext { workload, recorder, deadline, .. } = context;
        let period = recorder.period_without_message_faults();
        let has_met_message_fault =
            || period.is_none() || period != recorder.period_without_message_faults();

        let answer = workloads::perform(*workload, client, invocation, *deadline);
        let answer = recorder.follow(self.invoked, answer);
        match patience::timeout(*deadline + GRACE, self.asked, answer).await {
            // If a fault has duplicated a refused write, the other copy may have taken effect.
            Ok(Completion::Fail { error })
                if self.may_be_repeated && is_refusal(&error) && has_met_message_fault() =>
            {
                Completion::Info { error }
            }
            Ok(completion) => completion,
            Err(_) => timed_out(),
        }
    }
}

/// Returns the outcome of an operation that was not answered in time.
pub(super) fn timed_out() -> Completion {
    Completion::Info { error: Timeout::ERROR.to_owned() }
}

/// Allocates a further process for a session, which may be that of a `worker`.
fn new_process(recorder: &Recorder, worker: Option<usize>) -> Process {
    let process = recorder.new_process();
    if let Some(worker) = worker {
        recorder.assign_process(process, worker);
    }
    process
}

/// Returns the node on which a session begins. The process numbers spread the sessions over the nodes.
fn first_node(nodes: &[NodeId], process: Process) -> Option<NodeId> {
    let Process::Client(number) = process else { return None };
    let place = number.checked_rem(nodes.len() as u64)?;
    nodes.get(usize::try_from(place).ok()?).copied()
}

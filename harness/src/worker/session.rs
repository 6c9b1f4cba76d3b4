//! Performs operations with a client, and records them under a process number.

use super::role::ClientRole;
use crate::recorder::{RecordError, Recorder};
use history::{NodeId, Process};
use std::sync::Arc;
use std::time::Duration;
use workloads::{CONFLICT, Completion, Invocation, KvClient, MISMATCH, Workload};

/// How long the harness waits for a client past its deadline.
const GRACE: Duration = Duration::from_millis(500);

/// Creates clients for a system under test.
pub trait Clients: Send + Sync {
    /// Creates a client with its own session. The client is pinned to `node`, or follows the leader if `node` is
    /// `None`. With `reader` set, it is read-only for the whole work phase and may use lease reads.
    fn client(&self, node: Option<NodeId>, reader: bool) -> Box<dyn KvClient>;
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
    reader: bool,
    single_attempts: bool,
    process: Process,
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
        let client = context.clients.client(node, reader);
        Self { context, node, reader, single_attempts: false, process, client }
    }

    /// Disables retries for subsequent mutating operations.
    #[must_use]
    pub fn with_single_attempts(mut self) -> Self {
        self.single_attempts = true;
        self.client.stop_retrying();
        self
    }

    /// Performs and records one operation. After an unknown outcome, the next operation belongs to a new process.
    ///
    /// # Errors
    /// When the operation could not be recorded.
    pub async fn perform(&mut self, invocation: &Invocation) -> Result<Completion, RecordError> {
        let asked = self.node.or_else(|| self.client.node());
        let operation = self.context.recorder.invoke(self.process, invocation, asked)?;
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
        if self.context.recorder.complete(operation, &completion, node)?.retired {
            self.process = self.context.recorder.new_process();
            self.client = self.context.clients.client(self.node, self.reader);
            if self.single_attempts {
                self.client.stop_retrying();
            }
        }
        Ok(completion)
    }

    /// Returns whether a `message` fault may have duplicated a write that began in `period`. The node of a pinned
    /// client forwards the write to the leader, which may then refuse one copy and apply the other.
    fn may_be_duplicated(&self, period: Option<u64>) -> bool {
        let now = self.context.recorder.period_without_message_faults();
        self.node.is_some() && !self.reader && (period.is_none() || period != now)
    }
}

/// Returns whether a failed operation was refused, as opposed to executed with a negative result.
pub(super) fn is_refusal(error: &str) -> bool {
    error != MISMATCH && error != CONFLICT
}

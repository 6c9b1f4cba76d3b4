//! A client of a run: a task that invokes operations one after the other and records them.
//!
//! A worker has at most one outstanding operation, and each operation has a deadline. The worker records the
//! invocation before it sends the request, and the completion after it has read the answer. If the outcome is
//! unknown, the process number is retired, and the worker continues with a new number and a new client, and so with a
//! new session. A request that is still under way can then not be mistaken for one of the new process.
//!
//! The run's generator decides what a worker does next, the run's [`Pace`] decides when, and the worker's
//! [`ClientRole`] decides which node it asks. A worker ends between two operations when the work phase ends.

mod pace;
mod role;

pub use pace::Pace;
pub use role::{ClientRole, makes_single_attempts, roles};

use crate::recorder::{RecordError, Recorder};
use history::{NodeId, Process};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;
use workloads::{
    CONFLICT, Caller, Completion, Generator, Invocation, KvClient, MISMATCH, Workload,
};

/// How long the harness waits for a client beyond the deadline that the client was given.
const GRACE: Duration = Duration::from_millis(500);

/// The pause after a definite failure, so that a node that refuses at once is not asked in a tight loop. With each
/// further failure in a row it doubles.
const FIRST_PAUSE_AFTER_FAIL: Duration = Duration::from_millis(10);
/// The longest pause after a definite failure.
const LONGEST_PAUSE_AFTER_FAIL: Duration = Duration::from_millis(160);

/// Creates clients for a system under test.
pub trait Clients: Send + Sync {
    /// Creates a client with its own session, either for `node` only or for the current leader. A client with
    /// `reader` set only reads during the whole work phase, and may use reads by lease.
    fn client(&self, node: Option<NodeId>, reader: bool) -> Box<dyn KvClient>;
}

/// What all workers of a run share.
#[derive(Clone)]
pub struct WorkerContext {
    /// Says how operations are performed.
    pub workload: &'static dyn Workload,
    /// Records every event.
    pub recorder: Arc<Recorder>,
    /// Creates the clients.
    pub clients: Arc<dyn Clients>,
    /// The time limit of one operation, including retries.
    pub deadline: Duration,
}

/// A client with its process number, which performs operations one after the other.
pub struct Session {
    context: WorkerContext,
    node: Option<NodeId>,
    reader: bool,
    single_attempts: bool,
    process: Process,
    client: Box<dyn KvClient>,
}

impl Session {
    /// Starts a new process with a new client, either for `node` only or for the current leader.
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

    /// Makes a single attempt for each further operation that may change something.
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
        let answer =
            workloads::perform(self.context.workload, self.client.as_mut(), invocation, deadline);
        let completion = match tokio::time::timeout(deadline + GRACE, answer).await {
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
}

/// One client of the work phase.
pub struct Worker {
    /// The number of the worker, from 0.
    pub number: usize,
    /// Which node the worker asks, and whether it only reads.
    pub role: ClientRole,
    /// Whether the worker makes a single attempt for each operation that may change something.
    pub single_attempts: bool,
    /// When operations start; shared by all workers.
    pub pace: Arc<Pace>,
    /// Which operations are invoked; shared by all workers.
    pub generator: Arc<Mutex<Box<dyn Generator>>>,
    /// The recorder and the clients.
    pub context: WorkerContext,
}

impl Worker {
    /// Invokes operations until `end` becomes true. An operation that is outstanding then may still take until its
    /// deadline.
    ///
    /// # Errors
    /// When an operation could not be recorded. The run then cannot continue.
    pub async fn run(self, mut end: watch::Receiver<bool>) -> Result<(), RecordError> {
        let caller = Caller { worker: self.number, reads_only: self.role.reads_only() };
        let mut session = Session::of(self.context.clone(), self.role);
        if self.single_attempts {
            session = session.with_single_attempts();
        }
        let mut pause = FIRST_PAUSE_AFTER_FAIL;
        loop {
            let next = self.pace.take(Instant::now());
            tokio::select! {
                biased;
                _ = end.wait_for(|ended| *ended) => return Ok(()),
                () = tokio::time::sleep_until(next) => {}
            }
            let invocation = self.generator().next(&caller);
            let completion = session.perform(&invocation).await?;
            self.generator().complete(&caller, &invocation, &completion);
            if matches!(&completion, Completion::Fail { error } if error != MISMATCH && error != CONFLICT)
            {
                tokio::time::sleep(pause).await;
                pause = (pause * 2).min(LONGEST_PAUSE_AFTER_FAIL);
            } else {
                pause = FIRST_PAUSE_AFTER_FAIL;
            }
        }
    }

    fn generator(&self) -> std::sync::MutexGuard<'_, Box<dyn Generator>> {
        self.generator.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests;

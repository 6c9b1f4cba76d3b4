//! Keeps operations open after their timeouts, because a late answer may be a wrong one.
//!
//! A deposed leader, for example, may confirm a write when it hears of its successor. So some workers are *patient*. An
//! operation of theirs that times out moves to the background with its client, and the worker goes on as a new process.
//! The answer enters the history like any other, and a register with an open change is left alone. The other workers hang up,
//! which provokes other bugs.
//!
//! A consumer must not wait in the background, because it may hold messages. A patient worker of a queue or a log
//! therefore has a second client that only sends, and only that one waits.
//!
//! Invariants:
//! - Whatever judges the service of a node sees a timeout, at the time of the timeout; see `Recorder::time_out`.
//! - At most [`MAX_OPEN`] operations are in the background. Any further one hangs up at its timeout.
//! - The background is empty when the workers have ended, so the final reads overlap nothing.

use super::SharedGenerator;
use super::clients::Clients;
use super::leader_search::has_stateless_clients;
use super::reuse::HeldClient;
use super::session::WorkerContext;
use history::{Nanos, NodeId};
use recording::recorder::{OpenOperation, RecordError};
use records::recovery::RecoveryState;
use std::sync::Arc;
use std::time::Duration;
use systems::patience::{LONGEST_WAIT, Patience};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::task::{JoinError, JoinSet};
use tokio::time::{Instant, sleep, timeout};
use workloads::{BoxFuture, Completion, Invocation};

/// How many operations of a run may be in the background. Each holds a connection, and perhaps a process.
const MAX_OPEN: usize = 16;
/// After the heal, a node has so many times the deadline of an operation to answer.
const DEADLINES_TO_ANSWER: u32 = 3;
/// How often to look at the recovery.
const POLL: Duration = Duration::from_millis(100);

/// An operation in flight, which owns its client.
pub(super) type Call = BoxFuture<'static, (HeldClient, Completion)>;

/// What the patient workers of a run share.
#[derive(Clone)]
pub(super) struct LateAnswers {
    /// Creates the clients of the patient workers.
    pub(super) clients: Arc<dyn Clients>,
    places: Arc<Semaphore>,
}

impl LateAnswers {
    /// Returns `None` if any client in the background could hold what others need, such as a lock.
    pub(super) fn new(context: &WorkerContext) -> Option<Self> {
        let has_senders = !context.workload.properties().sends.is_empty();
        (has_senders || has_stateless_clients(context.workload)).then(|| Self {
            clients: context.clients.patient().unwrap_or_else(|| Arc::clone(&context.clients)),
            places: Arc::new(Semaphore::new(MAX_OPEN)),
        })
    }
}

/// The operations that one worker has left open. If this is dropped, they stay open in the history.
pub(super) struct Background {
    context: WorkerContext,
    generator: SharedGenerator,
    places: Arc<Semaphore>,
    /// Becomes true at the end of the work.
    end: watch::Receiver<bool>,
    tasks: JoinSet<Result<(), RecordError>>,
}

impl Background {
    pub(super) fn new(
        late: &LateAnswers,
        context: &WorkerContext,
        generator: SharedGenerator,
        end: watch::Receiver<bool>,
    ) -> Self {
        let places = Arc::clone(&late.places);
        Self { context: context.clone(), generator, places, end, tasks: JoinSet::new() }
    }

    /// Returns a place for an operation, unless all are taken or the work has ended.
    pub(super) fn reserve(&self) -> Option<OwnedSemaphorePermit> {
        if *self.end.borrow() {
            return None;
        }
        Arc::clone(&self.places).try_acquire_owned().ok()
    }

    /// Records that `operation` has timed out at `node`, and lets its `call` go on. Fails if an earlier operation in the
    /// background could not be recorded.
    pub(super) fn add(
        &mut self,
        place: OwnedSemaphorePermit,
        invocation: Invocation,
        mut operation: OpenOperation,
        node: Option<NodeId>,
        mut call: Call,
        patience: Patience,
    ) -> Result<(), RecordError> {
        self.context.recorder.time_out(&mut operation, node);
        self.generator.lock().leave_open(&invocation);

        let context = self.context.clone();
        let generator = Arc::clone(&self.generator);
        let end = self.end.clone();
        self.tasks.spawn(async move {
            let _place = place;
            let answer_time = await_answer_time(&context, operation.invoked(), end);
            let (client, completion) = tokio::select! {
                biased;
                ended = &mut call => ended,
                _ = timeout(LONGEST_WAIT, answer_time) => {
                    patience.hang_up();
                    call.await
                }
            };
            generator.lock().complete_late(&invocation, &completion);
            context.recorder.complete(operation, &completion, client.node().or(node)).map(drop)
        });

        std::iter::from_fn(|| self.tasks.try_join_next()).try_for_each(result_of)
    }

    /// Waits until all operations have ended.
    pub(super) async fn drain(mut self) -> Result<(), RecordError> {
        while let Some(ended) = self.tasks.join_next().await {
            result_of(ended)?;
        }
        Ok(())
    }
}

/// Waits until the faults have healed, and the node has had time to answer the operation that was `invoked` then. After
/// the `end` of the work, that time is one deadline.
async fn await_answer_time(context: &WorkerContext, invoked: Nanos, end: watch::Receiver<bool>) {
    let recovery = context.recorder.recovery();
    let mut writes = context.recorder.service().ok_writes;
    let mut last_write = Instant::now();
    while recovery.state() == RecoveryState::Disturbed {
        let earlier = std::mem::replace(&mut writes, context.recorder.service().ok_writes);
        if writes > earlier {
            last_write = Instant::now();
        }
        // The open request may hold locks or a thread of the server. It must not be the cause of a missed failover.
        if recovery.client_patience_in_fault().is_some_and(|time| last_write.elapsed() >= time) {
            return;
        }
        sleep(POLL).await;
    }

    let mut until = Instant::now() + context.deadline * DEADLINES_TO_ANSWER;
    // Nor must it be the cause of a missed recovery limit.
    while Instant::now() < until && !recovery.needs_client_after(invoked) {
        if *end.borrow() {
            until = until.min(Instant::now() + context.deadline);
        }
        sleep(POLL).await;
    }
}

/// Passes a task's panic on to its worker. No task is cancelled while the worker lives.
fn result_of(ended: Result<Result<(), RecordError>, JoinError>) -> Result<(), RecordError> {
    ended.unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic()))
}

//! A client of a run: a task that invokes operations one after the other and records them.
//!
//! A worker has at most one outstanding operation, and each operation has a deadline. The worker records the invocation
//! before it sends the request, and the completion after it has read the answer. If the outcome is unknown, the process
//! number is retired, and the worker continues with a new number. It also takes a new client, unless the old one is
//! reusable. A request still in flight therefore cannot be mistaken for one from the new process. Some workers leave such a
//! request open, so that its answer counts (`late`).
//!
//! The run's generator decides what a worker does next, the run's [`Pace`] decides when, and the worker's
//! [`ClientRole`] decides which node it asks. A worker ends between two operations when the work phase ends.

pub(crate) mod affinity;
pub(crate) mod canvass;
mod clients;
pub(crate) mod handover;
mod inspector;
mod late;
mod leader_search;
mod pace;
pub(crate) mod renewals;
mod reuse;
mod role;
mod session;
pub(crate) mod suspects;

pub(crate) use clients::Clients;
pub(crate) use inspector::Inspector;
pub(crate) use leader_search::has_stateless_clients;
pub(crate) use pace::Pace;
pub(crate) use reuse::with_reuse;
pub(crate) use role::{ClientRole, makes_single_attempts, roles};
pub(crate) use session::{Session, WorkerContext};

use late::{Background, LateAnswers};
use runner::recording::recorder::RecordError;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;
use workloads::{Caller, Completion, Generator, Invocation, WeightFactors};

/// The initial backoff after a definite failure. It doubles with each consecutive failure, so that a node that refuses
/// immediately is not retried in a tight loop.
const FIRST_PAUSE_AFTER_FAIL: Duration = Duration::from_millis(10);
/// The maximum backoff after a definite failure.
const LONGEST_PAUSE_AFTER_FAIL: Duration = Duration::from_millis(160);
/// How many operations a worker leaves to the others after its follower has redirected it. At a low rate, the backoff
/// alone would let the followers use up most operations.
const TURNS_AFTER_REDIRECT: u32 = 50;
/// The limit of that pause, because the follower may become the leader.
const LONGEST_PAUSE_AFTER_REDIRECT: Duration = Duration::from_millis(500);
/// How long the work waits for its clients to become ready.
const PREPARE_LIMIT: Duration = Duration::from_secs(60);

/// One client of the work phase.
pub(crate) struct Worker {
    /// The number of the worker, from 0.
    pub number: usize,
    /// Which node the worker asks, and whether it only reads.
    pub role: ClientRole,
    /// Whether the worker never retries mutating operations.
    pub single_attempts: bool,
    /// When operations start; shared by all workers.
    pub pace: Arc<Pace>,
    /// Which operations are invoked; shared by all workers.
    pub generator: Arc<Mutex<Box<dyn Generator>>>,
    /// The recorder and the clients.
    pub context: WorkerContext,
}

impl Worker {
    /// Opens a session, and runs in it at once.
    #[cfg(test)]
    pub(crate) async fn run(self, end: watch::Receiver<bool>) -> Result<(), RecordError> {
        self.open(None).run(end).await
    }

    /// Starts the client. With `late`, half of the writers are patient. Those with odd numbers do not retry, so both
    /// halves have odd and even numbers.
    fn open(self, late: Option<&LateAnswers>) -> ReadyWorker {
        let is_patient = !self.role.reads_only() && matches!(self.number % 4, 1 | 2);
        let late = if is_patient { late.cloned() } else { None };
        let mut context = self.context.clone();
        if let Some(late) = &late {
            context.clients = Arc::clone(&late.clients);
        }

        let session = Session::of(context, self.role).of_worker(self.number);
        let session = if self.single_attempts { session.with_single_attempts() } else { session };
        ReadyWorker { worker: self, session, late }
    }

    /// Performs operations at the pace of the run until `end` becomes true. Backs off exponentially while they are
    /// refused.
    async fn run_in(
        self,
        mut session: Session,
        late: Option<LateAnswers>,
        mut end: watch::Receiver<bool>,
    ) -> Result<(), RecordError> {
        let caller = Caller { worker: self.number, reads_only: self.role.reads_only() };
        let mut pause = FIRST_PAUSE_AFTER_FAIL;
        let mut background = late.map(|late| Background::new(&late, &self.context, end.clone()));

        loop {
            let turn = async {
                // A worker takes a start time only when it can keep it, so that the others keep up the rate.
                session.ready().await;
                self.pace.await_turn(caller.reads_only).await;
            };
            tokio::select! {
                biased;
                _ = end.wait_for(|ended| *ended) => break,
                () = turn => {}
            }

            self.generator().emphasize(self.pace.emphasis());
            self.generator().scale_weights(self.pace.weight_factors());
            let invocation = self.generator().next(&caller);
            let performed = self.perform(&mut session, &invocation, background.as_mut());
            let completion = self.pace.under_load(performed).await?;
            self.generator().complete(&caller, &invocation, &completion);

            if leader_search::refusal(&completion).is_some() {
                let rest = self.rest_after(&session, &completion);
                tokio::time::sleep(pause.max(rest)).await;
                pause = (pause * 2).min(LONGEST_PAUSE_AFTER_FAIL);
            } else {
                pause = FIRST_PAUSE_AFTER_FAIL;
            }
        }

        // After the work, every function that has failed must be drawn again.
        self.generator().scale_weights(WeightFactors::default());
        match background {
            Some(background) => background.drain().await,
            None => Ok(()),
        }
    }

    /// Performs an operation. If it moves to the `background`, the result is a timeout, whatever is recorded later.
    async fn perform(
        &self,
        session: &mut Session,
        invocation: &Invocation,
        background: Option<&mut Background>,
    ) -> Result<Completion, RecordError> {
        let Some(background) = background else { return session.perform(invocation).await };
        if let Some(completion) = session.perform_patiently(invocation, background).await? {
            return Ok(completion);
        }
        self.generator().leave_open(invocation);
        Ok(session::timed_out())
    }

    /// Returns how long the worker leaves its turns to the others after a refusal.
    fn rest_after(&self, session: &Session, completion: &Completion) -> Duration {
        if !session.stays_with_follower(completion) {
            return Duration::ZERO;
        }
        (self.pace.mean_gap() * TURNS_AFTER_REDIRECT).min(LONGEST_PAUSE_AFTER_REDIRECT)
    }

    fn generator(&self) -> std::sync::MutexGuard<'_, Box<dyn Generator>> {
        self.generator.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A worker whose client has been started.
pub(crate) struct ReadyWorker {
    worker: Worker,
    session: Session,
    /// Set if the worker waits for late answers.
    late: Option<LateAnswers>,
}

impl ReadyWorker {
    /// Invokes operations until `end` becomes true. An operation in flight at that point may run until its deadline.
    /// One in the background gets as long again after the last heal.
    ///
    /// # Errors
    /// When an operation could not be recorded. The run then cannot continue.
    pub(crate) async fn run(self, end: watch::Receiver<bool>) -> Result<(), RecordError> {
        self.worker.run_in(self.session, self.late, end).await
    }
}

/// Starts the clients of all workers, and waits until they are ready, so that their start does not use up the work's
/// time. After [`PREPARE_LIMIT`], the remaining workers join the work when they are ready.
pub(crate) async fn prepare(workers: Vec<Worker>) -> Vec<ReadyWorker> {
    let late = workers.first().and_then(|worker| LateAnswers::new(&worker.context));
    let open = |worker: Worker| worker.open(late.as_ref());
    let mut workers: Vec<ReadyWorker> = workers.into_iter().map(open).collect();
    let end = Instant::now() + PREPARE_LIMIT;
    for worker in &mut workers {
        let _ = tokio::time::timeout_at(end, worker.session.ready()).await;
    }
    workers
}

#[cfg(test)]
mod tests;

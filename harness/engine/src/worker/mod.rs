//! A client of a run: a task that invokes operations one after the other and records them.
//!
//! A worker has at most one outstanding operation, and each operation has a deadline. The worker records the invocation
//! before it sends the request, and the completion after it has read the answer. If the outcome is unknown, the process
//! number is retired, and the worker continues with a new number. It also takes a new client, unless the old one is
//! reusable. A request still in flight therefore cannot be mistaken for one from the new process. Some workers leave such a
//! request open, so that its answer counts (`late`).
//!
//! The run's generator decides what a worker does next, the run's [`ClientPace`] decides when, and the worker's
//! [`ClientRole`] decides which node it asks. A worker ends between two operations when the work phase ends.

pub(crate) mod affinity;
mod clients;
pub(crate) mod handover;
mod inspector;
mod late;
pub(crate) mod leader_probe;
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
pub(crate) use pace::ClientPace;
pub(crate) use reuse::with_reuse;
pub(crate) use role::{ClientRole, makes_single_attempts, roles};
pub(crate) use session::{Session, WorkerContext};

use late::{Background, LateAnswers};
use parking_lot::Mutex;
use recording::recorder::RecordError;
use std::sync::Arc;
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

pub(crate) type SharedGenerator = Arc<Mutex<Box<dyn Generator>>>;

/// One client of the work phase.
pub(crate) struct Worker {
    /// The number of the worker, from 0.
    pub number: usize,
    /// Which node the worker asks, and whether it only reads.
    pub role: ClientRole,
    /// Whether the worker never retries mutating operations.
    pub single_attempts: bool,
    /// When operations start; shared by all workers.
    pub pace: Arc<ClientPace>,
    /// Which operations are invoked; shared by all workers.
    pub generator: SharedGenerator,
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
        let usual = || self.session(&self.context.clients);
        let (session, sender) = match late.as_ref().map(|late| self.session(&late.clients)) {
            Some(patient) if has_stateless_clients(self.context.workload) => (patient, None),
            sender => (usual(), sender),
        };
        ReadyWorker { worker: self, session, sender, late }
    }

    fn session(&self, clients: &Arc<dyn Clients>) -> Session {
        let context = WorkerContext { clients: Arc::clone(clients), ..self.context.clone() };
        let session = Session::of(context, self.role).of_worker(self.number);
        if self.single_attempts { session.with_single_attempts() } else { session }
    }

    /// Performs operations at the pace of the run until `end` becomes true. Backs off exponentially while they are
    /// refused.
    async fn run_in(
        self,
        mut session: Session,
        mut sender: Option<Session>,
        late: Option<LateAnswers>,
        mut end: watch::Receiver<bool>,
    ) -> Result<(), RecordError> {
        let caller = Caller { worker: self.number, reads_only: self.role.reads_only() };
        let mut pause = FIRST_PAUSE_AFTER_FAIL;
        let sends = self.context.workload.properties().sends;
        let mut background = late.map(|late| {
            Background::new(&late, &self.context, Arc::clone(&self.generator), end.clone())
        });

        loop {
            let turn = async {
                // A worker takes a start time only when it can keep it, so that the others keep up the rate.
                session.ready().await;
                if let Some(sender) = &mut sender {
                    sender.ready().await;
                }
                self.pace.await_turn(caller.reads_only).await;
            };
            tokio::select! {
                biased;
                _ = end.wait_for(|ended| *ended) => break,
                () = turn => {}
            }

            self.generator.lock().emphasize(self.pace.emphasis());
            self.generator.lock().scale_weights(self.pace.weight_factors());
            let invocation = self.generator.lock().next(&caller);
            let (session, background) = match &mut sender {
                Some(sender) if sends.contains(&invocation.f) => (sender, background.as_mut()),
                Some(_) => (&mut session, None),
                None => (&mut session, background.as_mut()),
            };
            let performed = perform(session, &invocation, background);
            let completion = self.pace.under_load(performed).await?;
            self.generator.lock().complete(&caller, &invocation, &completion);

            if leader_search::refusal(&completion).is_some() {
                let rest = self.rest_after(session, &completion);
                tokio::time::sleep(pause.max(rest)).await;
                pause = (pause * 2).min(LONGEST_PAUSE_AFTER_FAIL);
            } else {
                pause = FIRST_PAUSE_AFTER_FAIL;
            }
        }

        // After the work, every function that has failed must be drawn again.
        self.generator.lock().scale_weights(WeightFactors::default());
        match background {
            Some(background) => background.drain().await,
            None => Ok(()),
        }
    }

    /// Returns how long the worker leaves its turns to the others after a refusal.
    fn rest_after(&self, session: &Session, completion: &Completion) -> Duration {
        if !session.stays_with_follower(completion) {
            return Duration::ZERO;
        }
        (self.pace.mean_gap() * TURNS_AFTER_REDIRECT).min(LONGEST_PAUSE_AFTER_REDIRECT)
    }
}

/// Performs an operation. If it moves to the `background`, the result is a timeout, whatever is recorded later.
async fn perform(
    session: &mut Session,
    invocation: &Invocation,
    background: Option<&mut Background>,
) -> Result<Completion, RecordError> {
    let Some(background) = background else { return session.perform(invocation).await };
    let completion = session.perform_patiently(invocation, background).await?;
    Ok(completion.unwrap_or_else(session::timed_out))
}

/// A worker whose client has been started.
pub(crate) struct ReadyWorker {
    worker: Worker,
    session: Session,
    /// The patient client, if `session` may hold messages and so must hang up.
    sender: Option<Session>,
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
        self.worker.run_in(self.session, self.sender, self.late, end).await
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
        for session in std::iter::once(&mut worker.session).chain(&mut worker.sender) {
            let _ = tokio::time::timeout_at(end, session.ready()).await;
        }
    }
    workers
}

#[cfg(test)]
mod tests;

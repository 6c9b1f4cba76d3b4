//! The readers of the workload `api`, one for each node.
//!
//! They follow the workload's [`Agenda`] and not the pace of the run, so an object is read as soon as it rests. The next
//! fault may repair a difference, so a round waits until the nodes agree or the difference is proved.

use super::{ClientPace, ClientRole, Session, WorkerContext};
use history::{Header, Nanos, NodeId};
use parking_lot::Mutex;
use plans::Plan;
use recording::recorder::RecordError;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};
use workloads::Completion;
use workloads::api::Agenda;

const POLL: Duration = Duration::from_millis(10);
/// A reader that has had nothing to do for this long reads any object. That also shows whether its node serves.
const IDLE_TIME: Duration = Duration::from_millis(100);
/// For how long the first object is watched before the first fault, to see whether it changes late or by itself.
const FIRST_WATCH: Duration = Duration::from_millis(1100);
/// The longest time that a round waits for new objects to settle.
const LONGEST_SETTLING: Duration = Duration::from_secs(10);
/// How long a round waits for the readers, and for an object to come to rest. No verdict rests on it.
const STEP_LIMIT: Duration = Duration::from_secs(1);
/// Proofs take one of so many parts of the work, so that harmless differences leave time for the faults.
const PROOF_PARTS: u32 = 4;

pub(crate) struct Inspector {
    agenda: Arc<Mutex<Agenda>>,
    context: WorkerContext,
    pace: Arc<ClientPace>,
    /// How long the nodes may take to agree.
    limit: Duration,
    /// How much longer rounds may wait for proofs. Other disputes are decided after the work.
    time_for_proofs: Mutex<Duration>,
    /// Whether the last round has waited for new objects to settle.
    has_settled: AtomicBool,
}

impl Inspector {
    /// Creates an inspector that follows the history from now on.
    pub(crate) fn new(
        plan: &Plan,
        header: &Header,
        nodes: &[NodeId],
        context: WorkerContext,
        pace: Arc<ClientPace>,
    ) -> Self {
        let limit = plan.recovery_limit;
        let mut agenda = Agenda::new(header, nodes, limit, plan.seed.derive("reads"));
        agenda.is_limit_claimed = !plan.recovery_unclaimed;
        let agenda = Arc::new(Mutex::new(agenda));
        let listener = Arc::clone(&agenda);
        // The recorder is locked during this call, so it must never be used while the agenda is locked.
        context.recorder.set_listener(Box::new(move |event| listener.lock().add(event)));
        let time_for_proofs = Mutex::new(plan.time / PROOF_PARTS);
        Self { agenda, context, pace, limit, time_for_proofs, has_settled: AtomicBool::new(false) }
    }

    /// Reads objects at `node` until `end` becomes true.
    pub(crate) async fn read_at(
        self: Arc<Self>,
        node: NodeId,
        end: watch::Receiver<bool>,
    ) -> Result<(), RecordError> {
        let recorder = &self.context.recorder;
        let mut session = Session::of(self.context.clone(), ClientRole::Reader(node));
        let mut last_read = Instant::now();

        while !*end.borrow() {
            session.ready().await;

            // A read that is due comes first, and is made even while the clients rest.
            let now = recorder.now();
            let mut read = self.agenda.lock().due_read(node, now);
            if read.is_none() && !self.pace.is_resting() {
                read = self.agenda.lock().watching_read(node, now);
            }
            if read.is_none() && last_read.elapsed() >= IDLE_TIME && !self.pace.is_resting() {
                read = self.agenda.lock().random_read(node, now);
            }
            let Some(mut read) = read else {
                sleep(POLL).await;
                continue;
            };

            if recorder.has_expired(read.disputed_for, self.limit) {
                read.mark_final();
            }
            if !matches!(session.perform(&read.invocation).await?, Completion::Ok(_)) {
                sleep(POLL).await;
            }
            last_read = Instant::now();
        }
        Ok(())
    }

    /// Compares the recent objects. Returns just after a further one has come to rest, so that the next fault may come
    /// before the server's next checkpoint.
    pub(crate) async fn prepare_round(&self, is_first: bool) {
        if is_first {
            self.await_new_object().await;
            sleep(FIRST_WATCH).await;
        }
        self.agenda.lock().revisit_recent();
        let _ = timeout(STEP_LIMIT, self.wait(|agenda| !agenda.has_unread())).await;
        self.await_disputes().await;
        self.await_new_object().await;
        self.await_settling().await;
    }

    /// If changes show late, every second round waits until the newest object has a baseline. A fault may destroy only what
    /// no earlier fault has met.
    async fn await_settling(&self) {
        let Some(time) = self.agenda.lock().settling_time() else { return };
        if !self.has_settled.fetch_not(Ordering::Relaxed) {
            sleep((time + STEP_LIMIT).min(LONGEST_SETTLING)).await;
        }
    }

    /// Waits until the present disputes are over or proved, if the run has time left for a proof.
    async fn await_disputes(&self) {
        let time_left = *self.time_for_proofs.lock();
        if time_left < self.limit + STEP_LIMIT {
            return;
        }
        let start = Instant::now();
        let mut awaited = self.agenda.lock().disputed();
        let is_decided = |agenda: &Agenda| {
            awaited = &awaited & &agenda.disputed();
            awaited.is_empty()
        };
        let _ = timeout(time_left, self.wait(is_decided)).await;
        // A shorter wait was for a replica to catch up.
        if start.elapsed() > STEP_LIMIT {
            *self.time_for_proofs.lock() = time_left.saturating_sub(start.elapsed());
        }
    }

    /// Reads what the final reads left in dispute, until `nodes` agree or the differences are proved.
    pub(crate) async fn conclude(self: &Arc<Self>, nodes: &[NodeId]) -> Result<(), RecordError> {
        let recorder = &self.context.recorder;
        self.play_controls().await?;
        let now = recorder.now();
        self.agenda.lock().end_work(now);
        let (end, ended) = watch::channel(false);
        let readers = nodes.iter().map(|node| Arc::clone(self).read_at(*node, ended.clone()));
        let readers = JoinSet::from_iter(readers);
        let ended_at = Instant::now();
        // The recorder cannot be asked for the time while the agenda is locked.
        let now = || Nanos(now.0 + ended_at.elapsed().as_nanos() as u64);
        self.wait(|agenda| agenda.disputed().is_empty() && !agenda.has_changing_object(now()))
            .await;
        end.send_replace(true);
        let ended = readers.join_all().await;
        self.context.clients.close_idle();
        ended.into_iter().collect()
    }

    /// Repeats the requests of some disputed objects on new ones, which no fault meets.
    async fn play_controls(&self) -> Result<(), RecordError> {
        let controls = self.agenda.lock().controls();
        for requests in controls {
            let mut session = Session::open(self.context.clone(), None);
            for request in requests {
                session.ready().await;
                if !matches!(session.perform(&request).await?, Completion::Ok(_)) {
                    break;
                }
            }
        }
        Ok(())
    }

    async fn await_new_object(&self) {
        let count = self.agenda.lock().resting_count();
        let is_read = |agenda: &Agenda| agenda.resting_count() > count && !agenda.has_unread();
        let _ = timeout(STEP_LIMIT, self.wait(is_read)).await;
    }

    async fn wait(&self, mut is_done: impl FnMut(&Agenda) -> bool) {
        // A node may take the limit to catch up, and what it then shows must last for the limit again.
        let patience = (self.limit + STEP_LIMIT) * 2;
        let start = Instant::now();
        while !self.context.recorder.has_expired(start.elapsed(), patience) {
            if is_done(&self.agenda.lock()) {
                return;
            }
            sleep(POLL).await;
        }
    }
}

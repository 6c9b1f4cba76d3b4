//! The state that the phases of one run share.

use super::load::Load;
use super::monitors::audits::Audits;
use super::monitors::client_notes::RunNotes;
use super::monitors::fail_fast::RaftWatch;
use super::monitors::limits::LimitWatch;
use super::monitors::sampler::Sampler;
use super::nemesis::NemesisHooks;
use super::programs::AssertionCollector;
use super::signals::Signals;
use super::{Host, RunOptions};
use crate::observer::{ClusterView, Observer};
use crate::worker::WorkerContext;
use deploy::{Deployment, DeploymentRecord, NodeEvent, NodeExit};
use history::{Header, NodeId};
use mechanisms::message::calls::CallWatch;
use plans::Plan;
use recording::calls::CallLog;
use recording::logs::Stamper;
use recording::recorder::{Journal, RevisionLog};
use records::event::{Event, Phase, Sink};
use records::values::exit::Failure;
use records::{ExitCause, Observed, RunFolder};
use std::sync::Arc;
use std::time::Duration;
use systems::Companion;
use workloads::Workload;

/// How often to update the live line.
pub(super) const PROGRESS_INTERVAL: Duration = Duration::from_millis(250);

/// The state of a run whose nodes have been started.
pub(super) struct RunContext<'a> {
    pub(super) host: &'a Host,
    pub(super) plan: &'a Plan,
    pub(super) folder: &'a RunFolder,
    pub(super) options: &'a RunOptions,
    pub(super) sink: Arc<dyn Sink>,
    pub(super) workload: &'static dyn Workload,
    pub(super) load: Box<dyn Load>,
    pub(super) header: Header,
    pub(super) nodes: Vec<NodeId>,
    pub(super) deployment: Deployment,
    /// The deployment as it was at the start.
    pub(super) record: DeploymentRecord,
    pub(super) worker_context: WorkerContext,
    pub(super) journal: Arc<Journal>,
    pub(super) revisions: Option<Arc<RevisionLog>>,
    /// `None` unless the nodes call each other by gRPC.
    pub(super) calls: Option<CallLog>,
    pub(super) raft: RaftWatch,
    pub(super) notes: Arc<RunNotes>,
    pub(super) collector: Arc<AssertionCollector>,
    pub(super) observer: Observer,
    pub(super) view: Arc<ClusterView>,
    pub(super) nemesis_hooks: NemesisHooks,
    pub(super) audits: Audits,
    pub(super) limits: LimitWatch,
    pub(super) signals: Signals,
    /// Whether all steps before the work have succeeded.
    pub(super) has_opened: bool,
    /// `None` in a simulated run, which the load of the machine does not affect.
    pub(super) sampler: Option<Arc<Sampler>>,
    pub(super) stamper: Option<Stamper>,
    /// An auxiliary service that the system needs. It is kept alive as long as the nodes.
    pub(super) companion: Option<Companion>,
}

impl RunContext<'_> {
    /// Returns the time since the start of the run.
    pub(super) fn elapsed(&self) -> Duration {
        Duration::from_nanos(self.worker_context.recorder.now().0)
    }

    /// Reports an event.
    pub(super) fn emit(&self, event: Event) {
        self.sink.emit(self.elapsed(), event);
    }

    /// Warns that the run is a weaker test than it looks, on the terminal and in `cluster.jsonl`.
    pub(super) fn warn(&self, text: String) {
        self.warn_of(Observed::Note { text });
    }

    /// Records an observation, and shows its warning on the terminal.
    pub(super) fn warn_of(&self, what: Observed) {
        let warning = what.warning();
        self.journal.record(what);
        if let Some(mut text) = warning {
            self.journal.secrets().mask(&mut text);
            self.emit(Event::Warning(text));
        }
    }

    /// Begins a phase.
    pub(super) fn enter(&self, phase: Phase) {
        tracing::debug!(?phase, "entering a phase");
        // Sample first, so that the delays so far are attributed to the previous phase.
        self.sampler.iter().for_each(|sampler| sampler.sample());
        self.journal.record(Observed::Phase { phase });
        self.emit(Event::Started(phase));
    }

    /// Awaits `step`. If a signal arrives first, announces the stop and returns `None`.
    pub(super) async fn unless_signal<T>(&self, step: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            () = self.signals.reached(1) => {
                self.emit(Event::Stopping);
                None
            }
            done = step => Some(done),
        }
    }

    /// Checks that no write to the run's files has failed so far.
    ///
    /// # Errors
    /// When a line could not be written. The run can then not be judged.
    pub(super) fn check_files(&self) -> Result<(), Failure> {
        let revisions = self.revisions.as_ref().and_then(|revisions| revisions.failure());
        let missing = self
            .journal
            .failure()
            .or_else(|| self.nemesis_hooks.failure())
            .or(revisions)
            .or_else(|| self.calls.as_ref()?.failure())
            .or_else(|| self.collector.failure());
        match missing {
            None => Ok(()),
            Some(why) => {
                Err(Failure::environment(format!("the run folder cannot be written: {why}")))
            }
        }
    }
}

/// Awaits `step`, and calls `show` at intervals meanwhile.
pub(super) async fn showing<T>(step: impl Future<Output = T>, show: impl Fn()) -> T {
    tokio::pin!(step);
    loop {
        match tokio::time::timeout(PROGRESS_INTERVAL, &mut step).await {
            Ok(done) => return done,
            Err(_) => show(),
        }
    }
}

/// Records the starts and exits of nodes as they happen, so that the records survive if the harness
/// is killed.
pub(super) fn record_node_events(
    deployment: &Deployment,
    journal: Arc<Journal>,
    collector: Arc<AssertionCollector>,
    calls: Option<Arc<CallWatch>>,
) {
    let restart_codes = deployment.restart_codes();
    deployment.set_listener(Box::new(move |event| {
        let (at, what) = match event.clone() {
            NodeEvent::Ready { node, at, .. } => (at, Observed::Ready { node }),
            NodeEvent::Exit(exit) => {
                let NodeExit { node, at, status, cause, log, .. } = exit;
                collector.finish_node(node);
                if let Some(calls) = &calls {
                    calls.note_exit(node);
                }

                // A system may list exit codes with which a node asks to be restarted.
                let is_listed =
                    restart_codes.get(&node).is_some_and(|codes| status.is_among(codes));
                let asks_restart =
                    is_listed && matches!(cause, ExitCause::Permitted | ExitCause::NotReady);
                (at, Observed::Exit { node, status: status.into(), cause, asks_restart, log })
            }
        };

        tracing::debug!(event = ?what, "a node has started or ended");
        journal.record_at(at, what);
    }));
}

//! A workload that is the entry point of a container. Compose's rules start and restart it, so it is only watched.
//!
//! Every container that is no node is watched. It counts as a driver if its name or its command says so, or if it has
//! evaluated an assertion. That a database or a proxy runs beside the nodes is no sign of work.

use super::collector::{AssertionCollector, Source};
use deploy::Deployment;
use deploy::launcher::{EntryPoint, ExitStatus, Services};
use history::Nanos;
use recording::recorder::Recorder;
use records::{Ending, ProgramRole, ProgramRun, Stated};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// How often to look at the containers. This asks nothing of the engine.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How long a workload may evaluate assertions before it is taken to work without saying `setup_complete`.
const SETUP_PATIENCE: Duration = Duration::from_secs(5);

/// The containers that are no nodes.
pub(super) struct EntryPoints {
    pub(super) deployment: Deployment,
    pub(super) collector: Arc<AssertionCollector>,
    pub(super) recorder: Arc<Recorder>,
}

impl EntryPoints {
    pub(super) fn all(&self) -> Vec<EntryPoint> {
        self.deployment.services().map(Services::entry_points).unwrap_or_default()
    }

    /// Completes when waiting longer for `setup_complete` is useless: a workload is at work, or none runs any more.
    pub(super) async fn at_work(&self) {
        loop {
            let running = Vec::from_iter(
                self.all().into_iter().filter(|entry_point| entry_point.exit.is_none()),
            );
            if running.is_empty() {
                return;
            }
            if running.iter().any(|entry_point| self.collector.has_evaluated(&entry_point.name)) {
                // A workload has begun, but it gets a little more time to say `setup_complete`.
                return tokio::time::sleep(SETUP_PATIENCE).await;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Records each execution of a workload as it ends. When `is_over` completes, those that still run count as stopped.
    pub(super) async fn watch(self: Arc<Self>, is_over: impl Future<Output = ()>) {
        // When each container was first seen to run. `None` once its end has been recorded.
        let mut began: BTreeMap<String, Option<Nanos>> = BTreeMap::new();
        let mut is_over = std::pin::pin!(is_over);
        let mut is_last_poll = false;

        loop {
            for entry_point in self.all() {
                let now = self.recorder.now();
                let since = began.entry(entry_point.name.clone()).or_insert(Some(now));
                if entry_point.exit.is_none() {
                    // A container that runs again after its recorded end has been restarted.
                    since.get_or_insert(now);
                }
                // `take` leaves `None`, so each execution is recorded only once.
                if (is_last_poll || entry_point.exit.is_some())
                    && let Some(began) = since.take()
                {
                    self.record(entry_point, began);
                }
            }

            if is_last_poll {
                return;
            }
            is_last_poll = tokio::time::timeout(POLL_INTERVAL, &mut is_over).await.is_ok();
        }
    }

    /// Records how an execution ended, if its container counts as a driver.
    fn record(&self, EntryPoint { name, is_driver, exit }: EntryPoint, began: Nanos) {
        // `exit` is `None` while the container runs, and `Some(None)` if it has ended in an unknown way.
        let ending = match exit {
            None => Ending::Stopped,
            Some(Some(status)) if status.is_success() => Ending::Passed,
            Some(Some(status @ ExitStatus::Code(_))) => {
                Ending::Failed { why: format!("failed ({status})") }
            }
            Some(Some(status)) => Ending::Broken { why: format!("ended ({status})") },
            Some(None) => Ending::Broken { why: "was lost".to_owned() },
        };
        let source = Source { name, node: None };
        if ending != Ending::Stopped {
            let is_output_whole = !matches!(ending, Ending::Broken { .. });
            self.collector.finish_source(&source, is_output_whole);
        }
        if is_driver || self.collector.has_evaluated(&source.name) {
            let run = ProgramRun { role: ProgramRole::SingletonDriver, began, ending };
            self.collector.record(&source, Stated::Program(run));
        }
    }
}

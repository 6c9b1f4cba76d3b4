//! Finds the crashes that end a start. Exits are not all of them: a process can outlive the panic of a thread, and never serve.

use crate::{DeployError, Deployment, Inner, NodeExit, logs};
use history::NodeId;
use records::ExitCause;
use records::fatal_error::{Uncaught, uncaught};
use std::time::Duration;
use tokio::time::Instant;

/// How often the logs are searched during a wait.
const SEARCH_INTERVAL: Duration = Duration::from_secs(1);

impl Deployment {
    /// Describes the first exit that the harness has not caused, or else the first panic. This is the error of a run
    /// in which no node has served.
    pub fn first_crash(&self) -> Option<DeployError> {
        let is_crash =
            |exit: &NodeExit| matches!(exit.cause, ExitCause::Unexplained | ExitCause::NotReady);
        let (node, reason) = match self.exits().into_iter().find(is_crash) {
            Some(exit) => (exit.node, format!("exited ({})", exit.status)),
            None => (self.panics().first()?.node, "crashed".to_owned()),
        };
        Some(self.inner.not_ready(node, format!("{reason}, and no node has ever served")))
    }

    /// Fails if a running node has logged a panic. `searched` is when the wait began, or this last searched the logs.
    pub fn check_panics(&self, searched: &mut Instant) -> Result<(), DeployError> {
        self.inner.check_panics(self.nodes(), searched)
    }
}

impl Inner {
    /// Like [`Deployment::check_panics`], for some of the nodes.
    pub(super) fn check_panics(
        &self,
        nodes: impl IntoIterator<Item = NodeId>,
        searched: &mut Instant,
    ) -> Result<(), DeployError> {
        if searched.elapsed() < SEARCH_INTERVAL {
            return Ok(());
        }
        *searched = Instant::now();
        match nodes.into_iter().find(|node| self.has_panicked(*node)) {
            Some(node) => Err(self.not_ready(node, "panicked during the start".to_owned())),
            None => Ok(()),
        }
    }

    fn has_panicked(&self, node: NodeId) -> bool {
        let process_log = self.process_log.lock();
        // A bad disk is a valid reason to abort, and a wrapper may start the server again.
        if process_log.had_bad_disk(node) || process_log.pid(node).is_none() {
            return false;
        }
        let Some((log, start)) = process_log.output(node) else { return false };
        drop(process_log);
        let text = logs::tail(&log, start).unwrap_or_default();
        let marks = &self.settings.system.profile().nodes.crash_marks;
        marks.iter().any(|mark| text.contains(mark.as_str()))
            || uncaught(&Vec::from_iter(text.lines())) == Some(Uncaught::Panic)
    }
}

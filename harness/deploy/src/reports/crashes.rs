//! Reports the panics and protocol violations in the logs of all nodes.

use crate::Deployment;
use crate::logs::{self, Panic, ProtocolReport, has_new_panic, protocol_report};
use history::NodeId;
use records::ExitCause;
use std::collections::BTreeMap;
use std::path::Path;

/// The byte offset up to which each node's log has been searched for panics.
#[derive(Clone, Debug, Default)]
pub struct PanicSearch(BTreeMap<NodeId, u64>);

impl Deployment {
    /// Returns the panics in the nodes' logs. A task can panic without ending its process.
    #[must_use]
    pub fn panics(&self) -> Vec<Panic> {
        let marks = &self.tested_system().profile().nodes.crash_marks;
        let panics = |(node, log)| {
            // Aborts in a log count because a wrapper may hide the exit. A built-in system, which has
            // no lifecycle, has no wrapper, and its log is judged past its stop. A bad disk is a
            // valid reason to abort.
            let may_abort = self.tested_system().lifecycle().is_none()
                || self.inner.process_log.lock().had_bad_disk(node);
            logs::panics(node, log, self.judged_length(node), marks, may_abort)
        };
        self.logs().flat_map(panics).collect()
    }

    /// Returns what each node's log reports about its protocol. The list is empty if the system's
    /// nodes have no protocol checker.
    #[must_use]
    pub fn protocol_reports(&self) -> Vec<(NodeId, ProtocolReport)> {
        let token = &self.inner.settings.node.token;
        let Some(marks) = (self.tested_system().profile().nodes.protocol_marks)(token) else {
            return Vec::new();
        };
        self.logs().map(|(node, log)| (node, protocol_report(log, &marks))).collect()
    }

    pub(crate) fn logs(&self) -> impl Iterator<Item = (NodeId, &Path)> {
        self.inner.settings.nodes.iter().map(|(node, paths)| (*node, paths.log.as_path()))
    }

    /// Returns how many bytes of a node's log can show a crash. What the node of a file logs after it was told to stop
    /// does not count, except for the report of a sanitizer.
    fn judged_length(&self, node: NodeId) -> u64 {
        let stopped_at = self.inner.process_log.lock().stopped_at(node);
        match stopped_at {
            Some(length) if self.tested_system().lifecycle().is_some() => length,
            _ => u64::MAX,
        }
    }

    /// Returns whether any node has exited unexpectedly, or has panicked since the last call with
    /// the same `search`.
    #[must_use]
    pub fn has_crashed(&self, search: &mut PanicSearch) -> bool {
        let marks = &self.tested_system().profile().nodes.crash_marks;
        let panicked = self.logs().filter(|(node, log)| {
            let searched = search.0.entry(*node).or_default();
            // A log that cannot be read is searched again later.
            has_new_panic(log, searched, marks).unwrap_or(false)
        });
        panicked.count() > 0 || self.exits().iter().any(|exit| exit.cause == ExitCause::Unexplained)
    }
}

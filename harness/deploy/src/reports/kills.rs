//! Notices processes of a node that die by a SIGKILL which the harness has not sent. A wrapper may hide such a death,
//! so that the node does not end.

use crate::supervisor::{ExitStatus, ExitWatch};
use crate::{Deployment, NodeProcess};
use history::NodeId;
use nix::unistd::Pid;
use std::collections::BTreeMap;

/// The most processes of a node that are watched, parents first. Each takes a descriptor.
const WATCH_LIMIT: usize = 64;

/// The watched processes by their IDs, each with the first process of its node.
#[derive(Default)]
pub struct KillWatch(BTreeMap<i32, (NodeProcess, ExitWatch)>);

impl KillWatch {
    /// Begins to watch the processes that are new. The first process of a node needs no watch, because the node ends
    /// with it.
    pub fn add_processes(&mut self, deployment: &Deployment) {
        let running = deployment.inner.process_log.lock().running();
        for (node, first) in running {
            let watched = self.0.values().filter(|(owner, _)| owner.node == node).count();
            let mut new = deployment.processes(node);
            new.retain(|pid| *pid != first && !self.0.contains_key(pid));

            for pid in new.into_iter().take(WATCH_LIMIT - watched) {
                if let Some(watch) = ExitWatch::open(Pid::from_raw(pid)) {
                    self.0.insert(pid, (NodeProcess { node, pid: first }, watch));
                }
            }
        }
    }

    /// Returns the running nodes of which a process may have been killed since the last call.
    pub fn take_killed(&mut self, deployment: &Deployment) -> Vec<NodeId> {
        let mut killed = Vec::new();
        for (_, (owner, watch)) in self.0.extract_if(.., |_, (_, watch)| watch.has_ended()) {
            // Before Linux 6.15, the status is mostly unknown.
            let may_be_kill =
                watch.status().is_none_or(|status| status == ExitStatus::Signal(libc::SIGKILL));
            if may_be_kill && deployment.inner.process_log.lock().is_left_running(owner) {
                killed.push(owner.node);
            }
        }
        killed
    }
}

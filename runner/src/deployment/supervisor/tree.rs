//! Signals a node with all its processes.
//!
//! Some servers put each child into its own session, where a signal to the process group does not reach it.
//! Descendants are therefore looked up in `/proc`. A stopped process neither forks nor reaps, so each one is stopped
//! before its children are listed.
//!
//! A daemon whose parent has ended becomes a child of the supervisor. Such an orphan belongs to the node in whose
//! process group or network namespace it lives, or whose name it has in its environment.

use history::NodeId;
use nix::sys::signal::{Signal, kill, killpg};
use nix::unistd::{Pid, getpgid};
use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// The environment variable with the name of the node, which all its processes inherit.
pub(super) const NODE_VARIABLE: &str = "HARNESS_NODE";
/// How often to look for further orphans. A process that ends during one search leaves its children to the next.
const MAX_SEARCHES: usize = 8;

/// What identifies the orphans of a node.
#[derive(Clone, Debug)]
pub(in crate::deployment) struct NodeMarks {
    /// The entry of [`NODE_VARIABLE`] in the environment.
    variable: String,
    /// The inode of the node's network namespace, if it has its own.
    network: Option<u64>,
}

impl NodeMarks {
    pub(in crate::deployment) fn new(node: NodeId, network: Option<&Path>) -> Self {
        Self { variable: format!("{NODE_VARIABLE}={node}"), network: network.and_then(inode) }
    }

    /// Returns all processes of the node that `supervisor` has started as `leader`, parents first. Returns none once the
    /// leader has been reaped, because its ID and its marks may then be reused.
    pub(in crate::deployment) fn processes(&self, supervisor: i32, leader: i32) -> Vec<i32> {
        let mut roots = children(Pid::from_raw(supervisor));
        let is_alive = roots.contains(&Pid::from_raw(leader));
        roots.retain(|pid| is_alive && (pid.as_raw() == leader || self.are_on(*pid)));
        roots.into_iter().flat_map(|root| faults::clock::process_tree(root.as_raw())).collect()
    }

    /// Returns whether a process is in the node's network namespace or has its variable.
    fn are_on(&self, pid: Pid) -> bool {
        if self.network.is_some() && inode(format!("/proc/{pid}/ns/net")) == self.network {
            return true;
        }
        let environment = std::fs::read(format!("/proc/{pid}/environ")).unwrap_or_default();
        environment.split(|byte| *byte == 0).any(|entry| entry == self.variable.as_bytes())
    }
}

fn inode(path: impl AsRef<Path>) -> Option<u64> {
    std::fs::metadata(path).ok().map(|about| about.ino())
}

/// The processes of one node.
pub(super) struct NodeTree<'a> {
    /// The process that leads the node's group.
    pub(super) leader: i32,
    pub(super) marks: &'a NodeMarks,
    /// The children that the supervisor has started itself.
    pub(super) started: BTreeSet<i32>,
}

impl NodeTree<'_> {
    /// Sends a signal to the group of the leader. SIGSTOP, SIGCONT and SIGKILL also go to the node's other processes.
    pub(super) fn signal(&self, signal: Signal) -> nix::Result<()> {
        let leader = Pid::from_raw(self.leader);
        match signal {
            Signal::SIGSTOP | Signal::SIGKILL => {
                killpg(leader, Signal::SIGSTOP)?;
                let mut stopped = descendants(leader, stop);
                stopped.extend(self.orphans(stop));
                killpg(leader, signal)?;
                stopped.into_iter().for_each(|pid| send(pid, signal));
                Ok(())
            }
            Signal::SIGCONT => {
                // `drop` visits a process without stopping it. Children resume before their parents.
                let others = descendants(leader, drop).into_iter().chain(self.orphans(drop));
                others.rev().for_each(|pid| send(pid, signal));
                killpg(leader, signal)
            }
            _ => killpg(leader, signal),
        }
    }

    /// Kills a node's remaining processes after its main process has ended. Returns whether there were any.
    pub(super) fn kill_orphans(&self) -> bool {
        let orphans = self.orphans(stop);
        orphans.iter().for_each(|pid| send(*pid, Signal::SIGKILL));
        !orphans.is_empty()
    }

    /// Sends a signal to a node's remaining processes after its main process has ended.
    pub(super) fn signal_orphans(&self, signal: Signal) {
        self.orphans(drop).into_iter().for_each(|pid| send(pid, signal));
    }

    /// Sends SIGTERM once to each orphan that the signal to the group has missed. A process with a parent is left to
    /// that parent. `asked` collects the orphans that got the signal. Returns whether the node has any
    /// process left.
    pub(super) fn terminate_orphans(&self, asked: &mut BTreeSet<Pid>) -> bool {
        let mut orphans = self.orphans(drop);
        let adopted = children(Pid::this());
        // A process that is ending loses its marks before its children become orphans.
        orphans.extend(asked.iter().filter(|pid| adopted.contains(pid)));
        for &pid in orphans.iter().filter(|pid| adopted.contains(pid)) {
            if !self.is_in_group(pid) && asked.insert(pid) {
                send(pid, Signal::SIGTERM);
            }
        }
        !orphans.is_empty()
    }

    fn is_in_group(&self, pid: Pid) -> bool {
        getpgid(Some(pid)) == Ok(Pid::from_raw(self.leader))
    }

    /// Returns the node's orphans with their descendants. Calls `visit` on each before its children are listed.
    fn orphans(&self, visit: impl Fn(Pid)) -> Vec<Pid> {
        let mut found: Vec<Pid> = Vec::new();
        for _ in 0..MAX_SEARCHES {
            let mut adopted = children(Pid::this());
            adopted.retain(|pid| {
                !self.started.contains(&pid.as_raw())
                    && !found.contains(pid)
                    && (self.is_in_group(*pid) || self.marks.are_on(*pid))
            });
            if adopted.is_empty() {
                break;
            }
            for pid in adopted {
                visit(pid);
                found.push(pid);
                found.extend(descendants(pid, &visit));
            }
        }
        found
    }
}

/// Sends a signal. An error only means that the process has already ended.
fn send(pid: Pid, signal: Signal) {
    let _ = kill(pid, signal);
}

fn stop(pid: Pid) {
    send(pid, Signal::SIGSTOP);
}

/// Returns the descendants of a process, parents first. Calls `visit` on each before its children are listed.
fn descendants(root: Pid, visit: impl Fn(Pid)) -> Vec<Pid> {
    let mut found = Vec::new();
    let mut pending = children(root);
    while let Some(pid) = pending.pop() {
        visit(pid);
        found.push(pid);
        pending.extend(children(pid));
    }
    found
}

/// Returns the children of all threads of a process, including adopted ones.
pub(super) fn children(parent: Pid) -> Vec<Pid> {
    let threads = std::fs::read_dir(format!("/proc/{parent}/task")).into_iter().flatten().flatten();
    let lists: String = threads
        .flat_map(|thread| std::fs::read_to_string(thread.path().join("children")))
        .collect();
    lists.split_whitespace().flat_map(str::parse).map(Pid::from_raw).collect()
}

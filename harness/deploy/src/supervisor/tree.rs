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
pub(crate) struct NodeMarks {
    /// The entry of [`NODE_VARIABLE`] in the environment.
    variable: String,
    /// The inode of the node's network namespace, if it has its own.
    network: Option<u64>,
}

impl NodeMarks {
    pub(crate) fn new(node: NodeId, network: Option<&Path>) -> Self {
        Self { variable: format!("{NODE_VARIABLE}={node}"), network: network.and_then(inode) }
    }

    /// Returns all processes of the node that `supervisor` has started as `leader`, parents first. Returns none once the
    /// leader has been reaped, because its ID and its marks may then be reused.
    pub(crate) fn processes(&self, supervisor: i32, leader: i32) -> Vec<i32> {
        let mut roots = children(Pid::from_raw(supervisor));
        let is_alive = roots.contains(&Pid::from_raw(leader));
        roots.retain(|pid| is_alive && (pid.as_raw() == leader || self.are_on(*pid)));
        roots.into_iter().flat_map(|root| mechanisms::clock::process_tree(root.as_raw())).collect()
    }

    /// Returns whether a process is in the node's network namespace or has its variable.
    fn are_on(&self, pid: Pid) -> bool {
        if self.has_network_of(pid) {
            return true;
        }
        let environment = std::fs::read(format!("/proc/{pid}/environ")).unwrap_or_default();
        environment.split(|byte| *byte == 0).any(|entry| entry == self.variable.as_bytes())
    }

    fn has_network_of(&self, pid: Pid) -> bool {
        self.network.is_some() && inode(format!("/proc/{pid}/ns/net")) == self.network
    }
}

fn inode(path: impl AsRef<Path>) -> Option<u64> {
    std::fs::metadata(path).ok().map(|about| about.ino())
}

/// The processes of one node.
pub(super) struct NodeTree {
    /// The process that leads the node's group.
    pub(super) leader: i32,
    /// Once the leader has been reaped, its ID can be reused.
    pub(super) is_leader_reaped: bool,
    pub(super) marks: NodeMarks,
    /// The children that the supervisor has started itself.
    pub(super) started: BTreeSet<i32>,
}

impl NodeTree {
    /// Sends SIGSTOP, SIGCONT or SIGKILL to all processes but the `spared` ones. Returns whether there were any.
    pub(super) fn signal_all(&self, signal: Signal, spared: &BTreeSet<Pid>) -> bool {
        let needs_stop = signal != Signal::SIGCONT;
        if needs_stop {
            self.signal_group(Signal::SIGSTOP, spared);
        }
        let mut processes = self.processes(|pid| {
            if needs_stop && !spared.contains(&pid) {
                send(pid, Signal::SIGSTOP);
            }
        });
        processes.retain(|pid| !spared.contains(pid));
        if signal == Signal::SIGCONT {
            // Children resume before their parents.
            processes.reverse();
        }
        processes.iter().for_each(|pid| send(*pid, signal));
        self.signal_group(signal, spared);
        !processes.is_empty()
    }

    /// Sends SIGTERM to the group of the leader, except to the `spared` processes.
    pub(super) fn terminate_group(&self, spared: &BTreeSet<Pid>) {
        if !self.signal_group(Signal::SIGTERM, spared) {
            // `drop` visits a process without stopping it.
            let mut group = self.processes(drop);
            group.retain(|pid| self.is_in_group(*pid) && !spared.contains(pid));
            group.into_iter().for_each(|pid| send(pid, Signal::SIGTERM));
        }
    }

    /// Signals the whole group in one step, if it has its leader and no process is spared. Returns whether it did.
    fn signal_group(&self, signal: Signal, spared: &BTreeSet<Pid>) -> bool {
        spared.is_empty()
            && !self.is_leader_reaped
            && killpg(Pid::from_raw(self.leader), signal).is_ok()
    }

    /// Sends SIGTERM to each orphan outside the group that is neither `spared` nor in `asked`, and adds it there. A
    /// process with a parent is left to that parent. Returns the processes that the node has left.
    pub(super) fn terminate_orphans(
        &self,
        asked: &mut BTreeSet<Pid>,
        spared: &BTreeSet<Pid>,
    ) -> Vec<Pid> {
        let mut orphans = self.orphans(drop);
        let adopted = children(Pid::this());
        // A process that is ending loses its marks before its children become orphans.
        orphans.extend(asked.iter().filter(|pid| adopted.contains(pid)));
        for &pid in orphans.iter().filter(|pid| adopted.contains(pid)) {
            if !self.is_in_group(pid) && !spared.contains(&pid) && asked.insert(pid) {
                send(pid, Signal::SIGTERM);
            }
        }
        orphans
    }

    /// Returns the supervisor's children in the node's group or network. This reads no environments, which can block.
    pub(super) fn roots(&self) -> Vec<Pid> {
        let mut roots = children(Pid::this());
        roots.retain(|pid| self.is_in_group(*pid) || self.marks.has_network_of(*pid));
        roots
    }

    /// Returns all processes of the node, parents first. Calls `visit` on each before its children are listed.
    fn processes(&self, visit: impl Fn(Pid)) -> Vec<Pid> {
        let mut found = Vec::new();
        if !self.is_leader_reaped {
            let leader = Pid::from_raw(self.leader);
            visit(leader);
            found.push(leader);
            found.extend(descendants(leader, &visit));
        }
        found.extend(self.orphans(visit));
        found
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

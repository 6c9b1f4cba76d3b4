//! Signals a node with all its descendants.
//!
//! Some servers, such as PostgreSQL, put each child into its own session, where a signal to the process group does not
//! reach it. Descendants are therefore looked up in `/proc`. A stopped process neither forks nor reaps, so each one is
//! stopped before its children are listed. A daemon whose parent has ended is not found.

use nix::sys::signal::{Signal, kill, killpg};
use nix::unistd::Pid;

/// Sends a signal to the group of `leader`. SIGSTOP, SIGCONT and SIGKILL also go to its other descendants.
pub(super) fn signal(leader: i32, signal: Signal) -> nix::Result<()> {
    let leader = Pid::from_raw(leader);
    // An error only means that the process has already ended.
    let send = |pid: Pid, signal: Signal| _ = kill(pid, signal);
    match signal {
        Signal::SIGSTOP | Signal::SIGKILL => {
            killpg(leader, Signal::SIGSTOP)?;
            let stopped = descendants(leader, |pid| send(pid, Signal::SIGSTOP));
            killpg(leader, signal)?;
            stopped.into_iter().for_each(|pid| send(pid, signal));
            Ok(())
        }
        Signal::SIGCONT => {
            descendants(leader, drop).into_iter().rev().for_each(|pid| send(pid, signal));
            killpg(leader, signal)
        }
        _ => killpg(leader, signal),
    }
}

/// Returns the descendants of a process, parents first. Calls `visit` on each before its children are listed.
fn descendants(root: Pid, visit: impl Fn(Pid)) -> Vec<Pid> {
    let (mut found, mut pending) = (Vec::new(), children(root));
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

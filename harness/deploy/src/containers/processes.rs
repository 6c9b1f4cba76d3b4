//! Finds the processes of a container in `/proc`, for what the engine cannot do: clocks, and signals past a shell.

use super::docker::Docker;
use crate::launcher::NodeClocks;
use history::NodeId;
use mechanisms::clock::process_tree;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use std::fs;

const SHELLS: [&str; 4] = ["sh", "ash", "bash", "dash"];
/// Programs that pass a signal on to their child, and end the container when that child ends.
const INITS: [&str; 3] = ["docker-init", "tini", "dumb-init"];

fn read(pid: i32, file: &str) -> String {
    fs::read_to_string(format!("/proc/{pid}/{file}")).unwrap_or_default()
}

/// Makes the next start of a container follow the node's clocks, if they are wrong. The engine reports a process only once
/// its program runs, but the process is in the container's control group well before that.
pub(super) fn follow_start(docker: &Docker, id: &str, node: Option<NodeId>, clocks: &NodeClocks) {
    let Some(node) = node.filter(|node| clocks.is_skewed(*node)) else { return };
    let Some(seen) = docker.inspect(&[id]).unwrap_or_default().pop() else { return };
    clocks.follow(node, move || {
        let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
        let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse::<i32>().ok());
        pids.filter(|pid| read(*pid, "cgroup").contains(&seen.id)).collect()
    });
}

/// Returns whether a container runs. If it does and is a node, its processes follow the node's clocks from now on.
pub(super) fn follow_if_running(
    docker: &Docker,
    id: &str,
    node: Option<NodeId>,
    clocks: &NodeClocks,
) -> bool {
    let seen = docker.inspect(&[id]).unwrap_or_default().pop();
    let Some(seen) = seen.filter(|seen| seen.state.running) else { return false };
    if let Some(node) = node {
        clocks.follow(node, move || seen.processes());
    }
    true
}

/// Sends a signal to the programs behind the container's shell, and returns whether any got it. The shell itself would
/// ignore the signal as the first process, or else end the container at once.
pub(super) fn signal_behind_shell(docker: &Docker, id: &str, name: &str) -> bool {
    let named = format!("SIG{}", name.to_uppercase().trim_start_matches("SIG")).parse::<Signal>();
    let Ok(signal) = name.parse::<i32>().map_or(named, Signal::try_from) else { return false };
    let seen = docker.inspect(&[id]).unwrap_or_default().pop();
    let servers = behind_shell(seen.map(|seen| seen.processes()).unwrap_or_default(), signal);
    // Not `any`, because every server must get the signal.
    servers.into_iter().filter(|pid| kill(Pid::from_raw(*pid), signal).is_ok()).count() > 0
}

/// Returns the programs in a tree that shells without a `trap` have started. Parents come first in `tree`.
/// Empty if there is no such shell. An init such as `tini` is neither a shell nor a server.
fn behind_shell(tree: Vec<i32>, signal: Signal) -> Vec<i32> {
    let mut servers = Vec::new();
    // The servers found so far, with their descendants.
    let mut covered = Vec::new();
    let mut has_shell = false;
    for pid in tree {
        let command = read(pid, "cmdline");
        let status = read(pid, "status");
        let name =
            command.split('\0').next().and_then(|path| path.rsplit('/').next()).unwrap_or_default();

        if covered.contains(&pid) || INITS.contains(&name) {
            continue;
        } else if SHELLS.contains(&name) && !has_trap(&status, signal) {
            has_shell = true;
        } else {
            servers.push(pid);
            covered.extend(process_tree(pid));
        }
    }
    if has_shell { servers } else { Vec::new() }
}

/// Returns whether a shell has a `trap` for `signal`. `status` is the text of its `/proc/PID/status`.
fn has_trap(status: &str, signal: Signal) -> bool {
    let mask = status.lines().find_map(|line| line.strip_prefix("SigCgt:"));
    let caught = mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok()).unwrap_or(0);
    // Shells catch SIGINT even without a `trap`.
    signal != Signal::SIGINT && caught & (1 << (signal as i32 - 1)) != 0
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{Read, Write};
    use std::process::{Command, Stdio};

    #[test]
    fn only_a_shell_without_a_trap_is_passed_over() {
        for (line, count) in [("sh -c 'cat; :'; :", 1), ("trap : TERM; cat; :", 0), ("exec cat", 0)]
        {
            let mut command = Command::new("sh");
            let mut shell = command
                .args(["-c", line])
                .stdin(Stdio::piped())
                .stdout(Stdio::piped())
                .spawn()
                .unwrap();

            // Once `cat` echoes a byte, the whole tree of processes runs.
            shell.stdin.as_mut().unwrap().write_all(b"a").unwrap();
            shell.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();

            let servers = behind_shell(process_tree(shell.id().cast_signed()), Signal::SIGTERM);
            let names: String = servers.into_iter().map(|pid| read(pid, "comm")).collect();
            shell.wait().unwrap();

            assert_eq!(names, "cat\n".repeat(count), "{line}");
        }
    }
}

//! Freezes the machine, and writes the run folder to the host.
//!
//! A simulated disk is in the memory of the process `harness disk`, and is mounted only in that process's namespace. So
//! that process goes on, and the data folders are read through it. A disk that a fault has stalled never answers.

use super::core_file;
use crate::exact::archive;
use crate::exact::channel::{self, Channel, GuestOutcome};
use crate::exact::record::{Core, Stop};
use history::NodeId;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use records::RunFolder;
use std::collections::BTreeMap;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::time::Duration;
use std::{fs, thread};

/// How long the data folder of one node may take.
const DATA_LIMIT: Duration = Duration::from_secs(10);

/// Stops all other processes, and sends the run folder and the outcome to the host. If the run has not ended, the
/// folder is sent without the nodes' data and rings. After `--stop-at`, their data and core files are appended
/// separately.
pub(super) fn execute(channel: &Channel, mut outcome: GuestOutcome, nodes: u16) -> io::Result<()> {
    // Process -1 stands for all other processes. The call fails if none is left.
    let _ = kill(Pid::from_raw(-1), Signal::SIGSTOP);
    let folder = RunFolder::at(Path::new(channel::RUN));
    let nodes = Vec::from_iter((1..=nodes).map(NodeId));
    let has_ended = matches!(outcome, GuestOutcome::Finished { .. } | GuestOutcome::Failed { .. });
    let is_skipped = |path: &Path| {
        !has_ended
            && nodes
                .iter()
                .any(|node| path == folder.node_data(*node) || path == folder.node_ring(*node))
    };
    channel.write_archive(|out| {
        let mut archive = tar::Builder::new(out);
        archive::append_tree(&mut archive, folder.root(), Path::new(""), &is_skipped)?;
        if let GuestOutcome::Stopped(stop) = &mut outcome {
            append_nodes(&mut archive, &folder, &nodes, stop)?;
        }
        archive.finish()
    })?;
    channel.send(&outcome)
}

/// Appends the core files and the data folders.
fn append_nodes(
    archive: &mut tar::Builder<impl Write>,
    folder: &RunFolder,
    nodes: &[NodeId],
    stop: &mut Stop,
) -> io::Result<()> {
    let relative =
        |path: PathBuf| path.strip_prefix(folder.root()).map(Path::to_owned).unwrap_or_default();

    let processes = processes();
    let is_disk_server = |pid: &i32| read(*pid, "cmdline").split('\0').nth(1) == Some("disk");
    let disk_server = processes.iter().copied().find(is_disk_server);
    // Let the disk server go on, because a thread that waits for its disk stops only after the answer.
    if let Some(pid) = disk_server {
        kill(Pid::from_raw(pid), Signal::SIGCONT)?;
    }

    for (pid, node) in owners(&processes, folder, nodes) {
        // A process that has ended has no program.
        let Ok(program) = fs::read_link(format!("/proc/{pid}/exe")) else { continue };
        match core_file::of_process(pid) {
            Ok(core) => {
                archive::append(archive, &relative(folder.node_core(node, pid)), &core, 0o600)?;
                stop.cores.push(Core { node, pid, program });
            }
            Err(error) => {
                stop.notes.push(format!("the process {pid} of {node} has no core file: {error}"))
            }
        }
    }
    stop.cores.sort_by_key(|core| core.node);

    // Without simulated disks, the data is read through process 1, which is this process.
    let root = PathBuf::from(format!("/proc/{}/root{}", disk_server.unwrap_or(1), channel::RUN));
    for node in nodes {
        if stop.cores.iter().all(|core| core.node != *node) {
            stop.notes.push(format!("{node} has no core file, and was probably down"));
        }
        match read_data(root.clone(), relative(folder.node_data(*node))) {
            Ok(entries) => archive.get_mut().write_all(&entries)?,
            Err(error) => stop.notes.push(format!("the data of {node} cannot be read: {error}")),
        }
    }
    Ok(())
}

/// Returns the entries of an archive of one folder, without the archive's end.
/// A stalled disk never answers, so another thread reads it, for at most [`DATA_LIMIT`].
fn read_data(root: PathBuf, name: PathBuf) -> io::Result<Vec<u8>> {
    let (sender, receiver) = mpsc::channel();
    thread::Builder::new().spawn(move || {
        let mut part = tar::Builder::new(Vec::new());
        let read = archive::append_tree(&mut part, &root, &name, &|_| false);
        let _ = sender.send(read.map(|()| std::mem::take(part.get_mut())));
    })?;
    receiver
        .recv_timeout(DATA_LIMIT)
        .map_err(|_| io::Error::other("a fault has stalled its disk"))?
}

fn processes() -> Vec<i32> {
    let names = fs::read_dir("/proc").into_iter().flatten().flatten();
    let mut pids =
        Vec::from_iter(names.filter_map(|entry| entry.file_name().to_str()?.parse().ok()));
    pids.sort_unstable();
    pids
}

fn read(pid: i32, name: &str) -> String {
    String::from_utf8_lossy(&fs::read(format!("/proc/{pid}/{name}")).unwrap_or_default())
        .into_owned()
}

/// Returns the node of each process that has one: its log, working folder or arguments are that node's, or its parent's are.
fn owners(processes: &[i32], folder: &RunFolder, nodes: &[NodeId]) -> BTreeMap<i32, NodeId> {
    let mut owners = BTreeMap::new();
    for &pid in processes {
        let link = |name| {
            fs::read_link(format!("/proc/{pid}/{name}")).unwrap_or_default().display().to_string()
        };
        let node_named_in = |text: &String| {
            nodes
                .iter()
                .copied()
                .find(|node| text.contains(&format!("{}/", folder.node(*node).display())))
        };
        let status = read(pid, "status");
        let parent =
            status.lines().find_map(|line| line.strip_prefix("PPid:")?.trim().parse().ok());
        let own = [link("fd/2"), link("cwd"), read(pid, "cmdline")].iter().find_map(node_named_in);
        let inherited = parent.and_then(|parent: i32| owners.get(&parent).copied());
        owners.extend(own.or(inherited).map(|node| (pid, node)));
    }
    owners
}

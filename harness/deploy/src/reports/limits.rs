//! Notices where nodes touch a limit of the harness, such as a file or a connection that no fault can reach.
//!
//! Servers keep logs, sockets and process IDs outside `{data}`, which is harmless. A file there holds *data* only if it
//! changes while its node serves, and is read after a power loss.

use crate::reads::ReadWatch;
use crate::{Deployment, NodeEvent};
use faults::disk::{Confined, DiskCommand, Limitation, WatchCommand};
use history::{Nanos, NodeId};
use records::disks::DiskNote;
use records::limits::{Limit, LimitNote};
use records::{NODE_ASSERTIONS, node_ring, shared_folder};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, FileTimes};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// For how long a restarted node may write the files of its start, although it is ready.
const START_TIME: Duration = Duration::from_millis(500);
/// How many of the files that a node changed last are watched.
const WATCHED_LIMIT: usize = 32;
/// The last words in the names of files that mean something only while their process lives.
const VOLATILE_ENDINGS: [&str; 5] = ["pid", "pidfile", "lock", "lck", "shm"];

/// The files outside `{data}` that may hold data.
#[derive(Default)]
pub(crate) struct OutsideFiles {
    /// When the work began. All earlier changes count as durable.
    pub(crate) work_start: Option<Duration>,
    /// What each local node had open for writing before its power failed.
    written: BTreeMap<NodeId, Vec<PathBuf>>,
    watched: BTreeMap<NodeId, Vec<WatchedFile>>,
}

/// A file that a power loss has spared.
struct WatchedFile {
    path: PathBuf,
    reads: ReadWatch,
    spared: Nanos,
}

impl WatchedFile {
    fn new(path: PathBuf, spared: Nanos) -> std::io::Result<Self> {
        let file = File::open(&path)?;
        let about = file.metadata()?;
        // The kernel dates only the first mapping after a change. Only the owner of a file may take that back.
        if about.accessed()? > about.modified()? {
            let _ = file.set_times(FileTimes::new().set_accessed(UNIX_EPOCH));
        }
        Ok(Self { reads: ReadWatch::new(file)?, path, spared })
    }
}

impl Deployment {
    /// Returns the limitations that the simulated disk of a node has shown. A disk that does not answer makes the stop fail.
    pub fn disk_notes(&self, node: NodeId) -> Vec<DiskNote> {
        let asked = self.inner.settings.clock.elapsed();
        let seen = self.watch_disk(node, WatchCommand::Limitations).unwrap_or_default();
        let work_start = self.work_start().unwrap_or(Duration::MAX);
        let notes = seen.limitations.into_iter().filter_map(|(limitation, age)| {
            let time = asked.saturating_sub(age);
            // `UnknownRange` means that a sync may have kept too much data. No call has failed, so it
            // is left out before the workload starts.
            let matters = limitation != Limitation::UnknownRange || time >= work_start;
            matters.then_some(DiskNote { node, limitation, time: Nanos(time.as_nanos() as u64) })
        });
        notes.collect()
    }

    /// Returns a note if a file was read that a power loss had spared. The note has the time of that loss.
    pub fn outside_data(&self, node: NodeId) -> Option<LimitNote> {
        let outside = self.inner.outside.lock();
        let watched = outside.watched.get(&node).filter(|files| !files.is_empty())?;
        let processes = self.processes(node).into_iter();
        let maps = String::from_iter(
            processes.flat_map(|pid| fs::read_to_string(format!("/proc/{pid}/maps"))),
        );
        let is_mapped = |path: &Path| maps.contains(&format!(" {}\n", path.display()));
        let read = watched.iter().find(|file| file.reads.is_read() || is_mapped(&file.path))?;
        // The data folder is `RUN/nodes/NODE/data`.
        let run = self.inner.settings.nodes.get(&node)?.data.ancestors().nth(3)?;
        let path = read.path.trim_prefix(run).display();
        let detail =
            format!("{node} changed {path} outside {{data}}, and it was read after a power loss");
        Some(LimitNote { time: read.spared, node: Some(node), limit: Limit::OutsideData, detail })
    }

    /// Returns a note if a node has accepted a Unix connection from another node. The accepted socket belongs to the
    /// network namespace of the caller.
    pub fn unix_connection(&self) -> Option<LimitNote> {
        let table = |node| {
            let pid = *self.processes(node).first()?;
            let network = fs::read_link(format!("/proc/{pid}/ns/net")).ok()?;
            Some((node, network, fs::read_to_string(format!("/proc/{pid}/net/unix")).ok()?))
        };
        let tables = Vec::from_iter(self.live().into_iter().filter_map(table));
        for (caller, network, table) in &tables {
            let sockets = accepted_sockets(table);
            if sockets.is_empty() {
                continue;
            }
            for (node, ..) in tables.iter().filter(|(_, other, _)| other != network) {
                if self.open_files(*node, libc::S_IRUSR).iter().any(|open| sockets.contains(open)) {
                    let detail = format!("{caller} called {node} through a Unix socket");
                    return Some(LimitNote::of_run(Limit::UnixSocket, &detail));
                }
            }
        }
        None
    }

    /// Follows the steps of a power loss: the disk hangs while the node lives, and loses data when the node is dead.
    pub(crate) fn follow_power_loss(&self, node: NodeId, command: DiskCommand) {
        if command == DiskCommand::Hang && !self.processes(node).is_empty() {
            let written = self.open_files(node, libc::S_IWUSR);
            self.inner.outside.lock().written.insert(node, written);
        } else if matches!(command, DiskCommand::Lose { .. })
            && self.outside_data(node).is_none()
            && let Some(start) = self.service_start(node)
        {
            self.watch_spared_files(node, start);
        }
    }

    /// Begins to watch the files outside `{data}` that a node has changed since `service_start`, a time of the run.
    /// They go before the files that earlier power losses have spared.
    fn watch_spared_files(&self, node: NodeId, service_start: Duration) {
        let now = self.inner.settings.clock.elapsed();
        let run_start = SystemTime::now() - now;
        let changed = changed_files(self.outside_paths(node), run_start + service_start);
        let spared_at = Nanos(now.as_nanos() as u64);
        let mut outside = self.inner.outside.lock();
        let watched = outside.watched.entry(node).or_default();
        watched.splice(..0, changed.flat_map(|path| WatchedFile::new(path, spared_at)));
        watched.truncate(WATCHED_LIMIT);
    }

    /// Returns since when a change needs a sync. `None` while the nodes are being set up.
    fn work_start(&self) -> Option<Duration> {
        if self.tested_system().profile().faults.is_set_up_durable {
            self.inner.outside.lock().work_start
        } else {
            Some(Duration::ZERO)
        }
    }

    /// Returns since when the last process of a dead node had served the workload.
    fn service_start(&self, node: NodeId) -> Option<Duration> {
        let work_start = self.work_start()?;
        let pid = self.exits().iter().rfind(|exit| exit.node == node)?.pid;
        let ready = self.node_events(0).into_iter().rev().find_map(|event| match event {
            NodeEvent::Ready { pid: ready, at, .. } if ready == pid => Some(at),
            _ => None,
        });
        let ready = Duration::from_nanos(ready?.0);
        // A restarted node may write the files of its start for `START_TIME` after it is ready.
        Some(if ready < work_start { work_start } else { ready + START_TIME })
    }

    /// Lists what a dead node had open for writing, and what lies beside its data, without the files of the harness.
    fn outside_paths(&self, node: NodeId) -> Vec<PathBuf> {
        let written = self.inner.outside.lock().written.remove(&node);
        let Some(mut paths) = written else { return Vec::new() };
        let Some(node_paths) = self.inner.settings.nodes.get(&node) else { return Vec::new() };
        let Ok(data) = node_paths.data.canonicalize() else { return Vec::new() };
        for folder in data.parent().into_iter().chain([shared_folder(&data).as_path()]) {
            let entries = Confined::entry(folder).walk().unwrap_or_default();
            paths.extend(entries.into_iter().map(|(path, _)| folder.join(path)));
        }
        let records = ["log", "log.times", "marks", "clock"].map(|name| data.with_file_name(name));
        // Polled files are left out, because the kernel does not say who has read a file.
        let polled = match (self.tested_system().lifecycle(), self.inner.spec(node)) {
            (Some(lifecycle), Ok(spec)) => lifecycle.polled_names(&spec),
            _ => Vec::new(),
        };
        paths.retain(|path| !polled.iter().any(|name| path.ends_with(name)));
        paths.retain(|path| {
            let is_record = records.contains(path)
                || path.starts_with(node_ring(&data))
                || path.ends_with(NODE_ASSERTIONS);
            path.is_absolute() && !path.starts_with(&data) && !is_record
        });
        paths
    }

    /// Returns the targets of a node's descriptors that have this `access`. Asks no file system, because a disk may hang.
    fn open_files(&self, node: NodeId, access: u32) -> Vec<PathBuf> {
        let processes = self.processes(node).into_iter();
        let links = processes.flat_map(|pid| fs::read_dir(format!("/proc/{pid}/fd"))).flatten();
        links
            .flatten()
            .filter(|link| link.metadata().is_ok_and(|about| about.mode() & access != 0))
            .flat_map(|link| fs::read_link(link.path()))
            .collect()
    }
}

/// Returns the files that have changed after `since` and may hold data, latest first.
fn changed_files(paths: Vec<PathBuf>, since: SystemTime) -> impl Iterator<Item = PathBuf> {
    let changed = paths.into_iter().filter_map(|path| {
        let about = fs::metadata(&path).ok()?;
        let modified = about.modified().ok()?;
        let may_hold_data = about.is_file() && about.len() > 0 && !is_volatile(&path);
        (may_hold_data && modified >= since).then_some((modified, path))
    });
    BTreeSet::from_iter(changed).into_iter().rev().take(WATCHED_LIMIT).map(|(_, path)| path)
}

fn is_volatile(path: &Path) -> bool {
    let path = path.to_string_lossy().to_lowercase();
    let ending = path.rsplit(['/', '.', '-', '_']).next().unwrap_or_default();
    VOLATILE_ENDINGS.contains(&ending) || path.contains("/hsperfdata_")
}

/// Returns the connected sockets with a name in a table `/proc/PID/net/unix`, as the targets of descriptors.
fn accepted_sockets(table: &str) -> BTreeSet<PathBuf> {
    const CONNECTED: &str = "03";
    const COLUMNS_BEFORE_STATE: usize = 5;
    let socket =
        |line: &str| match Vec::from_iter(line.split_whitespace().skip(COLUMNS_BEFORE_STATE))[..] {
            [CONNECTED, inode, _name, ..] => Some(format!("socket:[{inode}]").into()),
            _ => None,
        };
    table.lines().filter_map(socket).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;

    #[test]
    fn a_file_holds_data_if_it_was_changed_and_is_read_again() {
        let folder = tempfile::tempdir().unwrap();
        let at = |seconds| UNIX_EPOCH + Duration::from_secs(seconds);
        let files = [("settings", 1), ("server.pid", 3), ("messages", 4), ("block", 5)];
        let paths = files.map(|(name, changed)| {
            let path = folder.path().join(name);
            let mut file = File::create(&path).unwrap();
            file.write_all(b"7").unwrap();
            file.set_modified(at(changed)).unwrap();
            path
        });

        let changed = changed_files(paths.to_vec(), at(2));
        let watched = Vec::from_iter(changed.flat_map(|path| WatchedFile::new(path, Nanos(0))));

        let [.., messages, block] = paths;
        File::options().append(true).open(messages).unwrap().write_all(b"8").unwrap();
        fs::read(&block).unwrap();
        fs::remove_file(&block).unwrap();

        let are_read = watched.iter().map(|file| file.reads.is_read());
        assert_eq!(
            Vec::from_iter(are_read),
            [true, false],
            "newest first: the block was read again, and the messages were only appended to"
        );
    }

    #[test]
    fn neither_a_listener_nor_a_caller_is_an_accepted_socket() {
        let table = "0: 2 0 10000 0001 01 7 /a\n0: 3 0 0 0001 03 8\n0: 3 0 0 0001 03 9 /a\n";
        assert_eq!(accepted_sockets(table), BTreeSet::from(["socket:[9]".into()]));
    }
}

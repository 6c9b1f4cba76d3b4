//! Starts a second server for a node on a crash state, while the run goes on.
//!
//! The sandbox has a supervisor and a packet network of its own, with the addresses and names of the live one. A server
//! therefore runs with the command and the paths of its node. Its peers refuse all connections.

use crate::launcher::{ExitStatus, LaunchError, LaunchStep, Launcher, LocalLauncher, NodeSignal};
use crate::process_log::RESTART_LIMIT;
use crate::reads::{ReadWatch, unnoticed};
use crate::supervisor::Supervisor;
use crate::supervisor::confinement::{Confinement, SIGNAL_BASE};
use crate::traffic::{self, Traffic};
use crate::{DeploySettings, Deployment, KILL_LIMIT, NodeProcess, logs};
use faults::PowerStep;
use faults::disk::{Confined, StateCommand, StateReply, WatchCommand};
use history::NodeId;
use mechanisms::netns::VOLATILE_FOLDERS;
use nix::errno::Errno;
use records::crash_states::StateFolder;
use records::{node_work_folder, shared_folder};
use std::collections::BTreeMap;
use std::fs::{self, File, FileTimes, Permissions};
use std::io::{self, Error, Read};
use std::net::SocketAddr;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt, fchown, symlink};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};
use systems::NodeSpec;

const WRITE_LIMIT: Duration = Duration::from_secs(60);
const WRITE_PAUSE: Duration = Duration::from_millis(3);
/// The most bytes that are copied from a folder beside the data.
const COPY_LIMIT_BYTES: u64 = 256 << 20;
/// How much of a file is copied that has changed since the state. It is usually a log.
const CHANGED_LIMIT_BYTES: u64 = 1 << 20;
/// The most changed files whose use is watched.
const WATCHED_LIMIT: usize = 32;
/// The times of files come from a coarse clock.
pub(super) const FILE_TIME_ERROR: Duration = Duration::from_millis(20);

pub struct Sandbox {
    /// Declared before the traffic, so that a server ends before its network does.
    launcher: LocalLauncher,
    pub traffic: Arc<dyn Traffic>,
    pub folder: StateFolder,
    pub live: Deployment,
}

/// A server in the sandbox. Dropping it kills the server.
pub struct SandboxServer<'a> {
    sandbox: &'a Sandbox,
    process: NodeProcess,
    port: Option<SocketAddr>,
    earlier_packets: u64,
    restarts: usize,
    /// The length of the log when it was last searched for a panic.
    searched_bytes: AtomicU64,
}

/// What the live node has changed outside its data folder since a state, each with its copy if that is watched.
#[derive(Default)]
pub struct LaterChanges(Vec<(PathBuf, Option<ReadWatch>)>);

impl Sandbox {
    /// The error says why this run cannot have a sandbox.
    pub fn new(live: Deployment, folder: StateFolder, is_embedded: bool) -> io::Result<Self> {
        if let Some(why) = obstacle(&live) {
            return Err(Error::other(why));
        }
        let mut settings = DeploySettings {
            calls: None,
            capture: None,
            slow_node: None,
            ..live.inner.settings.clone()
        };
        settings.nodes.values_mut().for_each(|paths| paths.log = folder.log.path());
        let traffic = traffic::start(&settings, Box::new(BTreeMap::new)).map_err(Error::other)?;
        let supervisor = Supervisor::start_own(is_embedded, None).map_err(Error::other)?;
        let mut launcher = LocalLauncher::new(supervisor, &*settings.system, &settings.nodes)
            .map_err(Error::other)?;
        launcher.confinement =
            Some(Confinement { copy: folder.nodes.path(), live: folder.live.clone() });
        Ok(Self { launcher, traffic, folder, live })
    }

    /// Sends a command to the disk of a live node.
    pub fn tell(&self, node: NodeId, command: StateCommand) -> io::Result<StateReply> {
        let disks = self.live.launcher().abilities().disks.ok_or(io::ErrorKind::Unsupported)?;
        Ok(disks.watch(node, WatchCommand::States(command)).map_err(Error::other)?.state)
    }

    /// Returns how the live node would be restarted now, but in the sandbox.
    pub fn spec(&self, node: NodeId) -> io::Result<NodeSpec> {
        let host = self.traffic.namespaces().and_then(|all| all.handle(node));
        if host.as_ref().is_none_or(|host| host.machine().is_none()) {
            return Err(Error::other("this machine cannot give a server a /tmp of its own"));
        }
        Ok(NodeSpec { host, ..self.live.inner.spec(node).map_err(Error::other)? })
    }

    /// Fills the folder with a state. Returns what has survived in it, or `None` if there is no such state.
    ///
    /// `is_baseline` chooses the disk's baseline instead of its current snapshot. `form` numbers the
    /// states of a snapshot: in state 0 nothing unsynced survives, and in state 1 everything.
    pub fn write_state(
        &self,
        spec: &NodeSpec,
        is_baseline: bool,
        form: usize,
    ) -> io::Result<Option<String>> {
        let data = self.folder.copy_of(&spec.data);
        let began = Instant::now();
        self.folder.nodes.remove()?;
        self.folder.nodes.create_private_folder()?;
        data.create_folder()?;
        let mut command = StateCommand::Write { is_baseline, form, folder: data.path() };
        let why = loop {
            match self.tell(spec.node, command)? {
                StateReply::Writing if began.elapsed() > WRITE_LIMIT => break "timeout".to_owned(),
                StateReply::Writing => command = StateCommand::Poll,
                StateReply::Complete(survived) => return Ok(Some(survived)),
                StateReply::Failed(why) => break why,
                _ => return Ok(None),
            }
            std::thread::sleep(WRITE_PAUSE);
        };
        Err(Error::other(format!("cannot write {}: {why}", data.path().display())))
    }

    /// Adds the node's other folders as they are now, to a state that was `taken` earlier.
    pub fn copy_surroundings(
        &self,
        spec: &NodeSpec,
        taken: SystemTime,
    ) -> io::Result<LaterChanges> {
        let mut changes = LaterChanges::default();
        for folder in [node_work_folder(&spec.data), shared_folder(&spec.data)] {
            if folder.exists() {
                changes.copy(&folder, &self.folder.copy_of(&folder), taken - FILE_TIME_ERROR)?;
            }
        }
        Ok(changes)
    }

    /// Fills the folder with a copy of a state that an earlier run has `kept`.
    pub fn restore_state(&self, kept: &StateFolder) -> io::Result<()> {
        self.folder.nodes.remove()?;
        LaterChanges::default().copy(&kept.nodes.path(), &self.folder.nodes, SystemTime::now())?;
        self.folder.nodes.close_to_others();
        Ok(())
    }

    /// Boots the node's machine, and starts its server on the folder.
    pub fn start(&self, spec: &NodeSpec) -> io::Result<SandboxServer<'_>> {
        let node = spec.node;
        let system = &**self.live.tested_system();
        let network = self.traffic.packet_network().ok_or(io::ErrorKind::Unsupported)?;
        network.switch_power(node, PowerStep::Reset).map_err(Error::other)?;
        self.folder.log.remove()?;

        let earlier_packets = self.packets();
        let own = spec.addresses.map(|fixed| fixed.own);
        let pid = self.launcher.start(system, spec, LaunchStep::Restart).map_err(|error| {
            Error::other(format!("a sandbox needs Linux 5.12 and PID namespaces ({error})"))
        })?;
        self.traffic.set_upstream(node, own);

        // The `ready` command is not run, because it would see the files of the live node.
        let ports = system.profile().nodes.ports(node);
        let ready = system.lifecycle().and_then(|lifecycle| lifecycle.ready_port(spec));
        let port = ready.or(ports.client).or(ports.peers.first().copied());
        let port = match (own, port) {
            (Some(own), Some(port)) => Some(SocketAddr::new(own.client.ip(), port)),
            _ => None,
        };

        Ok(SandboxServer {
            sandbox: self,
            process: NodeProcess { node, pid },
            port,
            earlier_packets,
            restarts: 0,
            searched_bytes: AtomicU64::new(0),
        })
    }

    fn packets(&self) -> u64 {
        let totals = self.traffic.packet_network().map(|network| network.totals());
        totals.map_or(0, |totals| totals.delivered + totals.turned_back)
    }

    /// Returns the lines of the last server's log that best explain a failure.
    pub fn log_lines(&self) -> Vec<String> {
        let log = &self.folder.log.path();
        logs::crash_lines(logs::ProcessOutput { log, start: 0, token: "" })
    }

    /// Says how the simulated disk, the sandbox or this machine may have made the last server fail.
    pub fn own_error(&self, node: NodeId) -> Option<String> {
        let seen = self
            .live
            .launcher()
            .abilities()
            .disks?
            .watch(node, WatchCommand::Limitations)
            .unwrap_or_default();
        if let Some(what) = seen.limitations.keys().find(|what| what.is_refusal()) {
            return Some(format!("the simulated disk {what}"));
        }

        let nodes = &self.folder.nodes;
        let run = self.folder.live.parent()?.canonicalize().ok()?;
        let mut targets = nodes
            .walk()
            .unwrap_or_default()
            .into_iter()
            .flat_map(|(path, _)| nodes.join(path).path().canonicalize());
        if let Some(outside) =
            targets.find(|to| !to.starts_with(&run) && (to.is_dir() || to.is_file()))
        {
            return Some(format!(
                "its files link to {}, which may have changed",
                outside.display()
            ));
        }

        let log = logs::tail(&self.folder.log.path(), 0).ok()?.to_lowercase();
        let errors = [Errno::EROFS, Errno::ENOSPC, Errno::EACCES, Errno::EXDEV].map(Errno::desc);
        let error = errors.into_iter().find(|error| log.contains(&error.to_lowercase()))?;
        Some(format!("it logged `{error}`, which its sandbox may have caused"))
    }

    /// Writes the command that starts the server on the folder. Only the variables of the harness
    /// are written, because the system file's `environment` may hold passwords.
    pub fn write_command(&self, spec: &NodeSpec) -> io::Result<()> {
        let Some(command) = LaunchStep::Restart.command(&**self.live.tested_system(), spec) else {
            return Ok(());
        };
        let [live, copy, program] =
            [&self.folder.live, &self.folder.nodes.path(), &command.program]
                .map(|path| path.display().to_string());
        let variables = command.env.iter().filter(|(name, _)| name.starts_with("HARNESS_"));
        let words = ["env".to_owned()]
            .into_iter()
            .chain(variables.map(|(name, value)| format!("{name}={value}")))
            .chain([program])
            .chain(command.args)
            .map(|word| records::values::secrets::masked(&word.replace(&live, &copy)))
            .map(|word| history::shell_word(&word));
        records::replace_file(&self.folder.command.path(), Vec::from_iter(words).join(" ") + "\n")
    }
}

/// Says why a second server could not run, or could reach the live one.
fn obstacle(live: &Deployment) -> Option<&'static str> {
    let system = live.tested_system();
    let own_folders = system.lifecycle().map(|lifecycle| {
        let (own, _) = lifecycle.own_folders();
        own.len()
    });
    let obstacles = [
        (live.inner.settings.hosts.is_some(), "the nodes run on other hosts"),
        (system.profile().nodes.containers.is_some(), "the nodes are containers"),
        (
            live.traffic().packet_network().is_none(),
            "they need a system file whose nodes have network namespaces",
        ),
        (!system.profile().reach.is_empty(), "the nodes `reach` a service outside the run"),
        (
            own_folders.is_some_and(|count| count < VOLATILE_FOLDERS.len()),
            "the nodes share /run, /tmp or /dev/shm; `own_folders` in the system's file changes that",
        ),
    ];
    obstacles.into_iter().find_map(|(applies, why)| applies.then_some(why))
}

impl SandboxServer<'_> {
    /// Waits for at most `limit` until the server has ended.
    pub fn exit(&self, limit: Duration) -> io::Result<Option<ExitStatus>> {
        match self.sandbox.launcher.await_exit(self.process, limit) {
            Ok(ExitStatus::Code(code))
                if (1..32).contains(&(code - SIGNAL_BASE))
                    && !self.restart_codes().contains(&code) =>
            {
                Ok(Some(ExitStatus::Signal(code - SIGNAL_BASE)))
            }
            Err(LaunchError::Timeout { .. }) => Ok(None),
            ended => ended.map(Some).map_err(Error::other),
        }
    }

    /// Returns the lines of a new panic or abort in the log. A wrapper may have started the server again.
    pub fn panic(&self) -> Option<Vec<String>> {
        let log = self.sandbox.folder.log.path();
        let length = fs::metadata(&log).ok()?.len();
        if self.searched_bytes.swap(length, Ordering::Relaxed) == length {
            return None;
        }
        let marks = &self.sandbox.live.tested_system().profile().nodes.crash_marks;
        let may_abort = false;
        let panics = logs::panics(self.process.node, &log, length, marks, may_abort);
        panics.into_iter().next().map(|panic| panic.lines)
    }

    pub fn restart_codes(&self) -> &[i32] {
        self.sandbox.live.inner.restart_codes(self.process.node)
    }

    /// Starts the ended server again on its files, unless that was done too often. Returns whether it did.
    pub fn restart(&mut self, spec: &NodeSpec) -> io::Result<bool> {
        if self.restarts == RESTART_LIMIT {
            return Ok(false);
        }
        self.restarts += 1;
        let system = &**self.sandbox.live.tested_system();
        let started = self.sandbox.launcher.start(system, spec, LaunchStep::Restart);
        self.process.pid = started.map_err(Error::other)?;
        Ok(true)
    }

    pub fn is_listening(&self) -> bool {
        self.port.is_none_or(|at| self.sandbox.traffic.is_listening(self.process.node, at))
    }

    /// Returns whether the network has carried a packet since the server was started.
    pub fn has_traffic(&self) -> bool {
        self.sandbox.packets() > self.earlier_packets
    }
}

impl Drop for SandboxServer<'_> {
    fn drop(&mut self) {
        // The signal is refused if the server has ended. If the server stays, the next start is refused.
        let _ = self.sandbox.launcher.signal(self.process.node, NodeSignal::Kill);
        let _ = self.exit(KILL_LIMIT);
    }
}

/// Returns whether a file has changed at or after `since`. A file that is gone has changed.
fn has_changed(path: &Path, since: SystemTime) -> bool {
    let Ok(metadata) = fs::metadata(path) else { return true };
    let changed_at =
        UNIX_EPOCH + Duration::new(metadata.ctime() as u64, metadata.ctime_nsec() as u32);
    changed_at >= since
}

impl LaterChanges {
    /// Copies a folder with its owners, modes and modification times, and notes the entries that have changed `since`.
    ///
    /// A file that has changed is copied only up to `CHANGED_LIMIT_BYTES`. Where possible its copy stays open, so
    /// that its access time can later show whether the server has read it.
    fn copy(&mut self, from: &Path, to: &Confined, since: SystemTime) -> io::Result<()> {
        let entries = Confined::entry(from).walk()?;
        let mut copied_bytes = 0;
        let root = (PathBuf::new(), fs::metadata(from));
        for (path, metadata) in [root].into_iter().chain(entries) {
            let metadata = metadata?;
            let source = from.join(&path);
            let target = to.join(&path);
            let copy = if metadata.is_dir() {
                target.create_folder()?
            } else if metadata.is_file() {
                let limit = if has_changed(&source, since) {
                    CHANGED_LIMIT_BYTES
                } else {
                    COPY_LIMIT_BYTES
                };
                let mut copy = target.create()?;
                if let Ok(file) = open_unnoticed(&source) {
                    copied_bytes +=
                        unnoticed(&file, |file| io::copy(&mut file.take(limit), &mut copy))?;
                }
                copy
            } else {
                if let Ok(link) = fs::read_link(&source) {
                    symlink(link, target.path())?;
                }
                continue;
            };

            if copied_bytes >= COPY_LIMIT_BYTES {
                return Err(Error::other(format!("{} is too large to copy", from.display())));
            }

            copy_attributes(&metadata, &copy)?;
            if has_changed(&source, since) {
                let is_watched = metadata.is_file() && self.0.len() < WATCHED_LIMIT;
                let watched_copy =
                    is_watched.then(|| ReadWatch::new(File::open(target.path())?)).transpose()?;
                self.0.push((source, watched_copy));
            }
        }

        Ok(())
    }

    /// Returns a path whose later content the server may have seen.
    pub fn used(&self) -> Option<&Path> {
        let used = self.0.iter().find(|(_, copy)| copy.as_ref().is_none_or(ReadWatch::is_read));
        used.map(|(path, _)| path.as_path())
    }
}

/// Opens a file so that reads leave its access time alone, if possible. They must not look like reads of the live node.
fn open_unnoticed(path: &Path) -> io::Result<File> {
    let without_atime = File::options().read(true).custom_flags(libc::O_NOATIME).open(path);
    without_atime.or_else(|_| File::open(path))
}

/// Gives `copy` the owner, mode and modification time of the `original`, and marks it as never read.
fn copy_attributes(original: &fs::Metadata, copy: &File) -> io::Result<()> {
    fchown(copy, Some(original.uid()), Some(original.gid()))?;
    copy.set_permissions(Permissions::from_mode(original.mode() & 0o777))?;
    // The first mapping of the copy updates its access time, which a `ReadWatch` looks at.
    copy.set_times(FileTimes::new().set_accessed(UNIX_EPOCH).set_modified(original.modified()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_has_changed_since_the_state_casts_doubt() {
        let from = tempfile::tempdir().unwrap();
        let to = tempfile::tempdir().unwrap();
        Confined::new(from.path(), 0).join("index").write("7").unwrap();
        let future = SystemTime::now() + Duration::from_secs(3600);

        for (since, is_doubted) in [(future, false), (UNIX_EPOCH, true)] {
            let mut changes = LaterChanges::default();
            changes.copy(from.path(), &Confined::new(to.path(), 0).join("work"), since).unwrap();
            assert_eq!(changes.used(), is_doubted.then_some(from.path()));

            // The server has not read the copy of the file yet. The test reads it below.
            changes.0.retain(|(path, _)| path.is_file());
            assert!(changes.0.iter().all(|(_, copy)| copy.is_none() || changes.used().is_none()));
            assert_eq!(fs::read_to_string(to.path().join("work/index")).unwrap(), "7");
            assert_eq!(changes.used().is_some(), is_doubted);
        }
    }
}

//! Starts a child of the supervisor.
//!
//! A child leads its own process group, so signals reach its descendants, and Ctrl-C in the
//! terminal does not reach it. The child is killed when the supervisor dies. If the program supports
//! it, the child reports that it is ready by writing one line to a pipe. A child may live in a
//! network namespace, which it enters first.

use super::confinement::Confinement;
use super::ending::NodeEnd;
use super::log::ChildLog;
use super::members::Members;
use super::message::{NamespacePaths, Spawn, Surroundings};
use super::stop_schedule::StopSchedule;
use super::tree::{NODE_VARIABLE, NodeMarks};
use super::workplace;
use history::NodeId;
use mechanisms::netns::NamespaceHandle;
use nix::fcntl::OFlag;
use nix::sys::signal::{SigSet, Signal};
use nix::sys::wait::{Id, WaitPidFlag, waitid};
use nix::unistd::Pid;
use records::values::secrets::Secrets;
use std::ffi::OsString;
use std::fs::{File, OpenOptions};
use std::io::Read;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;
use systems::call::wait_or_kill;
use systems::{OWN_PROGRAM, READY_FD, Workplace};

/// The maximum length of the ready line, in bytes.
const READY_LINE_LIMIT_BYTES: usize = 4096;

/// A running child.
pub(super) struct Child {
    pub(super) node: NodeId,
    /// When to stop and resume the child, if its CPU is throttled.
    pub(super) stop_schedule: Option<StopSchedule>,
    /// What identifies processes of this child after they have left it.
    pub(super) marks: NodeMarks,
    pub(super) log: ChildLog,
    /// `None` if the child cannot be the wrapper of a server.
    pub(super) members: Option<Members>,
    pub(super) restart_codes: Vec<i32>,
    pub(super) end: NodeEnd,
    ready: Option<File>,
    ready_text: Vec<u8>,
}

impl Child {
    /// Returns the read end of the child's ready pipe, or `None` once the ready line has arrived.
    pub(super) fn ready_fd(&self) -> Option<BorrowedFd<'_>> {
        self.ready.as_ref().map(AsFd::as_fd)
    }

    /// Reads from the ready pipe. Returns the line exactly once, as soon as it is complete.
    pub(super) fn take_ready_line(&mut self) -> Option<String> {
        let pipe = self.ready.as_mut()?;
        let mut buffer = [0u8; READY_LINE_LIMIT_BYTES];
        match pipe.read(&mut buffer) {
            Ok(0) => self.ready = None,
            Ok(count) => self.ready_text.extend_from_slice(&buffer[..count]),
            Err(error) if error.kind() == std::io::ErrorKind::WouldBlock => return None,
            Err(_) => self.ready = None,
        }
        if let Some(end) = self.ready_text.iter().position(|byte| *byte == b'\n') {
            self.ready = None;
            let line = self.ready_text.drain(..=end).take(end).collect::<Vec<u8>>();
            return Some(String::from_utf8_lossy(&line).into_owned());
        }
        if self.ready_text.len() > READY_LINE_LIMIT_BYTES {
            self.ready = None;
        }
        None
    }
}

/// Starts a child, and returns it with its process ID. The `secrets` are masked in its log. `join_disks` prepares the
/// command to see the simulated disks. The error names the step that failed, as in "open its log".
pub(super) fn start(
    spawn: &Spawn,
    surroundings: Surroundings,
    secrets: Secrets,
    join_disks: Option<impl FnOnce(&mut Command)>,
) -> Result<(i32, Child), String> {
    let Surroundings { names, machine, workplace, confinement, is_held, .. } = surroundings;
    let log = open_log(spawn, workplace.as_ref())?;
    let cannot_share_log = |error| format!("share its log: {error}");
    let (log, output) = ChildLog::new(log, secrets).map_err(cannot_share_log)?;
    let (ready, ready_writer) = nix::unistd::pipe2(OFlag::O_CLOEXEC | OFlag::O_NONBLOCK)
        .map_err(|errno| format!("make its ready pipe: {errno}"))?;

    let mut command = base_command(spawn);
    command.stdout(output.try_clone().map_err(cannot_share_log)?).stderr(output);
    // A held child is paused before its first instruction.
    if is_held {
        trace_child(&mut command);
    }
    if let Some(join_disks) = join_disks {
        join_disks(&mut command);
    }

    let namespaces = spawn.network.as_ref().map(open_namespaces).transpose()?;
    let marks = NodeMarks::new(spawn.node, spawn.network.as_ref().map(|paths| paths.net.as_path()));
    let namespaces =
        namespaces.map(|namespaces| namespaces.with_names(names).with_machine(machine));
    set_up_child(&mut command, &ready_writer, namespaces, workplace.clone(), confinement);

    let process = command.spawn().map_err(|error| {
        let why = workplace.as_ref().map(workplace::explain).unwrap_or_default();
        format!("start {}: {error}{why}", spawn.program.display())
    })?;
    // The kernel's process IDs are at most 2^22, so the conversion cannot fail.
    let pid = i32::try_from(process.id()).map_err(|error| error.to_string())?;
    if is_held {
        pause_at_exec(pid);
    }

    let ready = Some(File::from(ready));
    let child = Child {
        node: spawn.node,
        stop_schedule: None,
        marks,
        log,
        members: surroundings.may_wrap_server.then(|| Members::new(Pid::from_raw(pid))),
        restart_codes: surroundings.restart_codes,
        end: NodeEnd::default(),
        ready,
        ready_text: Vec::new(),
    };
    Ok((pid, child))
}

/// Returns the command with its arguments and environment, without input, and in a process group of its own.
fn base_command(spawn: &Spawn) -> Command {
    let mut command = Command::new(&spawn.program);
    command
        .args(&spawn.args)
        .envs(spawn.env.iter().map(|(name, value)| (name, value)))
        .env(NODE_VARIABLE, spawn.node.to_string())
        .stdin(Stdio::null())
        .process_group(0);
    if spawn.program == Path::new(OWN_PROGRAM) {
        command.arg0(own_name());
    } else if spawn.env.iter().all(|(name, _)| name != "RUST_BACKTRACE") {
        // The id of a panic includes its functions, and must not depend on the user's shell. Backtraces of ordinary
        // errors would slow the server down.
        command.env("RUST_BACKTRACE", "1").env("RUST_LIB_BACKTRACE", "0");
    }
    command
}

/// Opens the child's log for appending, and gives it to the user that the child runs as.
fn open_log(spawn: &Spawn, workplace: Option<&Workplace>) -> Result<File, String> {
    let log = OpenOptions::new()
        .create(true)
        .append(true)
        .open(&spawn.log)
        .map_err(|error| format!("open its log {}: {error}", spawn.log.display()))?;
    if let Some(account) = workplace.and_then(|workplace| workplace.account.as_ref()) {
        // Some servers open `/dev/stdout` anew, which only the owner of the log may do.
        std::os::unix::fs::fchown(&log, Some(account.uid), None)
            .map_err(|error| format!("give its log to `{}`: {error}", account.name))?;
    }
    Ok(log)
}

/// Makes the supervisor trace the child, so that [`pause_at_exec`] can pause it before its first instruction.
fn trace_child(command: &mut Command) {
    // A traced child stops at its exec. A SIGSTOP before the exec would block `spawn`.
    let trace = || {
        // SAFETY: the request takes no argument.
        let result = unsafe { libc::ptrace(libc::PTRACE_TRACEME, 0, 0_usize, 0_usize) };
        if result < 0 { Err(std::io::Error::last_os_error()) } else { Ok(()) }
    };
    // SAFETY: the closure only makes a system call.
    unsafe { command.pre_exec(trace) };
}

/// Turns the stop of a traced child, whose exec is under way, into an ordinary pause. Does nothing if the child ends.
fn pause_at_exec(pid: i32) {
    let flags = WaitPidFlag::WSTOPPED | WaitPidFlag::WEXITED | WaitPidFlag::WNOWAIT;
    let _ = waitid(Id::Pid(Pid::from_raw(pid)), flags);
    // SAFETY: the request takes no address.
    unsafe { libc::ptrace(libc::PTRACE_DETACH, pid, 0_usize, libc::SIGSTOP as usize) };
}

/// Runs a command of the harness, and returns whether it succeeded within `limit`.
pub(super) fn run_own(args: &[String], limit: Duration) -> bool {
    let mut command = Command::new(OWN_PROGRAM);
    command.arg0(own_name()).args(args);
    let Ok(mut process) = command.spawn() else { return false };
    matches!(wait_or_kill(&mut process, limit), Ok(Some(status)) if status.success())
}

/// Returns the supervisor's `argv[0]`. Helpers from the same executable need it too; see [`super::EMBEDDED_NAME`].
pub(super) fn own_name() -> OsString {
    std::env::args_os().next().unwrap_or_else(|| super::PROGRAM_NAME.into())
}

/// Makes the kernel kill this process when the supervisor dies, and unblocks all signals. Called in
/// the child.
pub(super) fn die_with_supervisor(supervisor: Pid) -> std::io::Result<()> {
    SigSet::empty().thread_set_mask()?;
    nix::sys::prctl::set_pdeathsig(Signal::SIGKILL)?;
    if nix::unistd::getppid() != supervisor {
        // The supervisor died before `set_pdeathsig` took effect.
        return Err(std::io::Error::from(nix::errno::Errno::ESRCH));
    }
    Ok(())
}

/// Opens the namespaces of a node. The error is a sentence fragment.
fn open_namespaces(network: &NamespacePaths) -> Result<NamespaceHandle, String> {
    let open = |path: &Path| {
        let file = File::open(path);
        file.map(OwnedFd::from).map_err(|error| format!("find its network namespace: {error}"))
    };
    let user = network.user.as_deref().map(open).transpose()?;
    Ok(NamespaceHandle::new(user, open(&network.net)?))
}

/// Makes the child enter its namespaces and its workplace, die with the supervisor, and inherit its ready pipe.
fn set_up_child(
    command: &mut Command,
    ready: &OwnedFd,
    namespaces: Option<NamespaceHandle>,
    workplace: Option<Workplace>,
    confinement: Option<Confinement>,
) {
    let supervisor = nix::unistd::getpid();
    let ready = ready.as_raw_fd();
    let prepare = move || {
        if let Some(namespaces) = &namespaces {
            // Enter the namespaces first, because the kernel may reset the parent-death signal when
            // a process changes its credentials.
            namespaces.enter()?;
        }

        let mut parent = supervisor;
        if let Some(confinement) = &confinement {
            die_with_supervisor(supervisor)?;
            // This forks, and returns in a descendant, whose parent is not the supervisor.
            parent = confinement.enter()?;
        }
        if let Some(workplace) = &workplace {
            workplace::enter(workplace)?;
        }
        die_with_supervisor(parent)?;

        // SAFETY: both numbers are plain integers; `ready` is open (the supervisor keeps it until
        // the spawn has returned) and nothing else in this process uses `READY_FD`.
        if unsafe { libc::dup2(ready, READY_FD) } < 0 {
            return Err(std::io::Error::last_os_error());
        }
        // SAFETY: `READY_FD` is open since the call above, and nothing else in this process uses
        // it. Clearing O_NONBLOCK gives the node a blocking end of the pipe. The supervisor's end has
        // its own flags and does not change.
        if unsafe { libc::fcntl(READY_FD, libc::F_SETFL, 0) } < 0 {
            return Err(std::io::Error::last_os_error());
        }
        Ok(())
    };

    // SAFETY: the closure runs between fork and exec in the child of a single-threaded process, so
    // no lock is held that the closure could wait for.
    unsafe { command.pre_exec(prepare) };
}

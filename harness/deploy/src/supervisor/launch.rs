//! Starts the process of the supervisor, and is its entry point.

use super::message::Request;
use super::{
    EMBEDDED_NAME, Mounts, PROGRAM_NAME, Shared, Supervisor, SupervisorError, SupervisorState,
    open_files, process,
};
use parking_lot::Mutex;
use records::values::exit::{Exit, Failure};
use records::values::secrets::Secrets;
use std::os::fd::{AsRawFd, BorrowedFd, FromRawFd, OwnedFd, RawFd};
use std::os::unix::net::{UnixDatagram, UnixStream};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use systems::OWN_PROGRAM;

/// The timeout for starting the supervisor.
const START_LIMIT: Duration = Duration::from_secs(10);
/// The timeout for a write to the supervisor.
const WRITE_LIMIT: Duration = Duration::from_secs(2);

impl Supervisor {
    /// Starts a supervisor from `executable`. Only tests use a path other than `/proc/self/exe`.
    ///
    /// # Errors
    /// The process or its socket cannot be created.
    pub fn start(executable: &Path) -> Result<Self, SupervisorError> {
        Self::start_process(executable, PROGRAM_NAME, None)
    }

    /// Starts a supervisor from the executable of this process, which is a user's test if `is_embedded`. It masks
    /// the known secrets in all logs. Its nodes inherit a raised limit on open files.
    pub fn start_own(is_embedded: bool, mounts: Option<Mounts>) -> Result<Self, SupervisorError> {
        open_files::raise_limit();
        let name = if is_embedded { EMBEDDED_NAME } else { PROGRAM_NAME };
        let supervisor = Self::start_process(Path::new(OWN_PROGRAM), name, mounts)?;
        // Each secret has its own request, because requests are short.
        for secret in Secrets::known().all() {
            supervisor.request(|id| Request::Mask { id, secret: secret.clone() })?;
        }
        Ok(supervisor)
    }

    /// Starts the supervisor as `name`, with a thread that reads its notices, and waits until it has started. Then
    /// starts the simulated disks, unless `mounts` defers them. `mounts` is `None` for a run without such disks.
    fn start_process(
        executable: &Path,
        name: &str,
        mounts: Option<Mounts>,
    ) -> Result<Self, SupervisorError> {
        let disks =
            mounts.map(|_| UnixDatagram::pair()).transpose().map_err(SupervisorError::Start)?;
        let (socket, their_socket) = UnixStream::pair().map_err(SupervisorError::Start)?;
        socket.set_write_timeout(Some(WRITE_LIMIT)).map_err(SupervisorError::Start)?;
        let reader_socket = socket.try_clone().map_err(SupervisorError::Start)?;
        let (disks, their_disks) = disks.unzip();

        let mut inherited = vec![("socket-fd", their_socket.as_raw_fd())];
        inherited.extend(their_disks.as_ref().map(|socket| ("disks-fd", socket.as_raw_fd())));
        let process = exec(executable, name, &inherited).map_err(SupervisorError::Start)?;
        // Close the supervisor's ends here, so that a read notices when the supervisor is gone.
        drop((their_socket, their_disks));

        let shared = Arc::new(Shared::default());
        let reader_state = Arc::clone(&shared);
        std::thread::Builder::new()
            .name("guardian".to_owned())
            .spawn(move || reader_state.listen(reader_socket))
            .map_err(SupervisorError::Start)?;

        let supervisor = Self {
            socket,
            writing: Mutex::new(0),
            process: Mutex::new(Some(process)),
            disks,
            disks_pid: OnceLock::new(),
            has_last_command: AtomicBool::new(false),
            shared,
        };

        let started = |state: &mut SupervisorState| state.started.then_some(Ok(()));
        supervisor.shared.wait("no message from the supervisor", START_LIMIT, started)?;
        if mounts != Some(Mounts::Deferred) {
            let is_private = mounts == Some(Mounts::Private);
            supervisor.start_disks(is_private, None)?;
        }
        Ok(supervisor)
    }

    /// Starts the disk process, if the run needs one and has none. `user` is the user namespace of the nodes' network.
    pub(crate) fn start_disks(
        &self,
        is_private: bool,
        user: Option<BorrowedFd<'_>>,
    ) -> Result<(), SupervisorError> {
        if self.disks.is_some() && self.disks_pid.get().is_none() {
            let user =
                user.map(|fd| format!("/proc/{}/fd/{}", std::process::id(), fd.as_raw_fd()).into());
            let pid = self.request(|id| Request::Disks { id, is_private, user })?;
            self.disks_pid.get_or_init(|| pid);
        }
        Ok(())
    }
}

/// The flags of the hidden `harness guardian`.
#[derive(Clone, Copy, Debug, clap::Args)]
pub struct Args {
    /// The inherited socket to the harness
    #[arg(long)]
    pub socket_fd: i32,
    /// The inherited socket for commands to the disks, if the run has simulated disks
    #[arg(long)]
    pub disks_fd: Option<i32>,
}

/// Runs the supervisor process until it ends.
///
/// # Errors
/// A descriptor is not a socket, or a descendant of the supervisor could not be ended.
pub fn execute(args: Args) -> Result<Exit, Failure> {
    let fd = args.socket_fd;
    let refused = || Failure::usage(format!("descriptor {fd} in `--socket-fd` is not a socket"));
    if !is_socket(fd) {
        return Err(refused());
    }

    // SAFETY: the descriptor is open (checked above) and was inherited for this purpose. Nothing
    // else in this process uses it, because the process has only just started.
    let socket = UnixStream::from(unsafe { OwnedFd::from_raw_fd(fd) });
    let flags = nix::fcntl::FcntlArg::F_SETFD(nix::fcntl::FdFlag::FD_CLOEXEC);
    nix::fcntl::fcntl(&socket, flags).map_err(|_| refused())?;

    let disks = match args.disks_fd {
        None => None,
        Some(fd) if !is_socket(fd) => {
            let message = format!("descriptor {fd} in `--disks-fd` is not a socket");
            return Err(Failure::usage(message));
        }
        // SAFETY: as for `socket`: the descriptor is open, was inherited for this purpose, and is
        // used nowhere else.
        Some(fd) => Some(unsafe { OwnedFd::from_raw_fd(fd) }),
    };

    // An inherited socket would be open in every node and look like a connection between nodes. The call needs only
    // `/proc`, which `is_socket` has just read.
    let _ = mechanisms::netns::descriptors::close_on_exec();
    if process::serve(socket, disks) {
        Ok(Exit::Valid)
    } else {
        Err(Failure::environment("a process of the run could not be ended"))
    }
}

/// Returns whether a descriptor is a socket, and not one of the standard streams.
pub(crate) fn is_socket(fd: i32) -> bool {
    std::fs::metadata(format!("/proc/self/fd/{fd}"))
        .is_ok_and(|data| std::os::unix::fs::FileTypeExt::is_socket(&data.file_type()))
        && fd > 2
}

/// Runs `executable guardian` in a new session, with these descriptors inherited.
fn exec(executable: &Path, name: &str, inherited: &[(&str, RawFd)]) -> std::io::Result<Child> {
    let fds: Vec<RawFd> = inherited.iter().map(|(_, fd)| *fd).collect();
    let mut command = Command::new(executable);
    command
        .arg0(name)
        .arg("guardian")
        .args(inherited.iter().map(|(flag, fd)| format!("--{flag}={fd}")))
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null());

    let prepare = move || {
        nix::unistd::setsid()?;
        for fd in &fds {
            // SAFETY: a plain system call on an open descriptor: the parent keeps its sockets until
            // the spawn has returned. The call lets the descriptor survive the exec.
            if unsafe { libc::fcntl(*fd, libc::F_SETFD, 0) } < 0 {
                return Err(std::io::Error::last_os_error());
            }
        }
        Ok(())
    };

    // SAFETY: the closure runs between fork and exec and only makes async-signal-safe system calls.
    // It neither allocates memory nor takes a lock.
    unsafe { command.pre_exec(prepare) };
    command.spawn()
}

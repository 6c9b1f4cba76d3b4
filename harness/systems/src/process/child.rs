//! A child process with pipes, which a thread or a task can await up to a deadline.
//!
//! This is no child of Tokio, which installs a handler for SIGCHLD to reap dropped children. A run in a user's test must
//! not install one.
//!
//! Invariant: a child that has been reaped gets no signal, because its process ID may have been reused.

use super::program::Program;
use super::subreaper;
use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, ppoll};
use nix::sys::wait::waitpid;
use nix::unistd::Pid;
use std::io;
use std::os::fd::{AsFd, BorrowedFd, FromRawFd, OwnedFd, RawFd};
use std::process::{Child, ChildStderr, ChildStdout, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

/// How often a child is looked at if the kernel cannot report its exit, as before Linux 5.3.
const POLL_INTERVAL: Duration = Duration::from_millis(2);
/// The interval grows to this for a task, which may wait for a whole run.
const LONGEST_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A child process. Dropping it ends the process, without blocking.
pub struct ChildProcess {
    child: Child,
    /// Whether the child is a subreaper. It then exits with the status of its program, after all descendants have ended.
    is_subreaper: bool,
}

impl ChildProcess {
    /// Starts a command with the streams that the caller has set. Its descendants may outlive it.
    pub fn spawn(command: &mut Command) -> io::Result<Self> {
        Ok(Self { child: command.spawn()?, is_subreaper: false })
    }

    /// Starts a program with pipes as its outputs. `success` is as for [`Program::under_subreaper`].
    pub(crate) fn spawn_under_subreaper(
        program: &Program,
        stdin: Stdio,
        success: Option<RawFd>,
    ) -> io::Result<Self> {
        let mut command = program.under_subreaper(success);
        command.stdin(stdin).stdout(Stdio::piped()).stderr(Stdio::piped());
        Ok(Self { child: command.spawn()?, is_subreaper: true })
    }

    pub(super) fn take_stdout(&mut self) -> Option<ChildStdout> {
        self.child.stdout.take()
    }

    pub(super) fn take_stderr(&mut self) -> Option<ChildStderr> {
        self.child.stderr.take()
    }

    pub fn take_async_stdin(&mut self) -> io::Result<tokio::process::ChildStdin> {
        tokio::process::ChildStdin::from_std(self.child.stdin.take().ok_or_else(no_pipe)?)
    }

    pub fn take_async_stdout(&mut self) -> io::Result<tokio::process::ChildStdout> {
        tokio::process::ChildStdout::from_std(self.take_stdout().ok_or_else(no_pipe)?)
    }

    pub(crate) fn take_async_stderr(&mut self) -> io::Result<tokio::process::ChildStderr> {
        tokio::process::ChildStderr::from_std(self.take_stderr().ok_or_else(no_pipe)?)
    }

    pub(super) fn try_wait(&mut self) -> io::Result<Option<ExitStatus>> {
        self.child.try_wait()
    }

    pub(super) fn exit_watch(&self) -> ExitWatch {
        ExitWatch::new(&self.child)
    }

    /// Blocks until the process exits. After `limit`, ends it and returns `None`.
    pub(super) fn wait_or_end(mut self, limit: Duration) -> io::Result<Option<ExitStatus>> {
        let status = wait_within(&mut self.child, limit)?;
        self.end();
        Ok(status)
    }

    /// Waits until the process exits. The wait may be cancelled, for example by a timeout.
    pub async fn exited(&mut self) -> io::Result<ExitStatus> {
        if self.is_running() {
            self.exit_watch().notified().await;
        }
        // Poll as well, because `notified` returns at once if the kernel cannot report exits.
        let mut pause = POLL_INTERVAL;
        loop {
            if let Some(status) = self.try_wait()? {
                return Ok(status);
            }
            tokio::time::sleep(pause).await;
            pause = LONGEST_POLL_INTERVAL.min(2 * pause);
        }
    }

    /// Sends the signal that ends the process, and does not wait.
    pub fn start_ending(&mut self) {
        if !self.is_running() {
            return;
        }
        if self.is_subreaper {
            subreaper::end(self.child.id());
        } else {
            let _ = self.child.kill();
        }
    }

    /// Ends the process, and blocks until it is gone. A subreaper first ends its descendants, within a time limit.
    pub(super) fn end(mut self) {
        self.start_ending();
        let _ = self.child.wait();
    }

    fn is_running(&mut self) -> bool {
        matches!(self.try_wait(), Ok(None))
    }
}

impl Drop for ChildProcess {
    fn drop(&mut self) {
        self.start_ending();
        if self.is_running() {
            let pid = Pid::from_raw(self.child.id() as i32);
            let reap = move || while waitpid(pid, None) == Err(Errno::EINTR) {};
            // The wait must not hold up a runtime. Without a thread, the child stays a zombie until this process ends.
            let _ = std::thread::Builder::new().name("reaper".to_owned()).spawn(reap);
        }
    }
}

fn no_pipe() -> io::Error {
    io::Error::other("it has no pipes")
}

/// Like `ChildProcess::wait_or_end`, for a child that the caller has started by itself.
pub fn wait_or_kill(child: &mut Child, limit: Duration) -> io::Result<Option<ExitStatus>> {
    let status = wait_within(child, limit)?;
    if status.is_none() {
        // Errors are ignored, because the process may have ended by itself just now.
        let _ = child.kill();
        let _ = child.wait();
    }
    Ok(status)
}

/// Blocks until `child` exits. Returns `None` after `limit`.
fn wait_within(child: &mut Child, limit: Duration) -> io::Result<Option<ExitStatus>> {
    let deadline = Instant::now() + limit;
    let exit = ExitWatch::new(child);
    loop {
        if let Some(status) = child.try_wait()? {
            return Ok(Some(status));
        }
        let Some(left) = deadline.checked_duration_since(Instant::now()) else { return Ok(None) };
        exit.wait(left, &[]);
    }
}

/// Wakes a thread or a task when a child exits.
pub(super) struct ExitWatch(Option<OwnedFd>);

impl ExitWatch {
    fn new(child: &Child) -> Self {
        // SAFETY: the call takes no pointer.
        let descriptor = unsafe { libc::syscall(libc::SYS_pidfd_open, child.id(), 0) } as RawFd;
        // SAFETY: the descriptor is new, so nothing else owns it.
        Self((descriptor >= 0).then(|| unsafe { OwnedFd::from_raw_fd(descriptor) }))
    }

    /// Sleeps until the child has exited, one of `pipes` can be read, or `limit` has passed. It may return earlier.
    pub(super) fn wait(&self, limit: Duration, pipes: &[BorrowedFd<'_>]) {
        let Self(pidfd) = self;
        let limit = if pidfd.is_some() { limit } else { limit.min(POLL_INTERVAL) };
        let sources = pidfd.iter().map(AsFd::as_fd).chain(pipes.iter().map(AsFd::as_fd));
        let mut sources =
            Vec::from_iter(sources.map(|source| PollFd::new(source, PollFlags::POLLIN)));
        let _ = ppoll(&mut sources, Some(limit.into()), None);
    }

    /// Waits until the child has exited. Returns at once if the kernel cannot report that.
    #[allow(deprecated, reason = "sound for an `OwnedFd`, and older Tokio lacks the replacement")]
    async fn notified(self) {
        let Self(Some(pidfd)) = self else { return };
        if let Ok(pidfd) = AsyncFd::with_interest(pidfd, Interest::READABLE) {
            let _ = pidfd.readable().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::timeout;

    const PATIENCE: Duration = Duration::from_secs(60);

    #[tokio::test]
    async fn a_cancelled_wait_can_be_repeated() {
        let mut command = Command::new("/bin/sh");
        command.args(["-c", "read line; exit 3"]).stdin(Stdio::piped());
        let mut child = ChildProcess::spawn(&mut command).unwrap();
        assert!(
            timeout(Duration::from_millis(10), child.exited()).await.is_err(),
            "the shell still waits for its input"
        );

        drop(child.take_async_stdin());
        let status = timeout(PATIENCE, child.exited()).await.unwrap().unwrap();
        assert_eq!(status.code(), Some(3));
        assert_eq!(child.exited().await.unwrap(), status);
    }

    #[test]
    fn a_dropped_child_is_ended_and_reaped() {
        let process = ChildProcess::spawn(Command::new("sleep").arg("1000")).unwrap();
        let entry = format!("/proc/{}", process.child.id());
        drop(process);
        let deadline = Instant::now() + PATIENCE;
        while std::path::Path::new(&entry).exists() {
            assert!(Instant::now() < deadline, "{entry} is still there");
            std::thread::sleep(POLL_INTERVAL);
        }
    }
}

//! Calls a program of this machine, such as `docker`, and waits for it with a time limit.
//!
//! The commands of a system's file run under a subreaper instead (`described`), because they may leave processes behind.

use nix::poll::{PollFd, PollFlags, ppoll};
use std::io::{self, Read, Write};
use std::os::fd::{AsFd, BorrowedFd, FromRawFd, OwnedFd, RawFd};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::mpsc;
use std::time::{Duration, Instant};

/// How often a child is looked at if the kernel cannot report its exit, as before Linux 5.3.
const POLL_INTERVAL: Duration = Duration::from_millis(2);
/// How long the output may stay open after the program has ended.
const OUTPUT_LIMIT: Duration = Duration::from_secs(5);
/// How much of each output is read, in bytes.
const OUTPUT_LIMIT_BYTES: u64 = 64 << 20;

/// How a program ended, and what it printed.
pub struct CallOutput {
    pub status: ExitStatus,
    pub stdout: String,
    pub(crate) stderr: String,
}

/// Runs a command without input, and collects its output. After `limit`, the error is [`io::ErrorKind::TimedOut`].
pub fn capture(command: &mut Command, limit: Duration) -> io::Result<CallOutput> {
    run(command.stdout(Stdio::piped()).stderr(Stdio::piped()), limit)
}

/// Like [`capture`], but collects only the streams that the caller has set to pipes.
pub fn run(command: &mut Command, limit: Duration) -> io::Result<CallOutput> {
    run_with_input(command, None, limit)
}

/// Like [`capture`], but the command reads `input`.
pub(crate) fn feed(
    command: &mut Command,
    input: Vec<u8>,
    limit: Duration,
) -> io::Result<CallOutput> {
    run_with_input(command.stdout(Stdio::piped()).stderr(Stdio::piped()), Some(input), limit)
}

/// Like [`run`], but the command reads `input`.
pub(crate) fn run_with_input(
    command: &mut Command,
    input: Option<Vec<u8>>,
    limit: Duration,
) -> io::Result<CallOutput> {
    let stdin = match input {
        Some(input) => {
            let (reader, mut writer) = io::pipe()?;
            std::thread::Builder::new()
                .name("input".to_owned())
                .spawn(move || writer.write_all(&input))?;
            reader.into()
        }
        None => Stdio::null(),
    };
    let child = command.stdin(stdin).spawn();
    // The writer learns that the program has ended only if no reader is left here.
    command.stdin(Stdio::null());
    let mut child = child?;
    let stdout = read(child.stdout.take());
    let stderr = read(child.stderr.take());
    let late =
        || io::Error::new(io::ErrorKind::TimedOut, format!("no answer in {} s", limit.as_secs()));
    let status = wait_or_kill(&mut child, limit)?.ok_or_else(late)?;
    let stdout = stdout.recv_timeout(OUTPUT_LIMIT);
    let stdout = stdout.map_err(|_| io::Error::other("its output does not end"))?;
    let stderr = stderr.recv_timeout(OUTPUT_LIMIT).unwrap_or_default();
    Ok(CallOutput { status, stdout, stderr })
}

/// Waits until `child` exits. After `limit`, kills it and returns `None`.
pub(crate) fn wait_or_kill(child: &mut Child, limit: Duration) -> io::Result<Option<ExitStatus>> {
    let end = Instant::now() + limit;
    let exit = ExitWatch::new(child);
    loop {
        if let Some(status) = child.try_wait()? {
            return Ok(Some(status));
        }
        let Some(left) = end.checked_duration_since(Instant::now()) else { break };
        exit.wait(left, &[]);
    }
    // Errors are ignored, because the process may have ended by itself just now.
    let _ = child.kill();
    let _ = child.wait();
    Ok(None)
}

/// Wakes a thread when a child exits.
pub(super) struct ExitWatch(Option<OwnedFd>);

impl ExitWatch {
    pub(super) fn new(child: &Child) -> Self {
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
}

/// Reads a pipe to its end on a thread of its own.
fn read(pipe: Option<impl Read + Send + 'static>) -> mpsc::Receiver<String> {
    let (sender, text) = mpsc::channel();
    // Without a thread, the receiver reports an error at once.
    let _ = std::thread::Builder::new().name("output".to_owned()).spawn(move || {
        let mut bytes = Vec::new();
        let _ = pipe.map(|pipe| pipe.take(OUTPUT_LIMIT_BYTES).read_to_end(&mut bytes));
        let _ = sender.send(String::from_utf8_lossy(&bytes).into_owned());
    });
    text
}

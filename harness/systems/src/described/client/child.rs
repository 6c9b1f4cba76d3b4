//! The process of a client or a probe: its pipes, its output, and how it ends.

use super::protocol::{LINE_LIMIT_BYTES, quoted};
use crate::ClientNotes;
use crate::process::{ChildProcess, OutputTail, Program};
use nix::errno::Errno;
use parking_lot::Mutex;
use records::values::exit_status::ExitStatus;
use std::os::fd::{AsFd, AsRawFd};
use std::os::unix::process::ExitStatusExt;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::process::{ChildStderr, ChildStdin, ChildStdout};
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout, timeout_at};

/// How long to wait for the exit status of a process that has closed its pipe.
const END_LIMIT: Duration = Duration::from_secs(1);
/// How many trailing bytes of standard error to keep.
const STDERR_LIMIT_BYTES: usize = 2048;
/// How many of the last lines on standard error are reported.
const STDERR_LINES: usize = 5;

/// What the process wrote in answer to a request.
pub(in crate::described) enum Reply {
    /// A line, without its newline.
    Line(String),
    /// The beginning of a line that is too long.
    TooLong(String),
    /// The process closed the pipe. The text is its output after the last newline.
    End(String),
}

/// What the process wrote without a request.
pub(super) enum UnsolicitedOutput {
    Line(String),
    End,
}

/// A running client process. Dropping it ends the process and all its descendants.
pub(in crate::described) struct Process {
    child: ChildProcess,
    /// `None` if the process gets no input.
    stdin: Option<ChildStdin>,
    /// Whether the last request was written to its end.
    has_whole_request: bool,
    stdout: ChildStdout,
    /// Output that was read but not processed yet.
    read: Vec<u8>,
    pub(super) started: Instant,
    /// The tail of the process's standard error.
    stderr_tail: Arc<Mutex<OutputTail>>,
    /// The task that reads standard error. It ends when the pipe is closed.
    stderr_task: JoinHandle<()>,
}

impl Process {
    /// Starts a process with `init` as its first line. Without `init`, its input is empty.
    pub(in crate::described) fn start(
        program: &Program,
        init: Option<&str>,
        notes: &Arc<dyn ClientNotes>,
    ) -> std::io::Result<Self> {
        let mut child = ChildProcess::spawn_under_subreaper(program, Stdio::piped(), None)?;
        let stdin = child.take_async_stdin()?;
        let stdout = child.take_async_stdout()?;
        let stderr = child.take_async_stderr()?;

        let stderr_tail = Arc::new(Mutex::new(OutputTail::new(STDERR_LIMIT_BYTES)));
        let stderr_task =
            tokio::spawn(read_stderr(stderr, Arc::clone(&stderr_tail), Arc::clone(notes)));

        let mut process = Self {
            child,
            stdin: None,
            has_whole_request: true,
            stdout,
            read: Vec::new(),
            started: Instant::now(),
            stderr_tail,
            stderr_task,
        };

        let Some(init) = init else { return Ok(process) };
        // The pipe is still empty, so this write does not block.
        let line = format!("{init}\n");
        let written = nix::unistd::write(stdin.as_fd(), line.as_bytes());
        process.stdin = Some(stdin);
        match written {
            Ok(count) if count == line.len() => Ok(process),
            // The process has already ended. The first operation will report that.
            Err(Errno::EPIPE) => Ok(process),
            Ok(_) => Err(std::io::Error::other("its first line does not fit into a pipe")),
            Err(errno) => Err(errno.into()),
        }
    }

    /// Writes a request.
    pub(super) async fn send(&mut self, request: &str) {
        let Some(stdin) = &mut self.stdin else { return };
        self.has_whole_request = false;
        // A write error means that the process has closed the pipe. Reading then reports its end.
        let _ = stdin.write_all(format!("{request}\n").as_bytes()).await;
        self.has_whole_request = true;
    }

    /// Returns false if [`Self::send`] was cancelled, so that the process may have got a part of a line.
    pub(super) fn has_whole_request(&self) -> bool {
        self.has_whole_request
    }

    /// Waits for a line. No output is lost if the wait is cancelled.
    pub(in crate::described) async fn next_line(&mut self) -> Reply {
        loop {
            if let Some(line) = self.take_line() {
                return Reply::Line(line);
            }
            if self.read.len() > LINE_LIMIT_BYTES {
                return Reply::TooLong(text(&self.read));
            }
            match self.stdout.read_buf(&mut self.read).await {
                Ok(0) | Err(_) => return Reply::End(text(&self.read)),
                Ok(_) => {}
            }
        }
    }

    fn take_line(&mut self) -> Option<String> {
        // A long line is searched again after each read, and `contains` is much faster than `position`.
        if !self.read.contains(&b'\n') {
            return None;
        }
        let end = self.read.iter().position(|byte| *byte == b'\n')?;
        let line: Vec<u8> = self.read.drain(..=end).take(end).collect();
        Some(text(&line))
    }

    /// Returns a complete line or the end of the stream, if the process has written that much.
    pub(super) fn whole_output(&mut self) -> Option<UnsolicitedOutput> {
        let mut buffer = [0; 4096];
        loop {
            if let Some(line) = self.take_line() {
                return Some(UnsolicitedOutput::Line(line));
            }
            if self.read.len() > LINE_LIMIT_BYTES {
                return Some(UnsolicitedOutput::Line(text(&self.read)));
            }
            // This read does not block, because the runtime makes its pipes non-blocking.
            match nix::unistd::read(self.stdout.as_fd(), &mut buffer) {
                Ok(0) => return Some(UnsolicitedOutput::End),
                Ok(count) => self.read.extend_from_slice(&buffer[..count]),
                Err(_) => return None,
            }
        }
    }

    /// Like [`Self::whole_output`], but the beginning of a line counts as a line.
    pub(super) fn unsolicited_output(&mut self) -> Option<UnsolicitedOutput> {
        match self.whole_output() {
            None | Some(UnsolicitedOutput::End) if !self.read.is_empty() => {
                Some(UnsolicitedOutput::Line(text(&self.read)))
            }
            output => output,
        }
    }

    /// Returns whether the process has read everything that was written to it.
    pub(super) fn has_read(&self) -> bool {
        let Some(stdin) = &self.stdin else { return true };
        let mut unread: libc::c_int = 0;
        // SAFETY: the descriptor is open as long as `stdin` is, and the kernel writes one integer
        // to `unread`, which has that type.
        let asked = unsafe { libc::ioctl(stdin.as_fd().as_raw_fd(), libc::FIONREAD, &mut unread) };
        asked == 0 && unread == 0
    }

    pub(super) async fn describe(&mut self, unsolicited_output: UnsolicitedOutput) -> String {
        match unsolicited_output {
            UnsolicitedOutput::Line(line) => format!("wrote {}", quoted(&line)),
            UnsolicitedOutput::End => self.describe_end().await,
        }
    }

    /// Describes how a process ended that has closed its standard output.
    pub(super) async fn describe_end(&mut self) -> String {
        let (_, how) = self.end(Instant::now() + END_LIMIT).await;
        how
    }

    /// Waits for the process to end, and returns whether it succeeded and how it ended.
    pub(in crate::described) async fn end(&mut self, deadline: Instant) -> (bool, String) {
        let Ok(Ok(status)) = timeout_at(deadline, self.child.exited()).await else {
            // This is called after the end of the output, which is then all that is known.
            return (false, "closed its standard output".to_owned());
        };
        let how = match status.signal() {
            Some(signal) => format!("was ended by {}", ExitStatus::Signal(signal)),
            None => format!("ended with exit code {}", status.code().unwrap_or_default()),
        };
        (status.success(), how)
    }

    /// Returns the last lines that the process wrote to standard error, oldest first. Waits up to
    /// `wait` for the rest of the output: until the pipe is closed if the process has ended, and
    /// for the full time otherwise.
    pub(in crate::described) async fn last_stderr_lines(&mut self, wait: Duration) -> Vec<String> {
        let _ = timeout(wait, &mut self.stderr_task).await;
        self.stderr_lines()
    }

    /// Like [`Self::last_stderr_lines`], without waiting.
    pub(super) fn stderr_lines(&self) -> Vec<String> {
        let stderr_tail = text(self.stderr_tail.lock().bytes());
        let lines: Vec<&str> = stderr_tail.lines().filter(|line| !line.trim().is_empty()).collect();
        lines[lines.len().saturating_sub(STDERR_LINES)..]
            .iter()
            .map(|line| (*line).to_owned())
            .collect()
    }
}

/// Records what a client writes to standard error until the pipe is closed.
async fn read_stderr(
    mut stderr: ChildStderr,
    stderr_tail: Arc<Mutex<OutputTail>>,
    notes: Arc<dyn ClientNotes>,
) {
    let mut buffer = [0; 4096];
    while let Ok(count) = stderr.read(&mut buffer).await {
        if count == 0 {
            return;
        }
        notes.log_output(&buffer[..count]);
        stderr_tail.lock().push(&buffer[..count]);
    }
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

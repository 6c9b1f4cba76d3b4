//! The process of a model, which answers each line with one line.
//!
//! Every exchange ends by its deadline, and needs bounded memory. The process ends when the [`ModelProcess`] is dropped.
//! When the harness ends, a bound process is killed, and any other finds its input closed. Errors continue the sentence "the model …".

use super::program::QUOTE_LIMIT;
use nix::errno::Errno;
use nix::fcntl::{FcntlArg, OFlag, fcntl};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use std::borrow::Cow;
use std::io::{self, Read, Write};
use std::os::fd::AsFd;
use std::path::PathBuf;
use std::process::{Child, ChildStderr, ChildStdin, ChildStdout, Command, Stdio};
use std::sync::mpsc;
use std::time::{Duration, Instant};

/// How long the model may take for its first line, which may include a compilation, and for each answer.
const ANSWER_LIMIT: Duration = Duration::from_secs(30);
/// The maximum length of a line, in bytes.
const LINE_LIMIT_BYTES: usize = 16 << 20;
/// How much of the end of the standard error is kept, in bytes.
const STDERR_LIMIT_BYTES: usize = 4 << 10;
/// The size of a pipe, in bytes.
const BUFFER_BYTES: usize = 64 << 10;

/// Prepares a program so that it ends, with all its descendants, when the thread that spawns it ends.
pub(super) type Bind = fn(PathBuf) -> Command;

/// How the output of a model is shown. Only the caller knows the user's secrets and terminal.
#[derive(Clone, Copy, Debug)]
pub struct ModelOutput {
    /// Hides secrets.
    pub masked: fn(&str) -> String,
    /// Removes the escape sequences of a terminal.
    pub without_colours: fn(&str) -> Cow<'_, str>,
    /// Makes a line printable, in at most this many characters.
    pub label: fn(&str, usize) -> String,
    /// Takes each line of the standard error.
    pub log: fn(&str),
}

pub(super) struct ModelProcess {
    child: Child,
    /// Keeps the thread alive to which the process is bound. `None` if it is not bound.
    owner: Option<mpsc::Sender<()>>,
    stdin: ChildStdin,
    stdout: ChildStdout,
    /// `None` once it is closed.
    stderr: Option<ChildStderr>,
    stderr_tail: Vec<u8>,
    buffer: Vec<u8>,
    limit: Duration,
    output: ModelOutput,
}

impl ModelProcess {
    /// Starts a program, and returns it with its first line.
    pub(super) fn start(
        program: PathBuf,
        bind: Option<Bind>,
        output: ModelOutput,
    ) -> Result<(Self, String), String> {
        let mut process = Self::spawn(program, bind, output).map_err(|error| {
            format!("cannot be started: {error}; a script needs a first line with `#!` and its interpreter")
        })?;
        let first_line = process.exchange(&[])?;
        Ok((process, first_line))
    }

    /// Spawns the program from a thread of its own, which lives until `owner` is dropped. A bound program ends with
    /// that thread.
    fn spawn(program: PathBuf, bind: Option<Bind>, output: ModelOutput) -> io::Result<Self> {
        let (owner, dropped) = mpsc::channel::<()>();
        let (report, spawned) = mpsc::channel();
        std::thread::Builder::new().name("model".to_owned()).spawn(move || {
            let mut command = bind.unwrap_or(Command::new)(program);
            command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
            let _ = report.send(command.spawn());
            drop(command);
            // Nothing is ever sent, so this returns when `owner` is dropped.
            let _ = dropped.recv();
        })?;

        let mut child = spawned.recv().map_err(io::Error::other)??;
        let pipes = child.stdin.take().zip(child.stdout.take());
        let (stdin, stdout) = pipes.ok_or(io::ErrorKind::BrokenPipe)?;
        fcntl(&stdin, FcntlArg::F_SETFL(OFlag::O_NONBLOCK))?;
        Ok(Self {
            stderr: child.stderr.take(),
            child,
            owner: bind.map(|_| owner),
            stdin,
            stdout,
            stderr_tail: Vec::new(),
            buffer: vec![0; BUFFER_BYTES],
            limit: ANSWER_LIMIT,
            output,
        })
    }

    /// Sends a line, and returns the answer.
    pub(super) fn ask(&mut self, request: &str) -> Result<String, String> {
        self.exchange([request, "\n"].concat().as_bytes())
    }

    /// Like [`Self::send_and_receive`], but an error quotes the last line of the standard error.
    fn exchange(&mut self, request: &[u8]) -> Result<String, String> {
        self.send_and_receive(request).map_err(|why| {
            let ModelOutput { masked, without_colours, label, .. } = self.output;
            let printed = String::from_utf8_lossy(&self.stderr_tail);
            let printed = masked(&without_colours(&printed));
            match printed.lines().map(str::trim).rfind(|line| !line.is_empty()) {
                Some(line) => format!(
                    "{why}, and said last `{}` (`--verbose` shows all)",
                    label(line, QUOTE_LIMIT)
                ),
                None => why,
            }
        })
    }

    /// Writes `request`, and reads one line. Writes and reads alternate, so that a full pipe blocks neither side.
    fn send_and_receive(&mut self, mut request: &[u8]) -> Result<String, String> {
        let deadline = Instant::now() + self.limit;
        let mut line = Vec::new();
        loop {
            if !request.is_empty() {
                request = match self.stdin.write(request) {
                    Ok(count) => &request[count..],
                    // The program has closed its input. Stop writing, and read on to learn what happened.
                    Err(error) if error.kind() == io::ErrorKind::BrokenPipe => &[],
                    // The pipe does not block, so try again after the wait.
                    Err(_) => request,
                };
            }

            let is_writing = !request.is_empty();
            let has_output = self.await_output(is_writing, deadline)?;
            if !has_output {
                continue;
            }

            let count = self.stdout.read(&mut self.buffer).map_err(unreadable)?;
            let part = &self.buffer[..count];
            line.extend_from_slice(part);
            if count == 0 {
                return Err(self.describe_end(deadline));
            } else if line.len() > LINE_LIMIT_BYTES {
                let limit = LINE_LIMIT_BYTES >> 20;
                return Err(format!(
                    "wrote more than {limit} MiB in one line, so its states may grow without bound"
                ));
            } else if part.contains(&b'\n') {
                return single_line(line, request.is_empty(), self.output);
            }
        }
    }

    /// Waits for any of the pipes, and reads the standard error. Returns whether the standard output can be read.
    ///
    /// Fails once the deadline has passed without output.
    fn await_output(&mut self, is_writing: bool, deadline: Instant) -> Result<bool, String> {
        let left = deadline.saturating_duration_since(Instant::now());
        let mut pipes = vec![PollFd::new(self.stdout.as_fd(), PollFlags::POLLIN)];
        if let Some(stderr) = &self.stderr {
            pipes.push(PollFd::new(stderr.as_fd(), PollFlags::POLLIN));
        }
        if is_writing {
            pipes.push(PollFd::new(self.stdin.as_fd(), PollFlags::POLLOUT));
        }

        match poll(&mut pipes, PollTimeout::try_from(left).unwrap_or(PollTimeout::MAX)) {
            Ok(_) | Err(Errno::EINTR) => {}
            Err(error) => return Err(unreadable(error.into())),
        }

        // The standard output is first in `pipes`. The standard error is second, while it is open.
        let is_ready = |place: usize| pipes[place].any() == Some(true);
        let has_output = is_ready(0);
        let has_errors = self.stderr.is_some() && is_ready(1);
        if has_errors {
            self.read_stderr();
        }

        if left.is_zero() && !has_output {
            return Err(format!(
                "wrote no whole line within {} s (it must flush each line)",
                self.limit.as_secs()
            ));
        }
        Ok(has_output)
    }

    fn read_stderr(&mut self) {
        let count = self.stderr.as_mut().and_then(|pipe| pipe.read(&mut self.buffer).ok());
        let part = &self.buffer[..count.unwrap_or(0)];
        if part.is_empty() {
            self.stderr = None;
        }
        for line in String::from_utf8_lossy(part).lines() {
            (self.output.log)(line);
        }
        self.stderr_tail.extend_from_slice(part);
        self.stderr_tail.drain(..self.stderr_tail.len().saturating_sub(STDERR_LIMIT_BYTES));
    }

    /// Says how the process has ended, after it has closed its standard output.
    fn describe_end(&mut self, deadline: Instant) -> String {
        const POLL_MS: u8 = 2;
        while Instant::now() < deadline {
            let pipe =
                self.stderr.as_ref().map(|pipe| PollFd::new(pipe.as_fd(), PollFlags::POLLIN));
            // Once the standard error is closed, the poll only sleeps.
            let is_stderr_ready = poll(&mut Vec::from_iter(pipe), POLL_MS) == Ok(1);
            if is_stderr_ready {
                self.read_stderr();
            } else if let (None, Ok(Some(status))) = (&self.stderr, self.child.try_wait()) {
                return format!("ended ({status})");
            }
        }
        "closed its standard output".to_owned()
    }
}

fn unreadable(error: io::Error) -> String {
    format!("cannot be read: {error}")
}

/// Returns `bytes` if they are one line that came after the whole request.
fn single_line(
    bytes: Vec<u8>,
    is_request_sent: bool,
    output: ModelOutput,
) -> Result<String, String> {
    let ModelOutput { masked, label, .. } = output;
    let text = String::from_utf8(bytes).map_err(|_| "wrote a line that is not UTF-8")?;
    let (line, rest) = text.split_once('\n').unwrap_or((&text, ""));
    if is_request_sent && rest.is_empty() {
        // A line that is no answer will be quoted in an error, so it is masked. An answer is not,
        // because masking could change the states in it.
        let is_answer = text.starts_with("[[") || history::parse_value(&text).is_ok();
        return Ok(if is_answer { text } else { masked(&text) });
    }
    let line = label(&masked(line), QUOTE_LIMIT);
    Err(format!(
        "wrote more lines than it was asked for, first `{line}` (other output belongs on standard error)"
    ))
}

impl Drop for ModelProcess {
    fn drop(&mut self) {
        // A bound child is a subreaper, which kills the program and then exits within its own limit.
        if self.owner.take().is_none() {
            let _ = self.child.kill();
        }
        let _ = self.child.wait();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a shell that reads its commands from the requests.
    fn shell() -> ModelProcess {
        let output = ModelOutput {
            masked: str::to_owned,
            without_colours: |text| text.into(),
            label: |text, _| text.to_owned(),
            log: |_| {},
        };
        ModelProcess::spawn("/bin/sh".into(), None, output).unwrap()
    }

    #[test]
    fn a_silent_model_is_given_up_and_ended() {
        let mut process = shell();
        let pid = process.ask("echo $$").unwrap();
        process.limit = Duration::from_millis(50);
        assert!(process.ask("exec sleep 1000").unwrap_err().contains("no whole line"));
        drop(process);
        let pid = nix::unistd::Pid::from_raw(pid.trim().parse().unwrap());
        assert_eq!(nix::sys::signal::kill(pid, None), Err(Errno::ESRCH));
    }

    #[test]
    fn output_is_bounded_and_the_end_is_quoted() {
        for (command, expected) in [
            ("exec cat /dev/zero", "more than 16 MiB"),
            ("printf 'a\\nb\\n'", "more lines than it was asked for, first `a`"),
            ("seq 100000 >&2; exit 3", "ended (exit status: 3), and said last `100000`"),
        ] {
            let why = shell().ask(command).unwrap_err();
            assert!(why.contains(expected), "{why}");
        }
    }
}

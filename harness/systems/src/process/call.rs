//! Calls a program of this machine, such as `docker`, and waits for it with a time limit.
//!
//! The commands of a system's file run under a subreaper instead (`commands`), because they may leave processes behind.

pub use super::child::wait_or_kill;

use super::child::ChildProcess;
use std::io::{self, Read, Write};
use std::process::{Command, ExitStatus, Stdio};
use std::sync::mpsc;
use std::time::Duration;

/// How long the output may stay open after the program has ended.
const OUTPUT_LIMIT: Duration = Duration::from_secs(5);
/// How much of each output is read, in bytes.
const OUTPUT_LIMIT_BYTES: u64 = 64 << 20;

/// How a program ended, and what it printed.
pub struct CallOutput {
    pub status: ExitStatus,
    pub stdout: String,
    pub stderr: String,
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
pub fn feed(command: &mut Command, input: Vec<u8>, limit: Duration) -> io::Result<CallOutput> {
    run_with_input(command.stdout(Stdio::piped()).stderr(Stdio::piped()), Some(input), limit)
}

/// Like [`run`], but the command reads `input`.
pub fn run_with_input(
    command: &mut Command,
    input: Option<Vec<u8>>,
    limit: Duration,
) -> io::Result<CallOutput> {
    let stdin = match input {
        Some(input) => {
            let (reader, mut writer) = io::pipe()?;
            // A thread writes the input, because a write to a full pipe would block beyond the time limit.
            std::thread::Builder::new()
                .name("input".to_owned())
                .spawn(move || writer.write_all(&input))?;
            reader.into()
        }
        None => Stdio::null(),
    };

    let child = ChildProcess::spawn(command.stdin(stdin));
    // `command` still holds the pipe's reading end. Drop it, or the writer could block after the program has ended.
    command.stdin(Stdio::null());
    let mut child = child?;

    let stdout = read(child.take_stdout());
    let stderr = read(child.take_stderr());
    let late =
        || io::Error::new(io::ErrorKind::TimedOut, format!("no answer in {} s", limit.as_secs()));
    let status = child.wait_or_end(limit)?.ok_or_else(late)?;

    let stdout = stdout.recv_timeout(OUTPUT_LIMIT);
    let stdout = stdout.map_err(|_| io::Error::other("its output does not end"))?;
    let stderr = stderr.recv_timeout(OUTPUT_LIMIT).unwrap_or_default();
    Ok(CallOutput { status, stdout, stderr })
}

/// Reads a pipe to its end on a thread of its own.
fn read(pipe: Option<impl Read + Send + 'static>) -> mpsc::Receiver<String> {
    let (sender, text) = mpsc::channel();
    // Without a thread, the receiver reports an error at once.
    let _ = std::thread::Builder::new().name("output".to_owned()).spawn(move || {
        let mut bytes = Vec::new();
        let _ = pipe.map(|pipe| pipe.take(OUTPUT_LIMIT_BYTES).read_to_end(&mut bytes));
        let _ = sender.send(String::from_utf8_lossy_owned(bytes));
    });
    text
}

//! The node's program: an unmodified Maelstrom binary with pipes as standard input and output.
//!
//! The program is in the same process group as the bridge, so kills and pauses affect both. The
//! program and the bridge share their standard error, which is the log file: nothing is lost, and
//! nothing has to read it. Its standard output is read continuously.

use super::router::Router;
use crate::maelstrom::line::LineSplitter;
use records::values::exit::Failure;
use std::path::Path;
use std::process::{Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::time::Duration;
use systems::process::{ChildProcess, end_with_thread};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::process::{ChildStdin, ChildStdout};
use tokio::time::timeout;

/// How long the program may take to end after SIGTERM, and again after SIGKILL.
const END_LIMIT: Duration = Duration::from_secs(1);
/// Size of the read buffer, in bytes.
const READ_BYTES: usize = 64 * 1024;

/// A running program.
pub(super) struct Program {
    pub(super) process: Process,
    pub(super) input: ChildStdin,
    pub(super) output: ChildStdout,
}

impl Program {
    /// Starts the program in `folder`. Must be called on a thread that lives as long as this
    /// process, because the program is killed when that thread ends.
    ///
    /// # Errors
    /// The program cannot be started.
    pub(super) fn start(
        program: &Path,
        arguments: &[String],
        folder: &Path,
    ) -> Result<Self, Failure> {
        let mut command = Command::new(program);
        command.args(arguments).current_dir(folder);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::inherit());
        let unstarted = |why: std::io::Error| {
            Failure::environment(format!("the node's program cannot be started: {why}"))
                .hint(format!("it is {}", program.display()))
        };
        let mut child = ChildProcess::spawn(end_with_thread(&mut command)).map_err(unstarted)?;
        let input = child.take_async_stdin().map_err(unstarted)?;
        let output = child.take_async_stdout().map_err(unstarted)?;
        Ok(Self { process: Process(child), input, output })
    }
}

/// The process of a program.
pub(super) struct Process(ChildProcess);

impl Process {
    /// Waits until the program ends by itself, and returns how it ended.
    pub(super) async fn ended(&mut self) -> String {
        match self.0.exited().await {
            Ok(status) => describe_end(status),
            Err(error) => error.to_string(),
        }
    }

    /// Waits briefly for a process that was told to stop, and then kills it.
    pub(super) async fn end(mut self) {
        if timeout(END_LIMIT, self.0.exited()).await.is_err() {
            self.0.start_ending();
            let _ = timeout(END_LIMIT, self.0.exited()).await;
        }
    }
}

/// Describes how the program ended: `exit code 3`, or the name of a signal.
fn describe_end(status: ExitStatus) -> String {
    use records::values::exit_status::ExitStatus::{Code, Signal};
    use std::os::unix::process::ExitStatusExt;
    let how = status.code().map(Code).or(status.signal().map(Signal));
    how.map_or_else(|| status.to_string(), |how| how.to_string())
}

/// Writes queued messages to the program until it closes its input.
pub(super) async fn write(router: Arc<Router>, mut input: impl AsyncWrite + Unpin) {
    let queue = router.to_node();
    loop {
        let mut line = queue.take().await;
        line.push(b'\n');
        // This has no timeout: the program may read as slowly as it likes, because the queue is
        // bounded.
        if input.write_all(&line).await.is_err() {
            router.log().write_line("the node takes no more input");
            return;
        }
    }
}

/// Reads the program's output until its end. Returns the last line if it has no newline.
pub(super) async fn read(
    router: Arc<Router>,
    mut output: impl AsyncRead + Unpin,
) -> Option<Vec<u8>> {
    let mut splitter = LineSplitter::default();
    let mut buffer = vec![0; READ_BYTES];
    while let Ok(count @ 1..) = output.read(&mut buffer).await {
        for piece in splitter.push(&buffer[..count]) {
            router.handle_node(&piece);
        }
    }
    splitter.rest()
}

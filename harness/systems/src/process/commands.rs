//! Runs the commands of a system's file that do not start a node. Each runs under a subreaper, and blocks its caller.

use super::child::ChildProcess;
use super::output::{CommandOutput, Ending, OUTPUT_LIMIT_BYTES, OutputTail, with_quote};
use super::program::Program;
use std::cell::{Cell, RefCell};
use std::io::Read;
use std::os::fd::{AsFd, AsRawFd, RawFd};
use std::os::unix::net::UnixStream;
use std::process::{ExitStatus, Stdio};
use std::sync::mpsc::{self, RecvTimeoutError, TryRecvError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// The least time between two reads of a command's output. This slows a flood down.
const READ_PAUSE: Duration = Duration::from_millis(5);
/// How long a silent command is left alone before the caller is asked whether to end it.
const CANCEL_INTERVAL: Duration = Duration::from_millis(25);

/// Runs a command and returns its standard output.
///
/// # Errors
/// The command cannot be started, takes longer than `limit`, prints too much, or fails. The message
/// continues a sentence that starts with the command's name, and quotes the command's standard error.
pub fn run(program: &Program, limit: Duration) -> Result<String, String> {
    let deadline = Instant::now() + limit;
    let is_too_long = |output: &CommandOutput| output.stdout.dropped > 0;
    let output =
        capture(program, None, &|output| is_too_long(output) || Instant::now() >= deadline);
    let why = match &output.ending {
        _ if is_too_long(&output) => format!("printed more than {OUTPUT_LIMIT_BYTES} bytes"),
        Ending::Exited(status) if status.success() => return Ok(output.stdout.text()),
        Ending::Cancelled => format!("did not end within {} s", limit.as_secs_f64()),
        ending => ending.to_string(),
    };
    Err(with_quote(why, &output.stderr.text()))
}

/// Runs a command until it ends or `is_over` returns true, and keeps the end of its output.
pub(crate) fn run_until(program: &Program, is_over: &dyn Fn() -> bool) -> CommandOutput {
    capture(program, None, &|_| is_over())
}

/// Like [`run_until`], and passes all output to `log` as it arrives: in whole lines, unless a line is very long.
pub(crate) fn run_logged(
    program: &Program,
    is_over: &dyn Fn() -> bool,
    log: &dyn Fn(&[u8]),
) -> CommandOutput {
    let stdout = RefCell::new(LineLogger::default());
    let stderr = RefCell::new(LineLogger::default());
    let pass_on = |output: &CommandOutput, has_ended: bool| {
        stdout.borrow_mut().pass_on(&output.stdout, has_ended, log);
        stderr.borrow_mut().pass_on(&output.stderr, has_ended, log);
    };
    // `capture` calls the closure after each read of the output, and ends the command if it returns true.
    let output = capture(program, None, &|output| {
        pass_on(output, false);
        is_over()
    });
    pass_on(&output, true);
    output
}

/// Holds back the unfinished line of an output stream.
#[derive(Default)]
struct LineLogger {
    /// How many bytes of the stream were taken so far.
    taken_bytes: usize,
    /// The bytes that were taken, but not logged yet.
    pending: Vec<u8>,
}

impl LineLogger {
    /// Takes the new bytes from the `tail` of the stream, and logs the whole lines. Also logs the unfinished line if it
    /// is very long, or the stream has ended.
    fn pass_on(&mut self, tail: &OutputTail, has_ended: bool, log: &dyn Fn(&[u8])) {
        // This runs after every read, and a tail holds a whole read, so nothing is missed.
        let first_new = self.taken_bytes.saturating_sub(tail.dropped);
        self.pending.extend_from_slice(&tail.bytes()[first_new..]);
        self.taken_bytes = tail.dropped + tail.bytes().len();
        let last_newline = self.pending.iter().rposition(|byte| *byte == b'\n');
        let end_of_lines = last_newline.map_or(0, |at| at + 1);
        let is_rest_too_long = self.pending.len() - end_of_lines > OUTPUT_LIMIT_BYTES;
        let count = if has_ended || is_rest_too_long { self.pending.len() } else { end_of_lines };
        if count > 0 {
            log(self.pending.drain(..count).as_slice());
        }
    }
}

/// The processes that a command has left in the background. Dropping it kills them, and waits for that.
#[derive(Debug)]
pub struct Background(Option<(mpsc::Sender<()>, JoinHandle<()>)>);

impl Drop for Background {
    fn drop(&mut self) {
        if let Some((wanted, thread)) = self.0.take() {
            drop(wanted);
            let _ = thread.join();
        }
    }
}

/// Like [`run_until`], for a command that may leave processes behind if it succeeds. A thread of its own keeps the
/// subreaper alive, and discards what they print. Returns `None` if the command was ended.
pub(crate) fn run_lasting(
    program: Program,
    is_over: &dyn Fn() -> bool,
) -> std::io::Result<Option<(CommandOutput, Background)>> {
    // The subreaper writes a byte to `theirs` when the command has succeeded.
    let (ours, theirs) = UnixStream::pair()?;
    ours.set_nonblocking(true)?;

    // Nothing is sent on this channel. Dropping `Background` closes it, which ends the capture.
    let (wanted, is_wanted) = mpsc::channel::<()>();
    // The thread reports at most twice, at the success and at the end, so it never blocks.
    let (report, reported) = mpsc::sync_channel(2);

    let thread = std::thread::Builder::new().name("background".to_owned()).spawn(move || {
        let has_succeeded = Cell::new(false);
        // The closure runs after each read of the output, and returns whether to end all processes.
        let output = capture(&program, Some(theirs.as_raw_fd()), &|output| {
            let succeeds_now = (&ours).read_exact(&mut [0]).is_ok();
            // The output is complete one read after the success, so report it if the previous call saw the byte.
            if has_succeeded.replace(succeeds_now) {
                let stdout = output.stdout.clone();
                let stderr = output.stderr.clone();
                let ending = Ending::Exited(ExitStatus::default());
                let _ = report.send(CommandOutput { ending, stdout, stderr });
            }
            is_wanted.try_recv() == Err(TryRecvError::Disconnected)
        });
        let _ = report.send(output);
    })?;

    let background = Background(Some((wanted, thread)));
    loop {
        match reported.recv_timeout(CANCEL_INTERVAL) {
            Ok(output) => return Ok(Some((output, background))),
            Err(RecvTimeoutError::Timeout) if !is_over() => {}
            Err(_) => return Ok(None),
        }
    }
}

/// Runs a command until it ends or `is_over`, which sees the output so far, returns true. `success` is as for
/// [`Program::under_subreaper`].
fn capture(
    program: &Program,
    success: Option<RawFd>,
    is_over: &dyn Fn(&CommandOutput) -> bool,
) -> CommandOutput {
    let stdout = OutputTail::new(OUTPUT_LIMIT_BYTES);
    let stderr = OutputTail::new(OUTPUT_LIMIT_BYTES);
    let mut output = CommandOutput { ending: Ending::Cancelled, stdout, stderr };
    let mut child = match ChildProcess::spawn_under_subreaper(program, Stdio::null(), success) {
        Ok(child) => child,
        Err(error) => {
            let ending = Ending::Broken(format!("cannot be started: {error}"));
            return CommandOutput { ending, ..output };
        }
    };
    output.ending = watch(&mut child, &mut output, is_over)
        .unwrap_or_else(|error| Ending::Broken(format!("cannot be watched: {error}")));
    child.end();
    output
}

/// Reads the child's output into `output` until the child ends or `is_over` returns true.
fn watch(
    child: &mut ChildProcess,
    output: &mut CommandOutput,
    is_over: &dyn Fn(&CommandOutput) -> bool,
) -> std::io::Result<Ending> {
    let pipes = child.take_stdout().zip(child.take_stderr());
    let (mut stdout, mut stderr) = pipes.ok_or_else(|| std::io::Error::other("no pipe"))?;
    let exit = child.exit_watch();

    loop {
        // Check the status before reading, so that output written just before the exit is not
        // missed.
        let ended = child.try_wait()?;
        output.stdout.read_from(&mut stdout)?;
        output.stderr.read_from(&mut stderr)?;
        if let Some(status) = ended {
            return Ok(Ending::Exited(status));
        }

        if is_over(output) {
            return Ok(Ending::Cancelled);
        }

        // Wait for output or the exit, and then for the rest of `READ_PAUSE`, which slows a flood of output down.
        let next_read = Instant::now() + READ_PAUSE;
        exit.wait(CANCEL_INTERVAL, &[stdout.as_fd(), stderr.as_fd()]);
        exit.wait(next_read.saturating_duration_since(Instant::now()), &[]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::NodeCommand;
    use std::path::{Path, PathBuf};
    use std::process::Command;

    const PATIENCE: Duration = Duration::from_secs(60);
    /// The environment variable that makes a copy of this test program act as a harness. Its value
    /// is the file that the copy writes to.
    const STAND_IN: &str = "PROCESS_TEST_STAND_IN";

    fn sh(line: &str) -> Program {
        let args = vec!["-c".to_owned(), line.to_owned()];
        NodeCommand { program: PathBuf::from("/bin/sh"), args, env: Vec::new() }.into()
    }

    #[test]
    fn a_command_is_run_to_its_end() {
        assert_eq!(run(&sh("echo a; echo b"), PATIENCE), Ok("a\nb\n".to_owned()));
        assert_eq!(run(&sh("exit 3"), PATIENCE), Err("failed (exit status: 3)".to_owned()));
        let hangs = run(&sh("sleep 1000"), Duration::from_millis(10)).unwrap_err();
        assert_eq!(hangs, "did not end within 0.01 s");
        let absent = NodeCommand { program: PathBuf::from("/absent"), ..sh("").command }.into();
        assert!(run(&absent, PATIENCE).unwrap_err().starts_with("cannot be started: "));
        assert!(run(&sh("yes"), PATIENCE).unwrap_err().starts_with("printed more than"));
    }

    #[test]
    fn a_failure_quotes_the_end_of_standard_error() {
        let failed = run(&sh("echo out; seq 100000 >&2; exit 3"), PATIENCE).unwrap_err();
        assert_eq!(failed, "failed (exit status: 3): 99998 | 99999 | 100000");
        let chatty = run_until(&sh("seq 100000; echo refused; exit 1"), &|| false);
        assert_eq!(chatty.failure(), "failed (exit status: 1): 99999 | 100000 | refused");
        assert!(!chatty.is_hopeless() && run_until(&sh("/absent"), &|| false).is_hopeless());
    }

    #[test]
    fn lines_are_logged_before_the_command_ends() {
        let log = RefCell::new(Vec::new());
        let start = Instant::now();
        let append =
            |bytes: &[u8]| log.borrow_mut().push(String::from_utf8_lossy(bytes).into_owned());
        let is_over = || !log.borrow().is_empty() || start.elapsed() > PATIENCE;
        run_logged(&sh("printf 'a\\nb'; exec sleep 1000"), &is_over, &append);
        assert_eq!(
            log.take(),
            ["a\n", "b"],
            "a whole line is logged at once, and the rest at the end"
        );

        run_logged(&sh("seq 100000"), &|| false, &append);
        let flood = log.take().concat();
        assert!(flood.lines().eq((1..=100_000).map(|number| number.to_string())));
    }

    /// Returns a shell line that starts a process in a new session. The process writes its ID to
    /// `file`.
    fn leaving(file: &Path) -> String {
        let file = file.display();
        format!(
            "setsid sh -c 'echo $$ > {file}; exec sleep 1000' & while [ ! -s {file} ]; do sleep 0.01; done"
        )
    }

    fn number_in(file: &Path) -> i32 {
        std::fs::read_to_string(file).unwrap().trim().parse().unwrap()
    }

    fn is_there(pid: i32) -> bool {
        let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
        !stat.is_empty() && !stat.contains(") Z ")
    }

    #[test]
    fn nothing_that_a_command_started_is_there_when_it_has_been_run() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("pid");
        let left = leaving(&file);
        // The process in the other session holds the command's standard output open. The result
        // must not wait for it.
        assert_eq!(run(&sh(&format!("{left}; echo a")), PATIENCE), Ok("a\n".to_owned()));
        assert!(!is_there(number_in(&file)), "after its end");
        std::fs::remove_file(&file).unwrap();
        let crashed = run(&sh(&format!("{left}; kill -SEGV $$")), PATIENCE).unwrap_err();
        assert!(crashed.starts_with("failed (signal: 11"), "{crashed}");
        assert!(!is_there(number_in(&file)), "after its crash");
        std::fs::remove_file(&file).unwrap();
        let has_left = || std::fs::metadata(&file).is_ok_and(|file| file.len() > 0);
        assert!(run_until(&sh(&format!("{left}; sleep 1000")), &has_left).is_cancelled());
        assert!(!is_there(number_in(&file)), "after its time");
    }

    #[test]
    fn a_background_process_lasts_until_it_is_dropped_unless_its_command_fails() {
        let folder = tempfile::tempdir().unwrap();
        for code in [0, 1] {
            let file = folder.path().join(code.to_string());
            let command = sh(&format!("{}; echo a; exit {code}", leaving(&file)));
            let (output, background) = run_lasting(command, &|| false).unwrap().unwrap();
            assert_eq!((output.is_success(), output.last_line().as_str()), (code == 0, "a"));
            assert_eq!(
                is_there(number_in(&file)),
                code == 0,
                "only a command that succeeds leaves its process behind"
            );
            drop(background);
            assert!(!is_there(number_in(&file)));
        }
    }

    /// Starts this test program again, as a harness that runs a command until it is killed.
    #[test]
    fn nothing_that_a_command_started_outlives_a_harness_that_is_killed() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("pid");
        let mut stand_in = Command::new(std::env::current_exe().unwrap())
            .args(["--exact", "process::commands::tests::stand_in_for_a_harness", "--ignored"])
            .env(STAND_IN, &file)
            .stdout(Stdio::null())
            .spawn()
            .unwrap();

        let deadline = Instant::now() + PATIENCE;
        while !std::fs::read_to_string(&file).is_ok_and(|text| text.ends_with('\n')) {
            assert!(Instant::now() < deadline, "nothing was started");
            std::thread::sleep(Duration::from_millis(5));
        }
        assert!(is_there(number_in(&file)));

        stand_in.kill().unwrap();
        stand_in.wait().unwrap();
        while is_there(number_in(&file)) {
            assert!(Instant::now() < deadline, "{} is still there", number_in(&file));
            std::thread::sleep(Duration::from_millis(5));
        }
    }

    #[test]
    #[ignore = "a program that another test starts"]
    fn stand_in_for_a_harness() {
        let Some(file) = std::env::var_os(STAND_IN) else { return };
        let line = format!("{}; sleep 1000", leaving(Path::new(&file)));
        let _ = run(&sh(&line), 6 * PATIENCE);
    }
}

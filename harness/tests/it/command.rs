//! Runs the binary in a new temporary directory.

use crate::valid::expect_valid;
use nix::fcntl::{OFlag, open};
use nix::sched::{CloneFlags, unshare};
use nix::sys::signal::{Signal, kill};
use nix::sys::stat::Mode;
use nix::unistd::Pid;
use std::fs::File;
use std::io::{BufRead, BufReader};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Output, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::time::Duration;
use tempfile::TempDir;

/// A temporary directory for running commands.
pub(crate) struct Place {
    pub(crate) directory: TempDir,
}

/// The output and exit code of a command.
#[derive(Debug)]
pub(crate) struct Left {
    pub(crate) code: i32,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
}

impl Place {
    pub(crate) fn new() -> Self {
        Self { directory: tempfile::tempdir().unwrap() }
    }

    /// Writes a file to the directory.
    pub(crate) fn file(&self, name: &str, content: impl AsRef<[u8]>) {
        let path = self.directory.path().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, content).unwrap();
    }

    pub(crate) fn read(&self, name: &str) -> String {
        std::fs::read_to_string(self.directory.path().join(name)).unwrap()
    }

    /// Runs `harness` with `words` as its arguments.
    pub(crate) fn harness(&self, words: &str) -> Left {
        Left::of(self.command(words).output().unwrap())
    }

    /// Runs `harness` with `words` as its arguments on a correct system. See [`expect_valid`].
    #[track_caller]
    pub(crate) fn valid(&self, words: &str) -> Left {
        self.valid_by("results", || self.harness(words))
    }

    /// Like [`Self::valid`], for a function that starts the run. `results` is the name of the results folder.
    #[track_caller]
    pub(crate) fn valid_by(&self, results: &str, mut run: impl FnMut() -> Left) -> Left {
        expect_valid(&self.directory.path().join(results), || {
            let left = run();
            (left.code, left)
        })
    }

    /// Runs `harness` with `words` as its arguments, while the kernel forbids network namespaces.
    pub(crate) fn harness_without_namespaces(&self, words: &str) -> Left {
        let mut command = self.command(words);
        if faults::netns::probe().is_ok() {
            forbid_namespaces(&mut command);
        }
        Left::of(command.output().unwrap())
    }

    /// Runs `harness` with `words` as its arguments and `input` on standard input.
    pub(crate) fn harness_reading(&self, words: &str, input: &[u8]) -> Left {
        self.file(".input", input);
        let input = File::open(self.directory.path().join(".input")).unwrap();
        Left::of(self.command(words).stdin(input).output().unwrap())
    }

    /// Runs `harness` with `words` as its arguments and standard output redirected to `path`.
    pub(crate) fn harness_writing_to(&self, words: &str, path: &str) -> Left {
        let output = File::options().write(true).open(path).unwrap();
        let child = self.command(words).stdout(output).stderr(Stdio::piped()).spawn().unwrap();
        Left::of(child.wait_with_output().unwrap())
    }

    /// Builds, but does not start, the command that runs `harness` with `words` as its arguments.
    pub(crate) fn command(&self, words: &str) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_harness"));
        command
            .args(words.split_whitespace())
            .current_dir(self.directory.path())
            .stdin(Stdio::null())
            // Disable line wrapping, because tests search the output for whole sentences.
            .env("COLUMNS", "10000")
            .env_remove("RUST_BACKTRACE");
        command
    }
}

impl Left {
    pub(crate) fn of(output: Output) -> Self {
        Self {
            code: output.status.code().expect("no signal ends it"),
            stdout: String::from_utf8(output.stdout).unwrap(),
            stderr: String::from_utf8(output.stderr).unwrap(),
        }
    }
}

/// A command in the background. It is killed when the test ends.
pub(crate) struct Background {
    child: Child,
    lines: Receiver<String>,
}

impl Background {
    pub(crate) fn start(place: &Place, words: &str) -> Self {
        let mut child =
            place.command(words).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
        let output = BufReader::new(child.stdout.take().unwrap());
        let (sender, lines) = sync_channel(16);
        std::thread::spawn(move || {
            output.lines().map_while(Result::ok).try_for_each(|line| sender.send(line))
        });
        Self { child, lines }
    }

    /// Returns the next line of standard output.
    pub(crate) fn line(&self) -> String {
        self.lines.recv_timeout(Duration::from_secs(60)).unwrap()
    }

    pub(crate) fn signal(&self, signal: Signal) {
        kill(Pid::from_raw(self.child.id().cast_signed()), signal).unwrap();
    }

    /// Waits for the command to end. Returns its exit code, or `None` if a signal ended it.
    pub(crate) fn wait(mut self) -> Option<i32> {
        let end = self.lines.recv_timeout(Duration::from_secs(60));
        assert_eq!(end, Err(RecvTimeoutError::Disconnected), "its output goes on");
        self.child.wait().unwrap().code()
    }
}

impl Drop for Background {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Returns the code blocks of a page that are in a language.
pub(crate) fn code_blocks<'a>(page: &'a str, language: &str) -> Vec<&'a str> {
    let blocks = page.split("```").skip(1).step_by(2);
    blocks.filter_map(|block| block.strip_prefix(language)?.strip_prefix('\n')).collect()
}

/// Makes the kernel forbid network namespaces to `command`. In its own user namespace, a process
/// can set the limit of network namespaces to zero.
fn forbid_namespaces(command: &mut Command) {
    let (user, group) = (nix::unistd::geteuid(), nix::unistd::getegid());
    let files = [
        ("/proc/self/setgroups", "deny".to_owned()),
        ("/proc/self/uid_map", format!("{user} {user} 1")),
        ("/proc/self/gid_map", format!("{group} {group} 1")),
        ("/proc/sys/user/max_net_namespaces", "0".to_owned()),
    ];
    let forbid = move || {
        unshare(CloneFlags::CLONE_NEWUSER)?;
        for (file, text) in &files {
            let file = open(*file, OFlag::O_WRONLY, Mode::empty())?;
            nix::unistd::write(file, text.as_bytes())?;
        }
        Ok(())
    };
    // SAFETY: only system calls run between fork and exec; the strings are allocated beforehand.
    unsafe { command.pre_exec(forbid) };
}

//! Runs the binary in a new temporary directory.

use crate::folder::Folder;
use crate::valid::expect_valid;
use crate::wait::{PATIENCE, comes_true};
use nix::fcntl::{OFlag, open};
use nix::sched::{CloneFlags, unshare};
use nix::sys::signal::{Signal, kill};
use nix::sys::stat::Mode;
use nix::unistd::Pid;
use serde_json::Value;
use std::fs::File;
use std::io::{BufRead, BufReader};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::sync::LazyLock;
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};

/// The `PATH` of all commands. It prefers the system's Python if that can run the examples: the tests start hundreds of
/// interpreters, and each takes several times as long through a version manager such as pyenv. It has the program
/// under test, so printed commands start with `harness`.
pub(crate) static PATH: LazyLock<String> = LazyLock::new(|| {
    let python = "/usr/bin/python3";
    let programs = Path::new(env!("CARGO_BIN_EXE_harness")).parent().unwrap();
    let usual = format!("{}:{}", programs.display(), std::env::var("PATH").unwrap());
    let check = ["-c", "import sys; sys.exit(sys.version_info < (3, 11))"];
    if !Command::new(python).args(check).status().is_ok_and(|status| status.success()) {
        return usual;
    }
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("system-python");
    std::fs::create_dir_all(&folder).unwrap();
    // An earlier run of the tests may have made the link.
    let _ = std::os::unix::fs::symlink(python, folder.join("python3"));
    format!("{}:{usual}", folder.display())
});

/// A temporary directory for running commands.
pub(crate) struct Place {
    pub(crate) directory: Folder,
}

/// The output and exit code of a command.
#[derive(Debug)]
pub(crate) struct Left {
    /// 0 is valid, 1 invalid, 2 unknown, 254 a wrong command or input, and 255 an error of the environment.
    pub(crate) code: i32,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
}

impl Place {
    pub(crate) fn new() -> Self {
        Self { directory: Folder::new() }
    }

    /// Writes a file to the directory.
    pub(crate) fn file(&self, name: &str, content: impl AsRef<[u8]>) {
        let path = self.directory.path().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, content).unwrap();
    }

    /// Writes an executable file to the directory, and returns its path.
    pub(crate) fn script(&self, name: &str, text: &str) -> PathBuf {
        // Another process writes, because a thread that forks meanwhile would keep the file open for writing.
        let write = r#"printf %s "$1" >"$0" && chmod 755 "$0""#;
        let path = self.directory.path().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        assert!(
            Command::new("sh").args(["-c", write]).arg(&path).arg(text).status().unwrap().success()
        );
        path
    }

    /// Reads a file that a command in the background may not have created yet.
    pub(crate) fn read_so_far(&self, name: &str) -> String {
        std::fs::read_to_string(self.directory.path().join(name)).unwrap_or_default()
    }

    pub(crate) fn read(&self, name: &str) -> String {
        std::fs::read_to_string(self.directory.path().join(name)).unwrap()
    }

    pub(crate) fn json(&self, name: &str) -> Value {
        serde_json::from_str(&self.read(name)).unwrap()
    }

    /// Reads a JSON file of the latest run.
    pub(crate) fn latest(&self, name: &str) -> Value {
        self.json(&format!("results/latest/{name}"))
    }

    /// Copies files of `examples/systems` into a folder of the directory.
    pub(crate) fn copy_examples(&self, folder: &str, names: &[&str]) {
        let examples = Path::new(env!("CARGO_MANIFEST_DIR")).join("../examples/systems");
        for name in names {
            self.file(&format!("{folder}/{name}"), std::fs::read(examples.join(name)).unwrap());
        }
    }

    /// Runs `harness` with `words` as its arguments.
    pub(crate) fn harness(&self, words: &str) -> Left {
        Left::of(self.command(words).output().unwrap())
    }

    /// Runs `harness` with `words` as its arguments, and interrupts it when `condition` is true.
    #[track_caller]
    pub(crate) fn harness_until(&self, words: &str, condition: impl Fn() -> bool) {
        let mut command = self.command(words);
        let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        let is_met =
            comes_true(|| condition() || child.try_wait().unwrap().is_some()) && condition();
        if child.try_wait().unwrap().is_none() {
            kill(Pid::from_raw(child.id().cast_signed()), Signal::SIGINT).unwrap();
        }
        let output = child.wait_with_output().unwrap();
        assert!(is_met, "{output:?}");
    }

    /// Runs `harness` with `words` as its arguments on a correct system. See [`expect_valid`].
    #[track_caller]
    pub(crate) fn valid(&self, words: &str) -> Left {
        self.valid_by("results", || self.harness(words))
    }

    /// Like [`Self::valid`], for a function that starts the run. `results` is the name of the results folder.
    #[track_caller]
    pub(crate) fn valid_by(&self, results: &str, run: impl FnOnce() -> Left) -> Left {
        expect_valid(&self.directory.path().join(results), || {
            let left = run();
            (left.code, left)
        })
    }

    /// Runs `harness` with `words` as its arguments, while the kernel forbids network namespaces.
    pub(crate) fn harness_without_namespaces(&self, words: &str) -> Left {
        let mut command = self.command(words);
        if mechanisms::netns::probe().is_ok() {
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
            .env("PATH", &*PATH)
            // A run that fails copies its files into the cache.
            .env("XDG_CACHE_HOME", env!("CARGO_TARGET_TMPDIR"))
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

    /// Parses standard output.
    pub(crate) fn json(&self) -> Value {
        serde_json::from_str(&self.stdout).unwrap_or_else(|error| panic!("{error}: {self:?}"))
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
        self.lines.recv_timeout(PATIENCE).unwrap()
    }

    pub(crate) fn signal(&self, signal: Signal) {
        kill(Pid::from_raw(self.child.id().cast_signed()), signal).unwrap();
    }

    /// Waits for the command to end. Returns its exit code, or `None` if a signal ended it.
    pub(crate) fn wait(mut self) -> Option<i32> {
        let end = self.lines.recv_timeout(PATIENCE);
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

/// Starts a cluster of one node with these `flags`. Returns it with the start of a client command.
pub(crate) fn single_node(place: &Place, flags: &str) -> (Background, String) {
    let words = format!("node --id 1 --ready-fd 1 --parent-death-signal {flags}");
    let node = Background::start(place, &words);
    let ready: Value = serde_json::from_str(&node.line()).unwrap();
    (node, format!("client --timeout 60s --nodes {}", ready["client"].as_str().unwrap()))
}

/// Tests all `cases` at the same time. This is for runs that mostly wait.
pub(crate) fn side_by_side<T: Send>(cases: impl IntoIterator<Item = T>, test: impl Fn(T) + Sync) {
    std::thread::scope(|scope| {
        for case in cases {
            let test = &test;
            scope.spawn(move || test(case));
        }
    });
}

/// Returns the command lines of the processes that mention a folder.
pub(crate) fn processes_of(folder: &Path) -> Vec<String> {
    let folder = folder.to_string_lossy().into_owned();
    let lines = std::fs::read_dir("/proc").unwrap().flatten().filter_map(|entry| {
        let line = std::fs::read(entry.path().join("cmdline")).ok()?;
        Some(String::from_utf8_lossy(&line).replace('\0', " "))
    });
    lines.filter(|line| line.contains(&folder)).collect()
}

/// Returns the check of a verdict that has this name.
pub(crate) fn find_check<'a>(verdict: &'a Value, name: &str) -> &'a Value {
    let found = verdict["checks"].as_array().unwrap().iter().find(|check| check["name"] == name);
    found.unwrap_or_else(|| panic!("no check {name}: {verdict:#}"))
}

/// Returns the code blocks of a page that are in a language.
pub(crate) fn code_blocks<'a>(page: &'a str, language: &str) -> Vec<&'a str> {
    let blocks = page.split("```").skip(1).step_by(2);
    blocks.filter_map(|block| block.strip_prefix(language)?.strip_prefix('\n')).collect()
}

/// Makes the kernel forbid network namespaces to `command`. In its own user namespace, a process
/// can set the limit of network namespaces to zero.
fn forbid_namespaces(command: &mut Command) {
    let user = nix::unistd::geteuid();
    let group = nix::unistd::getegid();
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

//! Starts the agent on a host, through the user's own `ssh`.
//!
//! One connection does everything. Its command is a line for `sh`, which says what the host is, takes this program from
//! its standard input unless the cache has it, runs it, and removes the run's folder however the agent has ended.
//!
//! A run uses an open `ControlMaster` connection, but never becomes the master.

use super::archive::Bundle;
use super::protocol::{MARK, Pipe};
use super::ssh_options;
use parking_lot::Mutex;
use records::values::exit::Failure;
use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::net::{IpAddr, ToSocketAddrs};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};
use systems::OWN_PROGRAM;

/// How long a host may be silent until its agent runs.
const START_LIMIT: Duration = Duration::from_secs(30);
/// How long `ssh` may take to end after a start has failed.
const END_LIMIT: Duration = Duration::from_secs(3);
/// How much a host may print before its agent runs, in bytes.
const BANNER_LIMIT_BYTES: u64 = 1 << 20;
/// How many lines of the standard error are kept, and how many bytes of each.
const KEPT_LINES: usize = 5;
const LINE_LIMIT_BYTES: u64 = 500;

/// The script of the connection. It has no single quote, backslash or `!`, so every login shell passes it on unchanged.
/// The program is never replaced, because hosts with a shared home folder may already run it.
const SCRIPT: &str = r#"trap "" PIPE
echo; echo "@harness $(uname -s) $(uname -m) $(getconf GNU_LIBC_VERSION 2>/dev/null)"
c=${XDG_CACHE_HOME:-$HOME/.cache}/harness; p=$c/copies/NAME
mkdir -p "$p" "$c/runs" && d=$(mktemp -d "$c/runs/$(uname -n).XXXXXX") || exit 1
if [ -x "$p/harness" ]; then echo "@harness has"; else echo "@harness lacks"
timeout 900 head -c SIZE > "$d/harness" && [ $(wc -c < "$d/harness") -eq SIZE ] && chmod 755 "$d/harness" && { ln "$d/harness" "$p" 2>/dev/null || mv -n "$d/harness" "$p"; }; fi
"$p/harness" agent "$d" || { exec >&- 2>&-; sleep 1; }
"$p/harness" agent --ended "$d" || { rm -f "$d/harness"; rmdir "$d"; }"#;

/// The `ssh` process of one host.
pub(super) struct Ssh {
    process: Mutex<Child>,
    /// The last lines of the standard error, which is also that of the agent.
    errors: Arc<Mutex<VecDeque<String>>>,
    reader: std::thread::JoinHandle<()>,
}

impl Ssh {
    /// Connects to a host and starts its agent. Returns the pipes to and from the agent.
    ///
    /// # Errors
    /// The host cannot be reached, or cannot run this program. The failure says what to do.
    pub(super) fn start(host: &str) -> Result<(Self, Pipe, BufReader<Pipe>), Failure> {
        static NAME: LazyLock<io::Result<String>> =
            LazyLock::new(|| Ok(Bundle::of_file(Path::new(OWN_PROGRAM))?.name));
        let unreadable =
            |error: &io::Error| Failure::environment(format!("cannot read this program: {error}"));
        let program = File::open(OWN_PROGRAM).map_err(|error| unreadable(&error))?;
        let size = program.metadata().map_err(|error| unreadable(&error))?.len().to_string();
        let script =
            SCRIPT.replace("NAME", NAME.as_ref().map_err(unreadable)?).replace("SIZE", &size);

        let (ssh, mut to_agent, mut from_agent) = Self::spawn(host, &script.replace('\n', "; "))
            .map_err(|error| {
                Failure::usage(format!(
                    "`--hosts` needs the program `ssh`, which cannot be started: {error}"
                ))
                .hint("install the package `openssh-client`")
            })?;

        let failure = match next_mark(&mut from_agent) {
            Err(error) => ssh.unreachable(host, &error),
            Ok(machine) => match check_machine(host, &machine) {
                Err(failure) => failure,
                Ok(()) => match start_agent(program, &mut to_agent, &mut from_agent) {
                    Ok(()) => return Ok((ssh, to_agent, from_agent)),
                    Err(error) => ssh.unstarted(host, &machine, &error),
                },
            },
        };

        drop(to_agent);
        ssh.end(END_LIMIT);
        Err(failure)
    }

    fn spawn(host: &str, script: &str) -> io::Result<(Self, Pipe, BufReader<Pipe>)> {
        let mut command = Command::new("ssh");
        command.args(ssh_options::arguments(host)).arg(format!("exec sh -c '{script}'"));
        // In a group of its own, the connection survives Ctrl-C, and the run can still stop its nodes.
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .process_group(0);
        let mut process = command.spawn()?;
        let pipes = (process.stdin.take(), process.stdout.take(), process.stderr.take());
        let (Some(to), Some(from), Some(stderr)) = pipes else {
            return Err(io::ErrorKind::BrokenPipe.into());
        };
        let errors = Arc::new(Mutex::new(VecDeque::new()));
        let kept = Arc::clone(&errors);
        let reader = std::thread::Builder::new().name("ssh-errors".to_owned());
        let reader = reader.spawn(move || keep_last_lines(BufReader::new(stderr), &kept))?;
        let pipe = |end| Pipe { end, limit: START_LIMIT };
        let ssh = Self { process: Mutex::new(process), errors, reader };
        Ok((ssh, pipe(to.into()), BufReader::new(pipe(from.into()))))
    }

    /// Returns the last lines that `ssh` or the host has printed as errors. Waits up to `limit` for the very last ones.
    pub(super) fn errors(&self, limit: Duration) -> Vec<String> {
        wait_until(limit, || self.reader.is_finished());
        self.errors.lock().iter().cloned().collect()
    }

    /// Waits for at most `limit` until `ssh` has ended, and then kills it.
    pub(super) fn end(&self, limit: Duration) {
        wait_until(limit, || !matches!(self.process.lock().try_wait(), Ok(None)));
        let mut process = self.process.lock();
        let _ = process.kill().and_then(|()| process.wait());
    }

    /// Explains a failed login, with a hint that fits what `ssh` has printed.
    fn unreachable(&self, host: &str, error: &io::Error) -> Failure {
        let errors = self.errors(END_LIMIT);
        let says = |text: &str| errors.iter().any(|line| line.contains(text));
        let hint = if says("Could not resolve hostname") {
            "check the spelling of the host or of the file of hosts, or give the host an address in ~/.ssh/config".to_owned()
        } else if says("Host key verification failed") {
            format!("run `ssh {host}` once, and check the key that the host shows")
        } else if says("Permission denied") {
            format!(
                "`ssh {host}` must work without a password: `ssh-copy-id {host}` installs your key, and `ssh-add` unlocks it"
            )
        } else {
            format!("`ssh {host} true` must succeed without a question, and the host needs `sh`")
        };
        let why = errors.last().cloned().unwrap_or_else(|| error.to_string());
        Failure::usage(format!("cannot log in to the host {host}: {why}")).hint(hint)
    }

    /// Explains why the agent did not start after the login. `machine` is what [`SCRIPT`] has said about the host.
    fn unstarted(&self, host: &str, machine: &str, error: &io::Error) -> Failure {
        let errors = self.errors(END_LIMIT);
        let glibc = machine.split_once(" glibc ").map(|(_, version)| version);
        // Without glibc the program's loader is missing, which the shell reports as "not found".
        let is_libc = errors.iter().any(|line| line.contains("GLIBC_"))
            || (glibc.is_none() && errors.iter().any(|line| line.contains("/harness: not found")));
        let failure = if is_libc {
            let has =
                glibc.map_or("no glibc".to_owned(), |version| format!("only glibc {version}"));
            Failure::usage(format!("the host {host} has {has}, and this build of the harness needs a newer one"))
                .hint("build the harness on the oldest system among the hosts and this machine, and run that build")
        } else {
            let why = if errors.is_empty() { format!(": {error}") } else { String::new() };
            Failure::usage(format!("the harness cannot be copied to the host {host}, or does not start there{why}"))
                .hint("its cache, ~/.cache/harness or below $XDG_CACHE_HOME, must have room and allow programs")
        };
        failure.details(errors)
    }
}

/// Returns the address that the user's configuration gives a host. Behind a NAT, the host does not know it itself.
pub(super) fn configured_address(host: &str) -> Option<IpAddr> {
    let printed = ssh_options::configuration(&["--", host].map(str::to_owned))?;
    let name = printed.lines().find_map(|line| line.strip_prefix("hostname "))?;
    // Behind a jump host, such an address means another machine than here.
    let is_direct = !printed
        .lines()
        .any(|line| line.starts_with("proxyjump ") || line.starts_with("proxycommand "));
    if !is_direct {
        return None;
    }
    let any_port: u16 = 0;
    let mut resolved = (name, any_port).to_socket_addrs().ok()?;
    resolved.next().map(|address| address.ip())
}

/// Checks that a host can run this build. `machine` has the names of its kernel and its processor.
fn check_machine(host: &str, machine: &str) -> Result<(), Failure> {
    let own =
        nix::sys::utsname::uname().map_err(|error| Failure::environment(error.to_string()))?;
    let own = format!("{} {}", own.sysname().display(), own.machine().display());
    let theirs = machine.split(' ').take(2).collect::<Vec<_>>().join(" ");
    if theirs == own {
        return Ok(());
    }
    Err(Failure::usage(format!("the host {host} is {theirs}, but the harness copies itself there and is built for {own}"))
        .hint("leave this host out, or run the harness on a Linux machine with the same kind of processor as all hosts"))
}

/// Sends this program if the host lacks it, and waits until the agent says that it is ready.
fn start_agent(mut program: File, to: &mut Pipe, from: &mut BufReader<Pipe>) -> io::Result<()> {
    if next_mark(from)? == "lacks" {
        io::copy(&mut program, to)?;
    }
    next_mark(from).map(drop)
}

/// Returns the next line that begins with [`MARK`], without that. A login script may print other lines.
fn next_mark(from: &mut BufReader<Pipe>) -> io::Result<String> {
    for line in from.take(BANNER_LIMIT_BYTES).split(b'\n') {
        if let Some(text) = String::from_utf8_lossy(&line?).strip_prefix(MARK) {
            return Ok(text.trim().to_owned());
        }
    }
    Err(io::Error::other("the connection has ended"))
}

fn keep_last_lines(mut stream: impl BufRead, kept: &Mutex<VecDeque<String>>) {
    let mut line = Vec::new();
    while let Ok(1..) = (&mut stream).take(LINE_LIMIT_BYTES).read_until(b'\n', &mut line) {
        let mut kept = kept.lock();
        let text = String::from_utf8_lossy(&line).trim().to_owned();
        if !text.is_empty() {
            kept.push_back(text);
        }
        if kept.len() > KEPT_LINES {
            kept.pop_front();
        }
        line.clear();
    }
}

fn wait_until(limit: Duration, is_done: impl Fn() -> bool) {
    let deadline = Instant::now() + limit;
    while !is_done() && Instant::now() < deadline {
        std::thread::sleep(Duration::from_millis(2));
    }
}

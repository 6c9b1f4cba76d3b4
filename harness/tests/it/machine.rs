//! Tests what the machine does to a run or a node: it runs out of memory or descriptors, or its terminal closes.

use crate::command::{Left, Place, find_check, side_by_side};
use crate::lifecycle::place_with;
use crate::skip::has_root;
use crate::wait::comes_true;
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use nix::sys::signal::{SigHandler, Signal, kill, signal};
use nix::unistd::{Pid, setsid};
use serde_json::Value;
use std::fs::File;
use std::io::{BufRead, BufReader};
use std::net::TcpStream;
use std::os::fd::{AsRawFd, FromRawFd};
use std::os::unix::fs::OpenOptionsExt;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};

/// A run that lasts longer than any test waits.
const LONG_RUN: &str = "run --nodes 1 --clients 2 --rate 20 --faults none --time 5m";

/// A command in the background. It is killed when the test ends.
struct Running(Child);

impl Running {
    fn signal(&self, signal: Signal) {
        kill(Pid::from_raw(self.0.id().cast_signed()), signal).unwrap();
    }

    fn exit_code(mut self) -> Option<i32> {
        assert!(comes_true(|| self.0.try_wait().unwrap().is_some()), "the command does not end");
        self.0.wait().unwrap().code()
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Makes system calls in the process of the command, before it starts.
fn prepare(command: &mut Command, calls: impl Fn() -> nix::Result<()> + Send + Sync + 'static) {
    // SAFETY: the closures of this file only make system calls.
    unsafe { command.pre_exec(move || Ok(calls()?)) };
}

fn limit_files(command: &mut Command, soft: u64, hard: u64) {
    prepare(command, move || setrlimit(Resource::RLIMIT_NOFILE, soft, hard));
}

/// Sets the action for SIGHUP, which the tests themselves may have inherited from `nohup`.
fn on_hangup(command: &mut Command, action: SigHandler) {
    // SAFETY: the tests only ignore the signal or restore its default, so no handler runs.
    prepare(command, move || unsafe { signal(Signal::SIGHUP, action) }.map(drop));
}

fn await_read(place: &Place) {
    let history = || place.read_so_far("results/latest/history.jsonl");
    assert!(comes_true(|| history().contains(r#""type":"ok","f":"read""#)), "no read succeeded");
}

/// Makes a new terminal the output and the controlling terminal of the command. Closing the returned file hangs it up.
fn attach_terminal(command: &mut Command) -> File {
    let mut options = File::options();
    let master = options.read(true).write(true).custom_flags(libc::O_NOCTTY).open("/dev/ptmx");
    let master = master.unwrap();
    let flags = libc::O_RDWR | libc::O_NOCTTY | libc::O_CLOEXEC;
    // SAFETY: the calls take only integers. The second returns a new descriptor, which nothing else owns.
    let terminal = unsafe {
        libc::unlockpt(master.as_raw_fd());
        File::from_raw_fd(libc::ioctl(master.as_raw_fd(), libc::TIOCGPTPEER, flags))
    };

    // Nobody reads the terminal, so a live view would fill it.
    command.env("TERM", "dumb").stdout(terminal.try_clone().unwrap()).stderr(terminal);
    prepare(command, || {
        setsid()?;
        // SAFETY: the call takes only integers.
        nix::errno::Errno::result(unsafe { libc::ioctl(1, libc::TIOCSCTTY, 0) }).map(drop)
    });
    master
}

#[test]
fn a_run_whose_terminal_closes_is_judged_and_reported() {
    let place = Place::new();
    let mut command = place.command(LONG_RUN);
    on_hangup(&mut command, SigHandler::SigDfl);
    let terminal = attach_terminal(&mut command);
    let run = Running(command.spawn().unwrap());
    await_read(&place);

    drop(terminal);
    // A shell sends a second SIGHUP, which must not cut the check short.
    let observed = || place.read_so_far("results/latest/cluster.jsonl");
    assert!(comes_true(|| observed().contains(r#""phase":"stop""#)), "the run goes on");
    run.signal(Signal::SIGHUP);

    assert_eq!(run.exit_code(), Some(130), "130 means interrupted, and 255 a failed write");
    assert_ne!(place.latest("verdict.json")["provisional"], true);
    assert!(!place.read("results/latest/report.html").is_empty());
}

#[test]
fn under_nohup_a_run_and_its_node_ignore_a_hangup() {
    let place = Place::new();
    let mut command = place.command(LONG_RUN);
    on_hangup(&mut command, SigHandler::SigIgn);
    let run = Running(command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap());
    await_read(&place);

    let node = place.latest("deployment.json")["nodes"]["n1"]["pid"].as_u64().unwrap();
    for pid in [run.0.id().into(), node] {
        let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
        let ignored = status.lines().find_map(|line| line.strip_prefix("SigIgn:\t")).unwrap();
        assert_eq!(u64::from_str_radix(ignored, 16).unwrap() & 1, 1, "the lowest bit is SIGHUP");
    }
    run.signal(Signal::SIGTERM);
    assert_eq!(run.exit_code(), Some(130));
}

#[test]
fn a_run_that_needs_more_files_than_the_hard_limit_is_refused() {
    let place = Place::new();
    let mut command = place.command("run --nodes 3 --clients 500 --faults none --time 1s");
    limit_files(&mut command, 256, 256);
    let left = Left::of(command.output().unwrap());
    assert_eq!(left.code, 254, "{left:?}");
}

#[test]
fn a_node_inherits_the_raised_limit_and_its_last_lines_are_shown() {
    // Only the second line looks like an error.
    let keys = "start = 'echo limit $(ulimit -n); echo error: giving up; exit 1'";
    let Some(place) = place_with(keys) else { return };
    let hard = getrlimit(Resource::RLIMIT_NOFILE).unwrap().1.min(2048);
    let mut command = place.command("run --system system/my.toml --faults none");
    limit_files(&mut command, 256, hard);
    let left = Left::of(command.output().unwrap());
    assert!(left.code == 255 && left.stderr.contains(&format!("limit {hard}\n")), "{left:?}");
}

#[test]
fn idle_connections_neither_stop_a_node_nor_lock_out_its_clients() {
    let place = Place::new();
    let mut command = place.command("node --id 1 --data data --ready-fd 1 --segment-size 65536");
    limit_files(&mut command, 32, 64);
    on_hangup(&mut command, SigHandler::SigDfl);
    let mut node = Running(command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap());
    let ready = BufReader::new(node.0.stdout.take().unwrap()).lines().next().unwrap().unwrap();
    let ready: Value = serde_json::from_str(&ready).unwrap();
    let [peer, client] = ["peer", "client"].map(|port| ready[port].as_str().unwrap());

    let _idle = [peer, client].map(|port| [(); 70].map(|()| TcpStream::connect(port).unwrap()));
    // Each value needs a new segment of the log.
    let put = format!("client --timeout 60s --nodes {client} put k {}", "x".repeat(70_000));
    for _ in 0..3 {
        let left = place.harness(&put);
        assert_eq!(left.code, 0, "{left:?}");
    }

    node.signal(Signal::SIGHUP);
    assert_eq!(node.exit_code(), Some(0), "SIGHUP stops a node like SIGTERM");
}

#[test]
fn a_kill_for_lack_of_memory_is_a_doubt_whatever_the_wrapper_does() {
    if !has_root("a file is mounted over the counters of the kernel") {
        return;
    }
    // The wrapper acts for the kernel: it raises the counter and kills the server. Then it gives up, or starts another.
    side_by_side(["exit 1", "SERVE"], |reaction| {
        let start = "(SERVE) & until [ -e $HARNESS_HERE/go ]; do sleep 0.1; done; \
            echo oom_kill 8 >$HARNESS_HERE/vmstat; kill -KILL $!; wait";
        let Some(place) = place_with(&format!("start = '{start}; {reaction}'")) else { return };
        place.file("system/vmstat", "oom_kill 7\n");
        let counters = place.directory.path().join("system/vmstat");
        let mut command = place.command(&format!("{LONG_RUN} --system system/my.toml"));
        prepare(&mut command, move || {
            let none = None::<&str>;
            unshare(CloneFlags::CLONE_NEWNS)?;
            mount(none, "/", none, MsFlags::MS_REC | MsFlags::MS_PRIVATE, none)?;
            mount(Some(&counters), "/proc/vmstat", none, MsFlags::MS_BIND, none)
        });
        let run = Running(command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap());
        await_read(&place);

        place.file("system/go", "");
        let notes = || place.read_so_far("results/latest/limits.jsonl");
        assert!(comes_true(|| notes().contains("out-of-memory")), "{reaction}");
        run.signal(Signal::SIGTERM);
        assert_eq!(run.exit_code(), Some(130), "{reaction}: a violation would give 1");
        assert_eq!(find_check(&place.latest("verdict.json"), "crashes")["verdict"], "unknown");
    });
}

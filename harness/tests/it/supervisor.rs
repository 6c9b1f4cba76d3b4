//! Tests the supervisor with real processes: no process may outlive the harness, however it ends.

use crate::folder::Folder;
use crate::wait::{PATIENCE, comes_true};
use deploy::supervisor::{ExitStatus, NodeSignal, Spawn, Supervisor, SupervisorError, evidence};
use faults::CpuShare;
use history::NodeId;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use std::assert_matches;
use std::io::{BufRead, BufReader, Write};
use std::os::fd::AsRawFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

/// A node script that forks two children, one in the node's process group and one in a new session. It prints both pids
/// and reports ready.
const FAMILY: &str = "sleep 600 & echo $!; setsid sleep 600 & echo $!; \
                      echo '{\"ok\":1}' > /proc/self/fd/200; wait";
/// The environment variable that makes a copy of this test program act as a harness. Its value is a folder.
const STAND_IN: &str = "SUPERVISOR_TEST_STAND_IN";

fn executable() -> &'static Path {
    Path::new(env!("CARGO_BIN_EXE_harness"))
}

fn supervisor() -> Supervisor {
    Supervisor::start(executable()).expect("a supervisor")
}

/// Returns a node that runs `script` and logs to `folder`. A line on descriptor 200 reports that it is ready.
fn shell(folder: &Path, node: u16, script: &str) -> Spawn {
    Spawn {
        node: NodeId(node),
        program: PathBuf::from("/bin/sh"),
        args: vec!["-c".to_owned(), script.to_owned()],
        env: Vec::new(),
        log: folder.join(format!("n{node}")),
        network: None,
    }
}

/// Returns whether a process has ended. A zombie counts as ended: once the supervisor's parent is killed, the supervisor is
/// reparented, and the new parent may be slow to reap it.
fn is_gone(pid: i32) -> bool {
    evidence::thread_states(pid).iter().all(|state| matches!(state, 'Z' | 'X'))
}

#[track_caller]
fn assert_gone(pids: &[i32]) {
    let left = || Vec::from_iter(pids.iter().filter(|pid| !is_gone(**pid)));
    assert!(comes_true(|| left().is_empty()), "still there: {:?} of {pids:?}", left());
}

/// Returns the pids that [`FAMILY`] printed before it reported ready.
fn family(folder: &Path, node: u16) -> Vec<i32> {
    let log = || std::fs::read_to_string(folder.join(format!("n{node}"))).unwrap_or_default();
    let pids = || log().lines().filter_map(|line| line.parse().ok()).collect::<Vec<i32>>();
    assert!(comes_true(|| pids().len() == 2), "{}", log());
    pids()
}

/// Starts two [`FAMILY`] nodes and pauses the second. Returns the pids of all their processes.
fn two_families(supervisor: &Supervisor, folder: &Path) -> Vec<i32> {
    let mut pids = Vec::new();
    for node in [1, 2] {
        let pid = supervisor.spawn(shell(folder, node, FAMILY)).unwrap();
        supervisor.await_ready(pid, PATIENCE).unwrap();
        pids.push(pid);
        pids.extend(family(folder, node));
    }
    let paused = supervisor.signal(NodeId(2), NodeSignal::Stop).unwrap();
    evidence::await_stopped(paused, PATIENCE).unwrap();
    assert!(pids.iter().all(|pid| !is_gone(*pid)));
    pids
}

/// Returns how many of fifty samples find the process stopped.
fn looks_stopped(pid: i32) -> usize {
    let look = |_| {
        std::thread::sleep(Duration::from_millis(7));
        evidence::stopped_and_cpu(pid).unwrap().0
    };
    (0..50).map(look).filter(|stopped| *stopped).count()
}

#[test]
fn a_server_behind_a_shell_may_shut_down_until_it_is_killed() {
    let folder = Folder::new();
    let supervisor = supervisor();
    // SIGTERM ends the outer shell at once. The server behind it saves once the file `go…` exists, unless it is killed.
    for (node, wrapper, is_killed) in [(1, "", false), (2, "setsid", false), (3, "env -i", true)] {
        let go = folder.path().join(format!("go{node}"));
        let save = format!(
            "echo asked; until [ -e {} ]; do sleep 0.02; done; echo saved; exit",
            go.display()
        );
        let server = format!(
            "trap \"{save}\" TERM; echo $$ >/proc/self/fd/200; while :; do sleep 0.02; done"
        );
        let spawn = shell(folder.path(), node, &format!("{wrapper} /bin/sh -c '{server}'; true"));
        let log = spawn.log.clone();
        let has_logged = |word| std::fs::read_to_string(&log).unwrap().contains(word);

        let pid = supervisor.spawn(spawn).unwrap();
        let server: i32 = supervisor.await_ready(pid, PATIENCE).unwrap().parse().unwrap();
        supervisor.signal(NodeId(node), NodeSignal::Terminate).unwrap();
        assert!(
            comes_true(|| evidence::thread_states(pid).is_empty() && has_logged("asked")),
            "{wrapper}"
        );

        if is_killed {
            supervisor.signal(NodeId(node), NodeSignal::Kill).unwrap();
        } else {
            std::fs::write(go, "").unwrap();
        }

        let status = supervisor.await_exit(pid, PATIENCE).unwrap().status;
        assert_eq!((status == ExitStatus::Signal(9), has_logged("saved")), (is_killed, !is_killed));
        assert_gone(&[server]);
    }
}

#[test]
fn a_process_that_is_starved_is_stopped_by_turns_until_any_signal() {
    let folder = Folder::new();
    let supervisor = supervisor();
    let pid = supervisor.spawn(shell(folder.path(), 1, FAMILY)).unwrap();
    supervisor.await_ready(pid, PATIENCE).unwrap();

    // The process should be stopped for 80% of the time. The test accepts anything from half to not quite always.
    let ration = CpuShare { run_ms: 20, stop_ms: 80 };
    assert_eq!(supervisor.ration(NodeId(1), Some(ration)).unwrap(), pid);
    let mut stopped = 0;
    let mut looks = 0;
    let is_mostly_stopped = comes_true(|| {
        stopped += looks_stopped(pid);
        looks += 50;
        (looks / 2..looks).contains(&stopped)
    });
    assert!(is_mostly_stopped, "stopped in {stopped} of {looks} looks");

    supervisor.ration(NodeId(1), None).unwrap();
    assert_eq!(looks_stopped(pid), 0, "without a share, the process is never stopped");

    supervisor.ration(NodeId(1), Some(ration)).unwrap();
    supervisor.signal(NodeId(1), NodeSignal::Continue).unwrap();
    assert_eq!(looks_stopped(pid), 0, "the signal ended the turns");
    assert!(supervisor.ration(NodeId(2), Some(ration)).is_err(), "there is no such node");

    supervisor.close().unwrap();
    assert_gone(&[pid]);
}

#[test]
fn pauses_and_kills_reach_children_in_sessions_of_their_own() {
    let folder = Folder::new();
    let supervisor = supervisor();
    // The child reports that it is ready only once it has left the group.
    let script = "setsid sh -c 'echo $$ > /proc/self/fd/200; exec sleep 600' & wait";
    let pid = supervisor.spawn(shell(folder.path(), 1, script)).unwrap();
    let child = supervisor.await_ready(pid, PATIENCE).unwrap().parse().unwrap();
    supervisor.signal(NodeId(1), NodeSignal::Stop).unwrap();
    evidence::await_stopped(child, PATIENCE).unwrap();
    supervisor.signal(NodeId(1), NodeSignal::Continue).unwrap();
    evidence::await_running(child, PATIENCE).unwrap();
    supervisor.signal(NodeId(1), NodeSignal::Kill).unwrap();
    assert_gone(&[pid, child]);
}

#[test]
fn files_to_sweep_are_gone_with_the_processes() {
    let folder = Folder::new();
    let supervisor = supervisor();
    let early = folder.path().join("early");
    let late = folder.path().join("late");
    std::fs::write(&early, "").unwrap();
    supervisor
        .remove_at_end(vec![early.clone(), late.clone(), folder.path().join("never")])
        .unwrap();
    std::fs::write(&late, "").unwrap();
    assert!(early.exists(), "only at the end");
    supervisor.close().unwrap();
    assert!(!early.exists() && !late.exists());
}

#[test]
fn a_node_is_started_watched_and_killed() {
    let folder = Folder::new();
    let supervisor = supervisor();
    let pid = supervisor.spawn(shell(folder.path(), 1, FAMILY)).unwrap();
    assert_eq!(supervisor.await_ready(pid, PATIENCE).unwrap(), "{\"ok\":1}");
    // Node 1 is already running.
    let again = supervisor.spawn(shell(folder.path(), 1, FAMILY));
    assert_matches!(again, Err(SupervisorError::Refused(_)));

    supervisor.signal(NodeId(1), NodeSignal::Stop).unwrap();
    evidence::await_stopped(pid, PATIENCE).unwrap();
    supervisor.signal(NodeId(1), NodeSignal::Continue).unwrap();
    evidence::await_running(pid, PATIENCE).unwrap();

    supervisor.signal(NodeId(1), NodeSignal::Kill).unwrap();
    let exit = supervisor.await_exit(pid, PATIENCE).unwrap();
    assert_eq!((exit.node, exit.status), (NodeId(1), ExitStatus::Signal(9)));
    assert_eq!(exit.status.to_string(), "SIGKILL");
    assert!(evidence::thread_states(pid).is_empty(), "reaped, not a zombie");
    let gone = supervisor.signal(NodeId(1), NodeSignal::Kill);
    assert_matches!(gone, Err(SupervisorError::Refused(_)));
    let family = family(folder.path(), 1);
    supervisor.close().unwrap();
    assert_gone(&family);
}

/// A shell or a CI agent may start the harness with open descriptors that lack the close-on-exec flag. The nodes must
/// not inherit them.
#[test]
fn nodes_do_not_get_what_the_harness_was_started_with() {
    let (socket, _other) = UnixStream::pair().unwrap();
    // The copy that `dup` makes has no close-on-exec flag.
    let inherited = nix::unistd::dup(&socket).unwrap();
    let place = |pid: u32, fd: &dyn std::fmt::Display| format!("/proc/{pid}/fd/{fd}");
    let is = std::fs::read_link(place(std::process::id(), &inherited.as_raw_fd())).unwrap();

    let folder = Folder::new();
    let supervisor = supervisor();
    let node = supervisor.spawn(shell(folder.path(), 1, FAMILY)).unwrap().unsigned_abs();
    let held: Vec<PathBuf> = std::fs::read_dir(format!("/proc/{node}/fd"))
        .unwrap()
        .filter_map(|entry| std::fs::read_link(entry.ok()?.path()).ok())
        .collect();
    // The node has at least its three standard streams, so the list was really read.
    assert!(held.len() > 2, "{held:?}");
    assert!(!held.contains(&is), "{is:?} is open in the node: {held:?}");
}

#[test]
fn a_start_that_fails_says_why() {
    let folder = Folder::new();
    let supervisor = supervisor();
    let missing = Spawn { program: "/nonexistent".into(), ..shell(folder.path(), 1, "") };
    let error = supervisor.spawn(missing).unwrap_err().to_string();
    assert!(error.contains("/nonexistent") && error.contains("No such file"), "{error}");
    let unwritable = Spawn { log: "/nonexistent/log".into(), ..shell(folder.path(), 1, "") };
    let error = supervisor.spawn(unwritable).unwrap_err().to_string();
    assert!(error.contains("/nonexistent/log"), "{error}");

    let pid = supervisor.spawn(shell(folder.path(), 1, "exit 7")).unwrap();
    let error = supervisor.await_ready(pid, PATIENCE).unwrap_err().to_string();
    assert_eq!(error, "exited before it was ready (exit code 7)");
    let pid = supervisor.spawn(shell(folder.path(), 1, "exec sleep 600")).unwrap();
    let late = supervisor.await_ready(pid, Duration::from_millis(50));
    assert_matches!(late, Err(SupervisorError::Timeout { .. }));
    supervisor.close().unwrap();
    assert_gone(&[pid]);
}

#[test]
fn exits_are_told_once_and_before_the_wait_for_them_ends() {
    let folder = Folder::new();
    let supervisor = supervisor();
    let (sender, exits) = std::sync::mpsc::channel();
    supervisor.on_exit(Box::new(move |exit| sender.send(exit).unwrap()));
    let pid = supervisor.spawn(shell(folder.path(), 1, "exit 3")).unwrap();
    let exit = supervisor.await_exit(pid, PATIENCE).unwrap();
    assert_eq!(exits.try_recv(), Ok(exit));
    assert_eq!(exit.status, ExitStatus::Code(3));
    supervisor.close().unwrap();
    assert!(exits.try_recv().is_err(), "the exit is reported only once");
}

#[test]
fn dropping_the_handle_ends_everything_even_stopped() {
    let folder = Folder::new();
    let supervisor = supervisor();
    let mut pids = two_families(&supervisor, folder.path());
    pids.push(i32::try_from(supervisor.pid().unwrap()).unwrap());
    drop(supervisor);
    assert!(pids.iter().all(|pid| is_gone(*pid)), "the drop gave up waiting for {pids:?}");
}

#[test]
fn the_signals_of_a_terminal_do_not_end_it() {
    let folder = Folder::new();
    let supervisor = supervisor();
    // `own` is the process of the supervisor.
    let own = Pid::from_raw(i32::try_from(supervisor.pid().unwrap()).unwrap());
    assert_eq!(nix::unistd::getsid(Some(own)), Ok(own), "a session of its own");
    for signal in [Signal::SIGINT, Signal::SIGTERM, Signal::SIGHUP, Signal::SIGQUIT] {
        kill(own, signal).unwrap();
    }

    let pid = supervisor.spawn(shell(folder.path(), 1, FAMILY)).unwrap();
    supervisor.await_ready(pid, PATIENCE).unwrap();
    // The supervisor blocks SIGTERM, but its nodes must not inherit that.
    supervisor.signal(NodeId(1), NodeSignal::Terminate).unwrap();
    assert_eq!(supervisor.await_exit(pid, PATIENCE).unwrap().status, ExitStatus::Signal(15));
    supervisor.close().unwrap();
}

#[test]
fn nodes_die_with_a_supervisor_that_is_killed() {
    let folder = Folder::new();
    let supervisor = supervisor();
    let nodes = [1, 2].map(|node| {
        let spawn = shell(folder.path(), node, "exec sleep 600");
        supervisor.spawn(spawn).unwrap()
    });
    supervisor.signal(NodeId(2), NodeSignal::Stop).unwrap();
    kill(Pid::from_raw(i32::try_from(supervisor.pid().unwrap()).unwrap()), Signal::SIGKILL)
        .unwrap();
    assert_gone(&nodes);
    let error = supervisor.signal(NodeId(1), NodeSignal::Kill).unwrap_err();
    assert_matches!(error, SupervisorError::Gone(_));
    let error = supervisor.close().unwrap_err();
    assert_matches!(error, SupervisorError::LeftRunning(_));
}

#[test]
fn a_killed_harness_leaves_nothing() {
    let folder = Folder::new();
    let mut stand_in = Command::new(std::env::current_exe().unwrap())
        .args(["--exact", "supervisor::stand_in_for_a_harness", "--ignored", "--nocapture"])
        .env(STAND_IN, folder.path())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();

    let lines = BufReader::new(stand_in.stdout.take().unwrap()).lines();
    let line = lines
        .map_while(Result::ok)
        .find_map(|line| line.split_once("pids ").map(|(_, pids)| pids.to_owned()))
        .expect("the stand-in prints its pids");
    let pids: Vec<i32> = line.split(' ').filter_map(|pid| pid.parse().ok()).collect();
    assert_eq!(pids.len(), 7, "six processes and the supervisor: {line}");
    assert!(pids.iter().all(|pid| !is_gone(*pid)));

    stand_in.kill().unwrap();
    assert_gone(&pids);
    stand_in.wait().unwrap();
}

/// Not a test: the process that [`a_killed_harness_leaves_nothing`] kills.
#[test]
#[ignore = "a part of another test"]
fn stand_in_for_a_harness() {
    let Some(folder) = std::env::var_os(STAND_IN) else { return };
    let supervisor = supervisor();
    let mut pids = two_families(&supervisor, Path::new(&folder));
    pids.push(i32::try_from(supervisor.pid().unwrap()).unwrap());
    let text: Vec<String> = pids.iter().map(ToString::to_string).collect();
    println!("pids {}", text.join(" "));
    std::io::stdout().flush().unwrap();
    std::thread::sleep(PATIENCE);
}

/// Starts a supervisor and returns the other end of its socket, so that the test can write to it directly.
fn raw_supervisor() -> (UnixStream, Child) {
    let (ours, theirs) = UnixStream::pair().unwrap();
    ours.set_read_timeout(Some(PATIENCE)).unwrap();
    let fd = theirs.as_raw_fd();
    let mut command = Command::new(executable());
    command.arg("guardian").arg(format!("--socket-fd={fd}"));
    // SAFETY: one async-signal-safe system call on a descriptor that `theirs` keeps open.
    unsafe {
        command.pre_exec(move || {
            if libc::fcntl(fd, libc::F_SETFD, 0) < 0 {
                return Err(std::io::Error::last_os_error());
            }
            Ok(())
        });
    }
    (ours, command.spawn().unwrap())
}

#[test]
fn a_harness_that_talks_nonsense_loses_its_nodes() {
    let folder = Folder::new();
    let log = folder.path().join("n1");
    let spawn = format!(
        "{{\"spawn\":{{\"id\":1,\"spawn\":{{\"node\":\"n1\",\"program\":\"/bin/sleep\",\
         \"args\":[\"600\"],\"env\":[],\"log\":{log:?}}}}}}}\n"
    );
    let endless = "x".repeat(1 << 20);

    // An unknown request, a line that is not JSON, and a mebibyte without an end of line.
    for nonsense in ["{\"dance\":{}}\n", "\u{0}\n", endless.as_str()] {
        let (mut ours, mut process) = raw_supervisor();
        ours.write_all(spawn.as_bytes()).unwrap();
        let mut replies = BufReader::new(ours.try_clone().unwrap()).lines();
        assert_eq!(replies.next().unwrap().unwrap(), "\"here\"");
        let reply = replies.next().unwrap().unwrap();
        let pid = reply.split_once("\"pid\":").unwrap().1.trim_end_matches('}').parse().unwrap();
        assert!(!is_gone(pid), "{reply}");

        // The supervisor closes the connection partway through the unterminated message.
        let _ = ours.write_all(nonsense.as_bytes());
        let farewell = replies.map_while(Result::ok).last().unwrap_or_default();
        assert!(farewell.contains("broke the protocol"), "{farewell}");
        assert!(process.wait().unwrap().success());
        assert_gone(&[pid]);
    }
}

#[test]
fn a_descriptor_that_is_no_socket_is_refused() {
    for fd in ["0", "1", "999", "-1"] {
        let status = Command::new(executable())
            .arg("guardian")
            .arg(format!("--socket-fd={fd}"))
            .stdin(Stdio::null())
            .status()
            .unwrap();
        assert_eq!(status.code(), Some(254), "{fd}");
    }
}

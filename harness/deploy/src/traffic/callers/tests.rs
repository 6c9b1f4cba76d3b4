//! Tests with real processes: shells that hold a connection alone, share it with others, or have
//! closed it.

use super::{CallerFinder, CallerStats, check_caller_search};
use history::NodeId;
use mechanisms::proxy::{AcceptedConnection, Callers};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(60);

/// A shell line that leaves the connection open only in a grandchild, which has its own session.
/// The redirections are necessary because a shell replaces the standard input of background
/// processes.
const FORKED: &str =
    "exec 3<&0; setsid sh -c 'sleep 600 & sleep 600' <&3 3<&- & exec 0</dev/null 3<&-; wait";

/// A set of running nodes, and a finder that knows them.
struct Lab {
    listener: TcpListener,
    running: Arc<Mutex<BTreeMap<NodeId, i32>>>,
    finder: CallerFinder,
}

impl Lab {
    fn new() -> Self {
        let running = Arc::<Mutex<BTreeMap<NodeId, i32>>>::default();
        let known = Arc::clone(&running);
        let finder = CallerFinder::start(Box::new(move || known.lock().clone())).unwrap();
        Self { listener: TcpListener::bind("127.0.0.3:0").unwrap(), running, finder }
    }

    /// Opens a connection. Returns both ends, and the hub's lookup request for it.
    fn connect(&self) -> (TcpStream, TcpStream, AcceptedConnection) {
        let caller = TcpStream::connect(self.listener.local_addr().unwrap()).unwrap();
        let (accepted, from) = self.listener.accept().unwrap();
        let (SocketAddr::V4(from), SocketAddr::V4(to)) = (from, accepted.local_addr().unwrap())
        else {
            panic!("IPv6")
        };
        (caller, accepted, AcceptedConnection { from, to })
    }

    fn start(&self, node: u16, process: &Process) {
        self.running.lock().insert(NodeId(node), process.pid());
    }

    fn who(&self, call: AcceptedConnection) -> Option<NodeId> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
        let asked = async { tokio::time::timeout(PATIENCE, self.finder.who(call)).await };
        runtime.block_on(asked).expect("an answer")
    }
}

/// A process with its own group. Dropping this value ends the process and all its descendants.
struct Process(Child);

impl Process {
    /// Runs a shell line with a connection as its standard input.
    fn holding(socket: &impl AsFd, line: &str) -> Self {
        let socket: OwnedFd = socket.as_fd().try_clone_to_owned().unwrap();
        let mut command = Command::new("/bin/sh");
        command.args(["-c", line]).stdin(Stdio::from(socket)).process_group(0);
        Self(command.spawn().unwrap())
    }

    fn pid(&self) -> i32 {
        i32::try_from(self.0.id()).unwrap()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let started = super::snapshot::processes(&BTreeMap::from([(NodeId(1), self.pid())]));
        for process in started.unwrap_or_default() {
            let _ = kill(Pid::from_raw(process.node_process.pid), Signal::SIGKILL);
        }
        let _ = self.0.wait();
    }
}

#[test]
fn a_caller_is_the_node_whose_processes_hold_its_end() {
    let lab = Lab::new();
    assert_eq!(check_caller_search(), Ok(()));
    let [(socket, _a, of_socket), (other, _b, of_other)] = [lab.connect(), lab.connect()];

    // The first process holds its connection itself. The second connection is held only by a
    // descendant in another session.
    let first = Process::holding(&socket, "exec sleep 600");
    let second = Process::holding(&other, FORKED);
    drop((socket, other));
    lab.start(1, &first);
    lab.start(2, &second);
    assert_eq!((lab.who(of_socket), lab.who(of_other)), (Some(NodeId(1)), Some(NodeId(2))));

    // The third process starts after the processes were listed.
    let (late, _c, of_late) = lab.connect();
    let third = Process::holding(&late, "exec sleep 600");
    drop(late);
    lab.start(3, &third);
    assert_eq!(lab.who(of_late), Some(NodeId(3)));

    let CallerStats { found, gone, unknown, p50_us, p99_us } = lab.finder.found();
    assert_eq!((found, gone, unknown), (3, 0, 0), "all three lookups found a node");
    assert!(0 < p50_us && p50_us <= p99_us, "{p50_us} {p99_us}");
}

#[test]
fn who_is_gone_or_of_no_node_is_nobody() {
    let lab = Lab::new();
    let (held, _a, call) = lab.connect();
    let node = Process::holding(&held, "exec sleep 600");
    lab.start(1, &node);
    drop(held);
    assert_eq!(lab.who(call), Some(NodeId(1)));

    drop(node);
    assert_eq!(lab.who(call), None, "its process has ended");

    // The test process holds the connection, and it is not a node.
    let (_own, _b, call) = lab.connect();
    assert_eq!(lab.who(call), None);

    let never = AcceptedConnection { from: call.to, to: call.from };
    assert_eq!(lab.who(AcceptedConnection { from: "127.0.0.3:1".parse().unwrap(), ..never }), None);
    let error = super::find_self("127.0.0.3:1".parse().unwrap(), call.to).unwrap_err();
    assert_eq!(error, "the kernel does not report who owns a connection");

    let found = lab.finder.found();
    assert_eq!(
        (found.found, found.gone, found.unknown),
        (1, 2, 1),
        "one lookup found a node, two connections were gone, and one was held by the test"
    );
}

#[test]
fn a_socket_of_two_nodes_is_nobodys() {
    let lab = Lab::new();
    let (held, _a, call) = lab.connect();
    let [holder, other] = [(), ()].map(|()| Process::holding(&held, "exec sleep 600"));
    drop(held);
    lab.start(1, &holder);
    lab.start(2, &other);

    assert_eq!(lab.who(call), None);
    assert_eq!(lab.finder.found().unknown, 1);

    drop(other);
    assert_eq!(lab.who(call), Some(NodeId(1)), "the other has let go of it");
}

/// A pending lookup does not delay other requests, and completes once the process is registered.
#[test]
fn a_process_that_is_not_known_yet_is_waited_for_alone() {
    let lab = Lab::new();
    let [(early, _a, of_early), (held, _b, of_held)] = [lab.connect(), lab.connect()];
    let [unknown, known] = [&early, &held].map(|socket| Process::holding(socket, "exec sleep 600"));
    drop((early, held));
    lab.start(1, &known);

    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
    let looked_for = lab.finder.who(of_early);
    assert_eq!(lab.who(of_held), Some(NodeId(1)), "while the other is looked for");
    lab.start(2, &unknown);
    assert_eq!(runtime.block_on(looked_for), Some(NodeId(2)));
}

#[test]
fn a_process_that_took_the_number_of_another_is_not_that_one() {
    let lab = Lab::new();
    let (held, _a, call) = lab.connect();
    let node = Process::holding(&held, "exec sleep 600");
    drop(held);

    let nodes = BTreeMap::from([(NodeId(1), node.pid())]);
    let listed = super::snapshot::processes(&nodes).unwrap();
    let wanted =
        [super::SockDiag::open().unwrap().inode(call.from, call.to).unwrap().unwrap()].into();
    assert_eq!(super::holders(&listed, &wanted).len(), 1);

    let earlier: Vec<_> =
        listed.into_iter().map(super::snapshot::ListedProcess::started_earlier).collect();
    assert!(super::holders(&earlier, &wanted).is_empty());
}

//! Tests of the audit with constructed data and with real processes. The processes are copies of
//! this test program that run [`stand_in`].

use super::snapshot::{Holder, SocketSnapshot};
use super::table::{SocketEntry, SocketState};
use super::{Leak, NodeProcess, audit, leaks, unattributed_sockets};
use crate::DeployError;
use history::NodeId;
use mechanisms::netns::{self, Namespaces};
use nix::sys::socket::{Backlog, SockaddrIn, bind, listen};
use records::values::exit::{Exit, Failure};
use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, SocketAddrV4, TcpListener, TcpStream};
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};

/// The environment variable that tells a copy of this test program what to do as a node.
const ORDER: &str = "AUDIT_TEST_ORDER";
const MACHINE: u64 = 1;

fn process(node: u16, pid: i32) -> NodeProcess {
    NodeProcess { node: NodeId(node), pid }
}

fn at(text: &str) -> SocketAddr {
    text.parse().unwrap()
}

fn entry(local: &str, remote: &str, inode: u64) -> SocketEntry {
    SocketEntry { local: at(local), remote: at(remote), state: SocketState::Connected, inode }
}

fn listening(local: &str, inode: u64) -> SocketEntry {
    SocketEntry { state: SocketState::Listening, ..entry(local, "0.0.0.0:0", inode) }
}

/// Returns two nodes without a leak: n1 in network 11 and n2 in network 12. n1 has a connection to
/// itself and one to n2 through the hub.
fn clean() -> SocketSnapshot {
    let [of_n1, of_n2] = [process(1, 100), process(2, 200)];
    let table = vec![
        entry("10.77.0.2:50", "10.77.0.2:2380", 1),
        entry("10.77.0.2:2380", "10.77.0.2:50", 2),
        listening("10.77.0.2:2380", 3),
        entry("127.0.0.1:60", "127.0.0.1:61", 4),
        entry("127.0.0.1:61", "127.0.0.1:60", 5),
        // Connections to the hub and to the node itself that are not accepted yet.
        entry("10.77.0.2:51", "10.77.0.2:2380", 6),
        entry("10.77.0.2:2380", "10.77.0.2:51", 0),
        entry("10.77.0.1:52", "10.77.0.1:2379", 7),
        listening("0.0.0.0:2379", 8),
    ];

    let mine = Holder::Node(of_n1);
    let holders = [(1, mine), (2, Holder::Harness), (3, Holder::Harness), (4, mine), (5, mine)];
    let holders = holders.into_iter().chain([(6, mine), (7, mine), (8, mine)]);

    SocketSnapshot {
        harness_network: MACHINE,
        node_networks: [(of_n1.node, 11), (of_n2.node, 12)].into(),
        process_networks: vec![(of_n1, 11), (of_n2, 12)],
        tables: vec![(MACHINE, Vec::new()), (11, table), (12, Vec::new())],
        holders: holders.map(|(inode, holder)| (inode, vec![holder])).collect(),
        devices: [(of_n1.node, vec!["lo".to_owned()]), (of_n2.node, vec!["lo".to_owned()])].into(),
    }
}

fn found(snapshot: &SocketSnapshot) -> Vec<String> {
    leaks(snapshot).iter().map(Leak::to_string).collect()
}

#[test]
fn what_goes_through_the_hub_is_no_leak() {
    let snapshot = clean();
    assert_eq!(found(&snapshot), Vec::<String>::new());
    assert!(unattributed_sockets(&snapshot).is_empty(), "{:?}", unattributed_sockets(&snapshot));
}

#[test]
fn an_end_of_another_node_is_a_leak_wherever_it_is() {
    let mut snapshot = clean();
    snapshot.holders.insert(2, vec![Holder::Harness, Holder::Node(process(2, 201))]);
    let in_network = "10.77.0.2:50 to 10.77.0.2:2380 in the network of n1";
    let wanted = [
        format!("n1 (process 100) is connected to n2 (process 201) past the proxies, {in_network}"),
        "n2 (process 201) holds a socket in the network of n1, 10.77.0.2:2380 to 10.77.0.2:50"
            .to_owned(),
    ];
    assert_eq!(found(&snapshot), wanted);

    // A connection to another node that is not accepted yet.
    let mut snapshot = clean();
    snapshot.holders.insert(3, vec![Holder::Node(process(2, 200))]);
    assert!(found(&snapshot).iter().any(|leak| leak.contains("10.77.0.2:51 to 10.77.0.2:2380 in")));

    // In a shared network, a connection seen from both ends is reported once.
    let mut snapshot = SocketSnapshot { harness_network: MACHINE, ..SocketSnapshot::default() };
    let [a, b] = ["127.0.0.1:5", "127.0.0.1:6"];
    snapshot.tables = vec![(MACHINE, vec![entry(b, a, 21), entry(a, b, 22)])];
    snapshot.holders = [(21, vec![Holder::Node(process(2, 200))])].into();
    snapshot.holders.insert(22, vec![Holder::Harness]);
    assert_eq!(found(&snapshot), Vec::<String>::new(), "a connection to the harness is no leak");

    snapshot.holders.insert(22, vec![Holder::Node(process(1, 100))]);
    let wanted = "n1 (process 100) is connected to n2 (process 200) past the proxies, \
                  127.0.0.1:5 to 127.0.0.1:6 in the network of the harness";
    assert_eq!(found(&snapshot), [wanted]);

    // The leak is also found while one end is being closed.
    snapshot.tables[0].1[1].state = SocketState::Ending;
    assert_eq!(found(&snapshot), [wanted]);
}

#[test]
fn in_a_network_that_all_share_no_socket_has_two_nodes_and_nobody_is_elsewhere() {
    let [of_n1, of_n2] = [process(1, 100), process(2, 200)];
    let mut snapshot = SocketSnapshot { harness_network: MACHINE, ..SocketSnapshot::default() };
    snapshot.process_networks = vec![(of_n1, MACHINE), (of_n2, MACHINE)];

    // Each node connects to the address that its peer advertises. The hub accepts the connection
    // there, and opens another one to the peer.
    let table = vec![
        entry("127.130.5.1:50", "127.130.4.2:2380", 1),
        entry("127.130.4.2:2380", "127.130.5.1:50", 2),
        entry("127.130.4.1:51", "127.130.5.2:2380", 3),
        entry("127.130.5.2:2380", "127.130.4.1:51", 4),
        listening("127.130.4.2:2380", 5),
        listening("127.130.5.2:2380", 6),
    ];
    snapshot.tables = vec![(MACHINE, table)];
    let holders = [(1, Holder::Node(of_n1)), (2, Holder::Harness), (3, Holder::Harness)];
    let holders = holders.into_iter().chain([(4, Holder::Node(of_n2)), (5, Holder::Harness)]);
    snapshot.holders = holders.map(|(inode, holder)| (inode, vec![holder])).collect();
    snapshot.holders.insert(6, vec![Holder::Node(of_n2), Holder::Node(process(2, 201))]);

    assert_eq!(found(&snapshot), Vec::<String>::new());
    assert!(unattributed_sockets(&snapshot).is_empty());

    // Both nodes hold one socket.
    snapshot.holders.insert(1, vec![Holder::Node(of_n2), Holder::Node(of_n1)]);
    let wanted = "n1 (process 100) and n2 (process 200) hold the same socket, \
                  127.130.5.1:50 to 127.130.4.2:2380 in the network of the harness";
    assert_eq!(found(&snapshot), [wanted]);
    snapshot.holders.insert(1, vec![Holder::Node(of_n1)]);

    // A connection that bypasses the hub and is not accepted yet.
    snapshot.tables[0].1.push(entry("127.130.5.1:52", "127.130.5.2:2380", 7));
    snapshot.holders.insert(7, vec![Holder::Node(of_n1)]);
    let wanted = "n1 (process 100) is connected to n2 (process 200) past the proxies, \
                  127.130.5.1:52 to 127.130.5.2:2380 in the network of the harness";
    assert!(found(&snapshot).contains(&wanted.to_owned()), "{:?}", found(&snapshot));
    snapshot.tables[0].1.pop();

    // The process of n2 is in a foreign network.
    snapshot.process_networks[1].1 = 99;
    let wanted =
        "n2 (process 200) is not in the network of its node but in a network outside this run";
    assert_eq!(found(&snapshot), [wanted]);
}

#[test]
fn a_network_has_only_processes_of_its_node_and_no_way_out() {
    let mut snapshot = clean();
    snapshot.process_networks.extend([
        (process(1, 101), 12),
        (process(1, 102), MACHINE),
        (process(2, 202), 99),
    ]);
    snapshot.devices.insert(NodeId(2), ["lo", "eth0", "sit0", "eth1"].map(str::to_owned).to_vec());

    let wanted = [
        "n1 (process 101) is not in the network of its node but in the network of n2",
        "n1 (process 102) is not in the network of its node but in the network of the harness",
        "n2 (process 202) is not in the network of its node but in a network outside this run",
        "the network of n2 has a device that the harness did not create: eth1",
    ];
    assert_eq!(found(&snapshot), wanted);
}

#[test]
fn a_socket_without_a_holder_is_a_suspect_and_not_yet_a_leak() {
    let mut snapshot = clean();
    // The socket with the inode 2 loses its holder.
    snapshot.holders.remove(&2);
    assert_eq!(found(&snapshot), Vec::<String>::new(), "it may have been closed meanwhile");

    let suspects = unattributed_sockets(&snapshot);
    assert_eq!(suspects.keys().collect::<Vec<_>>(), [&2]);
    let wanted = "no process of this run holds the end 10.77.0.2:2380 of a connection to 10.77.0.2:50 in the network of n1";
    assert_eq!(suspects[&2].to_string(), wanted);

    // In a shared network, any process may hold a connection.
    snapshot.node_networks.clear();
    assert!(unattributed_sockets(&snapshot).is_empty());
}

/// A node: a copy of this test program, which ends when this value is dropped.
struct Node(Child);

impl Node {
    /// Starts a node, and waits until it has carried out `order`.
    fn start(mut command: Command, order: &str) -> Self {
        command.args(["--exact", "audit::tests::stand_in", "--ignored", "--nocapture"]);
        command.env(ORDER, order).stdin(Stdio::piped()).stdout(Stdio::piped()).process_group(0);
        let mut child = command.stderr(Stdio::null()).spawn().unwrap();
        let lines = BufReader::new(child.stdout.as_mut().unwrap()).lines();
        let done = lines.map_while(Result::ok).any(|line| line.contains("done"));
        assert!(done, "{order}");
        Self(child)
    }

    fn pid(&self) -> i32 {
        i32::try_from(self.0.id()).unwrap()
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn own() -> Command {
    Command::new(std::env::current_exe().unwrap())
}

/// The main function of a stand-in node, not a test. It connects to the given address, if any, and
/// then waits until it is killed.
#[test]
#[ignore = "a program that other tests start"]
fn stand_in() {
    let Ok(order) = std::env::var(ORDER) else { return };
    let called = order.strip_prefix("call ").map(|at| TcpStream::connect(at).unwrap());
    println!("done");
    let _ = std::io::stdin().read_line(&mut String::new());
    drop(called);
}

/// Audits these processes as n1 and n2.
fn seen(nodes: [&Node; 2], namespaces: Option<&Namespaces>) -> Result<usize, DeployError> {
    seen_below(nodes, namespaces, None)
}

fn seen_below(
    nodes: [&Node; 2],
    namespaces: Option<&Namespaces>,
    supervisor: Option<i32>,
) -> Result<usize, DeployError> {
    let pids: BTreeMap<NodeId, i32> =
        [1, 2].map(NodeId).into_iter().zip(nodes.map(Node::pid)).collect();
    audit(|| pids.clone(), namespaces, supervisor)
}

/// Makes the child of `command` inherit these descriptors.
fn with(mut command: Command, fds: Vec<i32>) -> Command {
    let inherit = move || {
        for fd in &fds {
            // SAFETY: a plain system call on a descriptor that is open in this child.
            if unsafe { libc::fcntl(*fd, libc::F_SETFD, 0) } < 0 {
                return Err(std::io::Error::last_os_error());
            }
        }
        Ok(())
    };
    // SAFETY: the closure makes one system call per descriptor between fork and exec.
    unsafe { command.pre_exec(inherit) };
    command
}

#[test]
fn a_node_that_calls_another_is_seen() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let at = listener.local_addr().unwrap();
    let caller = Node::start(own(), &format!("call {at}"));
    let other = Node::start(own(), "wait");
    let accepted = listener.accept().unwrap().0;
    assert!(seen([&caller, &other], None).unwrap() > 0, "this process has the other end");
    let callee = Node::start(with(own(), vec![accepted.as_raw_fd()]), "wait");
    let error = seen([&caller, &callee], None).unwrap_err();
    let DeployError::Bypassed(leaks) = &error else { panic!("{error}") };
    let [Leak::Direct { between, ends, .. }] = leaks.as_slice() else { panic!("{leaks:?}") };
    let mut wanted = [(process(1, caller.pid()), false), (process(2, callee.pid()), true)];
    wanted.sort();
    assert_eq!(*between, wanted.map(|(process, _)| process));
    assert_eq!(wanted.map(|(_, called)| called), ends.map(|end| end == at));
    let failure = Failure::from(error);
    assert_eq!(failure.exit, Exit::Error);
    assert!(failure.message.contains("past the proxies") && !failure.hints.is_empty(), "{failure}");
    drop((accepted, callee));
    assert!(seen([&caller, &other], None).is_ok(), "it is gone");
}

/// The leak is found even if the child has left the node's process group.
#[test]
fn a_child_of_a_node_that_calls_another_is_seen() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let at = listener.local_addr().unwrap();
    for start in ["\"$@\" & wait", "setsid \"$@\" & wait"] {
        let mut shell = Command::new("/bin/sh");
        // The child ends when its standard input is closed, even if it has left the group.
        shell.args(["-c", &format!("exec 3<&0; {}", start.replace(" &", " <&3 &")), "sh"]);
        shell.arg(std::env::current_exe().unwrap());

        let caller = Node::start(shell, &format!("call {at}"));
        let accepted = listener.accept().unwrap().0;
        let callee = Node::start(with(own(), vec![accepted.as_raw_fd()]), "wait");

        let error = seen([&caller, &callee], None).unwrap_err();
        let DeployError::Bypassed(leaks) = &error else { panic!("{error}") };
        let [Leak::Direct { between, .. }] = leaks.as_slice() else { panic!("{leaks:?}") };
        let child = between.iter().find(|process| process.node == NodeId(1)).unwrap();
        assert!(child.pid != caller.pid(), "{start}: it is the child that calls");
    }
}

#[test]
fn a_process_that_has_left_its_node_is_seen_by_its_sockets() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let nodes = [(), ()].map(|()| Node::start(own(), "wait"));
    // The process is started by the stand-in for the supervisor, so it belongs to no known node.
    let mut command = Command::new("/bin/sh");
    command.args(["-c", "exec 3<&0; sleep 600 <&3 3<&- & echo $!; exec 0</dev/null 3<&-; wait"]);
    command.stdin(Stdio::from(OwnedFd::from(listener.try_clone().unwrap())));
    let mut supervisor = Node(command.stdout(Stdio::piped()).spawn().unwrap());
    let mut line = String::new();
    BufReader::new(supervisor.0.stdout.take().unwrap()).read_line(&mut line).unwrap();
    let stray: i32 = line.trim().parse().unwrap();

    assert!(seen([&nodes[0], &nodes[1]], None).is_ok(), "without a supervisor nobody is below it");
    let error = seen_below([&nodes[0], &nodes[1]], None, Some(supervisor.pid())).unwrap_err();
    let DeployError::Bypassed(leaks) = &error else { panic!("{error}") };
    let [Leak::UnassignedProcess { pid, ends, .. }] = leaks.as_slice() else { panic!("{leaks:?}") };
    assert_eq!((*pid, ends[0]), (stray, listener.local_addr().unwrap()));

    nix::sys::signal::kill(nix::unistd::Pid::from_raw(stray), nix::sys::signal::Signal::SIGKILL)
        .unwrap();
    assert!(
        seen_below([&nodes[0], &nodes[1]], None, Some(supervisor.pid())).is_ok(),
        "the leak ends with the process"
    );
}

#[test]
fn a_node_outside_of_its_network_or_with_a_socket_of_another_is_seen() {
    if let Err(why) = netns::probe() {
        return writeln!(std::io::stderr().lock(), "skipped: {why}").unwrap();
    }
    let [n1, n2] = [1, 2].map(NodeId);
    let namespaces = Namespaces::start(&[n1, n2]).unwrap();
    let within = |node: NodeId| {
        let door = namespaces.handle(node).unwrap();
        let mut command = own();
        // SAFETY: the closure only makes system calls between fork and exec.
        unsafe { command.pre_exec(move || Ok(door.enter()?)) };
        command
    };
    let leaks = |nodes: [&Node; 2]| match seen(nodes, Some(&namespaces)) {
        Ok(_) => Vec::new(),
        Err(DeployError::Bypassed(leaks)) => leaks,
        Err(error) => panic!("{error}"),
    };
    let at = SocketAddrV4::new(netns::address(n1), 2380);
    let listener = namespaces.stream_socket(n1).unwrap();
    bind(listener.as_raw_fd(), &SockaddrIn::from(at)).unwrap();
    listen(&listener, Backlog::new(8).unwrap()).unwrap();
    let caller = Node::start(within(n1), &format!("call {at}"));
    let other = Node::start(within(n2), "wait");
    assert_eq!(leaks([&caller, &other]), [], "a call to this process");

    let outside = Node::start(own(), "wait");
    let network = "the network of the harness".to_owned();
    let astray = Leak::WrongNetwork { process: process(2, outside.pid()), network };
    assert_eq!(leaks([&caller, &outside]), [astray]);

    let callee = Node::start(with(within(n2), vec![listener.as_raw_fd()]), "wait");
    let leaks = leaks([&caller, &callee]);
    let [Leak::Direct { between, .. }, Leak::ForeignSocket { process: holder, network, .. }] =
        leaks.as_slice()
    else {
        panic!("{leaks:?}");
    };
    let mut wanted = [process(1, caller.pid()), process(2, callee.pid())];
    wanted.sort();
    assert_eq!((between, holder), (&wanted, &process(2, callee.pid())));
    assert_eq!(network, "the network of n1");
}

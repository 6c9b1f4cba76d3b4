//! Tests that real kernels accept what the switch carries and forges.

use super::*;
use faults::{AcceptPolicy, Heal, LinkRule};
use nix::sys::socket::{SockaddrIn, bind, connect};
use std::io::ErrorKind;
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::os::fd::AsRawFd;
use std::os::unix::process::CommandExt;
use std::time::Duration;

const N1: NodeId = NodeId(1);
const N2: NodeId = NodeId(2);
const LINK: Link = Link::new(N1, N2);
/// A low port, which even a node without root may use.
pub(super) const PORT: u16 = 80;
pub(super) const PATIENCE: Duration = Duration::from_secs(20);

fn network() -> Option<PacketNetwork> {
    if let Err(why) = probe() {
        writeln!(std::io::stderr().lock(), "skipped: {why}").unwrap();
        return None;
    }
    Some(PacketNetwork::start(&[N1, N2], NetworkPlan::default()).unwrap())
}

pub(super) fn listen(network: &PacketNetwork) -> TcpListener {
    let listener =
        network.namespaces.listen(N2, SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, PORT)).unwrap();
    listener.set_nonblocking(false).unwrap();
    listener
}

pub(super) fn call(
    network: &PacketNetwork,
    from: NodeId,
    to: Ipv4Addr,
) -> std::io::Result<TcpStream> {
    let stream = TcpStream::from(network.namespaces.stream_socket(from)?);
    stream.set_nonblocking(false)?;
    stream.set_read_timeout(Some(PATIENCE))?;
    stream.set_write_timeout(Some(PATIENCE))?;
    connect(stream.as_raw_fd(), &SockaddrIn::from(SocketAddrV4::new(to, PORT)))?;
    Ok(stream)
}

pub(super) fn udp(network: &PacketNetwork, host: NodeId) -> UdpSocket {
    let socket = UdpSocket::from(network.namespaces.datagram_socket(host).unwrap());
    bind(socket.as_raw_fd(), &SockaddrIn::new(0, 0, 0, 0, PORT)).unwrap();
    socket.set_read_timeout(Some(PATIENCE)).unwrap();
    socket
}

/// Waits for something that another thread does.
pub(super) fn eventually(mut is_true: impl FnMut() -> bool) {
    let deadline = Instant::now() + PATIENCE;
    while !is_true() {
        assert!(Instant::now() < deadline);
        std::thread::sleep(Duration::from_millis(1));
    }
}

fn follow(network: &PacketNetwork, rule: LinkRule) {
    network
        .replace_plan(NetworkPlan { rules: [(LINK, rule)].into(), ..NetworkPlan::default() })
        .unwrap();
}

fn await_held(network: &PacketNetwork, packets: u64) {
    let deadline = Instant::now() + PATIENCE;
    while network.totals().held < packets {
        assert!(Instant::now() < deadline, "{:?}", network.totals());
        std::thread::sleep(Duration::from_millis(1));
    }
}

#[test]
fn a_stream_arrives_whole_despite_repeated_and_reordered_packets() {
    let Some(network) = network() else { return };
    let listener = listen(&network);
    network.begin(1, &[LINK], Disturbance::Repeat, 5, 1);
    network.begin(2, &[LINK], Disturbance::Reorder(Duration::from_millis(2)), 5, 2);

    let mut caller = call(&network, N1, address(N2)).unwrap();
    let (mut callee, from) = listener.accept().unwrap();
    assert_eq!(from.ip(), address(N1));

    let sent: Vec<u8> = (0..1_000_000_u32).flat_map(u32::to_ne_bytes).collect();
    let mut received = Vec::new();
    std::thread::scope(|scope| {
        let sent = &sent;
        scope.spawn(move || caller.write_all(sent).unwrap());
        callee.set_read_timeout(Some(PATIENCE)).unwrap();
        callee.read_to_end(&mut received).unwrap();
    });

    assert!(received == sent);
    assert!([1, 2].into_iter().all(|id| network.end(id)[&LINK].affected > 0));
    assert_eq!(network.totals().overflowed, 0, "no packet was lost for lack of room");
}

#[test]
fn datagrams_wait_behind_a_cut_and_large_ones_arrive_whole() {
    let Some(network) = network() else { return };
    let one = udp(&network, N1);
    let other = udp(&network, N2);
    assert!(
        network.namespaces.has_udp_port(N1, PORT)
            && !network.namespaces.has_udp_port(CLIENTS, PORT)
    );

    follow(&network, LinkRule::hold(Heal::Deliver));
    one.send_to(&[7; 20_000], (address(N2), PORT)).unwrap();
    // The datagram travels in fragments.
    await_held(&network, 3);
    let mut buffer = vec![0; 30_000];
    other.set_nonblocking(true).unwrap();
    assert_eq!(other.recv(&mut buffer).unwrap_err().kind(), ErrorKind::WouldBlock);
    other.set_nonblocking(false).unwrap();

    follow(&network, LinkRule::default());
    assert_eq!(other.recv(&mut buffer).unwrap(), 20_000);
}

#[test]
fn kernels_accept_the_resets_of_a_cut_and_of_a_refusal() {
    let Some(network) = network() else { return };
    let listener = listen(&network);
    let mut caller = call(&network, N1, address(N2)).unwrap();
    let (mut callee, _) = listener.accept().unwrap();
    callee.set_read_timeout(Some(PATIENCE)).unwrap();

    follow(&network, LinkRule::hold(Heal::Cut));
    caller.write_all(b"lost").unwrap();
    await_held(&network, 1);
    follow(&network, LinkRule::accepting(AcceptPolicy::Refuse));

    for end in [&mut caller, &mut callee] {
        assert_eq!(end.read(&mut [0; 4]).unwrap_err().kind(), ErrorKind::ConnectionReset);
    }
    assert_eq!(call(&network, N1, address(N2)).unwrap_err().kind(), ErrorKind::ConnectionRefused);

    // The rule does not apply to clients.
    let _client = call(&network, CLIENTS, address(N2)).unwrap();
    let _accepted = listener.accept().unwrap();
    assert_eq!(network.client_connections().len(), 1);
}

#[test]
fn a_host_without_power_is_silent_and_then_resets_only_what_is_sent_to_it() {
    let Some(network) = network() else { return };
    let listener = listen(&network);
    let [mut idle, mut busy] = [N1, CLIENTS].map(|from| call(&network, from, address(N2)).unwrap());
    let accepted = [(); 2].map(|()| listener.accept().unwrap());

    network.switch_power(N2, PowerStep::Off).unwrap();
    drop((listener, accepted));
    let effects = network.switch_power(N2, PowerStep::Reset).unwrap();
    assert!(effects.contains(&PowerEffect::NewNetworkStack), "{effects:?}");

    // The port has no `SO_REUSEADDR`, so any socket of the old host would block it.
    let _listener = listen(&network);
    assert!(
        !network.namespaces.can_connect(N1, SocketAddrV4::new(address(N2), PORT)),
        "the host has no power yet"
    );
    network.switch_power(N2, PowerStep::On).unwrap();

    busy.write_all(b"?").unwrap();
    assert_eq!(busy.read(&mut [0]).unwrap_err().kind(), ErrorKind::ConnectionReset);
    call(&network, N1, address(N2)).unwrap();

    // An orphan would repeat its FIN after 200 ms and after 600 ms.
    idle.set_read_timeout(Some(Duration::from_millis(700))).unwrap();
    assert_eq!(idle.read(&mut [0]).unwrap_err().kind(), ErrorKind::WouldBlock);
    assert_eq!(network.totals().overflowed, 0);
}

#[test]
fn a_machine_keeps_its_own_folders_and_boot_id_until_its_power_fails() {
    let Some(network) = network() else { return };
    let [needed, other] = [(); 2].map(|()| tempfile::tempdir_in("/tmp").unwrap());
    std::fs::write(other.path().join("program"), "linked\n").unwrap();
    let namespaces = &network.namespaces;
    namespaces.create_machines(&crate::netns::VOLATILE_FOLDERS, &[needed.path().into()]).unwrap();

    let run = |node, line: &str| {
        let host = namespaces.handle(node).unwrap();
        let mut command = std::process::Command::new("sh");
        command.args(["-ec", line]).env("N", needed.path()).env("O", other.path());
        // SAFETY: `enter` makes only system calls.
        let output = unsafe { command.pre_exec(move || Ok(host.enter()?)) }.output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    };

    let look = |node| {
        let seen = run(
            node,
            "cat /proc/sys/kernel/random/boot_id; cat /run/own /tmp/own /dev/shm/own || :",
        );
        let (id, files) = seen.split_once('\n').unwrap();
        (id.to_owned(), files.to_owned())
    };

    let (first, _) = look(N1);
    run(N1, "for at in /run /tmp /dev/shm $N; do printf x >$at/own; done");
    assert_eq!(
        look(N1),
        (first.clone(), "xxx".to_owned()),
        "n1 sees its own file in each of the three folders"
    );
    assert!(look(N2).0 != first && look(N2).1.is_empty(), "n2 has its own boot id and folders");

    // A node cannot change the real files that it sees.
    run(N1, "mkdir -p $O; echo changed >$O/program; rm -r $O");
    assert_eq!(std::fs::read(other.path().join("program")).unwrap(), b"linked\n");

    // A reboot brings a new boot id and empty folders, but keeps the needed folder.
    assert_eq!(
        network.switch_power(N1, PowerStep::Reset).unwrap().len(),
        7,
        "three emptied folders, the boot id, and three effects on the network"
    );
    assert!(look(N1).0 != first && look(N1).1.is_empty());
    assert_eq!(run(N1, "cat $N/own; cd $N; pwd -P"), format!("x{}\n", needed.path().display()));

    if run(N1, "stat -fc %T /tmp") == "tmpfs\n" {
        return eprintln!("skipped: the kernel allows no overlay of /tmp");
    }
    assert_eq!(run(N1, "cat $O/program"), "linked\n");
}

/// The address is one for documentation, and the packets never leave the namespaces of this test.
#[test]
fn a_call_to_the_outside_fails_at_once() {
    let Some(network) = network() else { return };
    let outside = Ipv4Addr::new(192, 0, 2, 1);
    assert_eq!(call(&network, CLIENTS, outside).unwrap_err().kind(), ErrorKind::NetworkUnreachable);

    let socket = udp(&network, N1);
    socket.connect((outside, 53)).and_then(|()| socket.send(b"?")).unwrap();
    assert_eq!(socket.recv(&mut [0]).unwrap_err().kind(), ErrorKind::NetworkUnreachable);

    let totals = network.totals();
    assert_eq!(
        (totals.delivered, totals.outside.len()),
        (0, 2),
        "both destinations are noted, and nothing is delivered"
    );
}

#[test]
fn a_process_on_a_host_has_its_name_and_knows_the_others() {
    let Some(network) = network() else { return };
    let host = network.namespaces.handle(N2).unwrap();
    let mut command = std::process::Command::new("cat");
    command.args(["/proc/sys/kernel/hostname", "/etc/hosts"]);
    // SAFETY: `enter` makes only system calls.
    unsafe { command.pre_exec(move || Ok(host.enter()?)) };
    let printed = String::from_utf8(command.output().unwrap().stdout).unwrap();
    let hosts = "10.77.0.1 n1\n10.77.0.2 n2\n10.77.255.1 clients\n";
    assert_eq!(printed, format!("n2\n127.0.0.1 localhost\n::1 localhost\n{hosts}"));
    assert!(!std::fs::read_to_string("/etc/hosts").unwrap().contains(hosts));
}

//! Tests that real kernels accept what the switch carries and forges.

use super::*;
use crate::network::link::{Heal, LinkRule};
use crate::network::pace::AcceptPolicy;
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
    assert_eq!(network.totals().overflowed, 0);
}

#[test]
fn datagrams_wait_behind_a_cut_and_large_ones_arrive_whole() {
    let Some(network) = network() else { return };
    let (one, other) = (udp(&network, N1), udp(&network, N2));
    assert!(
        network.namespaces.has_udp_port(N1, PORT)
            && !network.namespaces.has_udp_port(CLIENTS, PORT)
    );
    follow(&network, LinkRule::hold(Heal::Deliver));
    one.send_to(&[7; 20_000], (address(N2), PORT)).unwrap();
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
    let _client = call(&network, CLIENTS, address(N2)).unwrap();
    assert_eq!(network.client_connections().len(), 1);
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
    assert_eq!((totals.delivered, totals.outside.len()), (0, 2));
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

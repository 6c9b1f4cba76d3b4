//! Tests a network of containers: the switch with forged frames, and then real macvlan devices.

use super::*;
use crate::packets::frame::{self, ACK, Packet, RST, SYN, Segment};
use crate::packets::switch::{Ports, Sent, Switch};
use crate::packets::tests::{PATIENCE, eventually};
use faults::{ClientRule, Heal, Link, LinkRule};
use nix::sys::socket::{SockaddrIn, bind, connect, setsockopt, sockopt};
use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddrV4, TcpListener, TcpStream, UdpSocket};
use std::os::fd::AsRawFd;
use std::os::unix::process::CommandExt;
use std::sync::Arc;
use std::time::Instant;

const N1: NodeId = NodeId(1);
const N2: NodeId = NodeId(2);
const LINK: Link = Link::new(N1, N2);
pub(in crate::packets) const N1_FRONT: Ipv4Addr = Ipv4Addr::new(10, 1, 0, 2);
pub(in crate::packets) const N2_FRONT: Ipv4Addr = Ipv4Addr::new(10, 1, 0, 3);
pub(in crate::packets) const N1_BACK: Ipv4Addr = Ipv4Addr::new(10, 2, 0, 2);
/// A container that runs the client program.
const DRIVER: Ipv4Addr = Ipv4Addr::new(10, 1, 0, 254);
/// A service in the second network only.
const STORE: Ipv4Addr = Ipv4Addr::new(10, 2, 0, 3);
const CLIENTS_FRONT: Ipv4Addr = Ipv4Addr::new(10, 1, 0, 253);
const PROBES_FRONT: Ipv4Addr = Ipv4Addr::new(10, 1, 0, 252);
const PORT: u16 = 80;

fn subnets() -> [Subnet; 2] {
    ["10.1.0.0/24", "10.2.0.0/24"].map(|subnet| subnet.parse().unwrap())
}

fn containers() -> Vec<Container> {
    let container = |host, addresses: &[Ipv4Addr], name: &str| {
        Container::new(host, addresses.iter().map(|at| (*at, vec![name.to_owned()])).collect())
    };
    vec![
        container(Some(N1), &[N1_FRONT, N1_BACK], "first"),
        container(Some(N2), &[N2_FRONT], "n1"),
        container(Some(CLIENTS), &[DRIVER], "two\nlines"),
        container(None, &[STORE], "store"),
    ]
}

pub(in crate::packets) fn table() -> Table {
    address_table(&subnets(), &containers()).unwrap()
}

/// The packets that have arrived, and a container that is not running.
#[derive(Default)]
struct Arrivals {
    packets: Vec<(Ipv4Addr, Packet)>,
    stopped: Option<Ipv4Addr>,
}

impl Ports for Arrivals {
    fn send(&mut self, to: Ipv4Addr, frame: &[u8]) -> Sent {
        if self.stopped == Some(to) {
            return Sent::NoReceiver;
        }
        self.packets.push((to, Packet::parse(frame).unwrap()));
        Sent::Delivered
    }
}

fn switch(plan: NetworkPlan) -> Switch<Arrivals> {
    let table = Arc::new(table());
    let now = Instant::now();
    let mut switch = Switch::new(table, NetworkPlan::default(), Arrivals::default(), now);
    switch.apply(plan, now);
    switch
}

/// Sends a segment, and returns who has received something.
fn send(switch: &mut Switch<Arrivals>, from: Ipv4Addr, to: Ipv4Addr, flags: u8) -> Vec<Ipv4Addr> {
    let [source, destination] = [from, to].map(|address| SocketAddrV4::new(address, PORT));
    let segment = Segment { sequence: 1, acknowledged: 1, flags };
    switch.receive(from, &frame::tcp(source, destination, segment, &[]), Instant::now());
    switch.ports.packets.drain(..).map(|(to, _)| to).collect()
}

fn holding(links: &[Link]) -> NetworkPlan {
    let rules = links.iter().map(|link| (*link, LinkRule::hold(Heal::Deliver))).collect();
    NetworkPlan { rules, ..NetworkPlan::default() }
}

#[test]
fn a_subnet_knows_its_addresses() {
    let subnet: Subnet = "10.1.0.9/29".parse().unwrap();
    assert_eq!(subnet.to_string(), "10.1.0.8/29");
    // The addresses of the network and of its broadcast are left out.
    assert_eq!(
        Vec::from_iter(subnet.addresses().map(|at| at.octets()[3])),
        [9, 10, 11, 12, 13, 14]
    );
    assert_eq!("255.255.255.255/32".parse::<Subnet>().unwrap().addresses().count(), 0);

    let [wider, beside] = ["10.0.0.0/8", "10.1.0.16/29"].map(|other| other.parse().unwrap());
    assert!(subnet.overlaps(wider) && wider.overlaps(subnet) && !subnet.overlaps(beside));

    for wrong in ["10.1.0.0", "10.1.0.0/0", "10.1.0.0/33", "fd00::/64"] {
        assert!(wrong.parse::<Subnet>().is_err(), "{wrong}");
    }
}

#[test]
fn addresses_that_do_not_fit_are_refused() {
    let error = |subnet: &str, addresses: &[Ipv4Addr]| {
        let addresses = addresses.iter().map(|at| (*at, Vec::new())).collect();
        address_table(&[subnet.parse().unwrap()], &[Container::new(None, addresses)]).unwrap_err()
    };
    assert!(error("10.1.0.0/30", &[N1_FRONT]).contains("two free addresses"));
    assert!(error("10.1.0.0/24", &[N1_BACK]).contains("no network has"));
    assert!(error("10.1.0.0/24", &[N1_FRONT; 2]).contains("two containers"));
}

#[test]
fn the_names_of_containers_come_before_ours() {
    let names = host_names(&table(), &containers());
    let names: Vec<String> = names.iter().map(|(at, name)| format!("{at} {name}")).collect();
    let containers = "10.1.0.2 first, 10.2.0.2 first, 10.1.0.3 n1, 10.2.0.3 store";
    let ours = "10.1.0.3 n2, 10.1.0.253 clients, 10.1.0.252 probes";
    assert_eq!(names.join(", "), format!("{containers}, {ours}"));
}

#[test]
fn a_packet_stays_in_the_subnet_of_its_sender() {
    let mut switch = switch(holding(&[LINK]));
    assert_eq!(
        send(&mut switch, N1_BACK, STORE, ACK),
        [STORE],
        "the cut does not affect the way to the store"
    );

    for stranger in [STORE, N1_BACK, Ipv4Addr::new(10, 2, 0, 255)] {
        assert_eq!(send(&mut switch, N2_FRONT, stranger, ACK), [N2_FRONT], "it is turned back");
    }
    assert_eq!((switch.totals.turned_back, switch.totals.outside.len()), (3, 0));

    // A broadcast reaches the sender's subnet, but the copy for n2 waits behind the cut.
    assert_eq!(send(&mut switch, N1_BACK, Ipv4Addr::BROADCAST, ACK), [STORE]);
    assert_eq!(send(&mut switch, N1_FRONT, Ipv4Addr::new(10, 1, 0, 255), ACK), [DRIVER]);

    switch.apply(NetworkPlan::default(), Instant::now());
    assert_eq!(Vec::from_iter(switch.ports.packets.iter().map(|(to, _)| *to)), [N2_FRONT]);
}

#[test]
fn the_gateway_of_a_container_knows_no_name() {
    let mut switch = switch(NetworkPlan::default());
    // A UDP header with these ports, and a DNS header with these flags.
    let datagram = |flags: [u8; 2], ports: [u8; 4]| {
        [&ports[..], &[0, 20, 0, 0, 7, 7], &flags, &[0; 8]].concat()
    };

    let gateway = Ipv4Addr::new(10, 1, 0, 1);
    let question = datagram([1, 0], [0, 99, 0, 53]);
    let mut ask = |to, body: &[u8]| {
        let frame = frame::ip_frame(N1_FRONT, to, 17, body);
        switch.receive(N1_FRONT, &frame, Instant::now());
        let (_, reply) = switch.ports.packets.pop().unwrap();
        (reply.destination.port() == 99)
            .then(|| frame::no_such_name(&frame, &Packet::parse(&frame)?))?
    };

    // The flags say that this is an answer, and that the name does not exist.
    let answer = datagram([0x85, 0x83], [0, 53, 0, 99]);
    assert_eq!(ask(gateway, &question), Some(frame::ip_frame(gateway, N1_FRONT, 17, &answer)));
    assert_eq!(
        (ask(STORE, &question), ask(gateway, &question[..19])),
        (None, None),
        "only the gateway answers, and only a complete question"
    );
}

#[test]
fn faults_of_clients_act_on_their_container_but_not_on_probes_and_services() {
    let hold = LinkRule::hold(Heal::Deliver);
    let clients = [(N1, ClientRule { inward: hold, outward: hold })].into();
    let mut switch = switch(NetworkPlan { clients, ..holding(&[Link::new(PROBES, N1)]) });
    assert!(
        send(&mut switch, DRIVER, N1_FRONT, ACK).is_empty(),
        "the container of the clients is cut off from n1"
    );
    assert!(
        send(&mut switch, CLIENTS_FRONT, N1_FRONT, ACK).is_empty(),
        "so is the host of the clients"
    );
    assert_eq!(send(&mut switch, PROBES_FRONT, N1_FRONT, ACK), [N1_FRONT]);
    assert_eq!(send(&mut switch, STORE, N1_BACK, ACK), [N1_BACK]);

    for (caller, callee) in [(DRIVER, N2_FRONT), (CLIENTS_FRONT, DRIVER)] {
        assert_eq!(send(&mut switch, caller, callee, SYN), [callee]);
        send(&mut switch, callee, caller, SYN | ACK);
        send(&mut switch, caller, callee, ACK);
    }
    assert_eq!(
        Vec::from_iter(switch.client_connections().iter().map(|connection| connection.node)),
        [N2],
        "a call between two clients is no connection to a node"
    );

    let applied = switch.apply(NetworkPlan::default(), Instant::now());
    assert_eq!(Vec::from_iter(applied.counters.into_keys()), [LINK, LINK.reversed()]);
}

#[test]
fn a_call_to_a_stopped_container_is_refused_but_not_across_a_cut() {
    let mut switch = switch(NetworkPlan::default());
    switch.ports.stopped = Some(N2_FRONT);
    assert_eq!(
        send(&mut switch, N1_FRONT, N2_FRONT, SYN),
        [N1_FRONT],
        "the refusal goes back to the caller"
    );
    assert!(send(&mut switch, N1_FRONT, N2_FRONT, ACK).is_empty(), "only a call is refused");

    // The refusal waits behind a cut of the way back, and arrives with the heal.
    switch.apply(holding(&[LINK.reversed()]), Instant::now());
    assert!(send(&mut switch, N1_FRONT, N2_FRONT, SYN).is_empty());
    switch.apply(NetworkPlan::default(), Instant::now());
    assert!(switch.ports.packets[0].1.has(RST));
    assert_eq!(switch.totals.no_receiver, 3, "none of the three packets had a receiver");
}

/// A network with further namespaces: one that stands for the machine, and one for each of two containers.
struct Lab {
    network: PacketNetwork,
    namespaces: Arc<Namespaces>,
    /// The index of the first network's parent device.
    parent: u32,
}

const MACHINE_HOST: NodeId = NodeId(10);
const IN_N1: NodeId = NodeId(11);
const IN_N2: NodeId = NodeId(12);
const ETH0: u32 = 100;

impl Lab {
    fn new() -> Option<Self> {
        let hosts = [CLIENTS, PROBES, SWITCH, MACHINE_HOST, IN_N1, IN_N2];
        let uplinks = match Namespaces::empty(&[], &hosts).and_then(|all| Uplinks::within(all, 2)) {
            Ok(uplinks) if !uplinks.lacks_macvlan() => uplinks,
            other => {
                let why = other.map_or_else(|why| why.to_string(), |_| "no macvlan".to_owned());
                writeln!(io::stderr().lock(), "skipped: {why}").unwrap();
                return None;
            }
        };
        let machine = uplinks.namespaces.handle(MACHINE_HOST).unwrap();
        let netlink = uplinks.namespaces.netlink(MACHINE_HOST).unwrap();
        add_pairs(&netlink, machine.descriptors().1, uplinks.switch(), uplinks.devices()).unwrap();
        let parent = device_index(&uplinks.namespaces, &uplinks.devices()[0]).unwrap();
        let network = uplinks.start(&subnets(), &containers(), NetworkPlan::default()).unwrap();
        Some(Self { namespaces: Arc::clone(network.namespaces()), network, parent })
    }

    /// Gives a container its device, with a random hardware address.
    fn start(&self, node: NodeId, address: Ipv4Addr) {
        let handle = self.namespaces.handle(node).unwrap();
        let own = self.namespaces.netlink(node);
        let device =
            Device { index: ETH0, name: "eth0", mtu: MTU, namespace: handle.descriptors().1 };
        self.namespaces.netlink(MACHINE_HOST).unwrap().add_macvlan(&device, self.parent).unwrap();
        let own = own.unwrap();
        own.add_address(ETH0, address, 24).and_then(|()| own.bring_up(ETH0, 0)).unwrap();
    }

    fn listen(&self, host: NodeId) -> TcpListener {
        let listener = self.namespaces.listen(host, SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, PORT));
        listener.inspect(|listener| listener.set_nonblocking(false).unwrap()).unwrap()
    }

    fn udp(&self, host: NodeId) -> UdpSocket {
        let socket = UdpSocket::from(self.namespaces.datagram_socket(host).unwrap());
        bind(socket.as_raw_fd(), &SockaddrIn::new(0, 0, 0, 0, PORT)).unwrap();
        socket.set_read_timeout(Some(PATIENCE)).and_then(|()| socket.set_broadcast(true)).unwrap();
        socket
    }

    /// Waits until the probes reach the listener of a container.
    fn await_listener(&self, address: Ipv4Addr) {
        eventually(|| self.namespaces.can_connect(N2, SocketAddrV4::new(address, PORT)));
    }
}

/// Returns the index of a device of the lab's machine.
fn device_index(namespaces: &Namespaces, name: &str) -> Option<u32> {
    let socket = namespaces.datagram_socket(MACHINE_HOST).unwrap();
    // SAFETY: `ifreq` has only numbers and pointers, for which zero is a valid value.
    let mut request: nix::libc::ifreq = unsafe { std::mem::zeroed() };
    request.ifr_name.iter_mut().zip(name.bytes()).for_each(|(to, byte)| *to = byte as _);
    // SAFETY: the request is what this call expects, and the call sets the index if it succeeds.
    unsafe {
        let failed =
            nix::libc::ioctl(socket.as_raw_fd(), nix::libc::SIOCGIFINDEX as _, &mut request);
        (failed == 0).then(|| request.ifr_ifru.ifru_ifindex.cast_unsigned())
    }
}

fn call(namespaces: &Namespaces, from: NodeId, to: Ipv4Addr) -> io::Result<TcpStream> {
    let stream = TcpStream::from(namespaces.stream_socket(from)?);
    stream.set_nonblocking(false)?;
    stream.set_write_timeout(Some(PATIENCE))?;
    connect(stream.as_raw_fd(), &SockaddrIn::from(SocketAddrV4::new(to, PORT)))?;
    Ok(stream)
}

#[test]
fn large_writes_pass_between_containers_and_from_the_clients() {
    let Some(lab) = Lab::new() else { return };
    lab.start(IN_N1, N1_FRONT);
    lab.start(IN_N2, N2_FRONT);
    let listener = lab.listen(IN_N2);
    lab.await_listener(N2_FRONT);

    let sent: Vec<u8> = (0..500_000_u32).flat_map(u32::to_ne_bytes).collect();
    for (host, address) in [(IN_N1, N1_FRONT), (CLIENTS, CLIENTS_FRONT)] {
        let mut caller = call(&lab.namespaces, host, N2_FRONT).unwrap();
        let mut accepted = std::iter::repeat_with(|| listener.accept().unwrap());
        let (mut callee, _) = accepted.find(|(_, from)| from.ip() == address).unwrap();
        callee.set_read_timeout(Some(PATIENCE)).unwrap();
        let mut received = Vec::new();
        std::thread::scope(|scope| {
            let sent = &sent;
            scope.spawn(move || caller.write_all(sent).unwrap());
            callee.read_to_end(&mut received).unwrap();
        });
        assert!(received == sent);
    }

    let applied = lab.network.replace_plan(NetworkPlan::default()).unwrap();
    assert!(applied.counters[&LINK].forwarded_bytes >= sent.len() as u64);

    // TCP would resend a frame that is too large for the switch, but UDP does not.
    let one = lab.udp(IN_N1);
    let other = lab.udp(IN_N2);
    setsockopt(&one, sockopt::UdpGsoSegment, &4000).unwrap();
    one.send_to(&[7; 20_000], (N2_FRONT, PORT)).unwrap();
    assert!((0..5).all(|_| other.recv(&mut [0; 5000]).unwrap() == 4000));
}

#[test]
fn nothing_crosses_a_cut_while_a_container_restarts() {
    let Some(lab) = Lab::new() else { return };
    lab.start(IN_N1, N1_FRONT);
    let one = lab.udp(IN_N1);
    let other = lab.udp(IN_N2);
    let _listeners = [IN_N1, IN_N2].map(|node| lab.listen(node));
    lab.await_listener(N1_FRONT);

    lab.network.replace_plan(holding(&[LINK, LINK.reversed()])).unwrap();
    let refused = || call(&lab.namespaces, CLIENTS, N2_FRONT).unwrap_err().kind();
    assert_eq!(refused(), ErrorKind::ConnectionRefused, "n2 is not running");

    for start in 1..=3 {
        if start > 1 {
            lab.namespaces.netlink(IN_N2).unwrap().delete(ETH0).unwrap();
        }
        lab.start(IN_N2, N2_FRONT);
        lab.await_listener(N2_FRONT);
        other.send_to(b"back", (N1_FRONT, PORT)).unwrap();
        one.send_to(b"one", (N2_FRONT, PORT)).unwrap();
        one.send_to(b"all", (Ipv4Addr::new(10, 1, 0, 255), PORT)).unwrap();
        // Each start adds three datagrams that wait.
        eventually(|| lab.network.totals().held == 3 * start);
    }

    other.set_nonblocking(true).unwrap();
    assert_eq!(other.recv(&mut [0; 8]).unwrap_err().kind(), ErrorKind::WouldBlock);
    other.set_nonblocking(false).unwrap();

    // The heal delivers "one" and "all" from each of the three starts.
    lab.network.replace_plan(NetworkPlan::default()).unwrap();
    assert!((0..6).all(|_| other.recv(&mut [0; 8]).unwrap() == 3));
}

#[test]
fn the_machine_is_out_of_reach_and_keeps_no_device() {
    let Some(lab) = Lab::new() else { return };
    // The machine happens to have the address of a container that is not running.
    let machine = lab.namespaces.netlink(MACHINE_HOST).unwrap();
    machine.bring_up(crate::netns::LOOPBACK, 0).unwrap();
    let _listener = lab.namespaces.listen(MACHINE_HOST, SocketAddrV4::new(N2_FRONT, PORT)).unwrap();
    lab.start(IN_N1, N1_FRONT);
    let error = |to| call(&lab.namespaces, IN_N1, to).unwrap_err().kind();
    assert_eq!(error(N2_FRONT), ErrorKind::ConnectionRefused);
    assert_eq!(error(Ipv4Addr::new(10, 1, 0, 1)), ErrorKind::NetworkUnreachable);
    let host = lab.namespaces.handle(MACHINE_HOST).unwrap();
    let read = |file| {
        let mut cat = std::process::Command::new("cat");
        let host = host.clone();
        // SAFETY: `enter` makes only system calls.
        unsafe { cat.arg(file).pre_exec(move || Ok(host.enter()?)) };
        String::from_utf8(cat.output().unwrap().stdout).unwrap()
    };
    assert!(read("/proc/net/dev").contains("hrn") && !read("/proc/net/if_inet6").contains("hrn"));
    drop(lab);
    eventually(|| !read("/proc/net/dev").contains("hrn"));
}

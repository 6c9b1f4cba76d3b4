//! A network that carries IPv4 packets between network namespaces, in user space.
//!
//! Each node is a host with its own namespace, address and name. One more host runs the clients. Nodes need not know
//! that they are tested: they may listen on any address and port, and use TCP, UDP or multicast.
//!
//! ```text
//!  n1       eth0 ──┐    namespace of the switch
//!  n2       eth0 ──┼──  one packet socket, read by one thread
//!  clients  eth0 ──┘
//! ```
//!
//! Nodes may also be containers, which [`Uplinks`] connect to the same switch. Or they run on other machines, each of
//! which has a switch of its own; `parts` explains that.
//!
//! Read `switch` first: it decides what happens to a packet. `table` says who has which address, `lane` holds and delays
//! packets, `disturbance` loses, repeats and reorders them, and `connections` tracks TCP. `ethernet` finds hardware
//! addresses. `frame`, `socket`, `devices` and `containers` talk to the kernel. `traffic` counts what each link
//! carries, and `capture` writes it to a file. `power` switches hosts off and on. `detours` leads to relays.
//!
//! Invariants:
//! - a plan takes effect on all links at once. After [`Network::apply`] returns, no packet passes a held link;
//! - no packet leaves the network, or the subnet in which it was sent. The switch answers a packet for any other address
//!   with "network is unreachable";
//! - every queue is bounded, and a packet that finds no room is counted;
//! - the namespaces and their devices end with the last process and descriptor that refers to them.
//!
//! IPv6 is not carried.

mod capture;
mod connections;
mod containers;
mod detours;
mod devices;
mod disturbance;
mod ethernet;
mod frame;
mod lane;
mod parts;
mod power;
mod socket;
mod switch;
mod table;
#[cfg(test)]
mod tests;
mod traffic;

pub use capture::CAPTURE_LIMIT_BYTES;
pub(crate) use capture::CaptureTotals;
pub use containers::{Container, Uplinks, add_uplinks};
pub(crate) use detours::RELAY_TTL;
use faults::{Disturbance, PacketCounts, Packets};
pub use parts::{Layout, MAIN_PART, OtherParts, PartReply, PartRequest, Reception};
pub use table::Subnet;
pub use traffic::{Bucket, LinkTraffic};

use crate::netns::{NamespaceError, Namespaces, address};
use crate::thread::join_thread;
use devices::SWITCH;
use ethernet::Ethernet;
use faults::{
    AppliedPlan, ClientConnection, EnvironmentError, Link, Network, NetworkPlan, PowerEffect,
    PowerStep, TryFuture,
};
use history::NodeId;
use nix::poll::{PollFd, PollFlags, ppoll};
use parking_lot::{Mutex, MutexGuard};
use parts::Request;
use parts::trunk::{DATAGRAM_BYTES, Trunk};
use serde::{Deserialize, Serialize};
use socket::{PacketSocket, Ring};
use std::collections::{BTreeMap, BTreeSet};
use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddrV4};
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Instant;
use switch::Switch;
use table::Table;

/// The host on which clients run. Its address is `10.77.255.1`, unless the nodes are containers.
pub const CLIENTS: NodeId = NodeId(0xff01);
/// The host from which containers and nodes on other machines are observed. No fault acts on its packets.
pub const PROBES: NodeId = NodeId(0xff03);
/// The name of the device that connects a host to the switch.
pub const DEVICE_NAME: &str = "eth0";
/// How many frames the thread carries before it lets a new plan in.
const BATCH: usize = 64;

/// Returns whether an address belongs to the network of nodes that are local processes.
#[must_use]
pub fn is_inside(address: Ipv4Addr) -> bool {
    table::NUMBERED.contains(address)
}

/// Returns the name of a host in reports and captures. All containers that are no nodes or clients are `services`.
#[must_use]
pub fn host_name(host: NodeId) -> String {
    match host {
        CLIENTS => "clients".to_owned(),
        PROBES => "probes".to_owned(),
        containers::SERVICES => "services".to_owned(),
        node => node.to_string(),
    }
}

/// Checks whether this machine allows a packet network, by creating its parts.
///
/// # Errors
/// Says what is not allowed.
pub fn probe() -> Result<(), NamespaceError> {
    let (namespaces, _) = numbered_hosts(&[])?;
    namespaces.packet_socket(SWITCH).map(drop)
}

/// Creates a host for each node and one for the clients, and connects them to the namespace of the switch.
fn numbered_hosts(nodes: &[NodeId]) -> Result<(Namespaces, Table), NamespaceError> {
    let mut namespaces = Namespaces::empty(nodes, &[CLIENTS, SWITCH])?;
    let table = Table::numbered(nodes);
    devices::connect(&namespaces, &table)?;
    let names = namespaces.nodes().map(|node| (node, node.to_string()));
    let names: Vec<_> = names.chain([(CLIENTS, "clients".to_owned())]).collect();
    let all: Vec<_> = names.iter().map(|(host, name)| (address(*host), name.clone())).collect();
    namespaces.name_hosts(names, &all);
    Ok((namespaces, table))
}

/// What the network has done since its start.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PacketTotals {
    /// The packets that were handed to their receivers.
    pub delivered: u64,
    /// The packets that came to a held link.
    pub held: u64,
    /// The packets that were lost because a queue was full.
    pub overflowed: u64,
    /// The packets that were answered with "network is unreachable", because no host has their address.
    pub turned_back: u64,
    /// The packets for a container that was not running.
    pub no_receiver: u64,
    /// The first destinations outside the network that a host tried to reach.
    pub outside: BTreeSet<SocketAddrV4>,
}

impl PacketTotals {
    fn and(self, other: Self) -> Self {
        Self {
            delivered: self.delivered + other.delivered,
            held: self.held + other.held,
            overflowed: self.overflowed + other.overflowed,
            turned_back: self.turned_back + other.turned_back,
            no_receiver: self.no_receiver + other.no_receiver,
            outside: self
                .outside
                .union(&other.outside)
                .copied()
                .take(switch::MAX_OUTSIDE)
                .collect(),
        }
    }
}

/// The packet network of one run. See the [module](self).
#[derive(Debug)]
pub struct PacketNetwork {
    shared: Arc<Shared>,
    /// A byte makes the thread look at its timers again, and the end of the stream ends the thread.
    wake: UnixStream,
    thread: Option<JoinHandle<()>>,
    namespaces: Arc<Namespaces>,
    /// Set in the main part of a network that spans several machines.
    others: Option<Box<dyn OtherParts>>,
}

#[derive(Debug)]
struct Shared {
    switch: Mutex<Switch<Ethernet<Arc<PacketSocket>>>>,
    /// Held while waiting for the switch. Without it, a busy thread could take the switch again and again before a new
    /// plan gets its turn.
    turn: Mutex<()>,
}

impl Shared {
    fn switch(&self) -> MutexGuard<'_, Switch<Ethernet<Arc<PacketSocket>>>> {
        let _turn = self.turn.lock();
        self.switch.lock()
    }
}

impl PacketNetwork {
    /// Creates a host for each node and one for the clients, and starts to carry their packets. The rules of `base` are
    /// combined with every later plan.
    ///
    /// # Errors
    /// The kernel does not allow it, or the thread cannot be started.
    pub fn start(nodes: &[NodeId], base: NetworkPlan) -> Result<Self, NamespaceError> {
        let (namespaces, table) = numbered_hosts(nodes)?;
        Self::run(namespaces, table, base, None)
    }

    /// Starts the thread that carries packets between hosts that are already connected.
    fn run(
        namespaces: Namespaces,
        table: Table,
        base: NetworkPlan,
        trunk: Option<Trunk>,
    ) -> Result<Self, NamespaceError> {
        let (socket, ring) = PacketSocket::new(namespaces.packet_socket(SWITCH)?)
            .map_err(|why| NamespaceError::Forbidden { what: "setting up a packet socket", why })?;
        let socket = Arc::new(socket);
        let table = Arc::new(table);

        let now = Instant::now();
        let mut ports = Ethernet::new(Arc::clone(&socket), Arc::clone(&table), now);
        ports.trunk = trunk;
        let switch = Switch::new(table, base, ports, now);
        let shared = Arc::new(Shared { switch: Mutex::new(switch), turn: Mutex::new(()) });

        let (wake, woken) = UnixStream::pair()?;
        wake.set_nonblocking(true)?;
        let theirs = Arc::clone(&shared);
        let thread = std::thread::Builder::new().name("packets".to_owned());
        let thread = thread.spawn(move || carry(&theirs, &socket, ring, &woken))?;

        Ok(Self {
            shared,
            wake,
            thread: Some(thread),
            namespaces: Arc::new(namespaces),
            others: None,
        })
    }

    /// Returns the namespaces of the nodes and of [`CLIENTS`].
    #[must_use]
    pub fn namespaces(&self) -> &Arc<Namespaces> {
        &self.namespaces
    }

    /// Returns what the network has done so far. A part that does not reply is left out.
    #[must_use]
    pub fn totals(&self) -> PacketTotals {
        let others = self.ask_others(Request::Totals).unwrap_or_default();
        let mut switch = self.shared.switch();
        switch.totals.overflowed += switch.ports.devices.take_dropped();
        others.into_iter().fold(switch.totals.clone(), |sum, other| sum.and(other.totals))
    }

    /// Returns the traffic of each link so far, except that of probes. A part that does not reply is left out.
    #[must_use]
    pub fn traffic(&self) -> LinkTraffic {
        let mut traffic = self.shared.switch().monitor.traffic.clone();
        let others = self.ask_others(Request::Traffic).unwrap_or_default();
        let now = Instant::now();
        others.into_iter().for_each(|other| traffic.add(other.traffic, now));
        traffic
            .links
            .retain(|link, _| link.from != PROBES && link.to != PROBES && link.from != link.to);
        traffic
    }

    /// Begins to write all packets to `file` as pcapng, up to [`CAPTURE_LIMIT_BYTES`].
    ///
    /// # Errors
    /// The file cannot be written, or the thread cannot be started.
    pub fn start_capture(&self, file: std::fs::File) -> std::io::Result<()> {
        let mut switch = self.shared.switch();
        switch.monitor.capture =
            Some(capture::Capture::start(file, &switch.table, CAPTURE_LIMIT_BYTES)?);
        Ok(())
    }

    /// Ends the capture, if there is one, and waits until it is written.
    pub fn finish_capture(&self) -> Option<std::io::Result<CaptureTotals>> {
        let capture = self.shared.switch().monitor.capture.take();
        capture.map(capture::Capture::finish)
    }

    /// Leads each later connection from a node to `target` to `relay_port` on that node's own host.
    pub(crate) fn add_detour(&self, target: SocketAddrV4, relay_port: u16) {
        self.shared.switch().detours.relay_ports.insert(target, relay_port);
    }

    /// Ends all disturbances of this part, and switches its hosts on.
    fn end_all(&self) {
        let mut switch = self.shared.switch();
        switch.disturbances.end_all();
        switch.ports.unpowered.clear();
    }

    fn replace_plan(&self, plan: NetworkPlan) -> Result<AppliedPlan, EnvironmentError> {
        // Without the thread nothing passes any link, and every partition would look effective.
        if self.thread.as_ref().is_none_or(JoinHandle::is_finished) {
            return Err(EnvironmentError("the thread that carries packets has ended".to_owned()));
        }
        let applied = self.shared.switch().apply(plan, Instant::now());
        // If the stream is full, the thread is about to wake anyway.
        let _ = (&self.wake).write(&[0]);
        Ok(applied)
    }
}

impl Network for PacketNetwork {
    fn apply(&self, plan: NetworkPlan) -> TryFuture<'_, AppliedPlan> {
        Box::pin(async move {
            let rules = plan.rules.clone().into_iter().collect();
            let mut applied = self.replace_plan(plan)?;
            let others = self.ask_others(Request::Apply(rules))?;
            applied.counters.extend(others.into_iter().flat_map(|other| other.counters));
            Ok(applied)
        })
    }

    fn release(&self) {
        self.end_all();
        let _ = self.replace_plan(NetworkPlan::default());
        let _ = self.ask_others(Request::EndAll).and(self.ask_others(Request::Apply(Vec::new())));
    }

    fn client_connections(&self) -> Vec<ClientConnection> {
        self.shared.switch().client_connections()
    }

    fn opened_connections(&self, link: Link) -> u64 {
        self.shared.switch().opened_connections(link)
    }

    fn packets(&self) -> Option<&dyn Packets> {
        Some(self)
    }

    fn power(&self, node: NodeId, step: PowerStep) -> TryFuture<'_, Vec<PowerEffect>> {
        Box::pin(async move { self.switch_power(node, step) })
    }
}

impl Packets for PacketNetwork {
    fn begin(&self, id: u64, links: &[Link], disturbance: Disturbance, percent: u8, seed: u64) {
        self.shared.switch().disturbances.begin(id, links, disturbance, percent, seed);
        // A part that does not reply counts no packets, so the fault proves nothing there.
        let links = links.to_vec();
        let _ = self.ask_others(Request::Begin { id, links, disturbance, percent, seed });
    }

    fn end(&self, id: u64) -> BTreeMap<Link, PacketCounts> {
        let mut counts = self.shared.switch().disturbances.end(id);
        let others = self.ask_others(Request::End(id)).unwrap_or_default();
        counts.extend(others.into_iter().flat_map(|other| other.disturbed));
        counts
    }
}

impl Drop for PacketNetwork {
    fn drop(&mut self) {
        let _ = self.wake.shutdown(std::net::Shutdown::Both);
        self.thread.take().into_iter().for_each(join_thread);
    }
}

/// Runs on the network's thread until the network is dropped. Each turn passes a batch of frames to the switch, and
/// then sleeps until a frame arrives, a timer is due, or another thread writes to `wake_ups`.
fn carry(shared: &Shared, socket: &PacketSocket, mut ring: Ring, mut wake_ups: &UnixStream) {
    let trunk_socket = shared.switch().ports.trunk.as_ref().map(|trunk| Arc::clone(&trunk.socket));
    let mut sources = vec![
        PollFd::new(wake_ups.as_fd(), PollFlags::POLLIN),
        PollFd::new(socket.as_fd(), PollFlags::POLLIN),
    ];
    // The trunk leads to the switches of other machines.
    if let Some(trunk_socket) = &trunk_socket {
        sources.push(PollFd::new(trunk_socket.as_fd(), PollFlags::POLLIN));
    }

    loop {
        let mut switch = shared.switch();
        let now = Instant::now();
        switch.advance(now);
        receive_batch(&mut switch, &mut ring, now);
        let next_greeting = serve_trunk(&mut switch, now);
        let next_address_request = switch.ports.ask(now);
        let timers = [next_address_request, switch.next_due(now), next_greeting];
        let due = timers.into_iter().flatten().min();
        let timeout = due.map(|due| due.saturating_duration_since(Instant::now()));
        drop(switch);

        // An interrupted wait only causes one more turn.
        let has_polled = ppoll(&mut sources, timeout.map(Into::into), None).is_ok();
        let wake_source = &sources[0];
        let is_woken = has_polled && wake_source.any() == Some(true);
        // The stream ends when the network is dropped.
        if is_woken && wake_ups.read(&mut [0; 64]).is_ok_and(|bytes| bytes == 0) {
            return;
        }
    }
}

/// Passes up to [`BATCH`] waiting frames to the switch.
fn receive_batch(switch: &mut Switch<Ethernet<Arc<PacketSocket>>>, ring: &mut Ring, now: Instant) {
    let mut pass_to_switch = |device, frame: &[u8]| {
        let sender = devices::port(device).and_then(|port| switch.ports.receive(port, frame));
        if let Some(sender) = sender {
            switch.receive(sender, frame, now);
        }
    };
    for _ in 0..BATCH {
        if !ring.receive(&mut pass_to_switch) {
            break;
        }
    }
}

/// Takes the datagrams that have arrived from other parts, and greets these parts. Returns when to greet them next.
fn serve_trunk(switch: &mut Switch<Ethernet<Arc<PacketSocket>>>, now: Instant) -> Option<Instant> {
    for _ in 0..BATCH {
        let trunk = switch.ports.trunk.as_mut()?;
        let mut buffer = [0; DATAGRAM_BYTES];
        let Ok((bytes, source)) = trunk.socket.recv_from(&mut buffer) else { break };
        if let Some((label, frame)) = trunk.open(&mut buffer[..bytes], source, now) {
            switch.receive_from_part(label, frame, now);
        }
    }
    Some(switch.ports.trunk.as_mut()?.greet(now))
}

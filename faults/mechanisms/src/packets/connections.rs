//! The TCP connections that pass the switch. They are tracked so that faults can reset them, or cut off a single one.

use super::CLIENTS;
use super::frame::{self, ACK, FIN, Packet, RST, Segment};
use faults::{ClientConnection, Link};
use history::NodeId;
use std::collections::HashMap;
use std::net::{Ipv4Addr, SocketAddrV4};

/// The maximum number of tracked connections. Further ones are carried, but cannot be reset.
const MAX_TRACKED: usize = 65_536;

/// A full table is swept once in this many calls.
const SWEEP_PERIOD: u64 = 1024;

/// One TCP connection.
#[derive(Debug)]
pub(super) struct Connection {
    pub(super) id: u64,
    /// Whether the switch has reset the connection. It then answers every segment with a reset.
    pub(super) is_reset: bool,
    /// The first sequence number of the caller. A repeated call has the same one.
    first_sequence: u32,
    /// The caller, then the callee.
    ends: [End; 2],
}

#[derive(Debug)]
struct End {
    host: NodeId,
    address: SocketAddrV4,
    /// The sequence number that this end expects next, as far as it has said so.
    expects: Option<u32>,
    forwarded_bytes: u64,
    has_finished: bool,
}

impl Connection {
    /// Returns whether the connection uses this link, in either direction.
    pub(super) fn uses(&self, link: Link) -> bool {
        let [caller, callee] = &self.ends;
        let own = Link::new(caller.host, callee.host);
        own == link || own == link.reversed()
    }

    /// Marks the connection as reset, and returns a reset for each end that knows of the other.
    ///
    /// A kernel accepts a reset only with exactly the sequence number that it expects. If an end has received more than
    /// it has acknowledged, it ignores this reset, and gets the right one in answer to its acknowledgement.
    pub(super) fn reset(&mut self) -> Vec<(Ipv4Addr, Vec<u8>)> {
        self.is_reset = true;
        let [caller, callee] = &self.ends;
        let reset = |(to, from): (&End, &End)| {
            let segment = Segment { sequence: to.expects?, acknowledged: 0, flags: RST };
            Some((*to.address.ip(), frame::tcp(from.address, to.address, segment, &[])))
        };
        [(caller, callee), (callee, caller)].into_iter().filter_map(reset).collect()
    }

    fn sender(&mut self, packet: &Packet) -> &mut End {
        let [caller, callee] = &mut self.ends;
        if caller.address == packet.source { caller } else { callee }
    }

    fn is_established(&self) -> bool {
        !self.is_reset && self.ends.iter().all(|end| end.expects.is_some())
    }
}

/// All tracked connections, by the addresses of their ends.
#[derive(Debug, Default)]
pub(super) struct Connections {
    tracked: HashMap<[SocketAddrV4; 2], Connection>,
    last_id: u64,
}

impl Connections {
    /// Notes a packet that its sender has sent over `link`, and returns its connection.
    pub(super) fn sent(&mut self, link: Link, packet: &Packet) -> Option<&Connection> {
        let segment = packet.segment?;
        // A call is the SYN that asks for a new connection.
        if packet.is_call() {
            self.open(link, packet, segment.sequence);
        }
        let connection = self.tracked.get_mut(&key(packet))?;
        if packet.has(ACK) {
            connection.sender(packet).expects = Some(segment.acknowledged);
        }
        Some(connection)
    }

    /// Notes a packet that has reached its receiver, and forgets a connection that has ended.
    pub(super) fn delivered(&mut self, packet: &Packet) {
        let key = key(packet);
        let connection = packet.segment.and_then(|_| self.tracked.get_mut(&key));
        let Some(connection) = connection else { return };
        let sender = connection.sender(packet);
        sender.forwarded_bytes += packet.payload_bytes;
        sender.has_finished |= packet.has(FIN);
        if packet.has(RST) || connection.ends.iter().all(|end| end.has_finished) {
            self.tracked.remove(&key);
        }
    }

    /// Resets the connection of a packet, if it is tracked; see [`Connection::reset`].
    pub(super) fn reset(&mut self, packet: &Packet) -> Vec<(Ipv4Addr, Vec<u8>)> {
        self.tracked.get_mut(&key(packet)).map(Connection::reset).unwrap_or_default()
    }

    /// Returns the connections that the switch has not reset.
    pub(super) fn living(&mut self) -> impl Iterator<Item = &mut Connection> {
        self.tracked.values_mut().filter(|connection| !connection.is_reset)
    }

    /// Returns the established connections from clients to these nodes, ordered by id.
    pub(super) fn of_clients(&self, nodes: &[NodeId]) -> Vec<ClientConnection> {
        let open = self.tracked.values().filter(|connection| connection.is_established());
        let describe = |Connection { id, ends: [caller, callee], .. }: &Connection| {
            (caller.host == CLIENTS && nodes.contains(&callee.host)).then(|| ClientConnection {
                id: *id,
                node: callee.host,
                source: caller.address.into(),
                forwarded_bytes: [caller.forwarded_bytes, callee.forwarded_bytes],
            })
        };
        let mut open: Vec<ClientConnection> = open.filter_map(describe).collect();
        open.sort_unstable_by_key(|connection| connection.id);
        open
    }

    /// Begins to track the connection that a SYN packet opens, unless the packet is a retransmission or the table is
    /// full.
    fn open(&mut self, link: Link, syn: &Packet, first_sequence: u32) {
        let known = self.tracked.get(&key(syn));
        if known.is_some_and(|known| known.first_sequence == first_sequence && !known.is_reset) {
            return;
        }

        // The sweep takes long, so a table that stays full is swept only now and then.
        self.last_id += 1;
        if self.tracked.len() >= MAX_TRACKED && self.last_id.is_multiple_of(SWEEP_PERIOD) {
            self.tracked.retain(|_, connection| connection.is_established());
        }
        if self.tracked.len() >= MAX_TRACKED {
            // An earlier connection with the same ports must not be mistaken for this one.
            self.tracked.remove(&key(syn));
            return;
        }

        let end = |host, address| End {
            host,
            address,
            expects: None,
            forwarded_bytes: 0,
            has_finished: false,
        };
        let ends = [end(link.from, syn.source), end(link.to, syn.destination)];
        let connection = Connection { id: self.last_id, is_reset: false, first_sequence, ends };
        self.tracked.insert(key(syn), connection);
    }
}

/// Returns the ends of a packet's connection, in the same order for both directions.
pub(super) fn key(packet: &Packet) -> [SocketAddrV4; 2] {
    [packet.source.min(packet.destination), packet.source.max(packet.destination)]
}

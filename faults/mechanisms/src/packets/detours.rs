//! Leads the connections to chosen ports through a relay on the caller's own host.
//!
//! The caller's SYN crosses its link as usual, so a closed port refuses it and a held link lets it hang. If the target
//! accepts, the switch resets that half-open connection, which the target's program never sees. It then turns the SYN
//! and all later packets back to the relay's port. The relay dials the target over the same link, so both nodes see the
//! addresses that they expect.

use super::frame::{self, ACK, Packet, SYN};
use std::collections::HashMap;
use std::net::SocketAddrV4;

/// The time to live that marks the relay's own connections, which take no detour.
pub(crate) const RELAY_TTL: u8 = 77;

/// The detours of a network.
#[derive(Debug, Default)]
pub(super) struct Detours {
    /// The port of each target's relay, which is the same on all hosts.
    pub(super) relay_ports: HashMap<SocketAddrV4, u16>,
    /// The turned SYN of the last connection between a caller's port and a target. The number of ports bounds it.
    calls: HashMap<[SocketAddrV4; 2], Vec<u8>>,
}

impl Detours {
    /// Takes a packet from one node to another. If it belongs to a detour, returns the frame for the sender's own host.
    pub(super) fn turn(&mut self, packet: &Packet, frame: &[u8]) -> Option<Vec<u8>> {
        packet.segment?;
        let Packet { source, destination, .. } = *packet;
        if let Some(target) = self.target_of_relay(packet) {
            return frame::turned(frame, target.port(), destination.port());
        }
        let relay_port = *self.relay_ports.get(&destination)?;
        let to_relay = || frame::turned(frame, source.port(), relay_port);
        let ends = [source, destination];
        if !packet.is_call() {
            return if self.calls.contains_key(&ends) { to_relay() } else { None };
        }
        // A SYN crosses its link as usual. Its turned copy is kept until the target accepts. The
        // relay's own connections take no detour.
        if frame::time_to_live(frame) == Some(RELAY_TTL) {
            self.calls.remove(&ends);
        } else {
            self.calls.insert(ends, to_relay()?);
        }
        None
    }

    /// If a target accepts a caller with this packet, returns the SYN for the relay.
    pub(super) fn accepted_call(&self, packet: &Packet) -> Option<Vec<u8>> {
        if !packet.has(SYN) || !packet.has(ACK) {
            return None;
        }
        self.calls.get(&[packet.destination, packet.source]).cloned()
    }

    /// If a relay has sent this packet to its caller, returns the target that the relay stands for.
    fn target_of_relay(&self, packet: &Packet) -> Option<SocketAddrV4> {
        let mut relays = self.relay_ports.iter();
        let (target, _) = relays.find(|(_, port)| **port == packet.source.port())?;
        Some(*target)
    }
}

//! Connects the switch, which knows only IP addresses, to its devices: says who has sent a frame, and finds the hardware
//! address of its receiver. Reads no clock. Frames for other machines go to the trunk.
//!
//! Our own hosts have a device each, a fixed hardware address, and no ARP. Containers share an uplink and use ARP:
//!
//! - The switch answers their requests itself, with a made-up hardware address. So ARP passes no link, and a
//!   container's cache stays right when a peer restarts with another hardware address.
//! - The switch asks every silent container for its hardware address, again and again. The answers reveal new and
//!   restarted containers, and a container that stops answering is gone. The switch therefore needs no events of the engine.

use super::frame::{self, Arp, Mac};
use super::parts::trunk::{Label, Trunk};
use super::switch::{Ports, Sent};
use super::table::{Port, Table};
use crate::netns::address;
use history::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The time between two rounds of questions.
const ROUND: Duration = Duration::from_millis(20);
/// After how many rounds of silence a container is asked, at its last hardware address. Later questions are broadcast.
const ASK_AFTER: u8 = 2;
/// After how many rounds of silence a container is gone. Rounds are counted instead of time, because a switch that had
/// no processor has not asked either.
const GONE_AFTER: u8 = 12;
/// The hardware address of the machine's end of every uplink. Nothing is ever sent to it.
pub(super) const MACHINE: Mac = mac_of(Ipv4Addr::UNSPECIFIED);
const EVERYONE: Mac = [0xff; 6];

/// Returns the made-up hardware address that belongs to an IP address.
pub(super) const fn mac_of(address: Ipv4Addr) -> Mac {
    let [a, b, c, d] = address.octets();
    [2, 0, a, b, c, d]
}

/// The devices of the switch.
pub(super) trait Devices {
    /// Sends a frame out of a port, addressed to `mac`. Returns `false` if that failed.
    fn send(&mut self, port: Port, mac: Mac, frame: &[u8]) -> bool;
}

/// What is known about one address of a container.
#[derive(Debug)]
struct Neighbour {
    port: Port,
    /// `None` while the container does not answer.
    mac: Option<Mac>,
    silent_rounds: u8,
}

/// The devices, and the hardware addresses behind them. See the [module](self).
#[derive(Debug)]
pub(super) struct Ethernet<D> {
    pub(super) devices: D,
    pub(super) trunk: Option<Trunk>,
    /// The hosts that are off. They send and receive nothing.
    pub(super) unpowered: BTreeSet<NodeId>,
    table: Arc<Table>,
    containers: BTreeMap<Ipv4Addr, Neighbour>,
    next_round: Instant,
}

impl<D: Devices> Ethernet<D> {
    pub(super) fn new(devices: D, table: Arc<Table>, now: Instant) -> Self {
        let unknown = |port| Neighbour { port, mac: None, silent_rounds: GONE_AFTER };
        let containers = (table.interfaces.iter())
            .filter(|(_, interface)| matches!(interface.port, Port::Uplink(_)))
            .map(|(address, interface)| (*address, unknown(interface.port)))
            .collect();
        Self {
            devices,
            trunk: None,
            unpowered: BTreeSet::new(),
            table,
            containers,
            next_round: now,
        }
    }

    /// Takes a frame that has arrived on a port. Returns the address of its sender, if the switch should carry it.
    pub(super) fn receive(&mut self, port: Port, frame: &[u8]) -> Option<Ipv4Addr> {
        self.find_sender(port, frame).filter(|sender| self.has_power(*sender))
    }

    fn has_power(&self, address: Ipv4Addr) -> bool {
        let is_at = |host: &NodeId| {
            self.table.interfaces.get(&address).is_some_and(|interface| interface.host == *host)
        };
        !self.unpowered.iter().any(is_at)
    }

    /// Returns the address that the sender of an IPv4 frame has behind this port. An ARP frame is handled here, and
    /// gives `None`.
    fn find_sender(&mut self, port: Port, frame: &[u8]) -> Option<Ipv4Addr> {
        let mac = frame::sender(frame)?;
        if let Some(arp) = Arp::parse(frame) {
            // Note the container's hardware address, and ignore an unknown sender.
            self.container(port, mac, arp.sender)?;
            if arp.is_question() {
                self.devices.send(port, mac, &arp.answer(mac, mac_of(arp.target)));
            }
            return None;
        }
        let source = frame::source(frame)?;
        if matches!(port, Port::Uplink(_)) {
            return self.container(port, mac, source);
        }
        let is_own =
            self.table.interfaces.get(&source).is_some_and(|interface| interface.port == port);
        // A frame with a foreign source address counts as sent from the port's first address.
        if is_own { Some(source) } else { self.table.behind(port).next().map(|(first, _)| first) }
    }

    /// Asks the silent containers for their hardware addresses, if a round is due. Returns when the next one is.
    pub(super) fn ask(&mut self, now: Instant) -> Option<Instant> {
        if now >= self.next_round {
            self.next_round = now + ROUND;
            for (address, neighbour) in &mut self.containers {
                neighbour.silent_rounds = neighbour.silent_rounds.saturating_add(1);
                if neighbour.silent_rounds >= GONE_AFTER {
                    neighbour.mac = None;
                }
                if neighbour.silent_rounds >= ASK_AFTER {
                    // The first question goes to the known address, and later ones are broadcast.
                    let to = match neighbour.mac {
                        Some(mac) if neighbour.silent_rounds == ASK_AFTER => mac,
                        _ => EVERYONE,
                    };
                    let question = Arp::probe(*address, mac_of(Ipv4Addr::BROADCAST));
                    self.devices.send(neighbour.port, to, &question);
                }
            }
        }
        (!self.containers.is_empty()).then_some(self.next_round)
    }

    /// Notes that a container was heard, and returns its address behind this port. That differs from `source` if the
    /// container sends with its address of another subnet.
    fn container(&mut self, port: Port, mac: Mac, source: Ipv4Addr) -> Option<Ipv4Addr> {
        // The machine would receive what is sent to its own address or to that of a group.
        let is_group = mac[0] & 1 == 1;
        if mac == MACHINE || is_group {
            return None;
        }
        if let Some(neighbour) =
            self.containers.get_mut(&source).filter(|neighbour| neighbour.port == port)
        {
            neighbour.mac = Some(mac);
            neighbour.silent_rounds = 0;
            return Some(source);
        }
        let mut containers = self.containers.iter();
        containers
            .find(|(_, neighbour)| neighbour.port == port && neighbour.mac == Some(mac))
            .map(|(at, _)| *at)
    }
}

impl<D: Devices> Ports for Ethernet<D> {
    fn send(&mut self, to: Ipv4Addr, frame: &[u8]) -> Sent {
        let Some(port) = self.table.interfaces.get(&to).map(|interface| interface.port) else {
            return Sent::NoReceiver;
        };
        let mac = match port {
            _ if !self.has_power(to) => return Sent::NoPower,
            Port::Host(host) => Some(mac_of(address(host))),
            Port::Uplink(_) => self.containers.get(&to).and_then(|neighbour| neighbour.mac),
            Port::Trunk(part) => return self.send_to_part(part, Label::Deliver { to }, frame),
        };
        match mac.map(|mac| self.devices.send(port, mac, frame)) {
            Some(true) => Sent::Delivered,
            Some(false) => Sent::NoRoom,
            None => Sent::NoReceiver,
        }
    }

    fn send_to_part(&mut self, part: u16, label: Label, frame: &[u8]) -> Sent {
        match self.trunk.as_mut().map(|trunk| trunk.send(part, label, frame)) {
            Some(true) => Sent::Delivered,
            Some(false) | None => Sent::NoRoom,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::packets::containers::tests::{N1_BACK, N1_FRONT, N2_FRONT, table};
    use crate::packets::frame::VIRTIO_BYTES;

    const FRONT: Port = Port::Uplink(0);
    const BACK: Port = Port::Uplink(1);
    const OLD: Mac = [2, 1, 1, 1, 1, 1];
    const NEW: Mac = [2, 2, 2, 2, 2, 2];

    type Wire = Vec<(Port, Mac, Option<Arp>)>;

    impl Devices for Wire {
        fn send(&mut self, port: Port, mac: Mac, frame: &[u8]) -> bool {
            self.push((port, mac, Arp::parse(frame)));
            true
        }
    }

    fn lab() -> Ethernet<Wire> {
        Ethernet::new(Vec::new(), Arc::new(table()), Instant::now())
    }

    fn datagram(mac: Mac, from: Ipv4Addr) -> Vec<u8> {
        let mut frame = frame::ip_frame(from, N2_FRONT, 17, &[0; 8]);
        frame[VIRTIO_BYTES + 6..][..6].copy_from_slice(&mac);
        frame
    }

    /// Returns the hardware address to which a packet for n1 goes.
    fn receiver(lab: &mut Ethernet<Wire>) -> Option<Mac> {
        lab.devices.clear();
        let sent = lab.send(N1_FRONT, &datagram(OLD, N2_FRONT));
        (sent == Sent::Delivered).then(|| lab.devices[0].1)
    }

    /// Plays one round, and returns where n1 was asked.
    fn round(lab: &mut Ethernet<Wire>) -> Option<Mac> {
        lab.devices.clear();
        lab.ask(lab.next_round);
        let is_for_n1 = |arp: &Option<Arp>| arp.is_some_and(|arp| arp.target == N1_FRONT);
        lab.devices.iter().find(|(.., arp)| is_for_n1(arp)).map(|(_, mac, _)| *mac)
    }

    #[test]
    fn a_silent_container_is_found_lost_and_found_at_another_hardware_address() {
        let mut lab = lab();
        let answer = |mac| Arp::parse(&Arp::probe(N1_FRONT, OLD)).unwrap().answer(OLD, mac);

        // An unknown container is sought by broadcast.
        assert_eq!((receiver(&mut lab), round(&mut lab)), (None, Some(EVERYONE)));
        assert_eq!(lab.receive(FRONT, &answer(OLD)), None);

        // It falls silent. It is asked directly and then by broadcast, and keeps its address meanwhile.
        let asked: Vec<_> = (1..GONE_AFTER).map(|_| round(&mut lab)).collect();
        assert_eq!(asked[..3], [None, Some(OLD), Some(EVERYONE)]);
        assert_eq!(receiver(&mut lab), Some(OLD));

        // After `GONE_AFTER` rounds, the address is forgotten.
        assert_eq!((round(&mut lab), receiver(&mut lab)), (Some(EVERYONE), None));

        lab.receive(FRONT, &answer(NEW));
        assert_eq!(receiver(&mut lab), Some(NEW));
    }

    #[test]
    fn a_sender_is_known_by_its_own_uplink_only() {
        let mut lab = lab();
        assert_eq!(lab.receive(BACK, &datagram(OLD, N2_FRONT)), None, "n2 has not joined it");
        assert_eq!(lab.receive(BACK, &datagram(NEW, N1_BACK)), Some(N1_BACK));
        assert_eq!(lab.receive(BACK, &datagram(NEW, N1_FRONT)), Some(N1_BACK));
        assert_eq!(receiver(&mut lab), None, "that says nothing about the other uplink");
    }

    #[test]
    fn nothing_is_addressed_to_the_machine() {
        let mut lab = lab();
        // The machine's own address, the broadcast address, and a multicast address.
        for mac in [MACHINE, EVERYONE, [1, 0, 0x5e, 0, 0, 1]] {
            assert_eq!(lab.receive(FRONT, &datagram(mac, N1_FRONT)), None);
            assert_eq!(receiver(&mut lab), None);
        }
    }

    #[test]
    fn a_cut_frame_is_never_a_panic() {
        let mut lab = lab();
        for headers in [&Arp::probe(N1_FRONT, OLD)[..], &datagram(OLD, N1_FRONT)[..44]] {
            let lengths = 0..headers.len();
            let carried = lengths.filter_map(|length| lab.receive(FRONT, &headers[..length]));
            assert_eq!(carried.count(), 0, "a frame that ends within its headers is not carried");
        }
    }
}

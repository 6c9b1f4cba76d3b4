//! Decides the fate of every packet. The switch does no I/O and reads no clock, so its tests need no network.
//!
//! A packet passes four steps: its address chooses the receivers, a disturbance may lose, repeat or delay it, a call
//! may be turned away, and a lane may hold it or slow it down.
//!
//! This file carries frames, and `plans` changes the rules of the links.

use super::capture::Fate;
use super::connections::Connections;
use super::detours::Detours;
use super::disturbance::{Disturbances, Interception};
use super::frame::{self, FIN, Packet, RST};
use super::lane::{Lane, PacketInFlight};
use super::parts::trunk::Label;
use super::table::{Port, Table};
use super::traffic::Monitor;
use super::{CLIENTS, PacketTotals};
use faults::{AcceptPolicy, ClientConnection, Link, LinkCounters, LinkRule, NetworkPlan};
use std::cell::Cell;
use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Instant;

/// How many destinations outside the network are remembered.
pub(super) const MAX_OUTSIDE: usize = 16;

/// Where the switch sends frames.
pub(super) trait Ports {
    /// Hands a frame to the host with this address.
    fn send(&mut self, to: Ipv4Addr, frame: &[u8]) -> Sent;

    /// Hands a frame to another part of the network.
    fn send_to_part(&mut self, _part: u16, _label: Label, _frame: &[u8]) -> Sent {
        Sent::NoRoom
    }
}

/// What became of a frame that the switch has sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Sent {
    Delivered,
    NoRoom,
    /// The container with that address is not running.
    NoReceiver,
    /// The host with that address is off.
    NoPower,
}

/// The traffic that a lane carries: a link, or only the connection with this id.
type LaneKey = (Link, Option<u64>);

/// The state of the network. The host [`CLIENTS`] is treated like a node, except that plans name it differently.
#[derive(Debug)]
pub(super) struct Switch<P> {
    pub(super) ports: P,
    pub(super) detours: Detours,
    pub(super) disturbances: Disturbances,
    pub(super) totals: PacketTotals,
    pub(super) monitor: Monitor,
    pub(super) table: Arc<Table>,
    /// The rules that stay for the whole run.
    base: NetworkPlan,
    plans: u64,
    /// The directions that have a rule. Packets of all others are delivered at once.
    lanes: BTreeMap<LaneKey, Lane>,
    connections: Connections,
    counters: BTreeMap<Link, LinkCounters>,
}

impl<P: Ports> Switch<P> {
    pub(super) fn new(table: Arc<Table>, base: NetworkPlan, ports: P, now: Instant) -> Self {
        let mut switch = Self {
            ports,
            detours: Detours::default(),
            disturbances: Disturbances::default(),
            totals: PacketTotals::default(),
            monitor: Monitor::new(now),
            base,
            plans: 0,
            lanes: BTreeMap::new(),
            connections: Connections::default(),
            counters: BTreeMap::new(),
            table,
        };
        switch.set_rules(NetworkPlan::default(), now);
        switch
    }

    /// Takes a frame that the host with the address `from` has sent. It can reach only the subnet of that address.
    pub(super) fn receive(&mut self, from: Ipv4Addr, frame: &[u8], now: Instant) {
        let (Some(packet), Some(&sender)) =
            (Packet::parse(frame), self.table.interfaces.get(&from))
        else {
            return;
        };
        self.monitor.now = now;
        let to = packet.receiver;
        if to != from
            && let Some(host) = self.table.host_at(sender.subnet, to)
        {
            self.route(from, Link::new(sender.host, host), &packet, frame);
        } else if let Some(group) = Arc::clone(&self.table).group(sender.subnet, to) {
            for (receiver, host) in group.filter(|(receiver, _)| *receiver != from) {
                let link = Link::new(sender.host, host);
                self.route(from, link, &Packet { receiver, ..packet }, frame);
            }
        } else {
            let is_near_container =
                matches!(sender.port, Port::Uplink(_)) && sender.subnet.contains(to);
            self.turn_back(from, frame, &packet, is_near_container);
        }
    }

    /// Drops a packet for an address that no host has, and answers "unreachable". If a container sent it within its
    /// own subnet (`is_near_container`), a DNS query gets the answer "no such name" instead.
    fn turn_back(
        &mut self,
        from: Ipv4Addr,
        frame: &[u8],
        packet: &Packet,
        is_near_container: bool,
    ) {
        self.totals.turned_back += 1;
        if !self.table.is_inside(packet.receiver) && self.totals.outside.len() < MAX_OUTSIDE {
            self.totals.outside.insert(packet.destination);
        }
        self.monitor.capture(frame, Fate::Dropped("no host has this address"));
        // A container engine passes lookups on to its gateway. Older engines do not pass a refusal back,
        // so each lookup would last until its timeout.
        let answer = if is_near_container { frame::no_such_name(frame, packet) } else { None };
        self.forge(from, &answer.unwrap_or_else(|| frame::unreachable(frame, packet)));
    }

    /// Takes a frame that another part of the network has sent.
    pub(super) fn receive_from_part(&mut self, label: Label, frame: &[u8], now: Instant) {
        let Some(packet) = Packet::parse(frame) else { return };
        let host = |address| self.table.interfaces.get(&address).map(|interface| interface.host);
        match label {
            // This part applies the rules of the link.
            Label::Decide { from, to } => {
                let Some(link) = host(from).zip(host(to)) else { return };
                self.monitor.now = now;
                self.carry(link.into(), &Packet { receiver: to, ..packet }, frame, now);
            }
            // The sending part has already applied the rules.
            Label::Deliver { to } => {
                self.totals.overflowed += u64::from(self.ports.send(to, frame) == Sent::NoRoom);
            }
            Label::Greeting => {}
        }
    }

    /// Lets time pass: holds and releases flapping links, and delivers the packets that are due.
    pub(super) fn advance(&mut self, now: Instant) {
        self.monitor.now = now;
        let mut flapped = Vec::new();
        for (key, lane) in &self.lanes {
            let (should_hold, _) = lane.phase(now);
            if should_hold != lane.is_held {
                flapped.push((*key, lane.rule));
            }
        }
        // All heals come first. Otherwise a connection would deliver in one direction what its reset loses in the other.
        for (key, rule) in flapped {
            self.follow(key, rule, now);
        }
        self.deliver_due(now);
        self.lanes.retain(|_, lane| lane.rule != LinkRule::default());
        while let Some(PacketInFlight { link, packet, frame, .. }) = self.disturbances.pop(now) {
            self.admit(link, &packet, &frame, now);
        }
    }

    /// Takes the packets that are due out of all lanes, and delivers them.
    fn deliver_due(&mut self, now: Instant) {
        let mut due = Vec::new();
        for lane in self.lanes.values_mut() {
            let is_slow = lane.rule.is_slow();
            while let Some(parcel) = lane.pop(now) {
                due.push((parcel, is_slow));
            }
        }
        for (PacketInFlight { link, packet, frame, held, .. }, is_slow) in due {
            self.counters(link).slowed += u64::from(is_slow && packet.payload_bytes > 0);
            self.deliver(link, &packet, &frame, held.map_or(Fate::Delivered, Fate::Released));
        }
    }

    /// Returns when [`advance`](Self::advance) next has something to do, if it was just called.
    pub(super) fn next_due(&self, now: Instant) -> Option<Instant> {
        let lanes = self.lanes.values().flat_map(|lane| [lane.next_due(), lane.phase(now).1]);
        lanes.chain([self.disturbances.next_due()]).flatten().min()
    }

    pub(super) fn opened_connections(&self, link: Link) -> u64 {
        self.counters.get(&link).map_or(0, |counters| counters.opened)
    }

    pub(super) fn client_connections(&self) -> Vec<ClientConnection> {
        self.connections.of_clients(&self.table.nodes)
    }

    /// Carries a packet, turns it onto its detour, or leaves it to the part that decides its link.
    fn route(&mut self, from: Ipv4Addr, link: Link, packet: &Packet, frame: &[u8]) {
        if link.from != CLIENTS
            && let Some(turned) = self.detours.turn(packet, frame)
        {
            self.totals.overflowed += u64::from(self.ports.send(from, &turned) == Sent::NoRoom);
            return;
        }
        let Some(part) = self.table.other_decider(link) else {
            return self.carry(link, packet, frame, self.monitor.now);
        };
        let sent =
            self.ports.send_to_part(part, Label::Decide { from, to: packet.receiver }, frame);
        self.totals.overflowed += u64::from(sent != Sent::Delivered);
    }

    /// Lets the disturbances act on a packet, and admits the copies that go on at once.
    fn carry(&mut self, link: Link, packet: &Packet, frame: &[u8], now: Instant) {
        // A packet on a held link may never arrive, so it must not count as the effect of a disturbance.
        if self.lanes.get(&(link, None)).is_some_and(|lane| lane.is_held) {
            return self.admit(link, packet, frame, now);
        }

        // A disturbance calls `parcel` only to keep the packet for later, which tells a delay from
        // a loss.
        let is_delayed = Cell::new(false);
        let parcel = || {
            is_delayed.set(true);
            PacketInFlight {
                link,
                packet: *packet,
                connection: None,
                frame: frame.to_vec(),
                held: None,
            }
        };

        match self.disturbances.intercept(link, packet, parcel) {
            Some(Interception::Held) => return self.monitor.hold(link),
            Some(Interception::Overflow) => return self.overflow(link, frame),
            Some(Interception::Reset) => return self.reset_connection(link, packet, frame),
            None => {}
        }

        let copies = self.disturbances.copies(link, now, parcel);
        if copies == 0 && !is_delayed.get() {
            self.monitor.leave(link, frame, Fate::Dropped("packet loss"));
        }
        for _ in 0..copies {
            self.admit(link, packet, frame, now);
        }
    }

    fn reset_connection(&mut self, link: Link, packet: &Packet, frame: &[u8]) {
        self.monitor.leave(link, frame, Fate::Dropped("its connection was reset"));
        self.answer_with_reset(packet);
        for (to, reset) in self.connections.reset(packet) {
            self.forge(to, &reset);
        }
    }

    /// Turns a packet away, queues it, or delivers it.
    fn admit(&mut self, link: Link, packet: &Packet, frame: &[u8], now: Instant) {
        if packet.is_call() && !self.accepts_call(link, packet, frame) {
            return;
        }

        let tracked = self.connections.sent(link, packet);
        let connection = tracked.map(|tracked| tracked.id);
        if tracked.is_some_and(|tracked| tracked.is_reset) {
            self.monitor.leave(link, frame, Fate::Dropped("its connection was reset"));
            return self.answer_with_reset(packet);
        }

        let counters = self.counters.entry(link).or_default();
        counters.read_bytes += packet.payload_bytes;
        // The lane of a single connection takes precedence over that of its link.
        let has_own_lane = self.lanes.contains_key(&(link, connection));
        let key = if has_own_lane { (link, connection) } else { (link, None) };
        let lane = self.lanes.get_mut(&key);
        let Some(lane) = lane.filter(|lane| lane.is_blocking()) else {
            return self.deliver(link, packet, frame, Fate::Delivered);
        };

        if lane.is_held {
            counters.held_bytes += packet.payload_bytes;
            counters.hung += u64::from(packet.is_call());
            self.totals.held += 1;
            self.monitor.hold(link);
        }

        let held = lane.is_held.then_some(now);
        let parcel =
            PacketInFlight { link, packet: *packet, connection, frame: frame.to_vec(), held };
        if !lane.push(parcel, now) {
            self.overflow(link, frame);
        }
    }

    fn overflow(&mut self, link: Link, frame: &[u8]) {
        self.totals.overflowed += 1;
        self.monitor.leave(link, frame, Fate::Dropped("a queue was full"));
    }

    /// Counts an attempt to connect, and returns whether the rules let it through. If they refuse it, answers with a
    /// reset.
    fn accepts_call(&mut self, link: Link, call: &Packet, frame: &[u8]) -> bool {
        let lane = |link| self.lanes.get(&(link, None));
        // A connection needs both directions, so the policy of a held way back counts too. The harsher one wins.
        let held_way_back = lane(link.reversed()).filter(|back| back.is_held);
        let is_only_answer_held =
            held_way_back.is_some() && !lane(link).is_some_and(|forth| forth.is_held);
        let lanes = lane(link).into_iter().chain(held_way_back);
        let policy = lanes.map(|lane| lane.rule.accept).max().unwrap_or_default();
        if policy != AcceptPolicy::Serve {
            self.monitor.leave(link, frame, Fate::Dropped("a fault turned the call away"));
        }
        // The answer to a call has no payload, so no other counter of the way back would show it.
        self.counters(link.reversed()).hung += u64::from(is_only_answer_held);
        let counters = self.counters(link);
        counters.dialled += 1;
        match policy {
            AcceptPolicy::Serve => return true,
            AcceptPolicy::Hang => counters.unanswered += 1,
            AcceptPolicy::Refuse | AcceptPolicy::Reset => {
                counters.refused += 1;
                self.answer_with_reset(call);
            }
        }
        false
    }

    fn answer_with_reset(&mut self, packet: &Packet) {
        if let Some(reset) = packet.reset() {
            self.forge(*packet.source.ip(), &reset);
        }
    }

    /// Sends a frame that the switch itself has made.
    fn forge(&mut self, to: Ipv4Addr, frame: &[u8]) {
        self.ports.send(to, frame);
        self.monitor.capture(frame, Fate::Forged);
    }

    /// Hands a packet to its receiver and counts it. `fate` is recorded only if the packet arrives.
    fn deliver(&mut self, link: Link, packet: &Packet, frame: &[u8], fate: Fate) {
        // The target has accepted a call that takes a detour. Its half-open connection is reset, and
        // the caller's SYN goes to the relay instead.
        if let Some(call) = self.detours.accepted_call(packet) {
            self.monitor.leave(link, frame, fate);
            self.connections.reset(packet);
            self.answer_with_reset(packet);
            self.ports.send(packet.receiver, &call);
            return;
        }

        match self.ports.send(packet.receiver, frame) {
            Sent::Delivered => self.totals.delivered += 1,
            Sent::NoRoom => return self.overflow(link, frame),
            Sent::NoPower => {
                return self.monitor.leave(link, frame, Fate::Dropped("its receiver has no power"));
            }
            Sent::NoReceiver => {
                self.monitor.leave(link, frame, Fate::Dropped("its receiver is not running"));
                return self.refuse_for_receiver(packet, self.monitor.now);
            }
        }

        self.monitor.leave(link, frame, fate);
        self.connections.delivered(packet);
        let counters = self.counters(link);
        counters.forwarded_bytes += packet.payload_bytes;
        counters.ends += u64::from(packet.has(FIN | RST));
        counters.opened += u64::from(packet.is_call());
    }

    /// Refuses a call in the name of a container that is not running, as the host of a dead process would. The refusal
    /// obeys the rules of its link.
    fn refuse_for_receiver(&mut self, packet: &Packet, now: Instant) {
        self.totals.no_receiver += 1;
        if packet.is_call()
            && let Some(reset) = packet.reset()
        {
            self.receive(packet.receiver, &reset, now);
        }
    }

    fn counters(&mut self, link: Link) -> &mut LinkCounters {
        self.counters.entry(link).or_default()
    }
}

mod plans;
#[cfg(test)]
mod tests;

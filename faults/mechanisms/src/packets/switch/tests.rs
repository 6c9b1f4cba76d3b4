//! Tests the switch with forged frames and a made-up clock.

use super::*;
use crate::netns::address;
use crate::packets::frame::{ACK, SYN, Segment};
use crate::packets::lane::QUEUE_LIMIT_BYTES;
use faults::{ClientRule, Disturbance, FlapPeriod, Heal, Pace, Random};
use history::NodeId;
use std::collections::BTreeSet;
use std::net::SocketAddrV4;
use std::time::Duration;

const N1: NodeId = NodeId(1);
const N2: NodeId = NodeId(2);
const N3: NodeId = NodeId(3);
const LINK: Link = Link::new(N1, N2);

impl Ports for Vec<(NodeId, Packet)> {
    fn send(&mut self, to: Ipv4Addr, frame: &[u8]) -> Sent {
        self.push((NodeId(to.to_bits() as u16), Packet::parse(frame).unwrap()));
        Sent::Delivered
    }
}

struct Lab {
    switch: Switch<Vec<(NodeId, Packet)>>,
    now: Instant,
}

impl Lab {
    fn new() -> Self {
        let now = Instant::now();
        let table = Arc::new(Table::numbered(&[N1, N2, N3]));
        Self { switch: Switch::new(table, NetworkPlan::default(), Vec::new(), now), now }
    }

    fn rule(&mut self, rule: LinkRule) -> LinkCounters {
        let plan = NetworkPlan { rules: [(LINK, rule)].into(), ..NetworkPlan::default() };
        self.switch.apply(plan, self.now).counters[&LINK]
    }

    /// Sends a datagram of `bytes` bytes. Its source port identifies it.
    fn udp(&mut self, from: NodeId, to: Ipv4Addr, number: u16, bytes: usize) {
        let body = [&number.to_be_bytes()[..], &[0, 9, 0, 0, 0, 0], &vec![0; bytes]].concat();
        self.switch.receive(
            address(from),
            &frame::ip_frame(address(from), to, 17, &body),
            self.now,
        );
    }

    /// Sends a segment between the same port of two hosts. Each host's sequence number is 100 times its own number.
    fn tcp(&mut self, link: Link, port: u16, flags: u8, data: &[u8]) {
        let [from, to] = [link.from, link.to].map(|host| SocketAddrV4::new(address(host), port));
        let [sequence, acknowledged] = [link.from, link.to].map(|host| u32::from(host.0) * 100);
        let frame = frame::tcp(from, to, Segment { sequence, acknowledged, flags }, data);
        self.switch.receive(*from.ip(), &frame, self.now);
    }

    fn connect(&mut self, link: Link, port: u16) {
        self.tcp(link, port, SYN, &[]);
        self.tcp(link.reversed(), port, SYN | ACK, &[]);
        self.tcp(link, port, ACK, &[]);
        assert_eq!(self.arrived().len(), 3);
    }

    fn wait(&mut self, ms: u64) {
        self.now += Duration::from_millis(ms);
        self.switch.advance(self.now);
    }

    /// Takes the receiver and the source port of each packet that has arrived.
    fn arrived(&mut self) -> Vec<(NodeId, u16)> {
        self.switch.ports.drain(..).map(|(to, packet)| (to, packet.source.port())).collect()
    }
}

#[test]
fn a_held_link_delivers_nothing_and_then_everything_in_order() {
    let mut lab = Lab::new();
    let before = lab.rule(LinkRule::hold(Heal::Deliver));
    (1..=3).for_each(|number| lab.udp(N1, address(N2), number, 10));
    lab.udp(N2, address(N1), 4, 10);
    lab.udp(N1, address(N3), 5, 10);
    lab.wait(60_000);
    assert_eq!(
        lab.arrived(),
        [(N1, 4), (N3, 5)],
        "the opposite direction and other links are not held"
    );

    let held = lab.rule(LinkRule::default()).since(&before);
    assert_eq!(
        (held.read_bytes, held.waiting_bytes, held.forwarded_bytes),
        (30, 30, 0),
        "three packets of 10 bytes have waited"
    );
    assert_eq!(lab.arrived(), [(N2, 1), (N2, 2), (N2, 3)]);
    assert!(lab.switch.lanes.is_empty());
}

#[test]
fn a_call_whose_answer_cannot_return_counts_on_the_held_link() {
    for accept in [AcceptPolicy::Serve, AcceptPolicy::Hang] {
        let mut lab = Lab::new();
        let before = lab.rule(LinkRule { accept, ..LinkRule::hold(Heal::Deliver) });
        lab.tcp(LINK.reversed(), 7, SYN, &[]);

        let held = lab.rule(LinkRule::default()).since(&before);
        assert_eq!((held.hung, held.read_bytes), (1, 0), "{accept:?}: a handshake has no payload");
    }
}

#[test]
fn a_full_lane_loses_the_newest_packets_and_counts_them() {
    let mut lab = Lab::new();
    lab.rule(LinkRule::hold(Heal::Deliver));
    // Frames of 8,192 bytes, of which the headers of virtio, Ethernet, IP and UDP take 52. The lane holds fewer than 1,000.
    (0..1000).for_each(|number| lab.udp(N1, address(N2), number, 8192 - 52));
    lab.rule(LinkRule::default());
    let kept = QUEUE_LIMIT_BYTES / 8192;
    assert_eq!(lab.arrived(), Vec::from_iter((0..kept as u16).map(|number| (N2, number))));
    assert_eq!(lab.switch.totals.overflowed, 1000 - kept as u64);
}

#[test]
fn a_cut_resets_both_ends_and_loses_what_was_held() {
    let mut lab = Lab::new();
    lab.connect(LINK.reversed(), 7);
    lab.connect(Link::new(N1, N3), 8);
    lab.rule(LinkRule::hold(Heal::Cut));
    lab.tcp(LINK, 7, ACK, b"lost");
    lab.udp(N1, address(N2), 9, 1);
    lab.rule(LinkRule::default());

    let resets = lab.switch.ports.drain(..).map(|(to, packet)| (to, packet.segment.unwrap()));
    let reset = |sequence| Segment { sequence, acknowledged: 0, flags: RST };
    assert_eq!(
        Vec::from_iter(resets),
        [(N2, reset(100)), (N1, reset(200))],
        "each end gets the sequence number that it expects"
    );

    lab.tcp(LINK, 7, ACK, b"late");
    assert_eq!(lab.arrived(), [(N1, 7)], "the sender gets another reset");
    lab.connect(LINK.reversed(), 7);
}

#[test]
fn a_mixed_heal_resets_some_connections() {
    let mut lab = Lab::new();
    (0..40).for_each(|port| lab.connect(LINK, port));
    lab.rule(LinkRule::hold(Heal::Mixed).seeded(3));
    (0..40).for_each(|port| lab.tcp(LINK, port, ACK, b"x"));
    lab.rule(LinkRule::default());
    let resets = lab.switch.ports.iter().filter(|(_, packet)| packet.has(RST)).count();
    assert!((20..=60).contains(&resets), "{resets}");
    assert_eq!(lab.switch.ports.len() - resets, 40 - resets / 2, "the others deliver");
}

#[test]
fn a_call_is_left_unanswered_or_refused() {
    let mut lab = Lab::new();
    lab.rule(LinkRule { accept: AcceptPolicy::Hang, ..LinkRule::hold(Heal::Deliver) });
    lab.tcp(LINK, 1, SYN, &[]);
    lab.tcp(LINK.reversed(), 2, SYN, &[]);
    assert_eq!(
        lab.rule(LinkRule::accepting(AcceptPolicy::Refuse)).unanswered,
        1,
        "only the call on the link itself counts"
    );
    assert_eq!(lab.arrived(), [], "a connection needs both directions");

    lab.tcp(LINK, 3, SYN, &[]);
    lab.tcp(LINK.reversed(), 4, SYN, &[]);
    let flags = lab.switch.ports.iter().map(|(to, packet)| (*to, packet.segment.unwrap().flags));
    assert_eq!(
        Vec::from_iter(flags),
        [(N1, RST | ACK), (N1, SYN)],
        "the call on the link is refused, and the opposite call passes"
    );
    let counters = lab.rule(LinkRule::default());
    assert_eq!((counters.refused, counters.opened), (1, 0));
}

#[test]
fn a_slow_link_delays_and_limits_the_rate() {
    let mut lab = Lab::new();
    let pace = Pace { bytes_per_second: 1000, ..Pace::default() };
    lab.rule(LinkRule { pace, ..LinkRule::delayed(Duration::from_millis(20)) });
    (1..=3).for_each(|number| lab.udp(N1, address(N2), number, 100));
    assert_eq!(
        lab.switch.next_due(lab.now),
        Some(lab.now + Duration::from_millis(120)),
        "100 bytes take 100 ms, and the delay adds 20 ms"
    );

    lab.wait(219);
    assert_eq!(lab.arrived(), [(N2, 1)], "the second packet is due after 220 ms");
    lab.wait(1);
    assert_eq!(lab.arrived(), [(N2, 2)]);

    assert_eq!(lab.rule(LinkRule::default()).slowed, 2);
    assert_eq!(lab.arrived(), [(N2, 3)], "the heal delivers the rest at once");
}

#[test]
fn the_backlog_of_a_limited_rate_ends_with_it_on_a_link_that_stays_slow() {
    let mut lab = Lab::new();
    let slow = LinkRule::delayed(Duration::from_millis(40));
    lab.rule(LinkRule { pace: Pace { bytes_per_second: 1000, ..Pace::default() }, ..slow });
    lab.udp(N1, address(N2), 1, 5000);
    lab.rule(slow);
    lab.udp(N1, address(N2), 2, 1);
    lab.wait(40);
    assert_eq!(
        lab.arrived(),
        [(N2, 1), (N2, 2)],
        "at the old rate, the first packet would take 5 s"
    );
}

#[test]
fn a_disturbance_has_no_effect_on_a_held_link() {
    let mut lab = Lab::new();
    lab.switch.disturbances.begin(1, &[LINK], Disturbance::Repeat, 100, 7);
    lab.rule(LinkRule::hold(Heal::Cut));
    lab.udp(N1, address(N2), 1, 1);
    assert_eq!(lab.switch.disturbances.end(1)[&LINK].affected, 0);
}

#[test]
fn a_flapping_link_holds_in_turns() {
    let mut lab = Lab::new();
    let flap =
        Some(FlapPeriod { held: Duration::from_millis(30), free: Duration::from_millis(70) });
    lab.rule(LinkRule { flap, ..LinkRule::hold(Heal::Deliver) });

    let mut arrivals = Vec::new();
    for number in 0..13 {
        lab.udp(N1, address(N2), number, 1);
        lab.wait(10);
        arrivals.push(lab.arrived().len());
    }

    assert_eq!(
        arrivals,
        [0, 0, 3, 1, 1, 1, 1, 1, 1, 1, 0, 0, 3],
        "each period holds three packets, and delivers them together"
    );
    assert_eq!(lab.rule(LinkRule::default()).flaps, 2, "the 130 ms reach into a second period");
}

#[test]
fn one_connection_of_a_client_can_be_held() {
    let mut lab = Lab::new();
    let link = Link::new(CLIENTS, N1);
    (1..=2).for_each(|port| lab.connect(link, port));
    let id = lab.switch.client_connections()[0].id;
    let rule = ClientRule { inward: LinkRule::hold(Heal::Deliver), outward: LinkRule::default() };
    lab.switch
        .apply(NetworkPlan { connections: [(id, rule)].into(), ..NetworkPlan::default() }, lab.now);

    (1..=2).for_each(|port| lab.tcp(link, port, ACK, b"ask"));
    assert_eq!(lab.arrived(), [(N1, 2)], "only the first connection is held");

    let applied = lab.switch.apply(NetworkPlan::default(), lab.now);
    assert_eq!((applied.clients[&N1].inward.held_bytes, lab.arrived()), (3, vec![(N1, 1)]));

    lab.tcp(link, 1, FIN | ACK, &[]);
    lab.tcp(link.reversed(), 1, FIN | ACK, &[]);
    assert_eq!(
        lab.switch.client_connections().len(),
        1,
        "a connection that both ends have closed is not listed"
    );
}

#[test]
fn a_multicast_follows_the_rule_of_each_link_and_nothing_leaves() {
    let mut lab = Lab::new();
    lab.rule(LinkRule::hold(Heal::Cut));
    lab.udp(N1, Ipv4Addr::new(239, 1, 2, 3), 1, 1);
    assert_eq!(lab.arrived(), [(N3, 1)], "the copy for n2 is held");

    lab.udp(N1, Ipv4Addr::new(192, 0, 2, 1), 2, 1);
    lab.udp(N1, address(NodeId(4)), 3, 1);
    assert_eq!(lab.arrived(), [(N1, 0), (N1, 0)], "only the sender is answered");
    assert_eq!(lab.switch.totals.turned_back, 2);
    assert_eq!(
        lab.switch.totals.outside,
        ["192.0.2.1:9".parse().unwrap()].into(),
        "an unused address of the own subnet is not outside"
    );
}

#[test]
fn disturbances_do_what_they_count() {
    let disturbed = |disturbance| {
        let mut lab = Lab::new();
        lab.switch.disturbances.begin(1, &[LINK], disturbance, 10, 7);
        for number in 0..1000 {
            lab.udp(N1, address(N2), number, 1);
            lab.wait(5);
        }
        lab.wait(20);
        let counts = lab.switch.disturbances.end(1)[&LINK];
        // About a tenth of the packets are affected.
        assert!(counts.sent == 1000 && (50..130).contains(&counts.affected), "{counts:?}");
        let numbers: Vec<u16> = lab.arrived().into_iter().map(|(_, number)| number).collect();
        (numbers, counts.affected as usize)
    };

    let (arrived, lost) = disturbed(Disturbance::Lose);
    assert!(arrived.len() == 1000 - lost && arrived.is_sorted());

    let (arrived, repeated) = disturbed(Disturbance::Repeat);
    assert!(arrived.len() == 1000 + repeated && arrived.is_sorted());

    let (arrived, passed) = disturbed(Disturbance::Reorder(Duration::from_millis(20)));
    let late =
        (0..arrived.len()).filter(|&at| arrived[..at].iter().any(|earlier| *earlier > arrived[at]));
    assert!(arrived.len() == 1000 && late.count() >= passed);
}

#[test]
fn a_cut_or_damaged_frame_is_never_a_panic() {
    let [from, to] = [N1, N2].map(|host| SocketAddrV4::new(address(host), 1));
    let whole = frame::tcp(from, to, Segment { sequence: 1, acknowledged: 1, flags: SYN }, b"data");
    let mut lab = Lab::new();
    let mut random = Random::new(1, 0);

    for length in 0..whole.len() {
        lab.switch.receive(address(N1), &whole[..length], lab.now);
    }
    assert_eq!(lab.arrived(), [], "no frame is complete");

    for _ in 0..20_000 {
        let mut frame = whole.clone();
        frame[random.below(whole.len() as u64) as usize] = random.draw() as u8;
        lab.switch.receive(address(N1), &frame, lab.now);
    }
    assert!(
        lab.switch.totals.delivered > 10_000 && lab.switch.totals.turned_back > 0,
        "most changes leave the packet deliverable, and some change its destination"
    );
}

#[test]
fn a_capture_has_each_packet_once_with_its_fate() {
    use crate::packets::capture::{Capture, packets};
    let mut lab = Lab::new();
    let file = tempfile::NamedTempFile::new().unwrap();
    let capture = Capture::start(file.reopen().unwrap(), &lab.switch.table, 1 << 20);
    lab.switch.monitor.capture = Some(capture.unwrap());

    lab.udp(N1, address(N2), 1, 10);
    for (number, heal) in [(2, Heal::Deliver), (3, Heal::Cut)] {
        lab.rule(LinkRule::hold(heal));
        lab.udp(N1, address(N2), number, 10);
        lab.wait(100);
        lab.rule(LinkRule::default());
    }

    lab.switch.disturbances.begin(
        1,
        &[LINK],
        Disturbance::Reorder(Duration::from_millis(5)),
        100,
        1,
    );
    lab.udp(N1, address(N2), 4, 10);
    lab.wait(10);
    lab.switch.disturbances.begin(1, &[LINK], Disturbance::Lose, 100, 1);
    lab.udp(N1, address(N2), 5, 10);

    lab.switch.monitor.capture.take().unwrap().finish().unwrap();
    let bytes = std::fs::read(file.path()).unwrap();
    // Byte 21 of a packet is the low byte of its source port, which is its number.
    let fates: Vec<_> = packets(&bytes).into_iter().map(|(fate, ip)| (fate, ip[21])).collect();
    assert_eq!(
        fates,
        [("delivered", 1), ("held", 2), ("dropped", 3), ("delivered", 4), ("dropped", 5)]
    );

    // A bucket lasts 10 ms. Each packet has 38 bytes with its headers.
    let buckets = &lab.switch.monitor.traffic.links[&LINK];
    // At 0 ms, packet 1 arrives and 2 is held. At 100 ms, 2 arrives and 3 is held. At 200 ms, 3 is
    // dropped. At 210 ms, 4 arrives and 5 is dropped.
    let counts =
        [0, 10, 20, 21].map(|at| (buckets[at].bytes, buckets[at].held, buckets[at].dropped));
    assert_eq!(counts, [(38, 1, 0), (38, 1, 0), (0, 0, 1), (38, 0, 1)]);
}

/// Returns two connections, of which the one with port 7 has been picked.
fn lab_with_picked_connection(disturbance: Disturbance) -> Lab {
    let mut lab = Lab::new();
    lab.switch.disturbances.begin(1, &[LINK, LINK.reversed()], disturbance, 100, 0);
    lab.connect(LINK, 8);
    lab.connect(LINK, 7);
    lab.tcp(LINK, 7, ACK, b"picked");
    lab
}

#[test]
fn one_connection_hangs_in_both_directions_while_another_goes_on() {
    let mut lab = lab_with_picked_connection(Disturbance::HoldConnection);
    lab.tcp(LINK.reversed(), 7, ACK, &[]);
    lab.tcp(LINK, 8, ACK, b"free");
    lab.wait(60_000);
    assert_eq!(lab.arrived(), [(N2, 8)], "only the other connection goes on");

    let counts = lab.switch.disturbances.end(1)[&LINK];
    assert_eq!((counts.affected, counts.sent), (1, 6), "one packet of this direction was held");
    lab.wait(0);
    assert_eq!(lab.arrived(), [(N2, 7), (N1, 7)], "the held packets of both directions arrive");
}

#[test]
fn one_connection_is_reset_once_while_another_goes_on() {
    let mut lab = lab_with_picked_connection(Disturbance::ResetConnection);
    assert!(lab.switch.ports.iter().all(|(_, packet)| packet.has(RST)));
    assert_eq!(
        BTreeSet::from_iter(lab.arrived()),
        [(N1, 7), (N2, 7)].into(),
        "both ends get a reset"
    );

    lab.connect(LINK, 7);
    lab.tcp(LINK, 7, ACK, b"new");
    lab.tcp(LINK, 8, ACK, b"free");
    assert_eq!(lab.arrived(), [(N2, 7), (N2, 8)], "a new connection on the same port is not reset");
}

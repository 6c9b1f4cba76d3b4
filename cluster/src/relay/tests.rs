//! Tests the layer with real Raft cores, on links whose delay the test sets. Node 1 leads.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use super::packet::{AppendHeader, Bundle};
use super::*;
use crate::raft::{
    Config, Configuration, Entry, Payload, Position, Proposal, Raft, Recovered, Rejection, Timer,
};

const HEARTBEAT_MS: u64 = 100;
const ELECTION_MS: u64 = 300;

enum Arrival {
    Direct(Message),
    Packet(NodeId, Packet),
    Event(Event),
}

/// Returns the delay of a link in milliseconds, or `None` if the link is cut.
type Delay = fn(NodeId, NodeId) -> Option<u64>;

struct Cluster {
    nodes: BTreeMap<NodeId, (Raft, Relays)>,
    now_ms: u64,
    queue: BTreeMap<u64, Vec<(NodeId, Arrival)>>,
    delay: Delay,
    leader_bytes: usize,
    chosen: Vec<NodeId>,
    reads: Vec<Effect>,
}

fn layer(id: NodeId, relays: usize, bugs: Bugs) -> Relays {
    Relays::new(Settings { id, relays, election: ELECTION_MS * 1000, first_request: 7, bugs })
}

impl Cluster {
    fn new(voters: NodeId, relays: usize) -> Cluster {
        Cluster::of(&Configuration::of(1..=voters), relays, Bugs::NONE)
    }

    fn of(members: &Configuration, relays: usize, bugs: Bugs) -> Cluster {
        let node = |id| {
            let mut raft = Raft::new(Config::new(id, members.clone()), Recovered::default());
            // Only the leader has the setting.
            let mut relays = layer(id, if id == 1 { relays } else { 0 }, bugs);
            let mut effects = Vec::new();
            raft.start(&mut effects);
            effects.into_iter().for_each(|effect| drop(relays.intercept(effect)));
            (id, (raft, relays))
        };
        let mut cluster = Cluster {
            nodes: members.members().into_iter().map(node).collect(),
            now_ms: 0,
            queue: BTreeMap::new(),
            delay: |_, _| Some(1),
            leader_bytes: 0,
            chosen: Vec::new(),
            reads: Vec::new(),
        };
        cluster.step(1, Event::Timeout(Timer::Election));
        cluster.idle(20);
        cluster
    }

    fn raft(&self, id: NodeId) -> &Raft {
        &self.nodes[&id].0
    }

    fn layer(&mut self, id: NodeId) -> &mut Relays {
        &mut self.nodes.get_mut(&id).unwrap().1
    }

    fn send(&mut self, from: NodeId, to: NodeId, size: usize, arrival: Arrival) {
        self.leader_bytes += if from == 1 { size } else { 0 };
        if let Some(delay) = (self.delay)(from, to) {
            self.queue.entry(self.now_ms + delay).or_default().push((to, arrival));
        }
    }

    fn step(&mut self, id: NodeId, event: Event) {
        let mut effects = Vec::new();
        self.nodes.get_mut(&id).unwrap().0.step(event, &mut effects);
        for effect in effects {
            match self.layer(id).intercept(effect) {
                Some(Effect::Send(message)) => {
                    let size = postcard::to_vec(&message).unwrap().len();
                    self.send(id, message.to, size, Arrival::Direct(message));
                }
                Some(Effect::Persist(batch)) => {
                    // The disks differ, so that the followers are at different indexes.
                    let synced = self.queue.entry(self.now_ms + 1 + id % 5).or_default();
                    synced.push((id, Arrival::Event(Event::Durable { ticket: batch.ticket })));
                }
                _ => {}
            }
        }
    }

    /// Lets one millisecond pass.
    fn tick(&mut self) {
        self.now_ms += 1;
        self.nodes.values_mut().for_each(|(_, layer)| layer.set_clock(self.now_ms * 1000));
        if self.now_ms.is_multiple_of(HEARTBEAT_MS) {
            self.step(1, Event::Timeout(Timer::Heartbeat));
        }

        for (id, arrival) in self.queue.remove(&self.now_ms).unwrap_or_default() {
            let events = match arrival {
                Arrival::Direct(message) => {
                    self.layer(id).observe(&message);
                    vec![Event::Receive(message)]
                }
                Arrival::Packet(from, packet) => self.layer(id).receive(from, packet),
                Arrival::Event(event) => vec![event],
            };
            events.into_iter().for_each(|event| self.step(id, event));
        }

        for id in 1..=self.nodes.len() as NodeId {
            let applied = self.raft(id).applied();
            for output in self.layer(id).flush(applied) {
                match output {
                    Output::Send(to, packet) => {
                        let bytes = postcard::to_vec(&packet).unwrap();
                        let packet = postcard::from_bytes(&bytes).unwrap();
                        self.send(id, to, bytes.len(), Arrival::Packet(id, packet));
                    }
                    Output::Read(effect) => self.reads.push(effect),
                    Output::Chosen { relay, .. } => self.chosen.push(relay),
                    Output::Forged => {}
                }
            }
        }
    }

    fn idle(&mut self, ms: u64) {
        (0..ms).for_each(|_| self.tick());
    }

    /// Proposes 100 bytes in each millisecond. Returns the longest time that an entry took to be
    /// committed, or has waited at the end.
    fn write(&mut self, ms: u64) -> u64 {
        let start = self.raft(1).last().index;
        let mut longest = 0;
        for _ in 0..ms {
            self.step(1, Event::Propose(vec![Proposal { tag: 1, command: [7; 100].into() }]));
            self.tick();
            longest = longest.max(self.raft(1).last().index - self.raft(1).commit().max(start));
        }
        assert_eq!(self.raft(1).last().index, start + ms, "node 1 leads throughout");
        longest
    }

    /// Returns how many times the leader sends each entry, with all overhead.
    fn copies(&mut self) -> usize {
        self.leader_bytes = 0;
        self.write(200);
        self.leader_bytes / (200 * 100)
    }

    fn assert_caught_up(&mut self, ids: RangeInclusive<NodeId>) {
        self.idle(50);
        for id in ids {
            assert_eq!(self.raft(1).matched()[&id], self.raft(1).last().index, "node {id}");
        }
    }
}

#[test]
fn four_relays_save_three_quarters_of_the_bytes_of_25_nodes() {
    let [direct, relayed] = [0, 4].map(|relays| {
        let mut cluster = Cluster::new(25, relays);
        cluster.write(500);
        cluster.assert_caught_up(2..=25);
        assert_eq!(cluster.chosen, [2, 3, 4, 5][..relays]);
        cluster.leader_bytes
    });
    assert!(relayed * 4 <= direct, "{relayed} of {direct} bytes");
}

#[test]
fn the_leader_goes_around_its_only_relay_within_an_election_timeout() {
    let faults: [(&str, Delay); 6] = [
        ("dead", |from, to| (from != 2 && to != 2).then_some(1)),
        ("dead with its successor", |from, to| (from / 2 != 1 && to / 2 != 1).then_some(1)),
        ("cut off from its group", |from, to| (from.min(to) != 2).then_some(1)),
        ("cut off from a part", |from, to| (from.min(to) != 2 || from.max(to) < 4).then_some(1)),
        ("deaf to its group", |from, to| (from == 1 || to != 2).then_some(1)),
        ("slow", |from, _| Some(if from == 2 { 85 } else { 1 })),
    ];

    for (fault, delay) in faults {
        for phase in [10, 50, 79] {
            let mut cluster = Cluster::new(9, 1);
            cluster.write(100 + phase);
            cluster.delay = delay;
            let longest = cluster.write(600);
            let limit = if fault.contains("successor") { 2 * ELECTION_MS } else { ELECTION_MS };
            assert!(longest < limit, "{fault}: {longest} ms");
            assert!(cluster.write(200) < 20, "{fault}: the writes are fast again");
            cluster.assert_caught_up(4..=9);
        }
    }
}

#[test]
fn a_dead_relay_is_replaced_by_another_and_not_by_direct_appends() {
    let mut cluster = Cluster::new(9, 1);
    cluster.write(100);
    cluster.delay = |from, to| (from != 2 && to != 2).then_some(1);
    cluster.write(400);
    assert_eq!(
        (cluster.copies(), cluster.chosen),
        (1, vec![2, 3]),
        "the leader sends one copy, and node 3 has replaced node 2"
    );
}

#[test]
fn followers_that_no_relay_reaches_get_their_entries_directly_for_a_while() {
    let mut cluster = Cluster::new(9, 1);
    cluster.write(100);

    cluster.delay = |from, to| (from == 1 || to == 1).then_some(1);
    assert!(cluster.write(1000) < ELECTION_MS);
    assert!(
        cluster.write(500) < 20 && cluster.copies() >= 8,
        "each of the eight followers gets its own copy"
    );

    cluster.delay = |_, _| Some(1);
    cluster.idle(router::DIRECT_TIMEOUTS * ELECTION_MS);
    assert_eq!(cluster.copies(), 1, "the relaying has resumed");
}

#[test]
fn a_slow_link_at_the_leader_does_not_end_the_relaying() {
    let mut cluster = Cluster::new(9, 1);
    cluster.write(100);
    // First only the leader's messages are slow, and then all messages.
    for delay in [|from, _| Some(if from == 1 { 80 } else { 1 }), |_, _| Some(40)] as [Delay; 2] {
        cluster.delay = delay;
        cluster.write(1000);
        assert!(cluster.copies() < 2, "with one relay, the leader sends each entry about once");
    }
    assert!(cluster.chosen.len() <= 2, "{:?}", cluster.chosen);
}

/// Answers are so late that the core repeats appends, although no relay is at fault.
#[test]
fn relaying_goes_on_after_the_whole_cluster_was_slow() {
    let mut cluster = Cluster::new(9, 1);
    cluster.write(100);

    for _ in 0..3 {
        cluster.delay = |from, _| Some(if from == 1 { 205 } else { 1 });
        cluster.write(300);
        cluster.delay = |_, _| Some(1);
        cluster.write(200);
    }

    cluster.write(300);
    assert!(cluster.chosen.len() > 2, "{:?}", cluster.chosen);
    assert_eq!(cluster.copies(), 1, "the leader sends one copy again");
}

#[test]
fn only_the_bug_commits_without_the_answers_of_the_group() {
    for bugs in [Bugs::NONE, Bugs::NONE.with_layer(LayerBug::RelayAcksForOthers)] {
        let mut cluster = Cluster::of(&Configuration::of(1..=5), 1, bugs);
        cluster.delay = |from, to| (from <= 2 && to <= 2).then_some(1);
        cluster.write(50);
        assert_eq!(
            cluster.raft(1).commit() > 1,
            !bugs.is_empty(),
            "only the leader and its relay are connected, which is no majority"
        );
    }
}

fn entry(term: u64, index: Index) -> Entry {
    Entry { term, index, payload: Payload::Noop }
}

/// Gives the relay a bundle with an append of the entries 5 and 6 to node 3. Returns the entries
/// that the relay passes on.
fn pass_on(relay: &mut Relays, term: u64, entries: Vec<Entry>) -> Option<Vec<Entry>> {
    let append = AppendHeader { to: 3, base: Position { term: 1, index: 4 }, count: 2, commit: 0 };
    relay.receive(1, Packet::Bundle(Bundle { term, entries, appends: vec![append] }));
    match relay.flush(0).pop()? {
        Output::Send(3, Packet::Append(Message { body: Body::Append { entries, .. }, .. })) => {
            Some(entries)
        }
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_relay_passes_on_only_whole_appends_from_the_entries_of_one_term() {
    let relay = &mut layer(2, 0, Bugs::NONE);
    assert_eq!(pass_on(relay, 1, vec![entry(1, 6)]), None, "entry 5 is missing");
    assert_eq!(pass_on(relay, 1, vec![entry(1, 5)]), Some(vec![entry(1, 5), entry(1, 6)]));
    assert_eq!(pass_on(relay, 2, vec![entry(2, 6)]), None, "entry 5 is of another leader");
    assert_eq!(pass_on(relay, 1, vec![entry(1, 5)]), None, "that leader is deposed");
    assert_eq!(pass_on(relay, 2, vec![entry(2, 5)]), Some(vec![entry(2, 5), entry(2, 6)]));
}

#[test]
fn a_window_is_bounded_in_entries_and_bytes() {
    let mut window = window::Window::default();
    let most = window::ENTRIES_MAX as Index;
    (1..=most + 2).for_each(|index| assert!(window.insert(&entry(1, index))));
    window.trim();
    assert!(
        window.has_passed(1) && window.after(1, 1).is_none(),
        "the two oldest entries were dropped"
    );
    assert!(!window.has_passed(2) && window.after(2, most).is_some());

    let payload = Payload::Command(vec![0; 9 << 20].into());
    for index in [most + 3, most + 4] {
        window.insert(&Entry { payload: payload.clone(), ..entry(1, index) });
    }
    window.trim();
    assert!(
        window.has_passed(most + 2) && !window.has_passed(most + 3),
        "only one of the large entries fits"
    );
}

fn with_learner() -> Cluster {
    let members = Configuration { learners: [4].into(), ..Configuration::of(1..=3) };
    Cluster::of(&members, 0, Bugs::NONE)
}

#[test]
fn a_learner_reads_once_it_has_applied_the_read_index() {
    let mut cluster = with_learner();
    cluster.delay = |_, to| (to != 4).then_some(1);
    cluster.write(5);
    cluster.idle(20);
    cluster.delay = |_, _| Some(1);
    cluster.layer(4).read(vec![8, 9], 1, Micros::MAX);
    cluster.idle(50);
    assert_eq!(cluster.reads, [], "the learner lacks the entries");
    cluster.idle(200);
    assert_eq!(cluster.reads, [8, 9].map(|tag| Effect::ReadReady { tag, index: 6 }));
}

#[test]
fn a_learner_refuses_a_read_that_no_quorum_confirms() {
    let refused =
        |id| Effect::ReadFailed { tag: 8, reason: Rejection::NotLeader { leader: Some(id) } };
    let mut cluster = with_learner();
    cluster.layer(4).read(vec![8], 2, Micros::MAX);
    cluster.idle(5);
    assert_eq!(std::mem::take(&mut cluster.reads), [refused(2)], "node 2 does not lead");

    // Only the links 1-4 and 2-3 work, so the leader hears the learner but no other voter.
    cluster.delay = |from, to| (from + to == 5).then_some(1);
    cluster.layer(4).read(vec![8], 1, Micros::MAX);
    // 25 ms have passed: 20 while the cluster started, and 5 above.
    assert_eq!(cluster.layer(4).next_deadline(), Some((25 + ELECTION_MS) * 1000));
    cluster.idle(ELECTION_MS);
    assert_eq!(cluster.reads, [refused(1)]);
}

#[test]
fn the_answer_to_an_earlier_request_releases_no_later_read() {
    let mut learner = layer(4, 0, Bugs::NONE);
    learner.read(vec![1], 1, Micros::MAX);
    learner.read(vec![2], 1, Micros::MAX);
    assert_eq!(learner.flush(9).len(), 2, "each read sends its own request");
    learner.receive(1, Packet::ReadIndexAnswer { request: 7, index: Some(3) });
    assert_eq!(
        learner.flush(9),
        [Output::Read(Effect::ReadReady { tag: 1, index: 3 })],
        "only the first read is released"
    );
}

#[test]
fn a_lagging_learner_refuses_reads_at_once_until_it_has_caught_up() {
    let mut learner = layer(4, 0, Bugs::NONE);
    let reason = Rejection::NotLeader { leader: Some(1) };
    let refusal = |tag| Output::Read(Effect::ReadFailed { tag, reason });
    let request = |request| Output::Send(1, Packet::ReadIndexRequest { request });

    // The last argument is the deadline of the read. `layer` numbers the requests from 7.
    learner.read(vec![1], 1, 50);
    learner.set_clock(50);
    assert_eq!(learner.flush(0), [request(7), refusal(1)]);

    learner.read(vec![2], 1, Micros::MAX);
    assert_eq!(learner.flush(0), [request(8)], "one short deadline proves no lag");
    learner.set_clock(50 + ELECTION_MS * 1000);
    assert_eq!(learner.flush(0), [refusal(2)]);

    learner.read(vec![3], 1, 50);
    assert_eq!(
        learner.flush(0),
        [refusal(3), request(9)],
        "the learner lags, so it refuses at once"
    );

    learner.receive(1, Packet::ReadIndexAnswer { request: 9, index: Some(3) });
    assert_eq!(learner.flush(3), []);
    learner.read(vec![4], 1, 50);
    assert_eq!(learner.flush(3), [request(10)], "the learner has caught up, so the read waits");
}

#[test]
fn only_what_came_through_a_relay_is_acknowledged_through_it() {
    let append = |index: Index| {
        let base = Position { term: 1, index: index - 1 };
        let body = Body::Append { base, entries: vec![entry(1, index)], commit: 0 };
        Message { from: 1, to: 3, term: 1, body }
    };

    let mut follower = layer(3, 0, Bugs::NONE);
    follower.observe(&append(5));
    follower.receive(2, Packet::Append(append(6)));
    // Only a snapshot can have brought index 9.
    for (matched, is_direct) in [(5, true), (6, false), (9, true)] {
        let answer = Message { from: 3, to: 1, term: 1, body: Body::AppendAccepted { matched } };
        assert_eq!(follower.intercept(Effect::Send(answer)).is_some(), is_direct, "{matched}");
    }
}

//! Bugs of other Raft implementations. Each test is named after an issue.
//!
//! The comment of each test describes the bug. The test fails if this core has the same bug. Two
//! issues concern the disk. They are covered by tests of the log, whose existence is checked here.
//!
//! Some issues have no test because they are not about the behaviour of a node: raft-rs #335 and
//! #449 (conflicting versions of a dependency), qdrant #385 (raft-rs is hard to set up without
//! examples) and openraft #1494 (the roadmap to a stable API). toydb's list of missing features is
//! not about bugs either; this cluster has those features.

use super::network::Network;
use super::scenarios::{cluster_with, receive};
use cluster::bug::{Bug, Bugs};
use cluster::raft::{
    Body, Change, Configuration, Effect, Entry, Event, HardState, Index, Message, NodeId, Payload,
    Position, Raft, Recovered, Role, Timer,
};
use std::assert_matches;

/// Fires these nodes' election timers in turn, up to four times each, until one node becomes
/// leader.
fn eventual_leader(network: &mut Network, order: &[NodeId]) -> Option<NodeId> {
    for id in order.iter().cycle().take(4 * order.len()) {
        campaign(network, *id);
        network.settle();
        let leader = order.iter().find(|id| network.role(**id) == Role::Leader);
        if leader.is_some() {
            return leader.copied();
        }
    }
    None
}

fn campaign(network: &mut Network, id: NodeId) {
    network.timeout(id, Timer::Contact);
    network.timeout(id, Timer::Election);
}

fn heartbeat(network: &mut Network, leader: NodeId) {
    network.timeout(leader, Timer::Heartbeat);
    network.settle();
}

/// Starts a cluster in which n3 lacks entries that the leader n1 has already discarded.
fn cluster_with_lagging_node() -> Network {
    let mut network = Network::new(3, |config| config.limits.tail_entries = 0);
    network.elect(1);
    network.isolate(3);
    network.propose(1, &["a", "b", "c"]);
    network.settle();
    network.snapshot(1);
    network.settle();
    network.cut.clear();
    // After two heartbeats, the leader considers the unanswered appends lost and sends n3 a
    // snapshot.
    (0..3).for_each(|_| heartbeat(&mut network, 1));
    network
}

/// In etcd, pre-votes from a node with a lower term were ignored, and so were its answers, so no
/// node could win.
#[test]
fn etcd_8243_a_node_of_a_lower_term_takes_part_in_elections() {
    for order in [[2, 3], [3, 2]] {
        let mut network = Network::new(3, |_| {});
        network.elect(1);
        network.isolate(3);
        for (leader, next) in [(1, 2), (2, 1), (1, 2), (2, 1)] {
            network.crash(leader);
            network.restart(leader);
            network.elect(next);
        }

        network.crash(1);
        network.cut.clear();
        let terms = [2, 3].map(|id| network.machines[&id].core().term());
        assert_eq!(terms, [5, 1], "n3 has missed four elections");
        assert_eq!(eventual_leader(&mut network, &order), Some(2), "it has the longer log");
    }
}

/// In etcd, one node had the higher term and another the longer log, and each rejected the other
/// forever.
#[test]
fn etcd_8501_a_higher_term_and_a_longer_log_do_not_block_each_other() {
    for order in [[1, 2], [2, 1]] {
        let mut network = cluster_with(Bugs::NONE, &[&[1], &[1, 2], &[1]], 2);
        network.crash(3);
        network.crash(1);
        network.machine(1).disk.hard_state = HardState { term: 7, vote: None };
        network.restart(1);
        assert_eq!(eventual_leader(&mut network, &order), Some(2), "only n2 has the longest log");
    }
}

/// In etcd, a node that had lost contact with its leader still refused to vote for anyone else.
#[test]
fn etcd_9586_who_has_lost_patience_refuses_nobody() {
    let mut network = Network::new(3, |_| {});
    network.elect(1);
    heartbeat(&mut network, 1);
    network.isolate(1);
    // n3 has heard from n1 recently and refuses the request of n2.
    campaign(&mut network, 2);
    network.settle();
    assert_ne!(network.role(2), Role::Leader);
    // Now n3 campaigns. n2 has heard from no leader since it campaigned itself.
    campaign(&mut network, 3);
    network.settle();
    assert_eq!(network.role(3), Role::Leader);
}

/// In etcd, two nodes that repeatedly started pre-votes at the same time never elected a leader.
#[test]
fn etcd_10355_two_that_ask_at_once_elect_one() {
    let mut network = Network::new(3, |_| {});
    network.elect(1);
    network.crash(1);
    for id in [2, 3] {
        campaign(&mut network, id);
    }
    network.settle();
    assert!(eventual_leader(&mut network, &[2, 3]).is_some());
}

/// In etcd, a leader with a stalled disk continued to lead, because the check that would have
/// stopped it itself blocked on the disk.
#[test]
fn etcd_13527_a_leader_with_a_stalled_disk_beats_on_and_then_steps_down() {
    let mut network = Network::new(3, |config| config.election_beats = 3);
    network.elect(1);
    network.propose(1, &["a"]);

    let mut beats = 0;
    while network.role(1) == Role::Leader {
        beats += 1;
        assert!(beats < 10, "it leads for ever");
        network.timeout(1, Timer::Heartbeat);
        network.deliver();
    }

    let heartbeats = network.sent(1).into_iter();
    let heartbeats = heartbeats.filter(|m| matches!(m.body, Body::Heartbeat { .. })).count();
    assert!(beats > 3 && heartbeats >= 2 * 3, "{beats} {heartbeats}");

    // A node with a stalled disk does not campaign either.
    let before = network.effects.len();
    for _ in 0..3 {
        network.timeout(1, Timer::Election);
    }
    let asks = |(_, effect): &(NodeId, Effect)| match effect {
        Effect::Send(message) => matches!(message.body, Body::PreVote { .. } | Body::Vote { .. }),
        _ => false,
    };
    let asked = network.effects[before..].iter().filter(|effect| asks(effect)).count();
    assert!(asked <= 2, "at most before it can know: {asked}");
}

/// In etcd, a follower did not learn that an entry was committed until another entry was written.
#[test]
fn etcd_14143_a_heartbeat_tells_what_is_committed() {
    let mut network = Network::new(3, |_| {});
    network.elect(1);
    heartbeat(&mut network, 1);
    network.propose(1, &["a"]);
    network.settle();
    assert_eq!(
        (network.commit(1), network.commit(2), network.commit(3)),
        (2, 1, 1),
        "the followers do not know yet that `a` is committed"
    );

    heartbeat(&mut network, 1);
    assert_eq!((network.commit(2), network.commit(3)), (2, 2));
}

/// In etcd, a large snapshot delayed heartbeats to its receiver and to other followers.
#[test]
fn etcd_13913_heartbeats_do_not_wait_for_a_snapshot() {
    let mut network = cluster_with_lagging_node();
    assert_eq!(network.transfers.len(), 1, "a snapshot is on its way, and stays there");

    for _ in 0..20 {
        let before = network.sent(1).len();
        heartbeat(&mut network, 1);
        let news = network.sent(1).split_off(before);
        for to in [2, 3] {
            let to_it: Vec<_> = news.iter().filter(|message| message.to == to).collect();
            assert_matches!(to_it[..], [Message { body: Body::Heartbeat { .. }, .. }]);
        }
    }

    network.propose(1, &["d"]);
    network.settle();
    // The five entries are the no-op and `a` to `d`.
    assert_eq!((network.role(1), network.commit(1)), (Role::Leader, 5));
}

/// In Camunda, the checksum of a snapshot was computed on the thread that answers heartbeats. Here
/// the core learns of a snapshot only after the checksum was verified. The node answers heartbeats
/// in the meantime, so no election starts.
#[test]
fn camunda_6269_a_node_answers_while_it_receives_a_snapshot() {
    let mut network = cluster_with_lagging_node();
    let before = network.sent(3).len();
    for _ in 0..5 {
        heartbeat(&mut network, 1);
    }

    let answers = network.sent(3).split_off(before);
    assert_eq!(answers.len(), 5, "each heartbeat has its answer");
    assert!(answers.iter().all(|m| matches!(m.body, Body::HeartbeatAnswer { .. })));

    assert!(network.end_transfer(1, 3, true));
    network.settle();
    assert_eq!(network.machines[&3].applied, network.machines[&1].applied);
}

/// In raft-rs, entries were applied twice or out of order if more entries were committed before the
/// last ones were applied.
#[test]
fn raft_rs_392_what_is_committed_while_applying_is_applied_once_and_in_order() {
    let mut config = cluster::raft::Config::new(2, Configuration::of(1..=3));
    config.limits.apply_entries = 2;
    let mut raft = Raft::new(config, Recovered::default());
    let mut effects = Vec::new();
    raft.start(&mut effects);

    let payload = Payload::Noop;
    let entry = |index| Entry { term: 1, index, payload: payload.clone() };
    let append = |first: Index, last: Index| {
        let base = Position { term: u64::from(first > 1), index: first - 1 };
        let body =
            Body::Append { base, entries: (first..=last).map(entry).collect(), commit: last };
        Event::Receive(Message { from: 1, to: 2, term: 1, body })
    };

    // Entries are applied two at a time. Meanwhile, appends advance the commit index, an old append
    // is redelivered, and a sync completes late.
    for event in [append(1, 5), append(6, 6), append(1, 3), Event::ApplyMore, append(7, 9)] {
        raft.step(event, &mut effects);
    }
    raft.step(Event::Durable { ticket: 1 }, &mut effects);
    while raft.more_to_apply() {
        raft.step(Event::ApplyMore, &mut effects);
    }

    let slices = effects.iter().filter_map(|effect| match effect {
        Effect::Apply(entries) => Some(entries.iter().map(|entry| entry.index)),
        _ => None,
    });
    assert!(slices.clone().all(|slice| slice.len() <= 2));
    assert_eq!(slices.flatten().collect::<Vec<_>>(), (1..=9).collect::<Vec<_>>());
}

/// In openraft, a leader that could not read its log sent entries as if they were at the start of
/// the log.
#[test]
fn openraft_1795_entries_follow_the_base_they_are_sent_with() {
    let mut network = cluster_with_lagging_node();
    assert!(network.end_transfer(1, 3, false), "and again, with more in the log by then");
    network.propose(1, &["d", "e"]);
    network.settle();
    heartbeat(&mut network, 1);
    assert!(network.end_transfer(1, 3, true));
    network.settle();

    let mut appends = 0;
    for message in network.sent(1) {
        if let Body::Append { base, entries, .. } = message.body {
            appends += 1;
            let indexes = entries.iter().map(|entry| entry.index);
            assert!(indexes.eq((base.index + 1..).take(entries.len())), "{base} {entries:?}");
        }
    }
    assert!(appends > 5);
    assert_eq!(network.terms(3).last(), network.terms(1).last());
}

/// In openraft, without pre-vote, a node that returned from a partition deposed a working leader.
#[test]
fn openraft_1770_a_returning_node_deposes_nobody() {
    let mut network = Network::new(3, |_| {});
    network.elect(1);

    network.isolate(3);
    for _ in 0..5 {
        campaign(&mut network, 3);
    }

    network.in_flight.clear();
    network.cut.clear();
    network.timeout(3, Timer::Election);
    network.settle();
    heartbeat(&mut network, 1);

    assert_eq!((network.role(1), network.machines[&3].core().term()), (Role::Leader, 1));
    assert_eq!(network.machines[&3].core().leader(), Some(1));
}

/// In openraft, a follower that had lost its disk made the leader panic. Here the leader continues,
/// does not retry forever, and does not count the follower. The next leader does not know of the
/// lost disk, and sends the follower the whole log.
#[test]
fn openraft_898_a_wiped_follower_harms_nobody() {
    let mut network = Network::new(3, |_| {});
    network.elect(1);
    network.propose(1, &["a", "b"]);
    network.settle();

    network.crash(3);
    network.machine(3).disk = Recovered::default();
    network.restart(3);
    for _ in 0..10 {
        heartbeat(&mut network, 1);
    }

    network.propose(1, &["c"]);
    network.settle();
    heartbeat(&mut network, 1);
    // The four entries are the no-op and `a` to `c`.
    assert_eq!((network.role(1), network.commit(1), network.commit(2)), (Role::Leader, 4, 4));

    network.elect(2);
    heartbeat(&mut network, 2);
    assert_eq!(network.terms(3), network.terms(2));
}

/// In openraft, a follower had discarded the entry that precedes an append. It treated this as a
/// conflict and deleted its log.
#[test]
fn openraft_511_an_append_from_before_the_base_erases_nothing() {
    let mut network = Network::new(3, |config| config.limits.tail_entries = 0);
    network.elect(1);
    network.propose(1, &["a", "b"]);
    network.settle();
    heartbeat(&mut network, 1);
    network.snapshot(2);
    network.propose(1, &["c"]);
    network.settle();
    let core = network.machines[&2].core();
    assert_eq!(
        (core.first(), core.last().index),
        (4, 4),
        "the snapshot covers the log up to 3, and only `c` is left"
    );

    let base = Position { term: 1, index: 1 };
    receive(&mut network, 1, 2, 1, Body::Append { base, entries: Vec::new(), commit: 0 });
    assert_eq!(network.machines[&2].core().last().index, 4, "the old append has erased nothing");
    let answer = network.sent(2).pop().map(|message| message.body);
    assert_matches!(answer, Some(Body::AppendAccepted { .. }));
}

/// In hashicorp/raft, a removed node deposed one leader after another, whether or not it knew of
/// its removal.
#[test]
fn hashicorp_524_a_removed_node_disrupts_nobody() {
    let undisturbed = |bugs: Bugs, hears: bool| {
        let mut network = Network::new(3, |config| config.bugs = bugs);
        network.elect(1);
        if !hears {
            network.isolate(3);
        }

        network.change(1, Change::Remove { id: 3 });
        network.settle();
        heartbeat(&mut network, 1);
        network.cut.clear();
        assert_eq!(network.machines[&1].core().configuration().voters, [1, 2].into());

        let term = network.machines[&1].core().term();
        for _ in 0..5 {
            campaign(&mut network, 3);
            network.settle();
            heartbeat(&mut network, 1);
        }
        (network.role(1), network.machines[&1].core().term()) == (Role::Leader, term)
    };

    assert!(undisturbed(Bugs::NONE, true) && undisturbed(Bugs::NONE, false));
    assert!(!undisturbed(Bug::RemovedDisrupts.into(), true));
}

/// In hashicorp/raft, the pre-votes of a former leader were refused by nodes that still considered
/// it the leader, so there was no leader.
#[test]
fn hashicorp_606_a_former_leader_may_be_elected_again() {
    let mut network = Network::new(3, |_| {});
    network.elect(1);
    heartbeat(&mut network, 1);

    // n1 gets no answer for two timeouts, but the other nodes have just heard from it.
    network.cut.extend([(2, 1), (3, 1)]);
    network.timeout(1, Timer::Heartbeat);
    network.deliver();
    network.timeout(1, Timer::Election);
    network.timeout(1, Timer::Election);
    assert_eq!(network.role(1), Role::Follower, "a leader without a quorum steps down");

    network.cut.clear();
    network.timeout(1, Timer::Election);
    network.settle();
    assert_eq!((network.role(1), network.machines[&1].core().term()), (Role::Leader, 2));
}

/// In hashicorp/raft, answers to pre-votes counted as contact with a leader, and prevented an
/// election in a cluster without one.
#[test]
fn hashicorp_609_an_answer_to_a_pre_vote_is_no_contact() {
    let mut network = Network::new(3, |_| {});
    network.elect(1);
    heartbeat(&mut network, 1);

    network.isolate(1);
    network.timeout(2, Timer::Contact);
    let before = network.effects.len();
    network.timeout(2, Timer::Election);
    network.settle();

    let contacts = network.effects[before..].iter();
    let contacts = contacts.filter(|(_, effect)| *effect == Effect::SetTimer(Timer::Contact));
    assert_eq!(contacts.count(), 0, "n3 refused, which proves nothing");
    assert_eq!(eventual_leader(&mut network, &[3, 2]), Some(3));
}

/// In Consul, the log file never became smaller.
#[test]
fn consul_866_what_a_snapshot_covers_leaves_the_disk() {
    let mut network = Network::new(1, |config| config.limits.tail_entries = 2);
    network.elect(1);
    for _ in 0..20 {
        network.propose(1, &["a"; 50]);
        network.settle();
        network.snapshot(1);
        network.settle();
        assert_eq!(network.machines[&1].disk.log.len(), 2, "only the tail of two entries stays");
    }
}

/// In YugabyteDB, an append without entries was acknowledged immediately, although earlier entries
/// were not durable yet.
#[test]
fn yugabyte_32875_an_empty_append_acknowledges_nothing_before_it_is_durable() {
    let mut network = Network::new(3, |_| {});
    let append = |base: Position, entries| {
        let body = Body::Append { base, entries, commit: 0 };
        Event::Receive(Message { from: 1, to: 2, term: 1, body })
    };
    let entry = Entry { term: 1, index: 1, payload: Payload::Noop };
    network.event(2, append(Position::default(), vec![entry.clone()]));
    network.event(2, append(entry.position(), Vec::new()));
    assert_eq!(network.sent(2), []);
    network.crash(2);
    network.restart(2);
    network.event(2, append(Position::default(), vec![entry.clone()]));
    network.event(2, append(entry.position(), Vec::new()));
    network.sync(2);
    let last_answer = network.sent(2).pop().map(|message| message.body);
    assert_eq!(last_answer, Some(Body::AppendAccepted { matched: 1 }));
}

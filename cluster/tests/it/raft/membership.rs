//! Membership changes and leadership transfers. The tests are named after §6 of the paper and §3.10
//! and §4 of the thesis.
//!
//! This file also contains the shortest scenario for each deliberate bug of membership changes.
//! Each scenario runs with and without the bug, and must be safe without it.

use super::network::Network;
use cluster::bug::{Bug, Bugs, Mark};
use cluster::raft::{
    Body, Change, Effect, Entry, Event, Message, NodeId, Payload, Position, Rejection, Role, Timer,
};

/// Starts a cluster with the voters 1 to `voters`, led by n1, and learners that have caught up.
fn cluster(voters: u64, learners: &[NodeId], bugs: Bugs) -> Network {
    let mut network = Network::new(voters, |config| config.bugs = bugs);
    network.elect(1);
    for id in learners {
        network.join(*id, |config| config.bugs = bugs);
        network.change(1, Change::AddLearner { id: *id, address: "somewhere".into() });
        settle_with_heartbeats(&mut network, 1);
    }
    network
}

/// Makes a leader send a few heartbeats, and delivers all resulting messages.
fn settle_with_heartbeats(network: &mut Network, leader: NodeId) {
    network.settle();
    for _ in 0..4 {
        network.timeout(leader, Timer::Heartbeat);
        network.settle();
    }
}

fn voters(network: &Network, id: NodeId) -> Vec<NodeId> {
    network.machines[&id].core().configuration().voters.iter().copied().collect()
}

fn rejections(network: &Network, id: NodeId) -> Vec<Rejection> {
    network.effects_of(id, |effect| match effect {
        Effect::Rejected { reason, .. } => Some(*reason),
        _ => None,
    })
}

fn triggered(network: &Network, bug: Bug) -> bool {
    network.effects.iter().any(|(_, effect)| *effect == Effect::Mark(bug, Mark::Triggered))
}

/// Cuts all links between the two groups.
fn partition(network: &mut Network, left: &[NodeId], right: &[NodeId]) {
    let pairs = left.iter().flat_map(|l| right.iter().flat_map(|r| [(*l, *r), (*r, *l)]));
    network.cut.extend(pairs);
}

/// Checks whether two nodes agree on their common prefix of applied entries.
fn agree(network: &Network, left: NodeId, right: NodeId) -> bool {
    let [left, right] = [left, right].map(|id| &network.machines[&id].applied);
    left.iter().zip(right).all(|(left, right)| left == right)
}

#[test]
fn section_6_a_node_takes_requests_from_leaders_and_candidates_it_does_not_know() {
    let mut network = Network::new(3, |_| {});
    let receive = |network: &mut Network, from, term, body| {
        network.event(1, Event::Receive(Message { from, to: 1, term, body }));
        network.sync(1);
    };

    let last = Position::default();
    receive(&mut network, 9, 1, Body::Vote { last, forced: false });
    assert_eq!(network.machines[&1].disk.hard_state.vote, Some(9));

    let entries = vec![Entry { term: 1, index: 1, payload: Payload::Noop }];
    receive(&mut network, 9, 1, Body::Append { base: last, entries, commit: 0 });
    assert_eq!((network.terms(1), network.machines[&1].core().leader()), (vec![1], Some(9)));
}

#[test]
fn section_6_a_node_without_a_configuration_waits_and_never_campaigns() {
    let mut network = Network::new(1, |_| {});
    network.join(2, |_| {});
    for _ in 0..3 {
        network.timeout(2, Timer::Election);
        network.settle();
    }
    assert_eq!((network.role(2), network.machines[&2].core().term()), (Role::Follower, 0));

    network.event(2, Event::Receive(Message { from: 1, to: 2, term: 0, body: Body::TimeoutNow }));
    assert_eq!(network.role(2), Role::Follower, "it ignores even a request to campaign");
}

#[test]
fn section_6_a_learner_does_not_count_for_commitment_or_elections() {
    let mut network = cluster(3, &[4, 5], Bugs::NONE);
    let before = network.commit(1);
    partition(&mut network, &[1, 4, 5], &[2, 3]);
    network.propose(1, &["a"]);
    network.settle();
    assert_eq!(network.machines[&1].core().matched()[&4], before + 1, "the learner has it");
    assert_eq!(network.commit(1), before);
    network.elect(4);
    assert_eq!(network.role(4), Role::Follower);
}

/// n1 removes itself and crashes when only its own log has the final configuration. The log of n2
/// is shorter, so n1 does not vote for n2. n1 is no longer a voter according to its own log, but
/// must campaign anyway. Otherwise there would never be a leader again.
#[test]
fn thesis_4_2_2_a_leader_that_removed_itself_may_be_needed_once_more() {
    let mut network = cluster(2, &[], Bugs::NONE);
    network.change(1, Change::Remove { id: 1 });
    network.deliver();
    network.sync(2);
    network.sync(1);
    network.deliver_if(|message| message.to == 1);
    network.sync(1);
    assert_eq!(
        (voters(&network, 1), network.terms(1).len()),
        (vec![2], 3),
        "the log of n1 has its no-op and both configurations"
    );
    assert!(network.machines[&2].core().configuration().is_joint());

    network.in_flight.clear();
    network.crash(1);
    network.restart(1);
    network.elect(2);
    assert_eq!(network.role(2), Role::Follower, "n1 has more than n2");

    network.elect(1);
    settle_with_heartbeats(&mut network, 1);
    assert_eq!((network.role(1), network.role(2)), (Role::Follower, Role::Leader));
    assert_eq!(voters(&network, 2), [2]);
}

/// Thesis §3.10: a node that hears from the leader ignores candidates, except for one that the
/// leader has told to campaign.
#[test]
fn thesis_3_10_only_a_forced_vote_passes_contact_with_the_leader() {
    for forced in [false, true] {
        let mut network = Network::new(3, |_| {});
        network.elect(1);
        network.timeout(1, Timer::Heartbeat);
        network.settle();

        let last = network.machines[&3].core().last();
        let body = Body::Vote { last, forced };
        network.event(2, Event::Receive(Message { from: 3, to: 2, term: 2, body }));
        network.sync(2);
        assert_eq!(network.machines[&2].disk.hard_state.vote == Some(3), forced);
    }
}

#[test]
fn thesis_3_10_what_was_proposed_before_a_transfer_is_committed_by_either_leader() {
    let mut network = Network::new(3, |_| {});
    network.elect(1);

    network.propose(1, &["a", "b"]);
    network.event(1, Event::Transfer { tag: 900, to: Some(2) });
    network.propose(1, &["c"]);
    network.settle();

    assert_eq!((network.role(1), network.role(2)), (Role::Follower, Role::Leader));
    assert_eq!(
        (network.commit(2), network.terms(2)),
        (4, vec![1, 1, 1, 2]),
        "two no-ops, `a` and `b`, but not `c`"
    );
    assert_eq!(rejections(&network, 1), [Rejection::Transferring]);
    let ended = network.effects_of(1, |effect| match effect {
        Effect::TransferEnded { moved, .. } => Some(*moved),
        _ => None,
    });
    assert_eq!(ended, [true], "one transfer has ended, with success");
}

/// Ongaro's scenario from 2015. n1 adds n5, and only n5 learns of it. n2 becomes leader and removes
/// n1 before it has committed an entry of its term. n2 and n3 commit the removal as two of three
/// voters. Then n1 leads again, because n1, n4 and n5 are three of five voters in its
/// configuration, and overwrites the entry.
#[test]
fn raft_dev_2015_single_server_changes() {
    for bugs in [Bugs::NONE, Bug::SingleChangeNoCommit.into()] {
        let buggy = !bugs.is_empty();
        let mut network = cluster(4, &[5], bugs);
        partition(&mut network, &[1, 5], &[2, 3, 4]);
        network.change(1, Change::Promote { id: 5 });
        network.settle();

        // n2 is elected, but its no-op reaches no other node.
        [3, 4].iter().for_each(|id| network.timeout(*id, Timer::Contact));
        network.timeout(2, Timer::Election);
        for _ in 0..8 {
            network.deliver_if(|message| !matches!(message.body, Body::Append { .. }));
            [2, 3, 4].iter().for_each(|id| network.sync(*id));
        }
        assert_eq!(network.role(2), Role::Leader);

        network.in_flight.retain(|message| message.to != 4);
        partition(&mut network, &[4], &[2, 3]);
        network.change(2, Change::Remove { id: 1 });
        let refused = rejections(&network, 2).contains(&Rejection::ChangePending);
        assert_eq!((refused, triggered(&network, Bug::SingleChangeNoCommit)), (!buggy, buggy));
        network.settle();

        network.cut.clear();
        partition(&mut network, &[1, 4, 5], &[2, 3]);
        [1, 1].iter().for_each(|id| network.timeout(*id, Timer::Election));
        network.elect(1);
        network.elect(1);
        network.propose(1, &["x"]);
        network.settle();

        assert_eq!(agree(&network, 1, 2), !buggy, "{bugs:?}");
        assert_eq!(network.role(1) == Role::Leader, buggy);
    }
}

/// The voters change from 1, 2, 3 to 1, 4, 5 while only the new ones can communicate.
#[test]
fn joint_new_only_lets_two_majorities_decide_apart() {
    for bugs in [Bugs::NONE, Bug::JointNewOnly.into()] {
        let mut network = cluster(3, &[4, 5], bugs);
        partition(&mut network, &[1, 4, 5], &[2, 3]);
        network.change(1, Change::Voters([1, 4, 5].into()));
        network.settle();
        network.propose(1, &["new"]);
        network.settle();

        network.elect(2);
        network.propose(2, &["old"]);
        network.settle();

        assert_eq!(agree(&network, 1, 2), bugs.is_empty(), "{bugs:?}");
        assert_eq!(triggered(&network, Bug::JointNewOnly), !bugs.is_empty());
    }
}

#[test]
fn joint_stuck_never_ends_after_a_change_of_leader() {
    for bugs in [Bugs::NONE, Bug::JointStuck.into()] {
        let mut network = cluster(3, &[], bugs);
        network.change(1, Change::Remove { id: 3 });
        network.deliver();
        network.sync(2);

        network.crash(1);
        network.in_flight.clear();
        network.restart(1);
        network.elect(2);
        settle_with_heartbeats(&mut network, 2);

        let stuck = network.machines[&2].core().configuration().is_joint();
        assert_eq!(
            (stuck, triggered(&network, Bug::JointStuck)),
            (!bugs.is_empty(), !bugs.is_empty())
        );

        network.change(2, Change::Remove { id: 1 });
        settle_with_heartbeats(&mut network, 2);
        assert_eq!(
            voters(&network, 2).len(),
            if stuck { 2 } else { 1 },
            "a stuck cluster refuses the next change"
        );
    }
}

/// With the bug, n1 commits an entry that only n1 and the learners n4 and n5 have.
#[test]
fn learner_counts_commits_without_a_majority_of_voters() {
    for bugs in [Bugs::NONE, Bug::LearnerCounts.into()] {
        let mut network = cluster(3, &[4, 5], bugs);
        let before = network.commit(1);
        partition(&mut network, &[1, 4, 5], &[2, 3]);
        network.propose(1, &["a"]);
        network.settle();
        assert_eq!(network.commit(1) > before, !bugs.is_empty(), "{bugs:?}");
        assert_eq!(triggered(&network, Bug::LearnerCounts), !bugs.is_empty());
    }
}

#[test]
fn removed_disrupts_deposes_leader_after_leader() {
    for bugs in [Bugs::NONE, Bug::RemovedDisrupts.into()] {
        let mut network = cluster(3, &[], bugs);
        network.change(1, Change::Remove { id: 3 });
        settle_with_heartbeats(&mut network, 1);
        assert_eq!(voters(&network, 3), [1, 2], "it has heard of its removal");

        let term = network.machines[&1].core().term();
        for _ in 0..3 {
            network.timeout(3, Timer::Election);
            network.settle();
        }

        let now = network.machines[&1].core().term();
        assert_eq!(now > term, !bugs.is_empty(), "{bugs:?}");
        assert_eq!(network.role(1) == Role::Leader, bugs.is_empty());
    }
}

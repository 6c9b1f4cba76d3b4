//! Tests each rule with answers that break it, and with similar answers that a correct cluster can give.

use super::SafetyMonitor;
use faults::Member;
use history::NodeId;
use systems::RaftState;

fn n(node: u16) -> Member {
    Member { node: NodeId(node), incarnation: 0 }
}

/// Returns a node's status in a three-node cluster that has elected n1 in term 2 and committed `index` entries.
fn at(node: u16, index: u64) -> RaftState {
    RaftState {
        member: n(node),
        term: 2,
        leader: Some(n(1)),
        stored_term: 2,
        stored_vote: Some(n(1)),
        commit: index,
        commit_term: 2,
        stored: index,
        last: index,
        last_term: 2,
        truncations: 0,
        applied: 0,
        durable: index,
        vote: Some(n(1)),
        voters: vec![n(1), n(2), n(3)],
        configured: 0,
        is_non_voter: false,
    }
}

/// Returns the answer of n2 as the leader of term 3.
fn successor(index: u64) -> RaftState {
    let own = Some(n(2));
    RaftState {
        term: 3,
        leader: own,
        stored_term: 3,
        stored_vote: own,
        vote: own,
        last_term: 3,
        ..at(2, index)
    }
}

/// Feeds the answers to a monitor as if the nodes were polled sequentially. Returns the first violation, or "".
fn violation(answers: &[RaftState]) -> String {
    let mut monitor = SafetyMonitor::default();
    answers.iter().find_map(|state| monitor.add(state, monitor.answers())).unwrap_or_default()
}

#[test]
fn a_term_has_one_leader() {
    let other = RaftState { leader: Some(n(2)), ..at(3, 5) };
    assert_eq!(violation(&[at(1, 5), other]), "term 2 has two leaders, n1 and n2");

    // The two leaders have different terms.
    assert_eq!(violation(&[successor(5), at(1, 5)]), "");
}

#[test]
fn a_node_keeps_what_it_has_stored() {
    // A vote may appear within a term, but must not vanish.
    let forgot = RaftState { stored_vote: None, ..at(2, 5) };
    assert!(violation(&[at(2, 5), forgot.clone()]).ends_with("term 2 on disk, and later no vote"));
    assert_eq!(violation(&[forgot, at(2, 5)]), "");

    // The stored term goes back from 3 to 2.
    assert!(violation(&[successor(5), at(2, 5)]).ends_with("and later term 2"));

    // Entry 5 may vanish only if it was not both stored and committed.
    assert!(violation(&[at(2, 5), at(2, 4)]).ends_with("its log ended at entry 4"));
    assert_eq!(violation(&[RaftState { stored: 4, ..at(2, 5) }, at(2, 4)]), "", "not synced");
    assert_eq!(violation(&[RaftState { commit: 4, ..at(2, 5) }, at(2, 4)]), "", "truncated");

    // A replacement of n2 is another member, which begins with an empty log.
    let replaced = RaftState { member: Member { incarnation: 1, ..n(2) }, ..at(2, 0) };
    assert_eq!(violation(&[at(2, 5), replaced]), "");
}

#[test]
fn a_committed_entry_is_on_a_majority_and_on_later_leaders() {
    // The leader n1 commits entry 6. Afterwards, the logs of n2 and n3 still end at entry 5.
    let answers = [at(1, 5), at(1, 6), at(2, 5), at(2, 5), at(3, 5)];
    let text =
        "n1 committed entry 6, but 2 of 3 voters (n2; n3) did not have it on disk afterwards";
    assert_eq!(violation(&answers), text);

    // n2 counts once although it has answered twice, and n1 and n3 may be the majority.
    assert_eq!(violation(&answers[..4]), "");

    // With `asked` at 1, every request was sent before the second answer, in which n1 claims the commit.
    let mut monitor = SafetyMonitor::default();
    assert_eq!(answers.iter().find_map(|state| monitor.add(state, 1)), None, "asked before");

    let incomplete = violation(&[at(1, 5), at(1, 6), successor(5)]);
    assert!(incomplete.starts_with("n2 leads term 3 without entry 6"), "{incomplete}");
}

#[test]
fn a_leader_has_the_stored_votes_of_a_majority() {
    // n2 begins to lead term 3. Afterwards, n1 and n3 still have term 2 on disk, so neither has stored a vote for it.
    let unelected = violation(&[at(2, 5), successor(5), at(1, 5), at(3, 5)]);
    assert!(unelected.starts_with("n2 led term 3, but 2 of 3 voters (n1; n3)"), "{unelected}");

    // n3 may have voted for n2 before it stored term 4.
    let moved_on = RaftState { stored_term: 4, ..at(3, 5) };
    assert_eq!(violation(&[at(2, 5), successor(5), at(1, 5), moved_on]), "");

    let changed = RaftState { configured: 6, voters: vec![n(2), n(3)], ..successor(5) };
    assert_eq!(violation(&[at(2, 5), changed, at(3, 5)]), "", "other voters have elected it");
}

#[test]
fn nodes_agree_on_committed_entries_and_voters() {
    // n1 has committed entry 5 in term 2. So entry 5 cannot be of term 3 on n2, but entry 6 can.
    let later = |index| RaftState { commit_term: 3, ..successor(index) };
    assert!(violation(&[at(1, 5), later(5)]).contains("different logs"));
    assert_eq!(violation(&[at(1, 5), later(6)]), "");

    // n1 knows that entry 6 has removed n3 from the voters. n2 still lists all three, which is wrong once it has
    // committed entry 6, and right while it is at entry 5.
    let changed = || RaftState { configured: 6, voters: vec![n(1), n(2)], ..at(1, 9) };
    assert!(violation(&[changed(), at(2, 6)]).contains("different voters"));
    assert_eq!(violation(&[changed(), at(2, 5)]), "");
}

#[test]
fn a_node_keeps_to_its_vote_and_its_terms_grow() {
    // The vote on disk is that of term 2. It binds n2 in that term, but not in term 3.
    assert!(violation(&[RaftState { vote: None, ..at(2, 5) }]).ends_with("does not honour it"));
    assert_eq!(violation(&[RaftState { vote: None, term: 3, ..at(2, 5) }]), "");

    // The terms along a log must not fall: entry 5 is of term 2.
    assert!(
        violation(&[RaftState { last: 6, last_term: 1, ..at(2, 5) }])
            .contains("6 of term 1 after entry 5")
    );
}

#[test]
fn only_a_log_that_may_differ_from_the_leader_is_truncated() {
    // The log of n2 ends with an entry of the current term, so it is a prefix of the leader's log.
    let truncated = || RaftState { truncations: 1, ..at(2, 6) };
    assert!(violation(&[at(2, 5), truncated()]).starts_with("n2 removed entries in term 2"));

    // A log that ends in an older term may conflict with the leader's, and so may any log under a new leader.
    assert_eq!(
        violation(&[RaftState { last_term: 1, commit_term: 1, ..at(2, 5) }, truncated()]),
        ""
    );
    assert_eq!(violation(&[at(2, 5), RaftState { term: 3, ..truncated() }]), "");
}

#[test]
fn a_leader_commits_an_entry_of_its_own_term_first() {
    // `successor` leads term 3, but its last committed entry is of term 2, unless `commit_term` is set.
    assert!(violation(&[successor(5), successor(6)]).ends_with("before any of its own"));
    assert_eq!(violation(&[successor(5), RaftState { commit_term: 3, ..successor(6) }]), "");
}

#[test]
fn a_non_voter_does_not_campaign() {
    let removed = RaftState { is_non_voter: true, ..at(4, 5) };
    let candidate = RaftState { term: 3, leader: None, vote: Some(n(4)), ..at(4, 5) };
    let after = |before: &RaftState, now| violation(&[before.clone(), now]);

    assert_eq!(
        after(&removed, candidate.clone()),
        "n4 campaigned in term 3, although it knew that it is no voter as of entry 0"
    );

    // A new entry may have promoted n4. After a restart, which resets the commit index, it may not know of its removal.
    assert_eq!(after(&at(4, 5), candidate.clone()), "", "a voter");
    assert_eq!(after(&removed, RaftState { last: 6, ..candidate.clone() }), "", "promoted");
    assert_eq!(after(&removed, RaftState { commit: 0, ..candidate.clone() }), "", "restarted");
    assert_eq!(after(&removed, RaftState { vote: Some(n(2)), ..candidate }), "", "it only voted");
}

#[test]
fn the_indexes_of_a_node_are_in_order() {
    let applied = |applied| violation(&[RaftState { applied, ..at(2, 5) }]);
    assert_eq!(applied(5), "");
    assert_eq!(applied(6), "n2 has applied entry 6, but committed only entry 5");
    let text = "n2 counts entry 6 as committed or on disk, but its log ends at entry 5";
    assert_eq!(violation(&[RaftState { durable: 6, ..at(2, 5) }]), text);
    assert_eq!(violation(&[RaftState { commit: 6, ..at(2, 5) }]), text);
}

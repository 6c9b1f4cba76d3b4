//! Tests each rule with answers that break it, and with similar answers that a correct cluster can give.

use super::SafetyMonitor;
use faults::Member;
use history::NodeId;
use runner::systems::RaftState;

fn n(node: u16) -> Member {
    Member { node: NodeId(node), life: 0 }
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
    assert_eq!(violation(&[successor(5), at(1, 5)]), "");
}

#[test]
fn a_node_keeps_what_it_has_stored() {
    let forgot = RaftState { stored_vote: None, ..at(2, 5) };
    assert!(violation(&[at(2, 5), forgot.clone()]).ends_with("term 2 on disk, and later no vote"));
    assert_eq!(violation(&[forgot, at(2, 5)]), "");
    assert!(violation(&[successor(5), at(2, 5)]).ends_with("and later term 2"));
    assert!(violation(&[at(2, 5), at(2, 4)]).ends_with("its log ended at entry 4"));
    assert_eq!(violation(&[RaftState { stored: 4, ..at(2, 5) }, at(2, 4)]), "", "not synced");
    assert_eq!(violation(&[RaftState { commit: 4, ..at(2, 5) }, at(2, 4)]), "", "truncated");
    let replaced = RaftState { member: Member { life: 1, ..n(2) }, ..at(2, 0) };
    assert_eq!(violation(&[at(2, 5), replaced]), "");
}

#[test]
fn a_committed_entry_is_on_a_majority_and_on_later_leaders() {
    let answers = [at(1, 5), at(1, 6), at(2, 5), at(2, 5), at(3, 5)];
    let text =
        "n1 committed entry 6, but 2 of 3 voters (n2; n3) did not have it on disk afterwards";
    assert_eq!(violation(&answers), text);
    assert_eq!(violation(&answers[..4]), "");
    let mut monitor = SafetyMonitor::default();
    assert_eq!(answers.iter().find_map(|state| monitor.add(state, 1)), None, "asked before");
    let incomplete = violation(&[at(1, 5), at(1, 6), successor(5)]);
    assert!(incomplete.starts_with("n2 leads term 3 without entry 6"), "{incomplete}");
}

#[test]
fn a_leader_has_the_stored_votes_of_a_majority() {
    let unelected = violation(&[at(2, 5), successor(5), at(1, 5), at(3, 5)]);
    assert!(unelected.starts_with("n2 led term 3, but 2 of 3 voters (n1; n3)"), "{unelected}");
    let moved_on = RaftState { stored_term: 4, ..at(3, 5) };
    assert_eq!(violation(&[at(2, 5), successor(5), at(1, 5), moved_on]), "");
    let changed = RaftState { configured: 6, voters: vec![n(2), n(3)], ..successor(5) };
    assert_eq!(violation(&[at(2, 5), changed, at(3, 5)]), "", "other voters have elected it");
}

#[test]
fn nodes_agree_on_committed_entries_and_voters() {
    let later = |index| RaftState { commit_term: 3, ..successor(index) };
    assert!(violation(&[at(1, 5), later(5)]).contains("different logs"));
    assert_eq!(violation(&[at(1, 5), later(6)]), "");
    let changed = || RaftState { configured: 6, voters: vec![n(1), n(2)], ..at(1, 9) };
    assert!(violation(&[changed(), at(2, 6)]).contains("different voters"));
    assert_eq!(violation(&[changed(), at(2, 5)]), "");
}

#[test]
fn a_node_keeps_to_its_vote_and_its_terms_grow() {
    assert!(violation(&[RaftState { vote: None, ..at(2, 5) }]).ends_with("does not honour it"));
    assert_eq!(violation(&[RaftState { vote: None, term: 3, ..at(2, 5) }]), "");
    assert!(
        violation(&[RaftState { last: 6, last_term: 1, ..at(2, 5) }])
            .contains("6 of term 1 after entry 5")
    );
}

#[test]
fn only_a_log_that_may_differ_from_the_leader_is_truncated() {
    let truncated = || RaftState { truncations: 1, ..at(2, 6) };
    assert!(violation(&[at(2, 5), truncated()]).starts_with("n2 removed entries in term 2"));
    assert_eq!(
        violation(&[RaftState { last_term: 1, commit_term: 1, ..at(2, 5) }, truncated()]),
        ""
    );
    assert_eq!(violation(&[at(2, 5), RaftState { term: 3, ..truncated() }]), "");
}

#[test]
fn a_leader_commits_an_entry_of_its_own_term_first() {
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

//! Tests the decisions of `goal`, and the command for a new node, on views that are written as text.

use super::args::NewNodeArgs;
use super::goal::{Goal, LeaderView, NextAction};
use super::start::start_command;
use reference::members::{LeaderRequest, MemberKind, MemberView, NodeView};
use std::assert_matches;
use std::net::SocketAddr;
use std::time::Duration;

fn address(id: u64) -> SocketAddr {
    ([127, 0, 0, 1], 7100 + u16::try_from(id).unwrap()).into()
}

/// Returns the view of leader 1. Each letter is a member: `v` a voter and `l` a learner, in capitals if it is dead.
/// `s` is a slow voter, and `_` a number that is not in use.
fn view(letters: &str) -> NodeView {
    let member = |(id, letter): (u64, char)| MemberView {
        id,
        kind: if "lL".contains(letter) { MemberKind::Learner } else { MemberKind::Voter },
        peer: Some(address(id)),
        is_caught_up: letter != 's',
        silent: Some(Duration::from_secs(if letter.is_uppercase() { 5 } else { 0 })),
        ..MemberView::default()
    };
    NodeView {
        id: 1,
        cluster: 1,
        leader: Some(1),
        is_settled: true,
        heartbeat: Duration::from_millis(200),
        election: Duration::from_secs(1),
        members: (1..).zip(letters.chars()).filter(|(_, c)| *c != '_').map(member).collect(),
        ..NodeView::default()
    }
}

fn step(goal: Goal, view: &NodeView) -> NextAction {
    goal.next_step(LeaderView::new(view))
}

const REPLACE: Goal = Goal::Replace { old: 3, new: 4, address: None };

#[test]
fn a_replacement_continues_from_every_stage() {
    // Node 4 replaces the dead node 3. It is added at the old address, catches up, and then takes over the vote.
    for (letters, expected) in [
        ("vvV", NextAction::Prepare(LeaderRequest::AddLearner(4, address(3)))),
        ("vvVL", NextAction::CatchUp(4)),
        ("vvVl", NextAction::Finish(LeaderRequest::SetVoters(vec![1, 2, 4]))),
        ("vv_v", NextAction::Done),
    ] {
        assert_eq!(step(REPLACE, &view(letters)), expected, "{letters}");
    }
}

#[test]
fn an_obstacle_has_a_reason_and_a_remedy() {
    for (letters, goal, reason) in [
        ("vvV", Goal::Remove(2), "it would need 2 of 2 voters, and has 1"),
        ("vvs", Goal::Remove(2), "lose its quorum"),
        ("vl", Goal::Remove(1), "the last voter"),
        ("vVV", Goal::Remove(9), "no majority has confirmed"),
        ("vvv", Goal::Promote(9), "node 9 is not a member"),
        ("vvv", REPLACE, "node 3 runs at 127.0.0.1:7103"),
        ("vvVv", REPLACE, "node 4 is a voter already"),
        ("vvl", REPLACE, "a learner, not a voter"),
        ("vvV", Goal::Add { id: 4, address: address(3) }, "node 3 has 127.0.0.1:7103"),
        ("vvvl", Goal::Add { id: 4, address: address(5) }, "a member already, at 127.0.0.1:7104"),
        ("vvV", Goal::Lead(3), "node 3 does not answer"),
        ("vvl", Goal::Lead(3), "cannot lead"),
        ("vl", Goal::StepDown(1), "no other voter"),
    ] {
        let (NextAction::Blocked(failure) | NextAction::Refuse(failure)) =
            step(goal, &view(letters))
        else {
            panic!("{goal:?} is allowed with {letters}");
        };
        assert!(failure.message.contains(reason) && !failure.hints.is_empty(), "{failure:?}");
    }
}

/// Tries every change on every cluster of up to six members.
#[test]
fn no_change_leaves_the_voters_without_a_live_majority() {
    let mut changes = 0;
    for number in 0..6_usize.pow(5) {
        // The number's digits in base 6 give the states of the five members beside the leader.
        let others = (0..5).map(|place| char::from(b"vVlLs_"[number / 6_usize.pow(place) % 6]));
        let letters: Vec<char> = std::iter::once('v').chain(others).collect();
        let letter = |id: &u64| letters[usize::try_from(*id).unwrap() - 1];
        let view = view(&letters.iter().collect::<String>());
        let replace = |old| Goal::Replace { old, new: 6, address: None };

        for goal in (1..=6).flat_map(|id| [Goal::Promote(id), Goal::Remove(id), replace(id)]) {
            let mut voters: Vec<u64> = (1..=6).filter(|id| "vVs".contains(letter(id))).collect();
            match step(goal, &view) {
                NextAction::Finish(LeaderRequest::Promote(id)) => voters.push(id),
                NextAction::Finish(LeaderRequest::Remove(id)) => {
                    voters.retain(|voter| *voter != id)
                }
                NextAction::Finish(LeaderRequest::SetVoters(ids)) => voters = ids,
                _ => continue,
            }

            let live = voters.iter().filter(|id| "vl".contains(letter(id))).count();
            assert!(2 * live > voters.len(), "{goal:?} with {letters:?}");
            changes += 1;
        }
    }

    // The test must not pass only because every change is refused.
    assert!(changes > 10_000, "{changes}");
}

#[test]
fn a_member_counts_only_if_it_answered_after_the_command_began() {
    let mut view = view("vvv");
    view.members[2].silent = Some(Duration::from_millis(300));
    // Without node 2, the quorum needs node 3. `elapsed` is how long the command has run.
    let after =
        |elapsed| Goal::Remove(2).next_step(LeaderView { elapsed, ..LeaderView::new(&view) });
    assert_matches!(
        after(Duration::from_millis(200)),
        NextAction::Blocked(_),
        "its answer of 300 ms ago is older than the command"
    );
    assert_eq!(after(Duration::from_millis(400)), NextAction::Finish(LeaderRequest::Remove(2)));
}

#[test]
fn a_voter_that_answers_but_cannot_write_does_not_count() {
    let mut view = view("vvv");
    view.members[0].stored = 8;
    view.members[1].stored = 8;
    view.members[2].stored = 7;

    // Node 3 has stored 7 entries. It does not count if 8 are required, or if it is impaired.
    for (required, impaired, is_allowed) in [(7, &[][..], true), (8, &[], false), (7, &[3], false)]
    {
        let leader = LeaderView { required, impaired, ..LeaderView::new(&view) };
        for goal in [Goal::Remove(2), Goal::Lead(3)] {
            assert_eq!(
                matches!(goal.next_step(leader), NextAction::Finish(_)),
                is_allowed,
                "{goal:?}"
            );
        }
    }
}

#[test]
fn nothing_is_done_while_a_change_is_in_progress() {
    let view = NodeView { is_settled: false, ..view("vv_v") };
    assert_matches!(step(REPLACE, &view), NextAction::Blocked(_));
}

#[test]
fn a_new_node_gets_the_settings_of_the_leader_and_the_addresses_of_the_old_node() {
    let mut view =
        NodeView { cluster: 77, shards: Some(4), lease_drift_ppm: Some(500), ..view("vvV") };
    // The old node is node 3, at index 2.
    view.members[2].client = Some(([127, 0, 0, 1], 7003).into());
    let args = NewNodeArgs { data: None, listen_client: None };
    assert_eq!(
        start_command(&view, 4, address(3), &args).join(" "),
        "harness node --join --id 4 --data data-4 --listen-client 127.0.0.1:7003 \
         --listen-peer 127.0.0.1:7103 --dial 1=127.0.0.1:7101 --dial 2=127.0.0.1:7102 \
         --cluster 77 --heartbeat 200ms --election 1s --shards 4 --lease-drift 500"
    );
}

#[test]
fn with_shards_a_removal_waits_until_a_voter_answers_or_counts_as_silent() {
    let mut view = NodeView { shards: Some(4), ..view("vvvvv") };
    // Node 2 has answered since the command began, has not answered yet, or counts as silent.
    for (silent_ms, waits) in [(10, false), (500, true), (5000, false)] {
        // The command began 100 ms ago. A node counts as silent after two election timeouts, which are 2 s.
        view.members[1].silent = Some(Duration::from_millis(silent_ms));
        let leader = LeaderView { elapsed: Duration::from_millis(100), ..LeaderView::new(&view) };
        assert_eq!(matches!(Goal::Remove(3).next_step(leader), NextAction::Blocked(_)), waits);
    }
}

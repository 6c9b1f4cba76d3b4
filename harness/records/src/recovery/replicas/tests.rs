//! Tests when a node counts as having its role again, and as following the log.

use super::*;

const FAULT_SECOND: u64 = 5;
const USUAL: &str = "leader follower follower";

/// Plays 40 s of the nodes n1 to n3 with a limit of 10 s, and returns their late duties. `roles` gives the roles in each
/// second, with `-` for silence. `index` gives the index of n3, while that of the others is 100 times the second.
fn play(
    kinds: &[&[u16]],
    roles: impl Fn(u64) -> &'static str,
    index: impl Fn(u64) -> u64,
) -> Vec<Duty> {
    let kinds = Vec::from_iter(kinds.iter().map(|ids| ids.iter().copied().map(NodeId).collect()));
    let mut duties = ReplicaDuties::new(&kinds, Duration::from_secs(10));
    for second in 0..40 {
        if second == FAULT_SECOND {
            duties.begin_period(true);
        }
        for (node, role) in (1..).map(NodeId).zip(roles(second).split(' ')) {
            let commit = if node == NodeId(3) { index(second) } else { second * 100 };
            let what = status(node, role, commit);
            duties.observe(Nanos(second * 1_000_000_000), &what, second >= FAULT_SECOND);
        }
    }
    duties.delays().map(|delay| delay.duty).collect()
}

fn status(node: NodeId, role: &str, commit: u64) -> Observed {
    if role == "-" {
        return Observed::Silent { node };
    }
    let role = Role::named(role).unwrap();
    Observed::Status { node, role, term: 0, leader: None, commit, last: 0, counters: None }
}

fn with_roles(roles: impl Fn(u64) -> &'static str) -> Vec<Duty> {
    play(&[&[1, 2, 3]], roles, |second| second * 100)
}

fn changing(before: &'static str, after: &'static str) -> Vec<Duty> {
    with_roles(|second| if second < FAULT_SECOND { before } else { after })
}

fn of_n3(deficit: Deficit) -> [Duty; 1] {
    [Duty::Rejoin(NodeId(3), deficit)]
}

#[test]
fn a_node_must_have_a_role_again() {
    let candidate = of_n3(Deficit::Role(Role::Candidate));
    assert_eq!(changing(USUAL, "leader follower candidate"), candidate);
    assert_eq!(changing("leader candidate follower", "leader candidate candidate"), candidate);
    assert_eq!(changing(USUAL, "leader follower running"), of_n3(Deficit::Role(Role::Running)));
    assert_eq!(changing("running running running", "running running -"), of_n3(Deficit::Silent));
    assert_eq!(changing(USUAL, "leader follower leader")[1..], of_n3(Deficit::RivalLeader));
}

#[test]
fn nodes_may_swap_their_roles_and_keep_unusual_ones() {
    for (before, after) in [
        // Another node leads.
        (USUAL, "follower follower leader"),
        // The third node was a candidate before the fault, too.
        ("leader follower candidate", "leader follower candidate"),
        // The same roles are held by other nodes.
        ("leader follower running", "running leader follower"),
        ("leader - -", "- leader -"),
        ("leader leader follower", "leader leader leader"),
        ("running running candidate", "running running running"),
    ] {
        assert_eq!(changing(before, after), [], "from {before} to {after}");
    }
}

#[test]
fn neither_a_late_start_nor_silence_nor_a_late_return_hides_a_lost_role() {
    let late = with_roles(|second| match second {
        8 | 30.. => USUAL,
        15 | 22 => "leader follower -",
        _ => "leader follower candidate",
    });
    assert_eq!(late, of_n3(Deficit::Role(Role::Candidate)));
}

#[test]
fn the_delay_of_a_probe_does_not_count() {
    for (roles, end) in [("leader follower candidate", 18), ("leader follower -", 26)] {
        let outage = FAULT_SECOND..end;
        assert_eq!(with_roles(|second| if outage.contains(&second) { roles } else { USUAL }), []);
    }
}

#[test]
fn a_replica_must_not_stand_still_even_if_it_had_caught_up() {
    for roles in [USUAL, "running running running"] {
        let late = play(&[&[1, 2, 3]], |_| roles, |second| second.min(8) * 100);
        assert_eq!(late, of_n3(Deficit::Stalled { index: 800, target: 3700 }));
    }
}

#[test]
fn slow_replicas_witnesses_shards_and_other_kinds_do_not_stand_still() {
    assert_eq!(play(&[&[1, 2, 3]], |_| USUAL, |second| second / 5), []);
    assert_eq!(play(&[&[1, 2, 3]], |_| USUAL, |_| 1), []);
    assert_eq!(play(&[&[1, 2, 3]], |_| "leader leader follower", |second| second.min(8)), []);
    assert_eq!(play(&[&[1, 2], &[3]], |_| USUAL, |second| second.min(8)), []);
}

#[test]
fn an_answer_without_an_index_is_no_progress() {
    let has_link = |second: u64| second < 8 || second.is_multiple_of(3);
    let roles = |second| if has_link(second) { USUAL } else { "leader follower candidate" };
    let index = |second: u64| if has_link(second) { second.min(7) * 100 } else { 0 };
    let late = play(&[&[1, 2, 3]], roles, index);
    assert_eq!(late, of_n3(Deficit::Stalled { index: 700, target: 3700 }));
}

#[test]
fn an_answer_without_an_index_is_no_standstill() {
    let index = |second| if second < 8 { second * 100 } else { 0 };
    assert_eq!(play(&[&[1, 2, 3]], |_| USUAL, index), []);
}

//! Every deliberate bug, and the guarantee whose violation reveals it in the simulator.
//!
//! The same simulator that finds no violation in a correct cluster must find each bug, and a node
//! with a bug must not crash. No episode is tailored to a particular bug: the test simulates the
//! normal episodes one after the other until one fails or the budget of simulated seconds is used
//! up. The failing episode must also show that the bug was triggered.
//!
//! For bugs that violate no guarantee of the core, the table names the test that finds them.

#![allow(clippy::print_stderr, reason = "the test runner captures it")]

use cluster::bug::Bug;
use cluster::simulator::Promise::{
    DurableQuorum, ElectionSafety, LeaderCompleteness, LinearizableRead, LocksKept, LogMatching,
    OneVote, PersistedBeforePromised, Progress, StateMachineSafety,
};
use cluster::simulator::{Plan, Promise, SECOND, Violation, episodes, simulate};
use std::collections::BTreeSet;

/// A bug, the cluster size, the budget in simulated seconds, and the guarantees that the bug may
/// violate.
struct Row(Bug, u64, u64, &'static [Promise]);

const READS: &[Row] = &[
    Row(Bug::LocalRead, 5, 600, &[LinearizableRead]),
    Row(Bug::FollowerRead, 5, 600, &[LinearizableRead]),
    Row(Bug::ReadIndexNoTerm, 5, 4_000, &[LinearizableRead]),
    Row(Bug::ReadIndexEarlyAck, 5, 4_000, &[LinearizableRead]),
    Row(Bug::ReadAfterStepDown, 5, 4_000, &[LinearizableRead]),
];

const LEASES: &[Row] = &[
    Row(Bug::LeaseNoMargin, 5, 4_000, &[LinearizableRead]),
    Row(Bug::LeaseWallClock, 5, 4_000, &[LinearizableRead]),
];

const ACKNOWLEDGEMENTS: &[Row] = &[
    Row(Bug::AckOnAppend, 5, 600, &[Promise::AcknowledgedWriteKept, LinearizableRead]),
    Row(Bug::QuorumMinusOne, 5, 600, &[DurableQuorum]),
    Row(Bug::VoteBeforeFsync, 5, 600, &[PersistedBeforePromised]),
    Row(Bug::AckBeforeFsync, 5, 600, &[PersistedBeforePromised]),
];

const ELECTIONS: &[Row] = &[
    Row(Bug::NoElectionRestriction, 5, 1_200, MISSING_ENTRIES),
    Row(Bug::ElectByIndex, 5, 20_000, MISSING_ENTRIES),
    Row(Bug::DoubleVote, 5, 4_000, &[OneVote, ElectionSafety]),
    Row(Bug::VoteLostOnRestart, 5, 20_000, &[OneVote]),
    Row(Bug::StaleVote, 5, 20_000, &[ElectionSafety]),
    Row(Bug::PreVoteCounts, 5, 600, &[ElectionSafety]),
];

const MISSING_ENTRIES: &[Promise] = &[LeaderCompleteness, DurableQuorum];

const LOGS: &[Row] = &[
    Row(Bug::AeTruncatesTail, 5, 600, DIFFERENT_LOGS),
    Row(Bug::NoTruncateOnConflict, 5, 1_200, DIFFERENT_LOGS),
    Row(Bug::NoPrevTermCheck, 5, 4_000, DIFFERENT_LOGS),
    Row(Bug::FollowerCommitMax, 5, 1_200, DIFFERENT_LOGS),
    Row(Bug::BacktrackStuck, 5, 1_200, &[Progress]),
    Row(Bug::StaleAppend, 5, 1_200, OVERWRITTEN_LOGS),
    Row(Bug::ApplyStopsAtNoop, 5, 600, &[StateMachineSafety]),
    Row(Bug::ReplayUncommitted, 5, 1_200, &[DurableQuorum, StateMachineSafety]),
];

const DIFFERENT_LOGS: &[Promise] =
    &[LogMatching, StateMachineSafety, DurableQuorum, PersistedBeforePromised];

const OVERWRITTEN_LOGS: &[Promise] =
    &[LogMatching, StateMachineSafety, DurableQuorum, PersistedBeforePromised, LeaderCompleteness];

const LOCKS: &[Row] = &[
    Row(Bug::ReleaseIgnoresToken, 5, 600, &[LocksKept]),
    Row(Bug::TokenFromLease, 5, 600, &[LocksKept]),
    Row(Bug::LeaseEndsAtElection, 5, 600, &[LocksKept]),
    Row(Bug::SnapshotDetachesLeases, 5, 4_000, &[StateMachineSafety]),
];

const SNAPSHOTS: &[Row] = &[
    Row(Bug::SnapshotDropsSessions, 5, 4_000, &[StateMachineSafety]),
    Row(Bug::SnapshotOffByOne, 5, 4_000, &[StateMachineSafety]),
    Row(Bug::SnapshotRegress, 5, 20_000, &[StateMachineSafety]),
    Row(Bug::SnapshotNotRetried, 5, 20_000, &[Progress]),
];

const MEMBERS: &[Row] = &[
    Row(Bug::JointNewOnly, 5, 20_000, SPLIT_QUORUMS),
    Row(Bug::JointStuck, 5, 20_000, &[Progress]),
    Row(Bug::LearnerCounts, 5, 20_000, COUNTED_LEARNERS),
    Row(Bug::RemovedDisrupts, 5, 20_000, &[Progress]),
    Row(Bug::SingleChangeNoCommit, 5, 20_000, SPLIT_QUORUMS),
    Row(Bug::SnapshotKeepsConfig, 5, 20_000, SPLIT_QUORUMS),
];

const SPLIT_QUORUMS: &[Promise] =
    &[LeaderCompleteness, StateMachineSafety, DurableQuorum, ElectionSafety, LogMatching];
/// The guarantees that can be violated if learners count as voters. If an election can only be won
/// with the votes of learners, there may also be no leader at all.
const COUNTED_LEARNERS: &[Promise] =
    &[LeaderCompleteness, StateMachineSafety, DurableQuorum, Progress];

/// A bug that needs several rare events in sequence. Finding it takes too long for the normal
/// tests, which run its scenario in `scenarios` instead.
const FIGURE_8: &[Row] = &[Row(Bug::Fig8, 5, 60_000, MISSING_ENTRIES)];
/// A bug that takes too long to find with the simulator. The model in `tests/it/model` finds it.
const LATE_RESPONSES: &[Row] =
    &[Row(Bug::StaleAeReply, 5, 60_000, &[LeaderCompleteness, DurableQuorum, StateMachineSafety])];

/// The bugs that the simulator rarely or never finds, each with the test that does find it.
const FOUND_ELSEWHERE: [(Bug, &str); 14] = [
    (
        Bug::TransferKeepsLease,
        "tests/it/raft/scenarios.rs: the successor must lead while the lease lasts",
    ),
    (Bug::TransferStuck, "tests/it/raft/scenarios.rs: the next change of leader ends it"),
    (Bug::RetryDoubleApply, "harness/tests/it/simulate.rs: only clients notice"),
    (Bug::CasAtLeader, "harness/tests/it/simulate.rs: only clients notice"),
    (Bug::RetryForgetsAnswer, "harness/tests/it/simulate.rs: only clients notice"),
    (Bug::SnapshotInPlace, "src/snapshot/tests.rs: simulated files are whole or not there"),
    (Bug::FsyncRetry, "src/wal/full_tests.rs: a node whose simulated sync fails stops"),
    (Bug::EnospcAck, "src/wal/full_tests.rs: simulated disks are never full"),
    (Bug::WatchDropsChange, WATCHES),
    (Bug::WatchSkipsGap, WATCHES),
    (Bug::WatchRepeatsChange, "tests/it/node/operations.rs: simulated clients use no watches"),
    (Bug::RangeFromAnyNode, "tests/it/node/operations.rs: simulated clients read single keys"),
    (Bug::TransactionAtLeader, TRANSACTIONS),
    (Bug::TransactionInHalves, TRANSACTIONS),
];

const WATCHES: &str = "src/kv/tests/watches.rs: simulated clients use no watches";
const TRANSACTIONS: &str = "src/kv/tests/transactions.rs: all nodes have the same wrong state";

/// The episodes that are known to reveal rare bugs. They only save time: if a change of the simulator
/// makes one useless, the rest of the budget follows, and `--nocapture` shows the new number.
const TRIED_FIRST: &[(Bug, u64)] = &[
    (Bug::JointNewOnly, 7),
    (Bug::JointStuck, 8),
    (Bug::RemovedDisrupts, 6),
    (Bug::SingleChangeNoCommit, 84),
    (Bug::SnapshotKeepsConfig, 116),
    (Bug::SnapshotNotRetried, 66),
    (Bug::ElectByIndex, 10),
    (Bug::VoteLostOnRestart, 6),
];

/// Simulates episodes until the bug is found, and checks the violation.
fn find_bug(Row(bug, nodes, budget, expected): &Row) {
    let mut simulated = 0;
    let mut plans: Vec<Plan> = episodes(1, *nodes, *budget, (*bug).into()).collect();
    plans.sort_by_key(|plan| !TRIED_FIRST.contains(&(*bug, plan.episode)));
    for plan in plans {
        let outcome = simulate(&plan);
        simulated += outcome.simulated;
        let Some(Violation { promise, text, .. }) = outcome.violation else { continue };
        assert!(outcome.triggered > 0, "{bug}: no effect without a cause: {promise}: {text}");
        assert!(expected.contains(&promise), "{bug} breaks {promise}: {text}");
        eprintln!("{bug}: episode {}", plan.episode);
        return;
    }
    panic!("{bug} is not found in {} simulated seconds", simulated / SECOND);
}

#[test]
fn bugs_of_reads_are_found_by_stale_reads() {
    READS.iter().for_each(find_bug);
}

#[test]
fn bugs_of_leases_are_found_by_stale_reads() {
    LEASES.iter().for_each(find_bug);
}

#[test]
fn bugs_of_acknowledgements_are_found_by_what_is_lost_or_not_there() {
    ACKNOWLEDGEMENTS.iter().for_each(find_bug);
}

#[test]
fn bugs_of_elections_are_found_by_two_votes_or_a_leader_that_lacks_something() {
    ELECTIONS.iter().for_each(find_bug);
}

#[test]
fn bugs_of_logs_are_found_by_logs_that_differ() {
    LOGS.iter().for_each(find_bug);
}

#[test]
fn bugs_of_locks_are_found_by_two_holders_or_leases_that_end_early() {
    LOCKS.iter().for_each(find_bug);
}

#[test]
fn bugs_of_snapshots_are_found_by_states_that_differ() {
    SNAPSHOTS.iter().for_each(find_bug);
}

#[test]
fn bugs_of_membership_are_found_by_quorums_that_miss_each_other() {
    MEMBERS.iter().for_each(find_bug);
}

#[test]
#[ignore = "takes minutes: for the night"]
fn figure_8_is_found_by_a_leader_that_lacks_what_was_committed() {
    FIGURE_8.iter().for_each(find_bug);
}

#[test]
#[ignore = "takes minutes: for the night"]
fn a_late_acknowledgement_is_found_by_a_commit_that_is_on_no_majority() {
    LATE_RESPONSES.iter().for_each(find_bug);
}

#[test]
fn every_bug_is_hunted_here_or_has_its_test_named() {
    let tables = [
        READS,
        LEASES,
        ACKNOWLEDGEMENTS,
        ELECTIONS,
        LOGS,
        LOCKS,
        SNAPSHOTS,
        MEMBERS,
        FIGURE_8,
        LATE_RESPONSES,
    ];

    let hunted = tables.into_iter().flatten().map(|Row(bug, ..)| *bug);
    let named: Vec<Bug> = hunted.chain(FOUND_ELSEWHERE.map(|(bug, _)| bug)).collect();
    let once: BTreeSet<Bug> = named.iter().copied().collect();
    assert_eq!(
        (named.len(), once),
        (Bug::ALL.len(), Bug::ALL.into_iter().collect()),
        "every bug is named exactly once"
    );
}

/// A minimum detection rate: the bug, the cluster size, how many of the first [`SEEDS`] seeds must
/// find it, and the guarantees that it may violate.
struct Rate(Bug, u64, usize, &'static [Promise]);

const SEEDS: u64 = 12;

const RATES: &[Rate] = &[
    Rate(Bug::LocalRead, 3, 6, &[LinearizableRead]),
    Rate(Bug::FollowerRead, 3, 10, &[LinearizableRead]),
    Rate(Bug::ReadIndexEarlyAck, 3, 1, &[LinearizableRead]),
    Rate(Bug::ReadIndexNoTerm, 5, 1, &[LinearizableRead]),
    Rate(Bug::AckOnAppend, 3, 10, &[Promise::AcknowledgedWriteKept, LinearizableRead]),
    Rate(Bug::QuorumMinusOne, 3, 10, &[DurableQuorum]),
    Rate(Bug::QuorumMinusOne, 5, 10, &[DurableQuorum]),
    Rate(Bug::VoteBeforeFsync, 3, 10, &[PersistedBeforePromised]),
    Rate(Bug::AckBeforeFsync, 3, 10, &[PersistedBeforePromised]),
    Rate(Bug::NoElectionRestriction, 3, 5, MISSING_ENTRIES),
    Rate(Bug::AeTruncatesTail, 3, 4, DIFFERENT_LOGS),
    Rate(Bug::NoTruncateOnConflict, 3, 4, DIFFERENT_LOGS),
    Rate(Bug::NoPrevTermCheck, 3, 4, DIFFERENT_LOGS),
    Rate(Bug::FollowerCommitMax, 3, 4, DIFFERENT_LOGS),
    Rate(Bug::BacktrackStuck, 3, 2, &[Progress]),
    Rate(Bug::LeaseNoMargin, 3, 2, &[LinearizableRead]),
    Rate(Bug::LeaseNoMargin, 5, 2, &[LinearizableRead]),
    Rate(Bug::LeaseWallClock, 3, 4, &[LinearizableRead]),
    Rate(Bug::LeaseWallClock, 5, 4, &[LinearizableRead]),
];

/// Stops at the required rate. With `NIGHT=1`, also checks the violations of the remaining seeds.
#[test]
fn what_is_easily_found_is_found_often() {
    let is_night = std::env::var("NIGHT").is_ok_and(|night| night == "1");
    let mut rare = Vec::new();
    for Rate(bug, nodes, least, expected) in RATES {
        let mut found = 0;
        for seed in 0..SEEDS {
            let length = 30 * SECOND;
            let plan = Plan { bugs: (*bug).into(), length, ..Plan::new(seed, *nodes) };
            let outcome = simulate(&plan);
            let Some(Violation { promise, text, .. }) = outcome.violation else { continue };
            assert!(outcome.reached > 0, "{bug}, seed {seed}: no effect without a cause: {text}");
            assert!(expected.contains(&promise), "{bug}, seed {seed}, breaks {promise}: {text}");
            found += 1;
            if found == *least && !is_night {
                break;
            }
        }
        eprintln!("{bug}, {nodes} nodes: found by {found} seeds, at least {least} are asked for");
        if found < *least {
            rare.push(format!("{bug}, {nodes} nodes: {found} of {least}"));
        }
    }
    assert!(rare.is_empty(), "{rare:?}");
}

/// Bugs of the state machine and the server violate no guarantee of the core.
#[test]
fn bugs_of_the_state_machine_and_the_server_break_no_promise_of_the_core() {
    for bug in [Bug::RetryDoubleApply, Bug::CasAtLeader, Bug::RetryForgetsAnswer] {
        let outcome = simulate(&Plan { bugs: bug.into(), ..Plan::new(5, 3) });
        assert_eq!(outcome.violation, None, "{bug}");
        assert!(outcome.triggered > 0, "{bug}");
    }
}

/// The number of runs for each bug in `how_long_until_each_bug_is_found`.
const RUNS: u64 = 5;
/// The maximum length of each run in `how_long_until_each_bug_is_found`, in simulated seconds.
const SECONDS_PER_RUN: u64 = 100_000;

/// Prints how many simulated seconds it takes to find each bug.
/// `BUGS=fig8,stale-vote` selects bugs, and `NODES=3` sets the cluster size.
#[test]
#[ignore = "takes minutes: the long table"]
fn how_long_until_each_bug_is_found() {
    let asked = std::env::var("BUGS").unwrap_or_default();
    let nodes = std::env::var("NODES").map_or(5, |nodes| nodes.parse().expect("a number"));
    for bug in Bug::ALL {
        let elsewhere = FOUND_ELSEWHERE.iter().any(|(other, _)| *other == bug);
        let is_selected = asked.is_empty() || asked.split(',').any(|name| name == bug.name());
        if elsewhere || !is_selected {
            continue;
        }

        let mut times = Vec::new();
        let mut promises = BTreeSet::new();
        let mut marks = (0, 0);
        for seed in 0..RUNS {
            let mut simulated = 0;
            for plan in episodes(seed, nodes, SECONDS_PER_RUN, bug.into()) {
                let outcome = simulate(&plan);
                simulated += outcome.simulated;
                marks.0 += outcome.reached;
                marks.1 += outcome.triggered;
                if let Some(violation) = outcome.violation {
                    assert!(
                        outcome.reached > 0,
                        "{bug}, seed {seed}: a false alarm: {violation:?}"
                    );
                    times.push(simulated / SECOND);
                    promises.insert(violation.promise.to_string());
                    break;
                }
            }
        }

        times.sort_unstable();
        eprintln!("{bug}: found after {times:?} s, by {promises:?}; marks {marks:?}");
    }
}

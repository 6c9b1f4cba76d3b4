//! Model-checks every interleaving of events in a small cluster with stateright, using the same
//! core as a real process.
//!
//! The model has three nodes, at most two terms, one command and one crash. The network delays and
//! reorders messages arbitrarily, but only a few can be in flight at once: a step that would exceed
//! this limit is not taken. Identical messages count as one, and a message that is never delivered
//! is a lost one. A crash can happen at any time. The node then loses what was not synced, and
//! restarts from its disk. There are no pre-votes: any node that is not the leader can campaign at
//! any time, and no node has contact with a leader that would keep it from voting.
//!
//! The timers of a leader never fire. Heartbeats are therefore only sent for reads, and a leader
//! does not step down when it loses its quorum. Since a leader ignores normal vote requests, it
//! leads until it crashes or learns of a new term in another way. The results hold for all timings,
//! except for those in which a leader steps down by itself or sends periodic heartbeats.
//!
//! An exhaustive search proves nothing if its bounds are so tight that the properties hold
//! vacuously. Therefore certain states must be reachable (`sometimes`), every deliberate bug that
//! fits within the bounds must be found, and a search that is cut short fails.

mod clients;
mod properties;
mod steps;
mod world;

use crate::print_uncaptured;
use cluster::bug::{Bug, Bugs};
use stateright::{Checker, HasDiscoveries, Model};
use std::sync::atomic::Ordering;
use std::time::Instant;
use world::ClusterModel;

/// The maximum number of states in a search. A higher number would indicate a mistake in the bounds
/// of the model.
const STATES_MAX: usize = 60_000_000;

/// Returns the peak memory of this process in MB.
fn peak_memory() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    let kilobytes = line.and_then(|line| line.split_whitespace().next()?.parse::<u64>().ok());
    kilobytes.unwrap_or(0) / 1024
}

/// Checks all properties, and prints the time and memory that it took.
fn check(name: &str, model: &ClusterModel) {
    let started = Instant::now();
    let checker =
        model.clone().checker().threads(2).target_state_count(STATES_MAX).spawn_dfs().join();
    let states = checker.state_count();
    let unique = checker.unique_state_count();
    let seconds = started.elapsed().as_secs_f64();
    let memory = peak_memory();
    let truncations = model.truncations.load(Ordering::Relaxed);
    print_uncaptured(&format!(
        "{name}: {states} states, {unique} distinct, {truncations} truncate, {seconds:.1} s, {memory} MB"
    ));
    assert!(states < STATES_MAX, "the search was cut short");
    checker.assert_properties();
}

/// Returns a model with crashes. An election among three nodes needs at least three messages in
/// flight.
fn crashing(messages: usize) -> ClusterModel {
    ClusterModel { messages, crashes: 1, ..ClusterModel::default() }
}

#[test]
fn two_terms_and_a_crash() {
    let model = crashing(3);
    check("2 terms, 1 command, 1 crash, 3 messages out", &model);
    assert!(model.truncations.load(Ordering::Relaxed) > 0, "some log is truncated");
}

#[test]
#[ignore = "takes minutes: for the night"]
fn two_terms_and_a_crash_with_four_messages() {
    check("2 terms, 1 command, 1 crash, 4 messages out", &crashing(4));
}

/// The number of states is the same whichever node crashes.
#[test]
fn it_does_not_matter_who_crashes() {
    let states = |crasher| {
        let model = ClusterModel { crasher, ..crashing(2) };
        let checker = model.checker().threads(2).target_state_count(STATES_MAX).spawn_dfs().join();
        (checker.state_count(), checker.unique_state_count())
    };
    let [first, second, third] = [1, 2, 3].map(states);
    assert!(
        first == second && second == third && first.1 > 10_000,
        "{first:?} {second:?} {third:?}"
    );
}

/// Returns a model with a register, one write and several reads. Messages can be lost at any time,
/// so two in flight are sufficient.
fn reading(reads: u64) -> ClusterModel {
    ClusterModel { messages: 2, reads, loss: true, ..ClusterModel::default() }
}

#[test]
fn a_read_among_two_leaders_is_linearizable() {
    check("2 terms, 1 write, 1 read, 2 messages out, loss", &reading(1));
}

#[test]
#[ignore = "takes minutes: for the night"]
fn two_reads_among_two_leaders_are_linearizable() {
    check("2 terms, 1 write, 2 reads, 2 messages out, loss", &reading(2));
}

/// Runs the search with a deliberate bug, and returns the guarantees that the bug violates.
fn found(bug: Bug, model: ClusterModel) -> Vec<&'static str> {
    let model = ClusterModel { bugs: Bugs::from(bug), ..model };
    let checker = model
        .checker()
        .finish_when(HasDiscoveries::AnyFailures)
        .target_state_count(3_000_000)
        .spawn_bfs()
        .join();
    let is_promise = |name: &&str| properties::PROMISES.contains(name);
    let mut broken: Vec<&str> = checker.discoveries().into_keys().filter(is_promise).collect();
    broken.sort_unstable();
    print_uncaptured(&format!("{bug}: {broken:?} after {} states", checker.unique_state_count()));
    broken
}

#[test]
fn planted_bugs_of_votes_and_disks_are_found() {
    for (bug, promise) in [
        (Bug::DoubleVote, "one vote a term"),
        (Bug::VoteLostOnRestart, "one vote a term"),
        (Bug::VoteBeforeFsync, "persisted before promised"),
        (Bug::AckBeforeFsync, "persisted before promised"),
        (Bug::QuorumMinusOne, "durable quorum"),
        (Bug::NoElectionRestriction, "leader completeness"),
        (Bug::StaleVote, "election safety"),
        (Bug::StaleAeReply, "durable quorum"),
    ] {
        assert_eq!(found(bug, crashing(3)), [promise], "{bug}");
    }
}

#[test]
fn planted_bugs_of_reads_are_found() {
    let bugs = [Bug::LocalRead, Bug::ReadIndexNoTerm, Bug::ReadIndexEarlyAck, Bug::AckOnAppend];
    for bug in bugs {
        assert_eq!(found(bug, reading(1)), ["linearizability"], "{bug}");
    }
}

//! Tests in simulated time how a run goes on after a crash or a stall.

use crate::simulation::{Reply, SimulatedRun, Simulation};
use history::NodeId;
use records::values::exit::Exit;
use std::time::Duration;

const SECOND: Duration = Duration::from_secs(1);
const LOG: &str = "thread 'main' panicked at log.rs:7:1:\nthe log has a gap\n";

/// Returns how often a node became ready, with its first start.
fn starts(run: &SimulatedRun, node: &str) -> usize {
    let lines = run.lines("cluster.jsonl");
    lines.iter().filter(|line| line["type"] == "ready" && line["node"] == node).count()
}

/// Returns the ids of the failures, without their hashes.
fn failures(run: &SimulatedRun) -> Vec<String> {
    let ids = run.verdict().failures.iter().map(|failure| failure.id());
    ids.map(|id| id.rsplit_once('-').unwrap().0.to_owned()).collect()
}

fn has_tested_work(run: &SimulatedRun) -> bool {
    run.verdict().doubts().all(|doubt| doubt.id != "untested-work")
}

/// Lets each node crash at its second.
fn crashing(system: Simulation, crashes: &[(u32, u16)]) -> Simulation {
    crashes.iter().fold(system, |system, &(second, node)| {
        system.at(SECOND * second, move |cluster| cluster.crash(NodeId(node), LOG))
    })
}

#[test]
fn a_crashed_node_is_restarted_and_the_faults_go_on() {
    let crashes = [3, 9, 15, 21, 27, 33, 39].map(|second| (second, 1));
    let run = crashing(Simulation::default(), &crashes).run("--faults partition --time 50s");
    let run = run.expect(Exit::Invalid);

    assert_eq!(starts(&run, "n1"), 8, "crashes with time between them are not in a row");
    assert_eq!(failures(&run), ["crash"], "one crash that repeats is one failure");
    assert!(run.verdict().seconds.work >= 50.0, "the work does not end early");
    assert!(has_tested_work(&run));
}

#[test]
fn a_node_that_keeps_crashing_is_given_up() {
    for (system, expected, why) in [
        (Simulation::of_file(""), 6, "the first start, and five restarts"),
        (Simulation::of_file("").fail_fast(), 1, "the run stops at the first crash"),
        (Simulation::of_file("powers = ['cut', 'pause']"), 1, "its file allows no restart"),
        (Simulation::of_file("does_not_survive = ['kill']"), 1, "it claims to survive none"),
    ] {
        let system = system.replying(|call| {
            let is_due = call.heals > 0 || call.since_heal > SECOND * 2;
            if call.node == NodeId(2) && is_due { Reply::Crash(LOG.into()) } else { Reply::Serve }
        });
        let run = system.run("--faults none --time 30s").expect(Exit::Invalid);
        assert_eq!(starts(&run, "n2"), expected, "{why}");
    }
}

#[test]
fn a_loss_after_crashes_counts_only_within_the_claims() {
    let all = [(5, 1), (7, 2), (9, 3)];
    for (keys, crashes, is_loss, why) in [
        ("", &[(5, 1)][..], true, "the others must keep the data"),
        ("durable = true\npowers = ['kill']", &all, true, "all nodes must keep it"),
        ("", &all, false, "a majority has lost its memory"),
    ] {
        // The data is lost after the last crash.
        let system = Simulation::of_file(keys).at(SECOND * 10, |cluster| cluster.lose_data());
        let run = crashing(system, crashes).run("--faults none --time 15s").expect(Exit::Invalid);

        assert_eq!(failures(&run) != ["crash"], is_loss, "{why}: {:?}", failures(&run));
        assert!(is_loss || !has_tested_work(&run), "{why}");
    }
}

#[test]
fn a_stall_is_cured_by_a_restart_within_the_claims() {
    let durable = "durable = true\npowers = ['kill', 'pause']";
    for (keys, stuck, time, restarted, why) in [
        (durable, 3..=3, 40, [1, 1, 1], "all nodes may crash"),
        ("", 3..=3, 40, [0, 0, 1], "only a minority may"),
        (durable, 1..=3, 4, [1, 1, 1], "the stall shows only after the work"),
        ("", 1..=3, 40, [0, 0, 0], "a restart of all nodes may lose the data"),
    ] {
        let system = Simulation::of_file(&format!("recovery_limit = '5s'\n{keys}"));
        let system = system.replying(move |call| {
            let is_stuck = stuck.contains(&call.node.0) && call.heals > 0 && !call.has_restarted;
            if is_stuck { Reply::Refuse("stuck") } else { Reply::Serve }
        });
        let run = system.run(&format!("--faults pause --time {time}s")).expect(Exit::Invalid);

        assert_eq!(["n1", "n2", "n3"].map(|node| starts(&run, node) - 1), restarted, "{why}");
        assert_eq!(failures(&run), ["not-served"], "{why}");
        assert_eq!(has_tested_work(&run), restarted != [0, 0, 0], "{why}");
    }
}

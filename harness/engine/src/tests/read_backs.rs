//! Simulated runs that ask the cluster for their resting keys, and wait for its late answers.

use crate::simulation::{Cluster, Reply, SimulatedRun, Simulation};
use history::NodeId;
use records::plan::ClientCounts;
use records::values::exit::Exit;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

const FLAGS: &str = "--keys 2+ --faults partition,kill --time 12s";

fn kinds(run: &SimulatedRun) -> String {
    let found = &run.verdict().failures;
    let kinds = BTreeSet::from_iter(found.iter().map(|failure| failure.signature.kind.to_string()));
    Vec::from_iter(kinds).join(" ")
}

/// Returns the periods of the read-backs, in nanoseconds.
fn read_backs(run: &SimulatedRun) -> Vec<std::ops::Range<u64>> {
    let lines = run.lines("cluster.jsonl");
    let period = |line: &Value| Some(line["from"].as_u64()?..line["time"].as_u64()?);
    lines.iter().filter_map(period).collect()
}

#[test]
fn after_each_recovery_resting_keys_are_read_through_every_node() {
    let run = Simulation::default().run(&format!("{FLAGS} --seed 1")).expect(Exit::Valid);
    let read_backs = read_backs(&run);
    assert!(read_backs.len() >= 5, "{read_backs:?}");

    let history = run.lines("history.jsonl");
    let mut changes = BTreeMap::<&str, usize>::new();
    for event in history.iter().filter(|event| event["type"] == "invoke" && event["f"] != "read") {
        *changes.entry(event["key"].as_str().unwrap()).or_default() += 1;
    }

    // The last read-back follows the work, so it is left out.
    let mut asked_in_work = BTreeSet::new();
    for period in &read_backs[..read_backs.len() - 1] {
        let mut readers = BTreeMap::<&str, BTreeSet<&str>>::new();
        for event in
            history.iter().filter(|event| period.contains(&event["time"].as_u64().unwrap()))
        {
            assert_ne!(event["process"], "nemesis", "a fault came during a read-back");
            if event["type"] == "invoke" && event["f"] == "read" {
                let key = event["key"].as_str().unwrap();
                readers.entry(key).or_default().insert(event["node"].as_str().unwrap_or_default());
            }
        }
        // A resting key was changed once, and must be read through all three nodes.
        readers.retain(|key, nodes| nodes.len() >= 3 && changes.get(key) == Some(&1));
        asked_in_work.extend(readers.into_keys());
    }
    assert!(asked_in_work.len() >= 5, "{asked_in_work:?}");
}

#[test]
fn a_loss_is_told_from_the_stale_reads_around_it() {
    for (seed, loses, is_brief, expected) in [
        // No data is lost, whether the run ends at its first violation or not.
        (1, false, false, "stale-read"),
        (2, false, true, "stale-read"),
        // The cluster also loses its data after 5 s.
        (3, true, false, "lost-write stale-read"),
        (4, true, false, "lost-write stale-read"),
    ] {
        let mut system = Simulation::default().replying(|_| Reply::Stale);
        if loses {
            system = system.at(Duration::from_secs(5), Cluster::lose_data);
        }
        if is_brief {
            system = system.fail_fast();
        }
        let run = system.run(&format!("{FLAGS} --seed {seed}")).expect(Exit::Invalid);
        assert_eq!(kinds(&run), expected, "seed {seed}");
    }
}

#[test]
fn nodes_that_all_lag_for_a_while_have_lost_nothing() {
    let set_lagging = |is_lagging| {
        move |nodes: &Cluster| {
            (1..=3).for_each(|node| nodes.set_lagging(NodeId(node), is_lagging));
        }
    };
    // The first lag outlasts the patience of a read-back, and the second one outlasts the work.
    let system = [(2, true), (5, false), (11, true), (17, false)]
        .into_iter()
        .fold(Simulation::default().replying(|_| Reply::Stale), |system, (time, is_lagging)| {
            system.at(Duration::from_secs(time), set_lagging(is_lagging))
        });
    let run = system.run("--keys 2+ --faults none --time 12s --seed 1").expect(Exit::Invalid);
    assert_eq!(kinds(&run), "stale-read");
}

#[test]
fn a_node_has_lost_what_it_lacks_to_the_end() {
    for (catch_up, expected, why) in [
        (Some(7), "stale-read", "n2 catches up within the last read-back"),
        (None, "lost-write", "n2 never catches up"),
    ] {
        let mut system = Simulation::of_file("")
            .replying(|call| if call.node == NodeId(2) { Reply::Stale } else { Reply::Serve })
            .at(Duration::from_secs(4), |nodes| nodes.set_lagging(NodeId(2), true));
        if let Some(time) = catch_up.map(Duration::from_secs) {
            system = system.at(time, |nodes| nodes.set_lagging(NodeId(2), false));
        }
        let run = system.run("--keys 2 --faults none --time 5s --seed 1").expect(Exit::Invalid);
        assert_eq!(kinds(&run), expected, "{why}");
    }
}

#[test]
fn a_key_is_not_written_after_a_wrong_answer() {
    let system = Simulation::default()
        .at(Duration::from_secs(3), |nodes| nodes.set_lagging(NodeId(2), true))
        .replying(|_| Reply::Stale);
    let run = system.run("--keys 1+ --faults none --time 8s --seed 1").expect(Exit::Invalid);

    let history = run.lines("history.jsonl");
    let violations = &run.check("linearizable").violations;
    assert!(violations.len() > 3, "several keys got a wrong answer");
    for violation in violations {
        let key = violation.key.as_deref().unwrap();
        let seen = violation.operations.iter().filter_map(|row| row.completed).max().unwrap();
        let mut later = history.iter().filter(|event| event["time"].as_u64() > Some(seen.0));
        let change = later
            .find(|event| event["key"] == key && event["type"] == "invoke" && event["f"] != "read");
        assert_eq!(change, None, "no change was invoked after the wrong answer");
    }
}

#[test]
fn a_run_with_bounded_keys_adds_only_those_of_the_nodes_and_finds_a_loss() {
    let flags = "--keys 4 --faults partition,kill --time 12s --rate 200";
    let run = Simulation::default().run(flags).expect(Exit::Valid);
    let history = run.lines("history.jsonl");
    let keys = BTreeSet::from_iter(history.iter().filter_map(|event| event["key"].as_str()));
    let own = ["recovery-n1", "recovery-n2", "recovery-n3"];
    assert_eq!(Vec::from_iter(keys), [&["k1", "k2", "k3", "k4"][..], &own].concat());

    let lossy = Simulation::default().losing_writes().run(flags).expect(Exit::Invalid);
    assert!(kinds(&lossy).contains("lost-write"), "{}", kinds(&lossy));
}

/// Returns how long each operation took that was answered after its timeout.
fn late_answers(run: &SimulatedRun) -> Vec<Duration> {
    let lines = run.lines("waits.jsonl");
    let late = BTreeSet::from_iter(lines.iter().filter_map(|line| line["invoked"].as_u64()));
    let mut open = BTreeMap::new();
    let mut latencies = Vec::new();
    for event in run.lines("history.jsonl") {
        let time = event["time"].as_u64().unwrap();
        let process = event["process"].to_string();
        if event["type"] == "invoke" {
            open.insert(process, time);
        } else if let Some(invoked) = open.remove(&process)
            && late.contains(&invoked)
            && event["type"] != "info"
        {
            latencies.push(Duration::from_nanos(time - invoked));
        }
    }
    assert!(open.is_empty(), "every operation has ended: {open:?}");
    latencies
}

#[test]
fn an_operation_stays_open_until_its_fault_has_healed() {
    let pause = "[[entry]]\nat = '2s'\nfault = 'pause'\ntarget = 'n2'\nfor = '15s'\n";
    // All workers are pinned, so worker 1 keeps asking n2.
    let run = Simulation::default()
        .schedule(pause)
        .editing(|plan| {
            plan.clients =
                ClientCounts { pinned_readers: 0, pinned: 3, following: 0, single_attempt: 0 }
        })
        .run("--time 20s")
        .expect(Exit::Valid);

    // The worker goes on after each timeout of 2 s, so it begins seven operations in the pause.
    let latencies = late_answers(&run);
    assert_eq!(latencies.len(), 7, "{latencies:?}");
    assert!(latencies.iter().any(|time| time.as_secs() >= 14), "{latencies:?}");
}

#[test]
fn a_late_answer_does_not_hide_a_stall() {
    // For longer than the limit after its restart, the node answers only after the deadline of 2 s.
    let kill = "[[entry]]\nat = '2s'\nfault = 'kill'\ntarget = 'n1'\nfor = '1s'\n";
    let run = Simulation::of_file("recovery_limit = '10s'\ndurable = true")
        .schedule(kill)
        .replying(|call| {
            let is_slow = call.heals == 1 && call.since_heal < Duration::from_secs(14);
            if is_slow { Reply::Slow(Duration::from_millis(2200)) } else { Reply::Serve }
        })
        .run("--nodes 1 --time 25s")
        .expect(Exit::Invalid);

    assert!(!late_answers(&run).is_empty());
    assert_eq!(run.published("recovery")["verdict"], "invalid");
}

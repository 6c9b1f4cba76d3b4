//! Tests in simulated time that a run examines each node before a later fault can repair it.

use crate::simulation::{SimulatedRun, Simulation};
use history::NodeId;
use records::moments;
use records::values::exit::Exit;
use serde_json::json;
use std::time::Duration;

const SECOND: Duration = Duration::from_secs(1);
const N3: NodeId = NodeId(3);
const KEYS: &str = "recovery_limit = '15s'\nprobe = 'x'\n";

fn roll_call_rounds(run: &SimulatedRun) -> usize {
    let rounds = moments::read(&run.folder).unwrap().unwrap_or_default().rounds;
    rounds.iter().filter(|round| round.name == faults::Round::ROLL_CALL).count()
}

#[test]
fn a_node_that_gets_stuck_late_is_needed_and_the_run_waits_for_the_proof() {
    for seed in 1..=3 {
        let flags = format!("--faults partition --time 30s --seed {seed}");
        let stuck = || Simulation::of_file(KEYS).at(SECOND * 29, |cluster| cluster.set_stuck(N3));
        let run = stuck().run(&flags).expect(Exit::Invalid);
        assert_eq!(run.check("recovery").code(), Some("no-failover"), "seed {seed}");
        // The silence is proved by a rest of 15 s and a fault of 15 s.
        assert!(run.verdict().seconds.work > 57.0, "seed {seed}");

        let replay = stuck().replaying(&run.folder, None).run(&flags);
        assert_eq!(replay.check("recovery").code(), Some("no-failover"), "seed {seed}");
    }
}

#[test]
fn a_pass_takes_little_longer_and_names_the_nodes_that_it_has_examined() {
    let run = Simulation::of_file(KEYS).run("--faults partition --time 30s").expect(Exit::Valid);
    assert!(roll_call_rounds(&run) >= 2);
    assert!(run.verdict().seconds.work < 35.1, "the last roll call adds at most a sixth");

    let recovery = run.published("recovery");
    assert_eq!(recovery["needed_nodes"], json!(["n1", "n2", "n3"]));
    // Of the simulated nodes that could lead, the first always wins.
    assert_eq!(recovery["served_nodes"], json!(["n1", "n2"]));
    assert_eq!(recovery["unjudged"].as_array().map(Vec::len), Some(1), "n3 has not served");
}

#[test]
fn a_roll_call_stays_within_the_claims_and_the_faults_of_the_run() {
    let pause = "[[entry]]\nat = '1s'\nfault = 'pause'\ntarget = 'n2'\nfor = '1s'\n";
    let fixed_leader = format!("{KEYS}failover = 'none'");
    for (system, flags, is_called, why) in [
        (Simulation::of_file(""), "--faults pause", true, "it needs no probe and no limit"),
        (Simulation::of_file(KEYS), "--faults slow", false, "no class takes a node away"),
        (Simulation::of_file(&fixed_leader), "--faults pause", false, "no node takes over"),
        (Simulation::of_file(KEYS).schedule(pause), "", false, "the schedule is written"),
    ] {
        let run = system.run(&format!("{flags} --time 20s"));
        assert_eq!(roll_call_rounds(&run) > 0, is_called, "{why}");
    }
}

#[test]
fn the_nodes_are_needed_between_a_long_absence_and_the_next_restart() {
    let run = Simulation::of_file(&format!("{KEYS}durable = true"))
        .run("--faults partition,kill --time 60s --rate 10");
    let rounds = moments::read(&run.folder).unwrap().unwrap().rounds;
    let later = rounds.iter().skip_while(|round| round.name != "long-absence").skip(1);
    let mut later = later.filter(|round| round.name != faults::Round::FAILOVER);
    let is_roll_call = |round: &faults::Round| round.name == faults::Round::ROLL_CALL;
    let first =
        later.find(|round| is_roll_call(round) || round.schedule.classes().contains(&"kill"));
    assert!(first.is_some_and(is_roll_call), "{first:?}");
}

/// After the long absence, a whole roll call is due anyway. The shorter ones show the rule itself.
#[test]
fn the_nodes_are_needed_between_any_absence_and_the_next_restart() {
    let run = Simulation::of_file(&format!("{KEYS}durable = true"))
        .run("--faults partition,kill --time 8m --rate 10");
    let rounds = moments::read(&run.folder).unwrap().unwrap().rounds;
    let is_absence = |entry: &faults::Entry| entry.duration > SECOND;

    let mut absences = 0;
    let mut is_owed = false;
    // Near the end, the time may not suffice.
    for round in &rounds[..rounds.len() * 3 / 4] {
        if round.name == faults::Round::ROLL_CALL {
            is_owed = false;
        } else if round.name != faults::Round::FAILOVER {
            assert!(!is_owed || !round.schedule.classes().contains(&"kill"), "{round:?}");
            if round.schedule.entries.iter().any(is_absence) {
                absences += 1;
                is_owed = true;
            }
        }
    }
    assert!(absences > 5, "only {absences} absences were tried");
}

#[test]
fn a_run_of_a_minute_has_a_long_absence_beside_other_faults() {
    let run = Simulation::of_file(&format!("{KEYS}durable = true"))
        .run("--faults partition,pause --time 60s")
        .expect(Exit::Valid);
    let receipts = run.lines("faults.jsonl");
    let period = |receipt: &serde_json::Value| {
        receipt["injected"].as_u64().unwrap()..receipt["healed"].as_u64().unwrap()
    };
    let longest =
        receipts.iter().map(period).max_by_key(|period| period.end - period.start).unwrap();
    let inner = receipts.iter().map(period).filter(|period| longest.contains(&period.start));
    assert!(inner.count() > 1, "another fault begins meanwhile");

    let seconds = run.published("coverage")["longest_fault_seconds"].as_f64().unwrap();
    assert!((10.8..12.1).contains(&seconds), "nearly a fifth of the run, and not {seconds} s");
}

#[test]
fn no_fault_comes_while_the_index_of_a_follower_stands_still() {
    for seed in 1..=3 {
        let run = Simulation::of_file(KEYS)
            .printing_digests()
            .at(SECOND * 5, |cluster| cluster.set_lagging(N3, true))
            .at(SECOND * 40, |cluster| cluster.set_lagging(N3, false))
            .run(&format!("--faults partition,pause --time 45s --seed {seed}"));
        assert_eq!(run.check("recovery").code(), Some("node-behind"), "seed {seed}");

        // The round that was under way at 5 s may go on for some seconds.
        let starts =
            run.lines("faults.jsonl").into_iter().map(|receipt| receipt["injected"].clone());
        let seconds = Vec::from_iter(starts.map(|start| start.as_u64().unwrap() / 1_000_000_000));
        assert!(
            !seconds.iter().any(|second| (12..25).contains(second)),
            "seed {seed}: {seconds:?}"
        );
    }
}

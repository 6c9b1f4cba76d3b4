//! Tests what whole runs count as tested, in simulated time.

use crate::simulation::{Reply, Simulation};
use records::values::exit::Exit;
use std::time::Duration;
use verdict::Subject;
use workloads::KvOperation;

/// Returns a durable cluster that takes the write that tests its start, and no other until its first heal.
fn read_only_at_first() -> Simulation {
    Simulation::of_file("durable = true").replying(|call| {
        let is_read = matches!(call.operation, KvOperation::Read { .. });
        let is_served = is_read || call.heals > 0 || call.operation.key().starts_with("recovery");
        if is_served { Reply::Serve } else { Reply::Refuse("rejected") }
    })
}

#[test]
fn only_an_outage_after_writes_of_the_work_tests_durability() {
    let outage = |at: u32| {
        format!("[[entry]]\nat = '{at}s'\nfault = 'kill'\ntarget = 'all'\nfor = '100ms'\n")
    };

    // Before the first outage, every write of the work is refused, so there is nothing to lose.
    let early = read_only_at_first().schedule(&outage(1)).run("--time 9s").expect(Exit::Unknown);
    assert_eq!(early.published("coverage")["durability"], "untested");

    // The outage at 6 s follows the writes that have succeeded since the first heal.
    let late = read_only_at_first()
        .schedule(&(outage(1) + &outage(6)))
        .run("--time 9s")
        .expect(Exit::Valid);
    assert_eq!(late.published("coverage")["durability"], "crash");
}

#[test]
fn a_run_goes_on_until_a_kill_has_put_a_write_at_risk() {
    for seed in 1..=4 {
        let flags = format!("--nodes 1 --keys 1+ --faults kill --min-time 1s --seed {seed}");
        // No key rests before the first kill, and what that could lose is overwritten before anybody reads it.
        let system = Simulation::of_file("durable = true").replying(|call| {
            let is_write = matches!(call.operation, KvOperation::Write { .. });
            let is_blind = call.heals == 1 && call.since_heal.as_secs() < 2;
            let key = call.operation.key();
            let is_resting = key != "k1" && key.len() < "k100".len() && call.heals == 0;
            let is_refused = if is_write { is_resting } else { is_blind };
            if is_refused { Reply::Refuse("rejected") } else { Reply::Serve }
        });
        let run = system.run(&flags).expect(Exit::Valid);
        assert!(run.lines("faults.jsonl").len() > 1, "seed {seed}");
        assert_eq!(run.published("coverage")["durability"], "crash");
    }
}

#[test]
fn a_model_that_allows_lost_writes_tests_no_durability() {
    // Of these two models, only `pram` allows a write to be lost.
    for (model, tested) in [("causal", "crash"), ("pram", "untested")] {
        let flags = format!("--faults kill --min-time 9s --consistency {model}");
        let run = Simulation::of_file("durable = true").run(&flags);
        assert_eq!(run.published("coverage")["durability"], tested);
    }
}

#[test]
fn a_single_outage_tests_durability_although_writes_come_first_after_it() {
    // For 2 s after the restart, only writes succeed. They overwrite the key in use before it can be read.
    let system = Simulation::of_file("durable = true").replying(|call| {
        let is_write = matches!(call.operation, KvOperation::Write { .. });
        let is_blind = call.heals == 1 && call.since_heal.as_secs() < 2;
        if is_blind && !is_write { Reply::Refuse("rejected") } else { Reply::Serve }
    });
    let outage = "[[entry]]\nat = '500ms'\nfault = 'kill'\ntarget = 'all'\nfor = '100ms'\n";
    let run = system.schedule(outage).run("--nodes 1 --keys 1+ --rate 100 --time 9s");
    assert_eq!(run.expect(Exit::Valid).published("coverage")["durability"], "crash");
}

#[test]
fn a_run_of_all_goes_on_until_every_class_is_tested_unless_its_time_is_fixed() {
    let system = || Simulation::default().restarting_in(Duration::from_secs(2));

    // A restart alone takes longer than the 1 s of the run.
    let fixed = system().run("--faults all --time 1s");
    let counts = &fixed.published("coverage")["classes"];
    assert!(counts["tested"].as_u64() < counts["available"].as_u64(), "{counts}");

    let extended = system().run("--faults all --min-time 1s").expect(Exit::Valid);
    assert_eq!(extended.published("coverage")["classes"]["tested"], counts["available"]);
}

/// The simulated nodes have no disks, so this file claims only that its data outlives kills.
const DURABLE_PROCESSES: &str = "durable = true\ndoes_not_survive = ['power-loss']";

#[test]
fn the_default_faults_test_the_claim_durable() {
    let correct = Simulation::of_file(DURABLE_PROCESSES).run("--min-time 5s").expect(Exit::Valid);
    assert!(correct.check("coverage").tested.contains(&Subject::Claim("durable".to_owned())));

    let forgetful = || Simulation::of_file(DURABLE_PROCESSES).losing_writes();
    forgetful().run("--min-time 5s").expect(Exit::Invalid);
    // A user who names the classes gets only those.
    forgetful().run("--faults partition --min-time 5s").expect(Exit::Valid);
}

#[test]
fn all_nodes_crash_early_enough_for_a_fixed_time() {
    for seed in 1..=8 {
        let system = Simulation::of_file(DURABLE_PROCESSES).restarting_in(Duration::from_secs(2));
        let run = system.run(&format!("--time 20s --seed {seed}"));
        assert_eq!(run.published("coverage")["durability"], "crash", "seed {seed}");
    }
}

#[test]
fn a_claim_that_the_run_cannot_test_is_a_doubt() {
    for (keys, flags, why) in [
        ("durable = true\npowers = ['cut', 'kill']", "", "a kill keeps unsynced data"),
        ("durable = true\npowers = ['pause']", "--faults all", "`all` names no class"),
        (DURABLE_PROCESSES, "--consistency pram", "the model allows lost writes"),
    ] {
        let run = Simulation::of_file(keys).run(&format!("--min-time 20s {flags}"));
        let doubts = &run.check("coverage").doubts;
        assert!(doubts.iter().any(|doubt| doubt.id == "untested-durable"), "{why}: {doubts:?}");
    }
}

#[test]
fn a_run_that_has_failed_does_not_go_on() {
    // No write from before a kill is ever read after it, because the kill loses them all.
    let system = Simulation::of_file("durable = true").losing_writes();
    let run = system.run("--nodes 1 --faults kill --min-time 10s").expect(Exit::Invalid);
    let observations = run.lines("cluster.jsonl");
    let heal = observations.iter().find(|seen| seen["phase"] == "heal").unwrap();
    let end_of_work = Duration::from_nanos(heal["time"].as_u64().unwrap());
    assert!(end_of_work < Duration::from_secs(12), "{end_of_work:?}");
}

#[test]
fn two_nodes_need_not_serve_while_one_is_away() {
    for class in ["partition", "pause", "kill"] {
        let flags = format!("--nodes 2 --faults {class} --min-time 5s");
        Simulation::of_file("durable = true").run(&flags).expect(Exit::Valid);
    }
}

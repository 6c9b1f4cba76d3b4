//! Tests how rounds are drawn, and that each one waits until the cluster has recovered.

use crate::fake_environment::FakeEnvironment;
use faults::{Nemesis, RECIPES, Receipt, Round, Settings, registry, rounds};
use serde_json::json;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::sleep;

const WORK: Duration = Duration::from_secs(30);

fn drawn(nodes: usize, election_ms: u64, seed: u64) -> (Settings, Vec<Round>) {
    let classes: Vec<&str> = registry::all().iter().map(|fault| fault.name()).collect();
    let settings = Settings::new(&classes, nodes, WORK, seed);
    let drawn = rounds(&settings, Duration::from_millis(election_ms)).unwrap();
    (settings, drawn)
}

/// Returns a round with a single fault that lasts one second.
fn round(class: &str) -> Round {
    let entry = json!({"id": 1, "fault": class, "trigger": {"at": {"ms": 0}},
        "duration_ms": 1000, "target": "one", "seed": 1});
    serde_json::from_value(json!({"name": class, "schedule": {"entries": [entry]}})).unwrap()
}

async fn play(rounds: &[Round], environment: &FakeEnvironment) -> Vec<Receipt> {
    Nemesis::play_rounds(rounds, WORK, environment, sleep(WORK)).await.receipts
}

#[test]
fn every_class_and_every_whole_recipe_is_dealt() {
    for (nodes, seed) in (3..=6).cycle().zip(0..20) {
        let (settings, rounds) = drawn(nodes, 60, seed);
        let names: BTreeSet<&str> = rounds.iter().map(|round| round.name.as_str()).collect();
        assert!(settings.classes.iter().all(|class| names.contains(class.as_str())));
        for recipe in &RECIPES {
            let round = rounds.iter().find(|round| round.name == recipe.name).unwrap();
            assert!(round.schedule.entries.len() >= recipe.steps.len(), "{round:?}");
        }
    }
}

#[test]
fn recipes_with_options_or_a_majority_are_possible_at_every_size() {
    for nodes in 3..=6 {
        let (_, rounds) = drawn(nodes, 45, 1);
        for (name, steps) in [
            ("majority-is-removed", 2),
            ("recovery-is-recovered", 4),
            ("elections-in-disorder", 2),
            ("syncs-fail-everywhere", 1),
            ("snapshot-sync-fails", 2),
        ] {
            let round = rounds.iter().find(|round| round.name == name);
            assert!(round.is_some_and(|round| round.schedule.entries.len() >= steps), "{name}");
        }
    }
}

#[test]
fn rounds_keep_pace_with_the_election_timeout() {
    let [(_, fast), (_, usual)] = [60, 300].map(|election_ms| drawn(5, election_ms, 1));
    for (fast, usual) in fast.iter().zip(&usual) {
        let difference = fast.length().abs_diff(usual.length() / 5);
        assert!(difference < Duration::from_millis(20), "{fast:?} {usual:?}");
    }
    let votes = fast.iter().find(|round| round.name == "late-votes").unwrap();
    assert_eq!(votes.schedule.entries[0].how, json!({"latency_ms": 12, "jitter_ms": 6}));
    let clock = fast.iter().find(|round| round.name == "clock-back-in-pause").unwrap();
    assert_eq!(clock.schedule.entries[1].how, json!({"step_ms": -5000}), "a step is not scaled");
    let disks = fast.iter().find(|round| round.name == "slow-disks-vote").unwrap();
    assert_eq!(disks.schedule.entries[0].how, json!({"ms": 26}));
}

#[tokio::test(start_paused = true)]
async fn a_round_waits_until_the_cluster_has_recovered() {
    let environment = FakeEnvironment::new(3);
    environment.seen.lock().unwrap().recovery = Duration::from_secs(8);
    let receipts = play(&[round("kill"), round("pause")], &environment).await;
    let text = |one: &Receipt| format!("{} {} {:.0}", one.id, one.fault, one.injected.as_seconds());
    let played: Vec<String> = receipts.iter().map(text).collect();
    assert_eq!(played, ["1 kill 8", "2 pause 17", "3 kill 26"]);
}

#[tokio::test(start_paused = true)]
async fn no_round_follows_a_fault_that_was_not_healed() {
    let environment = FakeEnvironment::new(3);
    environment.fail("restart", 3);
    assert_eq!(play(&[round("kill")], &environment).await.len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_class_whose_round_would_come_too_late_is_played_earlier() {
    let rounds = [vec![round("kill"); 40], vec![round("pause")]].concat();
    let receipts = play(&rounds, &FakeEnvironment::new(3)).await;
    assert_eq!(receipts.iter().filter(|receipt| receipt.fault == "pause").count(), 1);
    assert!(receipts.last().unwrap().healed.unwrap().as_seconds() < 29.5, "the end is quiet");
}

#[test]
fn some_rounds_end_with_a_restart_of_a_node_that_has_just_recovered() {
    let rounds = (0..20).flat_map(|seed| drawn(5, 300, seed).1);
    let mut restarts = BTreeSet::new();
    for round in rounds.filter(|round| round.name == "old-leader-with-one") {
        let (partition, others) = round.schedule.entries.split_first().unwrap();
        let kill = others.iter().find(|entry| entry.fault == "kill");
        restarts.insert(kill.is_some());
        if let Some(kill) = kill {
            assert_eq!(kill.same_as, Some(partition.id));
            assert!(kill.trigger.earliest() > partition.latest_end(), "{round:?}");
        }
    }
    assert_eq!(restarts.len(), 2, "some rounds have a restart, and some have none");
}

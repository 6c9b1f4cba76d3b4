//! Tests the classes that a system defines by commands: their scope, how they are drawn, and how they are played.

use crate::entries::{self, known_timers, play_run};
use faults::samples::FakeEnvironment;
use faults::{
    Budget, Nemesis, OwnClass, OwnClasses, Receipt, Schedule, ScheduleSettings, registry,
};
use serde_json::json;
use std::future::pending;
use std::time::Duration;

fn classes(loses_node: bool) -> OwnClasses {
    let names =
        [("compact", loses_node), ("wipe", false), ("membership", false), ("transfer", false)];
    names.into_iter().map(|(name, loses)| OwnClass::new(name, None, loses, None, None)).collect()
}

fn cluster() -> FakeEnvironment {
    let environment = FakeEnvironment::new(3);
    environment.seen.lock().budget = Some(Budget::majority(3));
    environment
}

/// Plays faults of half a second, given as (start in milliseconds, class, target). `compact` loses no node.
async fn play(environment: &FakeEnvironment, faults: &[(u64, &str, &str)]) -> Vec<Receipt> {
    let entries = faults.iter().zip(1..).map(|((at, class, target), id)| {
        let entry = json!({ "id": id, "fault": class, "trigger": { "at": { "ms": at } },
            "duration_ms": 500, "target": target, "seed": id });
        serde_json::from_value(entry).unwrap()
    });
    let schedule = Schedule { entries: entries.collect() };
    classes(false)
        .scope(Nemesis::play(&schedule, environment.environment(), pending()))
        .await
        .receipts
}

/// Returns the calls on nodes, without their times.
fn calls(environment: &FakeEnvironment) -> String {
    let log = environment.log_text();
    let calls = log.lines().filter_map(|line| line.trim().split_once(' ')).map(|(_, call)| call);
    Vec::from_iter(calls.filter(|call| call.ends_with(" n2"))).join(", ").replace(" n2", "")
}

#[test]
fn a_name_means_what_the_system_in_scope_says() {
    let takes_down = || registry::by_name("compact").map(|fault| fault.class().takes_down);
    assert_eq!(classes(true).sync_scope(takes_down), Some(true));
    assert_eq!(classes(false).sync_scope(takes_down), Some(false));
    assert_eq!(takes_down(), None, "outside a scope, the name means nothing");
    assert_eq!(
        classes(true).sync_scope(registry::in_scope).len(),
        registry::all().len() + 2,
        "the system adds two classes"
    );
}

#[tokio::test(start_paused = true)]
async fn own_classes_are_drawn_and_bring_the_recipes_of_their_names() {
    let names = ["compact", "wipe", "membership", "transfer", "partition"];
    for seed in 0..2 {
        let settings = ScheduleSettings::new(&names, 5, Duration::from_secs(1800), seed);
        let environment = entries::cluster(&settings);
        let (_, rounds) =
            classes(true).scope(play_run(&settings, &known_timers(), &environment)).await;
        let has = |wanted: &[&str]| {
            rounds
                .iter()
                .any(|round| wanted.iter().all(|class| round.schedule.classes().contains(class)))
        };
        assert!(names.iter().all(|name| has(&[name])), "seed {seed}");
        assert!(has(&["membership", "partition"]), "seed {seed}");
    }
}

#[tokio::test(start_paused = true)]
async fn only_evidence_is_an_effect_and_the_heal_always_runs() {
    for (failing, wanted) in [
        ("none", "inject, evidence, heal"),
        ("inject", "inject, heal"),
        ("evidence", "inject, evidence, heal"),
    ] {
        let environment = cluster();
        environment.fail(failing, 1);
        let receipts = play(&environment, &[(0, "compact", "n2")]).await;
        assert_eq!(calls(&environment), wanted);
        assert_eq!(receipts[0].effective, failing == "none", "{}", receipts[0].reason);
        assert!(receipts[0].healed.is_some());
    }
}

#[tokio::test(start_paused = true)]
async fn a_member_keeps_its_data_unless_it_was_removed() {
    for (failures, wanted) in [
        // The removal works at once.
        (0, "remove, kill, renew, add, restart, join, caught_up"),
        // The removal works only when it is repeated.
        (1, "remove, remove, kill, renew, add, restart, join, caught_up"),
        // The node was never removed, so it restarts with its data.
        (2, "remove, remove, restart, caught_up"),
    ] {
        let environment = cluster();
        environment.fail("remove", failures);
        let receipts = play(&environment, &[(0, "membership", "n2")]).await;
        assert_eq!(calls(&environment), wanted);
        assert_eq!(receipts[0].effective, failures == 0);
    }
}

#[tokio::test(start_paused = true)]
async fn a_wiped_node_counts_as_lost_until_it_has_caught_up() {
    let environment = cluster();
    environment.seen.lock().catching_up = Duration::from_secs(9);
    let faults = [
        (0, "pause", "n1"),
        // Skipped: n1 is paused.
        (100, "wipe", "n2"),
        (1000, "wipe", "n2"),
        // This and the next are skipped: n2 is still catching up.
        (2000, "kill", "n1"),
        (8000, "wipe", "n3"),
        // This class loses no node.
        (9000, "compact", "n3"),
        // n2 has caught up.
        (12000, "kill", "n1"),
    ];

    let effects =
        Vec::from_iter(play(&environment, &faults).await.iter().map(|receipt| receipt.effective));
    assert_eq!(effects, [true, false, true, false, false, true, true]);
}

#[tokio::test(start_paused = true)]
async fn evidence_gets_what_was_injected_on_its_own_node() {
    let receipts = play(&cluster(), &[(0, "compact", "all")]).await;
    assert_eq!(
        receipts[0].reason,
        "n1 gave evidence: n1n1; n2 gave evidence: n2n2; n3 gave evidence: n3n3"
    );
}

#[tokio::test(start_paused = true)]
async fn a_repeating_fault_rests_while_its_node_is_down() {
    let entries = json!([
        { "id": 1, "fault": "compact", "trigger": { "at": { "ms": 0 } }, "duration_ms": 900,
            "target": "n2", "seed": 1, "how": { "repeats": true } },
        { "id": 2, "fault": "kill", "trigger": { "at": { "ms": 50 } }, "duration_ms": 500,
            "target": "n2", "seed": 2 },
    ]);
    let schedule = Schedule { entries: serde_json::from_value(entries).unwrap() };
    let environment = cluster();
    classes(false).scope(Nemesis::play(&schedule, environment.environment(), pending())).await;
    let calls = calls(&environment);
    assert!(calls.starts_with("inject, evidence, kill, restart, heal, inject"), "{calls}");
}

#[tokio::test(start_paused = true)]
async fn a_repeating_fault_heals_between_its_turns_and_outlives_a_failed_one() {
    let entry = json!({ "id": 1, "fault": "compact", "trigger": { "at": { "ms": 0 } },
        "duration_ms": 300, "target": "n2", "seed": 1, "how": { "repeats": true } });
    let schedule = Schedule { entries: vec![serde_json::from_value(entry).unwrap()] };
    let environment = cluster();
    environment.fail("evidence", 1);

    let played =
        classes(false).scope(Nemesis::play(&schedule, environment.environment(), pending())).await;
    assert_eq!(calls(&environment), ["inject, evidence, heal"; 3].join(", "));
    assert!(played.receipts[0].effective, "{}", played.receipts[0].reason);

    let check = |loses_node| {
        let class = OwnClass::new("compact", None, loses_node, None, None);
        faults::Fault::check(class, &schedule.entries[0], 3, &Budget::majority(3)).is_ok()
    };
    assert_eq!(
        [false, true].map(check),
        [true, false],
        "only a class that loses no node may repeat"
    );
}

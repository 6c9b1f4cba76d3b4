//! Tests the disk faults against a fake environment that records all calls.

use crate::entries::{draw_entries, draw_rounds, plain_entry};
use faults::samples::FakeEnvironment;
use faults::{Budget, Entry, Nemesis, Receipt, Schedule, ScheduleSettings, Target, registry};
use serde_json::{Value, json};
use std::future::pending;
use std::time::Duration;

const CLASSES: [&str; 6] =
    ["power-loss", "disk-error", "disk-full", "disk-slow", "disk-hang", "bit-flip"];

fn entry(class: &str, target: Target) -> Entry {
    let how = match class {
        "power-loss" => json!({ "slow_ms": 100, "torn": "sectors" }),
        "disk-full" => json!({ "restart": true }),
        "disk-slow" => json!({ "ms": 200 }),
        _ => Value::Null,
    };
    Entry { how, ..plain_entry(class, target, 100, 500) }
}

async fn play(stage: &FakeEnvironment, entry: Entry) -> Receipt {
    let schedule = Schedule { entries: vec![entry] };
    let mut played = Nemesis::play(&schedule, stage.environment(), pending()).await;
    assert_eq!(played.unhealed, [], "{}", stage.log_text());
    played.receipts.remove(0)
}

/// Returns the logged environment calls and nemesis events, omitting timestamps and network calls.
fn asked(stage: &FakeEnvironment) -> Vec<String> {
    let text = stage.log_text();
    let lines = text.lines().map(|line| line[6..].to_owned());
    lines.filter(|line| !line.starts_with("hold")).collect()
}

#[tokio::test(start_paused = true)]
async fn each_class_does_what_it_says_and_undoes_it() {
    // The seed of each disk is that of the entry, 1, XORed with the number of its node.
    let power_loss = "start power-loss 1|tell n1 Slow { ms: 100 }|tell n2 Slow { ms: 100 }|tell n1 Hang|tell n2 Hang|\
         kill n1|kill n2|tell n1 Lose { torn: Sectors, seed: 0 }|tell n2 Lose { torn: Sectors, seed: 3 }|\
         tell n1 Heal|tell n2 Heal|restart n1|restart n2|end power-loss 1";
    for (class, golden) in [
        ("power-loss", power_loss),
        (
            "disk-error",
            "start disk-error 1|tell n1 FailSync|tell n2 FailSync|tell n1 Heal|tell n2 Heal|\
             kill n1|kill n2|tell n1 Evict|tell n2 Evict|restart n1|restart n2|end disk-error 1",
        ),
        (
            "disk-full",
            "start disk-full 1|tell n1 Fill|tell n2 Fill|kill n1|kill n2|tell n1 Heal|tell n2 Heal|\
             restart n1|restart n2|end disk-full 1",
        ),
        (
            "disk-slow",
            "start disk-slow 1|tell n1 Slow { ms: 200 }|tell n2 Slow { ms: 200 }|\
             tell n1 Heal|tell n2 Heal|end disk-slow 1",
        ),
        (
            "disk-hang",
            "start disk-hang 1|tell n1 Hang|tell n2 Hang|tell n1 Heal|tell n2 Heal|end disk-hang 1",
        ),
        (
            "bit-flip",
            "start bit-flip 1|kill n1|flip n1|restart n1|kill n2|flip n2|restart n2|kill n1|kill n2|\
             flip back n1|flip back n2|restart n1|restart n2|end bit-flip 1",
        ),
    ] {
        let stage = FakeEnvironment::new(2);
        let receipt = play(&stage, entry(class, Target::All)).await;
        assert_eq!(asked(&stage).join("|"), golden);
        assert!(receipt.effective, "{class}: {}", receipt.reason);
    }
}

#[tokio::test(start_paused = true)]
async fn what_came_to_nothing_does_not_count() {
    for class in CLASSES {
        let stage = FakeEnvironment::new(3);
        stage.seen.lock().idle_disks = true;
        let receipt = play(&stage, entry(class, Target::One)).await;
        assert!(!receipt.effective && receipt.healed.is_some(), "{class}: {}", receipt.reason);
    }
}

#[tokio::test(start_paused = true)]
async fn a_disk_that_refuses_is_healed_all_the_same() {
    for class in CLASSES {
        let verb = if class == "bit-flip" { "kill" } else { "tell" };
        let stage = FakeEnvironment::new(3);
        stage.fail(verb, 1);
        let receipt = play(&stage, entry(class, Target::One)).await;
        assert!(!receipt.effective && receipt.healed.is_some(), "{class}: {}", receipt.reason);
        assert!(receipt.reason.starts_with("could not be injected"), "{class}: {}", receipt.reason);
        assert!(stage.seen.lock().down.is_empty(), "{class}");
    }
}

#[test]
fn what_is_drawn_can_be_checked() {
    for nodes in [1, 2, 3, 5] {
        for seed in 0..8 {
            // With one or two nodes, the budget allows no damaged files, so `bit-flip` cannot be drawn.
            let classes: Vec<&str> =
                CLASSES.into_iter().filter(|class| nodes > 2 || *class != "bit-flip").collect();
            let settings = ScheduleSettings::new(&classes, nodes, Duration::from_secs(60), seed);
            for entry in draw_entries(&settings) {
                let fault = registry::by_name(&entry.fault).unwrap();
                let checked = fault.check(&entry, nodes, &settings.budget);
                assert_eq!(checked, Ok(()), "{entry:?}");
            }
        }
    }
}

/// About half of the faults fill all disks at once, and most of those kill the nodes before freeing space. Even with
/// many classes, at least one fault keeps a disk full for long enough.
#[test]
fn full_disks_are_full_together_and_for_long_enough() {
    let full = |seed: u64| {
        let settings = ScheduleSettings::new(&["disk-full"], 5, Duration::from_secs(120), seed);
        // A burst prefers single nodes.
        let rounds = draw_rounds(&settings).into_iter().filter(|round| round.name != "burst");
        rounds
            .flat_map(|round| round.schedule.entries)
            .filter(|entry| entry.fault == "disk-full")
            .collect::<Vec<Entry>>()
    };
    let mut drawn = 0;
    let mut all = 0;
    let mut crash = 0;
    for seed in 0..20 {
        for entry in full(seed) {
            drawn += 1;
            all += i32::from(entry.target == Target::All);
            crash += i32::from(entry.target == Target::All && entry.how["restart"] == true);
        }
    }
    assert!(drawn > 20 && all > drawn * 2 / 5 && crash > all / 2, "{drawn} {all} {crash}");
    let every: Vec<&str> = registry::all().iter().map(|fault| fault.name()).collect();
    let least = Duration::from_millis(2500);
    for seed in 0..3 {
        let mut entries =
            draw_entries(&ScheduleSettings::new(&every, 5, Duration::from_secs(300), seed));
        entries.retain(|entry| entry.fault == "disk-full");
        assert!(entries.iter().any(|entry| entry.duration >= least), "seed {seed}: {entries:?}");
    }
}

#[test]
fn what_somebody_wrote_wrongly_is_refused() {
    let budget = Budget { down: 2, crash: 3, damaged: 1, ..Budget::default() };
    let refused = |class: &str, target: Target, how: Value| {
        let entry = Entry { how, ..entry(class, target) };
        registry::by_name(class).unwrap().check(&entry, 5, &budget).unwrap_err()
    };

    let torn = json!({ "slow_ms": 100, "torn": "nothing" });
    assert_eq!(
        refused("power-loss", Target::All, torn.clone()),
        "5 of 5 nodes would crash at once, at most 3 may"
    );
    assert!(refused("power-loss", Target::One, json!({ "slow": 1 })).contains("slow_ms"));
    assert!(
        refused("power-loss", Target::One, json!({ "slow_ms": 1, "torn": "x" })).contains("`x`")
    );
    assert!(
        refused("power-loss", Target::One, json!({ "slow_ms": 5000, "torn": "nothing" }))
            .contains("5000")
    );
    assert!(refused("disk-slow", Target::One, json!({ "ms": 0 })).contains("not 0"));
    assert!(refused("disk-slow", Target::One, json!({ "ms": 1, "mss": 1 })).contains("mss"));
    assert!(refused("disk-full", Target::One, Value::Null).contains("`how` of a disk-full"));
    assert!(refused("disk-full", Target::All, json!({ "restart": false })).contains("at most 3"));
    assert!(refused("disk-error", Target::One, json!({ "syncs": "some" })).contains("`some`"));
    assert!(refused("disk-hang", Target::One, json!({ "only": "some" })).contains("`some`"));
    assert_eq!(refused("bit-flip", Target::One, json!({})), "a bit-flip takes no `how`");
    assert!(refused("bit-flip", Target::Minority, Value::Null).contains("at most 1 may"));
}

#[tokio::test(start_paused = true)]
async fn the_receipt_of_a_power_loss_names_what_the_network_cannot_do() {
    let receipt = play(&FakeEnvironment::new(1), entry("power-loss", Target::One)).await;
    assert_eq!(receipt.evidence["not_simulated"][4], "new-boot-id");
    assert!(receipt.reason.contains("; not simulated: silence, half-open peers"), "{receipt:?}");
}

#[tokio::test(start_paused = true)]
async fn a_power_loss_waits_for_its_crash_point_but_not_for_ever() {
    for (is_idle, wait_ms) in [(false, 0..100), (true, 900..1000)] {
        let stage = FakeEnvironment::new(1);
        stage.seen.lock().idle_disks = is_idle;
        let how = json!({ "slow_ms": 400, "torn": "nothing", "after_rename_ms": 900 });
        let receipt = play(&stage, Entry { how, ..entry("power-loss", Target::One) }).await;
        assert!(asked(&stage)[2].starts_with("tell n1 HangAfterRename"), "{}", stage.log_text());
        let waited = (receipt.in_effect.unwrap().0 - receipt.injected.0) / 1_000_000;
        assert_eq!(
            receipt.evidence["crash_points"] == json!(["n1"]),
            !is_idle,
            "an idle disk never reaches its crash point"
        );
        assert!(wait_ms.contains(&waited), "{waited} ms");
    }
}

#[tokio::test(start_paused = true)]
async fn a_disk_error_can_fail_every_sync_or_that_of_a_new_file() {
    for (syncs, command) in [("every", "FailEverySync"), ("new-file", "FailNewFileSync")] {
        let stage = FakeEnvironment::new(1);
        let how = json!({ "syncs": syncs });
        play(&stage, Entry { how, ..entry("disk-error", Target::One) }).await;
        assert_eq!(asked(&stage)[1], format!("tell n1 {command}"));
    }
}

#[tokio::test(start_paused = true)]
async fn the_pages_of_a_failed_sync_can_stay_cached_across_the_restart() {
    let stage = FakeEnvironment::new(1);
    let how = json!({ "stays_cached": true });
    play(&stage, Entry { how, ..entry("disk-error", Target::One) }).await;
    assert_eq!(asked(&stage)[2..5], ["tell n1 Heal", "kill n1", "restart n1"]);
}

//! Tests what must hold for every fault class. A class is covered as soon as it is registered.

use crate::entries::draw_entries;
use crate::processes::FakeProcesses;
use faults::{Entry, Fault, Nemesis, Schedule, ScheduleSettings, registry};
use serde_json::json;
use std::future::pending;
use std::time::Duration;

/// Draws the entries of a run that has only this class.
fn drawn(fault: &dyn Fault, nodes: usize, seed: u64) -> (ScheduleSettings, Vec<Entry>) {
    let settings = ScheduleSettings::new(&[fault.name()], nodes, Duration::from_secs(60), seed);
    let drawn = draw_entries(&settings);
    assert!(!drawn.is_empty(), "{}", fault.name());
    (settings, drawn)
}

#[test]
fn every_class_has_its_own_name_and_is_described() {
    let page = std::fs::read_to_string(concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../docs/reference/faults.md"
    ))
    .unwrap();
    for fault in registry::all() {
        let name = fault.name();
        let about = fault.class().about;
        let step = fault.class().reproduction_step;
        assert_eq!(
            registry::all().iter().filter(|other| other.name() == name).count(),
            1,
            "{name}"
        );
        assert!(about.len() > 40 && !about.ends_with('.'), "{name}: {about}");
        assert!(step.contains("NODES") || step.contains("LINKS"), "{name}: {step}");
        assert!(
            page.contains(&format!("\n| `{name}` |")),
            "add a row for `{name}` to docs/reference/faults.md"
        );
    }
}

#[test]
fn every_class_accepts_what_it_draws_and_refuses_an_unknown_option() {
    for fault in registry::all() {
        for (nodes, seed) in (3..=7).cycle().zip(0..5) {
            let (ScheduleSettings { budget, .. }, drawn) = drawn(*fault, nodes, seed);
            for mut entry in drawn {
                assert_eq!(fault.check(&entry, nodes, &budget), Ok(()), "{entry:?}");
                entry.how["unknown"] = json!(1);
                assert!(fault.check(&entry, nodes, &budget).is_err(), "{entry:?}");
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn every_class_is_injected_and_leaves_nothing_behind() {
    for fault in registry::all() {
        let mut was_injected = false;
        for entry in drawn(*fault, 5, 1).1 {
            let environment = FakeProcesses::new(5, true);
            // A crash loop may try to kill a node before its restart is complete.
            environment.stage.seen.lock().refuses_second_kill = true;
            let alone = Schedule { entries: vec![Entry { same_as: None, ..entry }] };
            let played = Nemesis::play(&alone, environment.environment(), pending()).await;
            assert_eq!(played.unhealed, [], "{alone:?}");
            was_injected |= played.receipts[0].in_effect.is_some();
            let state = environment.stage.seen.lock();
            assert!(state.down.is_empty() && state.out.is_empty(), "{alone:?}");
            assert!(
                state.most_down == 0 || fault.class().takes_down,
                "{} takes nodes down",
                fault.name()
            );
        }
        // The fake network carries no packets, so these classes must fail cleanly.
        assert_eq!(was_injected, !fault.class().needs_packets, "{}", fault.name());
    }
}

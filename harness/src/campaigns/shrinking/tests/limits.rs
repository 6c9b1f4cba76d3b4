//! Tests what the search does about a failure that is hard to repeat, and what it says about the faults.

use super::{SimulatedBug, start};
use crate::campaigns::shrinking::publish::longer_runs;
use crate::campaigns::shrinking::search::shrink;
use crate::campaigns::shrinking::steps::side_effects;
use records::causes::MeasuredCause;
use serde_json::json;
use std::time::Duration;

#[test]
fn the_result_is_never_longer_than_the_original() {
    let original_time = Duration::from_secs(15);
    let mut confirmed_by_longer_runs = 0;
    for seed in 0..50 {
        // At 10 % a second, a run of 15 s fails in 7 of 10 cases, which is too few for a confirmation.
        let shrunk = SimulatedBug { original_time, ..SimulatedBug::new(seed, 10) }.shrunk();
        let offered = &shrunk.offered().candidate;
        assert!(offered.time <= original_time, "seed {seed}: {:?}", offered.time);

        if let Some(text) = longer_runs(&shrunk) {
            confirmed_by_longer_runs += 1;
            assert!(text.starts_with("with `--time "), "{text}");
            assert!(shrunk.confirmation.is_reliable(), "seed {seed}: so the cause is measured");
            assert_eq!(offered.faults, shrunk.confirmation.candidate.faults, "seed {seed}");
        }
    }
    assert!(confirmed_by_longer_runs > 0);
}

#[test]
fn the_search_ends_unfinished_only_when_half_of_its_budget_is_spent() {
    // The search finds the bug in its longest runs, but a confirmation of 60 s has a chance of only 1 % a run.
    let starts = [start(&["kill", "pause"])];
    for seed in 0..20 {
        let mut bug = SimulatedBug { budget: 6_000, earliest: 60, ..SimulatedBug::new(seed, 1) };
        bug.longest_confirmation = Duration::from_secs(60);
        let Some(shrunk) = shrink(&starts, &mut bug).unwrap() else { continue };
        assert!(shrunk.is_complete() || bug.spent >= 3_000, "seed {seed}: {} s", bug.spent);
    }
}

#[test]
fn the_rest_of_the_budget_goes_to_other_starts() {
    // The first start fails in half of its runs, and too late for the search to reduce it. The second always fails.
    let starts = [start(&["kill", "pause", "slow"]), start(&["pause", "kill"])];
    let complete = |budget| {
        let is_complete = |seed: &u64| {
            let mut bug = SimulatedBug::new(*seed, 100);
            bug.budget = budget;
            bug.earliest = 40;
            bug.percent_of_slow_runs = Some(50);
            shrink(&starts, &mut bug).unwrap().unwrap().is_complete()
        };
        (0..30).filter(is_complete).count()
    };

    assert!(complete(0) < 30, "one attempt may end at the unreliable start");
    assert_eq!(complete(100_000), 30, "with enough budget, every seed reaches the reliable start");
}

#[test]
fn the_cause_says_that_a_pause_also_cuts_its_node_off() {
    let mut candidate = start(&["pause"]);
    candidate.faults[0].how = json!({"alone_percent": 0});
    assert!(side_effects(&candidate).is_empty(), "this pause cuts no link");

    candidate.faults[0].how = json!({"alone_percent": 35});
    let classes = vec!["pause".to_owned()];
    let side_effects = side_effects(&candidate);
    let cause =
        MeasuredCause { needs: classes.clone(), classes, side_effects, ..Default::default() };
    let text = cause.to_string();
    assert!(
        text.ends_with("without pause; the pause also cuts its nodes off from their peers"),
        "{text}"
    );
}

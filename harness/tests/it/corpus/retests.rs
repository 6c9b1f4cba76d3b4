//! `harness retest` and replays of stored runs. They start real processes, so only outcomes without chance are compared.

use super::{assert_expected, corpus, items, repository, row, select, unpack};
use crate::command::Place;
use crate::skip::{has_disks, has_namespaces};
use serde_json::json;
use std::fs;

const FAILURE: &str = "id status before now needed_passes crash_states/before";

/// Returns a place with the system `flawed`.
fn with_flawed_store() -> Place {
    let place = Place::new();
    place.copy_examples("flawed", &["tiny_client.py"]);
    for name in ["flawed/system.toml", "flawed/server.py"] {
        place.file(name, fs::read(corpus().join(name)).unwrap());
    }
    place
}

fn retest(place: &Place, archive: &str) -> String {
    unpack(place, archive);
    // The sample with a journal has no page.
    let target =
        if archive == "retested" { "retested/series-20270105T201932-351.jsonl" } else { archive };
    let left = place.harness(&format!("retest {target} --count 1 --jobs 1 --json"));
    let answer = left.json();

    let mut rows = row(&format!("retest {archive}: exit {}", left.code), &answer, "format replays");
    for failure in items(&answer["failures"]) {
        rows += &row("  failure", failure, FAILURE);
    }
    rows
}

/// The server never starts, so every count comes from the stored files.
#[test]
fn stored_trials_say_how_often_the_old_code_failed() {
    if !has_namespaces() {
        return;
    }
    let place = with_flawed_store();
    place.file("flawed/server.py", "raise SystemExit(1)");

    let archives = ["series", "retested", "runs/shrunk", "runs/0.6.0-rate"];
    assert_expected("retests", &archives.map(|archive| retest(&place, archive)).concat());
}

#[test]
fn a_stored_crash_state_says_how_often_the_old_server_ended() {
    if !has_namespaces() || !has_disks() {
        return;
    }
    let place = Place::new();
    let system = fs::read(repository().join("examples/crash-points/store.toml")).unwrap();
    place.file("examples/crash-points/store.toml", system);
    place.file("examples/crash-points/server.py", "raise SystemExit(1)");
    place.copy_examples("examples/systems", &["tiny_client.py"]);

    assert_expected("retest-of-crash-state", &retest(&place, "runs/crash-state"));
}

#[test]
fn a_replay_begins_at_the_first_stored_rate_and_meets_the_stored_crash() {
    if !has_namespaces() {
        return;
    }
    let place = with_flawed_store();
    unpack(&place, "runs/written-rates");

    let left = place.harness("run --replay runs/written-rates --fail-fast --json");
    assert_eq!(select(&left.json(), "failures/*/id"), json!(["crash-ae3a24"]), "{left:?}");
    // The stored plan has a rate of 20, but the first period of its `rates.json` has 80.
    assert_eq!(place.latest("plan.json")["rate_per_second"], 80);
}

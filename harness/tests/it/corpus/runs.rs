//! `harness check` on every stored run. The fields are those of docs/reference/verdict.schema.json.

use super::{assert_expected, items, names, repository, row, sentences, unpack, unpack_runs};
use crate::command::Place;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fs;

const DOCUMENT: &str = "format verdict provisional seconds/run seconds/work harness/starved counts";
const COVERAGE: &str = "faults ok_during_faults ok_after_heal leader_changes reads_across_leader_change \
    log_truncations snapshots_installed elections_without_winner marks/ack-on-append";
const FAILURE: &str = "id signature/kind signature/crash/error signature/crash/place gravity verdict check \
    violation may_belong_to has_all_resting_keys outputs/*/signal outputs/*/pattern";
const WINDOW: &str = "seen_right time suspects faults_before faults_in_window \
    recurrences/*/time recurrences/*/faults_in_window";
const CHECK: &str = "name verdict doubts/*/id reason nodes untested_kinds unknown keys keys_valid promise levels/*/verdict \
    strongest_level advised_level weakest_violated/level staleness lost_writes delivered redelivered lost repeated \
    unexpected excused undrained failure_evidence/*/first_wrong/operation last_strike classes \
    moments/seen moments/struck durability all_synced failovers failover_ms leaders_observed \
    mixed_versions_seconds by_fault restarts leads/*/code seconds limit_seconds period_seconds \
    failover_seen concurrency_max reads_across_leader_change cas_success_rate unsupported \
    position messages rules proofs/*/rule proofs/*/node suspicions/*/rule compared at_revision wrong \
    not_taken started read undecided assertions drivers checks groups handovers later_elections equal_digests \
    answers highest contradictions files";
const VIOLATION: &str =
    "key exact operations/*/operation cycle/*/why explanation/culprit explanation/contradicted";
const SENTENCES: &str = "failures/*/title failures/*/headline checks/*/message checks/*/warnings checks/*/hints \
    checks/*/doubts/*/remedy \
    checks/*/origin/fault checks/*/leads/*/text checks/*/findings checks/0/violations/0/explanation/reasons";
/// The later violations of a check mostly repeat the first ones.
const VIOLATIONS_SHOWN: usize = 3;

fn codes(document: &Value) -> String {
    let mut rows = row("  document", document, DOCUMENT);
    rows += &row("  coverage", &document["coverage"], COVERAGE);
    for failure in items(&document["failures"]) {
        rows += &row("  failure", failure, FAILURE);
        rows += &row("    window", failure, WINDOW);
    }

    for check in items(&document["checks"]) {
        rows += &row("  check", check, CHECK);
        for violation in items(&check["violations"]).iter().take(VIOLATIONS_SHOWN) {
            rows += &row("    violation", violation, VIOLATION);
        }
    }
    rows
}

#[test]
fn stored_runs_keep_their_verdicts() {
    let place = Place::new();
    let mut commands = Vec::new();
    for name in unpack_runs(&place) {
        let model = if name == "own-model" { " --model examples/booking/model.py" } else { "" };
        commands.push(format!("check runs/{name}{model}"));
    }
    commands.extend(["check report/valid", "check report/invalid"].map(String::from));
    for (original, link) in [("examples", "examples"), ("harness/testdata/runs", "report")] {
        let link = place.directory.path().join(link);
        std::os::unix::fs::symlink(repository().join(original), link).unwrap();
    }

    let mut mismatches = BTreeSet::new();
    let mut all_codes = String::new();
    let mut all_sentences = String::new();
    for command in commands {
        let left = place.harness(&format!("{command} --json"));
        mismatches.extend(super::schema::mismatches(&left.json()));
        all_codes += &format!("{command}: exit {}\n{}\n", left.code, codes(&left.json()));
        all_sentences += &format!("{command}\n{}\n", sentences(&left.json(), SENTENCES));
    }
    assert!(mismatches.is_empty(), "the schema does not fit: {mismatches:#?}");
    assert_expected("runs", &all_codes);
    assert_expected("runs-sentences", &all_sentences);
}

/// Each trace becomes the output of the only crash of a stored run.
#[test]
fn real_traces_keep_their_ids() {
    let place = Place::new();
    let cluster = unpack(&place, "runs/crash-by-signal").join("cluster.jsonl");
    let observations = fs::read_to_string(&cluster).unwrap();
    let traces = repository().join("harness/verdict/testdata/traces");

    let mut rows = String::new();
    for name in names(&traces) {
        let trace = fs::read_to_string(traces.join(&name)).unwrap();
        let log = Vec::from_iter(trace.lines().filter(|line| !line.trim().is_empty()));
        let status = if name.contains("-signal") { "SIGSEGV" } else { "exit code 1" };
        let exit = format!(r#""status":"{status}","log":{}"#, json!(log));
        fs::write(&cluster, observations.replace(r#""status":"SIGSEGV""#, &exit)).unwrap();

        let document = place.harness("check runs/crash-by-signal --json").json();
        rows += &row(&name, &document, "failures/*/id failures/*/signature/crash/place");
    }
    assert_expected("traces", &rows);
}

//! Adds to a finished verdict what helps its reader: the circumstances of a failure, and advice that fits all results.
//!
//! Nothing here changes the verdict of a check.
//! `leads` looks for signs of a defect in a run that passed.

mod leads;

use super::causes::{advice, busy_machine};
use super::checks::coverage::{self, unreached};
use super::evidence::Evidence;
use super::evidence::facts::{Facts, Injection};
use super::explanation::{Origin, Window, add_fault_bars, add_shards, effects, scene};
use super::failures::{DistinctFailure, Recurrence};
use super::{Check, VerdictDocument};
use crate::verdicts::fact;
use history::Nanos;
use records::plan::built_in::{self, KnownBug};

/// For how long after its end a fault may cause a failure again, for example through a log that it has damaged.
const AFTERMATH_NANOS: u64 = 5_000_000_000;

pub(super) fn add(document: &mut VerdictDocument, evidence: &Evidence<'_>) {
    if let Some(plan) = evidence.plan {
        let is_stalled = coverage::stall(evidence, plan).is_some();
        advice::drop_useless_time(&mut document.checks, &evidence.facts, is_stalled);
        unreached::note(document, plan, evidence.further.moments.as_ref());
        busy_machine::advise(document, &evidence.facts, plan);
    }
    if let Some(shards) = evidence.further.shards.as_deref() {
        add_shards(&mut document.checks, shards);
    }
    name_known_bugs(&mut document.checks, evidence);
    add_windows(&mut document.checks, evidence);
    complete_origin(document, evidence);
    add_fault_bars(&mut document.checks, &evidence.facts);
    leads::add(document, evidence);
}

/// Adds to each failure its window, its suspects, and the classes of the faults that had begun before its first sign.
fn add_windows(checks: &mut [Check], evidence: &Evidence<'_>) {
    let facts = &evidence.facts;
    let effects = effects(facts.injections, facts.observations);
    for check in checks {
        let failures = check.failures();
        let windows = failures.iter().map(|failure| Window::of_failure(failure, check, facts));
        let mut windows = Vec::from_iter(windows).into_iter();
        let recurrences =
            failures.iter().map(|failure| recurrences(failure, check, facts, &effects));
        let mut recurrences = Vec::from_iter(recurrences).into_iter();
        check.annotate_failures(|failure| {
            let window = windows.next().flatten();
            if let Some(window) = &window {
                failure.time = Some(window.seen_wrong);
                failure.seen_right = window.seen_right;
                let suspects = window.suspects(&effects, facts.observations);
                failure.suspects = suspects.iter().map(|fault| fault.id).collect();
                // The turns of a rolling crash share an id.
                failure.suspects.dedup();
            }

            // Without a time, every fault may have come before the failure.
            let end = failure.time.unwrap_or(Nanos(u64::MAX));
            let earlier = effects.iter().filter(|fault| fault.began <= end);
            failure.faults_before.extend(earlier.map(|fault| fault.fault.clone()));
            failure.faults_in_window = Some(match window {
                Some(window) => window.classes(&effects),
                None => failure.faults_before.clone(),
            });

            failure.recurrences = recurrences.next().unwrap_or_default();
            failure.drop_alike_recurrences();
        });
    }
}

/// Returns the recurrences of a failure that have a window, each with the classes in and shortly before that window.
fn recurrences(
    failure: &DistinctFailure,
    check: &Check,
    facts: &Facts<'_>,
    effects: &[Injection],
) -> Vec<Recurrence> {
    let mut occurrence = failure.clone();
    let with_classes = |again: &Recurrence| {
        occurrence.time = Some(again.time?);
        occurrence.seen_right = again.seen_right;
        occurrence.violation = again.violation;
        let window = Window::of_failure(&occurrence, check, facts)?;

        let beginning = window.seen_right.unwrap_or(window.seen_wrong);
        let since = Nanos(beginning.0.saturating_sub(AFTERMATH_NANOS));
        let recent = effects.iter().filter(|fault| fault.overlaps(since, beginning));
        let mut faults_in_window = window.classes(effects);
        faults_in_window.extend(recent.map(|fault| fault.fault.clone()));
        Some(Recurrence { faults_in_window, ..again.clone() })
    };
    failure.recurrences.iter().filter_map(with_classes).collect()
}

/// Adds the known bugs of the tested version to the messages of the checks that they explain.
fn name_known_bugs(checks: &mut [Check], evidence: &Evidence<'_>) {
    let facts = &evidence.facts;
    let Some(plan) = evidence.plan else { return };
    let (Some(system), Some(version)) = (built_in::find(plan.adapter()), &plan.version) else {
        return;
    };
    for bug in (system.known_bugs)(version) {
        match (bug, evidence.revisions) {
            (KnownBug::StaleReadAfterPause(bug), Some(revisions)) => {
                super::checks::revisions::name_known_bug(checks, revisions, facts.injections, &bug);
            }
            (KnownBug::EarlyLeaseExpiry(bug), _) if !facts.leader_changes().is_empty() => {
                super::name_lease_bug(checks, &bug);
            }
            _ => {}
        }
    }
}

/// Completes the [`Origin`] of the failure with its faults and the kinds of its nodes, and records the last strike.
///
/// Stops and returns `None` as soon as the records lack something.
fn complete_origin(document: &mut VerdictDocument, evidence: &Evidence<'_>) -> Option<()> {
    let Evidence { facts, receipts, plan, .. } = evidence;
    if facts.observations.is_empty() {
        return None;
    }
    let scene = scene(document, facts.injections, facts.observations)?;
    let gravest = super::failures::gravest_position(&document.checks)?;
    let failure = super::failures::failures_of(&document.checks).into_iter().next()?;
    let check = &mut document.checks[gravest];
    let mut origin = Origin::of(check);
    if let Some(violation) = check.violations.first_mut() {
        origin.name_deposed(violation);
    }
    if let Some(window) = Window::of_failure(&failure, check, facts) {
        origin.name_faults(check, window, scene.to, facts, receipts);
    }
    origin.name_kinds(plan.iter().flat_map(|plan| &plan.kinds).map(|planned| &planned.kind));
    origin.store(check);
    note_last_strike(check, scene.to, evidence)
}

/// Records the strike of the last fault before the failure: the moment in a node's work at which the fault was aimed.
/// Returns `None` if there was no strike.
fn note_last_strike(check: &mut Check, failed_at: Nanos, evidence: &Evidence<'_>) -> Option<()> {
    let Evidence { facts, receipts, .. } = evidence;
    let effects = effects(facts.injections, facts.observations);
    let last = effects.iter().rfind(|fault| fault.start <= failed_at)?;
    let receipt = receipts.iter().find(|receipt| receipt.id == last.id)?;
    let sentence = last.strike_sentence(receipt, failed_at, facts.observations)?;
    check.set(fact::LAST_STRIKE, receipt.strike());
    if check.violations.is_empty() {
        check.warnings.insert(0, format!("before that, {sentence}"));
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::verdicts::Verdict;
    use crate::verdicts::explanation::ShownChecks;
    use history::{Header, History, NodeId, Order};
    use serde_json::{from_value, json};

    #[test]
    fn each_occurrence_of_a_failure_has_its_own_window() {
        const SECOND: u64 = 1_000_000_000;
        let history = History::from_events(Header::new("kv"), Vec::new(), Order::Time).unwrap();
        let receipts = [(1, "kill", 10), (2, "pause", 100)].map(|(id, class, start)| {
            let receipt = json!({"id": id, "fault": class, "target": "one", "nodes": ["n2"], "injected": start * SECOND,
                "in_effect": start * SECOND, "healed": (start + 5) * SECOND, "evidence": {}, "effective": true, "reason": ""});
            from_value(receipt).unwrap()
        });
        let injections = &crate::verdicts::evidence::injection::injections(&receipts, &[]);
        let facts = Facts { injections, ..Facts::of(&history) };

        // Two crashes come during the kill, one just after it, one without a fault, and one during the pause.
        let mut checks = [Check::new("crashes", Verdict::Invalid, "n2 ended")];
        checks[0].set_failures([11, 13, 18, 60, 101].map(|second| DistinctFailure {
            time: Some(Nanos(second * SECOND)),
            seen_right: Some(Nanos((second - 1) * SECOND)),
            ..DistinctFailure::of_output(&["no entry".to_owned()])
        }));
        add_windows(&mut checks, &Evidence::of(facts));

        let failure = json!(checks[0].failures()[0]);
        assert_eq!(failure["faults_in_window"], json!(["kill"]));
        let later = json!([
            {"time": 60 * SECOND, "seen_right": 59 * SECOND, "faults_in_window": []},
            {"time": 101 * SECOND, "seen_right": 100 * SECOND, "faults_in_window": ["pause"]},
        ]);
        assert_eq!(failure["recurrences"], later);
    }

    #[test]
    fn the_last_strike_is_a_warning_only_in_the_document() {
        let history = History::from_events(Header::new("kv"), Vec::new(), Order::Time).unwrap();
        let strike =
            json!({"node": "n2", "moment": "connect", "in_restart": false, "waited_ms": 0});
        let receipt = json!({"id": 1, "fault": "kill", "target": "one", "nodes": ["n2"], "injected": 1, "in_effect": 1,
            "healed": 2, "evidence": {"strike": strike}, "effective": true, "reason": ""});
        let receipts = &[from_value(receipt).unwrap()];
        let exit = json!({"time": 9, "type": "exit", "node": "n2", "status": {"other": ""}, "cause": "unexplained"});
        let injections = &crate::verdicts::evidence::injection::injections(receipts, &[]);
        let observations = &[from_value(exit).unwrap()];
        let facts = Facts { injections, observations, ..Facts::of(&history) };
        let crashes = Check::new("crashes", Verdict::Invalid, "n2 ended").at_nodes(&[NodeId(2)]);

        let mut document = VerdictDocument::of("run", vec![crashes]);
        complete_origin(&mut document, &Evidence { receipts, ..Evidence::of(facts) });
        assert!(document.checks[0].warnings.concat().starts_with("before that, n2 was killed"));
        assert_eq!(
            ShownChecks::new(&document.checks).all_warnings().count(),
            0,
            "the summary does not show it as a warning"
        );
    }
}

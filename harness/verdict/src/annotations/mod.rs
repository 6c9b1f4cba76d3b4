//! Adds to a finished verdict what helps its reader: the circumstances of a failure, and advice that fits all results.
//!
//! Nothing here changes the verdict of a check.
//! `leads` looks for signs of a defect in a run that passed.

mod leads;

use super::causes::{advice, busy_machine};
use super::evidence::RunEvidence;
use super::explanation::{Origin, Window, add_fault_bars, add_shards, effects, scene};
use super::{Check, CheckName, Mark, Verdict, VerdictDocument};
use history::Nanos;
use records::plan::built_in::{self, KnownBug};

pub(super) fn add(document: &mut VerdictDocument, evidence: &RunEvidence<'_>) {
    if let Some(plan) = evidence.plan {
        advice::drop_useless_time(&mut document.checks, &evidence.facts);
        busy_machine::advise(document, &evidence.facts, plan);
        warn_of_missed_bug(document, plan.bug.as_deref());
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

/// Says how close a pass came to its seeded bug.
fn warn_of_missed_bug(document: &mut VerdictDocument, bug: Option<&str>) {
    let Some(bug) = bug.filter(|_| document.verdict == Verdict::Valid) else { return };
    let why = match document.coverage.marks.get(bug) {
        None | Some(Mark { reached: 0, triggered: 0 }) => "its code was not seen to run",
        Some(Mark { triggered: 0, .. }) => "its code ran, but never changed what a node did",
        Some(_) => "it changed what a node did, but no check saw harm",
    };
    for check in document.checks.iter_mut().filter(|check| check.is(CheckName::Coverage)) {
        let advice = "`--faults all --until-failure` keeps looking";
        check.warnings.push(format!("the bug {bug} was not caught: {why}; {advice}"));
    }
}

/// Adds to each finding its window, its suspects, and the classes of the faults that had begun before its first sign.
fn add_windows(checks: &mut [Check], evidence: &RunEvidence<'_>) {
    let facts = &evidence.facts;
    let effects = effects(facts.injections, facts.observations);
    for check in checks {
        let windows =
            check.findings.iter().map(|finding| Window::of_failure(finding, check, facts));
        let windows = Vec::from_iter(windows);
        for (finding, window) in check.findings.iter_mut().zip(windows) {
            if let Some(window) = &window {
                finding.time = Some(window.seen_wrong);
                finding.seen_right = window.seen_right;
                let suspects = window.suspects(&effects, facts.observations);
                finding.suspects = suspects.iter().map(|fault| fault.id).collect();
                // The turns of a rolling crash share an id.
                finding.suspects.dedup();
            }

            // The check of a crash state has named its faults: a simulated power loss, and perhaps a restart.
            let of_state = finding.is_of_crash_state().then(|| finding.faults_before.clone());
            // Without a time, every fault may have come before the failure.
            let end = finding.time.unwrap_or(Nanos(u64::MAX));
            let earlier = effects.iter().filter(|fault| fault.began <= end);
            finding.faults_before.extend(earlier.map(|fault| fault.fault.clone()));
            finding.faults_in_window = of_state
                .or(window.map(|window| window.classes(&effects)))
                .or_else(|| Some(finding.faults_before.clone()));
        }
        check.drop_alike_findings();
    }
}

/// Adds the known bugs of the tested version to the messages of the checks that they explain.
fn name_known_bugs(checks: &mut [Check], evidence: &RunEvidence<'_>) {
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
fn complete_origin(document: &mut VerdictDocument, evidence: &RunEvidence<'_>) -> Option<()> {
    let RunEvidence { facts, receipts, plan, .. } = evidence;
    // A history that is checked alone has no observations. Its origin must not claim that no fault was injected.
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
    let window = Window::of_failure(&failure, check, facts)?;
    origin.name_faults(check, window, scene.to, facts, receipts);
    origin.name_kinds(plan.iter().flat_map(|plan| &plan.kinds).map(|planned| &planned.kind));
    origin.store(check);
    note_last_strike(check, scene.to, evidence)
}

/// Records the strike of the last fault before the failure: the moment in a node's work at which the fault was aimed.
/// Returns `None` if there was no strike.
fn note_last_strike(check: &mut Check, failed_at: Nanos, evidence: &RunEvidence<'_>) -> Option<()> {
    let RunEvidence { facts, receipts, .. } = evidence;
    let effects = effects(facts.injections, facts.observations);
    let last = effects.iter().rfind(|fault| fault.start <= failed_at)?;
    let receipt = receipts.iter().find(|receipt| receipt.id == last.id)?;
    let sentence = last.strike_sentence(receipt, failed_at, facts.observations)?;
    check.details.last_strike = receipt.strike();
    if check.violations.is_empty() {
        check.warnings.insert(0, format!("before that, {sentence}"));
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Verdict;
    use crate::evidence::facts::Facts;
    use crate::explanation::ShownChecks;
    use crate::failures::Finding;
    use history::{Header, History, NodeId, Order};
    use serde_json::{from_value, json};

    #[test]
    fn each_occurrence_of_a_failure_has_its_own_window() {
        const SECOND: u64 = 1_000_000_000;
        let history = History::from_events(Header::new("kv"), Vec::new(), Order::Time).unwrap();
        // n2 is killed from 10 s to 15 s, and paused from 100 s to 105 s.
        let receipts = [(1, "kill", 10), (2, "pause", 100)].map(|(id, class, start)| {
            let receipt = json!({"id": id, "fault": class, "target": "one", "nodes": ["n2"], "injected": start * SECOND,
                "in_effect": start * SECOND, "healed": (start + 5) * SECOND, "evidence": {}, "effective": true, "reason": ""});
            from_value(receipt).unwrap()
        });
        let injections = &crate::evidence::injection::injections(&receipts, &[]);
        let facts = Facts { injections, ..Facts::of(&history) };

        // Two crashes come during the kill, one just after it, one without a fault, and one during the pause.
        let mut checks = [Check::new("crashes", Verdict::Invalid, "n2 ended")];
        checks[0].set_findings([11, 13, 18, 60, 101].map(|second| Finding {
            time: Some(Nanos(second * SECOND)),
            seen_right: Some(Nanos((second - 1) * SECOND)),
            ..Finding::of_output(&["no entry".to_owned()])
        }));
        add_windows(&mut checks, &RunEvidence::of(facts));

        let windows = checks[0].findings.iter().map(|finding| &finding.faults_in_window);
        assert_eq!(
            json!(Vec::from_iter(windows)),
            json!([["kill"], [], ["pause"]]),
            "one for each set of classes"
        );
    }

    #[test]
    fn the_last_strike_is_a_warning_only_in_the_document() {
        let history = History::from_events(Header::new("kv"), Vec::new(), Order::Time).unwrap();
        // A strike is a fault that is aimed at a moment in a node's work. Here n2 is killed at `connect`, and crashes
        // later by itself.
        let strike =
            json!({"node": "n2", "moment": "connect", "in_restart": false, "waited_ms": 0});
        let receipt = json!({"id": 1, "fault": "kill", "target": "one", "nodes": ["n2"], "injected": 1, "in_effect": 1,
            "healed": 2, "evidence": {"strike": strike}, "effective": true, "reason": ""});
        let receipts = &[from_value(receipt).unwrap()];
        let exit = json!({"time": 9, "type": "exit", "node": "n2", "status": {"other": ""}, "cause": "unexplained"});
        let injections = &crate::evidence::injection::injections(receipts, &[]);
        let observations = &[from_value(exit).unwrap()];
        let facts = Facts { injections, observations, ..Facts::of(&history) };
        let crashes = Check::new("crashes", Verdict::Invalid, "n2 ended").at_nodes(&[NodeId(2)]);

        let mut document = VerdictDocument::of("run", vec![crashes]);
        complete_origin(&mut document, &RunEvidence { receipts, ..RunEvidence::of(facts) });
        assert!(document.checks[0].warnings.concat().starts_with("before that, n2 was killed"));
        assert_eq!(
            ShownChecks::new(&document.checks).all_warnings().count(),
            0,
            "the summary does not show it as a warning"
        );
    }
}

//! Converts a `verdict.json` that an earlier release has stored. Only loaders call this module.
//!
//! Those releases said in sentences what is a code or a fact today. The phrases here are theirs, and never change.
//! Nothing here computes an id as they did: a failure whose id a run cannot get today keeps it as its `stored_id`.

use super::evidence::facts::Injection;
use super::explanation::{EXPLAINED, FAULT_BARS, FAULTS_LIMIT, Origin};
use super::failures::{
    DistinctFailure, FAILURES, FailureKind, Gravity, Signature, without_details,
};
use super::{Check, CheckName, Overlap, Reason, Verdict, VerdictDocument, fact, named_nodes};
use faults::{Link, PartitionShape};
use records::values::text::without_more;
use workloads::Rule;

/// Adds to a stored document what it may lack.
pub(crate) fn verdict(mut document: VerdictDocument) -> VerdictDocument {
    for check in &mut document.checks {
        if check.is(CheckName::Isolation) {
            check.message = with_plain_names(&check.message);
        }
        if check.verdict != Verdict::Valid && check.code().is_none() {
            check.set_reason(reason(check));
            mark_time_warnings(check);
        }
        mark_sanitizer(check);
        add_fault_bars(check);
        add_failures(check);
    }
    document.list_failures();
    document
}

/// Returns the id of a stored signature, unless a run gets the same signature today for the same failure.
///
/// Up to 0.8.0, a crash was hashed by other rules, and had no parts. 0.7.0 hashed the sentence of some checks.
pub fn stored_id(signature: &Signature) -> Option<String> {
    let is_outdated = match signature.kind {
        FailureKind::Crash => signature.crash().is_none(),
        FailureKind::Check(_) | FailureKind::Unknown(_) => signature.detail.contains(' '),
        _ => false,
    };
    is_outdated.then(|| signature.id())
}

/// Returns whether the failures of a converted document can be compared with those of today's runs. Before 0.7.0, a
/// verdict told failures apart only roughly.
pub(super) fn has_comparable_failures(document: &VerdictDocument) -> bool {
    document.checks.iter().any(|check| check.has(FAILURES))
        && document.failures.iter().all(|failure| failure.stored_id.is_none())
}

/// Infers the [`Reason`] of a check from its message and its first violation.
fn reason(check: &Check) -> Option<Reason> {
    use CheckName::{Coverage, Isolation, Linearizable, Power, Recovery, Replicas};
    let says = |phrase| check.message.contains(phrase);
    let first = check.violations.first();
    let has_cycle = first.is_some_and(|first| !first.cycle.is_empty());
    let is_disordered = says("incompatible-order") && !check.has(fact::LOST_WRITES);
    Some(match check.known_name()? {
        Linearizable if says("ended before its time") => Reason::Broken(Rule::LeaseEndedEarly),
        Linearizable if says("released twice") => Reason::Broken(Rule::ReleasedTwice),
        Linearizable if says("token") && says("become invalid") => {
            Reason::Broken(Rule::TokenRevived)
        }
        Linearizable if says("gave a wrong answer to") && first.is_none() => Reason::WrongAnswer,
        Linearizable => first?.order_reason()?,
        Isolation if has_cycle || is_disordered => Reason::Broken(Rule::DependencyCycle),
        Recovery if says("catch up") => Reason::NodeBehind,
        Recovery if says("replaced") => Reason::StuckChange,
        Replicas if says("but holds other") => Reason::DifferentStates,
        Coverage if says("the run ended before its final") => Reason::EndedEarly,
        Power if says("answers did not match their requests") => Reason::UnmatchedAnswers,
        _ => return None,
    })
}

/// Marks the warnings that only say that the run was short, unless some are marked.
fn mark_time_warnings(check: &mut Check) {
    if check.other_warnings().count() < check.warnings.len() {
        return;
    }
    for warning in std::mem::take(&mut check.warnings) {
        match warning.contains("`--time`") {
            true => check.warn_of_time(warning),
            false => check.warnings.push(warning),
        }
    }
}

fn mark_sanitizer(check: &mut Check) {
    let exits = check.get(fact::UNEXPLAINED).unwrap_or_default();
    if exits.first().is_some_and(|text| text.starts_with("a sanitizer found a defect")) {
        check.set(fact::SANITIZER, true);
    }
}

/// Gives the failures of a check their stored ids. Before 0.7.0, some checks listed their failures only as sentences.
fn add_failures(check: &mut Check) {
    use CheckName::{Assertions, Crashes, Programs, States};
    let mut failures = match (check.get(FAILURES), check.known_name()) {
        (Some(failures), _) => failures,
        (None, _) if check.verdict != Verdict::Invalid || check.code().is_some() => return,
        (None, Some(Assertions | Crashes | Programs | States)) => failures_in_sentences(check),
        (None, _) => return,
    };
    for failure in &mut failures {
        failure.stored_id = failure.stored_id.take().or_else(|| stored_id(&failure.signature));
    }
    check.set_failures(failures);
}

fn failures_in_sentences(check: &Check) -> Vec<DistinctFailure> {
    let of_sentence = |sentence: &str| {
        let (gravity, title) = match check.known_name() {
            Some(CheckName::Crashes | CheckName::States) => {
                (Gravity::Crash, without_details(sentence))
            }
            // Digits are a part of the name of an assertion or a program.
            _ => (Gravity::WrongAnswer, sentence.to_owned()),
        };
        let signature = Signature::new(FailureKind::from(check.name.clone()), &title);
        let stored_id = Some(signature.id());
        DistinctFailure { stored_id, ..DistinctFailure::new(signature, gravity, title) }
    };

    let first = check.get_str(fact::SYMPTOM).unwrap_or_else(|| without_more(&check.message));
    let later = check.get(fact::OTHER_FAILURES).or(check.get(fact::UNEXPLAINED));
    let mut failures = vec![of_sentence(first).proved_first_by(check)];
    failures
        .extend(later.iter().flatten().filter(|text| *text != first).map(|text| of_sentence(text)));
    failures
}

/// Makes the faults to draw from the overlaps of each violation, unless the check has them.
pub(crate) fn add_fault_bars(check: &mut Check) {
    if check.has(FAULT_BARS) || check.violations.iter().all(|violation| violation.faults.is_empty())
    {
        return;
    }
    let is_named = Origin::fault_filter(check);
    let mut bars = Vec::new();
    for (number, violation) in check.violations.iter().enumerate().take(EXPLAINED) {
        let shown = violation.faults.iter().filter(|fault| number > 0 || is_named(fault.start));
        let bar = |fault: &Overlap| (injection(fault).caption(), fault.start, fault.end);
        bars.push(Vec::from_iter(shown.take(FAULTS_LIMIT).map(bar)));
    }
    check.set(FAULT_BARS, bars);
}

/// Reads the values in a detail: `n2`, `one-way-in n2`, `n1 ┃ n2 n3` or `n1 ┃ n3 bridged by n2`.
pub(crate) fn injection(overlap: &Overlap) -> Injection {
    let Overlap { fault, detail, start, end } = overlap.clone();
    let first_word = detail.split(' ').next();
    let (sides, nodes, shape_name) = match detail.split_once(" bridged by ") {
        Some((bridged, bridge)) => (bridged, bridge, Some("bridge")),
        None if detail.contains('┃') => (&*detail, "", None),
        None => ("", &*detail, first_word),
    };

    let shape = PartitionShape::ALL.into_iter().find(|known| Some(known.name()) == shape_name);
    let nodes = named_nodes(nodes);
    let cut = links_between_sides(sides);
    let form = first_word.and_then(|name| serde_json::from_value(name.into()).ok());
    Injection { fault, nodes, cut, shape, form, detail, start, end, ..Injection::default() }
}

/// Returns the links from each side of a text such as `n1 ┃ n2 n3` to every other side.
fn links_between_sides(sides: &str) -> Vec<Link> {
    let all = named_nodes(sides);
    let mut cut = Vec::new();
    for side in sides.split('┃').map(named_nodes) {
        for to in all.iter().filter(|node| !side.contains(node)) {
            cut.extend(side.iter().map(|from| Link::new(*from, *to)));
        }
    }
    cut
}

/// Puts plain words before each bare name of an anomaly that ends a clause, as in `not serializable: G1a`.
fn with_plain_names(text: &str) -> String {
    let clause = |clause: &str| {
        let (before, name) = clause.split_at(clause.rfind(": ").map_or(0, |colon| colon + 2));
        format!("{before}{}", workloads::anomaly_in_words(name))
    };
    text.split("; ").map(clause).collect::<Vec<_>>().join("; ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::verdicts::failures::Reach;
    use crate::verdicts::trials::{SoughtFailure, TrialOutcome};

    fn loaded(check: Check) -> VerdictDocument {
        verdict(VerdictDocument::of("run", vec![check]))
    }

    fn crashes(failure: DistinctFailure) -> Check {
        let mut check = Check::of(CheckName::Crashes, Verdict::Invalid, "n1 ended");
        check.set_failures([failure]);
        check
    }

    #[test]
    fn no_run_passes_for_a_crash_whose_id_no_run_can_get() {
        let current = DistinctFailure::of_output(&["Shutting down".to_owned()]);
        let signature = Signature::new(FailureKind::Crash, "Shutting down ·");
        let without_parts = DistinctFailure::new(signature, Gravity::Crash, "a node crashed");
        let only_message = Check::of(CheckName::Crashes, Verdict::Invalid, "n1 ended: no entry");
        let passed = [CheckName::Crashes, CheckName::Coverage];
        let passed = passed.map(|name| Check::of(name, Verdict::Valid, ""));
        let calm_run = Reach::of(&VerdictDocument::of("run", passed.into()));

        for (check, outcome, release) in [
            (crashes(current), TrialOutcome::Passed, "0.9.0"),
            (crashes(without_parts), TrialOutcome::Untested, "0.8.0"),
            (only_message, TrialOutcome::Untested, "0.6.0"),
        ] {
            let document = loaded(check);
            let found = document.failures.clone();
            let sought = SoughtFailure::new(found[0].clone(), found);
            assert_eq!(sought.outcome(&calm_run, None), outcome, "{release}");
            assert_eq!(has_comparable_failures(&document), outcome == TrialOutcome::Passed);
        }
    }
}

//! Converts a `verdict.json` that an earlier release has stored. Only loaders call this module.
//!
//! Those releases said in sentences what is a code or a fact today. The phrases here are theirs, and never change.
//! Nothing here computes an id as they did. If today's runs cannot get an old id, it is kept as `stored_id`.

use super::evidence::facts::Injection;
use super::explanation::{EXPLAINED, FAULTS_LIMIT, Origin};
use super::failures::{FailureKind, Finding, Gravity, Signature, without_details};
use super::{Check, CheckName, Doubt, Overlap, Reason, Verdict, VerdictDocument, named_nodes};
use faults::{Link, PartitionShape};
use records::RunFolder;
use records::record::read_json;
use records::values::text::without_more;
use serde::Deserialize;
use serde_json::Value;
use workloads::Rule;

/// Returns the rate with which a run of 0.8.0 or 0.9.0 began, if it then lowered that rate. Its plan has the last rate.
pub fn first_rate(run: &RunFolder) -> Option<u32> {
    if let Some(file) = read_json::<Value>(&run.root().join("rates.json"), "rates", 1).present() {
        let [first, _, ..] = &file["periods"].as_array()?[..] else { return None };
        return u32::deserialize(&first["rate_per_second"]).ok();
    }

    // 0.8.0 recorded it only in a warning.
    let document = super::judging::read_verdict(run)?;
    let mut warnings = document.checks.iter().flat_map(|check| &check.warnings);
    warnings.find_map(|warning| records::migrate::first_rate(warning))
}

/// Lists the failures of a stored document again, because its checks may have been converted.
pub fn verdict(mut document: VerdictDocument) -> VerdictDocument {
    document.failures = super::failures::failures_of(&document.checks);
    document
}

/// Gives a stored check the findings or the doubt that its `stored` verdict stands for, unless it has them.
pub(super) fn check(check: &mut Check, stored: Verdict) {
    if check.is(CheckName::Isolation) {
        check.message = with_plain_names(&check.message);
    }
    // Earlier releases kept the failures of a check after they had lowered its verdict.
    check.findings.retain(|finding| finding.verdict <= stored);
    let is_bare = stored != Verdict::Valid && check.doubts.is_empty();
    if is_bare && check.code().is_none() {
        check.set_reason(reason(check));
    }
    if is_bare && stored != Verdict::Invalid {
        check.doubts.push(Doubt::suspicious(&check.message, ""));
    }

    if stored == Verdict::Invalid && check.findings.is_empty() {
        check.set_findings(implied_findings(check));
    } else {
        check.set_findings(check.findings.clone());
    }
    for finding in &mut check.findings {
        finding.stored_id = finding.stored_id.take().or_else(|| stored_id(&finding.signature));
    }
    check.complete_findings();

    let first_exit = check.details.unexplained.first();
    check.details.sanitizer |=
        first_exit.is_some_and(|text| text.starts_with("a sanitizer found a defect"));
    add_fault_bars(check);
}

/// Splits a stored failure into its occurrences. Up to 0.9.0, a recurrence had only the fields of its window.
pub fn occurrences(mut failure: Value) -> Vec<Value> {
    let later = failure.as_object_mut().and_then(|fields| fields.remove("recurrences"));
    let mut all = vec![failure.clone()];
    for again in later.iter().flat_map(Value::as_array).flatten() {
        if again.get("signature").is_some() {
            all.push(again.clone());
            continue;
        }
        for field in ["time", "seen_right", "violation", "faults_in_window"] {
            failure[field] = again[field].clone();
        }
        all.push(failure.clone());
    }
    all
}

/// Returns the id of a stored signature, unless a run gets the same signature today for the same failure.
///
/// Up to 0.8.0, a crash had no parts, and 0.9.0 hashed more of them than its trace. 0.7.0 hashed the sentence of some checks.
pub fn stored_id(signature: &Signature) -> Option<String> {
    let is_outdated = match signature.kind {
        FailureKind::Crash => {
            signature.crash().is_none_or(|parts| parts.detail() != signature.detail)
        }
        FailureKind::Check(_) | FailureKind::Unknown(_) => signature.detail.contains(' '),
        _ => false,
    };
    is_outdated.then(|| signature.id())
}

/// Returns whether the failures of a converted document can be compared with those of today's runs. Before failures
/// had windows, a verdict told them apart only roughly.
pub(super) fn has_comparable_failures(document: &VerdictDocument) -> bool {
    let is_told =
        |failure: &Finding| failure.stored_id.is_none() && failure.faults_in_window.is_some();
    !document.failures.is_empty() && document.failures.iter().all(is_told)
}

/// Infers the [`Reason`] of a check from its message and its first violation.
fn reason(check: &Check) -> Option<Reason> {
    use CheckName::{Coverage, Isolation, Linearizable, Power, Recovery, Replicas};
    let says = |phrase| check.message.contains(phrase);
    let first = check.violations.first();
    let has_cycle = first.is_some_and(|first| !first.cycle.is_empty());
    let is_disordered = says("incompatible-order") && check.details.lost_writes == 0;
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

/// Returns the findings of an invalid check that has recorded only codes or, before 0.7.0, sentences.
fn implied_findings(check: &Check) -> Vec<Finding> {
    use CheckName::{Assertions, Crashes, Programs, Recovery, States};
    let later: Option<Vec<String>> =
        check.figures.get("other_failures").and_then(|it| Vec::deserialize(it).ok());
    let of_sentence = |sentence: &str| {
        let (gravity, title) = match check.known_name() {
            Some(Crashes | States) => (Gravity::Crash, without_details(sentence)),
            // Digits are a part of the name of an assertion or a program.
            _ => (Gravity::WrongAnswer, sentence.to_owned()),
        };
        let signature = Signature::new(FailureKind::from(check.name.clone()), &title);
        Finding { stored_id: Some(signature.id()), ..Finding::new(signature, gravity, title) }
    };
    let of_code = |code: &str| match Reason::from_code(code) {
        Some(reason) => Finding::of_reason(reason),
        None if check.is(Recovery) => Finding::of_reason(Reason::NotServed),
        None => Finding::of_check(check, code, code),
    };

    let (first, later, convert): (_, _, &dyn Fn(&str) -> Finding) =
        match (check.code(), check.known_name()) {
            (None, Some(Assertions | Crashes | Programs | States)) => {
                let symptom = check.figures.get("symptom").and_then(Value::as_str);
                let first = symptom.unwrap_or_else(|| without_more(&check.message));
                (first, later.unwrap_or_else(|| check.details.unexplained.clone()), &of_sentence)
            }
            (None, name) if name != Some(Recovery) => return vec![Finding::of_whole_check(check)],
            (code, _) => (code.unwrap_or_default(), later.unwrap_or_default(), &of_code),
        };
    let later = later.iter().filter(|text| *text != first).map(|text| convert(text));
    [convert(first).proved_first_by(check)].into_iter().chain(later).collect()
}

/// Makes the faults to draw from the overlaps of each violation, unless the check has them.
pub fn add_fault_bars(check: &mut Check) {
    if !check.details.fault_bars.is_empty()
        || check.violations.iter().all(|violation| violation.faults.is_empty())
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
    check.details.fault_bars = bars;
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
    use crate::failures::Reach;
    use crate::trials::{SoughtFailure, TrialOutcome};
    use serde_json::json;

    fn loaded(check: Value) -> VerdictDocument {
        verdict(VerdictDocument::of("run", vec![serde_json::from_value(check).unwrap()]))
    }

    fn crashes(failure: Finding) -> Value {
        let mut check = Check::of(CheckName::Crashes, Verdict::Invalid, "n1 ended");
        check.set_findings([Finding { faults_in_window: Some([].into()), ..failure }]);
        json!(check)
    }

    #[test]
    fn an_old_crash_without_a_comparable_id_stays_untested() {
        // A crash as three releases stored it. Today's runs can get only the id of the first: 0.8.0 stored the
        // signature as one text, without its parts, and 0.6.0 only a message.
        let current = Finding::of_output(&["Shutting down".to_owned()]);
        let signature = Signature::new(FailureKind::Crash, "Shutting down ·");
        let without_parts = Finding::new(signature, Gravity::Crash, "a node crashed");
        let only_message =
            json!({"name": "crashes", "verdict": "invalid", "message": "n1 ended: no entry"});

        let passed = [CheckName::Crashes, CheckName::Coverage];
        let passed = passed.map(|name| Check::of(name, Verdict::Valid, ""));
        let calm_run = Reach::of(&VerdictDocument::of("run", passed.into()));

        // Without a comparable id, a run could have the same crash under another id, so it never counts as a pass.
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

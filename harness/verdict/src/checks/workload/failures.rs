//! Turns the violations of a workload into distinct failures.
//!
//! A symptom that another failure explains is not listed. `folding` finds these symptoms.

use crate::evidence::facts::completed;
use crate::explanation::{AnswerKind, WrongAnswer};
use crate::failures::{FailureKind, Finding, Gravity, Signature};
use crate::{Check, Reason, Violation};
use checker::CheckResult;
use history::{History, Operation};
use records::values::text::label;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use workloads::api::Difference;
use workloads::{AnomalySummary, Examination, JudgeOptions, Rule, Workload};

/// One occurrence of a failure.
pub(super) struct Occurrence {
    pub(super) failure: Finding,
    /// Whether another failure of the check explains this one.
    pub(super) is_explained: bool,
}

impl Occurrence {
    fn new(kind: FailureKind, detail: &str, title: &str) -> Self {
        let signature = Signature::new(kind, detail);
        Self::of_failure(Finding::new(signature, Gravity::WrongAnswer, title))
    }

    fn of_failure(failure: Finding) -> Self {
        Self { failure, is_explained: false }
    }

    pub(super) fn of_reason(reason: Option<Reason>) -> Self {
        Self::of_failure(match reason {
            None | Some(Reason::ContradictedChange | Reason::IllegalOrder) => {
                Finding::of_answer_kind(FailureKind::ILLEGAL_ORDER)
            }
            Some(reason) => Finding::of_reason(reason),
        })
    }

    pub(super) fn of_kind(kind: AnswerKind) -> Self {
        Self::of_failure(Finding::of_answer_kind(match kind {
            AnswerKind::LostWrite => FailureKind::LOST_WRITE,
            AnswerKind::MissedWrite => FailureKind::MissedWrite,
            AnswerKind::StaleRead => FailureKind::StaleRead,
            AnswerKind::AppliedTwice => FailureKind::AppliedTwice,
            AnswerKind::RefusedChange => return Self::of_reason(Some(Reason::RefusedChange)),
            AnswerKind::NeverWritten => return Self::of_reason(Some(Reason::UnwrittenState)),
        }))
    }

    /// Classifies a violation by the rule that it breaks, or else by its wrong answer.
    pub(super) fn of_violation(
        violation: &Violation,
        rule: Option<Rule>,
        answers: &[WrongAnswer<'_>],
    ) -> Self {
        match (rule, WrongAnswer::of(violation, answers)) {
            (Some(rule), _) => Self::of_reason(Some(Reason::Broken(rule))),
            (None, Some(answer)) => {
                let mut occurrence = Self::of_kind(answer.kind);
                occurrence.failure.time = completed(answer.operation);
                occurrence.is_explained = answer.is_explained;
                occurrence
            }
            (None, None) => Self::of_reason(violation.order_reason()),
        }
    }

    /// Classifies a violation among transactions.
    pub(super) fn of_anomaly(rule: Option<Rule>, summary: Option<&AnomalySummary>) -> Self {
        let Some(name) = summary.and_then(AnomalySummary::name) else {
            return Self::of_reason(rule.map(Reason::Broken));
        };
        // Process order is a part of real time, and chance decides whether one client shows the anomaly.
        let name = &name.replace("-process", "-realtime");
        Self::new(FailureKind::Anomaly, name, &workloads::anomaly_in_words(name))
    }

    /// Each path is a failure of its own, so that a harmless difference hides no other.
    pub(super) fn of_difference(difference: &Difference) -> Self {
        let title = format!("states differ at {}", label(&difference.signature, 120));
        let kind = FailureKind::Reason(Reason::Broken(Rule::StateDiffers));
        Self::new(kind, &difference.signature, &title)
    }

    /// Describes a wrong answer that has no counterexample.
    pub(super) fn of_answer(answer: &WrongAnswer<'_>, workload: &dyn Workload) -> Self {
        let Operation { node, key, .. } = answer.operation;
        let node = node.map_or("The system".to_owned(), |node| node.to_string());
        let key = key.as_ref().map_or(String::new(), |key| format!(" for {}", label(key, 36)));
        let text = label(&workload.describe(answer.operation), 60);
        let mut occurrence = Self::of_kind(answer.kind);
        let failure = &mut occurrence.failure;
        failure.headline = format!("{node} answered {text}{key}: {}", failure.title);
        failure.time = completed(answer.operation);
        occurrence
    }

    pub(super) fn is_listed_as(&self, kind: &FailureKind) -> bool {
        !self.is_explained && self.failure.signature.kind == *kind
    }
}

/// Notes for the missed writes whether no resting key is lost.
pub(super) fn note_resting_keys(occurrences: &mut [Occurrence], answers: &[WrongAnswer<'_>]) {
    let mut missed = answers.iter().filter(|answer| answer.kind == AnswerKind::MissedWrite);
    let has_all_resting_keys = missed.all(|answer| answer.has_all_resting_keys);
    for Occurrence { failure, .. } in occurrences {
        if failure.signature.kind == FailureKind::MissedWrite {
            failure.has_all_resting_keys = has_all_resting_keys;
        }
    }
}

/// Returns the rule that each violation breaks. A linearizable queue also delivers exactly once, and the check of
/// that promise tells what became of its items. Its proofs of losses replace those in the `judgement`, and its
/// proofs of further rules are added. Also returns that check, for their evidence.
pub(super) fn broken_rules(
    judgement: &mut CheckResult,
    workload: &dyn Workload,
    history: &History,
    options: &JudgeOptions<'_>,
) -> (Vec<Option<Rule>>, Examination) {
    let mut rules = Vec::from_iter(judgement.violations.iter().map(Rule::of));
    if !rules.contains(&None) {
        return (rules, Examination::default());
    }

    let broker = workload.for_model("exactly-once");
    let Some(Ok(counted)) = broker.map(|broker| broker.judge_with_evidence(history, options))
    else {
        return (rules, Examination::default());
    };

    // A later entry replaces an earlier one in the map, so the reverse order keeps the first of each key.
    let last_to_first = counted.result.violations.iter().rev();
    let first_of_key = BTreeMap::from_iter(last_to_first.map(|found| (&found.key, found)));
    for (rule, violation) in rules.iter_mut().zip(&mut judgement.violations) {
        let (None, Some(&found)) = (*rule, first_of_key.get(&violation.key)) else { continue };
        *rule = Rule::of(found);
        // The search may only have shown that the lost message was overtaken.
        if *rule == Some(Rule::MessageLost) {
            violation.clone_from(found);
        }
    }

    for found in &counted.result.violations {
        if !rules.contains(&Rule::of(found)) {
            rules.push(Rule::of(found));
            judgement.violations.push(found.clone());
        }
    }
    (rules, counted)
}

/// Folds each anomaly that only repeats another one on the same transactions, with real time as a further reason.
/// `proofs` has the transactions of each occurrence.
pub(super) fn fold_repeated_cycles(occurrences: &mut [Occurrence], proofs: &[&[u64]]) {
    let names = occurrences.iter().map(|found| found.failure.signature.detail.clone());
    let cycles = BTreeSet::from_iter(names.zip(proofs));
    for (found, proof) in occurrences.iter_mut().zip(proofs) {
        if let Some(plain) = found.failure.signature.detail.strip_suffix("-realtime") {
            found.is_explained = cycles.contains(&(plain.to_owned(), proof));
        }
    }
}

/// Records the failures of a check. `occurrences` has one entry for each violation, and then those without a proof.
///
/// Only the first violations are explained, so one of each kind moves to the front, the gravest first. `companions`
/// has an entry for each violation, and is reordered with them.
pub(super) fn record<T>(check: &mut Check, mut occurrences: Vec<Occurrence>, companions: &mut [T]) {
    let proofs = check.violations.len();
    if proofs == 0 {
        return;
    }

    let mut moved = BTreeSet::new();
    for front in 0..proofs {
        let rest = occurrences.iter().enumerate().take(proofs).skip(front);
        let new = rest
            .filter(|(_, found)| !found.is_explained && !moved.contains(&found.failure.signature));
        // The earliest wrong answer is the one that the failure's window ends with.
        let first =
            new.min_by_key(|(_, found)| (Reverse(found.failure.gravity), found.failure.time));
        let Some((place, found)) = first else {
            break;
        };
        moved.insert(found.failure.signature.clone());
        // Move the entry at `place` to the front, and keep the order of the others.
        occurrences[front..=place].rotate_right(1);
        check.violations[front..=place].rotate_right(1);
        companions[front..=place].rotate_right(1);
    }

    for (place, (found, violation)) in occurrences.iter_mut().zip(&check.violations).enumerate() {
        found.failure.time = violation.contradicting_row().and_then(|row| row.completed);
        found.failure.violation = Some(place);
    }

    // A violation always leaves a finding.
    if occurrences.iter().any(|found| !found.is_explained) {
        occurrences.retain(|found| !found.is_explained);
    }
    check.set_findings(occurrences.into_iter().map(|found| found.failure));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_cycle_under_two_names_is_one_failure() {
        // Each row is compared with a `G-single-item` on the transactions 1 and 2.
        for (name, proof, is_folded, why) in [
            ("G-single-item-realtime", [1, 2], true, "it is the same cycle"),
            ("G-single-item-realtime", [1, 3], false, "it has another transaction"),
            ("G2-item-realtime", [1, 2], false, "it is another anomaly"),
        ] {
            let mut occurrences =
                ["G-single-item", name].map(|name| Occurrence::new(FailureKind::Anomaly, name, ""));
            fold_repeated_cycles(&mut occurrences, &[&[1, 2], &proof]);
            assert_eq!(occurrences[1].is_explained, is_folded, "{name}: {why}");
        }
    }
}

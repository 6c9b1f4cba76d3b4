//! Turns the violations of a workload into distinct failures.
//!
//! A loss makes many answers wrong. So beside a loss, only the failures are listed that it cannot explain.

use crate::verdicts::evidence::facts::completed;
use crate::verdicts::explanation::{AnswerKind, WrongAnswer, only_reads};
use crate::verdicts::failures::{DistinctFailure, FailureKind, Gravity, Signature};
use crate::verdicts::{Check, OutcomeKind, Reason, Violation};
use history::{History, Operation};
use records::values::text::label;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use workloads::api::Difference;
use workloads::{AnomalySummary, JudgeOptions, Object, Rule, Workload};

/// One occurrence of a failure.
pub(super) struct Occurrence {
    pub(super) failure: DistinctFailure,
    may_follow_from_loss: bool,
    /// Whether another failure of the check explains this one.
    is_explained: bool,
}

impl Occurrence {
    fn new(kind: FailureKind, detail: &str, title: &str, may_follow_from_loss: bool) -> Self {
        let failure =
            DistinctFailure::new(Signature::new(kind, detail), Gravity::WrongAnswer, title);
        Self::of_failure(failure, may_follow_from_loss)
    }

    fn of_failure(failure: DistinctFailure, may_follow_from_loss: bool) -> Self {
        Self { failure, may_follow_from_loss, is_explained: false }
    }

    fn of_reason(reason: Option<Reason>) -> Self {
        match reason {
            None | Some(Reason::ContradictedChange | Reason::IllegalOrder) => {
                Self::of_failure(DistinctFailure::of_answer_kind(FailureKind::ILLEGAL_ORDER), true)
            }
            Some(reason) => Self::of_failure(DistinctFailure::of_reason(reason), false),
        }
    }

    pub(super) fn of_kind(kind: AnswerKind) -> Self {
        let (kind, may_follow_from_loss) = match kind {
            AnswerKind::LostWrite => (FailureKind::LOST_WRITE, false),
            AnswerKind::MissedWrite => (FailureKind::MissedWrite, true),
            AnswerKind::StaleRead { is_proven } => (FailureKind::StaleRead, !is_proven),
            AnswerKind::MissBesideLoss => (FailureKind::ILLEGAL_ORDER, false),
            AnswerKind::AppliedTwice => (FailureKind::AppliedTwice, false),
            AnswerKind::RefusedChange => return Self::of_reason(Some(Reason::RefusedChange)),
            AnswerKind::NeverWritten => return Self::of_reason(Some(Reason::UnwrittenState)),
        };
        Self::of_failure(DistinctFailure::of_answer_kind(kind), may_follow_from_loss)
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
                occurrence
            }
            (None, None) => Self::of_reason(violation.order_reason()),
        }
    }

    /// Classifies a violation among transactions. Those that forget a commit show cycles and lost updates.
    pub(super) fn of_anomaly(rule: Option<Rule>, summary: Option<&AnomalySummary>) -> Self {
        let Some(name) = summary.and_then(AnomalySummary::name) else {
            return Self::of_reason(rule.map(Reason::Broken));
        };
        let may_follow_from_loss = rule == Some(Rule::DependencyCycle)
            || name == checker::transactions::AnomalyKind::LostUpdate.name();
        // Process order is a part of real time, and chance decides whether one client shows the anomaly.
        let name = &name.replace("-process", "-realtime");
        Self::new(
            FailureKind::Anomaly,
            name,
            &workloads::anomaly_in_words(name),
            may_follow_from_loss,
        )
    }

    /// Each path is a failure of its own, so that a harmless difference hides no other.
    pub(super) fn of_difference(difference: &Difference) -> Self {
        let title = format!("states differ at {}", label(&difference.signature, 120));
        let kind = FailureKind::Reason(Reason::Broken(Rule::StateDiffers));
        Self::new(kind, &difference.signature, &title, false)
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

    pub(super) fn is_listed(&self, has_loss: bool) -> bool {
        !(self.is_explained || (has_loss && self.may_follow_from_loss))
    }
}

/// Adds what holds for all `answers` of a kind: that a loss came after a crash, or that no resting key is lost.
pub(super) fn note_evidence(
    occurrences: &mut [Occurrence],
    answers: &[WrongAnswer<'_>],
    object: Object,
) {
    let follows_crash =
        answers.iter().filter_map(|answer| answer.follows_crash).reduce(|a, b| a && b);
    let mut missed = answers.iter().filter(|answer| answer.kind == AnswerKind::MissedWrite);
    let has_all_resting_keys = missed.all(|answer| answer.has_all_resting_keys);
    for Occurrence { failure, .. } in occurrences {
        // A sum does not show which add is lost.
        if failure.gravity == Gravity::DataLoss && object != Object::Counter {
            failure.follows_crash = follows_crash;
        } else if failure.signature.kind == FailureKind::MissedWrite {
            failure.has_all_resting_keys = has_all_resting_keys;
        }
    }
}

/// Lets stale reads explain the violations of an unknown kind that need a read, if no resting key is lost.
///
/// Among concurrent writes, a stale read can make a later answer look like the wrong one.
pub(super) fn explain_by_stale_reads(
    occurrences: &mut [Occurrence],
    violations: &[Violation],
    answers: &[WrongAnswer<'_>],
    history: &History,
) {
    let has_stale_read =
        occurrences.iter().any(|found| found.failure.signature.kind == FailureKind::StaleRead);
    if !has_stale_read || !answers.iter().any(|answer| answer.has_all_resting_keys) {
        return;
    }
    let all = &history.operations;
    let is_read = |index: u64| {
        let place = all.binary_search_by_key(&index, |operation| operation.index);
        place.is_ok_and(|place| only_reads(&all[place], &["read"]))
    };
    for (found, violation) in occurrences.iter_mut().zip(violations) {
        // A proof that is not minimal may hold reads that it does not need.
        let needs_read =
            violation.exact && violation.operations.iter().any(|row| is_read(row.operation));
        found.is_explained =
            needs_read && found.failure.signature.kind == FailureKind::ILLEGAL_ORDER;
    }
}

/// Returns the rule that each violation breaks. A linearizable queue also delivers exactly once, and the check of
/// that promise tells what became of its items.
pub(super) fn broken_rules(
    violations: &[checker::Violation],
    workload: &dyn Workload,
    history: &History,
    options: &JudgeOptions<'_>,
) -> Vec<Option<Rule>> {
    let mut of_keys = BTreeMap::new();
    if violations.iter().any(|violation| Rule::of(violation).is_none())
        && let Some(broker) = workload.for_model("exactly-once")
        && let Ok(counted) = broker.judge(history, options)
    {
        of_keys.extend(
            counted
                .violations
                .iter()
                .filter_map(|found| Some((found.key.clone(), Rule::of(found)?))),
        );
    }
    violations
        .iter()
        .map(|violation| Rule::of(violation).or(of_keys.get(&violation.key).copied()))
        .collect()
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
    let has_loss = occurrences.iter().any(|found| found.failure.gravity == Gravity::DataLoss);
    let mut moved = BTreeSet::new();
    for front in 0..proofs {
        let rest = occurrences.iter().enumerate().take(proofs).skip(front);
        let new = rest.filter(|(_, found)| {
            found.is_listed(has_loss) && !moved.contains(&found.failure.signature)
        });
        // The earliest wrong answer is the one that the failure's window ends with.
        let first =
            new.min_by_key(|(_, found)| (Reverse(found.failure.gravity), found.failure.time));
        let Some((place, found)) = first else {
            break;
        };
        moved.insert(found.failure.signature.clone());
        occurrences[front..=place].rotate_right(1);
        check.violations[front..=place].rotate_right(1);
        companions[front..=place].rotate_right(1);
    }
    for (place, (found, violation)) in occurrences.iter_mut().zip(&check.violations).enumerate() {
        let answered = violation.operations.iter().filter(|row| row.outcome != OutcomeKind::Info);
        found.failure.time = answered.filter_map(|row| row.completed).max();
        found.failure.violation = Some(place);
    }
    occurrences.retain(|found| found.is_listed(has_loss));
    check.set_failures(occurrences.into_iter().map(|found| found.failure));
}

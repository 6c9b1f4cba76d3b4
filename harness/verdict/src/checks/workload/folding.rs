//! Folds the symptoms of a linearizable object into the failures that explain them.
//!
//! A symptom belongs to another failure exactly if that failure explains it. So the keys that have failed are judged
//! again as if the decided failures were allowed, and what remains is a failure of its own. If that judgement is
//! undecided, nothing is folded. Workloads with rules follow the same rule, and report only what remains.

use super::allowed::{Allowed, FailedKey};
use super::failures::Occurrence;
use super::prove;
use crate::evidence::facts::Facts;
use crate::explanation::{AnswerKind, WrongAnswer};
use crate::failures::{FailureKind, Finding, Gravity};
use crate::{Reason, Violation};
use checker::{CheckResult, Limits};
use history::History;
use std::collections::{BTreeMap, BTreeSet};
use std::panic::{AssertUnwindSafe, catch_unwind};
use workloads::{JudgeOptions, Object, Rule, Workload};

/// The second judgement of a key may take this many steps.
const STEP_LIMIT: u64 = 20_000_000;

const OVERTAKEN: FailureKind = FailureKind::Reason(Reason::Broken(Rule::MessageOvertaken));

/// Marks the wrong answers that a loss or a stale read explains. No other kind of failure makes an answer miss a change.
pub(super) fn fold_answers(answers: &mut [WrongAnswer<'_>]) {
    let has_loss = answers.iter().any(WrongAnswer::is_loss);
    for answer in answers.iter_mut().filter(|answer| !answer.is_loss()) {
        answer.is_explained = has_loss && answer.may_be_lost;
    }

    let stale = answers.iter().filter(|answer| answer.kind == AnswerKind::StaleRead);
    let stale = stale.filter(|answer| !answer.is_explained);
    let lagging = BTreeSet::from_iter(stale.map(|answer| answer.operation.node));
    for answer in answers.iter_mut().filter(|answer| answer.kind == AnswerKind::MissedWrite) {
        answer.is_explained |= match has_loss {
            // The miss is a loss or a stale read, and both are listed.
            true => !lagging.is_empty(),
            false => answer.has_all_resting_keys && lagging.contains(&answer.operation.node),
        };
    }
}

/// Renames the missed writes that remain beside a loss. A night would count them under the loss, which does not
/// explain them.
pub(super) fn keep_misses_apart(occurrences: &mut [Occurrence]) {
    if occurrences.iter().all(|found| found.failure.gravity != Gravity::DataLoss) {
        return;
    }
    for found in
        occurrences.iter_mut().filter(|found| found.is_listed_as(&FailureKind::MissedWrite))
    {
        let Finding { signature, title, .. } = Occurrence::of_reason(None).failure;
        let failure = &mut found.failure;
        failure.headline = failure.headline.replace(&failure.title, &title);
        failure.signature = signature;
        failure.title = title;
    }
}

/// What a second judgement needs.
pub(super) struct Folding<'a> {
    pub(super) workload: &'a dyn Workload,
    pub(super) facts: &'a Facts<'a>,
    pub(super) options: &'a JudgeOptions<'a>,
    pub(super) answers: &'a [WrongAnswer<'a>],
}

impl Folding<'_> {
    /// Judges the failed keys again, and marks the violations of an unknown kind that are gone. Returns the violations
    /// that others had hidden, each with its occurrence and the number of its sentences of advice.
    ///
    /// `occurrences` has an entry for each of the `violations`, and `unproven` has the further ones.
    pub(super) fn fold_violations(
        &self,
        violations: &[Violation],
        occurrences: &mut [Occurrence],
        unproven: &[Occurrence],
    ) -> Vec<(Violation, Occurrence, usize)> {
        let object = self.workload.properties().object;
        let listed = Vec::from_iter(occurrences.iter().chain(unproven));
        let allowed = Allowed::by_failures(&listed, self.answers, object);
        let mut keys =
            self.failed_keys(violations, |place| allowed.may_explain(&occurrences[place], object));
        // `untold` lists a key's violations of an unknown kind. A key without any may still hide one behind
        // its wrong answers.
        keys.retain(|key| match object {
            Object::Register | Object::Set | Object::Counter if key.untold.is_empty() => {
                !key.wrong_answers.is_empty()
            }
            Object::Register | Object::Set | Object::Counter => allowed != Allowed::default(),
            Object::Queue | Object::UnorderedQueue => allowed.losses && !key.untold.is_empty(),
            _ => false,
        });

        let mut remaining_proofs = Vec::new();
        for key in keys {
            let Some((judged, advice)) = self.judge_again(&key, allowed) else { continue };
            for &place in &key.untold {
                let proof =
                    Vec::from_iter(violations[place].operations.iter().map(|row| row.operation));
                occurrences[place].is_explained =
                    judged.violations.iter().all(|remaining| remaining.operations != proof);
            }

            // A violation that stays is listed already.
            if key.untold.iter().any(|place| !occurrences[*place].is_explained) {
                continue;
            }
            for (number, remaining) in judged.violations.into_iter().enumerate() {
                // An answer of any other kind would be among the wrong answers.
                let found = Occurrence::of_reason(Rule::of(&remaining).map(Reason::Broken));
                let violation = prove(self.workload, self.facts, remaining);
                remaining_proofs.push((violation, found, advice.get(number).copied().unwrap_or(0)));
            }
        }

        // Keep one new proof for each signature that is not listed yet.
        let listed = occurrences.iter().chain(unproven).filter(|found| !found.is_explained);
        let mut known = BTreeSet::from_iter(listed.map(|found| found.failure.signature.clone()));
        remaining_proofs.retain(|(_, found, _)| known.insert(found.failure.signature.clone()));
        remaining_proofs
    }

    /// Notes which failures would explain the symptoms that remain, because another run of a series may decide them.
    /// `occurrences` has an entry for each of the `violations`.
    pub(super) fn note_possible_causes(
        &self,
        violations: &[Violation],
        occurrences: &mut [Occurrence],
    ) {
        let object = self.workload.properties().object;
        if object == Object::Queue && self.is_overtaken_only_if_lost(occurrences) {
            for found in occurrences.iter_mut().filter(|found| found.is_listed_as(&OVERTAKEN)) {
                found
                    .failure
                    .may_belong_to
                    .push(FailureKind::Reason(Reason::Broken(Rule::MessageLost)));
            }
        }

        if object != Object::Counter {
            return;
        }

        // A repeat or a loss is a possible cause if allowing it makes all of these keys valid.
        for (kind, allowed) in [
            (FailureKind::AppliedTwice, Allowed { repeats: true, ..Allowed::default() }),
            (FailureKind::LOST_WRITE, Allowed { losses: true, ..Allowed::default() }),
        ] {
            let mut keys = self
                .failed_keys(violations, |place| allowed.may_explain(&occurrences[place], object));
            keys.retain(|key| !key.untold.is_empty());
            let is_explained = |key| {
                self.judge_again(key, allowed)
                    .is_some_and(|(judged, _)| judged.violations.is_empty())
            };
            if keys.iter().all(is_explained) {
                for &place in keys.iter().flat_map(|key| &key.untold) {
                    occurrences[place].failure.may_belong_to.push(kind.clone());
                }
            }
        }
    }

    /// Returns whether messages were overtaken, but none that came out.
    fn is_overtaken_only_if_lost(&self, occurrences: &[Occurrence]) -> bool {
        let is_in_order = |lossy: &dyn Workload| {
            lossy.judge(self.facts.history, self.options).is_ok_and(|judged| {
                let mut rules = judged.violations.iter().filter_map(Rule::of);
                judged.unknown.is_empty() && rules.all(|rule| rule != Rule::MessageOvertaken)
            })
        };
        let lossy = workloads::by_name(self.workload.name())
            .and_then(|queue| queue.for_model("at-most-once"));
        occurrences.iter().any(|found| found.is_listed_as(&OVERTAKEN))
            && lossy.is_some_and(is_in_order)
    }

    fn failed_keys(
        &self,
        violations: &[Violation],
        is_untold: impl Fn(usize) -> bool,
    ) -> Vec<FailedKey<'_>> {
        let all = &self.facts.history.operations;
        let mut keys: BTreeMap<_, FailedKey<'_>> = BTreeMap::new();
        for (place, violation) in violations.iter().enumerate() {
            let Some(row) = violation.operations.first() else { continue };
            let Ok(first) = all.binary_search_by_key(&row.operation, |operation| operation.index)
            else {
                continue;
            };
            let key = keys.entry(all[first].key.as_deref()).or_default();
            if is_untold(place) {
                key.untold.push(place);
            }
        }

        for operation in all {
            keys.entry(operation.key.as_deref()).and_modify(|key| key.operations.push(operation));
        }
        for wrong in self.answers {
            keys.entry(wrong.operation.key.as_deref())
                .and_modify(|key| key.wrong_answers.push(wrong));
        }
        keys.into_values().collect()
    }

    /// Judges a key as if some failures were `allowed`. Returns the result with its advice, or `None` if it is undecided.
    fn judge_again(
        &self,
        key: &FailedKey<'_>,
        allowed: Allowed,
    ) -> Option<(CheckResult, Vec<usize>)> {
        let Self { workload, facts: Facts { history, .. }, options, .. } = *self;
        let mut part =
            History::from_events(history.header.clone(), Vec::new(), history.order).ok()?;
        part.operations = key.without_symptoms(allowed, workload, history);
        part.has_equal_times = history.has_equal_times;
        part.null_reads_are_unknown = history.null_reads_are_unknown;

        let limits = Limits { steps: options.limits.steps.min(STEP_LIMIT), ..options.limits };
        let options = JudgeOptions { limits, threads: 1, certify: false, ..options.clone() };
        let judge = || {
            let mut judged = workload.judge(&part, &options).ok()?;
            let advice = workloads::explain_mistakes(workload, &part, &mut judged, &options);
            (judged.ruling != checker::Verdict::Unknown).then_some((judged, advice))
        };
        catch_unwind(AssertUnwindSafe(judge)).ok()?
    }
}

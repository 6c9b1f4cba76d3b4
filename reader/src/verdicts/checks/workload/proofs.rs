//! Seeks counterexamples for wrong answers.

use super::failures::Occurrence;
use super::{Judged, judge_with_notation, prove};
use crate::verdicts::Violation;
use crate::verdicts::evidence::facts::Facts;
use crate::verdicts::explanation::WrongAnswer;
use crate::verdicts::failures::Signature;
use history::{History, Operation};
use std::collections::{BTreeMap, BTreeSet};
use std::panic::{AssertUnwindSafe, catch_unwind};
use workloads::{JudgeOptions, Workload};

/// On how many keys a counterexample is sought for a kind that has none.
const PROOF_ATTEMPTS: usize = 3;

/// Returns, for each kind that no occurrence in `proven` has, its first answers on a few keys.
pub(super) fn unproven_kinds<'a, 'h>(
    answers: &'a [WrongAnswer<'h>],
    proven: &[Occurrence],
) -> Vec<Vec<&'a WrongAnswer<'h>>> {
    let has_loss = answers.iter().any(WrongAnswer::is_loss);
    let listed = proven.iter().filter(|occurrence| occurrence.is_listed(has_loss));
    let known = BTreeSet::from_iter(listed.map(|occurrence| &occurrence.failure.signature));
    let mut kinds: BTreeMap<Signature, Vec<&WrongAnswer<'_>>> = BTreeMap::new();
    for answer in answers {
        let occurrence = Occurrence::of_kind(answer.kind);
        if !occurrence.is_listed(has_loss) || known.contains(&occurrence.failure.signature) {
            continue;
        }
        let examples = kinds.entry(occurrence.failure.signature).or_default();
        let is_new_key = examples.iter().all(|other| other.operation.key != answer.operation.key);
        if is_new_key && examples.len() < PROOF_ATTEMPTS {
            examples.push(answer);
        }
    }
    kinds.into_values().collect()
}

/// Returns the history of an answer's key without the other reads, whose errors the checker would prove instead.
/// Leaving out reads makes no legal history illegal.
fn without_other_reads(
    answer: &WrongAnswer<'_>,
    history: &History,
    workload: &dyn Workload,
) -> Option<History> {
    let needed = [answer.operation.index, answer.missed.unwrap_or(answer.operation).index];
    let reads = workload.properties().reads;
    let only_reads = |operation: &Operation| match &operation.outcome {
        history::Outcome::Fail { error, .. } => error.as_deref() == Some(workloads::MISMATCH),
        _ => reads.contains(&operation.f.as_str()),
    };
    let on_key =
        history.operations.iter().filter(|operation| operation.key == answer.operation.key);
    let kept =
        on_key.filter(|operation| needed.contains(&operation.index) || !only_reads(operation));
    let mut part = History::from_events(history.header.clone(), Vec::new(), history.order).ok()?;
    part.operations = kept.cloned().collect();
    part.has_equal_times = history.has_equal_times;
    part.initial_assumed = history.initial_assumed;
    Some(part)
}

/// Seeks a counterexample for a wrong answer that is not the first of its key. Returns it with its [`Recording::advice`].
pub(super) fn prove_answer(
    answer: &WrongAnswer<'_>,
    workload: &dyn Workload,
    facts: &Facts<'_>,
    options: &JudgeOptions<'_>,
) -> Option<(Violation, usize)> {
    let history = &without_other_reads(answer, facts.history, workload)?;
    let judge = || judge_with_notation(workload, &Facts { history, ..*facts }, options);
    let Ok(Ok(Judged::Decided(judgement, advice))) = catch_unwind(AssertUnwindSafe(judge)) else {
        return None;
    };
    let violation = judgement.violations.into_iter().next()?;
    let has_answer = violation.operations.contains(&answer.operation.index);
    has_answer.then(|| (prove(workload, facts, violation), advice.first().copied().unwrap_or(0)))
}

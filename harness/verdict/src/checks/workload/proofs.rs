//! Seeks counterexamples for wrong answers, and replaces the smallest proofs by those that explain the most.

use super::failures::Occurrence;
use super::{Judged, judge_with_notation, prove, row};
use crate::Violation;
use crate::checks::coverage::overlapping;
use crate::evidence::facts::Facts;
use crate::explanation::{
    Diagnosis, EXPLAINED, Recording, WrongAnswer, last_state_operations, only_reads, restart_proof,
};
use crate::failures::Signature;
use history::{History, Operation};
use std::collections::{BTreeMap, BTreeSet};
use std::panic::{AssertUnwindSafe, catch_unwind};
use workloads::{JudgeOptions, Object, Workload};

/// On how many keys a counterexample is sought for a kind that has none.
const PROOF_ATTEMPTS: usize = 3;

/// Returns, for each kind that no occurrence in `proven` has, its first answers on a few keys.
pub(super) fn unproven_kinds<'a, 'h>(
    answers: &'a [WrongAnswer<'h>],
    proven: &[Occurrence],
) -> Vec<Vec<&'a WrongAnswer<'h>>> {
    let listed = proven.iter().filter(|occurrence| !occurrence.is_explained);
    let known = BTreeSet::from_iter(listed.map(|occurrence| &occurrence.failure.signature));
    let mut kinds: BTreeMap<Signature, Vec<&WrongAnswer<'_>>> = BTreeMap::new();
    for answer in answers {
        let occurrence = Occurrence::of_kind(answer.kind);
        if answer.is_explained || known.contains(&occurrence.failure.signature) {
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

/// Improves the proofs that will be explained. `advice` has an entry for each violation.
///
/// A loss is proved by the answer that shows it. An answer is proved wrong without other reads where that is possible,
/// so that they are not suspected. A proof starts from the last confirmed state. Returns [`Recording::diagnoses`].
pub(super) fn improve(
    violations: &mut [Violation],
    advice: &mut [usize],
    workload: &dyn Workload,
    facts: &Facts<'_>,
    options: &JudgeOptions<'_>,
    recording: &Recording<'_>,
) -> Vec<Option<Diagnosis>> {
    let mut diagnoses = Vec::new();
    for (violation, advice) in violations.iter_mut().zip(advice).take(EXPLAINED) {
        let better = better_answer(violation, workload, recording);
        if let Some(proof) =
            better.and_then(|answer| prove_answer(answer, workload, facts, options))
        {
            (*violation, *advice) = proof;
        }
        diagnoses.push(start_from_last_state(violation, *advice, workload, facts, recording));
    }
    diagnoses
}

/// Lets a counterexample start from the last confirmed state. Returns its diagnosis, if that comes with it.
fn start_from_last_state(
    violation: &mut Violation,
    advice: usize,
    workload: &dyn Workload,
    facts: &Facts<'_>,
    recording: &Recording<'_>,
) -> Option<Diagnosis> {
    let describe = |operation: &Operation| row(workload, operation, facts.history.order);
    if workload.properties().object == Object::Register {
        let added = last_state_operations(violation, facts.history, recording).unwrap_or_default();
        let rows = &mut violation.operations;
        rows.extend(added.into_iter().map(describe));
        rows.sort_by_key(|row| row.operation);
        rows.dedup_by_key(|row| row.operation);
        return None;
    }

    let diagnosis = restart_proof(violation, advice, facts.history, recording, describe)?;
    let operations = Vec::from_iter(violation.operations.iter().map(|row| row.operation));
    violation.faults = overlapping(facts, &operations);
    Some(diagnosis)
}

/// Returns the answer to prove anew in place of a violation, if there is a reason to.
fn better_answer<'a>(
    violation: &Violation,
    workload: &dyn Workload,
    recording: &Recording<'a>,
) -> Option<&'a WrongAnswer<'a>> {
    // Only a violation that is about the order of operations is proved anew.
    violation.order_reason()?;
    let answer = WrongAnswer::of(violation, recording.answers)?;
    let on_key =
        recording.answers.iter().filter(|other| other.operation.key == answer.operation.key);
    let signs_of_loss = on_key.filter(|other| answer.is_loss() && other.shows_loss);
    let all = recording.operations;
    let is_other_read = |index: u64| {
        let place = all.binary_search_by_key(&index, |operation| operation.index);
        index != answer.operation.index
            && place.is_ok_and(|place| only_reads(&all[place], workload.properties().reads))
    };
    let has_other_read = violation.operations.iter().any(|row| is_other_read(row.operation));
    signs_of_loss.min_by_key(|sign| sign.operation.end).or(has_other_read.then_some(answer))
}

/// Returns the history of an answer's key without the other reads, whose errors the checker would prove instead.
/// Only the `witness` stays. Leaving out reads makes no legal history illegal.
fn without_other_reads(
    answer: &Operation,
    witness: &Operation,
    history: &History,
    reads: &[&str],
) -> Option<History> {
    let needed = [answer.index, witness.index];
    let on_key = history.operations.iter().filter(|operation| operation.key == answer.key);
    let kept = on_key
        .filter(|operation| needed.contains(&operation.index) || !only_reads(operation, reads));
    let mut part = History::from_events(history.header.clone(), Vec::new(), history.order).ok()?;
    part.operations = kept.cloned().collect();
    part.has_equal_times = history.has_equal_times;
    part.initial_assumed = history.initial_assumed;
    Some(part)
}

/// Seeks a counterexample for a wrong answer: without other reads, or else with the one that had shown the missed
/// change. Returns it with its [`Recording::advice`].
pub(super) fn prove_answer(
    answer: &WrongAnswer<'_>,
    workload: &dyn Workload,
    facts: &Facts<'_>,
    options: &JudgeOptions<'_>,
) -> Option<(Violation, usize)> {
    let reads = workload.properties().reads;
    let prove_with = |witness| {
        let history = &without_other_reads(answer.operation, witness, facts.history, reads)?;
        let judge = || judge_with_notation(workload, &Facts { history, ..*facts }, options);
        let Ok(Ok(Judged::Decided(judgement, advice))) = catch_unwind(AssertUnwindSafe(judge))
        else {
            return None;
        };
        let violation = judgement.result.violations.into_iter().next()?;
        let has_answer = violation.operations.contains(&answer.operation.index);
        has_answer
            .then(|| (prove(workload, facts, violation), advice.first().copied().unwrap_or(0)))
    };
    prove_with(answer.operation)
        .or_else(|| prove_with(answer.missed.filter(|missed| only_reads(missed, reads))?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::explanation::{AnswerKind, wrong_answers};
    use history::{Event, Header, Kind, Nanos, Order, Process};
    use serde_json::json;

    #[test]
    fn a_loss_is_proved_by_the_earliest_answer_that_shows_it() {
        // The operations have the indexes 0, 2, 4, 6 and 8. All three reads miss the write of 2.
        let operations = [("write", 1), ("write", 2), ("read", 1), ("read", 1), ("read", 1)];
        let events = operations.iter().flat_map(|step| [(step, Kind::Invoke), (step, Kind::Ok)]);
        let events = events.zip(0..).map(|(((f, value), kind), index)| Event {
            index,
            time: Nanos(index),
            process: Process::Client(0),
            kind,
            f: (*f).to_owned(),
            key: Some("k".to_owned()),
            value: json!((*f == "write" || kind == Kind::Ok).then_some(value)),
            node: None,
            error: None,
        });
        let history =
            History::from_events(Header::new("kv"), events.collect(), Order::Time).unwrap();

        let facts = Facts::of(&history);
        let kv = workloads::by_name("kv").unwrap();
        let limits = checker::Limits::default();
        let options = JudgeOptions { limits, stop: &|| false, threads: 1, certify: false };
        let smallest = workloads::judge(kv, &history, &options).unwrap().violations.remove(0);
        let mut violations = [prove(kv, &facts, smallest)];
        let recording = super::super::recording(kv, &facts);

        let mut answers = wrong_answers(&violations, Object::Register, &history, &recording);
        // Pretend that the write is lost, and that the first read does not show that yet.
        for answer in &mut answers {
            answer.kind = AnswerKind::LostWrite;
            answer.shows_loss = answer.operation.index > 4;
        }

        let recording = Recording { answers: &answers, ..recording };
        improve(&mut violations, &mut [0], kv, &facts, &options, &recording);
        let rows = violations[0].operations.iter();
        assert_eq!(
            Vec::from_iter(rows.map(|row| row.operation)),
            [0, 2, 6],
            "the read with index 6 is the first that shows the loss, and the writes 0 and 2 precede it"
        );
    }
}

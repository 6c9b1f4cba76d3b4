//! Judges a history by the promised level, and lists all levels if none was stated.

use super::explain::Explainer;
use super::lost;
use super::search::{Counterexample, depends_on_order_of_rows};
use super::table::{self, Decoded, Table};
use crate::builtin::transactions::judge::is_beyond_replicas;
use crate::builtin::transactions::marks::Marks;
use crate::builtin::transactions::promise::{Criterion, LevelsToCheck, Promise, STRONGEST_FIRST};
use crate::promise::{PromiseViolation, WorkloadVerdict, wrong_answer};
use crate::{
    DecodeError, Examination, IsolationResult, JudgeOptions, LevelVerdict, Rule, TransactionProof,
    TransactionVerdict, decode,
};
use checker::transactions::Level;
use checker::{Halt, UnknownKey, Verdict};
use history::History;

/// Checks for impossible answers, then for lost changes, then for isolation anomalies. A loss is only a warning
/// unless durability is promised. `lists_levels` asks for a verdict on every level.
pub(super) fn judge(
    history: &History,
    lists_levels: bool,
    options: &JudgeOptions<'_>,
) -> Result<TransactionVerdict, DecodeError> {
    decode::refuse_initial_value(history)?;
    let to_check = LevelsToCheck::new(Level::StrictSerializable, &history.header);
    let promise = &to_check.promise;
    let decoded = table::decode(history)?;
    let Decoded { table, impossible, .. } = &decoded;

    if let Some((operation, why)) = impossible {
        let found = PromiseViolation::of_answer(
            Rule::ImpossibleAnswer,
            operation,
            wrong_answer(operation, "txn", why),
        );
        return Ok(verdict(promise, WorkloadVerdict::Invalid(vec![found])));
    }

    let (lost, doubt) = lost::changes(table);
    if let Some(first) = lost.iter().min_by_key(|loss| loss.evidence.seen_wrong())
        && promise.is_durable()
    {
        let mut found = verdict(promise, WorkloadVerdict::Invalid(vec![first.clone()]));
        add_unexplained(&mut found, &decoded, &to_check, options);
        return Ok(TransactionVerdict { lost_writes: lost.len(), ..found });
    }

    let mut found = judge_levels(&decoded, &to_check, lists_levels, options);
    if found.isolation.judgement.ruling == Verdict::Valid {
        found.is_durability_in_doubt = doubt.is_some() && promise.is_durable();
        found
            .warnings
            .extend(lost.into_iter().take(1).flat_map(|loss| loss.sentences).chain(doubt));
    }
    Ok(found)
}

/// Adds to the verdict on a loss the anomaly that remains without the rows whose changes may be lost.
fn add_unexplained(
    found: &mut TransactionVerdict,
    whole: &Decoded<'_>,
    to_check: &LevelsToCheck,
    options: &JudgeOptions<'_>,
) {
    let lost = lost::rows_in_doubt(&whole.table);
    let table = whole.table.with_rows(|row| !lost.contains(&row));
    let rest = Decoded { table, repeated: whole.repeated.clone(), impossible: None };
    let again = judge_levels(&rest, to_check, /* lists_levels */ false, options);
    if again.isolation.judgement.ruling != Verdict::Invalid {
        return;
    }

    let IsolationResult { judgement, proofs, .. } = &mut found.isolation;
    judgement.message += &format!("; {}", again.isolation.judgement.message);
    // The loss has no proof of its own kind.
    proofs.resize(judgement.violations.len(), TransactionProof::default());
    proofs.extend(again.isolation.proofs);
    judgement.violations.extend(again.isolation.judgement.violations);
    found.summaries.extend(again.summaries);
}

/// Judges the promise. With `lists_levels` and no stated promise, adds a verdict for every level. If there are
/// reads on replicas and the promise demands more than replicas offer, those reads need only be read-atomic, and
/// no levels are listed.
fn judge_levels(
    decoded: &Decoded<'_>,
    to_check: &LevelsToCheck,
    lists_levels: bool,
    options: &JudgeOptions<'_>,
) -> TransactionVerdict {
    let table = &decoded.table;
    let promise = &to_check.promise;
    let judge_and_shrink = |table: &Table<'_>, promise: &Promise| {
        let mut found = Counterexample::find(table, promise, options);
        if let Ok(Some(counterexample)) = &mut found {
            counterexample.shrink(promise, options);
        }
        conclude(found, decoded, promise)
    };

    let is_on_replica = |txn| Marks::of(table.operation(txn)).is_on_replica;
    if is_beyond_replicas(to_check) && (0..table.transactions.len()).any(is_on_replica) {
        let (mut found, _) =
            judge_and_shrink(&table.with_transactions(|txn| !is_on_replica(txn)), promise);
        if found.isolation.judgement.ruling == Verdict::Valid {
            let (with_replicas, objection) = judge_and_shrink(table, &Level::ReadAtomic.into());
            if objection.is_some() {
                return with_replicas;
            }
            found.isolation.judgement.message += ", and reads on replicas are read-atomic";
        }
        return found;
    }

    let (mut found, reason) = judge_and_shrink(table, promise);
    if lists_levels && !to_check.is_stated {
        add_levels(&mut found, reason.as_deref(), decoded, promise, options);
    }
    found
}

/// Adds a verdict on every level to `found`, the verdict on `promise`. `reason` says why the promise does not hold.
fn add_levels(
    found: &mut TransactionVerdict,
    reason: Option<&str>,
    decoded: &Decoded<'_>,
    promise: &Promise,
    options: &JudgeOptions<'_>,
) {
    let mut satisfied_levels: Vec<Level> = Vec::new();
    for level in STRONGEST_FIRST {
        let (outcome, reason) = if level.name() == promise.name {
            (found.isolation.judgement.ruling, reason.map(str::to_owned))
        } else if satisfied_levels.iter().any(|stronger| stronger.implies(level)) {
            (Verdict::Valid, None)
        } else {
            let other = level.into();
            let searched = Counterexample::find(&decoded.table, &other, options);
            let (of_level, reason) = conclude(searched, decoded, &other);
            (of_level.isolation.judgement.ruling, reason)
        };

        // Repeatable read allows phantoms that even read atomic forbids.
        if outcome == Verdict::Valid && level != Level::RepeatableRead {
            satisfied_levels.push(level);
        }
        found.isolation.levels.push(LevelVerdict { level: level.name(), ruling: outcome, reason });
    }
}

fn verdict(promise: &Promise, found: impl Into<Examination>) -> TransactionVerdict {
    let Examination { result: judgement, lacks_evidence, summaries } = found.into();
    let promise = promise.name.clone();
    let isolation = IsolationResult { judgement, proofs: Vec::new(), promise, levels: Vec::new() };
    let summaries = summaries.into_iter().map(|(_, summary)| summary).collect();
    TransactionVerdict { lacks_evidence, summaries, ..isolation.into() }
}

/// Returns the verdict on one promise. Unless it holds, also returns the reason for the table of levels.
///
/// `found` is the result of the search: a counterexample, `None` if there is none, or why the search halted.
fn conclude(
    found: Result<Option<Counterexample<'_>>, Halt>,
    whole: &Decoded<'_>,
    promise: &Promise,
) -> (TransactionVerdict, Option<String>) {
    let name = &promise.name;
    let (reason, halt) = match (found, whole.repeated.first()) {
        (Ok(None), None) => {
            return (
                verdict(promise, WorkloadVerdict::Valid(format!("the transactions are {name}"))),
                None,
            );
        }
        (Ok(Some(found)), _) => {
            let explainer = Explainer::new(&found);
            let (violation, proof, summary) = explainer.explain();
            let mut invalid = verdict(promise, WorkloadVerdict::Invalid(Vec::new()));
            invalid.isolation.judgement.message =
                format!("not {name}: {}", crate::anomaly_in_words(&explainer.name()));
            invalid.isolation.judgement.violations.push(violation);
            invalid.isolation.proofs.push(proof);
            invalid.summaries.push(summary);
            return (invalid, Some(explainer.name()));
        }
        (Ok(None), Some(row)) => (
            format!(
                "row {row} was inserted twice or deleted twice, so reads cannot be matched to changes"
            ),
            None,
        ),
        (Err(Halt::Bytes), _) => ("the memory limit was reached".to_owned(), Some(Halt::Bytes)),
        (Err(Halt::Steps), _) if matches!(promise.criterion, Criterion::Convergence { .. }) => (
            "causal consistency was not confirmed, and the final reads of rows are not compared"
                .to_owned(),
            None,
        ),
        (Err(Halt::Steps), _) if matches!(promise.criterion, Criterion::Model(model) if depends_on_order_of_rows(model)) => {
            (format!("{name} depends on the order in which a read found its rows"), None)
        }
        (Err(Halt::Steps), _) => ("the step limit was reached".to_owned(), Some(Halt::Steps)),
        (Err(halt), _) => ("the check was stopped".to_owned(), Some(halt)),
    };

    let mut unknown = verdict(promise, WorkloadVerdict::Unknown(reason.clone()));
    let reached = format!("{name} was not decided");
    let limit = UnknownKey {
        key: None,
        reason: reason.clone(),
        halt,
        declined: None,
        explored: 0,
        reached,
    };
    if halt.is_some() {
        unknown.isolation.judgement.unknown.push(limit);
    }
    (unknown, Some(reason))
}

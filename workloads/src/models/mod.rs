//! Judges registers by a model that is weaker than linearizability.
//!
//! `collect` converts a history for [`checker::registers`], this file decides the promised model,
//! and `explain` puts a violation into sentences. `comparison` says which other models hold, and
//! how stale reads were. A promise that is an isolation level goes to `isolation`.

mod collect;
pub(crate) mod comparison;
mod explain;
mod isolation;
#[cfg(test)]
mod tests;

pub(crate) use collect::early_values;

use crate::builtin::transactions::lost::LONGEST_LAG;
use crate::builtin::transactions::promise::{Criterion, Promise};
use crate::decode::register::RegisterDecoder;
use crate::promise::pluralized;
use crate::{DecodeError, IsolationResult, JudgeOptions, TransactionVerdict, Workload};
use checker::registers::{Anomaly, AnomalyKind, Model, Operation, check, missing_write};
use checker::transactions::Level;
use checker::{CheckResult, Halt, Limits, UnknownKey, Verdict};
use collect::{Collected, Sessions};
use history::{Header, History};
use std::collections::HashMap;
use std::time::Duration;

/// The models that are defined only for registers.
pub(crate) const OWN_MODELS: &[&str] =
    &[Model::OrderedSequential.name(), Model::ReadAfterWrite.name()];

/// Returns the model by which the registers of `workload` are judged if `consistency` is promised.
/// Returns `None` for other workloads, for linearizability and for isolation levels.
#[must_use]
pub fn register_model(workload: &dyn Workload, consistency: Option<&str>) -> Option<Model> {
    Model::from_name(consistency?).filter(|_| has_models(workload))
}

/// Returns `consistency` if `workload` has registers that are then not judged by linearizability.
#[must_use]
pub fn weaker_register_promise<'a>(
    workload: &dyn Workload,
    consistency: Option<&'a str>,
) -> Option<&'a str> {
    consistency.filter(|name| is_weaker(name) && has_models(workload))
}

pub(crate) fn has_models(workload: &dyn Workload) -> bool {
    workload.properties().own_models == OWN_MODELS
}

/// Returns the promise of a header, unless it is linearizability.
pub(crate) fn weaker_promise(header: &Header) -> Option<&str> {
    header.consistency.as_deref().filter(|name| is_weaker(name))
}

/// For operations on one key, linearizability and strict serializability are the same.
fn is_weaker(promise: &str) -> bool {
    !matches!(promise, "linearizable" | "strict-serializable")
}

/// What is known about one model.
enum Ruling {
    /// The model holds on this number of keys.
    Holds(usize),
    Violated(Anomaly),
    Halted(Halt),
    /// The history cannot settle the question, for this reason.
    Unclear(&'static str),
}

/// Judges a history by `promise`. Linearizability implies every promise, and may be easier to
/// decide if values repeat.
pub(crate) fn judge(
    decoder: &RegisterDecoder,
    promise: &str,
    history: &History,
    options: &JudgeOptions<'_>,
) -> Result<TransactionVerdict, DecodeError> {
    let if_linearizable = || {
        let judged = decoder.judge(history, options).ok();
        judged
            .filter(|judged| judged.ruling == Verdict::Valid)
            .map(|judged| verdict(promise, judged))
    };
    let mut collected = Collected::new(decoder, history, Sessions::AtOneNode)?;
    if let Some(violation) = collected.impossible.take() {
        let message = violation.sentences.join(" ");
        let judged = collected.result(Verdict::Invalid, message);
        return Ok(verdict(promise, CheckResult { violations: vec![violation], ..judged }));
    }
    let Some(model) = Model::from_name(promise) else {
        return if_linearizable()
            .map_or_else(|| judge_level(decoder, promise, &collected, options), Ok);
    };
    let short = with_short_search(options, history);
    let mut ruling = decide(&collected, model, &short);
    if (options.certify || matches!(ruling, Ruling::Halted(_) | Ruling::Unclear(_)))
        && let Some(verdict) = if_linearizable()
    {
        return Ok(verdict);
    }
    if let Ruling::Halted(_) = ruling {
        ruling = decide(&collected, model, options);
    }
    if matches!(ruling, Ruling::Holds(_)) && collected.has_moves {
        if let Some(verdict) = model.has_sessions().then(if_linearizable).flatten() {
            return Ok(verdict);
        }
        collected = Collected::new(decoder, history, Sessions::AcrossNodes)?;
        ruling = decide(&collected, model, options);
        if let (Ruling::Violated(anomaly), true) = (&ruling, model.has_sessions()) {
            return Ok(broken_by_moves(&collected, model, anomaly));
        }
    }
    let holds = matches!(ruling, Ruling::Holds(_));
    let mut verdict = conclude(&collected, model.name(), ruling);
    if holds {
        warn_of_last_reads(&mut verdict, &collected, &short);
    }
    Ok(verdict)
}

/// Judges by an isolation level. A transaction cannot express a refused compare-and-set, so those
/// are judged by what the level means for single operations.
fn judge_level(
    decoder: &RegisterDecoder,
    promise: &str,
    collected: &Collected<'_>,
    options: &JudgeOptions<'_>,
) -> Result<TransactionVerdict, DecodeError> {
    let mut judged = isolation::judge(collected, options)?;
    if judged.isolation.judgement.ruling != Verdict::Valid {
        return Ok(judged);
    }
    if collected.operations.iter().any(|one| one.refused.is_some()) {
        let Promise { level, criterion, .. } = Promise::from_name(promise);
        let implies = |weaker| criterion == Criterion::Level && level.implies(weaker);
        if implies(Level::StrongSnapshotIsolation) {
            return Ok(verdict(promise, decoder.judge(collected.history, options)?));
        }
        let is_sequential = implies(Level::StrongSessionSnapshotIsolation);
        // Without sessions, any committed value explains a refusal.
        let model = if is_sequential { Model::Sequential } else { Model::Eventual };
        let ruling = decide(collected, model, options);
        let counts = match &ruling {
            Ruling::Violated(anomaly) if anomaly.kind == AnomalyKind::Unwritten => {
                level.implies(Level::ReadCommitted)
            }
            Ruling::Violated(_) | Ruling::Halted(_) => is_sequential,
            Ruling::Holds(_) | Ruling::Unclear(_) => false,
        };
        if counts {
            return Ok(conclude(collected, promise, ruling));
        }
    }
    if judged.warnings.is_empty() {
        warn_of_last_reads(&mut judged, collected, &with_short_search(options, collected.history));
    }
    Ok(judged)
}

/// Says in a valid verdict if the last reads lack a write, or if the final reads disagree.
fn warn_of_last_reads(
    verdict: &mut TransactionVerdict,
    collected: &Collected<'_>,
    options: &JudgeOptions<'_>,
) {
    let IsolationResult { promise, judgement, .. } = &mut verdict.isolation;
    let headline = |anomaly: &Anomaly| explain::violation(collected, anomaly).2.headline;
    let missing =
        |all: &[Operation]| missing_write(all, options.limits, options.stop).ok().flatten();
    let is_long = |anomaly: &Anomaly| {
        let time =
            |one: Option<u32>| one.map_or(0, |one| collected.recorded[one as usize].invoked.0);
        Duration::from_nanos(time(anomaly.read).saturating_sub(time(anomaly.other))) >= LONGEST_LAG
    };
    let marked = collected.has_marks.then(|| missing(&collected.operations)).flatten();
    if let Some(lost) =
        marked.or_else(|| missing(&collected.with_last_reads_final()).filter(is_long))
    {
        judgement.message += "; an acknowledged write seems lost";
        verdict.warnings.push(format!(
            "a write seems lost, which does not violate {promise}. {}",
            headline(&lost)
        ));
    } else if collected.has_marks
        && let Ruling::Violated(anomaly) = decide(collected, Model::Eventual, options)
    {
        let headline = headline(&anomaly);
        verdict.warnings.push(format!(
            "the final reads violate eventual consistency, which {promise} allows. {headline}"
        ));
    }
}

/// Limits the search to what histories with unique values need.
fn with_short_search<'a>(options: &JudgeOptions<'a>, history: &History) -> JudgeOptions<'a> {
    let steps = options.limits.steps.min(10_000_000 + 300 * history.operations.len() as u64);
    JudgeOptions { limits: Limits { steps, ..options.limits }, ..options.clone() }
}

fn decide(collected: &Collected<'_>, model: Model, options: &JudgeOptions<'_>) -> Ruling {
    let is_eventual = model == Model::Eventual;
    let guessed = (is_eventual && !collected.has_marks).then(|| collected.with_last_reads_final());
    let operations = guessed.as_ref().unwrap_or(&collected.operations);
    match check(operations, model, options.limits, options.stop) {
        Err(halt) => Ruling::Halted(halt),
        Ok(Some(Anomaly { kind: AnomalyKind::Diverged | AnomalyKind::Lost, .. }))
            if guessed.is_some() =>
        {
            Ruling::Unclear("the last reads have not converged, but none is marked as final")
        }
        Ok(Some(anomaly)) => Ruling::Violated(anomaly),
        Ok(None) if is_eventual && collected.lacks_final_answers => {
            Ruling::Unclear("a node did not answer the final read of a key")
        }
        Ok(None) if is_eventual => converged_keys(operations),
        Ok(None) => Ruling::Holds(collected.keys),
    }
}

/// Counts the written keys whose final reads agree, in a history that does not violate `eventual`.
fn converged_keys(operations: &[Operation]) -> Ruling {
    let mut values = HashMap::new();
    if operations
        .iter()
        .any(|one| one.is_final && *values.entry(one.key).or_insert(one.read) != one.read)
    {
        return Ruling::Unclear(
            "the last reads disagree, but a write may have arrived between them",
        );
    }
    match operations
        .iter()
        .filter(|one| one.write.is_some() && values.remove(&one.key).is_some())
        .count()
    {
        0 => Ruling::Unclear("no key was read after its last write"),
        keys => Ruling::Holds(keys),
    }
}

fn verdict(promise: &str, judgement: CheckResult) -> TransactionVerdict {
    IsolationResult {
        judgement,
        proofs: Vec::new(),
        promise: promise.to_owned(),
        levels: Vec::new(),
    }
    .into()
}

fn conclude(collected: &Collected<'_>, name: &str, ruling: Ruling) -> TransactionVerdict {
    let undecided =
        |why| collected.result(Verdict::Unknown, format!("{name} is not decided: {why}"));
    let judgement = match ruling {
        Ruling::Holds(keys) => {
            let mut message = format!("{name} holds on {}", pluralized(keys, "key"));
            if keys < collected.keys {
                message +=
                    &format!(" of {}; the others lack writes or final reads", collected.keys);
            }
            collected.result(Verdict::Valid, message)
        }
        Ruling::Unclear(why) => undecided(why),
        Ruling::Halted(halt) => {
            let reached = "all keys are judged together".to_owned();
            let (reason, halt) = (why_halted(halt), Some(halt));
            let unknown = UnknownKey {
                key: None,
                reason: reason.to_owned(),
                halt,
                declined: None,
                explored: 0,
                reached,
            };
            CheckResult { unknown: vec![unknown], ..undecided(reason) }
        }
        Ruling::Violated(anomaly) => {
            let (violation, proof, summary) = explain::violation(collected, &anomaly);
            let message = format!("{name} is violated: {}", explain::rule(&anomaly).summary());
            let judged = collected.result(Verdict::Invalid, message);
            let mut verdict = verdict(name, CheckResult { violations: vec![violation], ..judged });
            verdict.isolation.proofs.push(proof);
            verdict.summaries.push(summary);
            return verdict;
        }
    };
    verdict(name, judgement)
}

/// Returns the verdict on a model that only clients who changed their node saw violated.
fn broken_by_moves(
    collected: &Collected<'_>,
    model: Model,
    anomaly: &Anomaly,
) -> TransactionVerdict {
    let message = format!(
        "{} holds while a client stays with one node, and is violated across nodes; the history does not say which is promised",
        model.name()
    );
    let mut verdict = verdict(model.name(), collected.result(Verdict::Unknown, message));
    verdict.warnings = vec![
        format!("across nodes: {}", explain::violation(collected, anomaly).2.headline),
        "record no `node` if a session follows its client, and otherwise a new process on each node".to_owned(),
    ];
    verdict
}

fn why_halted(halt: Halt) -> &'static str {
    match halt {
        Halt::Bytes => "the memory limit was reached",
        Halt::Stopped => "the search was stopped",
        Halt::Steps | Halt::Violated => "a short search did not decide it",
    }
}

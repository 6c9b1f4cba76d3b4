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
use crate::promise::{failed, pluralized, select};
use crate::{DecodeError, IsolationResult, JudgeOptions, Rule, TransactionVerdict, Workload};
use checker::registers::{Anomaly, AnomalyKind, Model, Operation, check, missing_write};
use checker::transactions::Level;
use checker::{CheckResult, Halt, Limits, UnknownKey, Verdict};
use collect::{Collected, Sessions, found, stored};
use history::{Header, History};
use std::collections::{HashMap, HashSet};
use std::time::Duration;

/// The models that are defined only for registers.
pub(crate) const OWN_MODELS: &[&str] =
    &[Model::OrderedSequential.name(), Model::ReadAfterWrite.name()];

/// Returns the model by which the registers of `workload` are judged if `consistency` is promised.
/// Returns `None` for other workloads, for linearizability and for isolation levels.
#[must_use]
pub fn register_model(workload: &dyn Workload, consistency: Option<&str>) -> Option<Model> {
    if has_models(workload) { Model::from_name(consistency?) } else { None }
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
enum ModelOutcome {
    /// The model holds on this number of keys.
    Holds(usize),
    Violated(Anomaly),
    Halted(Halt),
    /// The history cannot settle the question, for this reason.
    Unclear(&'static str),
    /// The history shows too little, for this reason.
    Untested(&'static str),
}

/// Judges a history by `promise`. Linearizability implies every promise, and may be easier to
/// decide if values repeat.
pub(crate) fn judge(
    decoder: &RegisterDecoder,
    promise: &str,
    history: &History,
    options: &JudgeOptions<'_>,
) -> Result<TransactionVerdict, DecodeError> {
    let valid_if_linearizable = || {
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
        return match valid_if_linearizable() {
            Some(verdict) => Ok(verdict),
            None => judge_level(decoder, promise, &collected, options),
        };
    };

    // Try a short search, then linearizability, and only then the full search.
    let short_search = with_short_search(options, history);
    let mut outcome = decide(&collected, model, &short_search);
    let is_undecided = matches!(
        outcome,
        ModelOutcome::Halted(_) | ModelOutcome::Unclear(_) | ModelOutcome::Untested(_)
    );
    if (options.certify || is_undecided)
        && let Some(verdict) = valid_if_linearizable()
    {
        return Ok(verdict);
    }
    if let ModelOutcome::Halted(_) = outcome {
        outcome = decide(&collected, model, options);
    }

    // The model holds with one session per node. Clients changed nodes, so check their whole sessions too.
    if matches!(outcome, ModelOutcome::Holds(_)) && collected.has_moves {
        if model.has_sessions()
            && let Some(verdict) = valid_if_linearizable()
        {
            return Ok(verdict);
        }
        collected = Collected::new(decoder, history, Sessions::AcrossNodes)?;
        outcome = decide(&collected, model, options);
        if model.has_sessions()
            && let ModelOutcome::Violated(anomaly) = &outcome
        {
            return Ok(broken_by_moves(&collected, model, anomaly));
        }
    }

    let holds = matches!(outcome, ModelOutcome::Holds(_));
    let mut verdict = conclude(&collected, model.name(), outcome);
    add_unexplained(&mut verdict, decoder, history, model, &short_search);
    if holds {
        warn_of_last_reads(&mut verdict, &collected, &short_search);
    }
    Ok(verdict)
}

/// A read of a value that was never written explains no other violation. So if the `verdict` has one, this judges the
/// history again without such reads, and adds what remains.
fn add_unexplained(
    verdict: &mut TransactionVerdict,
    decoder: &RegisterDecoder,
    history: &History,
    model: Model,
    options: &JudgeOptions<'_>,
) {
    let IsolationResult { judgement, proofs, .. } = &mut verdict.isolation;
    if judgement.violations.first().and_then(Rule::of) != Some(Rule::UnwrittenValue) {
        return;
    }

    let writes = history.operations.iter().filter(|operation| !failed(operation));
    let written =
        HashSet::<_>::from_iter(writes.filter_map(|write| Some((&write.key, stored(write)?))));
    let rest = select(history, |read| match found(read).filter(|_| read.f == "read") {
        Some(value) => {
            value == history.header.initial_of(read.key.as_deref())
                || written.contains(&(&read.key, value))
        }
        None => true,
    });
    let Ok(collected) = Collected::new(decoder, &rest, Sessions::AtOneNode) else { return };

    if let ModelOutcome::Violated(anomaly) = decide(&collected, model, options)
        && explain::rule(&anomaly) != Rule::UnwrittenValue
    {
        let (violation, proof, summary) = explain::violation(&collected, &anomaly);
        judgement.violations.push(violation);
        proofs.push(proof);
        verdict.summaries.push(summary);
    }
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
    let has_refusals = collected.operations.iter().any(|operation| operation.refused.is_some());
    if has_refusals && let Some(of_refusals) = judge_refusals(decoder, promise, collected, options)?
    {
        return Ok(of_refusals);
    }
    if judged.warnings.is_empty() {
        warn_of_last_reads(&mut judged, collected, &with_short_search(options, collected.history));
    }
    Ok(judged)
}

/// Judges a history with refused compare-and-sets by the model of registers that the promised level implies.
/// Returns `None` if the verdict on the transactions stands.
fn judge_refusals(
    decoder: &RegisterDecoder,
    promise: &str,
    collected: &Collected<'_>,
    options: &JudgeOptions<'_>,
) -> Result<Option<TransactionVerdict>, DecodeError> {
    let Promise { level, criterion, .. } = Promise::from_name(promise);
    let implies = |weaker| criterion == Criterion::Level && level.implies(weaker);

    // For single operations, this level amounts to linearizability.
    if implies(Level::StrongSnapshotIsolation) {
        let by_linearizability = decoder.judge(collected.history, options)?;
        return Ok(Some(verdict(promise, by_linearizability)));
    }

    let is_sequential = implies(Level::StrongSessionSnapshotIsolation);
    // Without sessions, any committed value explains a refusal.
    let model = if is_sequential { Model::Sequential } else { Model::Eventual };
    let outcome = decide(collected, model, options);
    let applies_to_level = match &outcome {
        ModelOutcome::Violated(anomaly) if anomaly.kind == AnomalyKind::Unwritten => {
            level.implies(Level::ReadCommitted)
        }
        ModelOutcome::Violated(_) | ModelOutcome::Halted(_) => is_sequential,
        ModelOutcome::Holds(_) | ModelOutcome::Unclear(_) | ModelOutcome::Untested(_) => false,
    };
    Ok(applies_to_level.then(|| conclude(collected, promise, outcome)))
}

/// Says in a valid verdict if the last reads lack a write, or if the final reads disagree.
fn warn_of_last_reads(
    verdict: &mut TransactionVerdict,
    collected: &Collected<'_>,
    options: &JudgeOptions<'_>,
) {
    let IsolationResult { promise, judgement, .. } = &mut verdict.isolation;
    let headline = |anomaly: &Anomaly| {
        let (.., summary) = explain::violation(collected, anomaly);
        summary.headline
    };

    if let Some(lost) = seemingly_lost_write(collected, options) {
        judgement.message += "; an acknowledged write seems lost";
        verdict.warnings.push(format!(
            "a write seems lost, which does not violate {promise}. {}",
            headline(&lost)
        ));
    } else if collected.has_marks
        && let ModelOutcome::Violated(anomaly) = decide(collected, Model::Eventual, options)
    {
        let headline = headline(&anomaly);
        verdict.warnings.push(format!(
            "the final reads violate eventual consistency, which {promise} allows. {headline}"
        ));
    }
}

/// Finds an acknowledged write that the final reads lack, or that the last reads lack after a long time.
fn seemingly_lost_write(collected: &Collected<'_>, options: &JudgeOptions<'_>) -> Option<Anomaly> {
    let find_missing_write =
        |all: &[Operation]| missing_write(all, options.limits, options.stop).ok().flatten();
    if collected.has_marks
        && let Some(lost) = find_missing_write(&collected.operations)
    {
        return Some(lost);
    }
    // A last read that is not marked as final may merely lag, so only a long absence counts.
    let missing = find_missing_write(&collected.with_last_reads_final())?;
    let invoked_ns =
        |place: Option<u32>| place.map_or(0, |place| collected.recorded[place as usize].invoked.0);
    let read_ns = invoked_ns(missing.read);
    let write_ns = invoked_ns(missing.other);
    let lag = Duration::from_nanos(read_ns.saturating_sub(write_ns));
    (lag >= LONGEST_LAG).then_some(missing)
}

/// Limits the search to what histories with unique values need.
fn with_short_search<'a>(options: &JudgeOptions<'a>, history: &History) -> JudgeOptions<'a> {
    const BASE_STEPS: u64 = 10_000_000;
    const STEPS_PER_OPERATION: u64 = 300;
    let enough = BASE_STEPS + STEPS_PER_OPERATION * history.operations.len() as u64;
    let steps = options.limits.steps.min(enough);
    JudgeOptions { limits: Limits { steps, ..options.limits }, ..options.clone() }
}

/// Checks one model. If no read is marked as final, `eventual` takes the last reads instead, which cannot prove a loss
/// or a divergence.
fn decide(collected: &Collected<'_>, model: Model, options: &JudgeOptions<'_>) -> ModelOutcome {
    let is_eventual = model == Model::Eventual;
    let guessed = (is_eventual && !collected.has_marks).then(|| collected.with_last_reads_final());
    let operations = guessed.as_ref().unwrap_or(&collected.operations);
    match check(operations, model, options.limits, options.stop) {
        Err(halt) => ModelOutcome::Halted(halt),
        Ok(Some(Anomaly { kind: AnomalyKind::Diverged | AnomalyKind::Lost, .. }))
            if guessed.is_some() =>
        {
            ModelOutcome::Unclear("the last reads have not converged, but none is marked as final")
        }
        Ok(Some(anomaly)) => ModelOutcome::Violated(anomaly),
        Ok(None) if is_eventual && collected.lacks_final_answers => {
            ModelOutcome::Untested("a node did not answer the final read of a key")
        }
        Ok(None) if is_eventual => converged_keys(operations),
        Ok(None) => ModelOutcome::Holds(collected.keys),
    }
}

/// Counts the written keys whose final reads agree, in a history that does not violate `eventual`.
fn converged_keys(operations: &[Operation]) -> ModelOutcome {
    let mut final_values = HashMap::new();
    let mut final_reads = operations.iter().filter(|operation| operation.is_final);
    let reads_disagree = final_reads.any(|operation| {
        let first_value = *final_values.entry(operation.key).or_insert(operation.read);
        first_value != operation.read
    });
    if reads_disagree {
        return ModelOutcome::Unclear(
            "the last reads disagree, but a write may have arrived between them",
        );
    }
    let writes = operations.iter().filter(|operation| operation.write.is_some());
    // Removing a key makes it count only once.
    let converged = writes.filter_map(|write| final_values.remove(&write.key)).count();
    match converged {
        0 => ModelOutcome::Untested("no key was read after its last write"),
        keys => ModelOutcome::Holds(keys),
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

/// Converts the outcome for the promise called `name` to a verdict, with the proof of a violation.
fn conclude(collected: &Collected<'_>, name: &str, outcome: ModelOutcome) -> TransactionVerdict {
    let undecided =
        |why| collected.result(Verdict::Unknown, format!("{name} is not decided: {why}"));

    let judgement = match outcome {
        ModelOutcome::Holds(keys) => {
            let mut message = format!("{name} holds on {}", pluralized(keys, "key"));
            if keys < collected.keys {
                message +=
                    &format!(" of {}; the others lack writes or final reads", collected.keys);
            }
            collected.result(Verdict::Valid, message)
        }
        ModelOutcome::Unclear(why) => undecided(why),
        ModelOutcome::Untested(why) => {
            return TransactionVerdict { lacks_evidence: true, ..verdict(name, undecided(why)) };
        }
        ModelOutcome::Halted(halt) => {
            let reached = "all keys are judged together".to_owned();
            let reason = why_halted(halt);
            let halt = Some(halt);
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
        ModelOutcome::Violated(anomaly) => {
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
    let (.., summary) = explain::violation(collected, anomaly);
    verdict.warnings = vec![
        format!("across nodes: {}", summary.headline),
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

//! `lock`: clients acquire leased locks, and make writes that are guarded by fencing tokens.
//!
//! | file | question |
//! |---|---|
//! | `operation` | which operations are there, and how does a store perform them? |
//! | `generate` | what does a client do next? |
//! | `evidence` | which answers must a run provoke? |
//! | `tenures` | did each lock have one holder at a time, for as long as its lease promised? |
//! | `fencing` | did every token come from an acquire, and did it keep old holders from writing? |
//! | `folding` | which violations does another one explain? |
//!
//! The guarded values are judged as registers. Foreign histories have only `acquire` and `release`,
//! without leases. Such a lock never expires, so it is judged as a linearizable object.

mod evidence;
mod fencing;
mod folding;
mod generate;
mod operation;
mod tenures;

use crate::PlantedViolation::{RepeatedAnswer, SwappedAnswers};
use crate::builtin::register::Registers;
use crate::client::store::StoreProgram;
use crate::decode::lock::LockDecoder;
use crate::generator::opening::Opening;
use crate::promise::{WorkloadVerdict, judge_whole_or_excerpt, part};
use crate::properties::{AnswerSource, Properties};
use crate::{
    DecodeError, Examination, Generator, Invocation, JudgeOptions, Settings, Workload, decode,
};
use checker::specs::lock::Lock;
use checker::{CheckResult, Verdict};
use history::{History, NodeId, Operation};
use operation::{LockFunction, LockOperation};

/// The workload `lock`.
pub(crate) struct Locks;

impl Workload for Locks {
    fn name(&self) -> &'static str {
        "lock"
    }

    fn about(&self) -> &'static str {
        "locks with leases and fencing tokens, and writes that they guard"
    }

    fn functions(&self) -> &'static [&'static str] {
        operation::FUNCTIONS
    }

    fn properties(&self) -> Properties {
        Properties {
            promise: Some(
                "A lock has one holder until it is released or its lease ends, and only the newest, highest token is valid.",
            ),
            has_independent_keys: false,
            shows_written_values: false,
            without_result: &["revoke"],
            needed_answers: evidence::NEEDED,
            answers: AnswerSource::Items("acquire"),
            violations: &[SwappedAnswers, RepeatedAnswer],
            ..Properties::DEFAULT
        }
    }

    fn generator(&self, settings: &Settings) -> Option<Box<dyn Generator>> {
        Some(Box::new(
            Opening::new(evidence::opening, generate::LockGenerator::new(settings), settings)
                .with_one_player(),
        ))
    }

    fn recovery(&self, node: NodeId, _: u64) -> Vec<Invocation> {
        vec![generate::grant(), generate::read(&format!("recovery-{node}"))]
    }

    fn quiet(&self) -> std::time::Duration {
        generate::EXPIRY_TIME
    }

    fn on_store(&self) -> Option<StoreProgram> {
        Some(|store, invocation| Box::pin(operation::perform(store, invocation)))
    }

    fn judge(
        &self,
        history: &History,
        options: &JudgeOptions<'_>,
    ) -> Result<CheckResult, DecodeError> {
        Ok(self.judge_with_evidence(history, options)?.result)
    }

    fn judge_with_evidence(
        &self,
        history: &History,
        options: &JudgeOptions<'_>,
    ) -> Result<Examination, DecodeError> {
        if operation::have_leases(&history.operations) {
            return judge_whole_or_excerpt(history, |is_excerpt| {
                judge_with_leases(history, options, is_excerpt)
            });
        }
        decode::refuse_initial_value(history)?;
        decode::judge(&LockDecoder, &Lock::default(), history, options).map(Examination::from)
    }

    fn describe(&self, operation: &Operation) -> String {
        match LockOperation::decode(operation) {
            Ok(decoded) => decoded.to_string(),
            Err(_) => decode::describe(&LockDecoder, operation),
        }
    }
}

/// Returns whether the answer of an operation on a leased lock has the form of its function. Returns `None` for another
/// operation, and for an answer that would look the same in any notation.
pub(crate) fn has_expected_form(operation: &Operation) -> Option<bool> {
    let decoded = LockOperation::decode(operation).ok()?;
    let answer = decoded.answer?;
    let is_whole = |field: &str| (!answer[field].is_null()).then(|| answer[field].is_u64());
    match decoded.function {
        _ if decoded.why_impossible().is_some() => Some(false),
        LockFunction::Acquire { .. } => answer.is_u64().then_some(true),
        LockFunction::Read => match (is_whole("token"), is_whole("value")) {
            (_, Some(false)) => Some(false),
            (token, value) => token.and(value),
        },
        _ => Some(true),
    }
}

/// Judges the tenures, the guarded values as registers, and the fencing tokens. Reports the violations that no other
/// explains.
fn judge_with_leases(
    history: &History,
    options: &JudgeOptions<'_>,
    is_excerpt: bool,
) -> Result<Examination, DecodeError> {
    let decoded = history.operations.iter().map(LockOperation::decode);
    let mut operations = decoded.collect::<Result<Vec<_>, _>>()?;
    let tenures = tenures::judge(&operations);
    let mut all = tenures.violations().to_vec();
    // An excerpt omits acquires and writes, so only its first violation counts.
    if is_excerpt && !all.is_empty() {
        all.truncate(1);
        return Ok(WorkloadVerdict::Invalid(all).into());
    }
    let unissued = fencing::unissued_token(&operations);
    if !is_excerpt {
        all.extend(unissued.clone());
    }

    let mut found = Vec::new();
    if let Some((stale, rest)) = folding::without_stale_answers(&all, &operations) {
        found.push(stale);
        operations = rest;
        all = tenures::judge(&operations).violations().to_vec();
        all.extend(unissued.clone());
    }

    let accesses = Vec::from_iter(operations.iter().filter_map(LockOperation::on_register));
    let mut values = Registers::Unique.judge(&part(history, accesses.iter()), options)?;
    // A lost value looks like a late write too.
    if values.ruling != Verdict::Invalid {
        all.extend(fencing::late_write(&operations));
        all.extend(unissued.filter(|_| all.is_empty()));
    }
    for unexplained in folding::unexplained(&all, &operations) {
        if found.iter().all(|other| other.rule != unexplained.rule) {
            found.push(unexplained);
        }
    }
    if found.is_empty() {
        let has_no_objection = accesses.is_empty() || values.ruling == Verdict::Valid;
        return Ok(if has_no_objection { tenures.into() } else { values.into() });
    }

    found.sort_by_key(|violation| violation.operations.iter().max().copied());
    let mut examination = Examination::from(WorkloadVerdict::Invalid(found));
    let invented = folding::invented_values(&operations);
    // Keep the violations of values that no violation of the lock explains. None explains an invented value.
    values.violations.retain(|value| {
        value.operations.iter().any(|index| invented.contains(index))
            || !all.iter().any(|cause| folding::explains(cause, &value.operations, &operations))
    });
    examination.result.violations.append(&mut values.violations);
    Ok(examination)
}

#[cfg(test)]
mod tests;

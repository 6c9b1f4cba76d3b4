//! `lock`: clients acquire locks with leases, and write with the fencing token as a condition.
//!
//! | file | question |
//! |---|---|
//! | `operation` | which operations are there, and how does a store perform them? |
//! | `generate` | what does a client do next? |
//! | `tenures` | did each lock have one holder at a time, for as long as its lease promised? |
//!
//! The values that the locks guard are judged as registers. Histories of other tools have only `acquire` and `release`,
//! without leases. Such a lock never changes hands by itself, so it is judged as a linearizable object.

mod generate;
mod operation;
mod tenures;

use crate::decode::lock::LockDecoder;
use crate::kv::Kv;
use crate::store::StoreProgram;
use crate::{DecodeError, Generator, Invocation, JudgeOptions, Settings, Workload, decode};
use checker::specs::lock::Lock;
use checker::{Judgement, Ruling};
use history::{History, NodeId, Operation};
use operation::LockOperation;

/// The workload `lock`.
pub(crate) struct Locks;

impl Workload for Locks {
    fn name(&self) -> &'static str {
        "lock"
    }

    fn about(&self) -> &'static str {
        "locks with leases and fencing tokens, and writes that they guard"
    }

    fn check(&self) -> &'static str {
        "linearizable"
    }

    fn functions(&self) -> &'static [&'static str] {
        operation::FUNCTIONS
    }

    fn generator(&self, settings: &Settings) -> Option<Box<dyn Generator>> {
        Some(Box::new(generate::LockGenerator::new(settings)))
    }

    fn recovery(&self, node: NodeId, _: u64) -> Vec<Invocation> {
        vec![generate::grant(), generate::read(&format!("recovery-{node}"))]
    }

    fn on_store(&self) -> Option<StoreProgram> {
        Some(|store, invocation| Box::pin(operation::perform(store, invocation)))
    }

    fn judge(
        &self,
        history: &History,
        options: &JudgeOptions<'_>,
    ) -> Result<Judgement, DecodeError> {
        if history.operations.iter().any(operation::needs_leases) {
            return judge_with_leases(history, options);
        }
        if !history.header.initial.is_null() {
            let problem = "this workload begins with nothing".to_owned();
            return Err(DecodeError::of_initial(&history.header.initial, problem));
        }
        decode::judge(&LockDecoder, &Lock::default(), history, options)
    }

    fn describe(&self, operation: &Operation) -> String {
        match LockOperation::decode(operation) {
            Ok(decoded) => decoded.to_string(),
            Err(_) => decode::describe(&LockDecoder, operation),
        }
    }
}

fn judge_with_leases(
    history: &History,
    options: &JudgeOptions<'_>,
) -> Result<Judgement, DecodeError> {
    let decoded = history.operations.iter().map(LockOperation::decode);
    let operations = decoded.collect::<Result<Vec<_>, _>>()?;
    let locks = Judgement::from(tenures::judge(&operations));
    if locks.ruling == Ruling::Invalid {
        return Ok(locks);
    }
    let accesses: Vec<Operation> =
        operations.iter().filter_map(LockOperation::on_register).collect();
    let values = Kv.judge(&crate::judge::part(history, accesses.iter()), options)?;
    Ok(if accesses.is_empty() || values.ruling == Ruling::Valid { locks } else { values })
}

#[cfg(test)]
mod tests;

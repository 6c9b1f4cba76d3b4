//! Checks histories of registers against the models that are weaker than linearizability.
//!
//! ```
//! use checker::registers::{Model, Operation, check};
//!
//! let (writer, reader, key) = (0, 1, 0);
//! let history = [
//!     Operation::new(writer, key, 0, Some(1)).writing(7),
//!     Operation::new(reader, key, 2, Some(3)).reading(Operation::INITIAL),
//! ];
//! let anomaly = |model| check(&history, model, checker::Limits::default(), &|| false).unwrap();
//! assert!(anomaly(Model::Sequential).is_none());
//! assert!(anomaly(Model::ReadAfterWrite).is_some());
//! ```
//!
//! The *source* of a read is the write whose value the read returned. If each value is written
//! once, the sources are known. Otherwise `sources` lists the candidates, and `guesses` and
//! `backtracking` choose among them. A history with its sources is an `execution`, which `route`
//! hands to one of four modules:
//!
//! | module | models |
//! |---|---|
//! | `regular` | read-after-write; also measures how stale reads were |
//! | `sessions` | causal, PRAM and the four session guarantees |
//! | `sequential` | sequential, with or without writes in real-time order |
//! | `convergence` | eventual; also finds writes that final reads show to be lost |
//!
//! Most of these models relate operations on different keys, so a history is not split by key.
//! A write of unknown outcome happened if it is a source. Otherwise it is left out, because a legal
//! execution stays legal without it.

mod anomaly;
mod backtracking;
mod convergence;
mod dependencies;
mod execution;
mod guesses;
mod model;
mod operation;
mod regular;
mod route;
mod sequential;
mod sessions;
mod simplify;
mod sources;
mod write_orders;

pub use anomaly::{Anomaly, AnomalyKind, Link, Step};
pub use model::Model;
pub use operation::Operation;
pub use regular::StaleRead;

use crate::{Budget, Halt, Limits};
use convergence::WriteOrder;
use execution::{Execution, NONE, UNWRITTEN};
use sources::Candidates;

/// An upper estimate of the memory that a check needs for each operation, without the search.
const BYTES_PER_OPERATION: u64 = 140;

/// Returns a proof that `operations` violate `model`, or `None` if the model holds. The operations
/// are in the order of their invocations.
///
/// # Errors
/// When a limit is reached, or `stop` returns true, before the model is decided.
pub fn check(
    operations: &[Operation],
    model: Model,
    limits: Limits,
    stop: &(dyn Fn() -> bool + Sync),
) -> Result<Option<Anomaly>, Halt> {
    let mut budget = Budget::new(limits, stop);
    budget.reserve(BYTES_PER_OPERATION * operations.len() as u64)?;
    let candidates = Candidates::new(operations);
    let anomaly = guesses::search(&candidates, model, &mut budget)?;
    Ok(anomaly.map(|anomaly| simplify::simplest(anomaly, &candidates, model, &mut budget)))
}

/// Returns an acknowledged write that is newer than what each final read of its key returned, by
/// causality or by real time. Most models allow that. A read with several possible sources is
/// ignored, unless it is final: then it counts as having returned the freshest.
///
/// # Errors
/// When a limit is reached, or `stop` returns true.
pub fn missing_write(
    operations: &[Operation],
    limits: Limits,
    stop: &(dyn Fn() -> bool + Sync),
) -> Result<Option<Anomaly>, Halt> {
    let mut budget = Budget::new(limits, stop);
    budget.reserve(BYTES_PER_OPERATION * operations.len() as u64)?;
    let candidates = Candidates::new(operations);
    let mut sources = candidates.freshest();
    for (read, source) in (0_u32..).zip(&mut sources) {
        let is_final = operations[read as usize].is_final;
        let is_ignored = *source == UNWRITTEN || (!is_final && candidates.is_ambiguous(read));
        if is_ignored {
            *source = NONE;
        }
    }
    let found = Execution::judge(operations, &sources, |execution| {
        let order = WriteOrder { is_shared: false, has_real_time: true };
        convergence::lost_write(execution, order, &mut budget)
    })?;
    // `judge` may also report anomalies that violate every model. They are not asked for here.
    Ok(found.filter(|anomaly| anomaly.kind == AnomalyKind::Lost))
}

/// Returns the reads whose value had been replaced before they began. A read with several possible
/// sources counts as having returned the freshest.
pub fn stale_reads(operations: &[Operation]) -> Vec<StaleRead> {
    regular::stale_reads(operations, &Candidates::new(operations).freshest())
}

//! Chooses the algorithms that decide a model.

use super::anomaly::Anomaly;
use super::execution::Execution;
use super::model::Model;
use super::operation::Operation;
use super::{convergence, regular, sequential, sessions};
use crate::{Budget, Halt};

/// The steps for each operation in which the order of a usual sequential store is found.
const QUICK_STEPS: u64 = 50;
/// Below this length, checking the sessions is cheaper than looking for such an order.
const FEW_OPERATIONS: usize = 5000;
/// The steps that are charged for sorting one operation into an execution.
const SORTING_STEPS: u64 = 4;

/// Returns an anomaly unless the model holds for these sources.
pub(super) fn judge(
    operations: &[Operation],
    sources: &[u32],
    model: Model,
    budget: &mut Budget<'_>,
) -> Result<Option<Anomaly>, Halt> {
    budget.spend(SORTING_STEPS * sources.len() as u64)?;
    Execution::judge(operations, sources, |execution| decide(execution, model, budget))
}

/// Returns an anomaly unless the model holds for this execution. Cheap checks come first.
fn decide(
    execution: &Execution<'_>,
    model: Model,
    budget: &mut Budget<'_>,
) -> Result<Option<Anomaly>, Halt> {
    let is_ordered = model == Model::OrderedSequential;
    let order = convergence::WriteOrder {
        is_shared: model.implies(Model::Sequential),
        has_real_time: is_ordered,
    };
    if model.implies(Model::Causal)
        && let Some(lost) = convergence::lost_write(execution, order, budget)?
    {
        return Ok(Some(lost));
    }

    // Most stores order their writes in real time, and that leaves the search few choices. Such an
    // order settles all models of sessions, however stale the reads are.
    let steps = QUICK_STEPS * execution.accesses.len() as u64;
    let mut finds_order_quickly = |in_real_time| {
        budget.at_most(steps, |budget| sequential::check(execution, in_real_time, budget))
            == Ok(None)
    };

    match model {
        Model::ReadAfterWrite => Ok(regular::check(execution)),
        Model::Eventual => Ok(convergence::check(execution)),
        _ if execution.accesses.len() < FEW_OPERATIONS && !model.implies(Model::Sequential) => {
            sessions::check(execution, model, budget)
        }
        // Try writes in real-time order first. Sequential consistency also gets a try without it.
        _ if finds_order_quickly(true)
            || model == Model::Sequential && finds_order_quickly(false) =>
        {
            Ok(None)
        }
        // A violation of causality needs no search, and has the simpler proof.
        Model::OrderedSequential | Model::Sequential => {
            match sessions::check(execution, Model::Causal, budget)? {
                Some(anomaly) => Ok(Some(anomaly)),
                None => sequential::check(execution, is_ordered, budget),
            }
        }
        _ => sessions::check(execution, model, budget),
    }
}

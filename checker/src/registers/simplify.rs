//! Makes a proof by cycles easier to read. The other proofs are short paths already.

use super::anomaly::{Anomaly, AnomalyKind};
use super::guesses::search;
use super::model::Model;
use super::operation::Operation;
use super::sources::Candidates;
use crate::Budget;

/// The largest counterexample from which operations are removed one by one.
const MAX_SHRUNK: usize = 300;
/// The size at which no simpler proof is sought: no other sources, two cases, four operations.
const SIMPLE_ENOUGH: (bool, usize, usize) = (false, 2, 4);
/// The step limit for judging a part of a counterexample.
const SHRINKING_STEPS: u64 = 100_000;
/// The step limit for finding further violations, about a tenth of a second.
const COMPARING_STEPS: u64 = 5_000_000;

/// Returns the simplest of several proofs. The first contradiction in a history often needs many
/// cases, so its last read is ignored to find the next one.
pub(super) fn simplest(
    first: Anomaly,
    candidates: &Candidates<'_>,
    model: Model,
    budget: &mut Budget<'_>,
) -> Anomaly {
    let size = |anomaly: &Anomaly| {
        (anomaly.has_other_sources, anomaly.cases.len(), anomaly.operations.len())
    };
    let mut best = shrink(first, candidates, model, budget);
    if best.kind != AnomalyKind::NoOrder {
        return best;
    }
    let mut rest = Vec::from_iter(candidates.operations.iter().map(unmarked));
    let mut last_proof = best.operations.clone();
    budget.at_most(COMPARING_STEPS, |budget| {
        while size(&best) > SIMPLE_ENOUGH {
            let is_plain_read = |index: &&u32| rest[**index as usize].write.is_none();
            let Some(&read) = last_proof.iter().rfind(is_plain_read) else { break };
            // A read without a value is ignored.
            let erased_value = rest[read as usize].read.take();
            if erased_value.is_none() {
                break;
            }
            let Ok(Some(next)) = search(&Candidates::new(&rest), model, budget) else { break };
            let next = shrink(next, candidates, model, budget);
            last_proof.clone_from(&next.operations);
            // An ignored read can still order other operations, but the proof would lack its source.
            let is_judged = |index: &u32| {
                rest[*index as usize].read == candidates.operations[*index as usize].read
            };
            if size(&next) < size(&best) && last_proof.iter().all(is_judged) {
                best = next;
            }
        }
    });
    best
}

/// Only all final reads of a key together can show a loss, so a part of a history has none.
fn unmarked(operation: &Operation) -> Operation {
    Operation { is_final: false, ..*operation }
}

/// Removes the operations that a proof by cycles does not need.
fn shrink(
    mut anomaly: Anomaly,
    candidates: &Candidates<'_>,
    model: Model,
    budget: &mut Budget<'_>,
) -> Anomaly {
    // A part of the history could lack some of the possible sources of an ambiguous read.
    let is_certain = || anomaly.operations.iter().all(|index| !candidates.is_ambiguous(*index));
    if anomaly.kind != AnomalyKind::NoOrder
        || anomaly.operations.len() > MAX_SHRUNK
        || !is_certain()
    {
        return anomaly;
    }
    let sources = candidates.latest();
    for removed in anomaly.operations.clone().into_iter().rev() {
        let mut kept = anomaly.operations.clone();
        kept.retain(|index| *index != removed);
        // The source of a read that stays must stay too.
        if kept.iter().any(|index| sources[*index as usize] == removed) {
            continue;
        }
        let part = Vec::from_iter(
            kept.iter().map(|index| unmarked(&candidates.operations[*index as usize])),
        );
        let judge = |budget: &mut Budget<'_>| search(&Candidates::new(&part), model, budget);
        if let Ok(Some(smaller)) = budget.at_most(SHRINKING_STEPS, judge) {
            anomaly = smaller.renumbered(|place| kept[place as usize]);
        }
    }
    anomaly
}

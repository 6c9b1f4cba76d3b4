//! Makes a proof by cycles easier to read. The other proofs are short paths already.

use super::anomaly::{Anomaly, AnomalyKind};
use super::guesses::search;
use super::model::Model;
use super::operation::Operation;
use super::sources::Candidates;
use crate::Budget;

/// The largest counterexample from which operations are removed one by one.
const MAX_SHRUNK: usize = 300;
/// The size at which no simpler proof is sought.
const SIMPLE_ENOUGH: ProofSize = ProofSize { has_other_sources: false, cases: 2, operations: 4 };
/// The step limit for judging a part of a counterexample.
const SHRINKING_STEPS: u64 = 100_000;
/// The step limit for finding further violations, about a tenth of a second.
const COMPARING_STEPS: u64 = 5_000_000;

/// How hard a proof is to read. The fields are compared in this order.
#[derive(PartialEq, PartialOrd)]
struct ProofSize {
    has_other_sources: bool,
    cases: usize,
    operations: usize,
}

fn size(anomaly: &Anomaly) -> ProofSize {
    ProofSize {
        has_other_sources: anomaly.has_other_sources,
        cases: anomaly.cases.len(),
        operations: anomaly.operations.len(),
    }
}

/// Returns the simplest of several proofs. The first contradiction in a history often needs many
/// cases, so its last read is ignored to find the next one.
pub(super) fn simplest(
    first: Anomaly,
    candidates: &Candidates<'_>,
    model: Model,
    budget: &mut Budget<'_>,
) -> Anomaly {
    let mut best = shrink(first, candidates, model, budget);
    if best.kind != AnomalyKind::NoOrder {
        return best;
    }

    // A copy of the history in which no read is marked as final.
    let mut rest = Vec::from_iter(candidates.operations.iter().map(unmarked));
    let mut last_proof = best.operations.clone();
    budget.at_most(COMPARING_STEPS, |budget| {
        while size(&best) > SIMPLE_ENOUGH && ignore_last_read(&last_proof, &mut rest) {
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

/// Erases the value of the last plain read in `proof`, so that a search ignores the read. Returns
/// false if there is no value to erase.
fn ignore_last_read(proof: &[u32], operations: &mut [Operation]) -> bool {
    let is_plain_read = |index: &&u32| operations[**index as usize].write.is_none();
    let Some(&read) = proof.iter().rfind(is_plain_read) else { return false };
    operations[read as usize].read.take().is_some()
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
    if anomaly.kind != AnomalyKind::NoOrder || anomaly.operations.len() > MAX_SHRUNK {
        return anomaly;
    }
    // A part of the history could lack some of the possible sources of an ambiguous read.
    if anomaly.operations.iter().any(|index| candidates.is_ambiguous(*index)) {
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

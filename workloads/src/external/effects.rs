//! Finds out what the answers of a valid history did, and whether any of them could have been wrong.

use super::evaluator::TextId;
use super::spec::{Decoder, Possible};
use crate::decode::Decode;
use crate::generator::is_recovery_key;
use checker::{Call, Order};
use history::{Operation, Outcome};
use std::collections::{BTreeSet, HashMap};

/// In how many states the results of an operation are compared.
const SAMPLE_STATES: usize = 16;

/// What a model says about the operations of a run. Operations are named by the indexes of their invocations.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct ModelEffects {
    /// The functions that only read.
    pub reads: &'static [&'static str],
    /// The functions that cannot complete in some state.
    pub waiting: BTreeSet<&'static str>,
    /// The answered operations that are no reads, and left the state as it was.
    pub unchanged: BTreeSet<u64>,
    /// Those of them that could have changed the state with another answer.
    pub declined: BTreeSet<u64>,
}

impl ModelEffects {
    /// Follows a legal order of each key, and notes the answers without an effect and the functions that may wait.
    /// Returns `None` if a step cannot be evaluated.
    pub(super) fn follow(
        &mut self,
        decoder: &Decoder<'_>,
        orders: &[Order],
        functions: &[&'static str],
    ) -> Option<()> {
        let operations = &decoder.history.operations;
        let by_index: HashMap<u64, &Operation> =
            operations.iter().map(|operation| (operation.index, operation)).collect();
        let mut states = HashMap::new();

        for index in orders.iter().flat_map(|order| &order.operations) {
            let operation = *by_index.get(index)?;
            let key = operation.key.as_deref();
            let state = states.entry(key).or_insert_with(|| decoder.start_of(key));
            let call = decoder.calls(&[operation]).pop()?;
            if call.answer.is_some() && !call.op.input.is_read && !has_effect(state, &call)? {
                // A change is declined if another answer would have changed the state.
                let is_declined = state.can_change(&call.op, None)?;
                self.note_unchanged(operation, is_declined);
            }
            state.states = state.after(&call.op, call.answer.as_ref().map(|answer| &answer.ret))?;
        }

        // A function may wait if the model allows it no result in the last state of a key. The survey, which
        // explores only states near the initial one, may not have reached that state.
        for operation in operations {
            if !matches!(operation.outcome, Outcome::Ok { .. })
                && let Some(state) = states.get(&operation.key.as_deref())
                && state.results(&decoder.op(operation).ok()?)?.is_empty()
            {
                self.waiting.extend(functions.iter().find(|f| operation.f == **f));
            }
        }
        Some(())
    }

    /// Notes an answered operation that is not a read, and left the state as it was.
    fn note_unchanged(&mut self, operation: &Operation, is_declined: bool) {
        if is_declined {
            self.declined.insert(operation.index);
        }
        // A run may have asked a recovered node for nothing but such an operation.
        if is_declined || !operation.key.as_deref().is_some_and(is_recovery_key) {
            self.unchanged.insert(operation.index);
        }
    }
}

fn has_effect(state: &Possible, call: &Call<Possible>) -> Option<bool> {
    state.can_change(&call.op, call.answer.as_ref().map(|answer| &answer.ret))
}

/// Returns why a system that keeps nothing would have given the same answers.
///
/// Returns `None` if some answer depends on a changed state, or if a step cannot be evaluated. `must_change` says that
/// the history is meant to change the state, even if the model allows that to none of its answered operations.
pub(super) fn why_nothing_shown(decoder: &Decoder<'_>, must_change: bool) -> Option<&'static str> {
    let mut answered = Vec::new();
    let mut has_change = false;
    let mut could_change = false;
    let mut has_certain_change = false;
    for operation in &decoder.history.operations {
        let start = decoder.start_of(operation.key.as_deref());
        let Some(call) = decoder.calls(&[operation]).pop() else { continue };
        let Some(answer) = &call.answer else { continue };
        let next = start.after(&call.op, Some(&answer.ret))?;
        // An answer that the initial state does not allow shows that the system kept something.
        if next.is_empty() {
            return None;
        }

        // A model may allow the same answer to a change and to its refusal.
        has_certain_change |= !next.iter().any(|state| start.states.contains(state));
        has_change |= has_effect(&start, &call)?;
        could_change |= start.can_change(&call.op, None)?;
        answered.push(call.op);
    }

    if could_change && !has_change {
        return Some("every change was refused, so nothing was shown");
    }
    if (could_change || must_change) && !has_certain_change {
        return Some("no answer shows that a key left its initial state, so nothing was shown");
    }

    let start = decoder.start();
    let others = other_states(decoder)?;
    if others.is_empty() {
        // A model without state can still forbid an answer.
        return None;
    }

    for op in &answered {
        let results = start.results(op)?;
        if op.input.is_read && results.len() > 1 {
            // A read that the model hardly constrains gets a warning from `planting`.
            return None;
        }
        for state in &others {
            if start.with_states(vec![*state]).results(op)? != results {
                return None;
            }
        }
    }
    Some("no operation succeeded whose answer depends on the state, so nothing was shown")
}

/// Returns the first states that the keys would reach if all operations took effect.
fn other_states(decoder: &Decoder<'_>) -> Option<BTreeSet<TextId>> {
    let mut found = BTreeSet::new();
    let mut states = HashMap::new();
    for operation in &decoder.history.operations {
        let key = operation.key.as_deref();
        let state = states.entry(key).or_insert_with(|| decoder.start_of(key));
        let successors = state.after(&decoder.op(operation).ok()?, None)?;
        if let Some(next) = successors.into_iter().find(|next| !state.states.contains(next)) {
            state.states = vec![next];
            found.insert(next);
        }
        if found.len() == SAMPLE_STATES {
            break;
        }
    }
    Some(found)
}

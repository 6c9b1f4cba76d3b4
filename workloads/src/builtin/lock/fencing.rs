//! Checks fencing tokens against the guarded writes and the acquires.

use super::operation::{LockFunction, LockOperation, lock_name, named, violation};
use crate::promise::{PromiseViolation, failed, precedes};
use crate::{FailureEvidence, Rule};
use history::Outcome;
use std::cmp::Reverse;
use std::collections::HashMap;

/// Finds a write that took effect after the lock had passed to a greater token. The write may have
/// begun while its token was valid, and may be unanswered. So the evidence is a read that returns
/// the written value after another value was observed under a greater token.
pub(super) fn late_write(operations: &[LockOperation<'_>]) -> Option<PromiseViolation> {
    // The write of each value; `None` if the value was written more than once.
    let mut writes = HashMap::new();
    for write in operations
        .iter()
        .filter(|operation| !failed(operation.recorded) && !operation.answered(false))
    {
        if let LockFunction::Write { token, value } = write.function {
            writes
                .entry((write.lock(), value))
                .and_modify(|only_write| *only_write = None)
                .or_insert(Some((token, write)));
        }
    }

    // Each observation is a token in force, the guarded value under it, and the operation that showed
    // both. They are popped in the order in which they ended.
    let mut observations: Vec<_> = operations
        .iter()
        .filter_map(|operation| {
            Some((operation.token_in_force()?, value_after(operation)?, operation))
        })
        .collect();
    observations.sort_by_key(|(.., operation)| Reverse(operation.recorded.end));

    // For each lock, the two distinct values observed under the greatest tokens. Two are enough,
    // because at least one of them differs from whatever a read returns.
    let mut newest: HashMap<&str, Vec<_>> = HashMap::new();
    for read in operations.iter().filter(|operation| operation.function == LockFunction::Read) {
        while let Some(state) =
            observations.pop_if(|(.., operation)| precedes(operation.recorded, read.recorded))
        {
            let (.., observer) = state;
            let seen = newest.entry(observer.lock()).or_default();
            seen.push(state);
            seen.sort_by_key(|(token, ..)| Reverse(*token));
            seen.dedup_by_key(|(_, value, _)| *value);
            seen.truncate(2);
        }

        // Only a read of a value with exactly one write can be traced to a token.
        let Some(Some(value)) = value_after(read) else { continue };
        let Some(Some((token, write))) = writes.get(&(read.lock(), value)) else { continue };
        let mut seen = newest.get(read.lock()).into_iter().flatten();
        if let Some((.., newer)) = seen
            .find(|(seen_token, seen_value, _)| seen_token > token && *seen_value != Some(value))
        {
            let sentences = vec![
                format!(
                    "After {}, the lock had gone to a greater token than {token}.",
                    named(newer)
                ),
                format!("But later {} showed the value of {}.", named(read), named(write)),
            ];
            let message = format!(
                "the value from a previous holder of {} replaced a newer one",
                lock_name(read.lock())
            );
            let proof = [Some(*write), Some(*newer), Some(read)];
            let objects = vec![lock_name(read.lock())];
            let evidence = FailureEvidence::of_change(
                Some(write.recorded),
                Some(newer.recorded),
                read.recorded,
                objects,
            );
            let found = violation(Rule::LateWrite, message, &proof, sentences, evidence);
            return Some(found.with_culprit(
                read.recorded,
                format!("{value} was written with the old token {token}"),
            ));
        }
    }
    None
}

/// Returns the guarded value that a write leaves or a read shows, or `Some(None)` if a read shows no value.
fn value_after(operation: &LockOperation<'_>) -> Option<Option<u64>> {
    match operation.function {
        LockFunction::Write { value, .. } => Some(Some(value)),
        LockFunction::Read => Some(operation.answer?["value"].as_u64()),
        _ => None,
    }
}

/// Finds a token that was in use before any acquire could have obtained it.
pub(super) fn unissued_token(operations: &[LockOperation<'_>]) -> Option<PromiseViolation> {
    // The first acquire of each token. An acquire of unknown outcome may have got any token, and is listed under `None`.
    let mut acquires = HashMap::new();
    for acquire in
        operations.iter().filter(|call| matches!(call.function, LockFunction::Acquire { .. }))
    {
        let token = acquire.token_in_force();
        if token.is_some() || matches!(acquire.recorded.outcome, Outcome::Info { .. }) {
            acquires.entry((acquire.lock(), token)).or_insert(acquire.recorded);
        }
    }

    operations.iter().find_map(|operation| {
        let lock = operation.lock();
        let token = operation.token_in_force()?;
        let mut sources =
            [Some(token), None].into_iter().filter_map(|token| acquires.get(&(lock, token)));
        // `all` is also true if the token has no source.
        let precedes_every_source = sources.all(|acquire| precedes(operation.recorded, acquire));
        precedes_every_source.then(|| {
            let sentence =
                format!("No acquire can have got token {token} before {} ended.", named(operation));
            let message =
                format!("token {token} of {} was valid before it was issued", lock_name(lock));
            let objects = vec![format!("token {token} of {}", lock_name(lock))];
            let evidence = FailureEvidence::new(None, operation.recorded, objects);
            violation(Rule::UnissuedToken, message, &[Some(operation)], vec![sentence], evidence)
                .with_culprit(operation.recorded, format!("token {token} had not been issued"))
        })
    })
}

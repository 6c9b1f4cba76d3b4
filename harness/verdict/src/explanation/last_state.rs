//! Finds the last state of a register that clients had confirmed before a wrong answer.
//!
//! The smallest proof of an old value uses any change that replaced that value, often one that worked and was itself
//! replaced long before. The reader needs the last change.

use super::proof::{answer, has_failed, observed, precedes, written};
use super::{Recording, WrongAnswer, culprit};
use crate::{Reason, Violation};
use history::{History, Operation};
use serde_json::Value;
use std::collections::BTreeMap;
use workloads::Culprit;

/// How many of the latest changes and reads are tried.
const CANDIDATES: usize = 20;
/// The maximum number of operations that one operation may bring into a counterexample.
const INPUTS_LIMIT: usize = 50;

/// An acknowledged change that makes an answer wrong, whatever other reads have returned.
pub(super) struct LastState<'a> {
    /// The last write of the value that the wrong answer shows. `None` if the answer shows no value.
    pub(super) source: Option<&'a Operation>,
    /// A compare-and-set that replaced the old value, if times alone do not put `source` before `change`.
    pub(super) replacement: Option<&'a Operation>,
    /// The change. It took effect after all writes of the old value, and ended before the wrong answer began.
    pub(super) change: &'a Operation,
    /// The last read between the change and the wrong answer. It may show a newer value, whose write was still open.
    pub(super) read: Option<&'a Operation>,
}

impl<'a> LastState<'a> {
    /// Finds the last state among the usable operations of `past`, which comes from [`past_of`].
    pub(super) fn before(
        culprit: &Operation,
        past: &[&'a Operation],
        is_usable: impl Fn(&'a Operation) -> bool,
    ) -> Option<Self> {
        let seen = observed(culprit)?;
        let source = last_source(culprit, past);
        let replacement = replacement(culprit, past).filter(|cas| is_usable(cas));

        // Only answered operations between the origin of the seen value and the culprit can have replaced it.
        let follows_source =
            |operation: &Operation| source.is_none_or(|source| precedes(source, operation));
        let follows_replacement = |operation: &Operation| {
            replacement.is_some_and(|cas| cas.index == operation.index || precedes(cas, operation))
        };
        let is_between = |operation: &&Operation| {
            answer(operation).is_some()
                && precedes(operation, culprit)
                && (follows_source(operation) || follows_replacement(operation))
        };
        let between = Vec::from_iter(past.iter().rev().copied().filter(is_between));

        let changes = between.iter().copied().filter(|operation| written(operation).is_some());
        let mut changes = changes.take(CANDIDATES).filter(|change| is_usable(change));
        let latest = changes.next()?;

        let reads = between.iter().copied().filter(|operation| {
            operation.f == "read" && precedes(latest, operation) && answer(operation) != Some(seen)
        });
        let read = reads.take(CANDIDATES).find(|read| is_usable(read));

        // Of concurrent changes, the read tells which one came last.
        let change = match read.and_then(answer) {
            Some(value) if written(latest) != Some(value) => {
                changes.find(|change| written(change) == Some(value) && !precedes(change, latest))
            }
            _ => None,
        };
        let change = change.unwrap_or(latest);
        // The replacement is needed only if the source does not already precede the change.
        let replacement = if follows_source(change) { None } else { replacement };
        let source = source.filter(|source| !seen.is_null() && is_usable(source));
        Some(Self { source, replacement, change, read })
    }

    pub(super) fn operations(&self) -> impl Iterator<Item = &'a Operation> {
        [self.source, self.replacement, Some(self.change), self.read].into_iter().flatten()
    }
}

/// Returns the operations on the key of `culprit` that did not fail, and had begun when it ended.
pub(super) fn past_of<'a>(culprit: &Operation, all: &'a [Operation]) -> Vec<&'a Operation> {
    let on_key = all.iter().filter(|operation| operation.key == culprit.key);
    on_key.filter(|operation| !has_failed(operation) && !precedes(culprit, operation)).collect()
}

/// Returns the write that ends last among those that may have given `culprit` its value.
pub(super) fn last_source<'a>(
    culprit: &Operation,
    past: &[&'a Operation],
) -> Option<&'a Operation> {
    sources(culprit, past).into_iter().max_by_key(|source| source.end.unwrap_or(u64::MAX))
}

/// Returns a successful compare-and-set that replaced the only write which may have given `culprit` its value.
fn replacement<'a>(culprit: &Operation, past: &[&'a Operation]) -> Option<&'a Operation> {
    let seen = observed(culprit).filter(|seen| !seen.is_null())?;
    let replaces = |cas: &&Operation| {
        observed(cas) == Some(seen)
            && written(cas).is_some_and(|new| new != seen)
            && precedes(cas, culprit)
    };
    let cas = past.iter().copied().rfind(replaces)?;
    // Before the first change, it may have replaced an equal initial value instead.
    let follows_change = past.iter().any(|other| written(other).is_some() && precedes(other, cas));
    match (&sources(cas, past)[..], &sources(culprit, past)[..]) {
        ([replaced], [source]) if replaced.index == source.index && follows_change => Some(cas),
        _ => None,
    }
}

/// Returns the writes that may have given a read or a compare-and-set its value, except those that a later write of
/// the same value has certainly replaced.
fn sources<'a>(reader: &Operation, past: &[&'a Operation]) -> Vec<&'a Operation> {
    let needed = if reader.f == "cas" { reader.input.get(0) } else { observed(reader) };
    let Some(value) = needed else { return Vec::new() };
    let is_source = |write: &&Operation| {
        written(write) == Some(value) && write.index != reader.index && !precedes(reader, write)
    };
    let mut sources = Vec::from_iter(past.iter().copied().filter(is_source));
    if let Some(last) = sources.iter().copied().rfind(|source| precedes(source, reader)) {
        sources.retain(|source| !precedes(source, last));
    }
    sources
}

/// Returns an operation with all that may have made its input, or `None` if they are too many. Without them, a
/// counterexample would be invalid for a wrong reason.
fn with_inputs<'a>(operation: &'a Operation, past: &[&'a Operation]) -> Option<Vec<&'a Operation>> {
    let mut found = BTreeMap::new();
    let mut pending = vec![operation];
    while let Some(next) = pending.pop() {
        if found.insert(next.index, next).is_none() {
            pending.extend(sources(next, past));
        }
        if found.len() > INPUTS_LIMIT {
            return None;
        }
    }
    Some(found.into_values().collect())
}

/// Returns the operations that the counterexample of a register needs to start from the last confirmed state. It
/// stays invalid with them, because it already has every write that could explain its answers.
pub(crate) fn last_state_operations<'a>(
    violation: &Violation,
    history: &'a History,
    recording: &Recording<'_>,
) -> Option<Vec<&'a Operation>> {
    if violation.order_reason() != Some(Reason::ContradictedChange) {
        return None;
    }

    let all = &history.operations;
    let index = culprit(violation, Culprit::Last, recording)?;
    let culprit = &all[all.binary_search_by_key(&index, |operation| operation.index).ok()?];
    let past = past_of(culprit, all);

    let is_right = |operation: &&Operation| {
        let index_of = |answer: &WrongAnswer<'_>| answer.operation.index;
        let says_nothing =
            history.null_reads_are_unknown && observed(operation) == Some(&Value::Null);
        !says_nothing && recording.answers.binary_search_by_key(&operation.index, index_of).is_err()
    };
    let is_usable =
        |operation| with_inputs(operation, &past).is_some_and(|all| all.iter().all(is_right));

    let state = LastState::before(culprit, &past, is_usable)?;
    Some(
        state
            .operations()
            .filter_map(|operation| with_inputs(operation, &past))
            .flatten()
            .collect(),
    )
}

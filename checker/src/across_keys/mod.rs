//! Judges histories in which a process used several keys at the same timestamp.
//!
//! Operations with equal times are concurrent, but each process is sequential. With a millisecond
//! clock, a process may complete an operation on one key and invoke one on another key at the same
//! timestamp. Two such pairs can contradict each other, although each key is valid on its own:
//!
//! ```text
//! c1   write x 1, then read y → 0
//! c2   write y 1, then read x → 0      all at the same time
//! ```
//!
//! Such histories are judged in three steps:
//!
//! 1. Refine the times into a total order that respects real time and process order
//!    ([`refine_times`]). If every key is valid under this order, the history is valid.
//! 2. The refined order is stricter than the history. So if a key is invalid under it, judge each
//!    key again with the original times. A key that is still invalid is a violation.
//! 3. If all keys are valid with the original times, merge their linearizations into one (`merge`).
//!    If that fails, search all keys together as one object.

mod all_keys;
mod merge;

use crate::decisions::{Decisions, decide};
use crate::hash::Table;
use crate::key::coarse::{Span, refine_times, touching_successors};
use crate::linearizable::erase_part;
use crate::{Call, CheckResult, KeyCalls, Limits, Options, Order, Part, Spec, sort};
use all_keys::{AllKeys, Key, KeyStates};
use std::sync::Arc;

/// The step limit of one search, whether it covers a single key or all keys as one object. Reaching
/// it takes a few seconds.
const MAX_STEPS: u64 = 100_000_000;

/// The reason that is reported if the keys could not be judged separately.
pub(crate) const OVERLAPPING_KEYS: &str = "processes used several keys at the same time, so keys cannot be judged one by one; a finer clock helps";

/// Like [`linearizable_keys`](crate::linearizable_keys), but a process also keeps its order if it
/// ends a call on one key and starts one on another key at the same time.
///
/// `load` may run several times for each key, and must return the same calls each time.
#[must_use]
pub fn linearizable_across_keys<S: Spec + 'static, C: Clone + Send>(
    parts: &[Part<C>],
    load: &(dyn Fn(Option<&str>, C) -> KeyCalls<S> + Sync),
    options: &Options<'_>,
) -> CheckResult {
    decide_across_keys(parts, load, options).prove(options)
}

/// A call of any key.
#[derive(Clone, Copy)]
struct Entry {
    index: u64,
    span: Span,
    /// The position of its key among the parts.
    part: u32,
    /// Its position among the calls of its key.
    place: u32,
}

/// Decides the keys by the three steps of this module.
pub(crate) fn decide_across_keys<'k, S, C, L>(
    parts: &[Part<C>],
    load: L,
    options: &Options<'_>,
) -> Decisions<'k>
where
    S: Spec + 'static,
    C: Clone + Send + 'k,
    L: Fn(Option<&str>, C) -> KeyCalls<S> + Clone + Send + 'k,
{
    let load_part = |part: &Part<C>| load(part.key.as_deref(), part.calls.clone());
    let decide_recorded = |options: &Options<'_>| {
        decide(parts.iter().map(|part| erase_part(part.clone(), load.clone())).collect(), options)
    };

    let mut entries = Vec::new();
    for (part, input) in (0..).zip(parts) {
        let calls = load_part(input).calls;
        for (place, call) in (0..).zip(&calls) {
            entries.push(Entry { index: call.index, span: Span::of(call), part, place });
        }
    }
    sort::by_keys(&mut entries, |entry| (entry.span.start, entry.index));
    let Some(refined) = refined_times(&entries, parts.len()) else {
        return decide_recorded(options);
    };

    // With the refined times, only a valid result is conclusive.
    let limits = Limits { steps: options.limits.steps.min(MAX_STEPS), ..options.limits };
    let limited = Options { limits, ..*options };
    let refine = |(part, times): (&Part<C>, Vec<(u64, u64)>)| {
        let load = load.clone();
        erase_part(part.clone(), move |key, calls| with_times(load(key, calls), &times))
    };
    let refined_parts = parts.iter().zip(refined).map(refine).collect();
    let strict = decide(refined_parts, &limited);
    if strict.is_valid() {
        return strict;
    }
    drop(strict);

    let mut separate = decide_recorded(&Options { certify: true, ..*options });
    if separate.is_valid() && !merge::can_merge(&separate.result.orders, &entries) {
        let decide_together = |parts: &[&Part<C>]| {
            let keys = parts.iter().map(|part| (part.key.clone(), load_part(part)));
            decide_as_one(keys.collect(), &limited)
        };
        let all: Vec<&Part<C>> = parts.iter().collect();
        let together = decide_together(&all);
        if !together.is_valid() {
            return fewest_keys(all, together, &decide_together, options);
        }
        if let Some(common) = together.result.orders.first() {
            separate.result.orders = orders_of_keys(common, &entries, parts);
        }
    }

    if !options.certify {
        separate.result.orders.clear();
    }
    separate
}

/// Returns the refined times of the calls of each key. Returns `None` if no process moved from one
/// key to another at the same timestamp.
fn refined_times(entries: &[Entry], part_count: usize) -> Option<Vec<Vec<(u64, u64)>>> {
    let spans = entries.iter().map(|entry| entry.span);
    let successors = touching_successors(spans.clone());
    let changes_key = |(entry, successor): (&Entry, &u32)| {
        entries.get(*successor as usize).is_some_and(|next| next.part != entry.part)
    };
    if !entries.iter().zip(&successors).any(changes_key) {
        return None;
    }

    let mut parts = vec![Vec::new(); part_count];
    for (entry, times) in entries.iter().zip(refine_times(spans, &successors)) {
        let of_key = &mut parts[entry.part as usize];
        let place = entry.place as usize;
        of_key.resize(of_key.len().max(place + 1), (0, 0));
        of_key[place] = times;
    }
    Some(parts)
}

fn with_times<S: Spec>(mut key: KeyCalls<S>, times: &[(u64, u64)]) -> KeyCalls<S> {
    for (call, (start, end)) in key.calls.iter_mut().zip(times) {
        call.start = *start;
        if let Some(answer) = &mut call.answer {
            answer.end = *end;
        }
    }
    key
}

/// Searches all keys as one object.
fn decide_as_one<'k, S: Spec + 'static>(
    keys: Vec<(Option<String>, KeyCalls<S>)>,
    options: &Options<'_>,
) -> Decisions<'k> {
    let mut calls: Vec<Call<AllKeys>> = Vec::new();
    let mut states = Vec::new();
    for (place, (name, of_key)) in keys.into_iter().enumerate() {
        let key = Arc::new(Key::new(name.unwrap_or_default(), of_key.initial));
        calls.extend(of_key.calls.into_iter().map(|call| key.call(place, call)));
        states.push(key as Arc<dyn KeyStates>);
    }

    // Each key begins in its state number 0, the initial state.
    let initial = AllKeys { now: vec![0; states.len()], keys: states.into() };
    let part = Part { key: None, size: calls.len(), calls };
    let part = erase_part(part, |_, calls| KeyCalls { initial, earlier: 0, calls });
    let mut decisions = decide(vec![part], options);
    for unknown in &mut decisions.result.unknown {
        unknown.declined = Some(OVERLAPPING_KEYS);
    }
    decisions
}

/// Shrinks a set of keys that are illegal `together`. Tries to remove half of the keys at a time,
/// then ever smaller groups.
fn fewest_keys<'k, T: Copy>(
    mut keys: Vec<T>,
    mut together: Decisions<'k>,
    decide_together: &dyn Fn(&[T]) -> Decisions<'k>,
    options: &Options<'_>,
) -> Decisions<'k> {
    let mut group_size = keys.len() / 2;
    while group_size > 0 && together.has_illegal_key() {
        let mut at = 0;
        while at < keys.len() && !(options.stop)() {
            let mut fewer = keys.clone();
            fewer.drain(at..keys.len().min(at + group_size));
            let without = decide_together(&fewer);
            if without.has_illegal_key() {
                // `at` stays, because the next group has moved into this place.
                keys = fewer;
                together = without;
            } else {
                at += group_size;
            }
        }
        group_size /= 2;
    }
    together
}

/// Splits a legal order of all keys into one order for each key.
fn orders_of_keys<C>(common: &Order, entries: &[Entry], parts: &[Part<C>]) -> Vec<Order> {
    let part_of: Table<u64, u32> = entries.iter().map(|entry| (entry.index, entry.part)).collect();
    let empty_order = |part: &Part<C>| Order { key: part.key.clone(), operations: Vec::new() };
    let mut orders: Vec<Order> = parts.iter().map(empty_order).collect();
    for index in &common.operations {
        orders[part_of[index] as usize].operations.push(*index);
    }
    orders
}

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
//!    ([`checker::refine_times`]). If every key is valid under this order, the history is valid.
//! 2. The refined order is stricter than the history. So if a key is invalid under it, judge each
//!    key again with the original times. A key that is still invalid is a violation.
//! 3. If all keys are valid with the original times, merge their linearizations into one (`merge`).
//!    If that fails, search all keys together as one object.

mod all_keys;
mod merge;

use super::Decode;
use super::keys::{KeyPositions, KeyedHistory, Spans};
use crate::{DecodeError, JudgeOptions};
use all_keys::{AllKeys, Key, KeyStates};
use checker::{CheckResult, Limits, Span, Verdict, linearizable};
use history::{History, Operation, Order, Process};
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

/// The step limit of one search, whether it covers a single key or all keys as one object. Reaching
/// it takes a few seconds.
const MAX_STEPS: u64 = 100_000_000;

/// The reason that is reported if the keys could not be judged separately.
const OVERLAPPING_KEYS: &str = "processes used several keys at the same time, so keys cannot be judged one by one; a finer clock helps";

/// Returns the positions of all operations in a total order that respects process order. Returns
/// `None` if no refinement is needed, because no process moved from one key to another at the same
/// timestamp.
pub(super) fn refined(history: &History, parts: &[KeyPositions]) -> Option<Vec<(u64, u64)>> {
    if !history.has_equal_times || history.order != Order::Time || parts.len() < 2 {
        return None;
    }
    let spans = history.operations.iter().map(span);
    let successors = checker::touching_successors(spans.clone());
    let linked = keys_used_together(parts, &successors);
    (!linked.is_empty()).then(|| checker::refine_times(spans, &successors))
}

fn span(operation: &Operation) -> Span {
    let process = match operation.process {
        Process::Client(process) => process,
        Process::Nemesis => u64::MAX,
    };
    Span { process, start: operation.start, end: operation.end }
}

/// Returns the indexes of the keys that a process used at the same timestamp as another key.
///
/// For each operation, `successors` has the position of the operation that its process began at the timestamp of its
/// end, or `u32::MAX` if there is no such operation.
fn keys_used_together(parts: &[KeyPositions], successors: &[u32]) -> HashSet<u32> {
    let mut keys = vec![0; successors.len()];
    for (key, part) in (0_u32..).zip(parts) {
        for place in &part.calls {
            keys[*place as usize] = key;
        }
    }
    let mut together = HashSet::new();
    for (key, successor) in keys.iter().zip(successors) {
        if let Some(next_key) = keys.get(*successor as usize)
            && next_key != key
        {
            together.extend([*key, *next_key]);
        }
    }
    together
}

/// Judges a history in which a process used several keys at the same timestamp. `spans` are the
/// positions that [`refined`] returned.
pub(super) fn judge<D: Decode>(
    keys: &KeyedHistory<'_, D>,
    parts: &[KeyPositions],
    spans: &Spans,
    options: &JudgeOptions<'_>,
) -> Result<CheckResult, DecodeError> {
    let steps = options.limits.steps.min(MAX_STEPS);
    let with_step_limit = JudgeOptions { limits: Limits { steps, ..options.limits }, ..*options };
    // First judge each key with the refined positions. Only a valid result is conclusive.
    let judgement = keys.judge(parts.to_vec(), Some(spans), &with_step_limit)?;
    if judgement.ruling == Verdict::Valid {
        return Ok(judgement);
    }

    // Then judge each key with its recorded times. If the legal orders of the keys cannot be merged,
    // search all keys together.
    let certifying = JudgeOptions { certify: true, ..*options };
    let mut judgement = keys.judge(parts.to_vec(), None, &certifying)?;
    if judgement.ruling == Verdict::Valid && !merge::can_merge(&judgement.orders, keys.operations())
    {
        let together = judge_together(keys, parts, &with_step_limit)?;
        match together.ruling {
            Verdict::Valid => {
                judgement = with_orders(judgement, parts, &together, keys.operations())
            }
            Verdict::Unknown => return Ok(together),
            Verdict::Invalid => {
                return fewest_keys(keys, parts.to_vec(), together, &with_step_limit);
            }
        }
    }

    if !options.certify {
        judgement.orders.clear();
    }
    Ok(judgement)
}

/// Shrinks an invalid set of keys. Tries to remove half of the keys at a time, then ever smaller
/// groups.
fn fewest_keys<D: Decode>(
    keys: &KeyedHistory<'_, D>,
    mut parts: Vec<KeyPositions>,
    mut judgement: CheckResult,
    options: &JudgeOptions<'_>,
) -> Result<CheckResult, DecodeError> {
    let mut group_size = parts.len() / 2;
    while group_size > 0 {
        let mut at = 0;
        while at < parts.len() && !(options.stop)() {
            let mut fewer = parts.clone();
            fewer.drain(at..parts.len().min(at + group_size));
            let without = judge_together(keys, &fewer, options)?;
            if without.ruling == Verdict::Invalid {
                // `at` stays, because the next group has moved into this place.
                parts = fewer;
                judgement = without;
            } else {
                at += group_size;
            }
        }
        group_size /= 2;
    }
    Ok(judgement)
}

/// Searches all keys as one object.
fn judge_together<D: Decode>(
    keys: &KeyedHistory<'_, D>,
    parts: &[KeyPositions],
    options: &JudgeOptions<'_>,
) -> Result<CheckResult, DecodeError> {
    let mut judgement = keys.check(options, |options, found| {
        let mut calls = Vec::new();
        let mut states = Vec::new();
        for (place, part) in parts.iter().enumerate() {
            let name = part.key.as_deref().unwrap_or_default();
            let initial = keys.initial(part.key.as_deref()).clone();
            let key = Arc::new(Key::new(name.to_owned(), initial));
            let of_key = keys.calls(&part.calls, None, found).into_iter();
            calls.extend(of_key.map(|call| key.call(place, call)));
            states.push(key as Arc<dyn KeyStates>);
        }
        // Each key begins in its state number 0, the initial state.
        let initial = AllKeys { now: vec![0; states.len()], keys: states.into() };
        linearizable(&initial, calls, options)
    })?;
    judgement.unknown.iter_mut().for_each(|unknown| unknown.declined = Some(OVERLAPPING_KEYS));
    Ok(judgement)
}

/// Replaces each key's linearization with the projection of the joint linearization onto that key.
fn with_orders(
    mut judgement: CheckResult,
    parts: &[KeyPositions],
    together: &CheckResult,
    operations: &[Operation],
) -> CheckResult {
    let Some(common) = together.orders.first() else { return judgement };
    let mut keys = HashMap::new();
    for part in parts {
        keys.extend(part.calls.iter().map(|place| (operations[*place as usize].index, &part.key)));
    }
    for order in &mut judgement.orders {
        let is_own = |index: &&u64| keys.get(*index).is_some_and(|key| **key == order.key);
        order.operations = common.operations.iter().filter(is_own).copied().collect();
    }
    judgement
}

#[cfg(test)]
mod tests {
    use crate::JudgeOptions;
    use crate::by_name;
    use crate::promise::tests::options;
    use checker::{CheckResult, Verdict};

    /// Judges operations that all start and end at time 1. Each operation is given as (process, function, key, value).
    fn judge(operations: &[(u64, &str, &str, &str)]) -> CheckResult {
        let mut text = String::from("{\"history\":1,\"workload\":\"kv\",\"initial\":0}\n");
        for (place, (process, f, key, value)) in operations.iter().enumerate() {
            for kind in ["invoke", "ok"] {
                let index = 2 * place + usize::from(kind == "ok");
                let value = if (kind, *f) == ("invoke", "read") { "null" } else { value };
                text += &format!(
                    "{{\"index\":{index},\"time\":1,\"process\":{process},\"type\":\"{kind}\",\
                     \"f\":\"{f}\",\"key\":\"{key}\",\"value\":{value}}}\n"
                );
            }
        }
        let history = history::read_jsonl(text.as_bytes()).expect("a history");
        let options = JudgeOptions { certify: true, ..options() };
        by_name("kv").expect("a workload").judge(&history, &options).expect("operations of kv")
    }

    #[test]
    fn a_process_is_in_order_across_keys_that_it_uses_at_the_same_time() {
        let judgement = judge(&[
            (1, "write", "x", "1"),
            (1, "read", "y", "0"),
            (2, "write", "y", "1"),
            (2, "read", "x", "0"),
        ]);
        assert_eq!(judgement.ruling, Verdict::Invalid);
        assert_eq!(
            judgement.violations[0].operations,
            [0, 2, 4, 6],
            "each process missed the write of the other, so all four operations are needed"
        );
        let text = judgement.violations[0].sentences.join("\n");
        assert!(text.contains("x: write 1"), "{text}");
    }

    #[test]
    fn the_order_of_lines_is_not_that_of_processes() {
        // The operations of the second process must come first, although its lines are the last.
        let judgement = judge(&[
            (1, "write", "x", "1"),
            (1, "read", "y", "1"),
            (2, "read", "x", "0"),
            (2, "write", "y", "1"),
        ]);
        assert_eq!(judgement.ruling, Verdict::Valid);
        let orders: Vec<_> = judgement.orders.iter().map(|order| &order.operations[..]).collect();
        assert_eq!(orders, [[4, 0], [6, 2]], "on x the read comes first, and on y the write");
    }

    #[test]
    fn other_keys_are_not_part_of_the_explanation() {
        let judgement = judge(&[
            (3, "write", "z", "5"),
            (3, "write", "w", "5"),
            (1, "write", "x", "1"),
            (1, "read", "y", "0"),
            (2, "write", "y", "1"),
            (2, "read", "x", "0"),
        ]);
        assert_eq!(judgement.ruling, Verdict::Invalid);
        assert_eq!(
            judgement.violations[0].operations,
            [4, 6, 8, 10],
            "only the operations on x and y"
        );
        assert!(judgement.violations[0].steps.iter().all(|step| !step.before.contains('z')));
    }

    #[test]
    fn a_conflict_is_found_among_many_keys() {
        let names: Vec<String> = (0..200).map(|key| format!("k{key}")).collect();
        let mut operations: Vec<(u64, &str, &str, &str)> =
            names.iter().map(|name| (3, "write", name.as_str(), "5")).collect();
        operations.extend([(1, "write", "x", "1"), (1, "read", "y", "0")]);
        operations.extend([(2, "write", "y", "1"), (2, "read", "x", "0")]);
        let judgement = judge(&operations);
        assert_eq!(
            judgement.violations[0].operations,
            [400, 402, 404, 406],
            "only the four operations after the 200 writes"
        );
    }
}

//! Shortens counterexamples by starting them in a later state.
//!
//! The checker does not know what a model's operations depend on, so its counterexample keeps every earlier one that may
//! change the state. An *excerpt* begins at a [`Cut`] instead, where every legal order has led to the same state. It also
//! leaves out calls that change the state in no legal order, because no other call can depend on them. The checker then
//! judges and explains the excerpt. If no excerpt is found within the budget, the long counterexample stays.

use super::spec::{Decoder, Possible};
use super::sweep::{Cut, Sweep, sweep};
use crate::JudgeOptions;
use crate::decode::label;
use checker::{
    Call, CheckResult, Coordinates, KeyCalls, Options, Part, Violation, linearizable_keys,
};
use history::{Operation, Order};
use std::collections::HashMap;

/// A counterexample of this size is easy to read as it is.
const SHORT: usize = 3;
/// The budget of one key, in steps of a sweep.
const KEY_BUDGET: usize = 100_000;
/// The additional budget for each call of a key.
const CALL_BUDGET: usize = 50;
/// How many keys get an excerpt. The report explains about as many.
const MAX_KEYS: usize = 20;

/// Replaces long counterexamples by excerpts.
pub(super) fn shorten(decoder: &Decoder<'_>, result: &mut CheckResult, options: &JudgeOptions<'_>) {
    let long = result.violations.iter_mut().filter(|violation| violation.operations.len() > SHORT);
    let long = Vec::from_iter(long.take(MAX_KEYS));
    if long.is_empty() {
        return;
    }

    let mut keys: HashMap<Option<&str>, Vec<&Operation>> = HashMap::new();
    for operation in &decoder.history.operations {
        keys.entry(operation.key.as_deref()).or_default().push(operation);
    }

    for violation in long {
        if (options.stop)() {
            break;
        }
        let key = violation.key.clone();
        let operations = keys.iter().find(|(name, _)| **name == key.as_deref());
        let calls = decoder.calls(operations.map_or(&[], |(_, operations)| operations));
        let start = decoder.start_of(key.as_deref());
        if let Some(excerpt) = excerpt(&start, &calls)
            && let Some(shorter) = explain(decoder, key, excerpt, options)
            && shorter.operations.len() < violation.operations.len()
        {
            *violation = shorter;
        }
    }

    // This adds nothing, but sorts the changed violations and derives the message again.
    result.include(Vec::new());
}

/// Returns the latest excerpt of at least two calls, because a wrong answer is easier to understand together with the
/// change that it contradicts. Returns a single call if there is no such excerpt.
fn excerpt(start: &Possible, calls: &[Call<Possible>]) -> Option<KeyCalls<Possible>> {
    let budget = &mut (KEY_BUDGET + CALL_BUDGET * calls.len());
    let whole = sweep(start, calls, u64::MAX, budget)?;
    // The first call that no legal order contains.
    let stuck = &calls[whole.stuck?];
    let mut single_call: Option<KeyCalls<Possible>> = None;
    for cut in whole.cuts.iter().rev() {
        let initial = start.with_states(vec![cut.state]);
        if single_call.as_ref().is_some_and(|single_call| single_call.initial == initial) {
            continue;
        }
        let Some((window, earlier)) = window(calls, &whole, cut) else { continue };
        let Some(calls) = without_bystanders(&initial, window, stuck, budget) else { continue };
        let excerpt = KeyCalls { initial, earlier, calls };
        if excerpt.calls.len() > 1 {
            return Some(excerpt);
        }
        single_call = Some(excerpt);
    }
    single_call
}

/// Returns the calls between a cut and the end of the sweep, and how many earlier calls are left out. A call that may
/// have been satisfied before the cut is left out too. Returns `None` if such a call may also have an effect.
fn window(
    calls: &[Call<Possible>],
    whole: &Sweep,
    cut: &Cut,
) -> Option<(Vec<Call<Possible>>, u64)> {
    let mut places = Vec::new();
    for &(place, is_satisfied) in &cut.open {
        if !is_satisfied {
            places.push(place);
        } else if whole.has_effect[place] {
            return None;
        }
    }
    places.sort_unstable();
    let earlier = (cut.started - places.len()) as u64;
    places.extend(cut.started..whole.started);
    Some((places.into_iter().map(|place| calls[place].clone()).collect(), earlier))
}

/// Leaves out the calls without an effect, as far as `stuck` remains the first call that no order contains. Returns
/// `None` if it is not that call to begin with.
fn without_bystanders(
    start: &Possible,
    mut calls: Vec<Call<Possible>>,
    stuck: &Call<Possible>,
    budget: &mut usize,
) -> Option<Vec<Call<Possible>>> {
    let mut sweep_if_still_stuck = |calls: &[Call<Possible>]| {
        let found = sweep(start, calls, u64::MAX, budget)?;
        (calls[found.stuck?].index == stuck.index).then_some(found)
    };

    let effects = sweep_if_still_stuck(&calls)?.has_effect;
    let mut bystanders = Vec::new();
    for (call, has_effect) in calls.iter().zip(effects) {
        if !has_effect && call.index != stuck.index {
            bystanders.push(call.index);
        }
    }

    // Try to drop all bystanders at once, and halve each group that is needed.
    let mut groups = vec![&bystanders[..]];
    while let Some(group) = groups.pop() {
        let rest = calls.iter().filter(|call| !group.contains(&call.index));
        let rest = Vec::from_iter(rest.cloned());
        if sweep_if_still_stuck(&rest).is_some() {
            calls = rest;
        } else if group.len() > 1 {
            let (first, second) = group.split_at(group.len() / 2);
            groups.extend([second, first]);
        }
    }
    Some(calls)
}

/// Lets the checker judge an excerpt, and returns its counterexample.
fn explain(
    decoder: &Decoder<'_>,
    key: Option<String>,
    mut excerpt: KeyCalls<Possible>,
    options: &JudgeOptions<'_>,
) -> Option<Violation> {
    let history = decoder.history;
    let options = Options {
        limits: options.limits,
        threads: 1,
        coordinates: match history.order {
            Order::Time => Coordinates::Nanoseconds,
            Order::Position => Coordinates::Positions,
        },
        stop: options.stop,
        label: &|index| label(history, index),
        certify: false,
    };

    excerpt.earlier += history.header.earlier_operations;
    let state = excerpt.initial.alternatives(&excerpt.initial.states);
    let part = Part { key, size: excerpt.calls.len(), calls: excerpt };
    let mut violation =
        linearizable_keys(vec![part], &|_, calls| calls, &options).violations.pop()?;

    // The file of the counterexample begins in this state, so it must not be clipped.
    if let Some(earlier) = &mut violation.earlier {
        earlier.state = state;
    }
    Some(violation)
}

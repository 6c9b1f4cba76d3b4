//! Repairs a legal order in which a few calls of one process are swapped.
//!
//! If a call starts at the timestamp at which the previous call of its process ended, the two may
//! be in the wrong order (see `coarse`). The calls between such a pair are rearranged: a
//! depth-first search tries the permutations that respect real-time and process order, until one
//! ends in the same state as the old order. The calls before and after stay where they are, so the
//! whole order is legal again.
//!
//! The repair is incomplete: it can fail even though a legal order exists, so a failure proves
//! nothing.

use crate::budget::{Budget, Halt};
use crate::hash::Table;
use crate::problem::NONE;
use crate::{Call, Spec};

/// For each round, how many calls on either side of a swapped pair to include in the window.
const MARGINS: [usize; 3] = [0, 4, 16];
/// The maximum number of calls that are rearranged at once.
const MOST_CALLS: usize = 128;
/// How many bytes of copied state count as one step.
const BYTES_A_STEP: u64 = 16;
/// The step limit for one rearrangement.
const MOST_STEPS: u64 = 20_000;

/// Rearranges `order` to respect process order. Returns `None` if no such order was found.
///
/// `successors` holds the touching successor of each call; see
/// [`super::coarse::touching_successors`].
pub(super) fn repair<S: Spec>(
    initial: &S,
    calls: &[Call<S>],
    successors: &[u32],
    mut order: Vec<u32>,
    budget: &mut Budget<'_>,
) -> Result<Option<Vec<u32>>, Halt> {
    // Windows that cannot be repaired are tried again with the next margin.
    for margin in MARGINS {
        let wrong_windows = windows(successors, &order, margin);
        if wrong_windows.is_empty() {
            return Ok(Some(order));
        }

        budget.spend(2 * order.len() as u64)?;
        let mut state = initial.clone();
        let mut replayed = 0;
        for (start, end) in wrong_windows {
            let replay = |state: &mut S, part: &[u32]| {
                part.iter().all(|place| step(state, &calls[*place as usize]))
            };
            if !replay(&mut state, &order[replayed..start]) {
                return Ok(None);
            }

            let before = state.clone();
            if !replay(&mut state, &order[start..end]) {
                return Ok(None);
            }

            if end - start <= MOST_CALLS {
                let window = &mut order[start..end];
                rearrange(before, calls, successors, window, &state, budget)?;
            }
            replayed = end;
        }
    }
    Ok(windows(successors, &order, 0).is_empty().then_some(order))
}

/// Applies a call to a state. Returns false if the state does not allow the recorded answer, or if
/// the call may lead to several states.
fn step<S: Spec>(state: &mut S, call: &Call<S>) -> bool {
    match &call.answer {
        Some(answer) => state.is_valid_step(&call.op, &answer.ret),
        None => match <[S; 1]>::try_from(state.successors(&call.op)) {
            Ok([after]) => {
                *state = after;
                true
            }
            Err(_) => false,
        },
    }
}

/// Returns the ranges of `order` that violate process order, each extended by `margin` calls on
/// both sides.
///
/// Overlapping ranges are merged.
fn windows(successors: &[u32], order: &[u32], margin: usize) -> Vec<(usize, usize)> {
    let mut positions = vec![NONE; successors.len()];
    for (position, place) in (0_u32..).zip(order) {
        positions[*place as usize] = position;
    }
    let mut wrong: Vec<(usize, usize)> = Vec::new();
    for (place, successor) in successors.iter().enumerate() {
        // A call without a successor has `NONE`, which is out of range.
        let Some(successor_position) = positions.get(*successor as usize) else { continue };
        let own_position = positions[place];
        if *successor_position < own_position && own_position != NONE {
            let start = (*successor_position as usize).saturating_sub(margin);
            wrong.push((start, (own_position as usize + 1 + margin).min(order.len())));
        }
    }
    merge_overlapping(wrong)
}

/// Sorts half-open ranges, and merges those that overlap.
fn merge_overlapping(mut ranges: Vec<(usize, usize)>) -> Vec<(usize, usize)> {
    ranges.sort_unstable();
    let mut merged: Vec<(usize, usize)> = Vec::with_capacity(ranges.len());
    for (start, end) in ranges {
        match merged.last_mut() {
            Some((_, last_end)) if start < *last_end => *last_end = end.max(*last_end),
            _ => merged.push((start, end)),
        }
    }
    merged
}

/// Returns, for each call of `window`, the calls that must come before it by real time or by
/// process order. Bit n of a set stands for `window[n]`.
fn predecessor_sets(window: &[u32], precedes: &dyn Fn(u32, u32) -> bool) -> Vec<u128> {
    let mut sets = vec![0_u128; window.len()];
    for (set, &later) in sets.iter_mut().zip(window) {
        for (bit, &earlier) in window.iter().enumerate() {
            if precedes(earlier, later) {
                *set |= 1 << bit;
            }
        }
    }
    sets
}

/// Reorders `window`, if possible, to respect process order. The new order must lead from the state
/// `before` to the state `after`.
fn rearrange<S: Spec>(
    before: S,
    calls: &[Call<S>],
    successors: &[u32],
    window: &mut [u32],
    after: &S,
    budget: &mut Budget<'_>,
) -> Result<(), Halt> {
    let precedes = |a: u32, b: u32| {
        let end = calls[a as usize].answer.as_ref().map(|answer| answer.end);
        successors[a as usize] == b || end.is_some_and(|end| end < calls[b as usize].start)
    };
    let predecessors = predecessor_sets(window, &precedes);
    let count = window.len();
    budget.spend((count * count) as u64 / 16)?;

    // One bit for each call of the window.
    let all = u128::MAX >> (MOST_CALLS - count);
    let mut visited: Table<(u128, S), ()> = Table::default();
    // For each depth: the state, the set of calls done, and the next call to try.
    let mut path = vec![(before, 0_u128, 0)];
    let mut chosen: Vec<usize> = Vec::new();
    let mut steps = 0;

    while let Some((state, done, next)) = path.last_mut() {
        if *done == all && state == after {
            let ordered: Vec<u32> = chosen.iter().map(|item| window[*item]).collect();
            window.copy_from_slice(&ordered);
            return Ok(());
        }

        let item = *next;
        // After too many steps, this unwinds the whole path, and the window stays as it is.
        if item >= count || steps > MOST_STEPS {
            path.pop();
            chosen.pop();
            continue;
        }
        *next += 1;

        let is_done = *done >> item & 1 == 1;
        let awaits_predecessor = predecessors[item] & !*done != 0;
        if is_done || awaits_predecessor {
            continue;
        }

        let done_after = *done | 1 << item;
        let mut state = state.clone();
        let cost = 1 + state.heap_bytes() / BYTES_A_STEP;
        steps += cost;
        budget.spend(cost)?;
        if !step(&mut state, &calls[window[item] as usize]) {
            continue;
        }

        let is_new = visited.insert((done_after, state.clone()), ()).is_none();
        if is_new {
            path.push((state, done_after, 0));
            chosen.push(item);
        }
    }
    Ok(())
}

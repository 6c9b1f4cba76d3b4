//! Enumerates all histories of a few operations, up to renaming.
//!
//! The checkers under test use timestamps only to derive the precedence relation, so one set of
//! timestamps per relation is enough. Histories are also equivalent if they differ only by
//! renumbering the calls or swapping the two values. Only the first history of each equivalence
//! class is kept.
//!
//! There are three workers, so at most three answered calls are open at once. A call of unknown
//! outcome never precedes another call. Its worker continues at once as a new process.

use super::Subject;
use crate::tests::fast::spans;
use crate::tests::generate::Item;
use crate::{Answer, Call, Spec};
use std::collections::BTreeSet;

/// The number of workers.
const WORKERS: usize = 3;

/// A real-time order of some calls, represented by example timestamps.
struct Timing {
    spans: Vec<(u64, u64)>,
    /// The permutations of the calls that preserve this order.
    symmetries: Vec<Vec<usize>>,
}

impl Timing {
    fn precedes(&self, a: usize, b: usize) -> bool {
        self.spans[a].1 < self.spans[b].0
    }

    /// Returns the precedence matrix of the calls, permuted by `numbers`.
    fn relation(&self, numbers: &[usize]) -> Vec<bool> {
        let pairs = numbers.iter().flat_map(|a| numbers.iter().map(move |b| (*a, *b)));
        pairs.map(|(a, b)| self.precedes(a, b)).collect()
    }
}

/// Returns one representative of each real-time order.
fn timings(size: usize) -> Vec<Timing> {
    let numberings = permutations(size);
    let mut known = BTreeSet::new();
    let mut timings = Vec::new();
    for spans in spans(size) {
        let mut timing = Timing { spans, symmetries: Vec::new() };
        let relation = timing.relation(&numberings[0]);
        let relations = || numberings.iter().map(|numbers| timing.relation(numbers));
        if known.insert(relations().min()) {
            let same = numberings.iter().zip(relations()).filter(|(_, other)| *other == relation);
            timing.symmetries = same.map(|(numbers, _)| numbers.clone()).collect();
            timings.push(timing);
        }
    }
    timings
}

/// Returns all permutations, starting with the identity.
fn permutations(size: usize) -> Vec<Vec<usize>> {
    let mut all = vec![Vec::new()];
    for _ in 0..size {
        let longer = |short: Vec<usize>| {
            let rest: Vec<usize> = (0..size).filter(|number| !short.contains(number)).collect();
            rest.into_iter().map(move |number| [&short[..], &[number]].concat())
        };
        all = all.into_iter().flat_map(longer).collect();
    }
    all
}

/// Calls `ask` with every history of `size` operations.
pub(super) fn every<S: Spec, D: Subject<S>>(size: usize, mut ask: impl FnMut(&[Call<S>])) {
    let menu = D::menu();
    let number = |item: Item<S>| menu.iter().position(|other| *other == item);
    let exchanged: Vec<usize> =
        menu.iter().map(|item| number(D::exchanged(item)).expect("a menu is whole")).collect();
    for timing in timings(size) {
        for code in 0..menu.len().pow(size as u32) {
            let chosen: Vec<usize> =
                (0..size).map(|place| code / menu.len().pow(place as u32) % menu.len()).collect();
            if is_first(&chosen, &timing, &exchanged)
                && let Some(calls) = build(&menu, &chosen, &timing)
            {
                ask(&calls);
            }
        }
    }
}

/// Returns whether this history is the first of its equivalence class under permuting calls and
/// swapping values.
fn is_first(chosen: &[usize], timing: &Timing, exchanged: &[usize]) -> bool {
    timing.symmetries.iter().all(|numbers| {
        let moved = || numbers.iter().map(|number| chosen[*number]);
        chosen.iter().copied().le(moved())
            && chosen.iter().copied().le(moved().map(|item| exchanged[item]))
    })
}

/// Builds the calls of a history. Returns `None` if another timing gives the same history, or if a
/// fourth worker would be needed.
fn build<S: Spec>(menu: &[Item<S>], chosen: &[usize], timing: &Timing) -> Option<Vec<Call<S>>> {
    let mut calls: Vec<Call<S>> = Vec::with_capacity(chosen.len());
    // The end of each worker's last call.
    let mut workers: [Option<u64>; WORKERS] = [None; WORKERS];
    for (place, &item) in chosen.iter().enumerate() {
        let (op, ret) = menu[item].clone();
        let (start, end) = timing.spans[place];
        let process = match ret {
            None if (0..chosen.len()).any(|other| timing.precedes(place, other)) => return None,
            None => WORKERS + place,
            Some(_) => {
                let idle = |ended: &Option<u64>| ended.is_none_or(|ended| ended < start);
                let worker = workers.iter().position(idle)?;
                workers[worker] = Some(end);
                worker
            }
        } as u64;
        let answer = ret.map(|ret| Answer { end, ret });
        calls.push(Call { index: place as u64, process, start, op, answer });
    }
    Some(calls)
}

#[test]
fn timings_are_all_there() {
    // The numbers of interval orders, as counted by Fishburn.
    assert_eq!([1, 2, 3, 4].map(|size| timings(size).len()), [1, 2, 5, 15]);
    let numbered = |timing: &Timing| 24 / timing.symmetries.len();
    assert_eq!(timings(4).iter().map(numbered).sum::<usize>(), 207, "of calls with names");
}

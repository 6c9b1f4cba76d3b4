//! Checks sets with reads of the whole set.
//!
//! [`set`] decides grow-only sets to which each element is added at most once. [`mixed`] decides
//! most other histories, as described in `fit` and `refute`.
//!
//! In a set that only grows, the larger of two reads shows everything that the smaller one shows,
//! so the reads form a chain when sorted by size. The chain determines the order: an element is
//! added after the last read that lacks it and before the first read that shows it. An element that
//! no read shows is added after all reads. This puts the calls into layers, and [`arrange`] checks
//! them against real time. Reads with the same content share a layer, as do the adds of elements
//! that appear together: any order of those is legal. If a read shows the element of an add of
//! unknown outcome, the add happened at some time after its start. Otherwise the algorithm assumes
//! that the add never happened, because every order that is legal with the add is also legal
//! without it.
//!
//! A proof keeps the adds of all elements that its reads show. The adds of other elements can be
//! left out: the remaining reads stay correct without them.
//!
//! The time is linear in the total size of the reads, and n log n in the number of adds. [`set`]
//! declines a set to which an element is added twice, because the chain does not say which of the
//! adds came first.

mod fit;
mod history;
mod phases;
mod random;
mod refute;

use super::layers::{LayerOrderResult, LayeredCall, Span, arrange, illegal};
use super::lookup::AddLookup;
use crate::budget::{Budget, Halt};
use crate::specs::register::Value;
use crate::specs::set::{Op, Ret, Set};
use crate::{Call, Finding, SequentialSpec, sort};
use fit::{FitResult, fit};
use history::SetHistory;
use std::collections::{BTreeMap, BTreeSet};

const NAME: &str = "set";

/// Upper bound for the bytes held per call.
pub(crate) const BYTES_PER_CALL: u64 = 240;

/// Upper bound for the bytes that [`mixed`] holds per call, without the content of the reads.
const MIXED_BYTES_PER_CALL: u64 = 640;

/// A completed read, with the elements that it returned.
pub(crate) type Read<'a, T> = (Span, &'a BTreeSet<T>);

/// Checks whether the history of a set is linearizable, if each element is added at most once and
/// none is removed. The set begins as `initial`.
pub(crate) fn set<T: Ord>(
    initial: &BTreeSet<T>,
    adds: Vec<(Span, &T)>,
    mut reads: Vec<Read<'_, T>>,
    budget: &mut Budget<'_>,
) -> Result<Finding, Halt> {
    budget.spend(adds.len() as u64)?;
    let Ok(adds) = AddLookup::new(adds, |element| initial.contains(element)) else {
        return Ok(Finding::Declined("an element is added more than once"));
    };

    sort::by_key(&mut reads, |(span, _)| span.end);
    let history = GrowOnlyHistory { initial, adds, reads };
    let chain = match history.chain(budget)? {
        Ok(chain) => chain,
        Err(reads) => return Ok(history.proof(&reads, &[])),
    };
    let levels = match history.levels(&chain, budget)? {
        Ok(levels) => levels,
        Err(phantom) => return Ok(illegal(NAME, [phantom])),
    };

    match arrange(history.layers(&chain, &levels), budget)? {
        LayerOrderResult::Order(order) => Ok(Finding::Legal { by: NAME, order }),
        LayerOrderResult::Conflict { early, late } => {
            let pair = [early.span, late.span];
            let is_in_conflict = |(span, _): &&Read<'_, T>| pair.contains(span);
            let mut proving_reads: Vec<Read<'_, T>> =
                history.reads.iter().filter(is_in_conflict).copied().collect();
            if proving_reads.is_empty() {
                // If both calls are adds, a read proves their order: it shows `early`, but not
                // `late`.
                // An add in layer 2n first appears in read n of the chain.
                proving_reads.extend(chain.values().nth((early.layer / 2) as usize));
            }
            Ok(history.proof(&proving_reads, &pair))
        }
    }
}

/// The step limit for the search for a legal order in [`mixed`]: a few seconds.
const MOST_STEPS: u64 = 400_000_000;

/// The decline message, which also tells the user what would help.
const UNDECIDED: &str = "elements are removed or added again, and neither an order nor a contradiction was found; elements \
                         that are each added once and never removed are always decided";

/// Checks whether the history of a set with removes, repeated adds or `contains` calls is
/// linearizable, or declines it.
pub(crate) fn mixed<T: Value + Ord>(
    initial: &Set<T>,
    calls: &[Call<Set<T>>],
    budget: &mut Budget<'_>,
) -> Result<Finding, Halt> {
    let elements_shown = |call: &Call<Set<T>>| match call.answer.as_ref().map(|answer| &answer.ret)
    {
        Some(Ret::Items(items)) => items.len() as u64,
        _ => 0,
    };
    let shown: u64 = calls.iter().map(elements_shown).sum();
    budget.hold(MIXED_BYTES_PER_CALL * calls.len() as u64 + size_of::<u32>() as u64 * shown)?;

    let history = match SetHistory::new(initial, calls, budget)? {
        Ok(history) => history,
        Err(finding) => return Ok(finding),
    };

    let found = match budget.at_most(MOST_STEPS, |budget| fit(&history, budget)) {
        // If only this search reached its limit, the general search uses the remaining budget.
        Err(Halt::Steps) => {
            // Fails if the whole budget is spent.
            budget.spend(0)?;
            FitResult::Nothing
        }
        found => found?,
    };

    Ok(match found {
        FitResult::Order(order) if is_legal(initial, calls, &order, budget)? => {
            Finding::Legal { by: NAME, order }
        }
        FitResult::Illegal(calls) => Finding::Illegal { by: NAME, calls },
        FitResult::Order(_) | FitResult::Nothing => Finding::Declined(UNDECIDED),
    })
}

/// Replays an order on the set. Checks that it contains every completed call once, respects real
/// time, and produces every answer.
fn is_legal<T: Value + Ord>(
    initial: &Set<T>,
    calls: &[Call<Set<T>>],
    order: &[u32],
    budget: &mut Budget<'_>,
) -> Result<bool, Halt> {
    let mut set = initial.clone();
    let mut done = vec![false; calls.len()];
    let mut latest_start = 0;

    for &place in order {
        let call = &calls[place as usize];
        let end = call.answer.as_ref().map_or(u64::MAX, |answer| answer.end);
        let is_repeated = std::mem::replace(&mut done[place as usize], true);
        let matches_answer = match &call.answer {
            Some(answer) => {
                let is_read = matches!(call.op, Op::Read);
                budget.spend(1 + if is_read { set.0.len() as u64 / 4 } else { 0 })?;
                set.is_valid_step(&call.op, &answer.ret)
            }
            None => {
                set.invoke(&call.op);
                true
            }
        };

        if is_repeated || latest_start > end || !matches_answer {
            return Ok(false);
        }
        latest_start = latest_start.max(call.start);
    }
    Ok(calls.iter().zip(done).all(|(call, done)| done || call.answer.is_none()))
}

/// The adds and reads of a set, and its initial elements. `reads` is sorted by end.
struct GrowOnlyHistory<'a, T> {
    initial: &'a BTreeSet<T>,
    adds: AddLookup<'a, T>,
    reads: Vec<Read<'a, T>>,
}

/// The first read of each size. Each read contains all smaller ones, so reads of equal size show
/// the same elements.
type Chain<'a, T> = BTreeMap<usize, Read<'a, T>>;

impl<'a, T: Ord> GrowOnlyHistory<'a, T> {
    /// Sorts the reads by size, and checks that each contains all smaller ones. Otherwise returns
    /// the first reads that contradict each other.
    fn chain(
        &self,
        budget: &mut Budget<'_>,
    ) -> Result<Result<Chain<'a, T>, Vec<Read<'a, T>>>, Halt> {
        let mut chain: Chain<'a, T> = BTreeMap::new();
        for &read in &self.reads {
            let (_, elements) = read;
            budget.spend(1 + elements.len() as u64)?;
            if !self.initial.is_subset(elements) {
                return Ok(Err(vec![read]));
            }
            // The chain is already ordered by inclusion, so only the two neighbours need a comparison.
            let below = chain.range(..=elements.len()).next_back().map(|(_, below)| *below);
            let above = chain.range(elements.len()..).next().map(|(_, above)| *above);
            if let Some(below) = below.filter(|(_, smaller)| !smaller.is_subset(elements)) {
                return Ok(Err(vec![below, read]));
            }
            if let Some(above) = above.filter(|(_, larger)| !elements.is_subset(larger)) {
                return Ok(Err(vec![above, read]));
            }
            chain.entry(elements.len()).or_insert(read);
        }
        Ok(Ok(chain))
    }

    /// Returns, for each add, the position in `chain` of the smallest read that shows its element,
    /// or the length of `chain` if no read shows it. Fails with a read that shows an element that
    /// was never added.
    fn levels(
        &self,
        chain: &Chain<'a, T>,
        budget: &mut Budget<'_>,
    ) -> Result<Result<Vec<usize>, Span>, Halt> {
        let mut levels = vec![chain.len(); self.adds.len()];
        let mut before = self.initial;
        for (level, (span, elements)) in chain.values().enumerate() {
            budget.spend(1 + elements.len() as u64)?;
            for element in elements.difference(before) {
                match self.adds.find(element) {
                    Some(add) => levels[add] = level,
                    None => return Ok(Err(*span)),
                }
            }
            before = elements;
        }
        Ok(Ok(levels))
    }

    /// Puts the calls into layers, for [`arrange`]. The read at position n of the chain goes into
    /// layer 2n + 1, and the adds of the elements that first appear in this read go into layer 2n.
    fn layers(&self, chain: &Chain<'a, T>, levels: &[usize]) -> Vec<LayeredCall> {
        let adds = self.adds.spans().zip(levels);
        let happened = adds.filter(|(span, level)| span.answered || **level < chain.len());
        let mut placed: Vec<LayeredCall> =
            happened.map(|(span, level)| LayeredCall { layer: 2 * *level as u64, span }).collect();
        let level_of_size: BTreeMap<usize, u64> = chain.keys().copied().zip(0..).collect();
        for &(span, elements) in &self.reads {
            let level = level_of_size[&elements.len()];
            placed.push(LayeredCall { layer: 2 * level + 1, span });
        }
        placed
    }

    /// Builds a proof from `reads`, `others`, and the adds of all elements in `reads`.
    fn proof(&self, reads: &[Read<'_, T>], others: &[Span]) -> Finding {
        let shown = reads.iter().flat_map(|(_, elements)| elements.iter());
        let adds =
            shown.filter_map(|element| self.adds.find(element)).map(|add| self.adds.span(add));
        let reads = reads.iter().map(|(span, _)| *span);
        illegal(NAME, adds.chain(reads).chain(others.iter().copied()))
    }
}

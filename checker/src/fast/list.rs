//! Checks lists with appends and reads of the whole list.
//!
//! The list only grows at its end, so every read shows a prefix of the longest read. If an element
//! is appended more than once, [`growth`](super::growth) finds which append added which element.
//! The rest of this page is about lists to which each element is appended at most once.
//!
//! The longest read shows its elements in the order in which they were appended. All other appends
//! come later. This order puts appends and reads into layers: a read of n elements comes right
//! after the append of the nth element. [`arrange`] checks the layers against real time. If a read
//! shows the element of an append of unknown outcome, the append happened at some time after its
//! start. Otherwise the algorithm assumes that the append never happened.
//!
//! A proof keeps the appends of all elements that its reads show. The appends of other elements can
//! be left out: they come after everything shown, and the remaining reads stay correct without
//! them.
//!
//! The time is linear in the total size of the reads, and n log n in the number of appends.

use super::growth::{self, Append, AppendOnlyHistory};
use super::layers::{LayerOrderResult, LayeredCall, Span, arrange, illegal};
use super::lookup::AddLookup;
use crate::budget::{Budget, Halt};
use crate::{Finding, sort};

const NAME: &str = "list";

/// Upper bound for the bytes held per call.
pub(crate) const BYTES_PER_CALL: u64 = 80 + growth::BYTES_PER_CALL;

/// A completed read, with the elements that it returned.
pub(crate) type Read<'a, T> = (Span, &'a [T]);

/// Checks whether the history of a list is linearizable. The list begins as `initial`.
pub(crate) fn list<T: Ord>(
    initial: &[T],
    appends: Vec<(Span, &T)>,
    mut reads: Vec<Read<'_, T>>,
    budget: &mut Budget<'_>,
) -> Result<Finding, Halt> {
    budget.spend((appends.len() + initial.len()) as u64)?;
    let mut initial_elements: Vec<&T> = initial.iter().collect();
    initial_elements.sort_unstable();
    sort::by_key(&mut reads, |(span, _)| span.end);

    // An error here holds reads that fit no common list. Their proof depends on whether elements
    // repeat, so it is built further down.
    let longest = longest_read(initial, &reads, budget)?;

    // The lookup fails, and hands the appends back, if an element repeats.
    let appends = match AddLookup::new(appends, |element| {
        initial_elements.binary_search(&element).is_ok()
    }) {
        Ok(appends) => appends,
        Err(appends) => return list_with_repeats(initial.len(), &appends, &reads, longest, budget),
    };

    let history = ListHistory { initial, appends, reads };
    let longest = match longest {
        Ok(longest) => longest,
        Err(reads) => return Ok(history.proof(&reads, &[])),
    };
    let positions = match history.positions(longest, budget)? {
        Ok(positions) => positions,
        Err(calls) => return Ok(illegal(NAME, calls)),
    };

    match arrange(history.layers(longest, &positions), budget)? {
        LayerOrderResult::Order(order) => Ok(Finding::Legal { by: NAME, order }),
        LayerOrderResult::Conflict { early, late } => Ok(history.conflict(early, late)),
    }
}

/// Returns the longest list that was read. Fails with the first reads that are not prefixes of a
/// common list. `reads` is sorted by end.
fn longest_read<'a, T: Eq>(
    initial: &'a [T],
    reads: &[Read<'a, T>],
    budget: &mut Budget<'_>,
) -> Result<Result<&'a [T], Vec<Read<'a, T>>>, Halt> {
    let mut longest: Option<Read<'a, T>> = None;
    for &read in reads {
        let (_, elements) = read;
        budget.spend(1 + elements.len() as u64)?;
        if !elements.starts_with(initial) {
            return Ok(Err(vec![read]));
        }

        if let Some(earlier) = longest {
            let (_, earlier_elements) = earlier;
            if earlier_elements.starts_with(elements) {
                continue;
            }
            if !elements.starts_with(earlier_elements) {
                return Ok(Err(vec![earlier, read]));
            }
        }
        longest = Some(read);
    }
    Ok(Ok(longest.map_or(initial, |(_, elements)| elements)))
}

/// Checks a list to which elements are appended more than once. `appends` is sorted by element, and
/// `initial_count` is the number of initial elements.
fn list_with_repeats<T: Ord>(
    initial_count: usize,
    appends: &[(Span, &T)],
    reads: &[Read<'_, T>],
    longest: Result<&[T], Vec<Read<'_, T>>>,
    budget: &mut Budget<'_>,
) -> Result<Finding, Halt> {
    let longest = match longest {
        Ok(longest) => longest,
        Err(reads) => return Ok(fork_proof(appends, &reads)),
    };

    let mut elements: Vec<&T> = appends.iter().map(|(_, element)| *element).collect();
    elements.dedup();
    // Elements that were never appended share one number, because a read is wrong whichever of them
    // it shows.
    let number = |element: &T| elements.binary_search(&element).unwrap_or(elements.len()) as u32;
    let shown = longest[initial_count..].iter().map(number);
    let numbered =
        appends.iter().map(|(span, element)| Append { span: *span, element: number(element) });
    let lengths = reads
        .iter()
        .map(|(span, shown)| growth::Read { span: *span, length: shown.len() - initial_count });

    let growth =
        AppendOnlyHistory::new(shown.collect(), numbered.collect(), lengths.collect(), budget)?;
    Ok(match growth.decide(budget)? {
        Ok(order) => Finding::Legal { by: NAME, order },
        Err(calls) => illegal(NAME, calls),
    })
}

/// Returns the proof of a fork: the reads that are not prefixes of a common list, and all appends
/// that they may show.
fn fork_proof<T: Ord>(appends: &[(Span, &T)], reads: &[Read<'_, T>]) -> Finding {
    let last = reads.iter().map(|(span, _)| span.end).max().unwrap_or(0);
    let mut shown: Vec<&T> = reads.iter().flat_map(|(_, elements)| *elements).collect();
    shown.sort_unstable();
    let may_be_shown =
        |(span, element): &&(Span, &T)| span.start <= last && shown.binary_search(element).is_ok();
    let appends = appends.iter().filter(may_be_shown).map(|(span, _)| *span);
    illegal(NAME, appends.chain(reads.iter().map(|(span, _)| *span)))
}

/// The appends and reads of a list, and its initial elements. `reads` is sorted by end.
struct ListHistory<'a, T> {
    initial: &'a [T],
    appends: AddLookup<'a, T>,
    reads: Vec<Read<'a, T>>,
}

impl<'a, T: Ord> ListHistory<'a, T> {
    /// Returns, for each append, the position of its element in the longest list, or the length of
    /// that list if the element is not in it. Fails with a proof if the list contains a duplicate,
    /// or an element that was never appended.
    fn positions(
        &self,
        longest: &[T],
        budget: &mut Budget<'_>,
    ) -> Result<Result<Vec<usize>, Vec<Span>>, Halt> {
        let mut positions = vec![longest.len(); self.appends.len()];
        for (position, element) in longest.iter().enumerate().skip(self.initial.len()) {
            budget.spend(1)?;
            let append = self.appends.find(element);
            match append {
                Some(append) if positions[append] == longest.len() => positions[append] = position,
                _ => {
                    // The element was never appended, or is a duplicate.
                    let append = append.map(|append| self.appends.span(append));
                    let first = self.reads.iter().find(|(_, shown)| shown.len() > position);
                    let read = first.map(|(span, _)| *span);
                    return Ok(Err(append.into_iter().chain(read).collect()));
                }
            }
        }
        Ok(Ok(positions))
    }

    /// Puts the calls into layers, for [`arrange`]. The append of the element at position p goes
    /// into layer 2p + 1, and a read of n elements into layer 2n. Completed appends that no read
    /// shows come last.
    fn layers(&self, longest: &[T], positions: &[usize]) -> Vec<LayeredCall> {
        let appends = self.appends.spans().zip(positions);
        let happened =
            appends.filter(|(span, position)| span.answered || **position < longest.len());
        let mut placed: Vec<LayeredCall> = happened
            .map(|(span, position)| LayeredCall { layer: 2 * *position as u64 + 1, span })
            .collect();
        let reads = self.reads.iter();
        placed.extend(
            reads.map(|(span, shown)| LayeredCall { layer: 2 * shown.len() as u64, span: *span }),
        );
        placed
    }

    /// Returns a proof that real time contradicts the order of two calls: the reads that determine
    /// the order, and the appends they need.
    fn conflict(&self, early: LayeredCall, late: LayeredCall) -> Finding {
        let pair = [early.span, late.span];
        let mut shown: Vec<Read<'a, T>> =
            self.reads.iter().filter(|(span, _)| pair.contains(span)).copied().collect();
        if shown.is_empty() {
            // If both calls are appends, a read proves their order: the shortest one that shows
            // `early`.
            // A read of n elements is in layer 2n.
            let shows = |(_, list): &&Read<'a, T>| 2 * list.len() as u64 > early.layer;
            shown.extend(self.reads.iter().filter(shows).min_by_key(|(_, list)| list.len()));
        }
        self.proof(&shown, &pair)
    }

    /// Builds a proof from `reads`, `others`, and the appends of all elements in `reads`.
    fn proof(&self, reads: &[Read<'_, T>], others: &[Span]) -> Finding {
        let shown = reads.iter().flat_map(|(_, elements)| elements.iter());
        let appends = shown.filter_map(|element| self.appends.find(element));
        let mut calls: Vec<Span> = appends.map(|append| self.appends.span(append)).collect();
        calls.extend(reads.iter().map(|(span, _)| *span));
        calls.extend(others);
        illegal(NAME, calls)
    }
}

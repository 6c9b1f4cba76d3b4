//! Checks a list that is only appended to, and to which the same element may be appended more than
//! once.
//!
//! The reads of a legal history are prefixes of the longest read, which determines the element at
//! each position. If several appends add the same element (*equal* appends), the task is to match
//! these appends to positions. One sweep through the starts and ends of the calls decides this:
//!
//! - Positions are filled in order, each as late as possible: when a read that shows it ends, or
//!   when an append without a position ends. In the second case, positions are filled until the
//!   append has one. If it still has none once all positions of the longest read are filled, it
//!   comes after them.
//! - Of the equal appends that have started and have no position yet, the one that ends first fills
//!   the position. Appends of unknown outcome never end, so they are chosen last.
//!
//! The history is illegal if a position must be filled and no append is available for it, or if a
//! read starts after more positions were filled than the read shows.
//!
//! # Why the sweep is exact
//!
//! An order that the sweep finds is legal. If the sweep finds no order, none exists, because at any
//! time every legal order has filled at least as many positions as the sweep. This is clear when a
//! read ends, because the read shows these positions. Now let append A end at time t without a
//! position, when the sweep has filled r positions with the element of A. Every legal order has
//! filled r + 1 positions with that element by then:
//!
//! - If all r appends at those positions had ended by t, they and A need r + 1 positions.
//! - Otherwise, let x be the last time at which the sweep chose one of them that ends after t. A
//!   had not started by x, or the sweep would have chosen A. For the same reason, no equal append
//!   chosen after x had started by x. So A and the equal appends chosen after x take effect between
//!   x and t. At x, every legal order had filled at least as many positions as the sweep (by
//!   induction).
//!
//! # The proof of an illegal history
//!
//! Fewer reads allow more orders, so reads are removed until every remaining one is needed.
//! Bisection finds the next read that must stay. The proof consists of these reads and all appends
//! of the elements they show, except appends that started after the last of these reads ended. It
//! also includes the first append that must come after everything that these reads show, if there
//! is one. If a read shows an element more often than the element had been appended by then, the
//! read and the appends of that element are enough.
//!
//! The sweep takes O(n log n) time and linear memory. A proof takes log n sweeps for each read in
//! it.

use super::layers::Span;
use crate::budget::{Budget, Halt};
use crate::sort;
use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// Upper bound for the bytes held per call: its data, its two events, and its entry in the queue of
/// waiting appends.
pub(crate) const BYTES_PER_CALL: u64 = 160;

/// An append. Equal elements have the same number.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Append {
    pub(crate) span: Span,
    pub(crate) element: u32,
}

/// A completed read, with the number of elements that it returned.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Read {
    pub(crate) span: Span,
    pub(crate) length: usize,
}

/// The history of one append-only sequence.
pub(crate) struct AppendOnlyHistory {
    /// The elements of the longest read, as numbers.
    shown: Vec<u32>,
    appends: Vec<Append>,
    /// Sorted by end.
    reads: Vec<Read>,
    /// The starts and ends of calls, in order. At equal times, starts come first.
    events: Vec<(u64, Event)>,
    /// The number of different elements.
    elements: usize,
}

/// The start or the end of a call, with the index of the call in `appends` or `reads`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Event {
    AppendStarts(u32),
    ReadStarts(u32),
    AppendEnds(u32),
    ReadEnds(u32),
}

/// Why no legal order was found.
#[derive(Clone, Copy, Debug, Default)]
struct Conflict {
    /// A read and an element. The read shows the element more often than it had been appended when
    /// the read ended.
    missing: Option<(u32, u32)>,
    /// The first append that had to come after everything that the reads show.
    unshown: Option<u32>,
}

impl AppendOnlyHistory {
    /// Sorts the starts and ends of the calls for the sweep. `shown` holds the elements of the
    /// longest read, as numbers.
    pub(crate) fn new(
        shown: Vec<u32>,
        appends: Vec<Append>,
        mut reads: Vec<Read>,
        budget: &mut Budget<'_>,
    ) -> Result<Self, Halt> {
        budget.spend((shown.len() + appends.len() + reads.len()) as u64)?;
        sort::by_key(&mut reads, |read| read.span.end);
        let mut events = Vec::with_capacity(2 * (appends.len() + reads.len()));
        for (place, Append { span, .. }) in (0..).zip(&appends) {
            events.push((span.start, Event::AppendStarts(place)));
            if span.answered {
                events.push((span.end, Event::AppendEnds(place)));
            }
        }
        for (place, Read { span, .. }) in (0..).zip(&reads) {
            events.push((span.start, Event::ReadStarts(place)));
            events.push((span.end, Event::ReadEnds(place)));
        }
        events.sort_unstable();
        let all_elements = appends.iter().map(|append| append.element).chain(shown.iter().copied());
        let elements = all_elements.max().map_or(0, |greatest| greatest as usize + 1);
        Ok(Self { shown, appends, reads, events, elements })
    }

    /// Returns a legal order of the calls, or a counterexample.
    pub(crate) fn decide(
        &self,
        budget: &mut Budget<'_>,
    ) -> Result<Result<Vec<u32>, Vec<Span>>, Halt> {
        match self.sweep(|_| true, budget)? {
            Ok(appends) => Ok(Ok(self.order(&appends, budget)?)),
            Err(_) => Ok(Err(self.proof(budget)?)),
        }
    }

    /// Looks for a legal order, ignoring the reads that `is_kept` rejects. Returns the appends that
    /// happened, in order.
    ///
    /// The inner error is the conflict that rules out every order. The outer error means that the
    /// budget is spent.
    fn sweep(
        &self,
        is_kept: impl Fn(u32) -> bool,
        budget: &mut Budget<'_>,
    ) -> Result<Result<Vec<u32>, Conflict>, Halt> {
        budget.spend((self.elements + self.reads.len()) as u64)?;
        // Positions that only ignored reads show are left out.
        let kept = (0..).zip(&self.reads).filter(|(place, _)| is_kept(*place));
        let longest = kept.map(|(_, read)| read.length).max().unwrap_or(0);
        let mut sweep = Sweep {
            history: self,
            shown: &self.shown[..longest],
            waiting: vec![BinaryHeap::new(); self.elements],
            order: Vec::with_capacity(self.appends.len()),
            is_placed: vec![false; self.appends.len()],
            unshown: None,
        };

        for &(_, event) in &self.events {
            budget.spend(1)?;
            let outcome = match event {
                Event::ReadStarts(read) | Event::ReadEnds(read) if !is_kept(read) => Ok(()),
                event => sweep.process(event),
            };
            if let Err(conflict) = outcome {
                return Ok(Err(conflict));
            }
        }
        Ok(Ok(sweep.order))
    }

    /// Returns a legal order of all calls: the appends in the given order, each followed by the
    /// reads that show it as their last element.
    fn order(&self, appends: &[u32], budget: &mut Budget<'_>) -> Result<Vec<u32>, Halt> {
        budget.spend((self.reads.len() + appends.len()) as u64)?;
        let mut reads = self.reads.clone();
        reads.sort_unstable_by_key(|read| (read.length, read.span.start));
        let mut reads = reads.into_iter().peekable();
        let mut order = Vec::with_capacity(self.reads.len() + appends.len());
        for length in 0..=appends.len() {
            while let Some(read) = reads.next_if(|read| read.length == length) {
                order.push(read.span.call);
            }
            if let Some(&next_append) = appends.get(length) {
                order.push(self.appends[next_append as usize].span.call);
            }
        }
        Ok(order)
    }

    /// Returns a small part of an illegal history that is illegal on its own.
    fn proof(&self, budget: &mut Budget<'_>) -> Result<Vec<Span>, Halt> {
        let mut chosen: Vec<u32> = Vec::new();
        // Invariant: the chosen reads and the first `prefix_len` reads are illegal together.
        let mut prefix_len = self.reads.len() as u32;
        loop {
            if let Err(conflict) = self.sweep(|read| chosen.contains(&read), budget)? {
                return Ok(self.calls(&chosen, conflict));
            }
            // Find the shortest prefix that is illegal with the chosen reads. Its last read is
            // needed, so it is chosen next.
            let mut legal = 0;
            let mut illegal = prefix_len;
            while legal + 1 < illegal {
                let middle = legal.midpoint(illegal);
                let is_kept = |read| read < middle || chosen.contains(&read);
                match self.sweep(is_kept, budget)? {
                    Ok(_) => legal = middle,
                    Err(_) => illegal = middle,
                }
            }
            prefix_len = illegal.saturating_sub(1);
            chosen.push(prefix_len);
        }
    }

    /// Returns these reads and the appends that prove the conflict between them.
    fn calls(&self, reads: &[u32], conflict: Conflict) -> Vec<Span> {
        let reads = reads.iter().map(|read| self.reads[*read as usize]);
        let horizon = reads.clone().map(|read| read.span.end).max().unwrap_or(0);
        let had_started = self.appends.iter().filter(|append| append.span.start <= horizon);
        if let Some((read, element)) = conflict.missing {
            // The read shows the element too often, so no other element matters.
            let read = self.reads[read as usize].span;
            let equal = had_started.filter(|append| append.element == element);
            let by_then = equal.map(|append| append.span).filter(|span| span.start <= read.end);
            return by_then.chain([read]).collect();
        }
        let longest_read = reads.clone().map(|read| read.length).max().unwrap_or(0);
        let mut is_shown = vec![false; self.elements];
        for element in &self.shown[..longest_read] {
            is_shown[*element as usize] = true;
        }
        let shown = had_started.filter(|append| is_shown[append.element as usize]);
        let mut calls: Vec<Span> = shown.map(|append| append.span).collect();
        if let Some(unshown) = conflict.unshown {
            calls.push(self.appends[unshown as usize].span);
        }
        calls.extend(reads.map(|read| read.span));
        calls
    }
}

/// The state of a sweep through the starts and ends of all calls.
struct Sweep<'a> {
    history: &'a AppendOnlyHistory,
    shown: &'a [u32],
    /// For each element, the appends that have started and have no position yet, by end.
    waiting: Vec<BinaryHeap<Reverse<(u64, u32)>>>,
    /// The order of the appends so far. Appends that no read shows are at the end.
    order: Vec<u32>,
    is_placed: Vec<bool>,
    unshown: Option<u32>,
}

impl Sweep<'_> {
    /// Advances the sweep by one event. Fails if a read starts after more positions were filled
    /// than it shows, or if no append is available for a position that must be filled.
    fn process(&mut self, event: Event) -> Result<(), Conflict> {
        let history = self.history;
        match event {
            Event::AppendStarts(append) => {
                let Append { span, element } = history.appends[append as usize];
                self.waiting[element as usize].push(Reverse((span.end, append)));
                Ok(())
            }
            Event::ReadStarts(read) if self.order.len() > history.reads[read as usize].length => {
                Err(Conflict { missing: None, unshown: self.unshown })
            }
            Event::ReadStarts(_) => Ok(()),
            Event::ReadEnds(read) => {
                while self.order.len() < history.reads[read as usize].length {
                    self.fill_position().map_err(|element| Conflict {
                        missing: Some((read, element)),
                        unshown: self.unshown,
                    })?;
                }
                Ok(())
            }
            Event::AppendEnds(append) => self.place_append(append),
        }
    }

    /// Gives an append a position in the list when the append ends, unless it already has one.
    fn place_append(&mut self, append: u32) -> Result<(), Conflict> {
        // For the proof: the first append that finds no position among those that the reads show.
        let unshown = self.unshown.or(Some(append));
        while !self.is_placed[append as usize] {
            if self.order.len() < self.shown.len() {
                self.fill_position().map_err(|_| Conflict { missing: None, unshown })?;
                continue;
            }
            // All shown positions are filled, so the append goes after them.
            self.unshown = unshown;
            self.is_placed[append as usize] = true;
            self.order.push(append);
        }
        Ok(())
    }

    /// Chooses an append for the next position that the reads show. If no append is available,
    /// returns the element at that position as the error.
    fn fill_position(&mut self) -> Result<(), u32> {
        let element = self.shown[self.order.len()];
        let Some(Reverse((_, append))) = self.waiting[element as usize].pop() else {
            return Err(element);
        };
        self.is_placed[append as usize] = true;
        self.order.push(append);
        Ok(())
    }
}

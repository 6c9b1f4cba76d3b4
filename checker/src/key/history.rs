//! The calls of one key, with their preconditions and postconditions interned.
//!
//! The states that a call needs and leads to are computed and interned once. The search and the
//! shrinker examine many subsets of the same calls, and only have to compare integers. The calls
//! are sorted by start.

use super::calls::DynCalls;
use super::coarse::{Span, has_touching_calls};
use super::states::Effect;
use crate::Precondition;
use crate::budget::{Budget, Halt};
use crate::problem::Problem;
use crate::search::SearchBuffers;
use hashbrown::HashTable;
use std::cell::{Cell, OnceCell};

/// The calls of one key.
pub(crate) struct KeyHistory<'a> {
    pub(crate) key: Option<String>,
    /// Sorted by start and index.
    pub(crate) calls: Box<dyn DynCalls + 'a>,
    /// The precondition and postcondition of each call, given its answer if it has one. Filled by
    /// [`Self::compute_effects`].
    pub(crate) effects: Vec<Effect>,
    /// The effect that each call would have if its outcome were unknown. Filled by
    /// [`Self::compute_open_effects`].
    open_effects: Vec<Effect>,
    operation_numbers: OnceCell<Vec<u32>>,
    has_touching_calls: OnceCell<bool>,
    /// The allocations of the last problem, for reuse.
    pub(crate) spare_problem: Cell<Problem>,
    /// The allocations of the last search, for reuse.
    pub(crate) search_buffers: Cell<SearchBuffers>,
}

impl<'a> KeyHistory<'a> {
    /// Creates a history without effects, which the specialised algorithms do not need. The calls
    /// must be sorted by [`DynCalls::sort`].
    pub(crate) fn new(key: Option<String>, calls: Box<dyn DynCalls + 'a>) -> Self {
        Self {
            key,
            calls,
            effects: Vec::new(),
            open_effects: Vec::new(),
            operation_numbers: OnceCell::new(),
            has_touching_calls: OnceCell::new(),
            spare_problem: Cell::default(),
            search_buffers: Cell::default(),
        }
    }

    /// Frees everything but the calls, and returns them.
    pub(crate) fn into_calls(mut self) -> Box<dyn DynCalls + 'a> {
        self.calls.forget_states();
        self.calls
    }

    /// Computes the precondition and postcondition of each call, and interns their states. Must run
    /// before the register algorithm or a search.
    ///
    /// # Errors
    /// Fails when the budget is spent.
    pub(crate) fn compute_effects(&mut self, budget: &mut Budget<'_>) -> Result<(), Halt> {
        budget.spend(self.calls.len() as u64)?;
        self.effects = self.calls.intern_effects(true);
        Ok(())
    }

    /// Computes the effect that each call would have if its outcome were unknown. Must run before
    /// the history is cut, because a call that is answered after the cut has an unknown outcome.
    /// Idempotent.
    ///
    /// # Errors
    /// Fails when the budget is spent.
    pub(crate) fn compute_open_effects(&mut self, budget: &mut Budget<'_>) -> Result<(), Halt> {
        if self.open_effects.len() == self.calls.len() {
            return Ok(());
        }
        self.open_effects = self.calls.intern_effects(false);
        budget.spend(self.calls.len() as u64)
    }

    /// Returns whether only running some call shows where it is possible.
    pub(crate) fn has_unclear_calls(&self) -> bool {
        self.effects.iter().any(|effect| effect.needs() == Precondition::Unclear)
    }

    /// Returns the times and the effect of a call in the history cut at `horizon`. A call that was
    /// not answered by then has no end.
    #[inline]
    pub(crate) fn call_at(&self, place: usize, horizon: u64) -> (Span, Effect) {
        let span = self.calls.span(place);
        match span.end {
            Some(end) if end > horizon => (Span { end: None, ..span }, self.open_effects[place]),
            _ => (span, self.effects[place]),
        }
    }

    /// Returns the process and the times of a call.
    pub(crate) fn span(&self, place: u32) -> Span {
        self.calls.span(place as usize)
    }

    /// Iterates over the processes and times of all calls.
    pub(crate) fn spans(&self) -> impl Iterator<Item = Span> + Clone {
        let calls: &dyn DynCalls = &*self.calls;
        (0..calls.len()).map(|place| calls.span(place))
    }

    /// Returns the indexes of all calls.
    pub(crate) fn places(&self) -> Vec<u32> {
        (0..self.calls.len() as u32).collect()
    }

    /// Returns the latest end of the answered calls among `places`, or 0 if there are none.
    pub(crate) fn last_end(&self, places: &[u32]) -> u64 {
        places.iter().filter_map(|place| self.span(*place).end).max().unwrap_or(0)
    }

    /// Returns an ID for each call's operation: the index of the first call with an equal operation.
    pub(crate) fn operation_numbers(&self) -> &[u32] {
        self.operation_numbers.get_or_init(|| {
            let mut firsts: HashTable<(u64, u32)> = HashTable::new();
            let number = |place: u32| {
                let hash = self.calls.hash_operation(place);
                let is_equal = |&(other, first): &(u64, u32)| {
                    other == hash && self.calls.have_equal_operations(first, place)
                };
                let entry = firsts.entry(hash, is_equal, |(hash, _)| *hash);
                let (_, first_place) = *entry.or_insert((hash, place)).get();
                first_place
            };
            (0..self.calls.len() as u32).map(number).collect()
        })
    }

    /// Records that no calls touch, so that [`Self::has_touching_calls`] can skip its scan.
    pub(crate) fn mark_not_touching(&mut self) {
        self.has_touching_calls = OnceCell::from(false);
    }

    /// Swaps the start and end of each call with those in `times`. Running this function again
    /// swaps them back.
    pub(crate) fn swap_times(&mut self, times: &mut [(u64, u64)]) {
        self.calls.swap_times(times);
        self.has_touching_calls = OnceCell::new();
    }

    /// Returns whether any calls touch (see [`super::coarse`]). If not, no subset of the calls has
    /// touching calls either.
    pub(crate) fn has_touching_calls(&self) -> bool {
        *self.has_touching_calls.get_or_init(|| has_touching_calls(self.spans()))
    }

    /// Returns the approximate memory use in bytes, without the calls.
    pub(crate) fn bytes(&self) -> u64 {
        size_of_val(&self.effects[..]) as u64 + self.calls.state_bytes()
    }

    /// Returns whether call `a` ended before call `b` started.
    pub(crate) fn precedes(&self, a: u32, b: u32) -> bool {
        let (before, after) = (self.span(a), self.span(b));
        before.end.is_some_and(|end| {
            end < after.start || end == after.start && before.process == after.process && a < b
        })
    }
}

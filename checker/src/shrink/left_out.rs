//! Summarises the calls that are left out, so that the shrinker can check whether a kept call
//! depends on one of them.
//!
//! Only the latest end times are stored. If a kept call is shielded (see the parent module) from
//! the call that ended last, it is also shielded from the others.

use super::call_summary::CallSummary;
use crate::hash::Table;
use crate::key::StateId;
use crate::{Postcondition, Precondition};

/// The latest end of the calls that led to each state. `u64::MAX` means that a call is still open.
pub(super) trait EndsByState {
    /// Returns the latest end of the calls that led to this state, or `None` if there are none.
    fn of(&self, state: StateId) -> Option<u64>;

    /// Adds the end of a call that led to this state. Returns the latest end for the state.
    fn add(&mut self, state: StateId, end: u64) -> u64;
}

/// The sparse representation, for when only a few of many states occur.
impl EndsByState for Table<StateId, u64> {
    fn of(&self, state: StateId) -> Option<u64> {
        self.get(&state).copied()
    }

    fn add(&mut self, state: StateId, end: u64) -> u64 {
        let latest = self.entry(state).or_insert(end);
        *latest = end.max(*latest);
        *latest
    }
}

/// The dense representation, for consecutively numbered states.
impl EndsByState for Vec<Option<u64>> {
    fn of(&self, state: StateId) -> Option<u64> {
        self[state as usize]
    }

    fn add(&mut self, state: StateId, end: u64) -> u64 {
        let latest = self[state as usize].map_or(end, |latest| latest.max(end));
        self[state as usize] = Some(latest);
        latest
    }
}

/// Summarises the calls that are left out, by their latest ends.
#[derive(Debug, Default)]
pub(super) struct LeftOutCalls<E> {
    by_state: E,
    /// The two entries of `by_state` with the latest ends, each with its state. The second is for
    /// calls that need any state but that of the first.
    latest: [Option<(u64, StateId)>; 2],
    /// The latest end of the calls whose effect is unclear.
    unclear: Option<u64>,
}

impl LeftOutCalls<Vec<Option<u64>>> {
    /// Clears the summary and resizes it for `states` states, reusing the allocation.
    pub(super) fn reset(&mut self, states: usize) {
        self.by_state.clear();
        self.by_state.resize(states, None);
        self.latest = [None; 2];
        self.unclear = None;
    }

    /// Copies another summary, and reuses the allocation.
    pub(super) fn copy_from(&mut self, other: &Self) {
        self.by_state.clear();
        self.by_state.extend_from_slice(&other.by_state);
        self.latest = other.latest;
        self.unclear = other.unclear;
    }
}

impl<E: EndsByState> LeftOutCalls<E> {
    /// Records a call that is left out. `latest` holds `(end, state)` for the two different
    /// states with the latest ends, the latest first.
    pub(super) fn add(&mut self, item: &CallSummary) {
        let end = item.end.unwrap_or(u64::MAX);
        match item.leaves {
            Postcondition::Unchanged => {}
            Postcondition::Unclear => self.unclear = self.unclear.max(Some(end)),
            Postcondition::Always(state) => {
                let new = Some((self.by_state.add(state, end), state));
                let [first, second] = self.latest;
                self.latest = match (first, second) {
                    (Some((_, known)), _) if known == state => [new, second],
                    _ if new > first => [new, first],
                    (_, Some((_, known))) if known == state => [first, new],
                    _ => [first, second.max(new)],
                };
            }
        }
    }

    /// Returns the latest end of the calls on which an item depends.
    pub(super) fn latest_for(&self, item: &CallSummary) -> Option<u64> {
        // The latest end of a call that sets the state, and the latest that sets a different state.
        let [first, second] = self.latest.map(|latest| latest.map(|(end, _)| end));
        let by_state = match (item.needs, item.leaves) {
            (Precondition::Unclear, _) | (_, Postcondition::Unclear) => first,
            (Precondition::Nothing, _) => return None,
            (Precondition::Exactly(state), _) => self.by_state.of(state),
            (Precondition::AnythingBut(state), _) => match self.latest[0] {
                Some((_, left)) if left == state => second,
                _ => first,
            },
        };
        by_state.max(self.unclear)
    }
}

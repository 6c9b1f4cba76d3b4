//! What the shrinker needs to know about one call.

use crate::key::{KeyHistory, StateId};
use crate::{Postcondition, Precondition};

/// The properties of a call that determine its dependencies.
#[derive(Clone, Copy, Debug)]
pub(super) struct CallSummary {
    pub(super) place: u32,
    pub(super) start: u64,
    /// When the call ended. `None` if it did not end in the cut history.
    pub(super) end: Option<u64>,
    pub(super) needs: Precondition<StateId>,
    pub(super) leaves: Postcondition<StateId>,
    /// The latest end among this call's possible dependencies before the window.
    pub(super) before: Option<u64>,
}

impl CallSummary {
    /// Summarises a call of a history that is cut at `horizon`. Returns `None` if the call was not
    /// answered by then and cannot have had an effect.
    pub(super) fn new(history: &KeyHistory<'_>, place: usize, horizon: u64) -> Option<Self> {
        let (call, effect) = history.call_at(place, horizon);
        let end = call.end;
        let needs = effect.needs();
        let leaves = effect.leaves();
        let place = place as u32;
        let start = call.start;
        let before = None;
        let item = Self { place, start, end, needs, leaves, before };
        (end.is_some() || leaves != Postcondition::Unchanged).then_some(item)
    }

    /// Returns whether the call depends on no other call: it has no precondition, and its effect
    /// does not depend on the state.
    pub(super) fn depends_on_nothing(&self) -> bool {
        self.needs == Precondition::Nothing && self.leaves != Postcondition::Unclear
    }

    /// Returns whether the call certainly set the state.
    pub(super) fn is_mutator(&self) -> bool {
        matches!(self.leaves, Postcondition::Always(_)) && self.end.is_some()
    }

    /// Iterates over the states that the call needs or leads to.
    pub(super) fn states(&mut self) -> impl Iterator<Item = &mut StateId> {
        let needed = match &mut self.needs {
            Precondition::Exactly(state) | Precondition::AnythingBut(state) => Some(state),
            Precondition::Nothing | Precondition::Unclear => None,
        };
        let left = match &mut self.leaves {
            Postcondition::Always(state) => Some(state),
            Postcondition::Unchanged | Postcondition::Unclear => None,
        };
        needed.into_iter().chain(left)
    }
}

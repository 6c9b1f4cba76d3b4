//! The times and effects of a register's calls. `grouping` builds blocks from them.

use super::NoOrder;
use crate::budget::Budget;
use crate::key::{Effect, KeyHistory, StateId};
use crate::{Postcondition, Precondition};

/// The end of a call of unknown outcome, later than every other time.
pub(super) const NEVER: u64 = u64::MAX;
/// The time of the initial state, earlier than every other time. Call times are shifted by one to
/// make room for it.
pub(super) const BEFORE: u64 = 0;

/// Which state a call requires, and how it changes the state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CallKind {
    /// Legal in every state, and leaves the state unchanged.
    Free,
    /// Needs this state and leaves it unchanged.
    Reader(StateId),
    /// Needs any state except this one, and leaves the state unchanged: a cas that found another
    /// value.
    Mismatch(StateId),
    /// Sets this state, and is legal in every state.
    Write(StateId),
    /// Needs the first state and sets the second.
    Cas(StateId, StateId),
}

/// The times of a call, and its effect on the register.
#[derive(Clone, Copy, Debug)]
pub(super) struct RegisterCall {
    pub(super) start: u64,
    /// [`NEVER`] if the outcome is unknown.
    pub(super) end: u64,
    effect: Effect,
}

impl RegisterCall {
    /// Returns whether the outcome is known.
    pub(super) fn is_answered(&self) -> bool {
        self.end != NEVER
    }

    /// Returns the kind of the call.
    pub(super) fn kind(&self) -> CallKind {
        // `RegisterHistory::new` rejects calls without a kind, so the default is never used.
        kind(self.effect).unwrap_or(CallKind::Free)
    }

    /// Returns the state after the call, if the call changes the state.
    pub(super) fn leaves(&self) -> Option<StateId> {
        match self.effect.leaves() {
            Postcondition::Always(state) if self.effect.needs() != Precondition::Exactly(state) => {
                Some(state)
            }
            Postcondition::Always(_) | Postcondition::Unchanged | Postcondition::Unclear => None,
        }
    }

    /// Returns the state that the call needs, if it needs exactly one.
    pub(super) fn needs(&self) -> Option<StateId> {
        match self.effect.needs() {
            Precondition::Exactly(state) => Some(state),
            Precondition::Nothing | Precondition::AnythingBut(_) | Precondition::Unclear => None,
        }
    }
}

/// The calls that started up to a given time, by index.
pub(super) struct RegisterHistory {
    pub(super) calls: Vec<RegisterCall>,
    pub(super) states: usize,
    /// The number of calls that change the state.
    pub(super) mutators: usize,
    pub(super) has_cas: bool,
    pub(super) has_mismatch: bool,
}

impl RegisterHistory {
    /// Collects the calls that started by `horizon`. All times are shifted up by one, so that the
    /// initial state can end before every call. Declines calls with an unclear effect, and times
    /// that would collide with `NEVER`.
    pub(super) fn new(
        key_history: &KeyHistory<'_>,
        horizon: u64,
        budget: &mut Budget<'_>,
    ) -> Result<Self, NoOrder> {
        let count = key_history.calls.started_by(horizon);
        budget.spend(count as u64)?;
        let states = key_history.calls.state_count();
        let mut history = Self {
            calls: Vec::with_capacity(count),
            states,
            mutators: 0,
            has_cas: false,
            has_mismatch: false,
        };

        for place in 0..count {
            let (call, effect) = key_history.call_at(place, horizon);
            let answered = call.end.is_some();
            let end = call.end.map_or(NEVER, |end| end + 1);
            let kind = kind(effect).ok_or(NoOrder::Declined(
                "the effect of an operation is not known without running it",
            ))?;

            history.mutators += usize::from(matches!(kind, CallKind::Write(_) | CallKind::Cas(..)));
            history.has_cas |= matches!(kind, CallKind::Cas(..));
            history.has_mismatch |= answered && matches!(kind, CallKind::Mismatch(_));

            if call.start >= NEVER - 1 || answered && end == NEVER {
                return Err(NoOrder::Declined("a timestamp is too large"));
            }
            history.calls.push(RegisterCall { start: call.start + 1, end, effect });
        }
        Ok(history)
    }

    /// Returns the index that stands for the initial state: one past the last call.
    pub(super) fn initial(&self) -> u32 {
        self.calls.len() as u32
    }
}

fn kind(effect: Effect) -> Option<CallKind> {
    Some(match (effect.needs(), effect.leaves()) {
        (Precondition::Nothing, Postcondition::Unchanged) => CallKind::Free,
        (Precondition::Exactly(state), Postcondition::Unchanged) => CallKind::Reader(state),
        // A cas that writes the value that it expects changes nothing.
        (Precondition::Exactly(from), Postcondition::Always(to)) if from == to => {
            CallKind::Reader(from)
        }
        (Precondition::Exactly(from), Postcondition::Always(to)) => CallKind::Cas(from, to),
        (Precondition::AnythingBut(state), Postcondition::Unchanged) => CallKind::Mismatch(state),
        (Precondition::Nothing, Postcondition::Always(state)) => CallKind::Write(state),
        (Precondition::AnythingBut(_), Postcondition::Always(_))
        | (Precondition::Unclear, _)
        | (_, Postcondition::Unclear) => {
            return None;
        }
    })
}

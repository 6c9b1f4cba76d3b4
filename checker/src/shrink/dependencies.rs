//! Checks whether a set of calls is sound, by the rules in the parent module.

use super::call_set::CallSet;
use super::call_summary::CallSummary;
use super::left_out::LeftOutCalls;
use crate::budget::{Budget, Halt};
use crate::key::StateId;
use crate::{Postcondition, Precondition, sort};

/// A set that is being built. Shrinking builds hundreds of sets and reuses one draft for all.
#[derive(Debug, Default)]
pub(crate) struct Draft {
    pub(crate) kept: CallSet,
    /// Calls in the set whose dependencies are still to be added.
    pending: Vec<usize>,
    left_out: LeftOutCalls<Vec<Option<u64>>>,
    /// The set from which the last draft was made.
    whole: CallSet,
    /// The calls that are not in `whole`. Only their latest ends are stored.
    others: LeftOutCalls<Vec<Option<u64>>>,
}

/// The calls of a history that is cut at the time `horizon`, or only the last few of them (a
/// *window*). Calls that were not answered and cannot have had an effect are left out.
#[derive(Debug)]
pub(crate) struct CallDependencies {
    horizon: u64,
    /// The calls, sorted by start. Their states are renumbered densely from 0.
    items: Vec<CallSummary>,
    /// The calls that certainly set the state, sorted by end.
    mutators: Vec<usize>,
    /// The calls that may change the state, grouped by resulting state. Calls with an unclear
    /// effect come first.
    state_changers: Vec<usize>,
    /// The offset of each state's group in `state_changers`, followed by the total length.
    group_starts: Vec<usize>,
    /// Whether this is a window, that is, earlier calls are omitted.
    pub(crate) is_window: bool,
    /// Whether shields (see the parent module) also apply to calls that need exactly one state.
    /// This is sound, but a wrong read of 3 is easier to understand together with the write of 3.
    pub(crate) shields_reads: bool,
}

impl CallDependencies {
    /// Collects the dependencies of these calls, which must be sorted by start.
    pub(super) fn of(mut items: Vec<CallSummary>, horizon: u64, is_window: bool) -> Self {
        let states = number_states(&mut items);
        let mut mutators: Vec<usize> =
            (0..items.len()).filter(|item| items[*item].is_mutator()).collect();
        sort::by_key(&mut mutators, |item| items[*item].end.unwrap_or(u64::MAX));
        let (state_changers, group_starts) = group_by_resulting_state(&items, states);
        Self {
            horizon,
            items,
            mutators,
            state_changers,
            group_starts,
            is_window,
            shields_reads: false,
        }
    }

    pub(crate) fn horizon(&self) -> u64 {
        self.horizon
    }

    pub(crate) fn len(&self) -> usize {
        self.items.len()
    }

    /// Returns the set of all calls.
    pub(crate) fn all(&self) -> CallSet {
        CallSet::all(self.items.len())
    }

    /// Returns the calls that return exactly at the horizon, where the history is cut.
    pub(crate) fn at_horizon(&self) -> Vec<usize> {
        (0..self.items.len()).filter(|item| self.items[*item].end == Some(self.horizon)).collect()
    }

    /// Converts indexes in [`KeyHistory::calls`] to indexes in `items`.
    pub(crate) fn indexes_of(&self, places: &[u32]) -> Vec<usize> {
        places
            .iter()
            .filter_map(|place| self.items.binary_search_by_key(place, |item| item.place).ok())
            .collect()
    }

    /// Returns the calls of a set, as indexes in [`KeyHistory::calls`].
    pub(crate) fn places(&self, kept: &CallSet) -> impl Iterator<Item = u32> {
        kept.iter().map(|item| self.items[item].place)
    }

    /// Sets the draft to these calls and their transitive dependencies. Returns false if the set
    /// has `most` or more calls, or if one of them depends on a call before the window.
    ///
    /// A call does not depend on calls that ended before its *shield*: the start of the latest kept
    /// call that set the state before it.
    pub(crate) fn complete(
        &self,
        items: &[usize],
        most: usize,
        draft: &mut Draft,
        budget: &mut Budget<'_>,
    ) -> Result<bool, Halt> {
        let Draft { kept, pending, .. } = draft;
        kept.reset(self.items.len());
        pending.clear();
        pending.extend_from_slice(items);
        for &item in items {
            kept.add(item);
        }

        while let Some(place) = pending.pop() {
            budget.spend(1 + self.items.len() as u64 / 8)?;
            let item = &self.items[place];
            if item.depends_on_nothing() {
                continue;
            }

            let shield = if self.uses_shields(item) { self.latest_shield(place, kept) } else { 0 };
            let needs_call_before_window = item.before.is_some_and(|end| end >= shield);
            if needs_call_before_window {
                return Ok(false);
            }

            for &other in self.possible_dependencies(item).into_iter().flatten() {
                let shielded = self.items[other].end.is_some_and(|end| end < shield);
                if other != place && !shielded && !kept.contains(other) {
                    kept.add(other);
                    pending.push(other);
                    if kept.len() >= most {
                        return Ok(false);
                    }
                }
            }
        }
        Ok(kept.len() < most)
    }

    /// Sets the draft to a sound subset of `whole` without the `dropped` calls. Dependents of a
    /// removed call are removed too. A draft must always be used with the same dependencies.
    pub(crate) fn without(
        &self,
        whole: &CallSet,
        dropped: &[usize],
        draft: &mut Draft,
        budget: &mut Budget<'_>,
    ) -> Result<(), Halt> {
        self.leave_out_all_but(whole, draft);
        let Draft { kept, left_out, .. } = draft;
        kept.copy_from(whole);
        for &item in dropped {
            kept.remove(item);
            left_out.add(&self.items[item]);
        }
        // Another pass is needed if a removed call changed the state: a call that was already
        // checked may depend on the removed call, or may have been shielded by it. No call depends
        // on one that left the state unchanged.
        let mut needs_pass = true;
        while needs_pass {
            budget.spend(1 + self.items.len() as u64 / 2)?;
            needs_pass = self.remove_dependents(draft);
        }
        Ok(())
    }

    /// Passes once over the kept calls, and removes those that depend on a missing call. Returns
    /// whether a removed call may have changed the state.
    ///
    /// A *mutator* is a call that sets the state. A kept mutator that ended before a call started
    /// *shields* that call from everything that ended before the mutator started.
    /// `uses_shields` is false for a call that needs exactly one state, unless `shields_reads` is
    /// set. Such a call is removed if any possible dependency is missing, however old.
    ///
    /// A call is *missing* if the draft leaves it out, or if it precedes the window. `item.before`
    /// is the latest end among the possible dependencies of `item` that precede the window.
    fn remove_dependents(&self, draft: &mut Draft) -> bool {
        let Draft { kept, left_out, .. } = draft;
        let mut removed_state_changer = false;
        let mut latest_shield_start = 0;
        let mut ended_mutators = 0;
        let mut next = 0;

        while let Some(place) = kept.first_from(next) {
            next = place + 1;
            let item = &self.items[place];
            if item.depends_on_nothing() {
                continue;
            }

            let uses_shields = self.uses_shields(item);
            // Calls are sorted by start and mutators by end, so one cursor serves all calls.
            while uses_shields
                && let Some(&mutator) = self.mutators.get(ended_mutators)
                && self.items[mutator].end.is_some_and(|end| end < item.start)
            {
                if kept.contains(mutator) {
                    latest_shield_start = latest_shield_start.max(self.items[mutator].start);
                }
                ended_mutators += 1;
            }

            let shield_start = if uses_shields { latest_shield_start } else { 0 };
            // The call must go if it depends on a missing call from which it is not shielded.
            let latest_missing_end = left_out.latest_for(item).max(item.before);
            if latest_missing_end.is_some_and(|end| end >= shield_start) {
                kept.remove(place);
                left_out.add(item);
                removed_state_changer |= item.leaves != Postcondition::Unchanged;
            }
        }
        removed_state_changer
    }

    /// Records in the draft that all calls except `whole` are left out. The result is cached,
    /// because many drafts in a row start with the same set.
    fn leave_out_all_but(&self, whole: &CallSet, draft: &mut Draft) {
        if draft.whole != *whole || whole.is_empty() {
            draft.whole.copy_from(whole);
            draft.others.reset(self.group_starts.len() - 1);
            for place in (0..self.items.len()).filter(|place| !whole.contains(*place)) {
                draft.others.add(&self.items[place]);
            }
        }
        draft.left_out.copy_from(&draft.others);
    }

    /// Returns the latest start among the kept mutators that precede `item`, or 0 if there is none.
    /// Calls that ended before this time are shielded from `item`.
    fn latest_shield(&self, item: usize, kept: &CallSet) -> u64 {
        let start = self.items[item].start;
        let hides = |other: usize| {
            let other = &self.items[other];
            other.is_mutator() && other.end < Some(start)
        };
        kept.last_before(item, hides).map_or(0, |mutator| self.items[mutator].start)
    }

    /// Returns whether shields apply to some call of a set. Shields are explained in the parent
    /// module.
    pub(crate) fn uses_any_shields(&self, kept: &CallSet) -> bool {
        kept.iter()
            .map(|item| &self.items[item])
            .any(|item| !item.depends_on_nothing() && self.uses_shields(item))
    }

    /// Returns whether shields apply to this call, see `shields_reads`.
    fn uses_shields(&self, item: &CallSummary) -> bool {
        self.shields_reads || !matches!(item.needs, Precondition::Exactly(_))
    }

    /// Returns the possible dependencies of `item`, before shields are applied. They may include `item`.
    ///
    /// These are the calls that may leave a state that `item` accepts, as two slices of
    /// `state_changers`. That list has the calls of unclear effect, and then a group for each state.
    fn possible_dependencies(&self, item: &CallSummary) -> [&[usize]; 2] {
        let start = |state: StateId| self.group_starts[state as usize];
        let end = |state: StateId| self.group_starts[state as usize + 1];
        match (item.needs, item.leaves) {
            (Precondition::Unclear, _) | (_, Postcondition::Unclear) => [&self.state_changers, &[]],
            (Precondition::Nothing, _) => [&[], &[]],
            (Precondition::Exactly(state), _) => [
                &self.state_changers[..self.group_starts[0]],
                &self.state_changers[start(state)..end(state)],
            ],
            (Precondition::AnythingBut(state), _) => {
                [&self.state_changers[..start(state)], &self.state_changers[end(state)..]]
            }
        }
    }
}

/// Renumbers the states of the calls densely from 0, preserving their order. Returns the number of
/// states.
fn number_states(items: &mut [CallSummary]) -> usize {
    let mut states: Vec<StateId> =
        items.iter_mut().flat_map(CallSummary::states).map(|state| *state).collect();
    states.sort_unstable();
    states.dedup();
    for state in items.iter_mut().flat_map(CallSummary::states) {
        *state = states.partition_point(|other| *other < *state) as StateId;
    }
    states.len()
}

/// Sorts the calls that may change the state by their resulting state, with a counting sort. Calls
/// with an unclear effect come first. Returns the sorted indexes, and the offset of each state in
/// them, followed by the total length.
fn group_by_resulting_state(items: &[CallSummary], states: usize) -> (Vec<usize>, Vec<usize>) {
    let group_of = |item: &CallSummary| match item.leaves {
        Postcondition::Unchanged => None,
        Postcondition::Unclear => Some(0),
        Postcondition::Always(state) => Some(state as usize + 1),
    };

    let group_count = states + 1;
    let mut group_starts = vec![0_usize; group_count + 1];
    for group in items.iter().filter_map(group_of) {
        group_starts[group + 1] += 1;
    }
    for group in 1..group_starts.len() {
        group_starts[group] += group_starts[group - 1];
    }

    let mut next_free = group_starts.clone();
    let mut sorted = vec![0; group_starts[group_count]];
    for (place, item) in items.iter().enumerate() {
        if let Some(group) = group_of(item) {
            sorted[next_free[group]] = place;
            next_free[group] += 1;
        }
    }

    // Without the start of the unclear group, the offsets are indexed by state.
    group_starts.remove(0);
    (sorted, group_starts)
}

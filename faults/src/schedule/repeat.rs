//! Repeats faults that had no effect, as far as the fault budget allows.
//!
//! Whether a fault has an effect partly depends on chance: a slow disk only shows when a node syncs, and an unreachable
//! node only shows when a process tries to connect. A class that has had no effect has not been tested, so it gets
//! further attempts until one has an effect or the schedule ends. Each attempt lasts longer and chooses its nodes
//! again.

use crate::claims::Budget;
use crate::random::Random;
use crate::schedule::timeline::{BudgetTimeline, Span};
use crate::schedule::{Entry, Schedule, Trigger};
use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

/// The random stream for the seed of the next attempt.
const REPEAT_STREAM: u64 = 4;
/// The time between a fault without an effect and the next attempt.
const PAUSE: Duration = Duration::from_millis(100);
/// How far to postpone an attempt each time it does not fit into the budget.
const POSTPONE_STEP: Duration = Duration::from_millis(100);
/// The cap on an attempt's extended duration.
const LONGEST: Duration = Duration::from_secs(6);

/// Decides which faults of a schedule are repeated, and when.
pub(crate) struct Repeats {
    nodes: usize,
    budget: Budget,
    /// The time at which the last fault of the schedule has healed.
    end: Duration,
    state: Mutex<RepeatState>,
}

struct RepeatState {
    timeline: BudgetTimeline,
    /// The classes that have had an effect.
    effective: BTreeSet<String>,
    next_id: u64,
}

impl Repeats {
    /// Prepares to repeat faults of `schedule` on a system of `nodes` nodes.
    pub(crate) fn new(schedule: &Schedule, nodes: usize, budget: &Budget) -> Self {
        let mut timeline = BudgetTimeline::new(budget.down);
        let spans = schedule.entries.iter().filter_map(|entry| Span::of(entry, nodes, budget));
        let mut end = Duration::ZERO;
        for span in spans {
            end = end.max(span.end);
            timeline.add(span);
        }
        let next_id = schedule.entries.iter().map(|entry| entry.id).max().unwrap_or(0) + 1;
        let state = RepeatState { timeline, effective: BTreeSet::new(), next_id };
        Self { nodes, budget: *budget, end, state: Mutex::new(state) }
    }

    /// Records whether a fault had an effect. Returns the next attempt if its class has had no effect so far and the
    /// attempt fits into the budget. `now` is the time since the start of the schedule.
    pub(crate) fn next(&self, entry: &Entry, effective: bool, now: Duration) -> Option<Entry> {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        if effective {
            state.effective.insert(entry.fault.clone());
        }
        if state.effective.contains(&entry.fault) {
            return None;
        }
        let seed = Random::new(entry.seed, REPEAT_STREAM).draw() >> 11;
        let longer = (entry.duration * 3 / 2).min(LONGEST).max(entry.duration);
        let attempts = [longer, entry.duration].map(|duration| Entry {
            id: state.next_id,
            duration,
            same_as: None,
            seed,
            ..entry.clone()
        });
        let (next, span) =
            attempts.into_iter().find_map(|next| self.earliest(&state.timeline, next, now))?;
        state.timeline.add(span);
        state.next_id += 1;
        Some(next)
    }

    /// Places the entry at the earliest time at or after `now` where it fits into the budget.
    fn earliest(
        &self,
        timeline: &BudgetTimeline,
        entry: Entry,
        now: Duration,
    ) -> Option<(Entry, Span)> {
        let mut time = Duration::from_millis(u64::try_from((now + PAUSE).as_millis()).ok()?);
        loop {
            let next = Entry { trigger: Trigger::At { time }, ..entry.clone() };
            let span = Span::of(&next, self.nodes, &self.budget)?;
            if span.end > self.end {
                return None;
            }
            if timeline.has_room_for(&span) {
                return Some((next, span));
            }
            time += POSTPONE_STEP;
        }
    }
}

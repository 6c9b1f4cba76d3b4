//! Repeats faults that had no effect, as far as the fault budget allows.
//!
//! Whether a fault has an effect partly depends on chance: a slow disk only shows when a node syncs, and an unreachable
//! node only shows when a process tries to connect. A class that has had no effect has not been tested, so it gets
//! further attempts until one has an effect or the schedule ends. Where possible, an attempt lasts longer and hits
//! another node. If the schedule is full, a few attempts replace later faults of classes that have had an effect.

use super::timeline::{BudgetTimeline, Span, SpanId};
use crate::entry::{Entry, Trigger};
use crate::environment::Receipt;
use crate::fault::Budget;
use crate::random::Random;
use crate::schedule::Schedule;
use crate::target::Target;
use history::NodeId;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The random stream for the seed of the next attempt.
const REPEAT_STREAM: u64 = 4;
/// The time between a fault without an effect and the next attempt.
const PAUSE: Duration = Duration::from_millis(100);
/// How far to postpone an attempt each time it does not fit into the budget.
const POSTPONE_STEP: Duration = Duration::from_millis(100);
/// The cap on an attempt's extended duration.
const LONGEST: Duration = Duration::from_secs(6);

/// How many attempts of one class may replace other faults. The class may be unable to have any effect on this system.
const MAX_REPLACEMENTS: usize = 4;

/// Decides which faults of a schedule are repeated, and when.
pub(crate) struct Repeats {
    nodes: Vec<NodeId>,
    budget: Budget,
    /// The time at which the last fault of the schedule has healed.
    end: Duration,
    state: Mutex<RepeatState>,
}

struct RepeatState {
    timeline: BudgetTimeline,
    /// The faults of the schedule that are not skipped.
    planned: Vec<PlannedFault>,
    /// The ids of the faults that have given way to an attempt.
    skipped: BTreeSet<u64>,
    /// The classes that have had an effect.
    effective: BTreeSet<String>,
    /// The nodes at which each class was aimed without an effect.
    tried: BTreeMap<String, BTreeSet<NodeId>>,
    /// How many attempts of each class have replaced other faults.
    replacements: BTreeMap<String, usize>,
    next_id: u64,
}

#[derive(Clone, Copy)]
struct PlannedFault {
    id: u64,
    span: Span,
    span_id: SpanId,
    /// Whether the fault shares its nodes with another one. The budget counts such nodes once.
    is_linked: bool,
}

impl Repeats {
    /// Prepares to repeat faults of `schedule` on a system of these nodes.
    pub(crate) fn new(schedule: &Schedule, nodes: Vec<NodeId>, budget: &Budget) -> Self {
        let mut timeline = BudgetTimeline::new(budget.down);
        let reused: BTreeSet<u64> =
            schedule.entries.iter().filter_map(|entry| entry.same_as).collect();
        let planned = schedule.entries.iter().filter_map(|entry| {
            let span = Span::of(entry, nodes.len(), budget)?;
            let is_linked = entry.same_as.is_some() || reused.contains(&entry.id);
            Some(PlannedFault { id: entry.id, span, span_id: timeline.add(span), is_linked })
        });
        let planned: Vec<PlannedFault> = planned.collect();
        let end = planned.iter().map(|fault| fault.span.end).max().unwrap_or_default();
        let next_id = schedule.entries.iter().map(|entry| entry.id).max().unwrap_or(0) + 1;
        let (skipped, effective, tried, replacements) = Default::default();
        let state =
            RepeatState { timeline, planned, skipped, effective, tried, replacements, next_id };
        Self { nodes, budget: *budget, end, state: Mutex::new(state) }
    }

    /// Returns whether the entry has given way to an attempt.
    pub(crate) fn is_skipped(&self, entry: &Entry) -> bool {
        self.state.lock().skipped.contains(&entry.id)
    }

    /// Records whether a fault had an effect. Returns the next attempt if its class has had no effect so far and the
    /// attempt fits into the budget. `now` is the time since the start of the schedule.
    pub(crate) fn next(
        &self,
        entry: &Entry,
        receipt: &Receipt,
        leader: Option<NodeId>,
        now: Duration,
    ) -> Option<Entry> {
        let mut state = self.state.lock();
        if receipt.effective {
            state.effective.insert(entry.fault.clone());
        }
        if state.effective.contains(&entry.fault) {
            return None;
        }

        let tried = state.tried.entry(entry.fault.clone()).or_default();
        tried.extend(&receipt.nodes);
        if let Target::Node(node) = entry.target {
            // The receipt does not name a node that was down, and that node may stay down.
            tried.insert(node);
        }
        let target = self.aim(entry, tried, leader);

        // JSON readers that use doubles keep only 53 bits of an integer.
        let seed = Random::new(entry.seed, REPEAT_STREAM).draw() >> 11;
        let attempt = Entry { id: state.next_id, target, same_as: None, seed, ..entry.clone() };
        let longer_duration = (entry.duration * 3 / 2).min(LONGEST).max(entry.duration);
        let not_before = Duration::from_millis(u64::try_from((now + PAUSE).as_millis()).ok()?);

        // Prefer a longer attempt, then one of the same length, and only then skip other faults.
        let (next, span) = self
            .earliest(
                &state.timeline,
                &Entry { duration: longer_duration, ..attempt.clone() },
                not_before,
            )
            .or_else(|| self.earliest(&state.timeline, &attempt, not_before))
            .or_else(|| self.make_room(&mut state, &attempt, not_before))?;

        state.timeline.add(span);
        state.next_id += 1;
        Some(next)
    }

    /// Chooses the target of an attempt: the leader, or else the first node that has not been tried. Some systems do
    /// all their work on one of these. The target stays if it is part of what the fault means.
    fn aim(&self, entry: &Entry, tried: &BTreeSet<NodeId>, leader: Option<NodeId>) -> Target {
        let is_fixed = entry.shape.is_some()
            || matches!(
                entry.target,
                Target::Follower | Target::Followers | Target::Majority | Target::All
            );
        let mut untried = leader.iter().chain(&self.nodes).filter(|node| !tried.contains(node));
        match untried.next() {
            _ if is_fixed => entry.target,
            Some(node) if Some(*node) == leader => Target::Leader,
            Some(node) => Target::Node(*node),
            None => Target::One,
        }
    }

    /// Places the entry at the earliest time at or after `time` where it fits into the budget.
    fn earliest(
        &self,
        timeline: &BudgetTimeline,
        entry: &Entry,
        mut time: Duration,
    ) -> Option<(Entry, Span)> {
        loop {
            let next = Entry { trigger: Trigger::At { time }, ..entry.clone() };
            let span = Span::of(&next, self.nodes.len(), &self.budget)?;
            if span.end > self.end {
                return None;
            }
            if timeline.has_room_for(&span) {
                return Some((next, span));
            }
            time += POSTPONE_STEP;
        }
    }

    /// Places an attempt by skipping later faults of classes that have had an effect. Skips nothing if the schedule
    /// has another fault of the attempt's class anyway. A class may do so [`MAX_REPLACEMENTS`] times. The attempt
    /// starts at `from` or later.
    fn make_room(
        &self,
        state: &mut RepeatState,
        attempt: &Entry,
        from: Duration,
    ) -> Option<(Entry, Span)> {
        let later = || state.planned.iter().filter(|fault| fault.span.start >= from).copied();
        let replacements = state.replacements.entry(attempt.fault.clone()).or_default();
        if *replacements >= MAX_REPLACEMENTS
            || later().any(|fault| fault.span.fault.name() == attempt.fault)
        {
            return None;
        }

        let is_spare = |fault: &PlannedFault| {
            !fault.is_linked && state.effective.contains(fault.span.fault.name())
        };
        let spare: Vec<PlannedFault> = later().filter(is_spare).collect();

        // Find a place as if all spare faults were gone, and then skip only those that overlap it.
        let mut timeline = state.timeline.clone();
        spare.iter().for_each(|fault| timeline.remove(fault.span_id));
        let (next, span) = self.earliest(&timeline, attempt, from)?;

        *replacements += 1;
        let overlaps =
            |fault: &&PlannedFault| fault.span.start < span.end && span.start < fault.span.end;
        for fault in spare.iter().filter(overlaps) {
            state.timeline.remove(fault.span_id);
            state.skipped.insert(fault.id);
        }
        state.planned.retain(|fault| !state.skipped.contains(&fault.id));
        Some((next, span))
    }
}

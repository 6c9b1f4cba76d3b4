//! Checks whether another fault fits into the fault budget, given the faults already in the schedule.
//!
//! A check only examines faults that start during the new fault's span or shortly before it. It looks back by the
//! duration of the longest fault so far, because faults that start earlier cannot overlap the span. Faults are short
//! compared with a run, so a check takes logarithmic time plus the time for the few overlapping faults.

use crate::classes::registry;
use crate::entry::Entry;
use crate::fault::{Budget, Fault, Load};
use crate::schedule::budget::Counting;
use std::collections::BTreeMap;
use std::time::Duration;

/// The time span of a fault in the schedule, beginning at its earliest possible start.
#[derive(Clone, Copy)]
pub(crate) struct Span {
    pub(crate) fault: &'static dyn Fault,
    pub(crate) load: Load,
    pub(crate) start: Duration,
    /// When the fault stops counting towards the budget.
    pub(crate) counted_end: Duration,
    /// The latest time at which the heal is complete.
    pub(crate) end: Duration,
}

impl Span {
    /// Returns the time span of an entry, or `None` if its class is unknown. Only partitions heal instantly, so only
    /// their tail is exempt from the budget.
    pub(crate) fn of(entry: &Entry, nodes: usize, budget: &Budget) -> Option<Self> {
        let fault = registry::by_name(&entry.fault)?;
        let end = entry.latest_end() + fault.heal_time();
        let load = fault.load(entry, nodes, budget);
        let start = entry.trigger.earliest();
        Some(Self { fault, load, start, counted_end: Counting::Usual.end(entry, fault), end })
    }
}

/// Identifies a fault in the schedule.
pub(crate) type SpanId = (Duration, usize);

/// The time spans of all faults in the schedule, against which a new fault is checked.
#[derive(Clone)]
pub(crate) struct BudgetTimeline {
    down: usize,
    spans: BTreeMap<SpanId, Span>,
    longest: Duration,
    added: usize,
}

impl BudgetTimeline {
    /// Creates an empty timeline, for a system in which at most `down` nodes may be down at once.
    pub(crate) fn new(down: usize) -> Self {
        Self { down, spans: BTreeMap::new(), longest: Duration::ZERO, added: 0 }
    }

    /// Adds a fault without checking the budget.
    pub(crate) fn add(&mut self, span: Span) -> SpanId {
        self.longest = self.longest.max(span.end.saturating_sub(span.start));
        self.added += 1;
        let id = (span.start, self.added);
        self.spans.insert(id, span);
        id
    }

    /// Removes a fault.
    pub(crate) fn remove(&mut self, id: SpanId) {
        self.spans.remove(&id);
    }

    /// Returns whether `new` fits into the budget for its whole span. Checking the start times of faults is enough,
    /// because the load rises only then.
    pub(crate) fn has_room_for(&self, new: &Span) -> bool {
        // Spans are keyed by their start and a number, so `(time, 0)` is the first key of that
        // time.
        let from = (new.start.saturating_sub(self.longest), 0);
        let near = self.spans.range(from..(new.end, 0)).map(|(_, span)| span);
        let overlapping: Vec<&Span> = near.filter(|other| new.start < other.end).collect();
        let has_same_class = |other: &&Span| other.fault.name() == new.fault.name();
        if !new.fault.several_at_once() && overlapping.iter().any(has_same_class) {
            return false;
        }
        if new.load == Load::Outage || overlapping.iter().any(|other| other.load == Load::Outage) {
            return overlapping.is_empty();
        }
        // The load rises only when a span starts, so only those times are checked.
        let starts = overlapping.iter().map(|other| other.start).chain([new.start]);
        starts.filter(|&at| at >= new.start && at < new.counted_end).all(|at| {
            let active =
                overlapping.iter().filter(|other| other.start <= at && at < other.counted_end);
            let load: usize = active.copied().chain([new]).map(|span| span.load.nodes()).sum();
            load <= self.down
        })
    }
}

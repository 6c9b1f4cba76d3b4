//! Tracks the faults placed so far while a schedule is drawn, and the remaining fault budget over time.

use crate::entry::{Entry, Trigger};
use crate::fault::{Draft, Fault, Load};
use crate::network::shape::{PartitionShape, splits};
use crate::random::Random;
use crate::schedule::Schedule;
use crate::schedule::settings::Settings;
use crate::schedule::timeline::{BudgetTimeline, Span, SpanId};
use std::collections::BTreeMap;
use std::time::Duration;

/// The random stream for the seeds of the entries.
const ENTRY_STREAM: u64 = 101;
/// The random stream that orders the ways to split the network.
const SPLIT_STREAM: u64 = 103;

/// The shortest duration of a drawn fault.
pub(super) const SHORTEST_FAULT: Duration = Duration::from_millis(100);
/// How far to postpone a fault each time it does not fit into the budget.
pub(super) const POSTPONE_STEP: Duration = Duration::from_millis(200);

/// A fault at a fixed place in the schedule.
#[derive(Clone)]
pub(super) struct PlacedFault {
    pub(super) fault: &'static dyn Fault,
    pub(super) draft: Draft,
    pub(super) trigger: Trigger,
    pub(super) duration: Duration,
    /// The index in [`Placement::faults`] of an earlier fault whose nodes this fault reuses.
    pub(super) same_as: Option<usize>,
    /// See [`Span::shared_nodes`].
    pub(super) shared_nodes: Option<usize>,
}

impl PlacedFault {
    pub(super) fn start(&self) -> Duration {
        self.trigger.earliest()
    }

    /// Returns the latest time at which the heal begins.
    pub(super) fn heal(&self) -> Duration {
        self.trigger.latest() + self.duration
    }

    /// Returns the latest time at which the heal is complete.
    pub(super) fn end(&self) -> Duration {
        self.heal() + self.fault.heal_time()
    }

    pub(super) fn span(&self) -> Span {
        let is_partition = self.draft.shape.is_some();
        let span =
            Span::new(self.fault, self.draft.load, self.trigger, self.duration, is_partition);
        Span { shared_nodes: self.shared_nodes, ..span }
    }

    /// Returns the schedule entry for this fault, with `same_as` unset.
    pub(super) fn entry(&self, id: u64, seed: u64) -> Entry {
        let draft = &self.draft;
        Entry {
            id,
            fault: self.fault.name().to_owned(),
            trigger: self.trigger,
            duration: self.duration,
            target: draft.target,
            same_as: None,
            shape: draft.shape,
            heal: draft.heal,
            how: draft.how.clone(),
            seed,
        }
    }
}

/// The placed faults of a schedule.
#[derive(Clone)]
pub(super) struct Placement<'a> {
    pub(super) settings: &'a Settings,
    /// The time by which every fault is healed.
    pub(super) last_heal: Duration,
    pub(super) faults: Vec<PlacedFault>,
    timeline: BudgetTimeline,
    /// The class of each fault, keyed by the time when its heal begins. The number breaks ties.
    heals: BTreeMap<(Duration, usize), &'static str>,
}

impl<'a> Placement<'a> {
    pub(super) fn new(settings: &'a Settings) -> Self {
        let work = settings.work;
        let tail = Duration::from_secs(1).max(work / 20).min(work / 4);
        Self {
            settings,
            last_heal: work - tail,
            faults: Vec::new(),
            timeline: BudgetTimeline::new(settings.budget.down),
            heals: BTreeMap::new(),
        }
    }

    pub(super) fn add(&mut self, placed: PlacedFault) {
        self.timeline.add(placed.span());
        self.heals.insert((placed.heal(), self.faults.len()), placed.fault.name());
        self.faults.push(placed);
    }

    /// Reserves budget for a fault that may be added later.
    pub(super) fn reserve(&mut self, placed: &PlacedFault) -> SpanId {
        self.timeline.add(placed.span())
    }

    /// Keeps the time from `start` to the last heal free of further faults.
    pub(super) fn close(&mut self, start: Duration) {
        if let Some(last) = self.faults.last() {
            let end = self.last_heal;
            let span = Span { load: Load::Outage, start, counted_end: end, end, ..last.span() };
            self.timeline.add(span);
        }
    }

    /// Releases budget that was reserved with [`reserve`](Self::reserve).
    pub(super) fn release(&mut self, reserved: SpanId) {
        self.timeline.remove(reserved);
    }

    /// Places a fault at this trigger, without adding it to the schedule. The fault is shortened if it would end after
    /// [`last_heal`](Self::last_heal). Returns `None` if the budget has no room for it.
    pub(super) fn fitted(
        &self,
        fault: &'static dyn Fault,
        draft: Draft,
        trigger: Trigger,
    ) -> Option<PlacedFault> {
        self.fitted_with(fault, draft, trigger, None)
    }

    /// Like [`fitted`](Self::fitted), for a fault that shares its nodes with others ([`Span::shared_nodes`]).
    pub(super) fn fitted_with(
        &self,
        fault: &'static dyn Fault,
        draft: Draft,
        trigger: Trigger,
        shared_nodes: Option<usize>,
    ) -> Option<PlacedFault> {
        let room = self.last_heal.saturating_sub(trigger.latest() + fault.heal_time());
        let duration = whole_milliseconds(draft.duration.min(room));
        let placed = PlacedFault { fault, draft, trigger, duration, same_as: None, shared_nodes };
        (duration >= SHORTEST_FAULT && self.timeline.has_room_for(&placed.span())).then_some(placed)
    }

    /// Finds the earliest start between `from` and `until` where the fault fits into the budget without being
    /// shortened. Does not add the fault to the schedule.
    pub(super) fn earliest(
        &self,
        fault: &'static dyn Fault,
        draft: &Draft,
        from: Duration,
        until: Duration,
    ) -> Option<PlacedFault> {
        let mut time = whole_milliseconds(from);
        while time <= until {
            let placed = self.fitted(fault, draft.clone(), Trigger::At { time });
            if let Some(placed) = placed.filter(|placed| placed.duration >= draft.duration) {
                return Some(placed);
            }
            time += POSTPONE_STEP;
        }
        None
    }

    /// Returns the start of the first heal between `from` and `to`, ignoring faults of `class`.
    pub(super) fn next_heal(&self, from: Duration, to: Duration, class: &str) -> Option<Duration> {
        let mut heals = self.heals.range((from, 0)..(to, 0));
        heals.find(|(_, other)| **other != class).map(|((time, _), _)| *time)
    }

    /// Chooses the two sides of each partition with the shape `split`. Goes through the possible
    /// splits in a random order.
    fn assign_split_sides(&mut self, order: &[usize]) {
        let mut random = Random::new(self.settings.seed, SPLIT_STREAM);
        let sides = splits(self.settings.nodes, self.faults.len(), &mut random);
        let mut sides = sides.iter().cycle();
        for &place in order {
            let draft = &mut self.faults[place].draft;
            if draft.shape == Some(PartitionShape::Split) {
                draft.how["side"] = serde_json::json!(sides.next());
            }
        }
    }

    /// Returns the schedule. Its entries are sorted and numbered by their earliest start.
    pub(super) fn finish(mut self) -> Schedule {
        let mut order: Vec<usize> = (0..self.faults.len()).collect();
        order.sort_by_key(|&place| (self.faults[place].start(), self.faults[place].fault.name()));
        self.assign_split_sides(&order);
        let ids: BTreeMap<usize, u64> = order.iter().copied().zip(1..).collect();
        let mut seeds = Random::new(self.settings.seed, ENTRY_STREAM);
        let entries = order.iter().map(|place| {
            let placed = &self.faults[*place];
            let same_as = placed.same_as.map(|other| ids[&other]);
            Entry { same_as, ..placed.entry(ids[place], seeds.draw() >> 11) }
        });
        Schedule { entries: entries.collect() }
    }
}

pub(super) fn whole_milliseconds(time: Duration) -> Duration {
    Duration::from_millis(u64::try_from(time.as_millis()).unwrap_or(u64::MAX))
}

//! Draws a random schedule from a seed.
//!
//! The schedule respects the fault budget: overlapping faults never separate more nodes from the majority than the
//! budget allows. Each fault counts from its earliest start to its latest end. Beyond the budget, a correct system may
//! stop making progress, and the run would show nothing.
//!
//! 1. Combinations of faults ([`crate::schedule::recipes`]) are spread evenly over the run. The first combination cuts
//!    the leader off until another leader is elected, which is how most bugs are found. The last one tests whether the
//!    cluster recovers by itself.
//! 2. Each class occurs once in the first part of the run. With many classes, these faults are shorter.
//! 3. Each class has its own lane ([`crate::schedule::lane`]): a sequence of faults with gaps between them. The lanes
//!    fill the rest of the run. Core classes ([`crate::Fault::is_core`]) have shorter gaps than the others.
//!
//! A fault that deposes the leader is often followed by another combination, which begins right after the leader
//! change.
//!
//! A fault also often begins just before another one is healed, because the nodes that rejoin at the heal are behind.
//! To make room for such a fault, the last moments of a partition ([`crate::UNCOUNTED_END`]) do not count towards the
//! budget. The cluster may therefore lack a majority for less than half a second, which a correct system survives.
//!
//! No fault is active at the end of the work phase, so that operations are seen to succeed after the last heal.

use crate::entry::Trigger;
use crate::fault::{Draft, Load};
use crate::random::Random;
use crate::schedule::Schedule;
use crate::schedule::combine::Combiner;
use crate::schedule::lane::{Lane, MANY_CLASSES, lanes, lead};
use crate::schedule::place::{POSTPONE_STEP, Placement, SHORTEST_FAULT, whole_milliseconds};
use crate::schedule::settings::{ScheduleError, Settings};
use crate::schedule::timeline::UNCOUNTED_END;
use std::time::Duration;

/// The random stream that orders the first round, which has one fault of each class.
const ORDER_STREAM: u64 = 100;

/// How much schedule time to allow per fault combination.
const COMBINATION_TIME: Duration = Duration::from_secs(7);
/// Replaces `COMBINATION_TIME` in schedules with at least [`MANY_CLASSES`] classes. With many classes, many different
/// combinations are possible, and combinations find most bugs.
const SHORT_COMBINATION_TIME: Duration = Duration::from_millis(3500);
/// Limits for the duration of a fault in the first round, in milliseconds. The first limit that leaves room for all
/// classes is used.
const FIRST_ROUND_LIMITS: [u64; 6] = [4000, 2500, 1500, 800, 400, 200];
/// How many of the [`FIRST_ROUND_LIMITS`] are long enough to find most bugs.
const LONG_LIMITS: usize = 3;
/// The window over which the first round's start times are spread, so that its faults do not all begin at once.
const FIRST_ROUND_SPREAD: Duration = Duration::from_secs(2);
/// How long a fault may be postponed to fit into the fault budget. After that, another fault is drawn instead.
const MAX_POSTPONEMENT: Duration = Duration::from_secs(30);

/// Draws the schedule for these settings.
///
/// # Errors
/// If a class is unknown or cannot have an effect on this cluster, or the work phase is too short for all classes.
pub fn schedule(settings: &Settings) -> Result<Schedule, ScheduleError> {
    let lanes = lanes(settings)?;
    if lanes.is_empty() {
        return Ok(Schedule::default());
    }
    let (work, classes) = (settings.work, lanes.len());
    let too_short = ScheduleError::TooShort { work, classes };
    if work / 2 < SHORTEST_FAULT * 2 * u32::try_from(classes).unwrap_or(u32::MAX) {
        return Err(too_short);
    }
    let period = if classes < MANY_CLASSES { COMBINATION_TIME } else { SHORT_COMBINATION_TIME };
    let most = work.as_millis().div_ceil(period.as_millis());
    let most = u32::try_from(most).unwrap_or(u32::MAX);
    // If there is no room for all classes, reduce the number of combinations first, and then the duration of the
    // faults.
    let counts = [most, most - most / 4, most / 2, most / 4];
    let long = counts.map(|count| (count.max(1), LONG_LIMITS));
    let any = [1, 0].map(|count| (count, FIRST_ROUND_LIMITS.len()));
    let drawn = long.into_iter().chain(any).find_map(|(combinations, limits)| {
        ScheduleBuilder::new(settings, &lanes, limits).draw(combinations)
    });
    drawn.ok_or(too_short)
}

/// The first fault of a class.
struct FirstFault {
    /// The index of the class in the list of lanes.
    lane: usize,
    draft: Draft,
    /// The preferred earliest start. If there is no room after it, the fault may start earlier.
    from: Duration,
}

struct ScheduleBuilder<'a> {
    settings: &'a Settings,
    placement: Placement<'a>,
    lanes: Vec<Lane>,
    combiner: Combiner,
    /// How many of the [`FIRST_ROUND_LIMITS`] may be tried.
    limits: usize,
}

impl<'a> ScheduleBuilder<'a> {
    fn new(settings: &'a Settings, lanes: &[Lane], limits: usize) -> Self {
        let (lanes, combiner) = (lanes.to_vec(), Combiner::new(settings.seed, lanes));
        Self { settings, placement: Placement::new(settings), lanes, combiner, limits }
    }

    /// Draws the schedule with this many combinations. Returns `None` if the combinations leave no room for the first
    /// fault of each class.
    fn draw(mut self, combinations: u32) -> Option<Schedule> {
        // An outage must not overlap any other fault, so place outages while the schedule is still sparse.
        if self.limits <= LONG_LIMITS {
            self.combiner.end(&mut self.placement);
        }
        let (outages, others): (Vec<FirstFault>, Vec<FirstFault>) =
            self.first_faults().into_iter().partition(|first| first.draft.load == Load::Outage);
        let early = combinations.min(2);
        self.combiner.spread(&mut self.placement, 0..early, combinations);
        self.first_round(&outages)?;
        self.combiner.spread(&mut self.placement, early..combinations, combinations);
        self.combiner.follow_up(&mut self.placement, &mut self.lanes);
        self.first_round(&others)?;
        self.fill();
        Some(self.placement.finish())
    }

    /// Draws the first fault of each class, in a random order.
    fn first_faults(&mut self) -> Vec<FirstFault> {
        let mut random = Random::new(self.settings.seed, ORDER_STREAM);
        let mut order: Vec<usize> = (0..self.lanes.len()).collect();
        random.shuffle(&mut order);
        let (work, lead) = (self.settings.work, lead(self.settings));
        let draw = |lane: usize| {
            let draft = self.lanes[lane].draft(self.settings);
            let shares_time = matches!(draft.load, Load::Nodes(1..));
            let is_early = shares_time || self.lanes[lane].is_frequent;
            let spread = if is_early { FIRST_ROUND_SPREAD.min(work / 10) } else { work / 2 };
            FirstFault { lane, draft, from: lead + random.between(Duration::ZERO, spread) }
        };
        order.into_iter().map(draw).collect()
    }

    /// Adds the first fault of each class that does not yet occur in the first part of the run. Each fault is placed as
    /// early as the budget allows. Returns `None` if there is no room for all of them.
    fn first_round(&mut self, first: &[FirstFault]) -> Option<()> {
        let before = self.placement.faults.len();
        let soon = self.settings.work * 7 / 10;
        let is_placed = |first: &&FirstFault| {
            let class = self.lanes[first.lane].fault.name();
            let early = self.placement.faults.iter().filter(|placed| placed.start() <= soon);
            early.map(|placed| placed.fault.name()).any(|name| name == class)
        };
        let missing: Vec<&FirstFault> = first.iter().filter(|first| !is_placed(first)).collect();
        let limits = FIRST_ROUND_LIMITS[..self.limits].iter();
        let limits = limits.map(|limit| (Duration::from_millis(*limit), soon));
        let is_last_attempt = self.limits == FIRST_ROUND_LIMITS.len();
        let last = is_last_attempt.then_some((SHORTEST_FAULT * 2, self.placement.last_heal));
        self.placement = limits
            .chain(last)
            .find_map(|(longest, until)| self.with_first_round(&missing, longest, until))?;
        for placed in &self.placement.faults[before..] {
            let mut lanes = self.lanes.iter_mut();
            if let Some(lane) = lanes.find(|lane| lane.fault.name() == placed.fault.name()) {
                lane.wait_after(placed);
            }
        }
        Some(())
    }

    /// Returns the placement with these faults added, or `None` if there is no room for all of them. Each fault lasts
    /// at most `longest`, unless it needs more time to have an effect, and begins no later than `until`.
    fn with_first_round(
        &self,
        missing: &[&FirstFault],
        longest: Duration,
        until: Duration,
    ) -> Option<Placement<'a>> {
        let mut placement = self.placement.clone();
        for FirstFault { lane, draft, from } in missing {
            let fault = self.lanes[*lane].fault;
            let duration = draft.duration.min(longest.max(fault.shortest_duration()));
            let draft = Draft { duration: whole_milliseconds(duration), ..draft.clone() };
            let placed = placement
                .earliest(fault, &draft, *from, until)
                .or_else(|| placement.earliest(fault, &draft, lead(self.settings), until))?;
            placement.add(placed);
        }
        Some(placement)
    }

    /// Draws faults until the schedule is full. Each step adds a fault from the lane that is ready first.
    fn fill(&mut self) {
        loop {
            self.combiner.follow_up(&mut self.placement, &mut self.lanes);
            let Some(lane) = self.lanes.iter_mut().min_by_key(|lane| lane.next) else { return };
            if lane.next + SHORTEST_FAULT > self.placement.last_heal {
                return;
            }
            let draft = lane.draft(self.settings);
            let trigger = next_trigger(lane, &self.placement);
            place(&mut self.placement, lane, draft, trigger);
        }
    }
}

/// Returns the trigger for a lane's next fault: normally as soon as the lane allows, but half of the time just before
/// another fault's next heal.
fn next_trigger(lane: &mut Lane, placement: &Placement<'_>) -> Trigger {
    let edge = lane.random.between(UNCOUNTED_END / 8, UNCOUNTED_END);
    let before_heal = lane.random.chance(50);
    let from = lane.next + edge;
    let heal = placement.next_heal(from, from + Duration::from_millis(2500), lane.fault.name());
    let time = heal.filter(|_| before_heal).map_or(lane.next, |heal| heal - edge);
    Trigger::At { time }
}

/// Places the fault at the earliest time at or after `trigger` where it fits into the budget.
fn place(placement: &mut Placement<'_>, lane: &mut Lane, draft: Draft, mut trigger: Trigger) {
    while trigger.latest() + SHORTEST_FAULT <= placement.last_heal
        && trigger.latest() <= lane.next + MAX_POSTPONEMENT
    {
        if let Some(placed) = placement.fitted(lane.fault, draft.clone(), trigger) {
            lane.wait_after(&placed);
            placement.add(placed);
            return;
        }
        trigger = trigger.later(POSTPONE_STEP);
    }
    lane.next += POSTPONE_STEP * 5;
}

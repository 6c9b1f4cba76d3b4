//! Chooses when an element is in the set. The choice must fit its adds, removes and `contains`
//! calls, and should agree with as many reads as possible.
//!
//! An element is alternately in the set and out of it. These intervals are its *phases*. Each
//! completed call on the element (an add, a remove or a `contains`) needs one of these two states
//! at some moment between its start and its end. The state changes only while an add or a remove is
//! open. Each read has already been assigned a moment. There is a penalty if the element's state at
//! that moment differs from what the read shows.
//!
//! A sweep over time keeps, for each of the two states, the cheapest candidates for the current
//! phase, sorted by start. When a call ends, the phases that began before the call started and that
//! have the wrong state are excluded. Of two candidates, the one that began later is excluded
//! later, so the earlier one is kept only while it costs less.
//!
//! The sweep does not check that each change has an add or a remove of its own; [`assign`] does
//! that. So if no phases remain, the calls are illegal. If some remain, the calls may still be
//! illegal.

use super::random::Random;
use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};

/// A time, as a rank. At the n-th distinct time of the history, a start becomes n and an end
/// becomes n + 0.5. So calls that share a time overlap.
pub(super) type Time = f64;

/// Each assignment lowers every price by the price divided by this.
const PRICE_DECAY_DIVISOR: u32 = 32;
/// The price of a contended call rises by a quarter, plus this.
const PRICE_STEP: u32 = 40;

/// A call that requires an element to be in the set, or out of it, at some time.
#[derive(Clone, Copy, Debug)]
pub(super) struct Requirement {
    pub(super) start: Time,
    /// Later than every other time if the outcome is unknown.
    pub(super) end: Time,
    pub(super) answered: bool,
    /// The required state: whether the element is in the set.
    pub(super) value: bool,
    /// Whether the call is an add or a remove, which can bring about the required state.
    pub(super) changes: bool,
    /// The index of the call in the history of the set.
    pub(super) call: u32,
    /// The cost of using the call for a change, in addition to [`CHANGE_COST`].
    pub(super) price: u32,
}

impl Requirement {
    /// Returns the cost of using this add or remove for a change of the element.
    fn cost_of_change(&self) -> i64 {
        // An add or a remove of unknown outcome can be used at any later time, but only once,
        // so it is more expensive.
        let factor = if self.answered { 1 } else { 3 };
        CHANGE_COST * factor + i64::from(self.price)
    }
}

/// Consecutive reads that agree on whether the element is in the set.
#[derive(Clone, Copy, Debug)]
pub(super) struct ReadRun {
    pub(super) value: bool,
    /// The run consists of the reads at the positions `from..until`, in the order in which the
    /// reads take effect.
    pub(super) from: u32,
    pub(super) until: u32,
}

/// The times at which all reads are assumed to take effect, in order.
#[derive(Debug, Default)]
pub(super) struct ReadTimes {
    pub(super) at: Vec<Time>,
    /// Prefix sums of the read weights: for each position, the cost of disagreeing with all earlier
    /// reads.
    pub(super) costs: Vec<u64>,
}

/// A time at which the element is added or removed, and whether it is in the set afterwards.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Change {
    pub(super) at: Time,
    pub(super) value: bool,
}

/// The start or end of a call, or the reads between two such events.
#[derive(Clone, Copy, Debug)]
enum Event {
    Start(u32),
    End(u32),
    Reads { value: bool, cost: u64 },
}

/// An event with the period that it covers. Only a group of reads lasts longer than an instant.
#[derive(Clone, Copy, Debug)]
struct TimedEvent {
    start: Time,
    end: Time,
    event: Event,
}

impl TimedEvent {
    fn instant(time: Time, event: Event) -> Self {
        Self { start: time, end: time, event }
    }
}

/// A possible time at which the element entered its current state (in the set, or out of it).
#[derive(Clone, Copy, Debug)]
struct Phase {
    /// The number of events before the element entered the state.
    began: usize,
    cost: i64,
    /// The index of the phase in [`Sweep::nodes`].
    node: u32,
}

/// A monotonic queue of candidates for the current phase, cheapest and earliest first.
#[derive(Default)]
struct Phases {
    all: VecDeque<Phase>,
    /// A lazy offset that applies to every cost.
    extra_cost: i64,
}

impl Phases {
    fn cheapest(&self) -> Option<(i64, u32)> {
        self.all.front().map(|phase| (phase.cost + self.extra_cost, phase.node))
    }

    fn push(&mut self, began: usize, cost: i64, node: u32) {
        let cost = cost - self.extra_cost;
        while self.all.back().is_some_and(|phase| phase.cost >= cost) {
            self.all.pop_back();
        }
        self.all.push_back(Phase { began, cost, node });
    }
}

/// The cost of each change of the element. The costs of reads are in [`ReadTimes`].
const CHANGE_COST: i64 = 8;

/// A phase in a linked list of phases: its state, the number of events before it, and the previous
/// phase.
type PhaseNode = (bool, usize, Option<u32>);

struct Sweep<'a> {
    requirements: &'a [Requirement],
    /// For each of the two states (out of the set, in the set), the possible times at which the
    /// element entered it.
    phases: [Phases; 2],
    /// For each of the two states, the open calls that can change the element to it.
    open: [Vec<u32>; 2],
    /// For each call, the number of events up to and including its start.
    begun: Vec<usize>,
    nodes: Vec<PhaseNode>,
}

/// Finds when an element is added and removed. `initial` says whether it is in the set initially.
/// If the calls on the element are illegal, returns the end of the call that proves the violation.
pub(super) fn find_changes(
    initial: bool,
    requirements: &[Requirement],
    runs: &[ReadRun],
    reads: &ReadTimes,
    random: &mut Random,
) -> Result<Vec<Change>, Time> {
    let events = events(requirements, runs, reads);
    let mut sweep = Sweep {
        requirements,
        phases: Default::default(),
        open: Default::default(),
        begun: vec![0; requirements.len()],
        // A node is `(state, events before the phase, node of the previous phase)`.
        nodes: vec![(initial, 0, None)],
    };

    // The first phase has the initial state and costs nothing. It begins at 0, and the events are
    // numbered from 1.
    sweep.phases[usize::from(initial)].push(0, 0, 0);
    for (number, timed) in (1..).zip(&events) {
        if !sweep.process(timed.event, number) {
            return Err(timed.start);
        }
        sweep.change(number, random);
    }
    Ok(timed_changes(sweep.cheapest(), &events, random))
}

/// Chooses the moment at which each phase begins. A phase is given by its state and by the number
/// of events before it.
fn timed_changes(
    phases: Vec<(bool, usize)>,
    events: &[TimedEvent],
    random: &mut Random,
) -> Vec<Change> {
    let mut changed_at: Time = 0.0;
    let mut changes = Vec::new();
    for (value, events_before) in phases {
        // Every moment between two events is equally good, so a random one is chosen.
        let from = changed_at.max(events[events_before - 1].end);
        let until = events.get(events_before).map_or(from + 1.0, |next| next.start);
        changed_at = from + (until - from) * random.fraction();
        changes.push(Change { at: changed_at, value });
    }
    changes
}

/// Returns the starts and ends of calls, and the reads between them, in order.
fn events(requirements: &[Requirement], runs: &[ReadRun], reads: &ReadTimes) -> Vec<TimedEvent> {
    let mut events = Vec::with_capacity(2 * requirements.len() + runs.len());
    for (place, requirement) in (0..).zip(requirements) {
        events.push(TimedEvent::instant(requirement.start, Event::Start(place)));
        events.push(TimedEvent::instant(requirement.end, Event::End(place)));
    }
    events.sort_by(|a, b| a.start.total_cmp(&b.start));

    let call_event_count = events.len();
    for run in runs {
        let mut from = run.from as usize;
        let until = run.until as usize;
        while from < until {
            // The reads up to the next start or end of a call make one event.
            let call_events = &events[..call_event_count];
            let next = call_events.partition_point(|event| event.start < reads.at[from]);
            let to = match call_events.get(next) {
                Some(next) => from + reads.at[from..until].partition_point(|at| *at <= next.start),
                None => until,
            };
            let cost = reads.costs[to] - reads.costs[from];
            let event = Event::Reads { value: run.value, cost };
            events.push(TimedEvent { start: reads.at[from], end: reads.at[to - 1], event });
            from = to;
        }
    }

    events.sort_by(|a, b| a.start.total_cmp(&b.start));
    events
}

impl Sweep<'_> {
    /// Processes an event. Returns false if the calls so far are illegal.
    ///
    /// `now` is the number of the event.
    fn process(&mut self, event: Event, now: usize) -> bool {
        match event {
            Event::Reads { value, cost } => {
                // Every phase in the opposite state disagrees with these reads.
                self.phases[usize::from(!value)].extra_cost += cost as i64;
            }
            Event::Start(place) => {
                let requirement = self.requirements[place as usize];
                self.begun[place as usize] = now;
                if requirement.changes {
                    self.open[usize::from(requirement.value)].push(place);
                }
            }
            Event::End(place) => {
                let requirement = self.requirements[place as usize];
                let began = self.begun[place as usize];
                // If the call was answered, the opposite state cannot have lasted throughout it.
                let opposite_phases = &mut self.phases[usize::from(!requirement.value)].all;
                while requirement.answered
                    && opposite_phases.front().is_some_and(|phase| phase.began < began)
                {
                    opposite_phases.pop_front();
                }
                self.open[usize::from(requirement.value)].retain(|other| *other != place);
            }
        }

        self.phases.iter().any(|phases| !phases.all.is_empty())
    }

    /// Tries one change of the element between this event and the next, and also two changes that
    /// cancel each other out.
    ///
    /// The arrays are indexed by state: 0 is out of the set, and 1 is in it. `prices` holds the
    /// cheapest open call that leads to each state, and `cheapest` the cheapest way to be in it so
    /// far.
    fn change(&mut self, now: usize, random: &mut Random) {
        let price = |place: &u32| self.requirements[*place as usize].cost_of_change();
        let prices = [0, 1].map(|value: usize| self.open[value].iter().map(price).min());
        let cheapest = [0, 1].map(|value: usize| self.phases[value].cheapest());
        for value in [0, 1] {
            // Enter the state `value` from the other one. The noise breaks ties.
            if let (Some(price), Some((cost, node))) = (prices[value], cheapest[1 - value]) {
                let cost = cost + price + random.below(3) as i64;
                self.begin(value, now, cost, node);
            }
            // Leave the state `value` and return to it at once.
            if let ([Some(there), Some(back)], Some((cost, node))) = (prices, cheapest[value]) {
                let opposite_state = value == 0;
                self.nodes.push((opposite_state, now, Some(node)));
                let node = self.nodes.len() as u32 - 1;
                self.begin(value, now, cost + there + back, node);
            }
        }
    }

    fn begin(&mut self, value: usize, now: usize, cost: i64, before: u32) {
        self.nodes.push((value == 1, now, Some(before)));
        self.phases[value].push(now, cost, self.nodes.len() as u32 - 1);
    }

    /// Returns the cheapest sequence of changes: the state after each change, and the number of
    /// events before it.
    fn cheapest(&self) -> Vec<(bool, usize)> {
        let cheapest = self.phases.iter().filter_map(Phases::cheapest).min();
        let mut node = cheapest.map(|(_, node)| node);
        let mut phases = Vec::new();
        while let Some((value, began, before)) = node.map(|node| self.nodes[node as usize]) {
            phases.push((value, began));
            node = before;
        }
        // The initial phase does not begin with a change.
        phases.pop();
        phases.reverse();
        phases
    }
}

/// Assigns a distinct add or remove to each change, choosing the open call that ends first. If
/// there are too few calls, returns `None` and raises the prices of the contended calls.
///
/// The result holds an index into `requirements` for each change. All prices decay a little first.
pub(super) fn assign(requirements: &mut [Requirement], changes: &[Change]) -> Option<Vec<u32>> {
    // Both arrays hold the removes at index 0 and the adds at index 1.
    let mut unassigned: [BinaryHeap<(Reverse<u64>, u32)>; 2] = Default::default();
    let mut started: [Vec<u32>; 2] = Default::default();
    let mut next = 0;
    let mut assigned = Vec::with_capacity(changes.len());

    for requirement in requirements.iter_mut() {
        requirement.price -= requirement.price / PRICE_DECAY_DIVISOR;
    }

    for change in changes {
        while let Some(requirement) = requirements.get(next)
            && requirement.start <= change.at
        {
            if requirement.changes {
                // Non-negative floats sort in the same order as their bit patterns.
                let end = Reverse(requirement.end.to_bits());
                unassigned[usize::from(requirement.value)].push((end, next as u32));
                started[usize::from(requirement.value)].push(next as u32);
            }
            next += 1;
        }

        let unassigned = &mut unassigned[usize::from(change.value)];
        let has_ended = |place: u32| requirements[place as usize].end < change.at;
        while unassigned.peek().is_some_and(|(_, place)| has_ended(*place)) {
            unassigned.pop();
        }
        if let Some((_, place)) = unassigned.pop() {
            assigned.push(place);
        } else {
            raise_prices(requirements, &mut started[usize::from(change.value)], change.at);
        }
    }
    (assigned.len() == changes.len()).then_some(assigned)
}

/// Raises the prices of the `started` calls that are open at `time`, and drops the other calls
/// from that list.
fn raise_prices(requirements: &mut [Requirement], started: &mut Vec<u32>, time: Time) {
    started.retain(|place| requirements[*place as usize].end >= time);
    for place in started {
        let price = &mut requirements[*place as usize].price;
        *price = (*price + PRICE_STEP + *price / 4).min(MOST_PRICE);
    }
}

/// The maximum price of a call.
const MOST_PRICE: u32 = 1 << 30;

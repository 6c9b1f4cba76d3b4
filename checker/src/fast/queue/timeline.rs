//! Lists the starts and ends of all calls of a queue in order.
//!
//! Items are represented by numbers, and so are times: a time is the position of a start or an end
//! in the list of all starts and ends. At equal times, starts come first, because such calls are
//! concurrent.
//!
//! A drain becomes one step for each item that it took, and one step that found the queue empty.
//! The caller chooses when these steps take effect, see [`DrainTiming`].

use super::{UNENDED, reading};
use crate::fast::{INVALID_SPAN, MISMATCHED_RESULT};
use crate::hash::Table;
use crate::specs::queue::{Op, Queue, Ret};
use crate::specs::register::Value;
use crate::{Budget, Call, Halt};
use std::collections::VecDeque;

/// The call index of an initial item, which no call enqueued.
pub(super) const NO_CALL: u32 = u32::MAX;

/// The end position of a call of unknown outcome.
pub(super) const NO_END: u32 = u32::MAX;

/// What a call did, according to its answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StepKind {
    /// Enqueued this item.
    Put(u32),
    /// Dequeued this item.
    Take(u32),
    /// Found the queue empty.
    Empty,
    /// A dequeue of unknown outcome: it may have taken any one item.
    UnknownTake,
    /// A drain of unknown outcome: it may have taken all items at once.
    UnknownDrain,
}

/// A call, before drains are split into steps.
#[derive(Clone, Copy, Debug)]
pub(super) struct Operation {
    pub(super) place: u32,
    pub(super) start: u64,
    pub(super) end: u64,
    kind: OperationKind,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum OperationKind {
    One(StepKind),
    /// Took all items in the queue: the range `from..to` of `Operations::drained`.
    Drain {
        from: u32,
        to: u32,
    },
}

/// The calls of a queue, with items replaced by numbers.
#[derive(Debug, Default)]
pub(super) struct Operations {
    list: Vec<Operation>,
    /// The items of all drains, concatenated.
    drained: Vec<u32>,
    /// The number of items that were in the queue initially. They come first in `list`.
    initial: usize,
    /// The number of different items.
    pub(super) items: usize,
}

impl Operations {
    /// Reads the calls, and replaces items by numbers. The error is the reason to decline.
    pub(super) fn read<T: Value>(
        initial: &Queue<T>,
        calls: &[Call<Queue<T>>],
        budget: &mut Budget<'_>,
    ) -> Result<Result<Self, &'static str>, Halt> {
        let mut numbers: Table<&T, u32> = Table::default();
        let mut number = |item| {
            let next = numbers.len() as u32;
            *numbers.entry(item).or_insert(next)
        };

        let mut operations = Self { initial: initial.0.len(), ..Self::default() };
        // The initial items act as enqueues that belong to no call.
        for item in &initial.0 {
            let kind = OperationKind::One(StepKind::Put(number(item)));
            operations.list.push(Operation { place: NO_CALL, start: 0, end: 0, kind });
        }

        for (place, call) in (0_u32..).zip(calls) {
            budget.spend(1)?;
            let Some(span) = reading::span(place, call) else {
                return Ok(Err(INVALID_SPAN));
            };
            let kind = match (&call.op, call.answer.as_ref().map(|answer| &answer.ret)) {
                (Op::Enqueue(item), None | Some(Ret::Done)) => {
                    OperationKind::One(StepKind::Put(number(item)))
                }
                (Op::Dequeue, None) => OperationKind::One(StepKind::UnknownTake),
                (Op::Dequeue, Some(Ret::Item(None))) => OperationKind::One(StepKind::Empty),
                (Op::Dequeue, Some(Ret::Item(Some(item)))) => {
                    OperationKind::One(StepKind::Take(number(item)))
                }
                (Op::Drain, None) => OperationKind::One(StepKind::UnknownDrain),
                (Op::Drain, Some(Ret::Items(items))) => {
                    budget.spend(items.len() as u64)?;
                    let from = operations.drained.len() as u32;
                    operations.drained.extend(items.iter().map(&mut number));
                    OperationKind::Drain { from, to: operations.drained.len() as u32 }
                }
                _ => return Ok(Err(MISMATCHED_RESULT)),
            };
            operations.list.push(Operation { place, start: span.start, end: span.end, kind });
        }

        operations.items = numbers.len();
        Ok(Ok(operations))
    }

    /// Returns the completed drains, with the items that each took.
    fn drains(&self) -> impl Iterator<Item = (&Operation, &[u32])> {
        self.list.iter().filter_map(|operation| match operation.kind {
            OperationKind::Drain { from, to } => {
                Some((operation, &self.drained[from as usize..to as usize]))
            }
            OperationKind::One(_) => None,
        })
    }

    /// Returns whether any drain completed.
    pub(super) fn has_drains(&self) -> bool {
        self.drains().next().is_some()
    }

    /// Returns whether the call at this index is a completed drain.
    pub(super) fn is_drain(&self, place: u32) -> bool {
        place != NO_CALL
            && matches!(self.list[self.initial + place as usize].kind, OperationKind::Drain { .. })
    }

    /// Returns the items that the call at this index drained.
    pub(super) fn drained_by(&self, place: u32) -> &[u32] {
        match self.list[self.initial + place as usize].kind {
            OperationKind::Drain { from, to } => &self.drained[from as usize..to as usize],
            OperationKind::One(_) => &[],
        }
    }

    /// Returns the time at which the call at this index ended.
    pub(super) fn end_of(&self, place: u32) -> u64 {
        self.list[self.initial + place as usize].end
    }

    /// Returns whether a drain overlaps another call that took an item. If none does, the items of
    /// a drain came out one after another, with no other item in between.
    pub(super) fn drains_overlap(&self, budget: &mut Budget<'_>) -> Result<bool, Halt> {
        for (drain, _) in self.drains() {
            budget.spend(self.list.len() as u64)?;
            let overlaps = |other: &Operation| {
                matches!(
                    other.kind,
                    OperationKind::Drain { .. } | OperationKind::One(StepKind::Take(_))
                ) && other.place != drain.place
                    && other.start <= drain.end
                    && drain.start <= other.end
            };
            if self.list.iter().any(overlaps) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns whether an order of the calls is legal: it contains each completed call once,
    /// respects real time, and produces every answer.
    pub(super) fn is_legal(&self, order: &[u32]) -> bool {
        let (initial, calls) = self.list.split_at(self.initial);
        let mut queue: VecDeque<u32> = VecDeque::new();
        queue.extend(initial.iter().filter_map(|operation| match operation.kind {
            OperationKind::One(StepKind::Put(item)) => Some(item),
            _ => None,
        }));
        let mut done = vec![false; calls.len()];
        let mut latest_start = 0;
        for place in order {
            let Operation { start, end, kind, .. } = calls[*place as usize];
            if end < latest_start || done[*place as usize] {
                return false;
            }
            done[*place as usize] = true;
            latest_start = start.max(latest_start);
            if !self.apply(kind, &mut queue) {
                return false;
            }
        }
        calls.iter().zip(&done).all(|(call, done)| *done || call.end == UNENDED)
    }

    /// Applies an operation to `queue`. Returns whether the queue gives the recorded answer.
    fn apply(&self, kind: OperationKind, queue: &mut VecDeque<u32>) -> bool {
        match kind {
            OperationKind::One(StepKind::Put(item)) => {
                queue.push_back(item);
                true
            }
            OperationKind::One(StepKind::Take(item)) => queue.pop_front() == Some(item),
            OperationKind::One(StepKind::Empty) => queue.is_empty(),
            OperationKind::One(StepKind::UnknownTake) => {
                queue.pop_front();
                true
            }
            OperationKind::One(StepKind::UnknownDrain) => {
                queue.clear();
                true
            }
            OperationKind::Drain { from, to } => {
                let drained = &self.drained[from as usize..to as usize];
                queue.drain(..).eq(drained.iter().copied())
            }
        }
    }

    /// Returns, for each drain, the earliest time at which all items that it took can have been in
    /// the queue.
    ///
    /// The table is keyed by call index. Each time is clamped to the span of its drain.
    pub(super) fn drain_moments(&self) -> Table<u32, u64> {
        let mut moments = Table::default();
        if !self.has_drains() {
            return moments;
        }
        let ItemTimes { put_starts, take_ends } = self.item_times();
        for (drain, items) in self.drains() {
            // If an item was taken n times by the end of the drain, its n-th put has started.
            let earliest_arrival = |item: &u32| {
                let taken = take_ends[*item as usize].partition_point(|end| *end <= drain.end);
                put_starts[*item as usize].get(taken.wrapping_sub(1)).copied().unwrap_or(drain.end)
            };
            let latest = items.iter().map(earliest_arrival).max().unwrap_or(0);
            moments.insert(drain.place, latest.clamp(drain.start, drain.end));
        }
        moments
    }

    fn item_times(&self) -> ItemTimes {
        let mut put_starts: Vec<Vec<u64>> = vec![Vec::new(); self.items];
        let mut take_ends: Vec<Vec<u64>> = vec![Vec::new(); self.items];
        for operation in &self.list {
            match operation.kind {
                OperationKind::One(StepKind::Put(item)) => {
                    put_starts[item as usize].push(operation.start)
                }
                OperationKind::One(StepKind::Take(item)) => {
                    take_ends[item as usize].push(operation.end)
                }
                OperationKind::One(_) => {}
                OperationKind::Drain { from, to } => {
                    for item in &self.drained[from as usize..to as usize] {
                        take_ends[*item as usize].push(operation.end);
                    }
                }
            }
        }
        take_ends.iter_mut().for_each(|ends| ends.sort_unstable());
        ItemTimes { put_starts, take_ends }
    }
}

/// For each item, when its enqueues started and when the calls that took it ended, ascending.
struct ItemTimes {
    put_starts: Vec<Vec<u64>>,
    take_ends: Vec<Vec<u64>>,
}

/// A call, or one part of a drain: either taking one item or finding the queue empty.
#[derive(Clone, Copy, Debug)]
pub(super) struct QueueStep {
    pub(super) kind: StepKind,
    /// The index of the call.
    pub(super) place: u32,
    pub(super) start: u32,
    pub(super) end: u32,
}

/// When the parts of a drain take effect.
pub(super) enum DrainTiming<'a> {
    /// Each part may take effect at any time during the drain.
    Within,
    /// The parts take effect one after another at the end of the drain.
    AtEnd,
    /// The parts take effect one after another at a given time. The table maps the call index of
    /// each drain to that time.
    At(&'a Table<u32, u64>),
}

/// All steps, and the order of their starts and ends.
#[derive(Debug, Default)]
pub(super) struct Timeline {
    pub(super) steps: Vec<QueueStep>,
    /// The step that starts or ends at each position. The flag is true for an end.
    pub(super) events: Vec<(u32, bool)>,
}

/// The order of events with the same time.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum TieOrder {
    Start,
    /// A part of a drain that both starts and ends at this time.
    Instant,
    End,
}

/// The start or the end of a step. The fields compare in order.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct TimedEvent {
    time: u64,
    tie: TieOrder,
    step: u32,
    is_end: bool,
}

/// Splits the calls into steps. Returns the steps, which have no positions yet, and their unsorted
/// starts and ends.
fn split_into_steps(
    operations: &Operations,
    drains: &DrainTiming<'_>,
) -> (Vec<QueueStep>, Vec<TimedEvent>) {
    let mut steps: Vec<QueueStep> = Vec::with_capacity(operations.list.len());
    let mut events = Vec::new();

    // A step with a `moment` starts and ends at that moment. Any other step spans its operation.
    let mut add_step = |kind, operation: &Operation, moment: Option<u64>| {
        let step = steps.len() as u32;
        steps.push(QueueStep { kind, place: operation.place, start: 0, end: NO_END });
        let tie = if moment.is_some() { TieOrder::Instant } else { TieOrder::Start };
        let time = moment.unwrap_or(operation.start);
        events.push(TimedEvent { time, tie, step, is_end: false });
        if operation.end != UNENDED {
            let tie = if moment.is_some() { TieOrder::Instant } else { TieOrder::End };
            let time = moment.unwrap_or(operation.end);
            events.push(TimedEvent { time, tie, step, is_end: true });
        }
    };

    // A drain is one dequeue for each of its items, followed by an empty answer.
    for operation in &operations.list[operations.initial..] {
        match operation.kind {
            OperationKind::One(kind) => add_step(kind, operation, None),
            OperationKind::Drain { from, to } => {
                let moment = match drains {
                    DrainTiming::Within => None,
                    DrainTiming::AtEnd => Some(operation.end),
                    DrainTiming::At(moments) => moments.get(&operation.place).copied(),
                };
                for item in &operations.drained[from as usize..to as usize] {
                    add_step(StepKind::Take(*item), operation, moment);
                }
                add_step(StepKind::Empty, operation, moment);
            }
        }
    }
    (steps, events)
}

impl Timeline {
    /// Splits the operations into steps, and numbers their starts and ends in the order of time.
    pub(super) fn new(operations: &Operations, drains: &DrainTiming<'_>) -> Self {
        let (steps, mut order) = split_into_steps(operations, drains);
        order.sort_unstable();
        let mut timeline = Self { steps, events: Vec::with_capacity(order.len()) };
        // The initial items were enqueued before everything else, in order.
        for operation in &operations.list[..operations.initial] {
            let step = timeline.steps.len() as u32;
            let start = timeline.events.len() as u32;
            let OperationKind::One(kind) = operation.kind else { continue };
            timeline.steps.push(QueueStep { kind, place: NO_CALL, start, end: start + 1 });
            timeline.events.extend([(step, false), (step, true)]);
        }
        for TimedEvent { step, is_end, .. } in order {
            let position = timeline.events.len() as u32;
            match is_end {
                false => timeline.steps[step as usize].start = position,
                true => timeline.steps[step as usize].end = position,
            }
            timeline.events.push((step, is_end));
        }
        timeline
    }
}

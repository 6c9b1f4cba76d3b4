//! Checks whether the history of a first-in, first-out queue is linearizable, by looking at pairs
//! of items.
//!
//! The main algorithm requires that every item is enqueued at most once. Then each item has one
//! enqueue and one dequeue. A legal order is an order of the items, together with a moment for each
//! enqueue and each dequeue. If no call took an item, its dequeue starts and ends at infinity.
//!
//! # The patterns of an illegal history
//!
//! 1. A dequeue took an item that no call enqueued, or that another dequeue took, or the dequeue
//!    ended before the enqueue of its item started. `reading` finds these.
//! 2. `x` was enqueued before `y`, and `y` was taken before the dequeue of `x` started.
//!    `overtaking` finds this if a known dequeue took `x`, and `losses` otherwise.
//! 3. A dequeue returned null, and at each instant of that dequeue some item was certainly in the
//!    queue: its enqueue had ended and its dequeue had not started. `emptiness` finds this.
//!
//! There are no other patterns. Say that `x` goes before `y` if the enqueue of `x` ended before the
//! enqueue of `y` started, or if this holds for their dequeues. Items in any order that respects
//! this relation can be given moments greedily: each enqueue and each dequeue as early as the
//! previous ones allow.
//!
//! The relation is the union of two interval orders. Take four spans of one interval order with a
//! before b and c before d: then a is before d, or c is before b. So a cycle that alternates
//! between the two interval orders can be shortened until it has two items, and a cycle of two
//! items is pattern 2. `ordering` adds the dequeues that found nothing and finds such an order,
//! which is the certificate.
//!
//! # Calls of unknown outcome
//!
//! If the item of an enqueue of unknown outcome was taken, the enqueue had taken effect by then. If
//! the item was never taken, the enqueue need not have happened. A dequeue of unknown outcome may
//! have taken any item, or nothing. `losses` determines which items must have been taken by such
//! dequeues, and by when. It assigns the dequeues to these items, most urgent item first. If there
//! are too few dequeues, no order is legal (pigeonhole principle). Otherwise pattern 2 is only
//! possible between items with known dequeues, and there it does not matter which items the other
//! dequeues took.
//!
//! So histories with dequeues of unknown outcome are decided exactly if no dequeue returned null.
//! If a dequeue did return null, dequeues of unknown outcome may have emptied the queue first. That
//! is impossible if the queue held items with known dequeues, or if no dequeue of unknown outcome
//! had started yet. The history is illegal if the queue was certainly not empty for one of these
//! reasons. The history is legal if the dequeues assigned by `losses` explain every null. Otherwise
//! the algorithm declines.
//!
//! # Equal items, drains, and initial items
//!
//! None of the above holds if an item is enqueued twice, because a dequeue then has several
//! possible enqueues. Such histories, drains, and queues that are not empty initially are handled
//! by other algorithms. `counting` finds violations that do not depend on which of the equal items
//! was taken. `drains` and `matching` look for a legal order, which is replayed before it is
//! reported. If none succeeds, the algorithm declines.
//!
//! The algorithm takes a few sorts and passes over the calls: O(n log n) time and linear memory.
//! With equal items, the time of `matching` also depends on how many calls are open at once.

mod counting;
mod drains;
mod emptiness;
mod empty_answers;
mod losses;
mod matching;
mod ordering;
mod overtaking;
mod reading;
mod timeline;

use crate::specs::queue::Queue;
use crate::specs::register::Value;
use crate::{Budget, Call, Finding, Halt};
use emptiness::OccupiedTimes;
use timeline::{DrainTiming, Operations, Timeline};

const NAME: &str = "queue";

/// The time at which an item left the queue if no call took it: later than every other time.
const NEVER: u64 = u64::MAX;

/// The end of a call of unknown outcome: later than every other time except [`NEVER`].
const UNENDED: u64 = u64::MAX - 1;

/// Approximate bytes held per call.
const BYTES_PER_CALL: u64 = 160;

/// Approximate bytes held per call if items are enqueued more than once or drained.
const BYTES_PER_CALL_WITH_EQUAL_ITEMS: u64 = 400;

/// The step limit for `matching`: a few seconds.
const MOST_STEPS: u64 = 500_000_000;

/// The reason to leave a history to the general search.
const NO_ORDER_FOUND: &str = "no order was found, and equal items, initial items or drains keep the \
    queue from being decided exactly";

/// The index of a call, with its start and end.
#[derive(Clone, Copy, Debug)]
struct Span {
    place: u32,
    start: u64,
    end: u64,
}

/// An item, with its enqueue and its dequeue. `dequeue` is `None` if no known call took the item.
#[derive(Clone, Debug)]
struct ItemSpans {
    enqueue: Span,
    dequeue: Option<Span>,
}

impl ItemSpans {
    /// Returns when the dequeue of the item started, or [`NEVER`] if there is none.
    fn dequeue_start(&self) -> u64 {
        self.dequeue.map_or(NEVER, |dequeue| dequeue.start)
    }
}

/// A history, grouped by item.
#[derive(Debug, Default)]
struct QueueHistory {
    /// Sorted by start of the enqueue. Items enqueued with unknown outcome are included only if a
    /// dequeue took them.
    items: Vec<ItemSpans>,
    /// Indices into `items`, sorted by end of the enqueue.
    by_end: Vec<u32>,
    /// Dequeues that returned null, sorted by start.
    empty: Vec<Span>,
    /// Dequeues of unknown outcome, sorted by start.
    unknown: Vec<Span>,
}

/// Calls that are illegal on their own.
#[derive(Debug)]
struct Contradiction {
    /// The time at which the violation became evident: the end of the call with the impossible
    /// answer.
    end: u64,
    calls: Vec<u32>,
}

/// Checks whether the history of a queue is linearizable; see [`crate::Spec::specialised`].
pub(crate) fn queue<T: Value>(
    initial: &Queue<T>,
    calls: &[Call<Queue<T>>],
    certify: bool,
    budget: &mut Budget<'_>,
) -> Result<Finding, Halt> {
    if initial.0.is_empty() {
        let found = different_items(calls, certify, budget)?;
        if !matches!(found, Finding::Declined(_)) {
            return Ok(found);
        }
    }
    equal_items(initial, calls, certify, budget)
}

/// Checks a history in which no item is enqueued twice. The queue must be empty initially.
///
/// Looks for four kinds of violation, and reports the one that was evident first. If there is none,
/// the history is legal provided that each null answer has an instant at which the queue was empty.
/// The legal order is built only if `certify` is true.
fn different_items<T: Value>(
    calls: &[Call<Queue<T>>],
    certify: bool,
    budget: &mut Budget<'_>,
) -> Result<Finding, Halt> {
    budget.hold(calls.len() as u64 * BYTES_PER_CALL)?;
    let (mut history, item_violation) = match reading::read(calls, budget)? {
        Ok(read) => read,
        Err(reason) => return Ok(Finding::Declined(reason)),
    };

    let (taken_by_unknown, lost) = match losses::assign_lost_items(&history, budget)? {
        Ok(taken_by_unknown) => (taken_by_unknown, None),
        Err(lost) => (Vec::new(), Some(lost)),
    };
    let overtaken = overtaking::find(&history, budget)?;
    // An item that no known dequeue took stays at least until an unknown dequeue starts.
    let first_unknown_start = history.unknown.first().map_or(NEVER, |dequeue| dequeue.start);
    let never_empty = OccupiedTimes::new(&history, first_unknown_start, budget)?
        .find_never_empty(&history, budget)?;

    let contradictions = [item_violation, lost, overtaken, never_empty].into_iter().flatten();
    if let Some(mut first) = contradictions.min_by_key(|found| found.end) {
        first.calls.sort_unstable();
        first.calls.dedup();
        return Ok(Finding::Illegal { by: NAME, calls: first.calls });
    }

    // Without dequeues of unknown outcome, every empty answer has just been explained.
    if history.unknown.is_empty() && !certify {
        return Ok(Finding::Legal { by: NAME, order: Vec::new() });
    }

    for (item, dequeue) in taken_by_unknown {
        history.items[item as usize].dequeue = Some(dequeue);
    }
    // The lost items have their dequeues now. Any item that is still untaken stays forever.
    let Some(instants) =
        OccupiedTimes::new(&history, NEVER, budget)?.empty_instants(&history, budget)?
    else {
        return Ok(Finding::Declined(
            "when the queue was empty depends on which items the dequeues of unknown outcome took",
        ));
    };

    if !certify {
        return Ok(Finding::Legal { by: NAME, order: Vec::new() });
    }
    Ok(match ordering::order(&history, &instants, budget)? {
        Some(order) => Finding::Legal { by: NAME, order },
        None => Finding::Declined("neither a violation nor a legal order was found"),
    })
}

/// Checks a history in which items may be enqueued more than once or drained.
///
/// Counting can prove the history illegal. Otherwise two heuristics look for an order, which is
/// replayed before it is trusted. If both fail, the history is declined.
fn equal_items<T: Value>(
    initial: &Queue<T>,
    calls: &[Call<Queue<T>>],
    certify: bool,
    budget: &mut Budget<'_>,
) -> Result<Finding, Halt> {
    budget.hold(calls.len() as u64 * BYTES_PER_CALL_WITH_EQUAL_ITEMS)?;
    let operations = match Operations::read(initial, calls, budget)? {
        Ok(operations) => operations,
        Err(reason) => return Ok(Finding::Declined(reason)),
    };
    if let Some(found) = counting::find(&operations, budget)? {
        return Ok(Finding::Illegal { by: NAME, calls: found.calls });
    }

    let legal =
        |order| Finding::Legal { by: NAME, order: if certify { order } else { Vec::new() } };
    if operations.has_drains()
        && let Some(order) = drains::order(&operations, budget)?
        && operations.is_legal(&order)
    {
        return Ok(legal(order));
    }

    let moments = operations.drain_moments();
    let timeline = Timeline::new(&operations, &DrainTiming::At(&moments));
    let order =
        budget.at_most(MOST_STEPS, |budget| matching::order(&operations, &timeline, budget));
    Ok(match order {
        Ok(Some(order)) if operations.is_legal(&order) => legal(order),
        // If the whole budget is spent, the general search reports that. The decline message tells
        // the user what would help.
        Ok(_) | Err(Halt::Steps | Halt::Stopped) => Finding::Declined(NO_ORDER_FOUND),
        Err(halt) => return Err(halt),
    })
}

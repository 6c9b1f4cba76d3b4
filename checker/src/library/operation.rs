//! The operations of a history, and how they become the calls of the checker.

use crate::hash::Table;
use crate::{Answer, Call, SequentialSpec, sort};

/// One call of a history: who made it, when, and with which answer.
///
/// Times are ticks of any one clock. A call precedes another if it ended *before* the other
/// started. At equal times, only the answered calls of one client keep their order, and only if
/// they never overlap. Calls with equal starts must be listed in that order.
///
/// If clients change keys within one tick, the keys may have to be searched together, which can end
/// as unknown. A finer clock avoids that.
///
/// A history is a `Vec<Operation>`. The fields are public, so you can filter a history, or print it
/// as a table for `harness check`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Operation<Op, Ret> {
    /// The caller.
    pub client: u64,
    /// When the call started.
    pub start: u64,
    /// The operation with its arguments.
    pub op: Op,
    /// The answer and its time, or `None` if the outcome is unknown.
    pub answer: Option<Answer<Ret>>,
}

impl<Op, Ret> Operation<Op, Ret> {
    /// Returns a call that was answered with `ret`.
    ///
    /// # Panics
    /// Panics if `end` is before `start`.
    #[track_caller]
    pub fn completed(client: u64, start: u64, end: u64, op: Op, ret: Ret) -> Self {
        assert_in_order(start, end);
        Self { client, start, op, answer: Some(Answer { end, ret }) }
    }

    /// Returns a call of unknown outcome. It may take effect at any time after `start`, or never.
    pub fn open(client: u64, start: u64, op: Op) -> Self {
        Self { client, start, op, answer: None }
    }
}

/// Converts a history for [`linearizable`](crate::linearizable), which takes other limits and can
/// return the legal order that it found. The index of each call is its position in `history`.
///
/// # Panics
/// Panics if an operation ends before its start.
#[must_use]
pub fn calls<S: SequentialSpec>(history: Vec<Operation<S::Op, S::Ret>>) -> Vec<Call<S>> {
    let processes = Processes::of(&history);
    processes.assign(history)
}

/// The process of each operation. A process is a sequence of calls that do not overlap, and has
/// the number of its first operation.
pub(super) struct Processes {
    numbers: Vec<u64>,
    /// Whether some call may start at the time at which the previous call of its process ended.
    pub(super) may_touch: bool,
}

/// The answered calls of one client so far.
struct Client {
    process: u64,
    last_end: u64,
    overlaps_itself: bool,
}

impl Processes {
    pub(super) fn of<Op, Ret>(history: &[Operation<Op, Ret>]) -> Self {
        let mut places: Vec<usize> = (0..history.len()).collect();
        sort::by_key(&mut places, |place| history[*place].start);

        let mut clients: Table<u64, Client> = Table::default();
        let mut may_touch = false;
        for place in places {
            let Operation { client, start, answer, .. } = &history[place];
            let Some(Answer { end, .. }) = *answer else { continue };
            assert_in_order(*start, end);
            if let Some(known) = clients.get_mut(client) {
                may_touch |= known.last_end == *start;
                known.overlaps_itself |= known.last_end > *start;
                known.last_end = end;
            } else {
                let process = place as u64;
                clients.insert(*client, Client { process, last_end: end, overlaps_itself: false });
            }
        }

        let process_of = |(place, operation): (u64, &Operation<Op, Ret>)| {
            match clients.get(&operation.client) {
                Some(client) if operation.answer.is_some() && !client.overlaps_itself => {
                    client.process
                }
                // A call of unknown outcome never ends, so it overlaps all later calls.
                _ => place,
            }
        };
        Self { numbers: (0..).zip(history).map(process_of).collect(), may_touch }
    }

    pub(super) fn assign<S: SequentialSpec>(
        &self,
        history: Vec<Operation<S::Op, S::Ret>>,
    ) -> Vec<Call<S>> {
        let call = |(place, operation): (usize, Operation<S::Op, S::Ret>)| {
            let Operation { start, op, answer, .. } = operation;
            Call { index: place as u64, process: self.numbers[place], start, op, answer }
        };
        history.into_iter().enumerate().map(call).collect()
    }
}

#[track_caller]
fn assert_in_order(start: u64, end: u64) {
    assert!(start <= end, "an operation ends at {end}, before its start at {start}");
}

//! The operations of a history, and how they become the calls of the checker.

use crate::hash::Table;
use crate::{Answer, Call, SequentialSpec, sort};

/// One call of a history: who made it, when, and with which answer.
///
/// Times are ticks of any one clock. A call precedes another if it ended *before* the other
/// started. At equal times, only the calls of one client keep their order, and only if that
/// client's calls never overlap. Calls with equal starts must be listed in that order.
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

/// Converts a history for [`linearizable`](crate::linearizable). The index of each call is its
/// position in `history`.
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

impl Processes {
    pub(super) fn of<Op, Ret>(history: &[Operation<Op, Ret>]) -> Self {
        let mut places: Vec<usize> = (0..history.len()).collect();
        sort::by_key(&mut places, |place| history[*place].start);

        let mut processes = Self { numbers: vec![0; history.len()], may_touch: false };
        // For each client: the end of its last answered call, and the process that may go on.
        let mut clients: Table<u64, (Option<u64>, Option<u64>)> = Table::default();
        let mut overlapping: Table<u64, ()> = Table::default();
        for place in places {
            let Operation { client, start, answer, .. } = &history[place];
            let (last_end, process) = clients.entry(*client).or_default();
            processes.numbers[place] = *process.get_or_insert(place as u64);
            processes.may_touch |= *last_end == Some(*start);
            if last_end.is_some_and(|end| end > *start) {
                overlapping.insert(*client, ());
            }
            match answer {
                Some(Answer { end, .. }) => {
                    assert_in_order(*start, *end);
                    *last_end = Some(*end);
                }
                // A call of unknown outcome never ends, so the client goes on as another process.
                None => *process = None,
            }
        }

        // A client that overlaps itself has no order of its own.
        for (place, operation) in history.iter().enumerate() {
            if overlapping.contains_key(&operation.client) {
                processes.numbers[place] = place as u64;
            }
        }
        processes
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

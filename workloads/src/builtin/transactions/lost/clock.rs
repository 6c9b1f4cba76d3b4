//! Remembers roughly when each transaction began, in little memory.

use checker::transactions::TxnId;
use history::Nanos;
use std::time::Duration;

/// The precision of the clock, in nanoseconds.
const TICK_NANOS: u64 = 10_000_000;

/// The times of the invocations of a history.
#[derive(Debug, Default)]
pub(in crate::builtin::transactions) struct Clock {
    /// The first transaction of each tick in which one began, with its time. Both ascend.
    ticks: Vec<(TxnId, u64)>,
}

impl Clock {
    /// Records the invocation of the next transaction. A time that goes back is ignored.
    #[inline]
    pub(in crate::builtin::transactions) fn invoke(&mut self, txn: TxnId, time: Nanos) {
        if self.ticks.last().is_none_or(|(_, last)| time.0.saturating_sub(*last) >= TICK_NANOS) {
            self.ticks.push((txn, time.0));
        }
    }

    /// Returns the time between two invocations, or `None` if the history has no times.
    pub(super) fn between(&self, earlier: TxnId, later: TxnId) -> Option<Duration> {
        if self.ticks.len() <= 1 {
            return None;
        }
        // A tick holds the first transaction that began in it, and the time of that invocation.
        let time = |txn: TxnId| {
            let next_tick = self.ticks.partition_point(|(first, _)| *first <= txn);
            let (_, nanos) = self.ticks[next_tick - 1];
            nanos
        };
        Some(Duration::from_nanos(time(later).saturating_sub(time(earlier))))
    }
}

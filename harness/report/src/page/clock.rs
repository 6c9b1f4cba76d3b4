//! Converts recorded times to positions on the axis of the page.

use crate::drawing::{LONGEST_RUN_NANOS, Unit};
use history::{History, Nanos, Operation, Outcome};

/// If a history averages less time per operation than this, its timestamps are treated as logical counters.
const LEAST_NANOS_PER_OPERATION: u64 = 200;

/// The axis of a history: microseconds since its start, or indexes of events if it has no usable times.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct AxisClock {
    pub(crate) unit: Unit,
    origin: u64,
}

impl AxisClock {
    /// Chooses the axis for a history from a file. A run always has the default axis.
    pub(super) fn of_file(history: &History) -> Self {
        let operations = &history.operations;
        let first = operations.iter().map(|operation| operation.invoked.0).min().unwrap_or(0);
        let end = |operation: &Operation| match completion(operation) {
            Some((time, _index)) => time.0,
            None => operation.invoked.0,
        };
        let last = operations.iter().map(end).max().unwrap_or(0);
        let least_real_length = operations.len() as u64 * LEAST_NANOS_PER_OPERATION;
        let are_times_logical = last.saturating_sub(first) < least_real_length;
        if are_times_logical {
            return Self { unit: Unit::Events, origin: 0 };
        }
        let counts_from_epoch = first > LONGEST_RUN_NANOS;
        Self { unit: Unit::Time, origin: if counts_from_epoch { first } else { 0 } }
    }

    pub(crate) fn position(self, time: Nanos, index: u64) -> u64 {
        match self.unit {
            Unit::Time => micros(Nanos(time.0.saturating_sub(self.origin))),
            Unit::Events | Unit::None => index,
        }
    }

    /// Returns the positions of the invocation and, if there is one, of the completion.
    pub(crate) fn span(self, operation: &Operation) -> (u64, Option<u64>) {
        let start = self.position(operation.invoked, operation.index);
        (start, completion(operation).map(|(time, index)| self.position(time, index).max(start)))
    }
}

fn completion(operation: &Operation) -> Option<(Nanos, u64)> {
    match operation.outcome {
        Outcome::Ok { time, index, .. } | Outcome::Fail { time, index, .. } => Some((time, index)),
        Outcome::Info { time, index, .. } => time.zip(index),
    }
}

/// Converts a run timestamp to microseconds, the unit of the page.
pub(super) fn micros(time: Nanos) -> u64 {
    time.0 / 1_000
}

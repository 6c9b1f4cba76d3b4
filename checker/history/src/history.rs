//! A complete history, with its events validated and paired into operations.
//!
//! A history stores operations rather than events, because the rest of the project works with
//! operations. Each operation can be converted back into its recorded events. The `pairing` module
//! refuses inconsistent events.

use crate::pairing::{BorrowedEvent, Order, Pairing};
use crate::{Event, Guess, Header, HistoryError, Operation};
use std::collections::BTreeSet;

/// A validated history.
#[derive(Clone, Debug, PartialEq)]
pub struct History {
    /// The first line of the file, or a header with the same information.
    pub header: Header,
    /// Whether events are ordered by time or by position. This is also the unit of
    /// `Operation::start` and `end`.
    pub order: Order,
    /// All client operations, in the order of their invocations.
    pub operations: Vec<Operation>,
    /// All events of the nemesis, in order.
    pub nemesis: Vec<Event>,
    /// Whether a read that returned null counts as unanswered. Set for foreign histories in which
    /// no key can hold null.
    pub null_reads_are_unknown: bool,
    /// Warnings about oddities in the file, as full sentences. They do not affect the verdict.
    pub warnings: Vec<String>,
    /// Whether the workload was deduced from the functions, because neither the file nor the caller
    /// named it.
    pub workload_assumed: bool,
    /// Whether the initial value defaulted to null, because neither the file nor the caller stated
    /// one.
    pub initial_assumed: bool,
    /// Whether the recorder may have written a value of its own, such as 0, for an absent value. Set for files with one
    /// record for each operation, unless the caller has named that value.
    pub absent_assumed: bool,
    /// Whether the last line was dropped as possibly truncated. That line was not checked, so the
    /// history must not be reported as valid.
    pub left_out: bool,
    /// The parts of the file that have another reading, which may change the verdict.
    pub guesses: Vec<Guess>,
    /// Whether some process invoked an operation at the same timestamp as its previous completion.
    /// Only the event order then says which came first.
    pub has_equal_times: bool,
}

impl History {
    /// Checks the events against each other and pairs them into operations.
    ///
    /// # Errors
    /// [`HistoryError::Contradiction`] names the first event that cannot follow those before it.
    pub fn from_events(
        header: Header,
        events: Vec<Event>,
        order: Order,
    ) -> Result<Self, HistoryError> {
        let mut pairing = Pairing::new(order);
        for (position, mut event) in (0_u64..).zip(events) {
            pairing.push(position, BorrowedEvent::of(&mut event)).map_err(|problem| {
                HistoryError::Contradiction { line: None, position: position + 1, problem }
            })?;
        }
        Ok(Self::paired(header, order, pairing))
    }

    pub(crate) fn paired(header: Header, order: Order, pairing: Pairing) -> Self {
        let has_equal_times = pairing.has_equal_times();
        let (operations, nemesis) = pairing.finish();
        Self {
            header,
            order,
            operations,
            nemesis,
            null_reads_are_unknown: false,
            warnings: Vec::new(),
            workload_assumed: false,
            initial_assumed: false,
            absent_assumed: false,
            left_out: false,
            guesses: Vec::new(),
            has_equal_times,
        }
    }

    /// Returns all recorded events in order. Each call rebuilds them from the operations.
    #[must_use]
    pub fn events(&self) -> Vec<Event> {
        in_order(&mut self.operations.iter(), self.nemesis.clone())
    }

    /// Returns the events of some operations in order, as they were recorded. `invocations`
    /// contains the indexes of the operations.
    #[must_use]
    pub fn select(&self, invocations: &BTreeSet<u64>) -> Vec<Event> {
        let mut wanted =
            self.operations.iter().filter(|operation| invocations.contains(&operation.index));
        in_order(&mut wanted, Vec::new())
    }
}

/// Adds the events of `operations` to `events`, and sorts all by index.
fn in_order(
    operations: &mut dyn Iterator<Item = &Operation>,
    mut events: Vec<Event>,
) -> Vec<Event> {
    for operation in operations {
        events.push(operation.invocation());
        events.extend(operation.completion());
    }
    events.sort_by_key(|event| event.index);
    events
}

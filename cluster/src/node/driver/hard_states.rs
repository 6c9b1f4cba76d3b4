//! Tracks which term and vote are on stable storage, for `Status`.

use std::collections::VecDeque;

use crate::raft::{Batch, HardState};

/// The durable hard state, and the newer ones that are still being written.
pub(crate) struct HardStates {
    pub(crate) durable: HardState,
    /// The hard states being written, each with the ticket of its batch, oldest first.
    pending: VecDeque<(u64, HardState)>,
}

impl HardStates {
    pub(crate) fn new(recovered: HardState) -> HardStates {
        HardStates { durable: recovered, pending: VecDeque::new() }
    }

    /// Records a batch that is passed to the log.
    pub(crate) fn write(&mut self, batch: &Batch) {
        self.pending.extend(batch.hard_state.map(|state| (batch.ticket, state)));
    }

    /// Records that all batches up to `ticket` are durable.
    pub(crate) fn confirm(&mut self, ticket: u64) {
        let count = self.pending.partition_point(|(written, _)| *written <= ticket);
        if let Some((_, state)) = self.pending.drain(..count).next_back() {
            self.durable = state;
        }
    }
}

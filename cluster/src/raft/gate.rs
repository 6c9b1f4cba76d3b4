//! Holds back votes and acknowledgements until the data that they promise is durable.
//!
//! A vote says "I will vote for no other candidate in this term", and an acknowledgement says "I
//! have these entries". Raft is unsafe if a node forgets either after a crash. Therefore all
//! changes of a step go into one [`Batch`] with a numbered ticket. Every vote and acknowledgement
//! of that step or a later one waits until this ticket is durable. Batches become durable in ticket
//! order, so it suffices to wait for the newest one. This also covers an empty append: it writes
//! nothing itself, but may acknowledge entries that are still being written.
//!
//! Vote requests are held back too. A request states how long the candidate's log is. If the
//! candidate lost entries after the votes were cast, the voters would elect a leader with a shorter
//! log than the one they voted for.
//!
//! Other messages (rejections, heartbeats and their answers, and the leader's appends) are sent
//! immediately.

use super::event::{Batch, Effect, HardState, Snapshot};
use super::message::{Entry, Index, Message, Position};
use std::collections::VecDeque;

/// An action that must wait until everything written so far is durable.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum DeferredAction {
    /// Send this message.
    Send(Message),
    /// Count the candidate's vote for itself.
    CountOwnVote,
}

/// Tracks outstanding writes, and the votes and acknowledgements that wait for them.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct DurabilityGate {
    /// The ticket of the last batch that was passed to the driver.
    last_ticket: u64,
    /// The ticket of the last batch that the driver has reported as durable.
    durable_ticket: u64,
    /// The changes of the current step. They will get the ticket `last_ticket + 1`.
    current: Option<Batch>,
    /// For each outstanding batch, its ticket and the last log index that it makes durable.
    pending: VecDeque<(u64, Index)>,
    /// The last durable index of the current log.
    durable: Index,
    /// The votes and acknowledgements that are held back, each with the ticket that it waits for.
    held: VecDeque<(u64, DeferredAction)>,
}

impl DurabilityGate {
    /// Creates a gate for a log that is durable up to `durable`.
    pub(super) fn new(durable: Index) -> DurabilityGate {
        DurabilityGate { durable, ..DurabilityGate::default() }
    }

    /// Returns the last index of the current log that would survive a crash.
    pub(super) fn durable(&self) -> Index {
        self.durable
    }

    /// Returns the ticket of the last durable batch, or `None` if no batch is outstanding.
    pub(super) fn durable_if_outstanding(&self) -> Option<u64> {
        (self.durable_ticket < self.last_ticket).then_some(self.durable_ticket)
    }

    /// Renumbers all tickets so that the newest durable one becomes 0. Returns the number that was
    /// subtracted. Only the model checker uses this (see `normal`).
    pub(super) fn renumber(&mut self) -> u64 {
        let by = std::mem::take(&mut self.durable_ticket);
        self.last_ticket -= by;
        self.pending.iter_mut().for_each(|(ticket, _)| *ticket -= by);
        self.held.iter_mut().for_each(|(ticket, _)| *ticket -= by);
        by
    }

    /// Adds a new hard state to the current batch.
    pub(super) fn write_hard_state(&mut self, hard_state: HardState) {
        self.current.get_or_insert_default().hard_state = Some(hard_state);
    }

    /// Adds an entry at the end of the log to the current batch.
    pub(super) fn write_entry(&mut self, entry: Entry) {
        self.current.get_or_insert_default().entries.push(entry);
    }

    /// Adds a truncation to the current batch: the log now ends before `from`. Deleted entries no
    /// longer count as durable, even if their outstanding writes complete later.
    pub(super) fn write_truncation(&mut self, from: Index) {
        let end = from.saturating_sub(1);
        self.durable = self.durable.min(end);
        self.pending.iter_mut().for_each(|(_, index)| *index = (*index).min(end));
        let batch = self.current.get_or_insert_default();
        batch.entries.retain(|entry| entry.index < from);
        batch.truncate_from = Some(batch.truncate_from.map_or(from, |earlier| earlier.min(from)));
    }

    /// Adds a log reset to the current batch: the snapshot replaces the log. No index counts as
    /// durable until the reset itself is durable, even if outstanding writes of old entries
    /// complete.
    pub(super) fn write_reset(&mut self, snapshot: Snapshot) {
        self.durable = 0;
        self.pending.iter_mut().for_each(|(_, index)| *index = 0);
        let batch = self.current.get_or_insert_default();
        batch.entries.clear();
        batch.truncate_from = None;
        batch.compact = None;
        batch.reset = Some(snapshot);
    }

    /// Adds a compaction to the current batch: entries up to `base` may be discarded.
    pub(super) fn write_compaction(&mut self, base: Position) {
        self.current.get_or_insert_default().compact = Some(base);
    }

    /// Checks whether any write is outstanding, in which case votes and acknowledgements must wait.
    pub(super) fn has_outstanding_writes(&self) -> bool {
        self.current.is_some() || self.durable_ticket < self.last_ticket
    }

    /// Holds back a vote or acknowledgement until everything written so far is durable.
    pub(super) fn hold(&mut self, action: DeferredAction) {
        let needed = self.last_ticket + u64::from(self.current.is_some());
        if !self.held.iter().any(|(_, held)| *held == action) {
            self.held.push_back((needed, action));
        }
    }

    /// Drops all votes and acknowledgements that are held back. Used when the term or role changes,
    /// because this makes them obsolete.
    pub(super) fn discard_held(&mut self) {
        self.held.clear();
    }

    /// Ends a step and passes its changes to the driver. The log now ends at `last`.
    pub(super) fn finish(&mut self, last: Index, effects: &mut Vec<Effect>) {
        if let Some(mut batch) = self.current.take() {
            self.last_ticket += 1;
            batch.ticket = self.last_ticket;
            self.pending.push_back((self.last_ticket, last));
            effects.push(Effect::Persist(batch));
        }
    }

    /// Records that all batches up to `ticket` are durable. Returns the votes and acknowledgements
    /// that no longer have to wait.
    pub(super) fn confirm_durable(&mut self, ticket: u64) -> Vec<DeferredAction> {
        assert!(
            ticket <= self.last_ticket,
            "ticket {ticket} is durable but only {} exist",
            self.last_ticket
        );
        self.durable_ticket = self.durable_ticket.max(ticket);
        // `pending` has the ticket and the last log index of each outstanding batch.
        let durable = self.pending.partition_point(|(written, _)| *written <= ticket);
        for (_, index) in self.pending.drain(..durable) {
            self.durable = self.durable.max(index);
        }
        let released = self.held.partition_point(|(needed, _)| *needed <= ticket);
        self.held.drain(..released).map(|(_, action)| action).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::super::message::Payload;
    use super::*;

    fn entry(index: Index) -> Entry {
        Entry { term: 1, index, payload: Payload::Noop }
    }

    #[test]
    fn a_promise_waits_for_everything_written_before_it() {
        let mut gate = DurabilityGate::new(0);
        assert!(!gate.has_outstanding_writes(), "nothing is owed");
        gate.write_entry(entry(1));
        gate.finish(1, &mut Vec::new());
        assert!(gate.has_outstanding_writes(), "nothing was written since, but 1 is owed");

        gate.hold(DeferredAction::CountOwnVote);
        assert_eq!(
            (gate.durable(), gate.durable_if_outstanding()),
            (0, Some(0)),
            "nothing is durable, and a write is outstanding"
        );
        assert_eq!(gate.confirm_durable(1), [DeferredAction::CountOwnVote]);
        assert_eq!(
            (gate.durable(), gate.durable_if_outstanding()),
            (1, None),
            "no write is outstanding"
        );
    }

    #[test]
    fn a_batch_overtaken_by_a_truncation_does_not_make_its_successors_durable() {
        let mut gate = DurabilityGate::new(0);
        let mut effects = Vec::new();
        (1..=3).for_each(|index| gate.write_entry(entry(index)));
        gate.finish(3, &mut effects);

        gate.write_truncation(2);
        (2..=5).for_each(|index| gate.write_entry(entry(index)));
        gate.finish(5, &mut effects);

        gate.confirm_durable(1);
        assert_eq!(gate.durable(), 1, "2 and 3 on the disk are the old ones");
        gate.confirm_durable(2);
        assert_eq!(gate.durable(), 5, "the second batch holds the new entries");
    }

    #[test]
    fn after_a_reset_nothing_older_counts_as_durable() {
        let mut gate = DurabilityGate::new(2);
        (3..=9).for_each(|index| gate.write_entry(entry(index)));
        gate.finish(9, &mut Vec::new());

        let configuration = std::sync::Arc::default();
        gate.write_reset(Snapshot { last: Position { term: 2, index: 7 }, configuration });
        gate.finish(7, &mut Vec::new());
        assert_eq!(gate.durable(), 0, "the reset is not durable yet");

        gate.confirm_durable(1);
        assert_eq!(gate.durable(), 0, "3 to 9 on the disk are the old ones");
        gate.confirm_durable(2);
        assert_eq!(gate.durable(), 7, "the snapshot ends at 7");
    }

    #[test]
    fn rebased_tickets_mean_what_they_meant() {
        let mut gate = DurabilityGate::new(0);
        for index in 1..=3 {
            gate.write_entry(entry(index));
            gate.finish(index, &mut Vec::new());
        }
        gate.confirm_durable(2);
        gate.hold(DeferredAction::CountOwnVote);

        let mut rebased = gate.clone();
        // Ticket 2 is durable and becomes 0, so ticket 3 becomes 1. A second renumbering subtracts nothing.
        assert_eq!(
            (rebased.renumber(), rebased.durable_if_outstanding(), rebased.renumber()),
            (2, Some(0), 0)
        );
        assert_eq!(rebased.confirm_durable(1), gate.confirm_durable(3), "the promise is kept");
        assert_eq!((rebased.durable(), gate.durable()), (3, 3));

        let batch = |gate: &mut DurabilityGate| {
            let mut effects = Vec::new();
            gate.write_entry(entry(4));
            gate.finish(4, &mut effects);
            match effects.pop() {
                Some(Effect::Persist(batch)) => batch.ticket,
                other => panic!("{other:?}"),
            }
        };
        assert_eq!((batch(&mut rebased), batch(&mut gate)), (2, 4), "and go on from there");
    }

    #[test]
    fn one_report_covers_all_earlier_tickets() {
        let mut gate = DurabilityGate::new(0);
        for index in 1..=3 {
            gate.write_entry(entry(index));
            gate.finish(index, &mut Vec::new());
        }
        gate.confirm_durable(2);
        assert_eq!(gate.durable(), 2);
        gate.confirm_durable(1);
        assert_eq!(gate.durable(), 2, "an old report takes nothing back");
    }
}

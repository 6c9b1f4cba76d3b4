//! The simulated disk of a node.
//!
//! Batches become durable in order. After a crash, a prefix of the unsynced batches is still there,
//! because the operating system may already have written them. Torn batches are removed completely,
//! as recovery would do. The disk also holds a snapshot file, which is replaced atomically. After a
//! crash between replacing that file and writing the batch that resets the log, the file is ahead
//! of the log.

use crate::kv::Store;
use crate::raft::{Batch, Entry, HardState, Index, Position, Recovered, Snapshot, Term};
use std::collections::VecDeque;

/// A snapshot with its content.
#[derive(Clone, Debug)]
pub(super) struct SnapshotFile {
    pub(super) snapshot: Snapshot,
    pub(super) store: Store,
    /// A hash of the state, which the oracle uses to compare nodes.
    pub(super) state_hash: u64,
}

/// A disk that loses unsynced data in a crash.
#[derive(Clone, Debug, Default)]
pub(super) struct Disk {
    pub(super) hard_state: HardState,
    /// The position that precedes the first entry of `log`.
    pub(super) base: Position,
    pub(super) log: Vec<Entry>,
    pub(super) file: Option<SnapshotFile>,
    pending: VecDeque<Batch>,
    /// The ticket of the last batch that the running sync covers; `None` if no sync is running.
    pub(super) syncing: Option<u64>,
}

impl Disk {
    pub(super) fn write(&mut self, batch: Batch) {
        self.pending.push_back(batch);
    }

    /// Returns the number of batches that a crash could lose.
    pub(super) fn unsynced(&self) -> usize {
        self.pending.len()
    }

    /// Returns the ticket of the newest unsynced batch.
    pub(super) fn newest_ticket(&self) -> Option<u64> {
        self.pending.back().map(|batch| batch.ticket)
    }

    /// Makes the oldest pending batch durable. Returns `None` if no batch up to `ticket` is
    /// pending. Otherwise the inner value is the index at which the batch truncated the log, if it
    /// did.
    pub(super) fn sync_one(&mut self, ticket: u64) -> Option<Option<Index>> {
        if self.pending.front()?.ticket > ticket {
            return None;
        }
        let batch = self.pending.pop_front()?;
        if let Some(hard_state) = batch.hard_state {
            self.hard_state = hard_state;
        }
        if let Some(snapshot) = batch.reset {
            self.base = snapshot.last;
            self.log.clear();
        }
        if let Some(from) = batch.truncate_from {
            self.log.truncate(self.count_up_to(from.saturating_sub(1)));
        }
        self.log.extend(batch.entries);
        if let Some(base) = batch.compact {
            self.log.drain(..self.count_up_to(base.index));
            self.base = base;
        }
        Some(batch.truncate_from)
    }

    /// Returns the number of entries in the log up to `index`.
    fn count_up_to(&self, index: Index) -> usize {
        (index.saturating_sub(self.base.index) as usize).min(self.log.len())
    }

    /// Stores a complete snapshot, unless there is a newer one.
    pub(super) fn store_snapshot(&mut self, file: SnapshotFile) {
        if self.file.as_ref().is_none_or(|known| known.snapshot.last < file.snapshot.last) {
            self.file = Some(file);
        }
    }

    /// Drops everything that was not synced.
    pub(super) fn discard_unsynced(&mut self) {
        self.pending.clear();
        self.syncing = None;
    }

    /// Returns the state that a restarted node reads from the disk.
    pub(super) fn recovered(&self) -> Recovered {
        let snapshot = self.file.as_ref().map(|file| file.snapshot.clone());
        let Disk { hard_state, base, .. } = *self;
        Recovered { hard_state, snapshot, base, log: self.log.clone() }
    }

    /// Returns the term of the durable entry at `index`, or `None` if the log does not contain it.
    pub(super) fn term_at(&self, index: Index) -> Option<Term> {
        if index == self.base.index {
            return Some(self.base.term);
        }
        let place = index.checked_sub(self.base.index + 1)?;
        self.log.get(place as usize).map(|entry| entry.term)
    }

    /// Checks whether a restarted node would have the entry at this position, in its log or covered
    /// by its snapshot.
    pub(super) fn holds(&self, position: Position) -> bool {
        let covered = self.file.as_ref().map_or(0, |file| file.snapshot.last.index);
        position.index <= covered || self.term_at(position.index) == Some(position.term)
    }
}

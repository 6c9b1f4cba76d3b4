//! The most recent changes, from which watches are served.
//!
//! A watch reports every change from some revision on. A client that loses its connection resumes
//! the watch where it stopped, on any node, so every node keeps the last changes. They are part of
//! the state machine and of its snapshots: a node that restarts from a snapshot, or receives one,
//! can still resume earlier watches.
//!
//! Most changes are never read, so adding and dropping them must be cheap. Changes are therefore
//! stored encoded, in blocks. Whole blocks are dropped once the total size reaches a limit. All
//! changes of a revision are in the same block, so no change from the
//! [oldest](RecentChanges::oldest) revision on is missing.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;

use super::Store;
use super::range::KeyRange;
use super::stored_value::StoredValue;
use crate::bug::Bug;
use crate::encoding::{put_field, take_bool, take_slice};
use crate::raft::Index;

/// The maximum total size of the blocks in bytes, unless the last block alone is larger. The blocks
/// are included in every snapshot.
const BYTES_MAX: usize = 4 << 20;
/// The soft size limit of a block, in bytes. A revision is never split across blocks.
const BLOCK_BYTES: usize = 16 << 10;
/// The soft limit on the number of changes in a batch. A revision is never split across batches.
const BATCH_CHANGES: usize = 1024;
/// The soft size limit of a batch, in bytes.
const BATCH_BYTES: usize = 1 << 20;

/// The state of a key after a revision that changed it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// The index of the log entry that changed the key.
    pub revision: Index,
    /// The key.
    pub key: Bytes,
    /// The new value; `None` if the key was deleted.
    pub value: Option<StoredValue>,
}

impl Change {
    /// Decodes a change. Returns `None` if its key is not in the range.
    fn decode(revision: Index, mut encoded: &[u8], range: &KeyRange) -> Option<Change> {
        let input = &mut encoded;
        let key = take_slice(input).filter(|key| range.contains(key))?;
        let value = if take_bool(input)? { Some(StoredValue::decode(input)?) } else { None };
        Some(Change { revision, key: Bytes::copy_from_slice(key), value })
    }

    fn size(&self) -> usize {
        self.key.len() + self.value.as_ref().map_or(0, |stored| stored.value.len())
    }
}

/// The changes to a key range over consecutive revisions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ChangeBatch {
    /// All changes to the range up to this revision are in this batch or in earlier ones.
    pub revision: Index,
    /// The changes, in revision order.
    pub changes: Vec<Change>,
}

/// The requested changes are no longer available.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TooOld {
    /// The oldest revision from which all changes are available.
    pub oldest: Index,
}

/// The changes of consecutive revisions.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Block {
    /// The revision of each change, and its end offset in `bytes`.
    changes: Vec<(Index, usize)>,
    bytes: Vec<u8>,
}

impl Block {
    fn size(&self) -> usize {
        self.bytes.len() + size_of_val(&self.changes[..])
    }

    /// Returns the revision of the last change.
    fn last(&self) -> Index {
        self.changes.last().map_or(0, |(revision, _)| *revision)
    }

    /// Returns the encoded changes from a revision on.
    fn read(&self, from: Index) -> impl Iterator<Item = (Index, &[u8])> {
        let first = self.changes.partition_point(|(revision, _)| *revision < from);
        (first..self.changes.len()).map(move |place| {
            let start = if place == 0 { 0 } else { self.changes[place - 1].1 };
            let (revision, end) = self.changes[place];
            (revision, &self.bytes[start..end])
        })
    }
}

/// The most recent changes, in revision order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct RecentChanges {
    blocks: VecDeque<Arc<Block>>,
    /// All changes from this revision on are available.
    pub(super) oldest: Index,
    /// The size of all blocks.
    bytes: usize,
}

impl RecentChanges {
    /// Creates an empty list that starts at revision `oldest`.
    pub(super) fn new(oldest: Index) -> RecentChanges {
        RecentChanges { blocks: VecDeque::new(), oldest, bytes: 0 }
    }

    /// Checks whether there are no changes.
    pub(super) fn is_empty(&self) -> bool {
        self.blocks.is_empty()
    }

    /// Adds the newest change, and drops the oldest blocks beyond the size limit. `value` is `None`
    /// for a deletion. Ignores a change before `oldest`, such as one without a revision.
    pub(super) fn push(&mut self, revision: Index, key: &[u8], value: Option<&StoredValue>) {
        if revision < self.oldest {
            return;
        }

        // The changes of one revision stay in one block, so that they are dropped together.
        let is_full =
            |block: &Arc<Block>| block.bytes.len() >= BLOCK_BYTES && block.last() < revision;
        if self.blocks.back().is_none_or(is_full) {
            // Growing a block copies it. Only the first block starts small, for small stores.
            let capacity = if self.is_empty() { 0 } else { BLOCK_BYTES + BLOCK_BYTES / 4 };
            let block = Block { changes: Vec::new(), bytes: Vec::with_capacity(capacity) };
            self.blocks.push_back(Arc::new(block));
        }

        let Some(block) = self.blocks.back_mut().map(Arc::make_mut) else { return };
        let size_before = block.size();
        put_field(&mut block.bytes, key);
        block.bytes.push(u8::from(value.is_some()));
        if let Some(stored) = value {
            stored.encode(&mut block.bytes);
        }
        block.changes.push((revision, block.bytes.len()));
        self.bytes += block.size() - size_before;

        while self.bytes > BYTES_MAX
            && self.blocks.len() > 1
            && let Some(block) = self.blocks.pop_front()
        {
            self.bytes -= block.size();
            self.oldest = block.last() + 1;
        }
    }

    /// Returns the changes from a revision on, as encoded in snapshots.
    pub(super) fn encoded(&self, from: Index) -> impl Iterator<Item = (Index, &[u8])> {
        let first = self.blocks.partition_point(|block| block.last() < from);
        self.blocks.range(first..).flat_map(move |block| block.read(from))
    }

    /// Returns the changes to `range`, starting at revision `from`. `applied` is the index of the
    /// last applied entry.
    ///
    /// A full batch ends early, but only between revisions. Its `revision` says how far it is
    /// complete.
    fn read(&self, from: Index, applied: Index, range: &KeyRange) -> Result<ChangeBatch, TooOld> {
        if from < self.oldest {
            return Err(TooOld { oldest: self.oldest });
        }
        let mut batch = ChangeBatch { revision: applied, changes: Vec::new() };
        let mut bytes = 0;
        for (revision, encoded) in self.encoded(from) {
            let is_full = batch.changes.len() >= BATCH_CHANGES || bytes >= BATCH_BYTES;
            if is_full && batch.changes.last().is_some_and(|last| last.revision < revision) {
                batch.revision = revision - 1;
                break;
            }
            if let Some(change) = Change::decode(revision, encoded, range) {
                bytes += change.size();
                batch.changes.push(change);
            }
        }
        Ok(batch)
    }
}

impl Store {
    /// Returns the changes to a key range, starting at revision `from`. The size of a batch is
    /// limited. The next batch starts after `ChangeBatch::revision`.
    ///
    /// # Errors
    /// Returns an error if some of these changes are no longer available.
    pub fn changes(&mut self, from: Index, range: &KeyRange) -> Result<ChangeBatch, TooOld> {
        let changes = self.keys.recent.read(from, self.applied, range);
        if !self.bugs.has(Bug::WatchDropsChange) {
            return changes;
        }
        let wrong = changes.clone().map(keep_newest);
        self.mark(Bug::WatchDropsChange, wrong != changes);
        wrong
    }
}

/// Implements the bug `watch-drops-change`: keeps only the newest change to each key.
fn keep_newest(mut batch: ChangeBatch) -> ChangeBatch {
    let all = std::mem::take(&mut batch.changes);
    for (place, change) in all.iter().enumerate() {
        if !all[place + 1..].iter().any(|later| later.key == change.key) {
            batch.changes.push(change.clone());
        }
    }
    batch
}

//! The recent entries that a relay has received from one leader.
//!
//! The leader keeps a copy of the window of each relay, to know which entries it can leave out.
//! The commands share their memory with the log.

use std::collections::BTreeMap;

use crate::raft::{Entry, Index};

/// The maximum size of a window in bytes: several times the appends in flight to one follower.
const BYTES_MAX: usize = 16 << 20;
/// The maximum number of entries in a window.
pub(super) const ENTRIES_MAX: usize = 16_384;

/// Entries of one leader's log. There may be gaps.
#[derive(Debug, Default)]
pub(super) struct Window {
    entries: BTreeMap<Index, Entry>,
    bytes: usize,
    /// The highest index that was discarded.
    discarded: Index,
}

impl Window {
    /// Adds an entry. Returns whether the entry is new.
    pub(super) fn insert(&mut self, entry: &Entry) -> bool {
        let is_new = !self.entries.contains_key(&entry.index);
        if is_new {
            self.bytes += entry.payload.size();
            self.entries.insert(entry.index, entry.clone());
        }
        is_new
    }

    /// Discards the entries with the lowest indexes until the window is within its limits.
    pub(super) fn trim(&mut self) {
        while (self.bytes > BYTES_MAX || self.entries.len() > ENTRIES_MAX)
            && let Some((index, entry)) = self.entries.pop_first()
        {
            self.bytes -= entry.payload.size();
            self.discarded = self.discarded.max(index);
        }
    }

    /// Checks whether the window has moved past the entry that follows `base`.
    pub(super) fn has_passed(&self, base: Index) -> bool {
        base < self.discarded
    }

    /// Returns the `count` entries that follow `base`, or `None` if one of them is missing.
    pub(super) fn after(&self, base: Index, count: u64) -> Option<Vec<Entry>> {
        (1..=count).map(|offset| self.entries.get(&base.checked_add(offset)?).cloned()).collect()
    }
}

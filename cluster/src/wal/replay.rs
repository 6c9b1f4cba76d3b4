//! Rebuilds the state of the log from the items in its segments.
//!
//! As long as no segment has been deleted, the log starts at index 1. Otherwise the first remaining
//! segment can start with anything: entries that were already discarded, a truncation of entries
//! that no longer exist, or just a compaction record. The last compaction record says where the log
//! really starts. Everything up to that position is skipped, and the remaining entries must follow
//! it without a gap.

use super::format::{Compaction, RecordItem};
use crate::raft::{Entry, HardState, Position};

/// The recovered content of a log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecoveredLog {
    /// The last hard state.
    pub hard_state: HardState,
    /// The position that precedes the first entry: 0@0 for a complete log, otherwise the position
    /// up to which the log was compacted.
    pub base: Position,
    /// The entries after `base`.
    pub entries: Vec<Entry>,
}

/// The state while the log is being read.
#[derive(Debug)]
pub(super) struct Replay {
    contents: RecoveredLog,
    known_base: KnownBase,
    /// The last compaction record.
    compact: Option<Compaction>,
    /// The index up to which the log must be compacted before the current segment can be deleted.
    pub(super) highest: u64,
    /// The index of a reset in the current segment. Earlier segments are only needed up to this
    /// index.
    pub(super) reset: Option<u64>,
}

/// How much is known about the position that precedes the first entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum KnownBase {
    /// The index and the term are known.
    IndexAndTerm,
    /// Only the index is known, because the segment with the entry at that position was deleted.
    IndexOnly,
    /// Nothing is known, because no entry has been read yet. The first entry can have any index.
    Nothing,
}

impl Replay {
    /// Starts to read a log. `is_whole` says whether the first segment still exists.
    pub(super) fn new(is_whole: bool) -> Replay {
        let known_base = if is_whole { KnownBase::IndexAndTerm } else { KnownBase::Nothing };
        Replay {
            contents: RecoveredLog::default(),
            known_base,
            compact: None,
            highest: 0,
            reset: None,
        }
    }

    /// Returns the number of the first segment that must exist, according to the last compaction
    /// record.
    pub(super) fn first_segment(&self) -> u64 {
        self.compact.as_ref().map_or(1, |compact| compact.first_segment)
    }

    /// Applies an item. If the item contradicts the earlier ones, returns a description of the
    /// problem.
    pub(super) fn apply(&mut self, item: RecordItem) -> Result<(), String> {
        match item {
            RecordItem::HardState(state) => self.hard_state(state),
            RecordItem::TruncateFrom(index) => self.truncate_from(index),
            RecordItem::Entry(entry) => self.entry(entry),
            RecordItem::Seal => Ok(()),
            RecordItem::Reset(position) => {
                self.contents.entries.clear();
                self.contents.base = position;
                self.known_base = KnownBase::IndexAndTerm;
                self.highest = position.index;
                self.reset = Some(position.index);
                // The reset supersedes the start of the log that an earlier compaction gave.
                if let Some(compact) = &mut self.compact {
                    compact.base = position;
                }
                Ok(())
            }
            RecordItem::Compaction(compact) => {
                self.hard_state(compact.hard_state)?;
                self.compact(compact)
            }
        }
    }

    fn last(&self) -> u64 {
        self.contents.base.index + self.contents.entries.len() as u64
    }

    fn hard_state(&mut self, state: HardState) -> Result<(), String> {
        let before = self.contents.hard_state.term;
        if state.term < before {
            return Err(format!("term {} follows term {before}", state.term));
        }
        self.contents.hard_state = state;
        Ok(())
    }

    /// Removes the entries from `index` on. The base is the position before the first entry. While
    /// nothing is known of it, there are no entries to remove.
    fn truncate_from(&mut self, index: u64) -> Result<(), String> {
        let base = self.contents.base.index;
        let last = self.last();
        if self.known_base == KnownBase::Nothing {
            return Ok(());
        }
        let cuts_into_known_base = index <= base && self.known_base == KnownBase::IndexAndTerm;
        if index > last + 1 || cuts_into_known_base {
            return Err(format!("the log up to entry {last} is truncated from {index}"));
        }
        if index <= base {
            // The truncation reaches into a deleted segment, so the next entry sets the base anew.
            self.known_base = KnownBase::Nothing;
        }
        self.contents.entries.truncate(index.saturating_sub(base + 1) as usize);
        Ok(())
    }

    fn entry(&mut self, entry: Entry) -> Result<(), String> {
        if self.known_base == KnownBase::Nothing {
            // Earlier segments are gone, so the log starts here. The preceding term is unknown.
            self.contents.base = Position { term: 0, index: entry.index.saturating_sub(1) };
            self.known_base = KnownBase::IndexOnly;
        }
        let last = self.last();
        if entry.index != last + 1 {
            return Err(format!("entry {} follows entry {last}", entry.index));
        }
        self.highest = self.highest.max(entry.index);
        self.contents.entries.push(entry);
        Ok(())
    }

    /// Checks a compaction against the entries, and keeps it for [`Replay::finish`] to apply.
    fn compact(&mut self, compact: Compaction) -> Result<(), String> {
        let Position { index, term } = compact.base;
        let last = self.last();
        // If the start of the log is unknown, the entries up to this compaction may have been
        // deleted with their segment.
        let is_known = self.known_base != KnownBase::Nothing;
        if is_known && index > last {
            return Err(format!("entries up to {index} are forgotten, but {last} is the last"));
        }
        if let Some(offset) = index.checked_sub(self.contents.base.index + 1)
            && let Some(entry) = self.contents.entries.get(offset as usize)
            && entry.term != term
        {
            let held = entry.term;
            return Err(format!("entry {index} of term {term} is forgotten, of term {held} held"));
        }
        self.compact = Some(compact);
        Ok(())
    }

    /// Returns the recovered log, which starts after the last compaction. Fails if entries are
    /// missing.
    pub(super) fn finish(self) -> Result<RecoveredLog, String> {
        let Replay { mut contents, known_base, compact, .. } = self;
        let Some(base) = compact.map(|compact| compact.base) else { return Ok(contents) };
        if known_base == KnownBase::Nothing {
            contents.base = base;
        }
        let replayed_base = contents.base.index;
        if known_base == KnownBase::IndexOnly && replayed_base > base.index {
            return Err(format!("entries {} to {replayed_base} are missing", base.index + 1));
        }
        if replayed_base <= base.index {
            let forgotten = (base.index - replayed_base) as usize;
            contents.entries.drain(..forgotten.min(contents.entries.len()));
            contents.base = base;
        }
        Ok(contents)
    }
}

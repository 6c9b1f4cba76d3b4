//! A crash point: the moment, a few syncs after a rename, at which a disk stops.
//!
//! Stores replace a snapshot or begin a log segment in several steps, of which one is a rename. The states between these
//! steps last for less than a millisecond, so a crash at a random time seldom leaves one behind.

use crate::disk::fuse::op;

/// Follows the requests to a disk until the crash point is reached.
#[derive(Clone, Copy, Debug)]
pub(super) struct CrashPoint {
    has_renamed: bool,
    /// How many syncs may still pass after the rename.
    syncs: u8,
}

impl CrashPoint {
    pub(super) fn new(syncs: u8) -> Self {
        Self { has_renamed: false, syncs }
    }

    /// Records a request. Returns whether the disk must stop before it.
    pub(super) fn is_reached_by(&mut self, operation: u32) -> bool {
        match operation {
            op::RENAME | op::RENAME2 => self.has_renamed = true,
            op::FSYNC | op::FSYNCDIR if self.has_renamed => match self.syncs.checked_sub(1) {
                Some(left) => self.syncs = left,
                None => return true,
            },
            _ => {}
        }
        false
    }
}

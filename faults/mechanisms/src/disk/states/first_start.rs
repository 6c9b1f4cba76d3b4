//! Keeps snapshots of a server's first start. They wait apart from all others, because they cannot be taken again.

use crate::disk::model::Tree;
use faults::Moment;
use nix::time::{ClockId, clock_gettime};
use std::collections::VecDeque;
use std::time::Duration;

pub(super) const SNAPSHOT_LIMIT: usize = 32;
/// The most bytes in the files of all snapshots. They share most of their pages.
const FILES_LIMIT_BYTES: u64 = 1 << 30;

#[derive(Default)]
pub(super) struct FirstStart {
    pub(super) is_in_progress: bool,
    /// The snapshots with their times, oldest first.
    pub(super) waiting: VecDeque<(Moment, Duration, Tree)>,
    kept_bytes: u64,
}

impl FirstStart {
    /// Keeps a snapshot at the first occurrence of a moment, within the limits.
    pub(super) fn observe(&mut self, tree: &Tree, moment: &Moment) {
        // These states lose nothing. So no write is torn, and the state before a sync equals the next one.
        if !matches!(moment, Moment::Between(..)) || moment.precedes_sync() {
            return;
        }
        let is_full = self.waiting.len() >= SNAPSHOT_LIMIT
            || self.kept_bytes + tree.taken() > FILES_LIMIT_BYTES;
        if is_full || self.waiting.iter().any(|(kept, ..)| kept == moment) {
            return;
        }
        let Ok(time) = clock_gettime(ClockId::CLOCK_MONOTONIC) else { return };
        self.kept_bytes += tree.taken();
        self.waiting.push_back((moment.clone(), time.into(), tree.clone()));
    }
}

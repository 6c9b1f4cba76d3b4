//! Counters for one direction of the traffic. Only the proxy's thread writes them, and any thread may
//! read them. An increment is therefore a plain load and store, without an atomic read-modify-write
//! operation.

use faults::LinkCounters;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// The proxy's atomic version of [`LinkCounters`].
#[derive(Debug, Default)]
pub(super) struct AtomicCounters {
    pub(super) read: AtomicU64,
    pub(super) forwarded: AtomicU64,
    pub(super) waiting: AtomicU64,
    pub(super) held: AtomicU64,
    pub(super) ends: AtomicU64,
    pub(super) dialled: AtomicU64,
    pub(super) opened: AtomicU64,
    pub(super) hung: AtomicU64,
    pub(super) refused: AtomicU64,
    pub(super) reset: AtomicU64,
    pub(super) unanswered: AtomicU64,
    pub(super) verified_refusals: AtomicU64,
    pub(super) accepted_to_identify: AtomicU64,
    pub(super) slowed: AtomicU64,
    pub(super) prompt: AtomicU64,
    pub(super) flaps: AtomicU64,
    pub(super) leaked: AtomicU64,
}

impl AtomicCounters {
    /// Reads all counters. The values form a consistent snapshot only when read on the proxy's
    /// thread.
    pub(super) fn read(&self) -> LinkCounters {
        LinkCounters {
            read_bytes: self.read.load(Relaxed),
            forwarded_bytes: self.forwarded.load(Relaxed),
            waiting_bytes: self.waiting.load(Relaxed),
            held_bytes: self.held.load(Relaxed),
            ends: self.ends.load(Relaxed),
            dialled: self.dialled.load(Relaxed),
            opened: self.opened.load(Relaxed),
            hung: self.hung.load(Relaxed),
            refused: self.refused.load(Relaxed),
            reset: self.reset.load(Relaxed),
            unanswered: self.unanswered.load(Relaxed),
            closed: self.verified_refusals.load(Relaxed),
            taken: self.accepted_to_identify.load(Relaxed),
            slowed: self.slowed.load(Relaxed),
            prompt: self.prompt.load(Relaxed),
            flaps: self.flaps.load(Relaxed),
            leaked_bytes: self.leaked.load(Relaxed),
        }
    }
}

/// Adds 1 to a counter.
pub(super) fn count(counter: &AtomicU64) {
    add(counter, 1);
}

/// Adds a number of bytes to a counter.
pub(super) fn add(counter: &AtomicU64, bytes: usize) {
    counter.store(counter.load(Relaxed).wrapping_add(bytes as u64), Relaxed);
}

/// Subtracts a number of bytes from a counter.
pub(super) fn subtract(counter: &AtomicU64, bytes: usize) {
    counter.store(counter.load(Relaxed).wrapping_sub(bytes as u64), Relaxed);
}

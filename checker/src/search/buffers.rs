//! Reuses the allocations of one search for the next.
//!
//! Shrinking a counterexample runs many searches of a few calls each, and allocating memory would
//! take much of the time. So all searches for one key share their allocations. A large search frees
//! its memory, which would otherwise count against the memory limit of the next search.

use super::memo::Memo;
use super::slots::Slots;
use super::state_uses::StateUses;
use super::sweeps::Origin;
use super::{Frame, Move, Search};

/// The allocations of a search, which the next search reuses.
#[derive(Default)]
pub(crate) struct SearchBuffers {
    pub(super) memo: Memo<'static>,
    pub(super) masks: Vec<u64>,
    pub(super) slots: Slots,
    pub(super) candidates: Vec<u32>,
    pub(super) path: Vec<(u32, bool)>,
    pub(super) frames: Vec<Frame>,
    pub(super) origins: Vec<Origin>,
    pub(super) saved: Vec<u64>,
    pub(super) moves: Vec<Move>,
    pub(super) state_uses: StateUses,
    pub(super) needed_states: Vec<u64>,
    pub(super) first_returning: Vec<(u64, u32)>,
    pub(super) unused: Vec<u32>,
    pub(super) changes_state: Vec<bool>,
}

/// The size above which a search's allocations are freed instead of reused.
const MOST_BYTES: u64 = 1 << 18;

impl Search<'_> {
    /// Returns the allocations of this search, so that the next one can reuse them.
    pub(super) fn into_buffers(self) -> SearchBuffers {
        // Large buffers are freed, so that one hard search does not hold its memory for the later ones.
        if self.memo.bytes() + self.bytes() > MOST_BYTES {
            return SearchBuffers::default();
        }
        SearchBuffers {
            memo: self.memo.renew(0, 0, None),
            masks: self.masks,
            slots: self.slots,
            candidates: self.candidates,
            path: self.path,
            frames: self.frames,
            origins: self.origins,
            saved: self.saved,
            moves: self.moves,
            state_uses: self.state_uses,
            needed_states: self.needed_states,
            first_returning: self.first_returning,
            unused: self.unused,
            changes_state: self.changes_state,
        }
    }
}

//! The answered calls that are open at the present moment. Each of them occupies a slot.
//!
//! Bit masks of the occupied slots let the search visit only the calls that a rule applies to.

use super::vectors::filled;
use crate::problem::{CallRow, NONE};

/// The bit masks of 64 slots.
#[derive(Clone, Copy, Default)]
pub(super) struct SlotMasks {
    pub(super) occupied: u64,
    /// The slots whose calls never change the state.
    pub(super) pure: u64,
}

#[derive(Default)]
pub(super) struct Slots {
    /// The row in each slot. Entries for free slots are unspecified.
    pub(super) rows: Vec<u32>,
    pub(super) masks: Vec<SlotMasks>,
}

impl Slots {
    /// Resets to `count` free slots, reusing the allocations.
    pub(super) fn renew(self, count: usize) -> Self {
        let masks = filled(self.masks, count.div_ceil(64), SlotMasks::default());
        Self { rows: filled(self.rows, count, NONE), masks }
    }

    #[inline]
    pub(super) fn occupy(&mut self, place: u32, row: &CallRow) {
        self.rows[row.bit as usize] = place;
        let masks = &mut self.masks[row.bit as usize / 64];
        masks.occupied |= 1 << (row.bit % 64);
        masks.pure |= u64::from(row.is_pure()) << (row.bit % 64);
    }

    #[inline]
    pub(super) fn free(&mut self, slot: u32) {
        let masks = &mut self.masks[slot as usize / 64];
        masks.occupied &= !(1 << (slot % 64));
        masks.pure &= masks.occupied;
    }
}

/// Iterates over the slots that are set in `mask`, which is word number `word` of a bit set.
#[inline]
pub(super) fn slots_in(word: usize, mut mask: u64) -> impl Iterator<Item = usize> {
    std::iter::from_fn(move || {
        let bit = (mask != 0).then(|| mask.trailing_zeros())?;
        mask &= mask - 1;
        Some(word * 64 + bit as usize)
    })
}

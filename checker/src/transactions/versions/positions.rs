//! Finds the position of a value in the longest list of its key.

use crate::hash::Table;
use crate::transactions::history::{KeyId, ValueId};

/// The positions of all values in their lists, counted from 1.
///
/// Most clients write increasing numbers, so the values of a key are close together, and a small
/// array for each key can be indexed by the value. `dense` is the concatenation of these arrays.
pub(super) struct Positions {
    /// For each key, where its array begins in `dense`. The array is empty if the values of the key
    /// are far apart. Their positions are then in `sparse`.
    from: Vec<u32>,
    /// For each key, the value at the first index of its array.
    lowest: Vec<ValueId>,
    dense: Vec<u32>,
    sparse: Table<(KeyId, ValueId), u32>,
}

impl Positions {
    /// Numbers the values of each list. Calls `on_duplicate` for each duplicate, and keeps the position
    /// of the first occurrence.
    ///
    /// Positions count from 1, and 0 marks an absent value. A list whose values lie close together
    /// gets a range of the array `dense`. The others use the hash table `sparse`.
    pub(super) fn new(
        lists: &[Vec<ValueId>],
        mut on_duplicate: impl FnMut(KeyId, ValueId),
    ) -> Self {
        let mut new = Self {
            from: Vec::with_capacity(lists.len() + 1),
            lowest: Vec::with_capacity(lists.len()),
            dense: Vec::new(),
            sparse: Table::default(),
        };

        for (key, list) in (0..).zip(lists) {
            let dense_start = new.dense.len();
            new.from.push(dense_start as u32);
            let lowest = list.iter().copied().min().unwrap_or(0);
            let highest = list.iter().copied().max().unwrap_or(0);
            new.lowest.push(lowest);

            let width = (highest - lowest) as usize + 1;
            let is_dense = !list.is_empty() && width <= 4 * list.len() + 16;
            if is_dense {
                new.dense.resize(dense_start + width, 0);
            }

            for (place, value) in (1..).zip(list) {
                let slot = if is_dense {
                    &mut new.dense[dense_start + (value - lowest) as usize]
                } else {
                    new.sparse.entry((key, *value)).or_insert(0)
                };
                if *slot == 0 {
                    *slot = place;
                } else {
                    on_duplicate(key, *value);
                }
            }
        }

        new.from.push(new.dense.len() as u32);
        new
    }

    /// Returns the position of a value, or `None` if the list does not have it.
    #[inline]
    pub(super) fn of(&self, key: KeyId, value: ValueId) -> Option<u32> {
        let part = self.from[key as usize] as usize..self.from[key as usize + 1] as usize;
        let place = if part.is_empty() {
            self.sparse.get(&(key, value)).copied()
        } else {
            // A value below the lowest wraps around, beyond the end of the range.
            let offset = value.wrapping_sub(self.lowest[key as usize]) as usize;
            self.dense[part].get(offset).copied()
        };
        place.filter(|place| *place != 0)
    }
}

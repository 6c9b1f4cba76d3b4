//! A stable sort that is compiled only once.
//!
//! The standard library compiles its whole sorting algorithm again for each type and each closure.
//! These copies are a large part of this crate's build time. The functions here sort a copy of the
//! keys and then move the items. That costs two allocations, so hot sorts do not use them.

/// Sorts items by a number. For descending order, negate the number with `!`.
pub(crate) fn by_key<T>(items: &mut [T], key: impl Fn(&T) -> u64) {
    by_keys(items, |item| (key(item), 0));
}

/// Sorts items by a pair of numbers.
pub(crate) fn by_keys<T>(items: &mut [T], key: impl Fn(&T) -> (u64, u64)) {
    if items.is_sorted_by_key(&key) {
        return;
    }
    let mut keys = Vec::with_capacity(items.len());
    for (place, item) in (0..).zip(&*items) {
        keys.push((key(item), place));
    }
    for (place, other) in swaps(keys).into_iter().enumerate() {
        items.swap(place, other as usize);
    }
}

/// Returns the swaps that sort some items: for each place in turn, the place to swap with.
fn swaps(mut keys: Vec<((u64, u64), u32)>) -> Vec<u32> {
    // Unlike the unstable sort, this one is fast if most keys are in order.
    keys.sort();
    let mut swaps: Vec<u32> = Vec::with_capacity(keys.len());
    for (_, mut other) in keys {
        // Earlier swaps may have moved the item.
        while let Some(&moved) = swaps.get(other as usize) {
            other = moved;
        }
        swaps.push(other);
    }
    swaps
}

#[cfg(test)]
mod tests {
    #[test]
    fn every_short_list_is_sorted_stably() {
        for number in 0..4_u64.pow(6) {
            let mut items: Vec<(u64, u32)> =
                (0..6).map(|nth| (number >> (2 * nth) & 3, nth)).collect();
            let mut expected = items.clone();
            expected.sort_unstable();
            super::by_key(&mut items, |item| item.0);
            assert_eq!(items, expected);
        }
    }
}

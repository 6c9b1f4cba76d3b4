//! A compact set of retired processes or keys.
//!
//! Every unknown outcome retires a process, and keys are retired one after another, so ordinary
//! sets of them would grow with the history. If numbers are assigned consecutively, nearly all low
//! numbers are eventually retired. This set stores ranges, so its size depends on the gaps between
//! retired numbers. Only an isolated number adds a range.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};

/// A set of numbers, stored as inclusive ranges.
#[derive(Debug, Default)]
pub(super) struct RetiredSet(BTreeMap<u128, u128>);

impl RetiredSet {
    /// Returns whether the number is in the set.
    pub(super) fn contains(&self, number: u128) -> bool {
        self.0.range(..=number).next_back().is_some_and(|(_, last)| *last >= number)
    }

    /// Adds a number. Returns false if it was already in the set.
    pub(super) fn insert(&mut self, number: u128) -> bool {
        if self.contains(number) {
            return false;
        }
        // Merge with the ranges that end right before the number and begin right after it.
        let before = self.0.range(..number).next_back().map(|(first, last)| (*first, *last));
        let first = match before {
            Some((first, last)) if last + 1 == number => first,
            _ => number,
        };
        let after = number.checked_add(1).and_then(|next| self.0.remove(&next));
        self.0.insert(first, after.unwrap_or(number));
        true
    }
}

/// Returns the number of a key. The number combines the trailing digits of the name with a hash of
/// the rest. So `k7` and `k8` have consecutive numbers. Two keys have the same number only if the
/// hashes collide.
pub(super) fn key_number(key: &str) -> u128 {
    let stem = key.trim_end_matches(|letter: char| letter.is_ascii_digit());
    let digits = &key[stem.len()..];
    let number = digits.parse::<u64>().ok().filter(|number| number.to_string() == digits);
    // If the digits do not round-trip through a `u64` (no digits, `007`, too many), hash the whole
    // name.
    let (stem, number) = match number {
        Some(number) if number < u64::MAX => (stem, number),
        _ => (key, u64::MAX),
    };
    let mut hasher = DefaultHasher::new();
    stem.hash(&mut hasher);
    u128::from(hasher.finish()) << 64 | u128::from(number)
}

#[cfg(test)]
mod tests {
    use super::{RetiredSet, key_number};

    #[test]
    fn neighbours_become_one_range() {
        let mut retired = RetiredSet::default();
        for number in [5, 0, 9, 7, 6, u128::MAX, 8] {
            assert!(retired.insert(number));
        }

        assert!(!retired.insert(7), "7 is retired already");
        // The ranges are 0, 5 to 9, and the greatest number.
        assert_eq!(retired.0.len(), 3, "{retired:?}");

        let inside = [0, 5, 6, 7, 8, 9, u128::MAX];
        assert!(inside.iter().all(|number| retired.contains(*number)));
        assert!([1, 4, 10, u128::MAX - 1].iter().all(|number| !retired.contains(*number)));
    }

    #[test]
    fn keys_that_are_not_the_same_have_other_numbers() {
        assert_eq!(key_number("k7") + 1, key_number("k8"));
        let most = u64::MAX.to_string();
        let keys = ["k7", "k07", "k007", "k", "7", "", "j7", "k70", "k18446744073709551616", &most];
        for (place, key) in keys.iter().enumerate() {
            assert!(
                keys[..place].iter().all(|other| key_number(other) != key_number(key)),
                "{key}"
            );
        }
    }
}

//! A set of calls, stored as a bit mask.

/// A set of calls, given by their indexes in `CallDependencies`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct CallSet {
    words: Vec<u64>,
    count: usize,
}

impl CallSet {
    /// Clears the set and resizes it for indexes below `items`, reusing the allocation.
    pub(super) fn reset(&mut self, items: usize) {
        self.words.clear();
        self.words.resize(items.div_ceil(64), 0);
        self.count = 0;
    }

    /// Copies another set, and reuses the allocation.
    pub(super) fn copy_from(&mut self, other: &Self) {
        self.words.clear();
        self.words.extend_from_slice(&other.words);
        self.count = other.count;
    }

    pub(super) fn all(items: usize) -> Self {
        let mut words = vec![u64::MAX; items.div_ceil(64)];
        if let Some(last) = words.last_mut()
            && !items.is_multiple_of(64)
        {
            *last = (1 << (items % 64)) - 1;
        }
        Self { words, count: items }
    }

    pub(crate) fn len(&self) -> usize {
        self.count
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.count == 0
    }

    pub(crate) fn contains(&self, item: usize) -> bool {
        self.words[item / 64] >> (item % 64) & 1 == 1
    }

    pub(super) fn add(&mut self, item: usize) {
        self.count += usize::from(!self.contains(item));
        self.words[item / 64] |= 1 << (item % 64);
    }

    pub(super) fn remove(&mut self, item: usize) {
        self.count -= usize::from(self.contains(item));
        self.words[item / 64] &= !(1 << (item % 64));
    }

    /// Returns the members in ascending order.
    pub(crate) fn members(&self) -> Vec<usize> {
        let mut members = Vec::with_capacity(self.count);
        members.extend(self.iter());
        members
    }

    /// Iterates over the members in ascending order.
    pub(super) fn iter(&self) -> impl Iterator<Item = usize> + '_ {
        let mut next = 0;
        std::iter::from_fn(move || {
            let member = self.first_from(next)?;
            next = member + 1;
            Some(member)
        })
    }

    /// Returns the first member that is not less than `item`.
    pub(super) fn first_from(&self, item: usize) -> Option<usize> {
        let mut place = item / 64;
        let mut rest = self.words.get(place)? & (u64::MAX << (item % 64));
        while rest == 0 {
            place += 1;
            rest = *self.words.get(place)?;
        }
        Some(64 * place + rest.trailing_zeros() as usize)
    }

    /// Returns the last member before `item` that `is_wanted`.
    pub(super) fn last_before(
        &self,
        item: usize,
        is_wanted: impl Fn(usize) -> bool,
    ) -> Option<usize> {
        let bits_below_item: u64 = (1 << (item % 64)) - 1;
        // The untried members of the word at `place`. The highest bit is tried first.
        let mut rest = self.words[item / 64] & bits_below_item;
        for place in (0..=item / 64).rev() {
            while rest != 0 {
                let bit = 63 - rest.leading_zeros() as usize;
                let member = 64 * place + bit;
                if is_wanted(member) {
                    return Some(member);
                }
                rest ^= 1 << bit;
            }
            rest = if place > 0 { self.words[place - 1] } else { 0 };
        }
        None
    }

    /// Returns whether this is a subset of `other`, and how many words were compared.
    pub(super) fn is_subset_of(&self, other: &Self) -> (bool, u64) {
        if self.count > other.count {
            return (false, 0);
        }
        let both = self.words.iter().zip(&other.words);
        match both.enumerate().find(|(_, (word, other))| *word & !*other != 0) {
            Some((place, _)) => (false, place as u64 + 1),
            None => (true, self.words.len() as u64),
        }
    }

    /// Returns the number of words of the bit mask.
    pub(super) fn words(&self) -> usize {
        self.words.len()
    }
}

#[cfg(test)]
mod tests {
    use super::CallSet;

    fn none(items: usize) -> CallSet {
        let mut kept = CallSet::default();
        kept.reset(items);
        kept
    }

    #[test]
    fn a_set_has_what_was_added_and_not_removed() {
        for items in [0, 1, 63, 64, 65, 130] {
            let mut kept = none(items);
            assert!(kept.is_empty() && kept.members().is_empty());
            (0..items).for_each(|item| kept.add(item));
            assert_eq!(kept, CallSet::all(items));

            (0..items).filter(|item| item % 3 != 0).for_each(|item| kept.remove(item));
            let left: Vec<usize> = (0..items).step_by(3).collect();
            assert_eq!((kept.members(), kept.len()), (left.clone(), left.len()));

            for item in 0..items {
                let odd = left.iter().rfind(|other| **other < item && *other % 2 == 1);
                assert_eq!(kept.last_before(item, |other| other % 2 == 1), odd.copied());
                let next = left.iter().find(|other| **other >= item);
                assert_eq!(kept.first_from(item), next.copied());
            }

            let mut other = CallSet::all(200);
            other.copy_from(&kept);
            assert_eq!(other, kept);
            other.reset(items);
            assert!(other.is_empty() && other.members().is_empty());
        }
    }

    #[test]
    fn a_part_has_nothing_else() {
        let mut whole = none(130);
        [1, 70, 129].iter().for_each(|item| whole.add(*item));
        let mut part = whole.clone();
        assert!(part.is_subset_of(&whole).0);
        part.remove(70);
        assert!(part.is_subset_of(&whole).0 && !whole.is_subset_of(&part).0);
        part.add(128);
        assert_eq!(part.is_subset_of(&whole), (false, 3), "the difference is in the third word");
    }
}

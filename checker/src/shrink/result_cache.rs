//! Caches which sets were legal, and uses the results for their subsets and supersets.
//!
//! All sets here are sound. If A is a subset of B, it is also sound with respect to B: if B is
//! legal, A is legal. So subsets of legal sets and supersets of illegal sets need not be searched.
//! This pays off because reducing from both ends keeps revisiting the same sets and their subsets.
//!
//! The memory for legal sets is bounded, and the oldest are evicted first. An illegal set is
//! evicted once a subset of it is known to be illegal, so few are stored.

use super::call_set::CallSet;
use std::collections::VecDeque;

/// The memory limit for the legal sets, in words. It is 128 KiB, enough for 2,000 sets of 512
/// calls.
const MOST_WORDS: usize = 16_384;

/// The results for the sets that were searched. All sets are sound and come from the same
/// `CallDependencies`.
#[derive(Debug, Default)]
pub(super) struct ResultCache {
    legal: VecDeque<CallSet>,
    illegal: Vec<CallSet>,
}

impl ResultCache {
    /// Returns whether a set is illegal (`None` if unknown). Also returns how many words were
    /// compared.
    pub(super) fn is_illegal(&self, kept: &CallSet) -> (Option<bool>, u64) {
        let mut compared = 0;
        let mut is_part = |part: &CallSet, whole: &CallSet| {
            let (is, words) = part.is_subset_of(whole);
            compared += 1 + words;
            is
        };
        let known = if self.legal.iter().rev().any(|legal| is_part(kept, legal)) {
            Some(false)
        } else {
            self.illegal.iter().any(|illegal| is_part(illegal, kept)).then_some(true)
        };
        (known, compared)
    }

    /// Records whether a set is illegal.
    pub(super) fn record(&mut self, kept: &CallSet, is_illegal: bool) {
        if is_illegal {
            self.illegal.retain(|whole| !kept.is_subset_of(whole).0);
            self.illegal.push(kept.clone());
            return;
        }
        if (self.legal.len() + 1) * kept.words() > MOST_WORDS {
            self.legal.pop_front();
        }
        if kept.words() <= MOST_WORDS {
            self.legal.push_back(kept.clone());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{MOST_WORDS, ResultCache};
    use crate::shrink::call_set::CallSet;

    fn set(items: usize, members: &[usize]) -> CallSet {
        let mut kept = CallSet::default();
        kept.reset(items);
        members.iter().for_each(|item| kept.add(*item));
        kept
    }

    #[test]
    fn parts_of_legal_sets_are_legal_and_sets_with_illegal_parts_illegal() {
        let set = |members: &[usize]| set(8, members);
        let mut cache = ResultCache::default();
        let says = |cache: &ResultCache, members: &[usize]| cache.is_illegal(&set(members)).0;

        assert_eq!(says(&cache, &[1]), None, "nothing is recorded yet");

        cache.record(&set(&[1, 2, 3]), false);
        cache.record(&set(&[1, 4, 5, 6]), true);
        assert_eq!(says(&cache, &[1, 2, 3]), Some(false), "the legal set itself");
        assert_eq!(says(&cache, &[2, 3]), Some(false), "a part of the legal set");
        assert_eq!(says(&cache, &[1, 2, 3, 4]), None, "a superset of a legal set may be illegal");
        assert_eq!(says(&cache, &[1, 4, 5]), None, "a part of an illegal set may be legal");
        assert_eq!(says(&cache, &[1, 2, 4, 5, 6]), Some(true), "it contains the illegal set");

        cache.record(&set(&[4, 5]), true);
        // The larger illegal set is dropped, because it contains the new one.
        assert_eq!(cache.illegal.len(), 1, "that has the smaller one in it");
        assert_eq!(says(&cache, &[4, 5, 7]), Some(true));
    }

    #[test]
    fn what_is_remembered_is_bounded_and_the_oldest_goes() {
        let mut cache = ResultCache::default();
        let items = 64 * MOST_WORDS / 4;
        for item in 0..6 {
            cache.record(&set(items, &[item]), false);
        }

        let says: Vec<_> = (0..6).map(|item| cache.is_illegal(&set(items, &[item])).0).collect();
        assert_eq!(
            says,
            [None, None, Some(false), Some(false), Some(false), Some(false)],
            "only the last four sets fit"
        );

        let large = 64 * (MOST_WORDS + 1);
        let mut cache = ResultCache::default();
        cache.record(&set(large, &[1]), false);
        assert_eq!(
            cache.is_illegal(&set(large, &[1])).0,
            None,
            "a set that exceeds the whole cache is not kept"
        );
    }
}

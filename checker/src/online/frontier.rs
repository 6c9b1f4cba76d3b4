//! The set of configurations that one key may be in.
//!
//! A configuration consists of a state, the open calls that are *done* (linearized), the open calls
//! that are *hidden*, and the calls of unknown outcome that were *used*. A hidden call is a blind
//! call that may have taken effect unobserved, right before another blind call. So one
//! configuration stands for many: any subset of its hidden calls may be done.
//!
//! Configuration A *covers* configuration B with the same state if every legal order of the calls
//! that remain in B is also possible from A. This is the case if all of the following hold:
//!
//! - Every call that is done or hidden in B is done or hidden in A, and every call that is hidden
//!   in B is hidden in A.
//! - The calls that are done only in A are pure, so doing them early has no disadvantage.
//! - Every call of unknown outcome that A used was also used in B, so A has at least as many left.
//!
//! A frontier is an antichain: no configuration in it covers another. Configurations are stored in
//! two flat arrays, so that processing a call needs no allocation.

use super::masks::{clear, has, words};

/// A set of configurations.
pub(super) struct Frontier<S> {
    /// The number of words in a bit set of answered calls.
    words: usize,
    /// The number of words in a bit set of calls of unknown outcome.
    used: usize,
    states: Vec<S>,
    /// For each configuration, three bit sets: the answered calls that are done, those that are
    /// hidden, and the calls of unknown outcome that were used.
    masks: Vec<u64>,
}

/// The minimum capacity, in configurations, that a frontier keeps when it shrinks.
const KEPT_CAPACITY: usize = 16;

impl<S: Clone + PartialEq> Frontier<S> {
    pub(super) fn new() -> Self {
        Self { words: 0, used: 0, states: Vec::new(), masks: Vec::new() }
    }

    pub(super) fn len(&self) -> usize {
        self.states.len()
    }

    fn width(&self) -> usize {
        2 * self.words + self.used
    }

    /// Returns the number of words in a bit set of answered calls.
    pub(super) fn words(&self) -> usize {
        self.words
    }

    pub(super) fn state(&self, place: usize) -> &S {
        &self.states[place]
    }

    pub(super) fn masks(&self, place: usize) -> &[u64] {
        let width = self.width();
        &self.masks[place * width..(place + 1) * width]
    }

    /// Adds the initial configuration, in which no call is done.
    pub(super) fn begin(&mut self, state: S) {
        self.states.push(state);
        self.masks.resize(self.masks.len() + self.width(), 0);
    }

    /// Grows the bit sets of every configuration to make room for more calls.
    pub(super) fn widen(&mut self, (words, used): (usize, usize)) {
        // Both are lengths in words: `words` of the done and hidden sets, and `used` of the used
        // set.
        let words = words.max(self.words);
        let used = used.max(self.used);
        if (words, used) == (self.words, self.used) {
            return;
        }
        let mut masks = Vec::with_capacity(self.states.len() * (2 * words + used));
        for place in 0..self.states.len() {
            let (answered, unknown) = self.masks(place).split_at(2 * self.words);
            let (done, hidden) = answered.split_at(self.words);
            for (old, new) in [(done, words), (hidden, words), (unknown, used)] {
                masks.extend_from_slice(old);
                masks.resize(masks.len() + new - old.len(), 0);
            }
        }
        self.words = words;
        self.used = used;
        self.masks = masks;
    }

    /// Removes all configurations, and adopts the bit set sizes of `like`.
    pub(super) fn restart(&mut self, like: &Self) {
        self.states.clear();
        self.masks.clear();
        self.words = like.words;
        self.used = like.used;
    }

    /// Replaces the configurations with those of `by`, leaving `by` empty.
    pub(super) fn replace(&mut self, by: &mut Self) {
        self.states.clear();
        self.masks.clear();
        self.states.append(&mut by.states);
        self.masks.append(&mut by.masks);
        let most = KEPT_CAPACITY + 2 * self.states.len();
        let width = self.width();
        if self.states.capacity() > 2 * most {
            self.states.shrink_to(most);
            self.masks.shrink_to(most * width);
        }
    }

    /// Adds a configuration unless an existing one covers it. Removes the configurations at index
    /// `from` or later that the new one covers. Returns the number of comparisons.
    ///
    /// `masks` holds the done, hidden and used calls of the configuration. `pure` is the set of
    /// open calls that change no state.
    pub(super) fn add(&mut self, state: S, masks: &[u64], pure: &[u64], from: usize) -> u64 {
        let mut place = 0;
        let mut compared = 1;
        while place < self.states.len() {
            compared += 1;
            let here = self.masks(place);
            if self.covers(here, masks, pure) && self.states[place] == state {
                return compared;
            }
            if place >= from && self.covers(masks, here, pure) && self.states[place] == state {
                self.remove(place);
            } else {
                place += 1;
            }
        }
        self.states.push(state);
        self.masks.extend_from_slice(masks);
        compared
    }

    fn remove(&mut self, place: usize) {
        self.states.swap_remove(place);
        let width = self.width();
        let last = self.states.len();
        self.masks.copy_within(last * width.., place * width);
        self.masks.truncate(last * width);
    }

    /// Returns whether the configuration with masks `a` covers the one with masks `b`, assuming
    /// equal states. The module documentation lists the conditions.
    fn covers(&self, a: &[u64], b: &[u64], pure: &[u64]) -> bool {
        let covers_answered = (0..self.words).all(|word| {
            let done = a[word];
            let hidden = a[self.words + word];
            let others_done = b[word];
            let others_hidden = b[self.words + word];
            let missing = (others_done | others_hidden) & !(done | hidden);
            let not_hidden = others_hidden & !hidden;
            let extra_changes = done & !others_done & !pure[word];
            missing == 0 && not_hidden == 0 && extra_changes == 0
        });
        let uses_no_more_unknown =
            || a[2 * self.words..].iter().zip(&b[2 * self.words..]).all(|(a, b)| a & !b == 0);
        covers_answered && uses_no_more_unknown()
    }

    /// Returns whether a call is done in every configuration.
    pub(super) fn all_done(&self, bit: u32) -> bool {
        (0..self.states.len()).all(|place| has(self.masks(place), bit))
    }

    /// Frees the bit of a call that is done in every configuration.
    pub(super) fn forget(&mut self, bit: u32) {
        let width = self.width();
        for masks in self.masks.chunks_exact_mut(width) {
            clear(masks, bit);
        }
    }

    /// Calls `settle` with the state and the done calls of every configuration.
    pub(super) fn settle(&mut self, settle: impl Fn(&S, &mut [u64])) {
        let width = self.width();
        for (state, masks) in self.states.iter().zip(self.masks.chunks_exact_mut(width)) {
            settle(state, &mut masks[..self.words]);
        }
    }

    /// Frees the bits of the calls of unknown outcome that are used in every configuration, and
    /// returns these bits. `unknown` is the number of open calls of unknown outcome.
    pub(super) fn forget_used(&mut self, unknown: usize) -> Vec<u64> {
        // The masks of a configuration are its done, hidden and used calls, in this order.
        let used_offset = 2 * self.words;
        let width = self.width();
        let mut used_everywhere = vec![u64::MAX; self.used];
        for masks in self.masks.chunks_exact(width) {
            for (all, used) in used_everywhere.iter_mut().zip(&masks[used_offset..]) {
                *all &= used;
            }
        }
        if self.states.is_empty() || used_everywhere.iter().all(|word| *word == 0) {
            return Vec::new();
        }
        self.remove_used_bits(&used_everywhere, unknown);
        used_everywhere
    }

    /// Removes the bits in `removed` from the used calls of every configuration. The rest of the
    /// `unknown` bits move down, so that they have no gaps.
    fn remove_used_bits(&mut self, removed: &[u64], unknown: usize) {
        // The used calls follow the done and the hidden calls, which take `self.words` each.
        let used_offset = 2 * self.words;
        let width = self.width();
        let kept_bits = || (0..unknown as u32).filter(|bit| !has(removed, *bit));
        let kept = kept_bits().count();
        let mut masks = Vec::with_capacity(self.states.len() * (used_offset + words(kept)));
        for old in self.masks.chunks_exact(width) {
            masks.extend_from_slice(&old[..used_offset]);
            let at = masks.len();
            masks.resize(at + words(kept), 0);
            for (new, bit) in (0..).zip(kept_bits()) {
                if has(&old[used_offset..], bit) {
                    super::masks::set(&mut masks[at..], new);
                }
            }
        }
        self.used = words(kept);
        self.masks = masks;
    }

    /// Returns the memory use in bytes, without the heap memory of states.
    pub(super) fn bytes(&self) -> u64 {
        (self.states.capacity() * size_of::<S>() + 8 * self.masks.capacity()) as u64
    }
}

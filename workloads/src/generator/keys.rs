//! Chooses the active keys, and replaces each one after a while.
//!
//! The cost of a check grows with the number of operations on one key, and steeply with the number of unknown outcomes.
//! So a key *retires* when either number reaches a limit, and a new key takes its place. Retired keys are remembered in
//! the order of first use. The final phase reads them all, so a write that was lost on any of them is still detected.
//!
//! If the user has bounded the keys, none is replaced.

use crate::{Emphasis, Settings};
use history::Random;
use std::collections::HashMap;

/// The weight of the first key relative to each other key. With five keys, the first gets half of
/// the operations, so they overlap there. The other keys get few enough operations to stay active
/// across several faults.
const FIRST_KEY_WEIGHT: u64 = 4;
/// While the data is to grow, the first keys retire after so many operations.
const SHORTEST_LIFE: u64 = 4;
/// Later keys live longer, by the square of their number in these units. The final reads must cover all keys, and growth
/// thus adds fewer than two thousand.
const GROWTH_UNIT: u64 = 100;
/// How many of the latest keys are read again.
const RECENT_KEYS: usize = 200;
/// Under a bound, one in so many keys is set aside to rest.
const RESTING_ONE_IN: usize = 4;

/// The active keys and all keys used before.
#[derive(Clone, Debug)]
pub(crate) struct ActiveKeys {
    retire_operations: u64,
    retire_unknown: u64,
    is_bounded: bool,
    active: Vec<ActiveKey>,
    place_of: HashMap<String, usize>,
    used: Vec<String>,
    /// How many names were given out, also to keys that never become active.
    names: u64,
    pub(crate) emphasis: Emphasis,
}

#[derive(Clone, Debug)]
struct ActiveKey {
    key: String,
    operations: u64,
    unknown: u64,
}

impl ActiveKeys {
    /// Creates `settings.keys` active keys, but at least one.
    pub(crate) fn new(settings: &Settings) -> Self {
        let mut keys = Self {
            retire_operations: settings.retire_operations.max(1),
            retire_unknown: settings.retire_unknown.max(1),
            is_bounded: settings.has_bounded_keys(),
            active: Vec::new(),
            place_of: HashMap::new(),
            used: Vec::new(),
            names: 0,
            emphasis: Emphasis::Usual,
        };
        for place in 0..settings.keys.max(1) {
            let new_key = keys.new_key(place);
            keys.active.push(new_key);
        }
        keys
    }

    /// Returns a random active key.
    pub(crate) fn draw(&self, draw: &mut Random) -> String {
        let places = 0..self.emphasis.keys(self.active.len());
        let weights = places.map(|place| if place == 0 { FIRST_KEY_WEIGHT } else { 1 });
        self.active[draw.weighted_index(weights)].key.clone()
    }

    /// Returns one of the latest keys, which may have retired.
    pub(crate) fn draw_recent(&self, draw: &mut Random) -> String {
        let back = draw.below(self.used.len().min(RECENT_KEYS) as u64) as usize;
        self.used[self.used.len() - 1 - back].clone()
    }

    /// Returns whether `key` is still in use.
    pub(crate) fn is_active(&self, key: &str) -> bool {
        self.place_of.contains_key(key)
    }

    /// Counts an operation that will be invoked on `key`. If the key has reached the limit, a new key takes its
    /// place.
    pub(crate) fn count_operation(&mut self, key: &str) {
        let early = SHORTEST_LIFE + (self.used.len() as u64 / GROWTH_UNIT).pow(2);
        let limit = if self.emphasis == Emphasis::Growth { early } else { u64::MAX };
        self.count(key, |active| &mut active.operations, limit.min(self.retire_operations));
    }

    /// Counts an unknown outcome on `key`. If the key has reached the limit, a new key takes its
    /// place.
    pub(crate) fn count_unknown(&mut self, key: &str) {
        self.count(key, |active| &mut active.unknown, self.retire_unknown);
    }

    /// Lets a new key take the place of `key`. Under a bound, the other keys take over its work, if there are any.
    pub(crate) fn retire(&mut self, key: &str) {
        if self.is_bounded && self.active.len() == 1 {
            return;
        }
        let Some(place) = self.place_of.remove(key) else { return };

        if self.is_bounded {
            self.active.swap_remove(place);
            if let Some(moved) = self.active.get(place) {
                self.place_of.insert(moved.key.clone(), place);
            }
        } else {
            self.active[place] = self.new_key(place);
        }
    }

    /// Lets a new key take the place of `key`, unless the keys are bounded.
    pub(crate) fn replace(&mut self, key: &str) {
        if !self.is_bounded {
            self.retire(key);
        }
    }

    /// Under a bound, takes some keys out of use and returns them. They stay among the [used](Self::used) keys.
    pub(crate) fn set_aside(&mut self) -> Option<Vec<String>> {
        if !self.is_bounded {
            return None;
        }

        let kept = (self.active.len() - self.active.len().div_ceil(RESTING_ONE_IN)).max(1);
        let aside = Vec::from_iter(self.active.drain(kept..).map(|active| active.key));
        self.place_of.retain(|_, place| *place < kept);
        Some(aside)
    }

    /// Returns the name of a key that no operation has used.
    pub(crate) fn unused_key(&mut self) -> String {
        self.names += 1;
        format!("k{}", self.names)
    }

    /// Returns every key that was ever active, in order of first use.
    pub(crate) fn used(&self) -> &[String] {
        &self.used
    }

    fn count(&mut self, key: &str, counter: fn(&mut ActiveKey) -> &mut u64, limit: u64) {
        let Some(&place) = self.place_of.get(key).filter(|_| !self.is_bounded) else { return };
        let count = counter(&mut self.active[place]);
        *count += 1;
        if *count >= limit {
            self.retire(key);
        }
    }

    fn new_key(&mut self, place: usize) -> ActiveKey {
        let key = self.unused_key();
        self.used.push(key.clone());
        self.place_of.insert(key.clone(), place);
        ActiveKey { key, operations: 0, unknown: 0 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keys() -> ActiveKeys {
        ActiveKeys::new(&Settings { seed: 1, keys: 2, retire_operations: 3, retire_unknown: 2 })
    }

    #[test]
    fn a_key_retires_after_its_operations() {
        let mut keys = keys();
        assert_eq!(keys.used(), ["k1", "k2"]);
        keys.count_operation("k1");
        keys.count_operation("k1");
        assert!(keys.is_active("k1"));
        keys.count_operation("k1");
        assert!(!keys.is_active("k1"));
        assert_eq!(keys.used(), ["k1", "k2", "k3"]);
    }

    #[test]
    fn a_key_retires_after_its_unknown_outcomes_and_stays_retired() {
        let mut keys = keys();
        keys.count_unknown("k2");
        keys.count_unknown("k2");
        keys.count_unknown("k2");
        assert!(!keys.is_active("k2"));
        assert_eq!(keys.used(), ["k1", "k2", "k3"]);
    }

    #[test]
    fn under_a_bound_a_key_with_a_wrong_answer_is_spared_unless_it_is_the_last() {
        let settings =
            Settings { seed: 1, keys: 3, retire_operations: Settings::NEVER, retire_unknown: 1 };
        let mut keys = ActiveKeys::new(&settings);
        ["k1", "k3", "k2"].into_iter().for_each(|key| keys.retire(key));
        assert_eq!(keys.draw(&mut Random::new(1, 1)), "k2");
        assert_eq!(keys.used(), ["k1", "k2", "k3"]);
    }

    #[test]
    fn growth_adds_a_bounded_number_of_keys_and_contention_uses_few() {
        let used = |emphasis, operations| {
            let settings = Settings { seed: 1, keys: 8, retire_operations: 300, retire_unknown: 9 };
            let mut keys = ActiveKeys { emphasis, ..ActiveKeys::new(&settings) };
            let mut draw = Random::new(1, 1);
            let mut used = std::collections::HashSet::new();
            for _ in 0..operations {
                let key = keys.draw(&mut draw);
                keys.count_operation(&key);
                used.insert(key);
            }
            used.len()
        };

        assert_eq!(
            [used(Emphasis::Usual, 200), used(Emphasis::Contention, 200)],
            [8, 3],
            "all active keys, or only a few of them"
        );
        assert!(used(Emphasis::Growth, 200) >= 50, "growth keeps adding keys");
        assert!(
            used(Emphasis::Growth, 300_000) < 1000 + 2000,
            "beyond the 1000 keys that retire, growth adds a bounded number"
        );
    }

    #[test]
    fn the_first_place_is_where_clients_meet() {
        let keys = ActiveKeys::new(&Settings {
            seed: 1,
            keys: 5,
            retire_operations: 9,
            retire_unknown: 9,
        });
        let mut draw = Random::new(1, 1);
        let first = (0..8_000).filter(|_| keys.draw(&mut draw) == "k1").count();
        assert!((3_800..4_200).contains(&first), "{first}");
    }
}

//! The themes and pairs of actions that a series has played lately.
//!
//! A race needs many tries, so a name is forgotten after a while, and then counts as new again. Time is counted in
//! themes. Runs and shards can merge their memories in any order, and any number of times.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A name is forgotten when so many further themes have begun. That is about 25 runs of three minutes.
const LIFE_THEMES: u64 = 300;
/// The most names that are remembered.
const NAME_LIMIT: usize = 20_000;

/// What was played with an effect, and has not been forgotten.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlayMemory {
    /// How many themes have begun.
    themes: u64,
    /// The value of `themes` when each name was last played.
    last_played: BTreeMap<String, u64>,
}

impl PlayMemory {
    /// Returns whether this theme or pair was played lately.
    #[must_use]
    pub fn contains(&self, name: &str) -> bool {
        self.last_played.contains_key(name)
    }

    /// Notes that this theme or pair has just been played.
    pub fn remember(&mut self, name: String) {
        self.note(name, self.themes);
    }

    /// Adds what another run or shard remembers.
    pub fn merge(&mut self, other: &Self) {
        self.themes = self.themes.max(other.themes);
        for (name, time) in &other.last_played {
            self.note(name.clone(), *time);
        }
        self.forget_old();
    }

    pub(crate) fn begin_theme(&mut self) {
        self.themes = self.themes.saturating_add(1);
        self.forget_old();
    }

    fn note(&mut self, name: String, time: u64) {
        if self.last_played.len() < NAME_LIMIT || self.contains(&name) {
            let last = self.last_played.entry(name).or_default();
            *last = time.max(*last);
        }
    }

    fn forget_old(&mut self) {
        self.last_played.retain(|_, time| self.themes.saturating_sub(*time) < LIFE_THEMES);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_fades_unless_it_is_played_again_and_a_merge_does_not_revive_it() {
        let mut memory = PlayMemory::default();
        memory.remember("once".to_owned());
        memory.remember("twice".to_owned());
        let earlier = memory.clone();

        (1..LIFE_THEMES).for_each(|_| memory.begin_theme());
        memory.remember("twice".to_owned());
        assert!(memory.contains("once"), "its life has one theme left");

        memory.begin_theme();
        memory.merge(&earlier);
        assert_eq!(
            ["once", "twice"].map(|name| memory.contains(name)),
            [false, true],
            "only the name that was played again is left"
        );
    }
}

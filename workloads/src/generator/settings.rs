//! The settings of a workload in a run. They are part of the plan.

use serde::{Deserialize, Serialize};

/// Settings of a generator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settings {
    /// The seed of all random choices.
    pub seed: u64,
    /// The number of keys in use at the same time, at least one.
    pub keys: usize,
    /// After this many operations on a key, a new key replaces it.
    pub retire_operations: u64,
    /// After this many unknown outcomes on a key, a new key replaces it.
    pub retire_unknown: u64,
}

impl Settings {
    /// As `retire_operations`, this bounds the keys: a generator then adds none. It is small enough for any reader of JSON.
    pub const NEVER: u64 = u32::MAX as u64;

    pub(crate) fn has_bounded_keys(&self) -> bool {
        self.retire_operations == Self::NEVER
    }
}

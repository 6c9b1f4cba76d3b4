//! How the clients work during a fault, if not as usual.

use serde::{Deserialize, Serialize};
use std::num::NonZeroU8;

/// Which operations the clients prefer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum LoadMix {
    /// The workload's own mix.
    #[default]
    Usual,
    /// Operations on few keys, so that they conflict.
    Contention,
    /// Writes, many of them to new keys, so that logs and data grow.
    Growth,
}

/// A change of the clients' work: the option `load` of an entry. The default changes nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct LoadChange {
    /// The factor for the rate of operations.
    pub speedup: NonZeroU8,
    /// Which operations the clients prefer.
    pub mix: LoadMix,
}

impl Default for LoadChange {
    fn default() -> Self {
        Self { speedup: NonZeroU8::MIN, mix: LoadMix::Usual }
    }
}

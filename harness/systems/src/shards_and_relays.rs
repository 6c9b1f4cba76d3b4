//! What a system states if it takes `--shards` and `--relays`.

use super::{Layers, SharedSystem, System};

/// What a system offers beyond one Raft group.
#[derive(Clone, Copy)]
pub struct Scaling {
    /// The system as it behaves with shards.
    pub sharded: &'static dyn System,
    /// The upper limit of `--shards`.
    pub max_shards: u32,
    /// The workloads that cannot run with shards, each with the reason.
    pub unsharded_workloads: &'static [(&'static str, &'static str)],
    /// Returns the layers that the seeded bug of this name needs.
    pub layers_of_bug: fn(&str) -> Layers,
}

impl SharedSystem {
    /// Returns the system as it behaves with these layers.
    #[must_use]
    pub fn with_layers(self, layers: Layers) -> Self {
        match self.profile().scaling {
            Some(scaling) if layers.shards.is_some() => Self::Static(scaling.sharded),
            _ => self,
        }
    }
}

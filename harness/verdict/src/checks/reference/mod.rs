//! The checks of what only the reference store can do. They are here, because `harness check` works without the store.

pub(crate) mod restores;
pub(crate) mod shards;

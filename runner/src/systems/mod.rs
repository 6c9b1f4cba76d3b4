//! What is under test: the trait [`System`], the types that it uses, and the built-in systems.

#[cfg(feature = "postgres")]
pub use drivers::postgres;
#[cfg(feature = "reference")]
pub use drivers::reference;
pub use drivers::{all, select};
pub use drivers::{ballast, built_in, catalog, etcd, load, maelstrom, spelling};
pub use systems::*;

/// Hides the module of this name in `systems`. With a second, hidden path, its traits would look sealed to `.ci/released`.
#[allow(hidden_glob_reexports, reason = "that is its purpose")]
mod released {}

#[cfg(test)]
pub(crate) mod tests;

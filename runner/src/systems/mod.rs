//! What is under test: the trait [`System`], the types that it uses, and the built-in systems.

#[cfg(feature = "postgres")]
pub use drivers::postgres;
#[cfg(feature = "reference")]
pub use drivers::reference;
pub use drivers::{all, select};
pub use drivers::{ballast, built_in, catalog, etcd, load, maelstrom};
pub use systems::*;

#[cfg(test)]
pub(crate) mod tests;

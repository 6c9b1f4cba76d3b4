//! The integration tests of the crate, in one binary. `mutations` is apart, because it measures the memory of its process.

mod files;
mod foreign;

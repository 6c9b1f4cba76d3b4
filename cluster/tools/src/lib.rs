//! The commands for the bundled Raft store, outside of a run.
//!
//! `node` turns flags into a running node, `client` reads, writes and operates a running cluster, `playground` starts
//! one to break by hand, and `simulate` judges the store in simulated time.
//! The store itself is the crate `cluster`.

#![allow(missing_docs, reason = "much is public only for the other crates of the program")]
#![cfg_attr(test, allow(clippy::disallowed_methods, reason = "tests own their folders"))]

pub mod client;
pub mod node;
pub mod playground;
pub mod simulate;

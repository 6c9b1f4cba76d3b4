//! The tools for the bundled Raft store, outside of a run.
//!
//! `node` turns flags into a running node, `client` reads, writes and operates a running cluster, `playground` starts
//! one to break by hand, and `simulation` judges the store in simulated time.
//! The store itself is the crate `cluster`.

pub(crate) mod client;
pub(crate) mod node;
pub(crate) mod playground;
pub(crate) mod simulation;

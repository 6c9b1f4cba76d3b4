//! The phases of a run, which the engine calls in turn.
//!
//! `start` launches the nodes, and `opening` waits until they can take work; with a model, `solo` then compares it with
//! the system. `work` lets the clients work under faults until `extension` ends that. `conclusion` waits for the
//! recovery and makes the final reads, whose details are in `load`. `stop` ends the nodes, `judge` writes the verdict, and
//! `reporting` the report.
//!
//! `formation` waits before the work until all nodes have joined, and names at the end those that never did.
//! `overload` lowers a default rate that is too high, before the first fault. `dead_threads` searches the logs before
//! the verdict.

pub(super) mod conclusion;
mod dead_threads;
mod extension;
pub(super) mod formation;
pub(super) mod judge;
pub(super) mod opening;
pub(super) mod overload;
mod reporting;
mod solo;
pub(super) mod start;
pub(super) mod stop;
pub(super) mod work;

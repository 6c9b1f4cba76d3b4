//! The phases of a run, which the engine calls in turn.
//!
//! `start` launches the nodes, and `opening` waits until they can take work; with a model, `solo` then compares it with
//! the system. `work` lets the clients work under faults until `extension` ends that. `stop` ends the nodes, and `judge`
//! writes the verdict. The recovery and the final reads depend on the kind of run, so they are in `load`.
//! `formation` waits before the work until all nodes have joined, and names at the end those that never did.
//! `overload` lowers a default rate that is too high, before the first fault. `dead_threads` searches the logs before
//! the verdict.

mod dead_threads;
mod extension;
pub(super) mod formation;
pub(super) mod judge;
pub(super) mod opening;
pub(super) mod overload;
mod solo;
pub(super) mod start;
pub(super) mod stop;
pub(super) mod work;

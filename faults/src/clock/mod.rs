//! Clocks that differ from node to node, for the fault class `clock`.
//!
//! While a run may have clock faults, each node has clocks of its own. A small library (`shim/clock.c`) is preloaded
//! into the node's process, and adds the offsets from a shared page ([`ClockPage`]) to the machine's time. The clock
//! of the machine is never changed. A static build links the library into the program instead (`build.rs`).
//!
//! `page` reads and writes the shared page. `program` checks whether the library can be preloaded into a program.

mod page;
mod program;

pub use crate::released::clock::*;
pub use page::{ClockPage, ClockReading, PAGE_VARIABLE, SHIM, Skew};
pub use program::preloadable;

use crate::error::EnvironmentError;
use history::NodeId;

/// Controls the clocks of the nodes.
pub trait Clocks: Send + Sync {
    /// Sets the skew of the node's clocks, replacing any earlier skew.
    ///
    /// # Errors
    /// If the node has no clocks of its own, or its clock page cannot be written.
    fn set(&self, node: NodeId, skew: Skew) -> Result<(), EnvironmentError>;

    /// Returns how often the node has read its clocks so far, and how many of these readings were skewed. The node's
    /// clock shim keeps both counts.
    ///
    /// # Errors
    /// If the node has no clocks of its own, or its clock page cannot be read.
    fn reading(&self, node: NodeId) -> Result<ClockReading, EnvironmentError>;
}

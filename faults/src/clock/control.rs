//! The interface that faults use to change the clocks of nodes.

use super::page::{ClockReading, Skew};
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

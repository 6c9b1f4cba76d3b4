//! The interface to the clocks of the nodes, for the fault class `clock`.

use crate::error::EnvironmentError;
use history::NodeId;
use serde::{Deserialize, Serialize};

/// The offset and drift of a node's clocks relative to the machine's clock. The default is no skew.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Skew {
    /// How far the wall clock is ahead of the machine's, in milliseconds. Negative values mean behind.
    pub step_ms: i64,
    /// The drift of all clocks relative to the machine's clock, in parts per million. Negative values mean slower.
    pub rate_ppm: i32,
}

/// How often a node has read its clocks during and shortly after clock faults, and how many of these readings were
/// skewed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClockReading {
    /// The process that was last seen to read a clock; 0 if there is none.
    pub pid: u64,
    /// How often the node read the wall clock.
    pub wall_answers: u64,
    /// How many wall clock readings differed from the machine's clock.
    pub wall_off: u64,
    /// How far the wall clock was ahead of the machine's clock when the node last read it, in nanoseconds.
    pub wall_ahead_ns: i64,
    /// How often the node read a steady clock. Without a drift, most such readings are not seen.
    pub steady_answers: u64,
    /// How many steady clock readings were made during a drift.
    pub steady_off: u64,
    /// How much the steady clock has gained in all drifts, up to the node's last reading of it, in nanoseconds.
    pub steady_ahead_ns: i64,
}

/// Controls the clocks of the nodes.
pub trait Clocks: Send + Sync {
    /// Sets the skew of the node's clocks, replacing any earlier skew.
    ///
    /// # Errors
    /// If the node has no clocks of its own, or its processes cannot be changed.
    fn set(&self, node: NodeId, skew: Skew) -> Result<(), EnvironmentError>;

    /// Returns how often the node has read its clocks so far, and how many of these readings were skewed.
    ///
    /// # Errors
    /// If the node has no clocks of its own.
    fn reading(&self, node: NodeId) -> Result<ClockReading, EnvironmentError>;

    /// Returns whether the node had timers during a drift that the drift cannot affect. Such timers may expire early.
    ///
    /// # Errors
    /// If the node has no clocks of its own.
    fn has_fixed_timers(&self, _node: NodeId) -> Result<bool, EnvironmentError> {
        Ok(false)
    }
}

//! Clocks that differ from node to node, for the fault class `clock`.
//!
//! While a node's clocks are wrong, a thread traces its system calls with `ptrace`, and translates the times in them.
//! Nearly every program reads the time without a system call, through the kernel's vDSO. That mapping is private to a
//! process, so its time functions are patched to make the call. All processes of a node thus share one set of clocks.
//! The clock of the machine is never changed, and a node runs untouched at other times.
//!
//! | file | question |
//! |---|---|
//! | `table` | how far is each clock of a node off? |
//! | `vdso`, `process` | how do readings become system calls? |
//! | `thread` | how is a stopped thread read and changed? |
//! | `calls`, `timers` | what is changed in readings, waits and timers? |
//! | `tracees`, `tracer` | how are threads attached, served and let go? |
//! | `node` | how do all processes of a node follow a skew? |
//! | `probe` | does this machine allow all that? |
//!
//! There is no seccomp filter. It would spare the other calls their stops, but could not be removed after the fault.
//!
//! An `epoll_wait` or socket timeout that is under way when a fault begins starts over.

#[cfg(feature = "mechanisms")]
mod calls;
#[cfg(feature = "mechanisms")]
mod node;
#[cfg(feature = "mechanisms")]
mod probe;
#[cfg(feature = "mechanisms")]
mod process;
#[cfg(feature = "mechanisms")]
mod table;
#[cfg(feature = "mechanisms")]
mod thread;
#[cfg(feature = "mechanisms")]
mod timers;
#[cfg(feature = "mechanisms")]
mod tracees;
#[cfg(feature = "mechanisms")]
mod tracer;
#[cfg(feature = "mechanisms")]
mod vdso;

#[cfg(feature = "mechanisms")]
pub use node::{NodeClock, process_tree};
#[cfg(feature = "mechanisms")]
pub(crate) use probe::probe;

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

    /// Returns whether the node has had [fixed timers](NodeClock::has_fixed_timers) during a drift.
    ///
    /// # Errors
    /// If the node has no clocks of its own.
    fn has_fixed_timers(&self, _node: NodeId) -> Result<bool, EnvironmentError> {
        Ok(false)
    }
}

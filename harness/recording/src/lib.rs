//! Writes the records of a run while it goes on. The crate `records` defines their formats.
//!
//! [`recorder`] writes the history and owns the run's clock. `logs` and `ring` put logs and messages on that clock, and
//! [`stall`] measures how the machine fares. `exchanges` keeps what built-in clients sent and received,
//! and `calls` what the nodes sent each other by gRPC.

#![allow(missing_docs, reason = "much is public only for the other crates of the program")]
#![cfg_attr(test, allow(clippy::disallowed_methods, reason = "tests own their folders"))]

pub mod calls;
pub mod exchanges;
mod fault_phase;
pub(crate) mod live_recovery;
pub mod logs;
pub mod network;
mod process_stat;
pub mod recorder;
pub mod resources;
pub mod ring;
pub mod stall;
mod thread;

pub use fault_phase::FaultPhase;
pub use process_stat::ProcessStat;
pub use thread::OwnedThread;

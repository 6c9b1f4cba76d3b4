//! Writes the records of a run while it goes on. The crate `records` defines their formats.
//!
//! [`recorder`] writes the history and owns the run's clock. `logs` and `ring` put logs and messages on that clock, and
//! [`stall`] measures how the machine fares. `exchanges` keeps what built-in clients sent and received,
//! and `calls` what the nodes sent each other by gRPC.

pub mod calls;
pub(crate) mod exchanges;
pub(crate) mod live_recovery;
pub mod logs;
pub mod network;
pub mod recorder;
pub mod resources;
pub mod ring;
pub mod stall;
mod thread;

pub(crate) use thread::OwnedThread;

//! Moments: things that an unmodified node is seen to do, and at which a fault can strike.
//!
//! Many bugs need a fault within a window of a millisecond, which a fault by the clock seldom meets. A [`Moment`] names
//! such a window by a disk operation, a log line, a new connection or a message of Raft. An entry with an [`Aim`] waits for it.
//!
//! Read `moment` first, then `names`, which makes kinds of files and lines. `catalog` counts what was seen and struck,
//! and `log` adds the rounds of a run. These are plain values. `disk/mount/watch.rs` sees and
//! holds disk operations, `message/calls/stops.rs` does so for messages,
//! `nemesis/aim.rs` waits for a moment, and `nemesis/generator/strikes.rs` chooses the moments
//! of a run.

mod catalog;
mod log;
mod moment;
pub(crate) mod names;

pub use catalog::{CatalogGrowth, MomentCatalog};
pub(crate) use catalog::{MomentRecord, WantedMoment};
pub use log::MomentLog;
pub use moment::{Aim, Moment};

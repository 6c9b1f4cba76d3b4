//! The names of the classes of faults, as files and flags write them.
//!
//! Code names a class only by these constants, so that a search or the compiler finds every place that treats it specially.
#![allow(missing_docs, reason = "docs/reference/faults.md describes each class")]

pub const BIT_FLIP: &str = "bit-flip";
pub const CLIENT_CUT: &str = "client-cut";
pub const CLOCK: &str = "clock";
pub const CRASH: &str = "crash";
pub const DISK_ERROR: &str = "disk-error";
pub const DISK_FULL: &str = "disk-full";
pub(crate) const DISK_HANG: &str = "disk-hang";
pub const DISK_SLOW: &str = "disk-slow";
pub const FLAP: &str = "flap";
pub const KILL: &str = "kill";
pub const MEMBERSHIP: &str = "membership";
pub const MESSAGE: &str = "message";
pub const MOVE: &str = "move";
pub(crate) const PACKET_DUPLICATE: &str = "packet-duplicate";
pub(crate) const PACKET_LOSS: &str = "packet-loss";
pub(crate) const PACKET_REORDER: &str = "packet-reorder";
pub const PARTITION: &str = "partition";
pub const PAUSE: &str = "pause";
pub const POWER_LOSS: &str = "power-loss";
pub const RESTORE: &str = "restore";
pub(crate) const SLOW: &str = "slow";
pub const SNAPSHOT: &str = "snapshot";
pub const SPLIT: &str = "split";
pub const STARVE: &str = "starve";
pub const TRANSFER: &str = "transfer";
pub const TRUNCATE: &str = "truncate";
pub(crate) const UNREACHABLE: &str = "unreachable";
pub const UPGRADE: &str = "upgrade";
pub const WIPE: &str = "wipe";

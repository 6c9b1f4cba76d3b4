//! Writes the index that puts the lines of every log on the run's clock. `records::logs` has its format.
//!
//! Processes append straight to their logs, so nothing here can slow them down. [`Stamper`] watches the logs grow. A
//! stamp is therefore not early, as long as the log is only appended to. The log of a node on another host is a
//! [`StampedLog`] instead: its bytes arrive with the time at which that host saw them.
//!
//! [`FileWatch`] wakes the stamper, and the other threads that follow growing files.

mod stamper;
#[cfg(test)]
mod tests;
mod watch;

use records::logs::LogFile;
pub use stamper::{StampedLog, Stamper};
pub use watch::{FileWatch, Inotify, WatchThread};

//! Reads the logs of a run, with each line on the run's clock.
//!
//! Beside each log lies an index. It has the header `{"times":1}`, and then lines `[time, length]`: at this time, in
//! nanoseconds, the log was this many bytes long. [`LogReader`] gives each line the first time at which its first byte
//! was there.
//!
//! `fatal_error`, `report`, `logged_error`, `sanitizer` and `cross_device` find in such lines why a program has ended,
//! and `frames` and `raisers` where. `unread` finds what these have left over. `crash` chooses the lines that a run records,
//! among them those of a `possible_error`. `dead_threads` finds the errors that have ended only a thread.

pub mod crash;
pub mod cross_device;
pub mod dead_threads;
pub mod exit_kind;
pub mod fatal_error;
pub(crate) mod frames;
pub(crate) mod logged_error;
mod possible_error;
mod prefix;
mod raisers;
mod reader;
pub(crate) mod report;
pub(crate) mod sanitizer;
mod unread;

pub use logged_error::error_message;
pub use possible_error::has_possible_error;
pub use reader::{LogLine, LogReader};
pub use sanitizer::{is_failed_leak_check, is_sanitizer_report, sanitizer_log_path};

use std::path::PathBuf;

/// A log of a run. The file may be missing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogFile {
    /// What writes to it: a node such as `n1`, a container, `clients` or `setup`.
    pub name: String,
    pub path: PathBuf,
}

impl LogFile {
    /// Returns the path of the index.
    pub fn index(&self) -> PathBuf {
        let mut path = self.path.clone().into_os_string();
        path.push(".times");
        path.into()
    }
}

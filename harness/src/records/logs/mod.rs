//! Puts the lines of every log on the run's clock.
//!
//! Processes append straight to their logs, so nothing here can slow them down. [`Stamper`] watches the logs grow, and
//! writes an index beside each. The index has the header `{"times":1}`, and then lines `[time, length]`: at this time,
//! in nanoseconds, the log was this many bytes long. [`LogReader`] gives each line the first time at which its first
//! byte was there. A stamp is therefore not early, as long as the log is only appended to. The log of a node on
//! another host is a [`StampedLog`] instead: its bytes arrive with the time at which that host saw them.
//!
//! [`FileWatch`] wakes the stamper, and the other threads that follow growing files.

pub(crate) mod cross_device;
mod reader;
mod stamper;
#[cfg(test)]
mod tests;
mod watch;

pub(crate) use reader::{LogLine, LogReader};
pub(crate) use stamper::{StampedLog, Stamper};
pub(crate) use watch::{FileWatch, Inotify, WatchThread};

use std::path::PathBuf;

/// A log of a run. The file may be missing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LogFile {
    /// What writes to it: a node such as `n1`, a container, `clients` or `setup`.
    pub(crate) name: String,
    pub(crate) path: PathBuf,
}

impl LogFile {
    /// Returns the path of the index.
    fn index(&self) -> PathBuf {
        let mut path = self.path.clone().into_os_string();
        path.push(".times");
        path.into()
    }
}

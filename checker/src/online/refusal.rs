//! The errors of the online checker.

use std::fmt;

/// Why an event was refused. The checker is unchanged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// The time of the event is before the time of an earlier event.
    Backwards {
        /// The time of the latest earlier event.
        now: u64,
        /// The time of the refused event.
        time: u64,
    },
    /// The process already has an open call.
    Busy {
        /// The process.
        process: u64,
    },
    /// The process has no open call to complete.
    Idle {
        /// The process.
        process: u64,
    },
    /// The process called again after a call of unknown outcome, which may still be running.
    Gone {
        /// The process.
        process: u64,
    },
    /// The key is retired.
    Retired {
        /// The key.
        key: String,
    },
    /// Some operations have a key and some do not, so the history cannot be split by key.
    Mixed,
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Backwards { now, time } => write!(f, "time went back from {now} to {time}"),
            Self::Busy { process } => write!(f, "process {process} already has an open call"),
            Self::Idle { process } => write!(f, "process {process} has no open call"),
            Self::Gone { process } => {
                write!(
                    f,
                    "process {process} made a call of unknown outcome and cannot make another"
                )
            }
            Self::Retired { key } => write!(f, "key {key} is retired"),
            Self::Mixed => f.write_str("some operations have a key and some have none"),
        }
    }
}

impl std::error::Error for Refusal {}

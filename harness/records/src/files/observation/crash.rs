//! How a process ended, and which observations are crashes.

use super::{ExitCause, Observation, Observed};
use crate::values::exit_status::ExitStatus;
use history::{Nanos, NodeId};
use serde::{Deserialize, Serialize};
use std::fmt;

/// How a process ended, according to `cluster.jsonl`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum RecordedStatus {
    Code(i32),
    Signal(i32),
    /// A text that is neither. It is only shown.
    Other(String),
}

impl RecordedStatus {
    /// Returns the signal that has ended the process. A shell reports that of a crashed command by a code.
    pub fn signal(&self) -> Option<i32> {
        match *self {
            Self::Signal(signal) => Some(signal),
            Self::Code(code) if ExitStatus::Code(code).is_crash_signal() => Some(code - 128),
            _ => None,
        }
    }
}

impl From<ExitStatus> for RecordedStatus {
    fn from(status: ExitStatus) -> Self {
        match status {
            ExitStatus::Code(code) => Self::Code(code),
            ExitStatus::Signal(signal) => Self::Signal(signal),
        }
    }
}

impl fmt::Display for RecordedStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Code(code) => ExitStatus::Code(*code).fmt(f),
            Self::Signal(signal) => ExitStatus::Signal(*signal).fmt(f),
            Self::Other(text) => f.write_str(text),
        }
    }
}

/// A failure of a node's process that no fault explains.
#[derive(Clone, Copy, Debug)]
pub struct Crash<'a> {
    pub time: Nanos,
    pub node: NodeId,
    pub kind: CrashKind<'a>,
    /// The node's error if it logged any, and otherwise its last lines.
    pub log: &'a [String],
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CrashKind<'a> {
    /// The process ended by itself.
    Exit(&'a RecordedStatus),
    /// The process logged a panic or a sanitizer's report, and went on.
    SurvivedPanic,
    /// The process did not become ready after a restart.
    NotReady,
    /// The node kept ending with a code that `restart_on` lists, until the harness gave up.
    Loop(&'a RecordedStatus),
}

impl Crash<'_> {
    /// Returns the signal that has ended the process.
    pub fn signal(&self) -> Option<i32> {
        match self.kind {
            CrashKind::Exit(status) => status.signal(),
            _ => None,
        }
    }
}

impl Observation {
    /// Returns the crash that this observation shows, if any.
    pub fn crash(&self) -> Option<Crash<'_>> {
        let (node, kind, log) = match &self.what {
            Observed::SurvivedPanic { node, log } => (node, CrashKind::SurvivedPanic, log),
            Observed::Exit { node, status, cause, asks_restart, log } => {
                let kind = match cause {
                    ExitCause::Unexplained => CrashKind::Exit(status),
                    ExitCause::NotReady if *asks_restart => CrashKind::Loop(status),
                    ExitCause::NotReady => CrashKind::NotReady,
                    ExitCause::Fault | ExitCause::Stop | ExitCause::Permitted => return None,
                };
                (node, kind, log)
            }
            _ => return None,
        };
        Some(Crash { time: self.time, node: *node, kind, log })
    }
}

//! The contents of a report as one typed value.
//!
//! `build` creates the page from the files of a run folder, and `html` renders it. The script in the page reads the
//! same value as JSON and only draws it. Times are in microseconds since the start of the run. The page contains no
//! verdicts of its own: they come from the verdict document. The roles of nodes are polled, so brief changes may be
//! missed.

use crate::drawing::{Drawing, Unit};
use history::NodeId;
use records::Role;
use serde::Serialize;
use std::collections::BTreeMap;
use verdict::{Check, Explanation, FaultCoverage, OutcomeCounts, Verdict};

/// The whole page.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Page {
    /// The format version, for programs that extract this value from a page.
    pub page: u32,
    /// The name of the run folder.
    pub run: String,
    /// The workload, if known.
    pub workload: String,
    /// The verdict.
    pub verdict: Verdict,
    /// The verdict in one line.
    pub title: String,
    /// What went wrong, or why there is no decision.
    pub headline: String,
    /// The promise that the system broke, if the verdict is invalid.
    pub promise: Option<String>,
    /// The first counterexample as a history file, unless it is too large for the page.
    #[serde(skip)]
    pub counterexample: Option<String>,
    /// The unit of the axis. If the history has no timestamps, all times on the page are event indexes.
    pub unit: Unit,
    /// Long periods without any operation, which the axis compresses.
    pub gaps: Vec<(u64, u64)>,
    /// A summary of the run in a few sentences.
    pub paragraph: Vec<String>,
    /// The settings of the run, for the header.
    pub facts: Vec<Fact>,
    /// The results of all checks, without their violations.
    pub checks: Vec<Check>,
    /// The outcomes of operations, by function.
    pub counts: BTreeMap<String, OutcomeCounts>,
    /// Coverage figures other than those about faults.
    pub coverage: Vec<Fact>,
    /// The results of each class of faults.
    pub fault_coverage: BTreeMap<String, FaultCoverage>,
    /// The violations.
    pub violations: Vec<ViolationPanel>,
    /// The end of the time axis, which starts at 0.
    pub end: u64,
    /// The phases of the run.
    pub phases: Vec<PhaseBand>,
    /// The faults.
    pub faults: Vec<FaultBand>,
    /// The observed states of each node.
    pub nodes: Vec<NodeLane>,
    /// Completed operations over time.
    pub rate: Rate,
    /// All operations, or a sample of them.
    pub operations: Operations,
    /// The files in the run folder.
    pub files: Vec<FileRow>,
    /// Warnings about missing or unusual data, in sentences.
    pub notes: Vec<String>,
}

/// A name with a value, as shown to the user.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Fact {
    /// The name.
    pub name: String,
    /// The value.
    pub value: String,
}

/// A violation with everything needed to draw it.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct ViolationPanel {
    /// The violation in the user's terms.
    pub explanation: Explanation,
    /// The layout of the counterexample.
    pub drawing: Drawing,
    /// The key; `None` if the history has no keys.
    pub key: Option<String>,
    /// Whether the counterexample is known to be minimal.
    pub exact: bool,
    /// Whether the second search ended before it could confirm the counterexample.
    pub is_unconfirmed: bool,
    /// Whether earlier operations are left out. The counterexample then starts with the state after them.
    pub begins_later: bool,
    /// An explanation of the violation, in sentences.
    pub sentences: Vec<String>,
    /// The operations of the counterexample, in the order of their invocations.
    pub operations: Vec<ProofOperation>,
    /// The dependency cycle among the operations. Empty if the violation is not a cycle.
    pub cycle: Vec<Arrow>,
    /// Faults that were in effect during the operations of the counterexample.
    pub faults: Vec<FaultBand>,
    /// The start of the time axis.
    pub start: u64,
    /// The end of the time axis.
    pub end: u64,
}

/// A dependency edge from an operation of a counterexample to a later one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Arrow {
    /// The row of the earlier operation, from 0.
    pub from: usize,
    /// The row of the later operation.
    pub to: usize,
    /// The kind of the dependency, such as `rw x`.
    pub why: String,
}

/// An operation of a counterexample. The longest legal order of these operations leaves out at
/// least one of them.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct ProofOperation {
    /// The index of the operation's invocation.
    pub index: u64,
    /// The process, such as `c5`.
    pub process: String,
    /// The node that answered, or that was asked last.
    pub node: Option<NodeId>,
    /// The operation with its answer.
    pub text: String,
    /// `ok`, `fail` or `info`.
    pub outcome: &'static str,
    /// When the operation was invoked.
    pub start: u64,
    /// When the operation completed; `None` if it never completed or its outcome is unknown.
    pub end: Option<u64>,
    /// The position of the operation in the longest legal order, from 1.
    pub place: Option<usize>,
    /// The states before and after the operation in the longest legal order.
    pub states: Option<(String, String)>,
    /// Why the operation cannot come next, if it has no place in the longest legal order.
    pub blocked: Option<String>,
}

/// A phase of the run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct PhaseBand {
    /// The name of the phase.
    pub name: String,
    /// When the phase began.
    pub start: u64,
    /// When the next phase began. For the last phase, the end of the recording.
    pub end: u64,
}

/// A fault and the time during which it was in effect.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct FaultBand {
    /// The id that the fault has in its receipt and its events.
    pub id: u64,
    /// The class, such as `partition`.
    pub fault: String,
    /// The affected nodes: `n2`, or for a partition its sides, such as `n1 ┃ n2 n3`.
    pub detail: String,
    /// The planned target and time, such as `leader, 5.0 s`; empty if there is no receipt.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub planned: String,
    /// When the fault took effect.
    pub start: u64,
    /// When the fault was healed; `None` if it never was.
    pub end: Option<u64>,
    /// Whether the fault had an effect; `None` if unknown.
    pub effective: Option<bool>,
    /// Why the fault counts as effective, or why it had no effect.
    pub reason: String,
}

/// The observed states of one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct NodeLane {
    /// The node.
    pub node: NodeId,
    /// The node's role and term over time.
    pub stretches: Vec<RoleInterval>,
}

/// A period in which all samples of a node had the same role and term.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct RoleInterval {
    /// The time of the first sample.
    pub start: u64,
    /// The time of the last sample.
    pub end: u64,
    /// `leader`, `follower`, `candidate`, `up` (ready, role unknown), `silent` (asked, no answer) or `down` (no process).
    pub role: String,
    /// The term that the node reported; 0 if it reported none.
    pub term: u64,
}

impl RoleInterval {
    pub(super) const UP: &str = "up";
    pub(super) const SILENT: &str = "silent";
    pub(super) const DOWN: &str = "down";

    /// Returns whether the node itself has reported the role.
    pub(super) fn is_reported(&self) -> bool {
        ![Self::UP, Self::SILENT, Self::DOWN].contains(&self.role.as_str())
    }

    pub(super) fn is_leader(&self) -> bool {
        Role::named(&self.role) == Some(Role::Leader)
    }
}

/// Completed operations and latency over time, in buckets of equal length.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Rate {
    /// The length of a bucket.
    pub bucket: u64,
    /// The number of ok operations in each bucket.
    pub ok: Vec<u64>,
    /// The number of failed operations in each bucket.
    pub fail: Vec<u64>,
    /// The number of operations with an unknown outcome in each bucket.
    pub info: Vec<u64>,
    /// The median latency of ok operations in each bucket.
    pub p50: Vec<Option<u64>>,
    /// The 99th percentile of the latency of ok operations in each bucket.
    pub p99: Vec<Option<u64>>,
}

/// The operations that are drawn.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Operations {
    /// The number of operations in the history.
    pub total: usize,
    /// A sentence about what was left out; empty if all operations are drawn.
    pub sampled: String,
    /// The lanes of the drawing. Each lane shows processes that do not overlap.
    pub lanes: Vec<Lane>,
    /// The table of keys. Rows refer to it by index.
    pub keys: Vec<String>,
    /// The table of error codes. Rows refer to it by index.
    pub errors: Vec<String>,
    /// The operations, sorted by their invocation times.
    pub rows: Vec<Row>,
    /// How many operations each row stands for. Empty if all operations are drawn.
    pub weights: Vec<usize>,
}

/// A lane of the drawing. Each of its processes starts after the previous one has ended.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Lane {
    /// The processes, in order.
    pub processes: Vec<u64>,
}

/// An operation, as an array to keep the page small: index, lane, process, start, end (or null), outcome (0 ok, 1
/// fail, 2 info), key (index in `keys`, or null), node (number, or null), text, error (index in `errors`, or null).
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Row(
    pub u64,
    pub usize,
    pub u64,
    pub u64,
    pub Option<u64>,
    pub u8,
    pub Option<usize>,
    pub Option<u16>,
    pub String,
    pub Option<usize>,
);

/// A file of the run folder.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct FileRow {
    /// The path relative to the page.
    pub path: String,
    /// A description of the contents.
    pub about: String,
}

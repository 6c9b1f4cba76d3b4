//! The verdict document: the contents of `verdict.json` and the output of `--json`.
//!
//! Read `check` and `doubt` first. `details` has what only the output needs, and `publish` writes the JSON.
//! A test publishes these types and their comments as `docs/reference/verdict.schema.json`.

mod check;
mod codes;
mod details;
mod doubt;
mod publish;
#[cfg(test)]
mod tests;

pub use check::Check;
pub(crate) use codes::RaftRule;
pub use codes::{CheckName, Reason};
pub(crate) use details::Details;
pub use details::{ClassCounts, Durability, Exchange, Exhibit, LevelResult, Remark};
pub(crate) use doubt::short_hash;
pub use doubt::{Doubt, Subject, Turn};

use super::failures::Finding;
use history::{Nanos, NodeId};
use records::values::verdict::Verdict;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The result of judging a run or history.
#[derive(Clone, Debug, PartialEq, Deserialize)]
pub struct VerdictDocument {
    /// The format version of this document, 1.
    pub format: u32,
    /// The worst of the checks.
    pub verdict: Verdict,
    /// Whether the run is still in progress, or its harness was killed before the verdict.
    #[serde(default)]
    pub provisional: bool,
    /// The first finding of each distinct failure, the gravest first. An invalid run has at least one.
    #[serde(default)]
    pub failures: Vec<Finding>,
    /// All checks, starting with the workload's.
    pub checks: Vec<Check>,
    /// The outcomes of operations, by function.
    pub counts: BTreeMap<String, OutcomeCounts>,
    /// How much the run tested.
    pub coverage: Coverage,
    /// The delays of the harness and the load of its machine.
    pub harness: HarnessFacts,
    /// The durations of the run and its parts.
    pub seconds: Seconds,
    /// The name of the run folder or of the history file.
    pub run: String,
}

impl VerdictDocument {
    /// The format version that this version of the harness writes.
    pub const FORMAT: u32 = 1;

    /// Returns the provisional document of a run in progress. It remains on disk if the harness is killed.
    #[must_use]
    pub fn provisional(run: &str) -> Self {
        Self {
            format: Self::FORMAT,
            verdict: Verdict::Unknown,
            provisional: true,
            failures: Vec::new(),
            checks: Vec::new(),
            counts: BTreeMap::new(),
            coverage: Coverage::default(),
            harness: HarnessFacts::default(),
            seconds: Seconds::default(),
            run: run.to_owned(),
        }
    }

    /// Returns the final document with these checks, and without figures.
    pub fn of(run: &str, checks: Vec<Check>) -> Self {
        let mut document = Self { provisional: false, checks, ..Self::provisional(run) };
        document.sum_up();
        document
    }

    /// Derives the verdict and the failures from the checks. Call this after changing a check.
    pub fn sum_up(&mut self) {
        self.checks.iter_mut().for_each(Check::complete_findings);
        self.verdict = self.checks.iter().map(Check::verdict).max().unwrap_or(Verdict::Unknown);
        self.failures = super::failures::failures_of(&self.checks);
    }

    pub fn doubts(&self) -> impl Iterator<Item = &Doubt> {
        self.checks.iter().flat_map(|check| &check.doubts)
    }

    /// Returns what the run has tested, and so can make up for in other runs.
    pub fn tested(&self) -> BTreeSet<Subject> {
        let untested = BTreeSet::from_iter(self.doubts().filter_map(Doubt::subject));
        if untested.contains(&Subject::Work) || !self.is_final() {
            return BTreeSet::new();
        }
        let mut tested = BTreeSet::from([Subject::Work]);
        for check in &self.checks {
            tested.extend(check.tested.iter().cloned());
            tested.insert(Subject::Check(check.name.clone()));
        }
        tested.retain(|subject| !untested.contains(subject));
        tested
    }

    /// Returns whether this verdict is never overwritten. That of a run that failed is not final.
    pub(super) fn is_final(&self) -> bool {
        !self.provisional && self.verdict != Verdict::Error
    }

    /// Returns the violations of all checks, in the order in which they should be shown.
    pub fn violations(&self) -> impl Iterator<Item = &Violation> {
        self.checks.iter().flat_map(|check| &check.violations)
    }

    /// Returns the outcome counts, summed over all functions.
    #[must_use]
    pub fn totals(&self) -> OutcomeCounts {
        let mut total = OutcomeCounts::default();
        for count in self.counts.values() {
            total.ok += count.ok;
            total.fail += count.fail;
            total.info += count.info;
        }
        total
    }
}

/// Returns the nodes that a text names.
pub(crate) fn named_nodes(text: &str) -> Vec<NodeId> {
    text.split(|c: char| !c.is_alphanumeric()).flat_map(str::parse::<NodeId>).collect()
}

/// A key that the search could not decide.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct UnknownKey {
    /// The key; `None` if the history has no keys.
    pub key: Option<String>,
    /// The reason why the search stopped.
    pub reason: String,
    /// How many states the search visited.
    pub explored: u64,
    /// How far the search got, in words.
    pub reached: String,
}

/// Something that no correct system could have done, with its counterexample.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Violation {
    /// The key; `None` if the history has no keys.
    pub key: Option<String>,
    /// Whether the counterexample is known to be minimal, apart from the operations of the last confirmed state.
    pub exact: bool,
    /// Whether the second search, which confirms a counterexample, reached its step limit first.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unconfirmed: bool,
    /// The operations of the counterexample, in the order of their invocations.
    pub operations: Vec<OperationRow>,
    /// A summary of earlier operations that are left out; `None` if the counterexample starts at the beginning of the
    /// history.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub earlier: Option<Earlier>,
    /// The longest legal order of the operations in the counterexample.
    pub steps: Vec<Step>,
    /// The operations that cannot come next after `steps`.
    pub blocked: Vec<Blocked>,
    /// The dependency cycle among the operations. Empty if the violation is not a cycle.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cycle: Vec<Dependency>,
    /// An explanation of the violation, in sentences.
    pub sentences: Vec<String>,
    /// Faults that were in effect during the operations of the counterexample.
    pub faults: Vec<Overlap>,
    /// The violation in the user's terms. Only the first violations of a check are explained.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub explanation: Option<Explanation>,
}

impl Violation {
    /// Returns the answer that makes the proof contradictory: the last blocked one, or else the last one.
    pub(crate) fn contradicting_row(&self) -> Option<&OperationRow> {
        let answered = self.operations.iter().filter(|row| row.outcome != OutcomeKind::Info);
        let is_blocked = |row: &OperationRow| {
            self.blocked.iter().any(|blocked| blocked.operation == row.operation)
        };
        answered.max_by_key(|row| (is_blocked(row), row.completed))
    }

    /// Classifies a violation of linearizability that has blocked operations. The reason does not depend on which
    /// operation observed the wrong state, because that is a matter of chance.
    pub(crate) fn order_reason(&self) -> Option<Reason> {
        let mut failed = self.operations.iter().filter(|row| row.outcome == OutcomeKind::Fail);
        let is_refused = failed.any(|row| row.error.as_deref() != Some(workloads::MISMATCH));
        self.blocked.first().map(|_| match (&self.operations[..], &self.earlier) {
            _ if is_refused => Reason::RefusedChange,
            ([_], None) => Reason::UnwrittenState,
            _ => Reason::ContradictedChange,
        })
    }
}

/// A violation as the terminal and the report present it. Long keys and values are shortened.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct Explanation {
    /// What went wrong, such as `n2 returned 41 for k7 after 69 had been acknowledged`.
    pub headline: String,
    /// The promise that the system broke.
    pub promise: String,
    /// The operation whose answer shows the violation, by the index of its invocation.
    pub culprit: Option<u64>,
    /// The operation that the culprit contradicts. It completed before the culprit was invoked.
    pub contradicted: Option<u64>,
    /// What is wrong with the culprit's answer, in a few words.
    pub objection: String,
    /// The proof, in sentences.
    pub reasons: Vec<String>,
    /// The roles of the nodes that answered, as far as they are known.
    pub roles: Vec<NodeRole>,
    /// Descriptions of the faults and deposed leaders at the time. They are not part of the proof.
    pub circumstances: Vec<String>,
}

/// The role of a node when it answered an operation, according to polls of its status.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct NodeRole {
    /// The index of the operation's invocation.
    pub operation: u64,
    /// The role and the term, such as `leader, term 3`.
    pub text: String,
    /// Whether the node was a deposed leader: it last reported itself as leader, but another node was since seen to
    /// lead a later term.
    pub is_deposed: bool,
}

/// A summary of the operations before a counterexample.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Earlier {
    /// The number of operations before the counterexample.
    pub operations: u64,
    /// The state in which the counterexample starts, such as `25000`.
    pub state: String,
}

/// An operation of a counterexample.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct OperationRow {
    /// The index of the operation's invocation in the history.
    pub operation: u64,
    /// The process, such as `c5`.
    pub process: String,
    /// The node that answered, or that was asked last.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "Option<String>"))]
    pub node: Option<NodeId>,
    /// The operation, such as `write 3`. In a transaction, `»` and `«` enclose a wrong read, and `…` stands for what
    /// the proof does not need.
    pub text: String,
    /// `ok`, `fail` or `info`.
    pub outcome: OutcomeKind,
    /// When the operation was invoked.
    #[cfg_attr(test, schemars(with = "u64"))]
    pub invoked: Nanos,
    /// When the operation completed; `None` if it never did.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "Option<u64>"))]
    pub completed: Option<Nanos>,
    /// The error code of a fail or info.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// The positions of the operation, if the history has only an order of events and no clock.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub place: Option<EventPositions>,
}

/// The positions of an operation in the sequence of all events, counted from 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct EventPositions {
    /// The position of the operation's invocation.
    pub start: u64,
    /// The position of the operation's completion; `None` if the outcome is unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub end: Option<u64>,
}

/// How an operation ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum OutcomeKind {
    /// The operation happened.
    Ok,
    /// The operation certainly did not happen.
    Fail,
    /// The operation may or may not have happened.
    Info,
}

/// A dependency edge between two operations of a counterexample.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Dependency {
    /// The earlier operation, by the index of its invocation.
    pub from: u64,
    /// The later operation.
    pub to: u64,
    /// The kind of the dependency, such as `rw x`.
    pub why: String,
}

/// A step of a legal order.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Step {
    /// The index of the operation's invocation.
    pub operation: u64,
    /// The operation.
    pub text: String,
    /// The state before the step.
    pub before: String,
    /// The state after the step.
    pub after: String,
}

/// An operation of a counterexample that cannot come next after the longest legal order.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Blocked {
    /// The index of the operation's invocation.
    pub operation: u64,
    /// The operation.
    pub text: String,
    /// Why the operation cannot come next.
    pub why: String,
}

/// A fault in effect during a violation.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Overlap {
    /// The fault's class.
    pub fault: String,
    /// The affected nodes: `n2`, or for a partition its sides, such as `n1 n3 | n2 n4 n5`.
    pub detail: String,
    /// When the fault took effect.
    #[cfg_attr(test, schemars(with = "u64"))]
    pub start: Nanos,
    /// When the fault was healed; `None` if it never was.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "Option<u64>"))]
    pub end: Option<Nanos>,
}

/// The outcomes of the operations of one function.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct OutcomeCounts {
    /// Operations that happened.
    pub ok: u64,
    /// Operations that certainly did not happen.
    pub fail: u64,
    /// Operations that may or may not have happened.
    pub info: u64,
}

impl OutcomeCounts {
    /// Returns the total number of operations.
    #[must_use]
    pub fn total(&self) -> u64 {
        self.ok + self.fail + self.info
    }
}

/// Facts that show how much a run tested.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Coverage {
    /// The results of each class of faults.
    pub faults: BTreeMap<String, FaultCoverage>,
    /// Ok operations that overlapped a fault.
    pub ok_during_faults: u64,
    /// Ok operations invoked after the last heal.
    pub ok_after_heal: u64,
    /// Observed changes of leader. The first leader does not count.
    pub leader_changes: u64,
    /// Ok reads that overlapped an observed change of leader.
    pub reads_across_leader_change: u64,
    /// How often nodes truncated their logs; `None` if the system does not report it. This is a lower bound, because a
    /// node that is killed cannot report its last truncations.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log_truncations: Option<u64>,
    /// How often nodes installed a snapshot from another node; `None` if the system does not report it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub snapshots_installed: Option<u64>,
    /// Elections that had a candidate but no known winner; `None` if the system does not report them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub elections_without_winner: Option<u64>,
    /// The counters of seeded bugs. No check reads them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub marks: BTreeMap<String, Mark>,
}

/// The results of one class of faults.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct FaultCoverage {
    /// How many faults were injected.
    pub injected: u64,
    /// How many of the injected faults had a proven effect.
    pub effective: u64,
    /// How many of the injected faults were healed.
    pub healed: u64,
    /// Ok operations that overlapped a fault with an effect.
    #[serde(default)]
    pub overlapped: u64,
    /// Why some of the injected faults had no effect.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ineffective: Vec<String>,
}

/// The counters of one seeded bug, summed over all nodes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Mark {
    /// How often the code of the bug ran.
    pub reached: u64,
    /// How often the bug changed the behaviour.
    pub triggered: u64,
}

/// The delays of the harness and the load of its machine.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct HarnessFacts {
    /// The 99th percentile of timer delays in milliseconds; the worst of all samples.
    pub stall_p99_ms: f64,
    /// The longest timer delay, in milliseconds.
    pub stall_max_ms: f64,
    /// The lowest CPU idle fraction in any sample, 0 to 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cpu_idle_least: Option<f64>,
    /// The highest CPU steal fraction in any sample, 0 to 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cpu_steal_most: Option<f64>,
    /// Whether the machine was ever so busy that a slow cluster proves nothing. This has nothing to do with the fault
    /// `starve`.
    pub starved: bool,
}

/// Durations in seconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Seconds {
    /// The time from the start to the last event of the history.
    pub run: f64,
    /// The length of the work phase.
    pub work: f64,
    /// The duration of the search.
    pub check: f64,
}

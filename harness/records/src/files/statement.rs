//! The lines of `assertions.jsonl`: what nodes and the user's programs have asserted, and how those programs ended.
//!
//! The file exists only if something was stated. Its first line is `{"assertions":1}`.

use history::{Nanos, NodeId};
use serde::{Deserialize, Serialize};
use std::fmt;

/// One line of the file.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Statement {
    /// When the harness learned of it.
    pub time: Nanos,
    /// The name of the node, the container or the program.
    pub source: String,
    /// The node that the source is, or in whose container it runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<NodeId>,
    #[serde(flatten)]
    pub what: Stated,
}

/// The content of a [`Statement`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "kebab-case")]
pub enum Stated {
    /// An assertion was declared or evaluated. Only the first few evaluations with each outcome are recorded.
    Assertion(Assertion),
    /// A program has ended.
    Program(ProgramRun),
    /// A period without faults was asked for.
    Quiet { seconds: f64 },
    /// Something could not be read or run, so a violation may have been missed.
    Gap { text: String },
}

/// One declaration or evaluation of an assertion.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Assertion {
    /// Identifies the assertion in all nodes and programs.
    pub id: String,
    pub message: String,
    pub kind: AssertionKind,
    /// The value of the condition, or `None` if the assertion was only declared.
    pub holds: Option<bool>,
    /// The place in the source code, such as `store.py:41`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub location: String,
    /// The details as JSON text, cut off if they are long.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub details: String,
}

impl Assertion {
    /// Returns whether this evaluation is a violation.
    pub fn is_broken(&self) -> bool {
        self.holds == Some(false) && self.kind.must_hold()
    }
}

/// What an assertion promises.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum AssertionKind {
    /// The condition holds every time, and is evaluated at least once.
    Always,
    /// The condition holds every time, and need not be evaluated.
    AlwaysOrUnreachable,
    /// The place is never reached. Reaching it counts as a false condition.
    Unreachable,
    /// The condition holds at least once.
    Sometimes,
    /// The place is reached at least once. Reaching it counts as a true condition.
    Reachable,
}

impl AssertionKind {
    /// Returns whether one false condition is a violation.
    pub fn must_hold(self) -> bool {
        matches!(self, Self::Always | Self::AlwaysOrUnreachable | Self::Unreachable)
    }

    /// Returns whether a run has tested too little unless the condition held at least once.
    pub fn must_be_seen(self) -> bool {
        matches!(self, Self::Always | Self::Sometimes | Self::Reachable)
    }

    /// Returns the name by which users know the assertion.
    pub fn name(self) -> &'static str {
        match self {
            Self::Always | Self::AlwaysOrUnreachable => "always",
            Self::Unreachable => "unreachable",
            Self::Sometimes => "sometimes",
            Self::Reachable => "reachable",
        }
    }
}

/// One execution of a program. It ended at the time of its [`Statement`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ProgramRun {
    pub role: ProgramRole,
    pub began: Nanos,
    #[serde(flatten)]
    pub ending: Ending,
}

/// When a program runs. The names are the prefixes of the files in a test template.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ProgramRole {
    /// Once, before the work.
    First,
    /// Again and again during the work, beside other such drivers.
    ParallelDriver,
    /// Again and again during the work, beside no other driver.
    SerialDriver,
    /// Once during the work, as its only driver.
    SingletonDriver,
    /// Again and again during the work, beside any driver.
    Anytime,
    /// After the last heal.
    Eventually,
    /// After the last heal, if every program has run to its end.
    Finally,
}

impl ProgramRole {
    /// Returns whether the program runs beside the faults.
    pub fn works(self) -> bool {
        !self.checks() && self != Self::First
    }

    /// Returns whether the program judges the system after the last heal.
    pub fn checks(self) -> bool {
        matches!(self, Self::Eventually | Self::Finally)
    }
}

/// How a program ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "ending", rename_all = "kebab-case")]
pub enum Ending {
    /// It exited with 0.
    Passed,
    /// It exited with another code. `why` has that code and the end of its output.
    Failed { why: String },
    /// It could not be executed, or a signal ended it that did not come from the harness.
    Broken { why: String },
    /// The harness ended it, because its time was over.
    Stopped,
}

impl fmt::Display for Ending {
    /// Continues a sentence that starts with the program's name.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Passed => f.write_str("passed"),
            Self::Failed { why } | Self::Broken { why } => f.write_str(why),
            Self::Stopped => f.write_str("did not end in time"),
        }
    }
}

//! The checks that decide the verdict of a run or a foreign history.
//!
//! Every check is a function from the `evidence` of a run to a result, and `checks` lists them.
//! `harness run` and `harness check` call the same functions on the same files, so a run can be judged again at any
//! time. A run is valid if no check has a finding or a doubt. No check reads a clock or the counters of seeded bugs.
//!
//! | module | question |
//! |---|---|
//! | `document` | what is in `verdict.json`; read it first |
//! | `failures` | which distinct things went wrong |
//! | `evidence` | what is known about a run |
//! | `explanation` | how is a violation told to a reader |
//! | `causes` | why did a run prove less than it should have |
//! | `checks` | did the system keep its promises, and could it have failed |
//! | `annotations` | what else helps the reader of a finished verdict |
//! | [`judging`] | how are the files loaded, and the checks called |
//! | `trials` | what does a run say about the failure of another |
//!
//! Each uses only those above it.

#![allow(missing_docs, reason = "much is public only for the other crates of the program")]
#![cfg_attr(test, allow(clippy::disallowed_methods, reason = "tests own their folders"))]

mod annotations;
mod causes;
pub mod checks;
mod document;
pub mod evidence;
pub mod explanation;
pub mod failures;
pub mod judging;
pub mod migrate;
#[cfg(any(test, feature = "samples"))]
pub mod samples;
pub mod trials;

pub use checks::coverage;
pub use checks::limits::can_fail_from_missing_file;
pub use checks::planted::planted;
pub use checks::raft::RaftRules;
pub(crate) use checks::revisions::name_lease_bug;
pub use checks::revisions::revisions;
pub use document::{
    Blocked, Check, CheckName, ClassCounts, Coverage, Dependency, Doubt, Durability, Earlier,
    EventPositions, Exchange, Exhibit, Explanation, FaultCoverage, HarnessFacts, LevelResult, Mark,
    NodeRole, OperationRow, OutcomeCounts, OutcomeKind, Overlap, Reason, Remark, Seconds, Step,
    Subject, Turn, UnknownKey, VerdictDocument, Violation,
};
pub(crate) use document::{RaftRule, named_nodes, short_hash};
pub use evidence::facts::is_handover;
pub use evidence::injection::{self, detail};
pub use records::values::verdict::Verdict;

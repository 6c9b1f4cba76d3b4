//! The checks that decide the verdict of a run or a foreign history.
//!
//! Every check is a function from the `evidence` of a run to a result, and `checks` lists them.
//! `harness run` and `harness check` call the same functions on the same files, so a run can be judged again at any
//! time. The worst verdict wins. No check reads a clock or the counters of seeded bugs.
//!
//! Read `document` first, which is `verdict.json`. [`judging`] loads the files and calls the checks; it is the only
//! part that does I/O.

mod annotations;
mod causes;
mod checks;
pub(crate) mod clients;
#[doc(hidden)]
pub mod coverage;
pub(crate) mod crashes;
pub(crate) mod damage;
mod document;
pub(crate) mod evidence;
#[doc(hidden)]
pub mod explanation;
pub(crate) mod facts;
#[doc(hidden)]
pub mod injection;
pub mod judging;
mod planted;
pub(crate) mod power;
mod promises;
pub(crate) mod protocol;
pub(crate) mod recovery;
pub(crate) mod replicas;
pub(crate) mod revisions;
mod spread;
pub(crate) mod workload;

#[cfg(test)]
mod tests;

// These take the released `Facts` and `Injection`. The crate uses their successors in `facts`.
pub use crate::released::checks::*;
#[doc(hidden)]
pub use causes::limits::can_fail_from_missing_file;
pub use document::{
    Blocked, Check, Coverage, Dependency, Earlier, EventPositions, Explanation, FaultCoverage,
    HarnessFacts, Mark, NodeRole, OperationRow, OutcomeCounts, OutcomeKind, Overlap, Seconds, Step,
    UnknownKey, VerdictDocument, Violation,
};
#[doc(hidden)]
pub use document::{CheckName, Reason};
#[doc(hidden)]
pub use facts::is_handover;
pub use injection::detail;
pub use planted::planted;
pub use records::values::verdict::Verdict;
#[doc(hidden)]
pub use replicas::shards::ShardComparison;
pub use revisions::{name_lease_bug, revisions};

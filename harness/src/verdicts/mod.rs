//! The checks that decide the verdict of a run or a foreign history.
//!
//! Every check is a pure function of recorded facts, and `list_checks` in [`judging`] says which checks a run has.
//! `harness run` and `harness check` call the same functions on the same files, so a run can be judged again at any
//! time. The worst verdict wins. No check reads a clock or the counters of seeded bugs.
//!
//! Read `document` first, which is `verdict.json`. [`judging`] loads the files and calls the checks; it is the only
//! part that does I/O.

mod causes;
mod clients;
mod coverage;
mod crashes;
mod document;
pub(crate) mod explanation;
mod facts;
mod injection;
pub mod judging;
mod planted;
mod power;
mod promises;
mod protocol;
mod recovery;
mod replicas;
mod revisions;
mod spread;
mod workload;

#[cfg(test)]
mod tests;

pub use crate::values::verdict::Verdict;
pub(crate) use causes::redirect::is_redirect;
pub use clients::clients;
pub use coverage::coverage;
pub use crashes::crashes;
pub use document::{
    Blocked, Check, Coverage, Dependency, Earlier, EventPositions, Explanation, FaultCoverage,
    HarnessFacts, Mark, NodeRole, OperationRow, OutcomeCounts, OutcomeKind, Overlap, Seconds, Step,
    UnknownKey, VerdictDocument, Violation,
};
pub(crate) use document::{CheckName, Reason};
pub(crate) use facts::is_handover;
pub use facts::{Facts, Injection};
pub use injection::{detail, injections};
pub use planted::planted;
pub use power::{power, unsuccessful};
pub use protocol::protocol;
pub use recovery::recovery;
pub use replicas::replicas;
pub(crate) use replicas::shards::ShardComparison;
pub use revisions::{name_known_bug, name_lease_bug, revisions};
pub use workload::{isolation, workload};

//! Released names that have a successor. Nothing else in the crate uses them.

use crate::analysis::observations::why_nothing_observed_with;
use crate::{CasCounts, FunctionCounts, Properties, WorkloadCoverage, by_name, workload_coverage};

#[deprecated(note = "renamed to `IsolationResult`")]
pub use crate::isolation::IsolationResult as IsolationJudgement;
#[deprecated(note = "renamed to `LevelVerdict`")]
pub use crate::isolation::LevelVerdict as LevelFinding;

/// The former name of [`FunctionCounts`].
#[deprecated(note = "renamed to `FunctionCounts`")]
pub type Tally = FunctionCounts;

/// The former name of [`WorkloadCoverage`].
#[deprecated(note = "renamed to `WorkloadCoverage`")]
pub type Power = WorkloadCoverage;

/// The former name of [`CasCounts`].
#[deprecated(note = "renamed to `CasCounts`")]
pub type CasPower = CasCounts;

/// The former name of [`workload_coverage`].
#[deprecated(note = "renamed to `workload_coverage`")]
#[must_use]
pub fn power(history: &history::History, functions: &[&str]) -> WorkloadCoverage {
    workload_coverage(history, functions)
}

/// Like [`why_nothing_observed_with`], for the built-in workload that the header names.
#[deprecated(note = "use `why_nothing_observed_with`, which works for any workload")]
#[must_use]
pub fn why_nothing_observed(history: &history::History) -> Option<String> {
    let workload = by_name(&history.header.workload);
    why_nothing_observed_with(
        &workload.map_or(Properties::DEFAULT, |workload| workload.properties()),
        history,
    )
}

//! `causes.json`: the faults that `harness shrink` has measured each failure of a run to need.

use crate::record::read_json;
use crate::{ResultsError, RunFolder, write_json};
use serde::{Deserialize, Serialize};
use std::fmt;

const FORMAT: u32 = 1;

/// What a confirmed schedule has shown about one failure.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MeasuredCause {
    /// The id of the failure.
    pub id: String,
    /// The classes of faults in the schedule. Empty if the failure occurs without faults.
    pub classes: Vec<String>,
    /// Those of the `classes` without which the schedule stopped failing. Nothing is known about the others.
    pub needs: Vec<String>,
    /// What the faults do beyond what their classes suggest, such as `the pause also changes the load`. The failure
    /// may need that too.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub side_effects: Vec<String>,
    /// How many of the `runs` of the schedule had the failure.
    pub failures: usize,
    pub runs: usize,
    /// How many runs lacked one of the `needs`, and did not have the failure.
    pub control_runs: usize,
    /// The name of one of the failed runs, in [`RunFolder::shrink_trials`].
    pub example: String,
}

/// Formats a phrase such as `needs kill: failed in 10 of 10 runs with kill, and in 0 of 3 without kill`.
impl fmt::Display for MeasuredCause {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let rate = format!("failed in {} of {} runs", self.failures, self.runs);
        if self.classes.is_empty() {
            return write!(formatter, "needs no fault: {rate} without faults");
        }
        let rate = format!("{rate} with {}", self.classes.join(" and "));
        if self.needs.is_empty() {
            write!(formatter, "{rate}, but no class was shown to be needed")?;
        } else {
            let needs = self.needs.join(" and ");
            let removed = self.needs.join(" or without ");
            let controls = self.control_runs;
            write!(formatter, "needs {needs}: {rate}, and in 0 of {controls} without {removed}")?;
        }
        self.side_effects.iter().try_for_each(|effect| write!(formatter, "; {effect}"))
    }
}

#[derive(Serialize, Deserialize)]
struct CausesFile {
    causes: u32,
    failures: Vec<MeasuredCause>,
}

/// Returns the causes of a run's failures. An absent or unreadable file means that nothing was measured.
pub fn read(folder: &RunFolder) -> Vec<MeasuredCause> {
    let file = read_json::<CausesFile>(&folder.causes(), "causes", FORMAT);
    file.map(|file| file.failures).present().unwrap_or_default()
}

/// Returns the cause of the failure with this id.
pub fn find(folder: &RunFolder, id: &str) -> Option<MeasuredCause> {
    read(folder).into_iter().find(|cause| cause.id == id)
}

/// Adds a cause, in place of an earlier one of the same failure.
pub fn record(folder: &RunFolder, cause: MeasuredCause) -> Result<(), ResultsError> {
    let mut failures = read(folder);
    failures.retain(|earlier| earlier.id != cause.id);
    failures.push(cause);
    write_json(&folder.causes(), &CausesFile { causes: FORMAT, failures })
}

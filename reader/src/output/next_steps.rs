//! The commands with which every format ends a failed run.

use crate::verdicts::explanation::Origin;
use crate::verdicts::{Check, CheckName, Verdict};
use records::values::text::shell_path;

/// Returns each command after its label. Empty unless a check is invalid.
pub(super) fn commands(checks: &[Check], run: &str) -> Vec<(&'static str, String)> {
    let failed = Vec::from_iter(checks.iter().filter(|check| check.verdict == Verdict::Invalid));
    if failed.is_empty() {
        return Vec::new();
    }
    let run = shell_path(run);
    let retest = ("Retest", format!("harness retest {run}"));
    // A crash state is tried beside the run, so neither the logs nor the schedule show it.
    if failed.iter().all(|check| check.is(CheckName::States)) {
        return vec![("Replay", format!("harness run --replay {run}")), retest];
    }
    // Only a failure with a known time has a line about its faults.
    let has_time = Origin::lines(checks).iter().any(|(name, _)| *name == "Fault");
    let around = if has_time { " --around violation" } else { "" };
    vec![
        ("Logs", format!("harness logs {run}{around}")),
        ("Shrink", format!("harness shrink {run}")),
        retest,
    ]
}

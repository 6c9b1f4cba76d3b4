//! The commands with which every format ends a failed run.

use records::values::text::shell_path;
use verdict::explanation::Origin;
use verdict::failures::gravest_position;
use verdict::{Check, CheckName};

/// Returns each command after its label. Empty if the run has no failure.
pub(super) fn commands(checks: &[Check], run: &str) -> Vec<(&'static str, String)> {
    let Some(gravest) = gravest_position(checks) else { return Vec::new() };
    let run = shell_path(run);
    let retest = ("Retest", format!("harness retest {run}"));
    // A crash state is tried beside the run, so neither the logs nor the schedule show it.
    if checks[gravest].is(CheckName::States) {
        return vec![("Replay", format!("harness run --replay {run}")), retest];
    }
    // Only a failure with a known time has a line about its faults.
    let has_time = !Origin::fault_lines(checks).is_empty();
    let around = if has_time { " --around violation" } else { "" };
    vec![
        ("Logs", format!("harness logs {run}{around}")),
        ("Shrink", format!("harness shrink {run}")),
        retest,
    ]
}

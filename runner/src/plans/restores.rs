//! The workloads that the fault `restore` can be combined with.

use faults::Fault;
use records::plan::workload::why_not_compared;

/// Checks that the states which `fault` restores, if any, can be compared with a history of this workload.
pub(super) fn check_workload(fault: &dyn Fault, workload: &str) -> Result<(), String> {
    match why_not_compared(workload) {
        Some(why) if fault.needs_backups() => Err(why),
        _ => Ok(()),
    }
}

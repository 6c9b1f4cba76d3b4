//! The workloads that the fault `restore` can be combined with.

use crate::systems::RESTORE_WORKLOADS;
use faults::Fault;

/// Checks that the states which `fault` restores, if any, can be compared with a history of this workload.
pub(super) fn check_workload(fault: &dyn Fault, workload: &str) -> Result<(), String> {
    why_not_compared(workload).filter(|_| fault.needs_backups()).map_or(Ok(()), Err)
}

/// Returns why restored states cannot be compared with a history of this workload, or `None` if they can.
pub(crate) fn why_not_compared(workload: &str) -> Option<String> {
    (!RESTORE_WORKLOADS.contains(&workload)).then(|| {
        let known = RESTORE_WORKLOADS.join("`, `");
        format!("backups are compared only with the workloads `{known}`, not with `{workload}`")
    })
}

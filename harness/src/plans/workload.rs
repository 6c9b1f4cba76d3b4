//! Chooses the workload of a run, its operations, and the consistency model to check.

use super::programs::NoOperations;
use crate::systems::{PROGRAMS, System};
use crate::values::exit::Failure;
use workloads::Workload;

/// Returns the consistency model to check: the one on the command line, or else the one that the system promises.
/// `None` means the workload's default.
pub(super) fn find_consistency(
    typed: Option<&str>,
    system: &dyn System,
    workload: &dyn Workload,
    nodes: u16,
) -> Option<String> {
    typed.or_else(|| system.consistency(workload, nodes)).map(str::to_owned)
}

/// Returns the built-in workload of this name, or the one that stands for the user's programs.
pub(super) fn by_name(name: &str) -> Option<&'static dyn Workload> {
    if name == PROGRAMS { Some(&NoOperations) } else { workloads::by_name(name) }
}

/// Finds a workload that can be run with this system.
pub(super) fn find_workload(
    name: &str,
    system: &dyn System,
) -> Result<&'static dyn Workload, Failure> {
    let runs = |workload: &&&dyn Workload| workload.runs();
    let known: Vec<&str> =
        workloads::all().iter().filter(runs).map(|workload| workload.name()).collect();
    match by_name(name) {
        Some(workload) if name == PROGRAMS => Ok(workload),
        None => Err(Failure::unknown_name("workload", name, "--workload", &known)),
        Some(workload) if !workload.runs() => Err(Failure::usage(format!(
            "histories of workload `{}` can be judged, but the workload cannot be run; choose one of: {}",
            workload.name(),
            known.join(", ")
        ))),
        Some(workload) if system.profile().clients.supports(workload) => Ok(workload),
        Some(_) => {
            let supported =
                workloads::all().iter().filter(|one| system.profile().clients.supports(**one));
            let mut supported: Vec<&str> = supported.map(|one| one.name()).collect();
            supported.extend(supported.is_empty().then_some(PROGRAMS));
            Err(Failure::usage(format!(
                "system `{}` does not support workload `{name}`; it supports: {}",
                system.name(),
                supported.join(", ")
            )))
        }
    }
}

/// Returns the operations of the workload that the system supports. The list is empty if the system supports all of
/// them.
pub(super) fn find_operations(workload: &dyn Workload, system: &dyn System) -> Vec<String> {
    let Some(there) = &system.profile().clients.operations else { return Vec::new() };
    let (here, lacked): (Vec<&str>, Vec<&str>) =
        workload.functions().iter().partition(|f| there.contains(f));
    if lacked.is_empty() { Vec::new() } else { here.into_iter().map(str::to_owned).collect() }
}

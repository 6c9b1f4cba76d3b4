//! Raises the limit on open files, for the harness and for the nodes, which inherit it.
//!
//! Most shells have a soft limit of 1,024, and a far higher hard limit. A node needs a descriptor for each client, so
//! it would run out for the same reason as the harness. But the soft limit is not raised all the way: some programs
//! close or allocate something for every possible descriptor, and the hard limit may be a billion.

use nix::sys::resource::{Resource, getrlimit, setrlimit};
use records::plan::PlanRecord;
use records::values::exit::Failure;

/// Enough for the largest run.
const WANTED_LIMIT: u64 = 65_536;

/// What the harness needs for its own files and threads.
const OWN_FILES: u64 = 64;
/// What it needs for the ports, the log, the namespaces and the processes of a node.
const FILES_PER_NODE: u64 = 16;
/// A proxy holds both ends of two connections from one node to another.
const FILES_PER_LINK: u64 = 4;
/// The harness holds a client's end of a connection, and both ends at its proxy.
const FILES_PER_CLIENT: u64 = 5;
/// During a fault, a client may leave a connection to each node behind. In a large cluster, it does not reach them all.
const MAX_FILES_PER_CLIENT: u64 = 16;

/// Raises the soft limit of this process as far as is wanted and allowed. Returns the limit, if it is known.
pub(super) fn raise_limit() -> Option<u64> {
    let (soft, hard) = getrlimit(Resource::RLIMIT_NOFILE).ok()?;
    let wanted = WANTED_LIMIT.min(hard);
    let is_raised = soft < wanted && setrlimit(Resource::RLIMIT_NOFILE, wanted, hard).is_ok();
    Some(if is_raised { wanted } else { soft })
}

/// Raises the limit for a run.
///
/// # Errors
/// The run does not fit. Its connections would break without any fault.
pub fn provide_for(plan: &PlanRecord) -> Result<(), Failure> {
    let clients = plan.clients.total() as u64;
    let needed = needed_files(plan.nodes.into(), clients, !plan.faults.is_empty());
    match raise_limit() {
        Some(limit) if limit < needed => Err(Failure::usage(format!(
            "this run needs about {needed} open files, and the hard limit is {limit}"
        ))
        .hint("use fewer `--clients` or `--nodes`")
        .hint(format!(
            "or raise the limit: `ulimit -n {needed}` as root, or `--ulimit nofile={needed}` for Docker"
        ))),
        _ => Ok(()),
    }
}

/// Estimates how many descriptors the harness has open at once.
fn needed_files(nodes: u64, clients: u64, has_faults: bool) -> u64 {
    let links = nodes * nodes.saturating_sub(1);
    let left_behind = if has_faults { nodes } else { 0 };
    let per_client = MAX_FILES_PER_CLIENT.min(FILES_PER_CLIENT + left_behind);
    OWN_FILES + nodes * FILES_PER_NODE + links * FILES_PER_LINK + clients * per_client
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_estimate_is_above_what_runs_have_used_but_not_by_far() {
        // The last number is the most that a run of the reference cluster had open.
        for (nodes, clients, has_faults, used) in
            [(3, 100, false, 469), (7, 7, false, 269), (7, 100, true, 917), (9, 200, true, 2893)]
        {
            let needed = needed_files(nodes, clients, has_faults);
            assert!((used..2 * used).contains(&needed), "{needed} for {used}");
        }
        assert!(needed_files(25, 1000, true) <= WANTED_LIMIT, "the largest run fits");
    }
}

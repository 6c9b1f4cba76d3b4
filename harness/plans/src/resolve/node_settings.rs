//! Decides the number of nodes, their timers and their other settings.

use super::super::classes::is_drawn;
use super::super::machines::Machines;
use super::super::request::USUAL_RATE;
use super::super::schedule::rounds;
use super::super::{Request, choice};
use super::USUAL_NODES;
use faults::Budget;
use records::values::exit::Failure;
use records::values::seed::Seed;
use std::time::Duration;
use systems::{SeededBug, Setting, System, Timing};
use workloads::Workload;

/// The minimum heartbeat interval and election timeout. Scheduling delays would dominate shorter ones.
const SHORTEST_TIMING: Duration = Duration::from_millis(5);

/// Returns the heartbeat interval and the election timeout: those of the request, or else the system's defaults.
pub(super) fn find_timing(
    request: &Request,
    system: &dyn System,
    machines: &Machines,
) -> Result<Timing, Failure> {
    let nodes = &system.profile().nodes;
    let scales_with_host_distance = nodes.takes_settings && request.election.is_none();
    let default =
        if scales_with_host_distance { machines.timing(nodes.timing) } else { nodes.timing };
    if !nodes.takes_settings {
        refuse_node_settings(request, system)?;
    }
    let heartbeat = request.heartbeat.unwrap_or(default.heartbeat);
    let election = request.election.unwrap_or(default.election);
    check_intervals(heartbeat, election)?;
    let timing = Timing { heartbeat, election };
    system.check(Setting::Timing(timing))?;
    Ok(timing)
}

/// Fails if the request has a flag that configures the nodes. This is for a system that takes no settings.
fn refuse_node_settings(request: &Request, system: &dyn System) -> Result<(), Failure> {
    let given = [
        ("--heartbeat", request.heartbeat.is_some()),
        ("--election", request.election.is_some()),
        ("--snapshot-every", request.snapshot_every.is_some()),
    ];
    if let Some((flag, _)) = given.iter().find(|(_, is_given)| *is_given) {
        let message = format!("`{flag}`: system `{}` does not take it", system.name());
        return Err(Failure::usage(message).hint("set it in the command that starts its nodes"));
    }
    Ok(())
}

/// Checks that both intervals are in range, and that the election timeout spans at least two heartbeats.
fn check_intervals(heartbeat: Duration, election: Duration) -> Result<(), Failure> {
    for (flag, given) in [("--heartbeat", heartbeat), ("--election", election)] {
        if !(SHORTEST_TIMING..=Duration::from_secs(60)).contains(&given) {
            let given = records::values::duration::text(given);
            return Err(Failure::usage(format!("`{flag} {given}` is out of range: 5ms to 1m")));
        }
    }
    if election < heartbeat * 2 {
        let [heartbeat, election] = [heartbeat, election].map(records::values::duration::text);
        return Err(Failure::usage(format!(
            "`--election {election}` with heartbeats of {heartbeat}: one late heartbeat would depose a leader"
        ))
        .hint("give it at least twice the time between heartbeats"));
    }
    Ok(())
}

/// Returns whether the nodes use pre-vote, which is the default. `None` if the system has no such
/// option.
pub(super) fn find_pre_vote(
    request: &Request,
    system: &dyn System,
) -> Result<Option<bool>, Failure> {
    match (request.pre_vote, system.profile().nodes.has_pre_vote) {
        (Some(_), false) => {
            let message =
                format!("`--pre-vote`: system `{}` does not support this option", system.name());
            Err(Failure::usage(message))
        }
        (given, true) => Ok(Some(given.unwrap_or(true))),
        (None, false) => Ok(None),
    }
}

/// Looks up a seeded bug, and checks that the workload can show it.
pub(super) fn find_bug(
    name: &str,
    system: &dyn System,
    workload: &dyn Workload,
) -> Result<SeededBug, Failure> {
    let bugs = &system.profile().bugs;
    let known: Vec<&str> = bugs.iter().map(|bug| bug.name).collect();
    let found = bugs.iter().find(|bug| bug.name == name).copied();
    let bug = found.ok_or_else(|| Failure::unknown_name("bug", name, "--bug", &known))?;
    // A bug that lists no workloads is accepted with any.
    match bug.workloads.first() {
        Some(best) if !bug.workloads.contains(&workload.name()) => {
            let message = format!("workload `{}` cannot show the bug `{name}`", workload.name());
            Err(Failure::usage(message).hint(format!("use `--workload {best}`")))
        }
        _ => Ok(bug),
    }
}

/// Returns the fault budget of a run. Lease reads are only correct up to the declared clock drift, so with
/// leases the budget's drift is capped at that value.
pub(super) fn within_leases(budget: Budget, lease_drift_ppm: Option<u32>) -> Budget {
    let drift_ppm = lease_drift_ppm.map_or(budget.drift_ppm, |ppm| ppm.min(budget.drift_ppm));
    Budget { drift_ppm, ..budget }
}

/// Returns the number of nodes: `--nodes` or the system's default. For `all` and `swarm`, the seed may choose it.
pub(super) fn find_nodes(request: &Request, system: &dyn System, seed: Seed) -> u16 {
    if let Some(nodes) = request.nodes.or(system.profile().nodes.default_count) {
        return nodes;
    }
    if !is_drawn(request) {
        return USUAL_NODES;
    }
    let is_possible = |nodes: u16| {
        // A system file may state a fixed number of failures, which assumes a cluster large enough to survive them.
        let down = system.fault_budget(nodes).down;
        let most = Budget::majority(usize::from(nodes)).down;
        system.check(Setting::Nodes(nodes)).is_ok()
            && (1..=most).contains(&down)
            && request.slow_node.is_none_or(|slow| slow.0 <= nodes)
    };
    let sizes = rounds::sizes(request, system);
    choice::nodes(sizes, seed, is_possible).unwrap_or(USUAL_NODES)
}

pub(super) fn find_lease_drift(
    request: &Request,
    system: &dyn System,
) -> Result<Option<u32>, Failure> {
    if request.lease_drift.is_some() && !system.profile().clients.has_leases {
        let message = format!("`--lease-drift`: system `{}` has no leases", system.name());
        return Err(Failure::usage(message));
    }
    Ok(request.lease_drift)
}

/// Returns after how many operations, and how many unknown outcomes, a new key replaces an old one.
pub(super) fn find_retirement(request: &Request, workload: &dyn Workload) -> (u64, u64) {
    request.key_bound.retirement(workload, request.keys)
}

/// Returns the snapshot interval: `--snapshot-every`, or the system's default. For `all` and `swarm`, the seed may
/// choose fewer snapshots.
pub(super) fn find_snapshot_every(
    request: &Request,
    system: &dyn System,
    seed: Seed,
) -> Option<u64> {
    let usual = (system.profile().nodes.snapshot_every)(request.rate.unwrap_or(USUAL_RATE));
    let drawn = usual.map(|usual| match is_drawn(request) {
        true => choice::snapshot_every(seed, usual),
        false => usual,
    });
    request.snapshot_every.or(drawn)
}

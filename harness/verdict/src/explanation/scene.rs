//! Finds when and where a run failed, so that logs and messages can be narrowed to that.

use super::circumstances::leaders_between;
use super::divergence::last_agreement;
use crate::evidence::facts::Injection;
use crate::failures::{Finding, failures_of};
use crate::{Check, CheckName, Reason, VerdictDocument};
use history::{Nanos, NodeId};
use records::{Observation, Observed};
use std::collections::BTreeSet;

/// The length of a scene that neither a fault nor an operation begins.
const DEFAULT_NANOS: u64 = 2_000_000_000;

/// The time and the nodes of a failure.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Scene {
    /// The `opening`, or the proof's first operation if that is earlier.
    pub from: Nanos,
    /// The start of the failure's window, or that of its likeliest fault if that is earlier.
    pub opening: Nanos,
    /// When the failure showed: the wrong answer, the crash, the assertion or the comparison of replicas.
    pub to: Nanos,
    /// For a stall, which begins at `to`, the end of the time that the system had to recover. Otherwise `to`.
    pub until: Nanos,
    /// For diverged replicas, the last index at which all nodes were seen to agree, after its time.
    pub agreement: Option<(Nanos, u64)>,
    /// The node at which the failure showed, then the other nodes of the proof, the leaders and the targets of faults.
    /// Empty if unknown.
    pub nodes: Vec<NodeId>,
    /// The key of the violation.
    pub key: Option<String>,
}

/// Returns the start of the failure's window or of its likeliest fault, whichever is earlier. The verdict of an earlier
/// release has neither, so the last fault before `to` stands in.
fn opening(failure: &Finding, to: Nanos, injections: &[Injection]) -> Option<Nanos> {
    let likeliest = failure.suspects.first();
    let candidates = injections.iter().filter(|fault| likeliest.is_none_or(|id| *id == fault.id));
    // A fault may have consequences before it is in full effect, as the slow syncs before a power loss do.
    let starts = candidates.map(|fault| if fault.start <= to { fault.start } else { fault.began });
    let fault_start = starts.filter(|start| *start <= to).max();
    fault_start.into_iter().chain(failure.seen_right).min()
}

/// Returns the scene of the failure that the headline names. `None` if nothing failed, or if its time is unknown.
///
/// The scene includes the leaders and the targets of faults during the failure. If the check has a time limit, `until` lies that long after `to`.
pub fn scene(
    document: &VerdictDocument,
    injections: &[Injection],
    observations: &[Observation],
) -> Option<Scene> {
    let check = document.gravest_check()?;
    let Scene { from, to, mut nodes, key, .. } =
        of_operations(check).or_else(|| of_moment(check, observations))?;
    let failure = failures_of(&document.checks).into_iter().next()?;

    // The proof of a loss goes on to the final reads, long after the first sign.
    let is_proved_later =
        check.violations.first().is_some_and(|proof| !proof.operations.is_empty());
    let to = match failure.time {
        Some(first_sign) if is_proved_later && from <= first_sign => first_sign.min(to),
        _ => to,
    };

    // A divergence may have begun at any time since the nodes last agreed.
    let is_divergence = check.reason() == Some(Reason::DifferentStates);
    let agreement = if is_divergence { last_agreement(observations) } else { None };
    let opening = opening(&failure, to, injections);
    let mut from = match agreement {
        Some((agreed, _)) => agreed,
        None if is_divergence => Nanos(0),
        None => from,
    };
    from = from.min(opening.unwrap_or(to));
    if from == to {
        from = Nanos(to.0.saturating_sub(DEFAULT_NANOS));
    }
    let opening = opening.unwrap_or(from);

    add_involved_nodes(&mut nodes, from, to, injections, observations);
    let limit = check.details.limit_seconds;
    let limit_nanos = (limit.unwrap_or(0.0) * 1e9) as u64;
    let until = Nanos(to.0.saturating_add(limit_nanos));
    Some(Scene { from, opening, to, until, agreement, nodes, key })
}

/// Appends the leaders and the targets of faults between two times, and keeps only the first mention of each node.
fn add_involved_nodes(
    nodes: &mut Vec<NodeId>,
    from: Nanos,
    to: Nanos,
    injections: &[Injection],
    observations: &[Observation],
) {
    nodes.extend(leaders_between(from, to, observations));
    nodes.extend(
        injections.iter().filter(|fault| fault.overlaps(from, to)).flat_map(Injection::targets),
    );
    let mut seen = BTreeSet::new();
    nodes.retain(|node| seen.insert(*node));
}

/// Returns the scene of the first counterexample. It ends with the wrong answer, or else with the last one.
fn of_operations(check: &Check) -> Option<Scene> {
    let violation = check.violations.first()?;
    // A row with a `place` is from a history without a clock, so its times mean nothing.
    let rows = violation.operations.iter().filter(|row| row.place.is_none());
    let culprit = violation.explanation.as_ref().and_then(|explanation| explanation.culprit);
    let last = rows.clone().max_by_key(|row| (Some(row.operation) == culprit, row.completed))?;
    Some(Scene {
        from: rows.clone().map(|row| row.invoked).min()?,
        to: last.completed.unwrap_or(last.invoked),
        nodes: last.node.into_iter().chain(rows.filter_map(|row| row.node)).collect(),
        key: violation.key.clone(),
        ..Scene::default()
    })
}

/// Returns the moment of a failure that has no operations, with its nodes.
fn of_moment(check: &Check, observations: &[Observation]) -> Option<Scene> {
    let time = check.moment(0).or_else(|| first_observed(check, observations))?;
    Some(Scene { from: time, to: time, nodes: check.failed_nodes(), ..Scene::default() })
}

/// Returns the time of the first observation that shows the failure of a check.
pub(crate) fn first_observed(check: &Check, observations: &[Observation]) -> Option<Nanos> {
    let shows_failure = |observation: &&Observation| match &observation.what {
        Observed::Unsafe { .. } | Observed::Replica { .. } => check.is(CheckName::Replicas),
        Observed::Finding { .. } => check.is(CheckName::Clients),
        _ => observation.crash().is_some() && check.is(CheckName::Crashes),
    };
    observations.iter().find(shows_failure).map(|observation| observation.time)
}

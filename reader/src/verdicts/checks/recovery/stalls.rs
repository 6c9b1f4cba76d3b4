//! Tells the stalls of a calm period apart by what no longer worked.

use crate::verdicts::Reason;
use crate::verdicts::evidence::facts::{Facts, completed};
use crate::verdicts::failures::DistinctFailure;
use history::{Nanos, Outcome};
use records::recovery::{Access, Delay, Duty, Service, time_between};
use records::{Observation, Observed};

/// What clients could not do. An earlier variant includes the later ones.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Outage<'a> {
    Everything,
    Writes,
    Reads,
    SomeNodes,
    Function(&'a str),
}

/// Returns the failure that delays with one reason show. `reads` are the functions that only read.
pub(super) fn failure(
    facts: &Facts<'_>,
    reason: Reason,
    delays: &[Delay],
    reads: &[&str],
) -> DistinctFailure {
    let mut failure = DistinctFailure::of_reason(reason);
    failure.time = delays.iter().map(|delay| delay.wait.from).min();
    let (detail, title) = match delays.iter().filter_map(|delay| outage(facts, delay, reads)).min()
    {
        None | Some(Outage::Everything) => return failure,
        Some(Outage::Writes) => ("writes", "writes stopped working, but reads did not".to_owned()),
        Some(Outage::Reads) => ("reads", "reads stopped working, but writes did not".to_owned()),
        Some(Outage::SomeNodes) => {
            ("node", "a node stopped serving, but others did not".to_owned())
        }
        Some(Outage::Function(name)) => (name, format!("`{name}` stopped working")),
    };
    failure.signature.detail = detail.to_owned();
    DistinctFailure { title, ..failure }
}

/// Classifies a delay by what succeeded in its second half, when the stall was complete.
///
/// The other delays cannot tell: a run may end when the first of them reaches the limit.
fn outage<'a>(facts: &Facts<'_>, delay: &'a Delay, reads: &[&str]) -> Option<Outage<'a>> {
    let late_access = match &delay.duty {
        Duty::Serve(Service::Through(_, access) | Service::Anywhere(access)) => Some(*access),
        Duty::Serve(Service::Change | Service::ConditionalChange) => None,
        Duty::Function { function, .. } => return Some(Outage::Function(&function.name)),
        _ => return None,
    };
    // The last tenth is left out, because the nodes of a cluster that recovers do not all return at once.
    let length = delay.wait.to.0.saturating_sub(delay.wait.from.0);
    let window = Nanos(delay.wait.to.0 - length / 2)..Nanos(delay.wait.to.0 - length / 10);
    let mut has_read = false;
    let mut has_written = false;
    for operation in &facts.history.operations {
        let is_inside = completed(operation).is_some_and(|end| window.contains(&end));
        if is_inside && matches!(operation.outcome, Outcome::Ok { .. }) {
            let is_read = reads.contains(&operation.f.as_str());
            has_read |= is_read;
            has_written |= !is_read;
        }
    }
    Some(match late_access {
        _ if !has_read && !has_written => Outage::Everything,
        Some(Access::Read) if !has_read => Outage::Reads,
        Some(Access::Write) if !has_written => Outage::Writes,
        Some(_) => Outage::SomeNodes,
        None => Outage::Writes,
    })
}

/// Returns whether a node that had crashed was down before a delay reached its limit. The crash may explain the delay.
pub(super) fn follows_crash(facts: &Facts<'_>, delay: &Delay) -> bool {
    facts.observations.iter().filter_map(Observation::crash).any(|crash| {
        let has_returned = facts.observations.iter().any(|seen| {
            let is_ready = matches!(seen.what, Observed::Ready { node } if node == crash.node);
            is_ready && (crash.time..=delay.wait.from).contains(&seen.time)
        });
        !has_returned && time_between(delay.wait.from, crash.time) < facts.recovery_limit
    })
}

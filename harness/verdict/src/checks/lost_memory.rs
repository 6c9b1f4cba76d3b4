//! Withdraws the findings that crashes beyond the claims may explain.
//!
//! The harness starts every crashed node again, but a system that is not `durable` claims only that a few nodes may
//! lose their memory at once. If crashes have taken more, the cluster may rightly lose data or stay stuck. The crashes
//! remain findings.

use crate::evidence::RunEvidence;
use crate::evidence::facts::{Facts, Injection};
use crate::failures::Finding;
use crate::{Check, CheckName, Doubt, Subject};
use faults::class_name;
use history::{Nanos, NodeId};
use records::plan::PlanRecord;
use records::recovery::time_between;
use records::{ExitCause, Observation, Observed};
use std::collections::BTreeSet;

const REMEDY: &str = "fix the crash, or write `durable = true` if the nodes keep their data";

/// The loss of a node's memory by the end of its process, or of writes by its absence.
struct Loss {
    node: NodeId,
    time: Nanos,
    /// Whether the node crashed, and was started again.
    is_restarted_crash: bool,
    /// Since when the node could catch up: it was ready, and the faults of that moment had ended.
    returned: Option<Nanos>,
}

pub(super) fn qualify(mut check: Check, evidence: &RunEvidence<'_>) -> Check {
    let Some(plan) = evidence.plan else { return check };
    if check.findings.is_empty() {
        return check;
    }
    let Some(excess) = first_excess(&evidence.facts, plan) else { return check };

    let is_proven = |finding: &&Finding| {
        let violation = finding.violation.and_then(|position| check.violations.get(position));
        let time = finding.time.or_else(|| violation?.contradicting_row()?.completed);
        let is_crash =
            check.is(CheckName::Crashes) && finding.signature != Finding::not_ready().signature;
        is_crash || time.is_some_and(|time| time < excess)
    };
    let proven = Vec::from_iter(check.findings.iter().filter(is_proven).cloned());
    if proven.len() == check.findings.len() {
        return check;
    }

    let at = excess.as_seconds();
    let text = format!(
        "by {at:.1} s, more nodes had lost their memory than the system claims to survive, so later failures prove nothing"
    );
    let doubt = Doubt::untested(Subject::Work, text, REMEDY);
    if proven.is_empty() {
        check.withdraw(doubt);
    } else {
        check.findings = proven;
        check.add_doubt(doubt);
    }
    check
}

/// Returns the first time at which a restarted crash was among more losses than a kind of node survives. A node has
/// the recovery limit to regain its memory from its peers.
fn first_excess(facts: &Facts<'_>, plan: &PlanRecord) -> Option<Nanos> {
    let losses = losses(facts);
    let is_excess = |latest: &&Loss| {
        let mut kinds = plan.kinds.iter().map(|profile| &profile.kind);
        let kind = kinds.find(|kind| kind.nodes.contains(&latest.node));
        let is_of_kind = |loss: &&Loss| kind.is_none_or(|kind| kind.nodes.contains(&loss.node));
        let is_open = |loss: &&Loss| {
            let is_recent = |returned| time_between(returned, latest.time) < facts.recovery_limit;
            loss.time <= latest.time && loss.returned.is_none_or(is_recent)
        };

        let mut open = losses.iter().filter(is_of_kind).filter(is_open);
        let nodes = BTreeSet::from_iter(open.clone().map(|loss| loss.node));
        let survived = kind.map_or(plan.fault_budget.crash, |kind| kind.budget.crash);
        nodes.len() > survived && open.any(|loss| loss.is_restarted_crash)
    };
    losses.iter().find(is_excess).map(|loss| loss.time)
}

fn losses(facts: &Facts<'_>) -> Vec<Loss> {
    let mut losses = Vec::new();
    for (position, seen) in facts.observations.iter().enumerate() {
        let Observed::Exit { node, ref cause, .. } = seen.what else { continue };
        if *cause == ExitCause::Stop {
            continue;
        }

        let later = &facts.observations[position + 1..];
        let ready = later.iter().find(|other| other.what == Observed::Ready { node });
        let is_next_exit = |other: &Observation| matches!(other.what, Observed::Exit { node: it, .. } if it == node);
        let is_restarted = ready.is_some() || later.iter().any(is_next_exit);
        losses.push(Loss {
            node,
            time: seen.time,
            is_restarted_crash: *cause == ExitCause::Unexplained && is_restarted,
            returned: ready.and_then(|ready| end_of_faults(facts, ready.time)),
        });
    }

    // A node that is cut off or paused misses writes, which a restart of another node may then lose.
    let is_absence = |fault: &&Injection| !fault.cut.is_empty() || fault.fault == class_name::PAUSE;
    for fault in facts.injections.iter().filter(is_absence) {
        let loss =
            |node| Loss { node, time: fault.start, is_restarted_crash: false, returned: fault.end };
        losses.extend(fault.targets().into_iter().map(loss));
    }
    losses.sort_by_key(|loss| loss.time);
    losses
}

/// Returns when the faults that were in effect at `time` had ended. `None` if one never did.
fn end_of_faults(facts: &Facts<'_>, time: Nanos) -> Option<Nanos> {
    let mut begun = facts.injections.iter().filter(|fault| fault.began <= time);
    begun.try_fold(time, |latest, fault| Some(latest.max(fault.end?)))
}

//! The check `recovery`: after the last heal, the whole system must serve requests again within its limit. Within the
//! same limit, every node must catch up, and any membership change must complete.
//!
//! The limit is measured from the first attempt after the heal. In a long run, minutes may pass after the heal before a
//! client writes through a given node. These minutes do not count as a delay.

use super::{Check, Facts, Verdict};
use crate::records::MEMBERS_UNCHANGED;
use crate::records::event::Phase;
use crate::records::{ExitCause, Observed};
use crate::values::duration::short;
use history::{Nanos, NodeId, Operation, Outcome};
use std::time::Duration;
use workloads::Properties;

/// Checks that a write and a read succeeded through every live node within the limit after the last heal. A read-only
/// or write-only workload needs only that kind of operation. Missing the limit makes the verdict invalid. The verdict
/// is unknown if the harness was starved, the run ended too soon, no operation was invoked, or the system states no
/// limit.
#[must_use]
pub fn recovery(facts: &Facts<'_>) -> Check {
    recovery_of(facts, &facts.properties())
}

/// Like [`recovery`], for a workload that need not be built in.
pub(super) fn recovery_of(facts: &Facts<'_>, properties: &Properties) -> Check {
    let limit = facts.recovery_limit;
    let check = |ruling, message: String| {
        Check::new("recovery", ruling, message).fact("limit_seconds", limit.as_secs_f64())
    };
    if facts.injections.is_empty() {
        return check(Verdict::Valid, "nothing was broken, so nothing had to recover".to_owned());
    }
    if let Some((since, message)) = stuck_change(facts).or_else(|| node_behind(facts)) {
        let (ruling, message) = missed_limit(facts, since, message);
        return check(ruling, message);
    }
    let Some(healed) = facts.last_heal() else {
        return check(Verdict::Unknown, unhealed(facts));
    };
    let mut missing = Vec::new();
    let mut last = Duration::ZERO;
    let (live, down) = live_and_down(facts);
    let served = served_after(facts, properties, &live, healed);
    let mut untried = Vec::new();
    for (what, took) in &served {
        match *took {
            RecoveryOutcome::After(took) if took <= limit => last = last.max(took),
            RecoveryOutcome::After(took) => {
                missing.push(format!("{what} only after {}", short(took)))
            }
            RecoveryOutcome::Never => missing.push(format!("no {what}")),
            RecoveryOutcome::Untried => untried.push(format!("no {what}")),
        }
    }
    if missing.is_empty() && !untried.is_empty() {
        return check(
            Verdict::Unknown,
            format!("{} was tried after the last heal", untried.join(", ")),
        );
    }
    if served.len() == missing.len()
        && served.iter().all(|(_, served)| *served == RecoveryOutcome::Never)
    {
        missing = vec!["nothing was answered".to_owned()];
    }
    if missing.is_empty() && !down.is_empty() {
        let down: Vec<String> = down.iter().map(NodeId::to_string).collect();
        let message =
            format!("{} still down at the end, due to an injected fault", down.join(", "));
        return check(Verdict::Unknown, message);
    }
    if missing.is_empty() {
        let message = format!("{} after the last heal, limit {}", short(last), short(limit));
        return check(Verdict::Valid, message).fact("seconds", last.as_secs_f64());
    }
    let watched = Duration::from_nanos(facts.end().0.saturating_sub(healed.0));
    let missing = missing.join(", ");
    if watched < limit {
        let message = format!(
            "too soon to tell, the run ended {} after the last heal ({missing})",
            short(watched)
        );
        return check(Verdict::Unknown, message);
    }
    let message = format!("{missing} within {} of the last heal", short(limit));
    let (ruling, message) = missed_limit(facts, healed, message);
    check(ruling, message)
}

/// Judges a missed recovery limit, counted from `since`.
fn missed_limit(facts: &Facts<'_>, since: Nanos, message: String) -> (Verdict, String) {
    if starved_after(facts, since) {
        (Verdict::Unknown, format!("{message}; but the harness itself was starved"))
    } else if !facts.recovery_claimed {
        (Verdict::Unknown, format!("{message}; but the system claims no limit"))
    } else {
        (Verdict::Invalid, message)
    }
}

/// Finds a node that did not catch up although all faults were healed. Also returns when the wait for it began.
fn node_behind(facts: &Facts<'_>) -> Option<(Nanos, String)> {
    facts.last_heal()?;
    let (since, limit) = (facts.phase(Phase::FinalReads)?, short(facts.recovery_limit));
    facts.observations.iter().find_map(|observation| {
        let Observed::Behind { node, index, target } = observation.what else { return None };
        let place = format!("it reached only index {index}, and others had reached {target}");
        Some((since, format!("{node} did not catch up within {limit} of the last heal: {place}")))
    })
}

/// Finds a membership change that stayed incomplete for the whole recovery limit, while no other fault was in effect.
/// Also returns the start of that period.
fn stuck_change(facts: &Facts<'_>) -> Option<(Nanos, String)> {
    let open: Vec<_> = facts.injections.iter().filter(|one| one.end.is_none()).collect();
    let [change] = open[..] else { return None };
    change.ineffective.as_ref().filter(|why| why.contains(MEMBERS_UNCHANGED))?;
    let since = facts.injections.iter().map(|one| one.end.unwrap_or(one.start)).max()?;
    let given_up = facts.history.nemesis.last()?.time;
    let (node, limit) = (&change.detail, short(facts.recovery_limit));
    (Duration::from_nanos(given_up.0.saturating_sub(since.0)) >= facts.recovery_limit)
        .then(|| (since, format!("{node} could not be replaced within {limit} of the last heal")))
}

/// Returns a sentence about the faults that were not healed: `kill n2 at 5.0 s was never healed`.
fn unhealed(facts: &Facts<'_>) -> String {
    let open = facts.injections.iter().filter(|one| one.end.is_none());
    let open = open.map(|one| {
        let at = one.start.as_seconds();
        format!("{} {} at {at:.1} s was never healed", one.fault, one.detail)
    });
    open.collect::<Vec<_>>().join(", ")
}

/// The result of the attempts after the heal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RecoveryOutcome {
    /// There were no attempts.
    Untried,
    /// No attempt succeeded.
    Never,
    /// The time from the first attempt to the first ok answer.
    After(Duration),
}

/// Returns the results of writes and of reads through each live node.
fn served_after(
    facts: &Facts<'_>,
    properties: &Properties,
    live: &[NodeId],
    healed: Nanos,
) -> Vec<(String, RecoveryOutcome)> {
    let only_reads = move |f: &str| properties.reads.contains(&f);
    let tried = |node: NodeId, reads: bool| {
        let operations = facts.history.operations.iter();
        operations.filter(move |op| {
            op.invoked >= healed && op.node == Some(node) && only_reads(&op.f) == reads
        })
    };
    let mut served = Vec::new();
    // Require only the kinds of operation that the workload has: it may be read-only or write-only.
    let has = |reads: bool| facts.functions.iter().any(|f| only_reads(f) == reads);
    let kinds = [("write", false), ("read", true)].into_iter().filter(|(_, reads)| has(*reads));
    for node in live {
        for (what, reads) in kinds.clone() {
            served.push((format!("{what} through {node}"), first_success(tried(*node, reads))));
        }
    }
    // A replica may serve only watches and read-only transactions, so also require that some node accepts a change.
    let later =
        facts.history.operations.iter().filter(|op| op.invoked >= healed && !only_reads(&op.f));
    let changes_nothing = |op: &Operation| changes_nothing(op, properties.subscriptions);
    if later.clone().any(changes_nothing) {
        served.push(("change".to_owned(), first_success(later.filter(|op| !changes_nothing(op)))));
    }
    served
}

/// Returns whether an operation is a subscription, such as a watch, or a read-only transaction.
fn changes_nothing(operation: &Operation, subscriptions: &[&str]) -> bool {
    match operation.f.as_str() {
        "txn" => operation.input.as_array().into_iter().flatten().all(|step| step[0] == "r"),
        f => subscriptions.contains(&f),
    }
}

fn first_success<'a>(attempts: impl Iterator<Item = &'a Operation> + Clone) -> RecoveryOutcome {
    let first = attempts.clone().map(|op| op.invoked).min();
    let ok = attempts.filter_map(|op| match op.outcome {
        Outcome::Ok { time, .. } => Some(time),
        _ => None,
    });
    match (first, ok.min()) {
        (None, _) => RecoveryOutcome::Untried,
        (Some(_), None) => RecoveryOutcome::Never,
        (Some(first), Some(ok)) => {
            RecoveryOutcome::After(Duration::from_nanos(ok.0.saturating_sub(first.0)))
        }
    }
}

/// Returns the nodes whose processes are running, and the nodes that are down because of a fault. A stop at the end of
/// the run does not count. Unexpected exits are left to the check `crashes`.
fn live_and_down(facts: &Facts<'_>) -> (Vec<NodeId>, Vec<NodeId>) {
    let mut down = std::collections::BTreeMap::new();
    for observation in facts.observations {
        match &observation.what {
            Observed::Ready { node } => {
                down.remove(node);
            }
            Observed::Exit { node, cause, .. } if *cause != ExitCause::Stop => {
                down.insert(*node, cause);
            }
            _ => {}
        }
    }
    let live = (1..=facts.nodes).map(NodeId).filter(|node| !down.contains_key(node)).collect();
    let ours = down
        .into_iter()
        .filter(|(_, cause)| matches!(**cause, ExitCause::Fault | ExitCause::Permitted));
    (live, ours.map(|(node, _)| node).collect())
}

fn starved_after(facts: &Facts<'_>, from: Nanos) -> bool {
    facts.observations.iter().any(|observation| {
        observation.time >= from
            && matches!(observation.what, Observed::Harness { starved: true, .. })
    })
}

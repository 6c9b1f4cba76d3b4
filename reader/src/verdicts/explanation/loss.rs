//! Tells a lost write of a register from a stale read.
//!
//! Both have the same counterexample: a change, and then a read of an older value. A change that shows again was not
//! lost. But one that never shows again may just have been overwritten, while a lagging node answered the read. So a
//! loss also needs evidence that no node had the change any more.

use super::circumstances::{leader_at, role_at};
use super::proof::{Diagnosis, Proof, answer, has_failed, observed, precedes, shown, written};
use super::{Recording, effects};
use crate::verdicts::evidence::facts::{Course, Injection, completed};
use history::{Nanos, NodeId, Operation, Outcome};
use records::{Observation, Observed};
use serde_json::Value;
use std::collections::BTreeSet;

/// How many operations on the key are examined, starting with the change.
const EXAMINED: usize = 2_000;

/// What a history says about a change that never shows again, in a sentence.
enum Loss {
    Certain(String),
    /// The leader had changed but too few reads followed, or the history is too long to examine.
    Possible(String),
    /// The leader had changed, but only other nodes missed the change, and they may just lag.
    Unknown,
}

impl Loss {
    /// `is_cut` says that the key has more operations than were examined.
    fn new(evidence: &str, is_proof: bool, is_cut: bool) -> Self {
        match (is_proof, is_cut) {
            (true, false) => {
                Self::Certain(format!("{evidence}, and the change never showed again."))
            }
            (false, false) => Self::Possible(
                "The change never showed again after the failover, so it may be lost.".to_owned(),
            ),
            (_, true) => Self::Possible(format!(
                "{evidence}, so the change may be lost. Only the next {EXAMINED} operations on the key were examined."
            )),
        }
    }
}

/// Marks the diagnosis as a lost write, if there is evidence that the `change` that a read missed is lost. Only a
/// certain loss replaces the headline.
///
/// `wrong_answer` is a clause such as "n2 returned 3". Returns `None` if the diagnosis is unchanged.
pub(super) fn tell(
    diagnosis: &mut Diagnosis,
    proof: &Proof<'_>,
    change: &Operation,
    wrong_answer: &str,
    recording: &Recording<'_>,
) -> Option<()> {
    let new_value = written(change).or_else(|| observed(change))?;
    let loss = evidence(proof, (change, new_value), observed(proof.culprit), recording)?;
    let subject = match (change.f.as_str(), new_value.is_null()) {
        ("read", true) => "A delete that a read had seen".to_owned(),
        ("read", false) => format!("The value {}, which a read had returned,", shown(new_value)),
        (_, true) => "An acknowledged delete".to_owned(),
        (_, false) => format!("The acknowledged write of {}", shown(new_value)),
    };
    if matches!(loss, Loss::Certain(_)) {
        diagnosis.headline = format!("{subject} is lost: {wrong_answer}");
    }
    if let Loss::Certain(sentence) | Loss::Possible(sentence) = loss {
        diagnosis.reasons.push(sentence);
    }
    diagnosis.is_loss = true;
    Some(())
}

/// Returns the evidence that a change to `new` is lost. The culprit has found `old` in its place, or an
/// unknown value if it is a refused compare-and-set.
fn evidence(
    proof: &Proof<'_>,
    (change, new): (&Operation, &Value),
    old: Option<&Value>,
    Recording { operations, injections, observations, .. }: &Recording<'_>,
) -> Option<Loss> {
    let culprit = proof.culprit;
    let acknowledged = completed(change)?;
    let after_change = operations.partition_point(|operation| operation.index <= change.index);
    let mut rest = operations[after_change..].iter().filter(|operation| {
        operation.key == culprit.key
            && (!has_failed(operation)
                || operation.index == culprit.index
                || refutes(operation, old))
    });
    let later = Vec::from_iter(rest.by_ref().take(EXAMINED));
    // A value that was written again proves nothing, if a read can have it from there.
    let is_written = |since: &Operation, read: &Operation, is_wanted: &dyn Fn(&Value) -> bool| {
        let mut between = later
            .iter()
            .filter(|operation| !precedes(operation, since) && !precedes(read, operation));
        between.any(|operation| !has_failed(operation) && written(operation).is_some_and(is_wanted))
    };
    let finds = |read: &Operation, value: &Value, since: &Operation| {
        observed(read) == Some(value) && !is_written(since, read, &|other| other == value)
    };
    let (before, afterwards): (Vec<&Operation>, Vec<_>) =
        later.iter().copied().partition(|operation| precedes(operation, culprit));
    let newer = before
        .iter()
        .filter(|operation| !has_failed(operation))
        .filter_map(|operation| written(operation));
    let newer = Vec::from_iter(newer.chain([new]).filter(|value| Some(*value) != old));
    // The change is not lost if its value, or a newer one, shows again after the culprit.
    let is_back = afterwards.iter().any(|operation| match observed(operation) {
        Some(value) => newer.contains(&value) && finds(operation, value, culprit),
        None => {
            refutes(operation, old) && !is_written(culprit, operation, &|value| Some(value) != old)
        }
    });
    if is_back || later.iter().all(|operation| operation.index != culprit.index) {
        return None;
    }
    // The change existed until it was last seen, so earlier misses and crashes prove nothing.
    let seen = before
        .iter()
        .filter(|operation| observed(operation).is_some_and(|value| newer.contains(&value)));
    let last = seen.copied().chain([change]).max_by_key(|operation| operation.end)?;
    let misses = later.iter().filter(|operation| {
        precedes(last, operation) && old.is_some_and(|old| finds(operation, old, change))
    });
    let misses = Vec::from_iter(misses.copied().chain([culprit]));
    let answering = operations.iter().filter(|operation| answer(operation).is_some());
    let nodes = BTreeSet::from_iter(answering.map(|operation| operation.node));
    let has_missed =
        |node: Option<NodeId>| node.is_some() && misses.iter().any(|miss| miss.node == node);
    let is_retested = misses.iter().any(|miss| precedes(culprit, miss));
    let successor = new_leader(change, acknowledged, culprit.invoked, observations);
    let old = old.filter(|old| !old.is_null()).map_or("no value".to_owned(), shown);
    let all = started_nodes(observations);
    let effects = effects(injections, observations);
    if let Some(evidence) = describe_outage(&all, &nodes, last, culprit.invoked, &effects) {
        return Some(Loss::new(&evidence, true, rest.next().is_some()));
    }
    let (evidence, is_proof) = match successor {
        _ if is_retested && nodes.iter().all(|node| has_missed(*node)) => {
            let place = if nodes.len() > 1 && nodes == all { ", on every node" } else { "" };
            (format!("Further reads found {old} too{place}"), true)
        }
        Some(leader) if is_retested && has_missed(Some(leader)) => {
            (format!("Further reads found {old} too, and so did the new leader {leader}"), true)
        }
        Some(leader) if has_missed(Some(leader)) => ("The leader had changed".to_owned(), false),
        Some(_) => return Some(Loss::Unknown),
        None => return None,
    };
    Some(Loss::new(&evidence, is_proof, rest.next().is_some()))
}

/// Returns the leader at `time`, if the leadership has moved since a change.
fn new_leader(
    change: &Operation,
    acknowledged: Nanos,
    time: Nanos,
    observations: &[Observation],
) -> Option<NodeId> {
    let (_, leader) = leader_at(time, observations)?;
    let role = change.node.and_then(|node| role_at(node, acknowledged, observations));
    let was_deposed = role.is_some_and(|(_, succession)| succession.is_some());
    if was_deposed {
        return Some(leader);
    }
    let (_, former) = leader_at(change.invoked, observations)?;
    let has_moved = former != leader && change.node != Some(leader);
    has_moved.then_some(leader)
}

/// Describes an [`outage`] of all nodes, or else of the nodes that served clients.
fn describe_outage(
    all: &BTreeSet<Option<NodeId>>,
    serving: &BTreeSet<Option<NodeId>>,
    last: &Operation,
    until: Nanos,
    faults: &[Injection],
) -> Option<String> {
    if let Some(verb) = outage(all, last, until, faults) {
        return Some(format!("Every node had {verb} in between"));
    }
    let verb = outage(serving, last, until, faults)?;
    let names = effects::listed(serving.iter().flatten());
    Some(format!("Clients were served only by {names}, which had {verb} in between"))
}

fn started_nodes(observations: &[Observation]) -> BTreeSet<Option<NodeId>> {
    let started = observations.iter().filter_map(|observation| match observation.what {
        Observed::Ready { node } => Some(node),
        _ => None,
    });
    started.map(Some).collect()
}

/// Returns whether an operation is a compare-and-set that expected `value` and found another.
fn refutes(operation: &Operation, value: Option<&Value>) -> bool {
    matches!(&operation.outcome, Outcome::Fail { error, .. } if error.as_deref() == Some(workloads::MISMATCH))
        && value.is_some_and(|value| operation.input.get(0) == Some(value))
}

/// Looks for an instant after the operation `last` at which all `nodes` were down, due to crashes that began by
/// `until`.
///
/// Returns the words for the outage, "crashed" or "been down". An unrecorded node (`None`) never counts as down.
fn outage(
    nodes: &BTreeSet<Option<NodeId>>,
    last: &Operation,
    until: Nanos,
    faults: &[Injection],
) -> Option<&'static str> {
    // The answer to `last` may still be on its way when the nodes crash.
    let crashes = faults.iter().filter(|fault| {
        let is_proven = fault.ineffective.is_none() && fault.course != Course::Rolling;
        fault.is_crash() && is_proven && (last.invoked..=until).contains(&fault.start)
    });
    let is_down = |node: NodeId, time| {
        crashes.clone().any(|fault| fault.nodes.contains(&node) && fault.overlaps(time, time))
    };
    let are_all_down = |time| nodes.iter().all(|node| node.is_some_and(|node| is_down(node, time)));
    let answered = completed(last)?;
    let has_outage = crashes.clone().any(|fault| are_all_down(fault.start.max(answered)));
    if !has_outage || nodes.is_empty() {
        return None;
    }
    let are_plain_crashes = crashes.clone().all(|fault| fault.form.is_none());
    Some(if are_plain_crashes { "crashed" } else { "been down" })
}

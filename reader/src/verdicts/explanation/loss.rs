//! Tells a lost write of a register from a stale read.
//!
//! Both have the same counterexample: a change, and then a read of an older value. A change that shows again was not
//! lost. But one that never shows again may just have been overwritten, while a lagging node answered the read. So a
//! loss also needs evidence that no node had the change any more.

use super::circumstances::{leader_at, role_at};
use super::proof::{Diagnosis, Proof, answer, has_failed, precedes, shown};
use super::register::{observed, written};
use super::{Recording, effects};
use crate::verdicts::facts::{Course, Injection, completed};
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

/// Adds to the diagnosis of a missed `change` whether that is lost. `did` says what the culprit's node did.
pub(super) fn tell(
    diagnosis: &mut Diagnosis,
    proof: &Proof<'_>,
    change: &Operation,
    did: &str,
    recording: &Recording<'_>,
) -> Option<()> {
    let new = written(change).or_else(|| observed(change))?;
    let loss = evidence(proof, (change, new), observed(proof.culprit), recording)?;
    let subject = match (change.f.as_str(), new.is_null()) {
        ("read", true) => "A delete that a read had seen".to_owned(),
        ("read", false) => format!("The value {}, which a read had returned,", shown(new)),
        (_, true) => "An acknowledged delete".to_owned(),
        (_, false) => format!("The acknowledged write of {}", shown(new)),
    };
    if matches!(loss, Loss::Certain(_)) {
        diagnosis.headline = format!("{subject} is lost: {did}");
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
    let (culprit, acknowledged) = (proof.culprit, completed(change)?);
    let later = operations[operations.partition_point(|one| one.index <= change.index)..].iter();
    let mut rest = later.filter(|one| {
        one.key == culprit.key
            && (!has_failed(one) || one.index == culprit.index || refutes(one, old))
    });
    let later = Vec::from_iter(rest.by_ref().take(EXAMINED));
    // A value that was written again proves nothing, if a read can have it from there.
    let is_written = |since: &Operation, read: &Operation, is_wanted: &dyn Fn(&Value) -> bool| {
        let mut between = later.iter().filter(|one| !precedes(one, since) && !precedes(read, one));
        between.any(|one| !has_failed(one) && written(one).is_some_and(is_wanted))
    };
    let finds = |read: &Operation, value: &Value, since: &Operation| {
        observed(read) == Some(value) && !is_written(since, read, &|other| other == value)
    };
    let (before, afterwards): (Vec<&Operation>, Vec<_>) =
        later.iter().copied().partition(|one| precedes(one, culprit));
    let newer = before.iter().filter(|one| !has_failed(one)).filter_map(|one| written(one));
    let newer = Vec::from_iter(newer.chain([new]).filter(|value| Some(*value) != old));
    let is_back = afterwards.iter().any(|one| match observed(one) {
        Some(value) => newer.contains(&value) && finds(one, value, culprit),
        None => refutes(one, old) && !is_written(culprit, one, &|value| Some(value) != old),
    });
    if is_back || later.iter().all(|one| one.index != culprit.index) {
        return None;
    }
    // The change existed until it was last seen, so earlier misses and crashes prove nothing.
    let seen =
        before.iter().filter(|one| observed(one).is_some_and(|value| newer.contains(&value)));
    let last = seen.copied().chain([change]).max_by_key(|one| one.end)?;
    let misses = later
        .iter()
        .filter(|one| precedes(last, one) && old.is_some_and(|old| finds(one, old, change)));
    let misses = Vec::from_iter(misses.copied().chain([culprit]));
    let answering = operations.iter().filter(|one| answer(one).is_some());
    let nodes = BTreeSet::from_iter(answering.map(|one| one.node));
    let has_missed =
        |node: Option<NodeId>| node.is_some() && misses.iter().any(|one| one.node == node);
    let is_retested = misses.iter().any(|one| precedes(culprit, one));
    let was_deposed =
        change.node.and_then(|node| role_at(node, acknowledged, observations)?.1).is_some();
    let successor = leader_at(culprit.invoked, observations).filter(|new| {
        was_deposed
            || leader_at(change.invoked, observations)
                .is_some_and(|old| old.1 != new.1 && change.node != Some(new.1))
    });
    let old = old.filter(|old| !old.is_null()).map_or("no value".to_owned(), shown);
    let all = started_nodes(observations);
    let effects = effects(injections, observations);
    let outage_of = |nodes| outage(nodes, last, culprit.invoked, &effects);
    let total = outage_of(&all).map(|verb| format!("Every node had {verb} in between"));
    let names = effects::listed(nodes.iter().flatten());
    let partial =
        |verb| format!("Clients were served only by {names}, which had {verb} in between");
    if let Some(evidence) = total.or_else(|| outage_of(&nodes).map(partial)) {
        return Some(Loss::new(&evidence, true, rest.next().is_some()));
    }
    let (evidence, is_proof) = match successor {
        _ if is_retested && nodes.iter().all(|node| has_missed(*node)) => {
            let place = if nodes.len() > 1 && nodes == all { ", on every node" } else { "" };
            (format!("Further reads found {old} too{place}"), true)
        }
        Some((_, leader)) if is_retested && has_missed(Some(leader)) => {
            (format!("Further reads found {old} too, and so did the new leader {leader}"), true)
        }
        Some((_, leader)) if has_missed(Some(leader)) => {
            ("The leader had changed".to_owned(), false)
        }
        Some(_) => return Some(Loss::Unknown),
        None => return None,
    };
    Some(Loss::new(&evidence, is_proof, rest.next().is_some()))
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

/// Says how `nodes` ended, if they all did so after `last` and were down at one instant, no later than `until`.
fn outage(
    nodes: &BTreeSet<Option<NodeId>>,
    last: &Operation,
    until: Nanos,
    effects: &[Injection],
) -> Option<&'static str> {
    // The answer to `last` may still be on its way when the nodes crash.
    let crashes = effects.iter().filter(|fault| {
        let is_proven = fault.ineffective.is_none() && fault.course != Course::Rolling;
        fault.is_crash() && is_proven && (last.invoked..=until).contains(&fault.start)
    });
    let is_down = |node: NodeId, time| {
        crashes.clone().any(|fault| fault.nodes.contains(&node) && fault.overlaps(time, time))
    };
    let are_down = |time| nodes.iter().all(|node| node.is_some_and(|node| is_down(node, time)));
    let answered = completed(last)?;
    let has_outage = crashes.clone().any(|fault| are_down(fault.start.max(answered)));
    let verb =
        if crashes.clone().all(|fault| fault.form.is_none()) { "crashed" } else { "been down" };
    (has_outage && !nodes.is_empty()).then_some(verb)
}

//! Tells a lost write of a register from a stale read.
//!
//! Both have the same counterexample: a change, and then a read of an older value. A change that shows again was not
//! lost. But one that never shows again may just have been overwritten, while a lagging node answered the read. So a
//! loss also needs evidence that no node had the change any more.

use super::Recording;
use super::circumstances::{leader_at, role_at};
use super::proof::{Diagnosis, Proof, answer, has_failed, precedes, shown};
use super::register::{observed, written};
use history::{NodeId, Operation};
use serde_json::Value;
use std::collections::BTreeSet;

/// How many operations on the key are examined, starting with the change.
const EXAMINED: usize = 2_000;

/// What a history says about a change that never shows again, in a sentence.
enum Loss {
    Certain(String),
    /// The leader had changed, but too few reads followed.
    Possible(String),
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
    let (Loss::Certain(sentence) | Loss::Possible(sentence)) = loss;
    diagnosis.reasons.push(sentence);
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
    let (culprit, acknowledged) = (proof.culprit, crate::verdicts::facts::completed(change)?);
    let later = operations[operations.partition_point(|one| one.index <= change.index)..].iter();
    let later = later
        .filter(|one| one.key == culprit.key && (!has_failed(one) || one.index == culprit.index));
    let later = Vec::from_iter(later.take(EXAMINED));
    // A value that was written again proves nothing, if a read can have it from there.
    let finds = |read: &Operation, value: &Value, since: &Operation| {
        let explains = |one: &&Operation| {
            written(one) == Some(value)
                && !has_failed(one)
                && !precedes(one, since)
                && !precedes(read, one)
        };
        observed(read) == Some(value) && !later.iter().any(explains)
    };
    let newer = later.iter().filter(|one| precedes(one, culprit)).filter_map(|one| written(one));
    let newer = Vec::from_iter(newer.chain([new]).filter(|value| Some(*value) != old));
    let mut afterwards = later.iter().filter(|one| !precedes(one, culprit));
    let is_back = afterwards.any(|one| {
        observed(one).is_some_and(|value| newer.contains(&value) && finds(one, value, culprit))
    });
    if is_back || later.iter().all(|one| one.index != culprit.index) {
        return None;
    }
    let misses = later
        .iter()
        .filter(|one| precedes(change, one) && old.is_some_and(|old| finds(one, old, change)));
    let misses = Vec::from_iter(misses.copied().chain([culprit]));
    let answering = operations.iter().filter(|one| answer(one).is_some());
    let nodes = BTreeSet::from_iter(answering.map(|one| one.node));
    let has_missed = |node: Option<NodeId>| misses.iter().any(|one| one.node == node);
    let has_crashed = |node: &Option<NodeId>| {
        let mut crashes = injections
            .iter()
            .filter(|one| one.is_crash() && one.overlaps(acknowledged, culprit.invoked));
        node.is_some_and(|node| crashes.any(|one| one.nodes.contains(&node)))
    };
    let is_retested = misses.iter().any(|one| precedes(culprit, one));
    let was_deposed =
        change.node.and_then(|node| role_at(node, acknowledged, observations)?.1).is_some();
    let successor = leader_at(culprit.invoked, observations).filter(|new| {
        was_deposed
            || leader_at(change.invoked, observations)
                .is_some_and(|old| old.1 != new.1 && change.node != Some(new.1))
    });
    let old = old.filter(|old| !old.is_null()).map_or("no value".to_owned(), shown);
    let evidence = match successor {
        _ if nodes.iter().flatten().count() > 0
            && nodes.iter().filter(|node| node.is_some()).all(has_crashed) =>
        {
            "Every node had crashed in between".to_owned()
        }
        _ if is_retested && nodes.iter().all(|node| has_missed(*node)) => {
            let place = if nodes.len() > 1 { ", on every node" } else { "" };
            format!("Further reads found {old} too{place}")
        }
        Some((_, leader)) if is_retested && has_missed(Some(leader)) => {
            format!("Further reads found {old} too, and so did the new leader {leader}")
        }
        Some(_) => {
            return Some(Loss::Possible(
                "The change never showed again after the failover, so it may be lost.".to_owned(),
            ));
        }
        None => return None,
    };
    Some(Loss::Certain(format!("{evidence}, and the change never showed again.")))
}

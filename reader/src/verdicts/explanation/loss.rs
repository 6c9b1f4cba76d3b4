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
    /// Returns a certain loss if the `evidence` is a proof and all operations were examined, or else a possible loss.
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
    let missed = MissedChange::new(change, new_value, proof.culprit, recording.operations);
    let loss = evidence(&missed, recording)?;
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

/// A change that the `culprit` did not see, and what happened to its key afterwards.
struct MissedChange<'a> {
    change: &'a Operation,
    /// The value that the change left.
    new: &'a Value,
    culprit: &'a Operation,
    /// The value that the culprit found instead. `None` if the culprit is a refused compare-and-set.
    old: Option<&'a Value>,
    /// The operations after the change that say something about the key's value.
    later: Vec<&'a Operation>,
    /// Whether `later` was cut after [`EXAMINED`] operations.
    is_cut: bool,
}

impl<'a> MissedChange<'a> {
    /// Collects the later operations on the key from all `operations` of the history.
    fn new(
        change: &'a Operation,
        new: &'a Value,
        culprit: &'a Operation,
        operations: &'a [Operation],
    ) -> Self {
        let old = observed(culprit);
        let after_change = operations.partition_point(|operation| operation.index <= change.index);
        // Failed operations are left out, except the culprit and a compare-and-set that shows that `old` was gone.
        let mut rest = operations[after_change..].iter().filter(|operation| {
            operation.key == culprit.key
                && (!has_failed(operation)
                    || operation.index == culprit.index
                    || refutes(operation, old))
        });
        let later = Vec::from_iter(rest.by_ref().take(EXAMINED));
        Self { change, new, culprit, old, later, is_cut: rest.next().is_some() }
    }

    fn before_culprit(&self) -> impl Iterator<Item = &'a Operation> {
        self.later.iter().copied().filter(|operation| precedes(operation, self.culprit))
    }

    /// Returns the values that replaced `old` before the culprit: that of the change, and those of later writes.
    fn newer_values(&self) -> Vec<&'a Value> {
        let writes = self.before_culprit().filter(|operation| !has_failed(operation));
        let values = writes.filter_map(written).chain([self.new]);
        values.filter(|value| Some(*value) != self.old).collect()
    }

    /// Returns whether a wanted value may have been written between `since` and `read`.
    fn is_written_between(
        &self,
        since: &Operation,
        read: &Operation,
        is_wanted: &dyn Fn(&Value) -> bool,
    ) -> bool {
        let mut between = self
            .later
            .iter()
            .filter(|operation| !precedes(operation, since) && !precedes(read, operation));
        between.any(|operation| !has_failed(operation) && written(operation).is_some_and(is_wanted))
    }

    /// Returns whether `read` found `value`, and cannot have it from a write after `since`.
    fn still_finds(&self, read: &Operation, value: &Value, since: &Operation) -> bool {
        observed(read) == Some(value)
            && !self.is_written_between(since, read, &|other| other == value)
    }

    /// Returns whether the change, or a newer value, shows again during or after the culprit. It is not lost then.
    fn shows_again(&self) -> bool {
        let Self { culprit, old, .. } = *self;
        let newer = self.newer_values();
        let mut afterwards = self.later.iter().filter(|operation| !precedes(operation, culprit));
        afterwards.any(|operation| match observed(operation) {
            Some(value) => newer.contains(&value) && self.still_finds(operation, value, culprit),
            // A refused compare-and-set shows only that `old` is gone.
            None => {
                refutes(operation, old)
                    && !self.is_written_between(culprit, operation, &|value| Some(value) != old)
            }
        })
    }

    /// Returns the operation that last showed a newer value than `old` before the culprit. It may be the change itself.
    fn last_sighting(&self) -> &'a Operation {
        let newer = self.newer_values();
        let sightings = self
            .before_culprit()
            .filter(|operation| observed(operation).is_some_and(|value| newer.contains(&value)));
        sightings.chain([self.change]).max_by_key(|operation| operation.end).unwrap_or(self.change)
    }

    /// Returns the culprit, and the operations after `sighting` that found the old value too.
    fn misses_after(&self, sighting: &Operation) -> Vec<&'a Operation> {
        let misses = self.later.iter().copied().filter(|operation| {
            precedes(sighting, operation)
                && self.old.is_some_and(|old| self.still_finds(operation, old, self.change))
        });
        misses.chain([self.culprit]).collect()
    }
}

/// Returns the evidence that a missed change is lost: all nodes were down, or all nodes or a new leader missed it.
fn evidence(missed: &MissedChange<'_>, recording: &Recording<'_>) -> Option<Loss> {
    let Recording { operations, injections, observations, .. } = *recording;
    let MissedChange { change, culprit, old, is_cut, .. } = *missed;
    let acknowledged = completed(change)?;
    let is_culprit_examined = missed.later.iter().any(|operation| operation.index == culprit.index);
    if !is_culprit_examined || missed.shows_again() {
        return None;
    }
    let proven_by = |evidence: &str| {
        let is_proof = true;
        Some(Loss::new(evidence, is_proof, is_cut))
    };

    // The change existed until it was last seen, so earlier misses and crashes prove nothing.
    let sighting = missed.last_sighting();
    let answering = operations.iter().filter(|operation| answer(operation).is_some());
    let serving = BTreeSet::from_iter(answering.map(|operation| operation.node));
    let all = started_nodes(observations);
    let effects = effects(injections, observations);
    if let Some(outage) = describe_outage(&all, &serving, sighting, culprit.invoked, &effects) {
        return proven_by(&outage);
    }

    let misses = missed.misses_after(sighting);
    let has_missed =
        |node: Option<NodeId>| node.is_some() && misses.iter().any(|miss| miss.node == node);
    let is_missed_again = misses.iter().any(|miss| precedes(culprit, miss));
    let old = old.filter(|old| !old.is_null()).map_or("no value".to_owned(), shown);
    if is_missed_again && serving.iter().all(|node| has_missed(*node)) {
        let place = if serving.len() > 1 && serving == all { ", on every node" } else { "" };
        return proven_by(&format!("Further reads found {old} too{place}"));
    }

    let leader = new_leader(change, acknowledged, culprit.invoked, observations)?;
    if !has_missed(Some(leader)) {
        Some(Loss::Unknown)
    } else if is_missed_again {
        proven_by(&format!("Further reads found {old} too, and so did the new leader {leader}"))
    } else {
        let is_proof = false;
        Some(Loss::new("The leader had changed", is_proof, is_cut))
    }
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

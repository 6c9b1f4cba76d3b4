//! The window of a failure: from the last time that its state was seen right to the first time that it was seen wrong.

use super::proof::{answer, only_reads};
use super::{Recording, WrongAnswer, divergence};
use crate::evidence::facts::{Facts, completed};
use crate::failures::{FailureKind, Finding, Gravity};
use crate::{Check, CheckName, OperationRow, Reason, Violation};
use history::{Nanos, NodeId};
use records::{Observation, Observed};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::mem::discriminant;
use workloads::{FailureEvidence, Properties, Rule, TimedOperation};

/// The evidence of an explained violation, or of a finding without a proof.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct StoredEvidence {
    /// The position of the proof among the violations of the check.
    violation: Option<usize>,
    #[serde(flatten)]
    evidence: FailureEvidence,
}

/// When and where a failure came about.
#[derive(Debug)]
pub(crate) struct Window {
    /// `None` if no record tells.
    pub(crate) seen_right: Option<Nanos>,
    pub(crate) seen_wrong: Nanos,
    /// The index of the operation that ended at `seen_wrong`, if the failure is a wrong answer.
    pub(super) first_wrong: Option<u64>,
    /// The nodes at which the failure first showed. Empty if it concerns the whole cluster.
    pub(super) nodes: Vec<NodeId>,
    pub(super) symptom: Symptom,
    /// The operation whose change was lost or contradicted, if that is known.
    pub(super) change: Option<TimedOperation>,
    /// The nodes of the change, of the last right answer, of the first wrong one and of the other operations of the proof.
    pub(super) proof_nodes: Vec<NodeId>,
    /// The operations of the proof.
    pub(super) rows: Vec<OperationRow>,
}

/// The groups of failures that different faults lead to.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Symptom {
    /// Data is lost, or may be.
    Loss,
    Divergence,
    Stall,
    Crash,
    /// Any other wrong answer, or a broken assertion.
    WrongAnswer,
}

impl Window {
    /// Returns the window of a failure of `check`. `None` if it has no time, or showed only on a copy of the files.
    pub(crate) fn of_failure(failure: &Finding, check: &Check, facts: &Facts<'_>) -> Option<Self> {
        if failure.is_of_crash_state() {
            return None;
        }

        let observed = super::first_observed(check, facts.observations);
        let seen_wrong =
            failure.time.or(observed).or_else(|| check.moment(failure.violation.unwrap_or(0)))?;
        let symptom = Symptom::of(failure, check);

        // Prefer evidence that was stored or that a proof gives, if it belongs to this very time.
        let proof = failure.violation.and_then(|number| check.violations.get(number));
        let stored = check.details.failure_evidence.iter();
        let mut candidates = stored
            .filter(|stored| stored.violation == failure.violation)
            .map(|stored| stored.evidence.clone())
            .chain(proof.into_iter().chain(&check.violations).filter_map(evidence_of_proof));
        if let Some(evidence) = candidates.find(|evidence| evidence.seen_wrong() == seen_wrong) {
            return Some(Self::of_evidence(&evidence, proof, symptom));
        }

        let nodes = failed_nodes(symptom, seen_wrong, check, facts);
        let node = nodes.first().copied();
        let seen_right = failure.seen_right.or_else(|| match symptom {
            Symptom::Divergence => divergence::earliest_start(facts),
            Symptom::Stall if check.reason() == Some(Reason::NodeBehind) => {
                last_advance(node, facts)
            }
            Symptom::Stall => last_served(node, seen_wrong, facts),
            Symptom::Crash => {
                // The later of the two times. `None` is less than any time.
                last_served(node, seen_wrong, facts).max(last_ready(node?, seen_wrong, facts))
            }
            Symptom::Loss | Symptom::WrongAnswer => Some(evidence_of_proof(proof?)?.seen_right()),
        });
        let seen_right = seen_right.map(|time| time.min(seen_wrong));
        let proof_nodes = nodes_of(proof, &[]);
        Some(Self {
            seen_right,
            seen_wrong,
            first_wrong: None,
            nodes,
            symptom,
            change: None,
            proof_nodes,
            rows: Vec::new(),
        })
    }

    /// Returns the window of the violation at position `number`. `None` if its proof has no answer.
    pub(super) fn of_violation(check: &Check, number: usize) -> Option<Self> {
        let proof = &check.violations[number];
        let mut stored = check.details.failure_evidence.iter();
        let stored = stored.find(|stored| stored.violation == Some(number));
        let evidence =
            stored.map(|stored| stored.evidence.clone()).or_else(|| evidence_of_proof(proof))?;
        Some(Self::of_evidence(&evidence, Some(proof), Symptom::WrongAnswer))
    }

    fn of_evidence(
        evidence: &FailureEvidence,
        proof: Option<&Violation>,
        symptom: Symptom,
    ) -> Self {
        let FailureEvidence { change, last_right, first_wrong, .. } = *evidence;
        Self {
            seen_right: Some(evidence.seen_right()),
            seen_wrong: evidence.seen_wrong(),
            first_wrong: Some(first_wrong.operation),
            nodes: Vec::from_iter(first_wrong.node),
            symptom,
            change,
            proof_nodes: nodes_of(proof, &[change, last_right, Some(first_wrong)]),
            rows: proof.map(|proof| proof.operations.clone()).unwrap_or_default(),
        }
    }
}

impl Symptom {
    fn of(failure: &Finding, check: &Check) -> Self {
        let changed_state = FailureKind::Reason(Reason::Broken(Rule::StateDiffers));
        let may_be_loss =
            [FailureKind::MissedWrite, changed_state].contains(&failure.signature.kind);
        match failure.gravity {
            Gravity::Stall => Self::Stall,
            Gravity::Crash => Self::Crash,
            Gravity::DataLoss => Self::Loss,
            Gravity::WrongAnswer if may_be_loss => Self::Loss,
            Gravity::WrongAnswer if check.reason() == Some(Reason::DifferentStates) => {
                Self::Divergence
            }
            Gravity::WrongAnswer => Self::WrongAnswer,
        }
    }
}

/// Stores the evidence of a workload's violations and failures, and dates the failures by it.
///
/// The workload supplies the evidence of a broken rule. A wrong answer of a known kind is dated by the earliest
/// answer of that kind, although its proof may be a later one. Any other violation is dated by its proof.
pub(crate) fn record_evidence(check: &mut Check, recording: &Recording<'_>) {
    let summaries = recording.summaries.iter().take(super::EXPLAINED);
    let mut stored = Vec::from_iter(summaries.enumerate().filter_map(|(number, summary)| {
        Some(StoredEvidence { violation: Some(number), evidence: (*summary)?.evidence().clone() })
    }));

    let answers = recording.answers;
    let examples =
        Vec::from_iter(check.violations.iter().map(|proof| WrongAnswer::of(proof, answers)));
    let confirmations = Vec::from_iter(check.violations.iter().map(confirmed_until));

    check.complete_findings();
    for failure in &mut check.findings {
        let violation = failure.violation;
        if violation >= Some(super::EXPLAINED) {
            continue;
        }
        let of_rule =
            stored.iter().find(|stored| violation.is_some() && stored.violation == violation);
        let evidence = if let Some(stored) = of_rule {
            stored.evidence.clone()
        } else {
            let example = match violation {
                Some(number) => examples[number],
                None => answers.iter().find(|answer| completed(answer.operation) == failure.time),
            };
            let from = violation.and_then(|number| confirmations[number]).unwrap_or_default();
            let earliest = example.and_then(|example| earliest_alike(example, answers, from));
            let is_earlier = |found: &FailureEvidence| {
                failure.time.is_some_and(|time| found.seen_wrong() <= time)
            };
            let Some(evidence) = earliest.filter(is_earlier) else { continue };
            stored.push(StoredEvidence { violation, evidence: evidence.clone() });
            evidence
        };

        failure.seen_right = Some(evidence.seen_right());
        failure.time = Some(evidence.seen_wrong());
    }
    check.details.failure_evidence = stored;
}

/// Returns when the operation ended that the wrong answer of a proof contradicts.
fn confirmed_until(proof: &Violation) -> Option<Nanos> {
    let contradicted = proof.explanation.as_ref()?.contradicted?;
    proof.operations.iter().find(|row| row.operation == contradicted)?.completed
}

/// Returns the evidence of the earliest of the `answers` that misses a change in the same way as `example`.
///
/// A miss on another key, or one that began before the proof confirms the state at `from`, may have another cause.
fn earliest_alike(
    example: &WrongAnswer<'_>,
    answers: &[WrongAnswer<'_>],
    from: Nanos,
) -> Option<FailureEvidence> {
    let on_key = answers.iter().filter(|answer| answer.operation.key == example.operation.key);
    let later = on_key.filter(|answer| answer.operation.invoked >= from);
    let alike = later.filter(|answer| discriminant(&answer.kind) == discriminant(&example.kind));
    let misses = alike.filter_map(|answer| Some((answer.operation, answer.missed?)));
    let (wrong, missed) =
        misses.min_by_key(|(wrong, missed)| (completed(wrong), missed.invoked))?;

    let objects = Vec::from_iter(wrong.key.iter().map(|key| format!("key {key}")));
    Some(match only_reads(missed, Properties::DEFAULT.reads) {
        true => FailureEvidence::new(Some(missed), wrong, objects),
        false => FailureEvidence::of_change(Some(missed), None, wrong, objects),
    })
}

/// Returns the evidence that a counterexample gives by itself: it ends with the contradicting answer, and starts
/// with the contradicted operation, or else with its first one.
fn evidence_of_proof(proof: &Violation) -> Option<FailureEvidence> {
    let timed = |row: &OperationRow| {
        let OperationRow { operation, node, invoked, completed, .. } = *row;
        TimedOperation { operation, node, invoked, completed: completed.unwrap_or(invoked) }
    };
    let rows = &proof.operations;
    let wrong = proof.contradicting_row()?;
    let contradicted = proof.explanation.as_ref().and_then(|text| text.contradicted);
    let contradicted = rows.iter().find(|row| Some(row.operation) == contradicted);

    Some(FailureEvidence {
        change: contradicted.map(timed),
        last_right: contradicted.or(rows.first()).map(timed),
        first_wrong: timed(wrong),
        objects: Vec::from_iter(proof.key.iter().map(|key| format!("key {key}"))),
    })
}

/// Returns the nodes of a proof and of further operations, each once.
fn nodes_of(proof: Option<&Violation>, further: &[Option<TimedOperation>]) -> Vec<NodeId> {
    let rows = proof.iter().flat_map(|proof| &proof.operations).filter_map(|row| row.node);
    let further = further.iter().flatten().filter_map(|operation| operation.node);
    Vec::from_iter(BTreeSet::from_iter(rows.chain(further)))
}

/// Returns the nodes at which a failure showed at `time`, if no proof ends then.
fn failed_nodes(symptom: Symptom, time: Nanos, check: &Check, facts: &Facts<'_>) -> Vec<NodeId> {
    let mut nodes = check.failed_nodes();
    if check.is(CheckName::Crashes) {
        let mut crashes = facts.observations.iter().filter_map(Observation::crash);
        return crashes.find(|crash| crash.time == time).map_or(nodes, |crash| vec![crash.node]);
    }
    match symptom {
        // The first node differs from the others. If only two were compared, either may be the wrong one.
        Symptom::Divergence if nodes.len() > 2 => nodes.truncate(1),
        Symptom::Loss | Symptom::WrongAnswer if nodes.is_empty() => {
            let mut operations = facts.history.operations.iter();
            let wrong = operations.find(|operation| completed(operation) == Some(time));
            nodes.extend(wrong.and_then(|operation| operation.node));
        }
        _ => {}
    }
    nodes
}

/// Returns when the last request before `time` began that `node`, or else any node, has served.
fn last_served(node: Option<NodeId>, time: Nanos, facts: &Facts<'_>) -> Option<Nanos> {
    let asked =
        facts.history.operations.iter().filter(|asked| node.is_none() || asked.node == node);
    let served = asked.filter(|operation| answer(operation).is_some());
    served.map(|operation| operation.invoked).rfind(|invoked| *invoked <= time)
}

fn last_ready(node: NodeId, time: Nanos, facts: &Facts<'_>) -> Option<Nanos> {
    let starts = facts.observations.iter().filter(|seen| seen.what == Observed::Ready { node });
    starts.map(|seen| seen.time).rfind(|ready| *ready <= time)
}

/// Returns when a node first reported its highest commit index.
fn last_advance(behind: Option<NodeId>, facts: &Facts<'_>) -> Option<Nanos> {
    let polls = facts.observations.iter().filter_map(|poll| match poll.what {
        Observed::Status { node, commit, .. } if Some(node) == behind => Some((commit, poll.time)),
        _ => None,
    });
    polls.rev().max_by_key(|(commit, _)| *commit).map(|(_, time)| time)
}

#[cfg(test)]
mod tests {
    use super::super::AnswerKind;
    use super::*;
    use crate::samples::input;

    #[test]
    fn only_a_miss_that_belongs_to_the_proof_dates_a_failure() {
        let input = input("kv", "write@a 1; read@a null; write@b 2; read@b null; read@b null", &[]);
        let operations = &input.history.operations;
        // Each pair has the positions of a read and of the write that it misses. The proof is that of the last read.
        let misses = [(1, 0), (3, 2), (4, 2)].map(|(read, write)| WrongAnswer {
            operation: &operations[read],
            kind: AnswerKind::LostWrite,
            missed: Some(&operations[write]),
            shows_loss: true,
            may_be_lost: true,
            is_explained: false,
            has_all_resting_keys: false,
            repeat: None,
        });

        // The proof confirms the state at `from`. `first` is the position of the read that dates the failure.
        for (from, first, why) in [
            (Nanos(0), 3, "it is the first miss on key b"),
            (operations[4].invoked, 4, "the state was confirmed after the first miss"),
        ] {
            let evidence = earliest_alike(&misses[2], &misses, from).unwrap();
            assert_eq!(evidence.first_wrong.operation, operations[first].index, "{why}");
        }
    }
}

//! The window of a failure: from the last time that its state was seen right to the first time that it was seen wrong.

use super::proof::answer;
use super::{WrongAnswer, divergence};
use crate::verdicts::evidence::facts::{Facts, completed};
use crate::verdicts::failures::{DistinctFailure, FailureKind, Gravity};
use crate::verdicts::{Check, CheckName, OutcomeKind, Reason, Violation};
use history::{Nanos, NodeId};
use records::{Observation, Observed};
use std::mem::discriminant;
use workloads::Rule;

/// When and where a failure came about.
#[derive(Debug)]
pub(in crate::verdicts) struct Window {
    /// `None` if no record tells.
    pub(in crate::verdicts) seen_right: Option<Nanos>,
    pub(in crate::verdicts) seen_wrong: Nanos,
    /// The nodes at which the failure first showed. Empty if it concerns the whole cluster.
    pub(super) nodes: Vec<NodeId>,
    pub(super) symptom: Symptom,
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
    pub(in crate::verdicts) fn of_failure(
        failure: &DistinctFailure,
        check: &Check,
        facts: &Facts<'_>,
    ) -> Option<Self> {
        if failure.is_of_crash_state() {
            return None;
        }
        let observed = super::first_observed(check, facts.observations);
        let seen_wrong =
            failure.time.or(observed).or_else(|| check.moment(failure.violation.unwrap_or(0)))?;
        let symptom = Symptom::of(failure, check);
        let mut proofs = check.violations.iter().filter_map(Self::of_violation);
        let proof = proofs.find(|proof| proof.seen_wrong == seen_wrong);
        let nodes = match &proof {
            Some(proof) => proof.nodes.clone(),
            None => failed_nodes(symptom, seen_wrong, check, facts),
        };
        let node = nodes.first().copied();
        let seen_right = failure.seen_right.or_else(|| match symptom {
            Symptom::Divergence => divergence::earliest_start(facts),
            Symptom::Stall if check.reason() == Some(Reason::NodeBehind) => {
                last_advance(node, facts)
            }
            Symptom::Stall => last_served(node, seen_wrong, facts),
            Symptom::Crash => {
                last_served(node, seen_wrong, facts).max(last_ready(node?, seen_wrong, facts))
            }
            Symptom::Loss | Symptom::WrongAnswer => {
                let shown = || Self::of_violation(check.violations.get(failure.violation?)?);
                proof.or_else(shown)?.seen_right
            }
        });
        let seen_right = seen_right.map(|time| time.min(seen_wrong));
        Some(Self { seen_right, seen_wrong, nodes, symptom })
    }

    /// Returns the window from the contradicted operation of a proof, or else its first one, to its last answer.
    pub(super) fn of_violation(violation: &Violation) -> Option<Self> {
        let rows = &violation.operations;
        let answered = rows.iter().filter(|row| row.outcome != OutcomeKind::Info);
        let last = answered.max_by_key(|row| row.completed)?;
        let contradicted = violation.explanation.as_ref().and_then(|text| text.contradicted);
        let right = rows.iter().find(|row| Some(row.operation) == contradicted).or(rows.first());
        Some(Self {
            seen_right: right.map(|row| row.invoked),
            seen_wrong: last.completed?,
            nodes: Vec::from_iter(last.node),
            symptom: Symptom::WrongAnswer,
        })
    }
}

impl Symptom {
    fn of(failure: &DistinctFailure, check: &Check) -> Self {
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

/// Takes the window of each failure from the earliest of the `answers` of its kind. Its proof may be a later one.
pub(in crate::verdicts) fn date_by_first_misses(check: &mut Check, answers: &[WrongAnswer<'_>]) {
    if answers.is_empty() {
        return;
    }
    let of_proofs =
        Vec::from_iter(check.violations.iter().map(|proof| WrongAnswer::of(proof, answers)));
    check.annotate_failures(|failure| {
        let example = match failure.violation {
            Some(number) => of_proofs[number],
            None => answers.iter().find(|answer| completed(answer.operation) == failure.time),
        };
        let kind = example.map(|example| discriminant(&example.kind));
        let alike = answers.iter().filter(|answer| Some(discriminant(&answer.kind)) == kind);
        // An answer may tell of any moment since its invocation.
        let windows =
            alike.filter_map(|miss| Some((completed(miss.operation)?, miss.missed?.invoked)));
        if let Some((seen_wrong, seen_right)) = windows.min()
            && Some(seen_wrong) <= failure.time
        {
            failure.time = Some(seen_wrong);
            failure.seen_right = Some(seen_right);
        }
    });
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

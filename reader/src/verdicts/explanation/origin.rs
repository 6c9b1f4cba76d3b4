//! The lines under a headline: which node gave the wrong answer, which group held its key, and after which fault.
//!
//! A history records the node that a client asked, and not the node that produced the answer. So a follower is named
//! together with its leader, and neither is said to have served the request.

use super::circumstances::followed;
use super::scene::Scene;
use crate::records::Observation;
use crate::values::text::duration;
use crate::verdicts::facts::Injection;
use crate::verdicts::{Check, OutcomeKind, Verdict, Violation};
use faults::Receipt;
use history::{Nanos, NodeId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The fact of a failed check that holds its [`Origin`].
const FACT: &str = "origin";

/// Where and when the first failure of a check showed. A text is empty if it is unknown.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Origin {
    pub(super) node: String,
    pub(super) shard: String,
    fault: String,
    /// The nodes that `node` names.
    pub(super) nodes: Vec<NodeId>,
    /// The deposed leader that the node with the wrong answer followed.
    deposed: Option<NodeId>,
    /// The operation that the wrong answer conflicts with: its outcome, its invocation and its completion.
    conflict: Option<(OutcomeKind, Nanos, Nanos)>,
    /// The groups that held the keys.
    pub(super) groups: Vec<u64>,
    /// The keys of the wrong reads, if the system stores them under these names.
    pub(super) keys: Vec<String>,
}

impl Origin {
    /// Returns the labelled lines for the failure that the headline names.
    pub(crate) fn lines(checks: &[Check]) -> Vec<(&'static str, String)> {
        // Only that failure is given a fault.
        let failed = checks.iter().filter(|check| check.verdict == Verdict::Invalid);
        let origin =
            failed.map(Self::of).min_by_key(|one| one.fault.is_empty()).unwrap_or_default();
        let lines = [("Node", origin.node), ("Shard", origin.shard), ("Last fault", origin.fault)];
        lines.into_iter().filter(|(_, text)| !text.is_empty()).collect()
    }

    pub(in crate::verdicts) fn of(check: &Check) -> Self {
        check.facts.get(FACT).and_then(|fact| Self::deserialize(fact).ok()).unwrap_or_default()
    }

    pub(in crate::verdicts) fn store(self, check: &mut Check) {
        check.facts.insert(FACT.to_owned(), serde_json::json!(self));
    }

    /// Names the nodes of the wrong answer and of the answer that it contradicts.
    pub(super) fn new(
        violation: &Violation,
        keys: Vec<String>,
        observations: &[Observation],
    ) -> Self {
        let mut origin = Self { keys, ..Self::default() };
        let Some(explanation) = &violation.explanation else { return origin };
        let rows = &violation.operations;
        let row_of = |index: Option<u64>| rows.iter().find(|row| Some(row.operation) == index);
        let failed = rows.iter().rfind(|row| {
            row.outcome == OutcomeKind::Fail && Some(row.operation) != explanation.culprit
        });
        let conflict = row_of(explanation.contradicted).or(failed);
        origin.conflict = conflict.and_then(|row| Some((row.outcome, row.invoked, row.completed?)));
        let mut name = |index: Option<u64>| {
            let row = row_of(index)?;
            let (node, leader) = (row.node?, followed(row, observations));
            origin.nodes.extend([node].into_iter().chain(leader.map(|(leader, _)| leader)));
            if index == explanation.culprit {
                origin.deposed =
                    leader.and_then(|(leader, is_deposed)| is_deposed.then_some(leader));
            }
            let role = explanation.roles.iter().find(|role| role.operation == row.operation);
            Some(match (leader, role) {
                (Some((leader, is_deposed)), _) => {
                    let deposed = if is_deposed { "deposed " } else { "" };
                    format!(
                        "{node}, a follower that may have passed the request to its {deposed}leader {leader}"
                    )
                }
                (None, Some(role)) => format!("{node} ({})", role.text),
                (None, None) => node.to_string(),
            })
        };
        let unknown =
            || explanation.culprit.map(|_| "a node that the client did not record".to_owned());
        let Some(wrong) = name(explanation.culprit).or_else(unknown) else { return origin };
        let node_of = |index: Option<u64>| row_of(index).and_then(|row| row.node);
        let is_same = node_of(explanation.culprit) == node_of(explanation.contradicted);
        let earlier = name(explanation.contradicted).map(|node| match is_same {
            true => " It contradicts its own earlier answer.".to_owned(),
            false => format!(" It contradicts an answer from {node}."),
        });
        origin.node = format!("The wrong answer came from {wrong}.{}", earlier.unwrap_or_default());
        origin
    }

    /// Adds to the headline that the wrong answer came through a follower of a deposed leader.
    pub(in crate::verdicts) fn name_deposed(&self, violation: &mut Violation) {
        if let Some((leader, explanation)) = self.deposed.zip(violation.explanation.as_mut()) {
            explanation.headline += &format!(
                ", while {} was last seen following the deposed leader {leader}",
                self.nodes[0]
            );
        }
    }

    /// Describes the last effective fault before the failure, after the sentence about a `strike` if there is one.
    /// Adds the fault during the conflicting operation and the key's handover during the scene. If the last fault
    /// spared the named nodes, also adds the last fault of the scene that hit one of them.
    pub(in crate::verdicts) fn name_faults(
        &mut self,
        scene: &Scene,
        injections: &[Injection],
        receipts: &[Receipt],
        strike: Option<&str>,
    ) {
        let earlier =
            injections.iter().filter(|one| one.start <= scene.to && one.ineffective.is_none());
        let in_scene = earlier.clone().filter(|one| one.overlaps(scene.from, scene.to));
        let hits = |one: &Injection| one.targets().iter().any(|node| self.nodes.contains(node));
        let receipt = |fault: &Injection| receipts.iter().find(|one| one.id == fault.id);
        let moves_key = |one: &Injection| receipt(one).and_then(|one| self.moves_key(one));
        let last = earlier.clone().next_back();
        let describe = |one: &Injection| {
            let text = one.caption();
            let text = match moves_key(one) {
                Some(true) => format!("{} of the key's shard", one.fault),
                // An older handover may have brought the key to a previous group.
                Some(false) if last.is_some_and(|last| last.id == one.id) => {
                    format!("{} that handed over another shard", one.fault)
                }
                _ if one.fault == "pause" && !one.cut.is_empty() => text + " and cut off",
                _ => text,
            };
            timed(&text, one, scene.to)
        };
        let during = self.conflict.and_then(|(outcome, from, to)| {
            let label = match outcome {
                OutcomeKind::Fail => "During the failed operation",
                _ => "During the contradicted operation",
            };
            Some((label, earlier.clone().rfind(|one| one.overlaps(from, to))?))
        });
        let handover = in_scene.clone().rfind(|one| moves_key(one) == Some(true));
        let other = in_scene.clone().rfind(|one| hits(one));
        let others = handover.into_iter().chain(other).map(|one| ("Earlier", one));
        let none = || "None with a proven effect came before the failure".to_owned();
        let mut text = strike.map(str::to_owned).or(last.map(describe)).unwrap_or_else(none);
        let mut named = BTreeSet::from_iter(last.map(|one| one.id));
        for (label, fault) in during.into_iter().chain(others) {
            if named.insert(fault.id) {
                text += &format!(". {label}: {}", describe(fault));
            }
        }
        self.fault = text + ".";
    }

    /// Returns whether a handover filled a group that held a key. `None` for other faults, or if that is unknown.
    fn moves_key(&self, receipt: &Receipt) -> Option<bool> {
        let is_handover = matches!(receipt.fault.as_str(), "split" | "move");
        let group = receipt.evidence.get("group")?.as_u64()?;
        (is_handover && !self.groups.is_empty()).then(|| self.groups.contains(&group))
    }
}

fn timed(text: &str, fault: &Injection, failed: Nanos) -> String {
    let ago = |time: Nanos| duration(failed.0 - time.0);
    let start = ago(fault.start);
    match fault.end.filter(|end| *end < failed) {
        Some(end) => format!("{text}, from {start} to {} before the failure", ago(end)),
        None => format!("{text}, starting {start} before the failure"),
    }
}

//! The lines under a headline: which node gave the wrong answer, which group held its key, and what came before.
//!
//! A history records the node that a client asked, and not the node that produced the answer. So a follower is named
//! together with its leader, and neither is said to have served the request.

use super::circumstances::followed;
use super::effects::listed;
use super::first_sign::FirstSign;
use super::prelude::Prelude;
use super::suspects::AFTERMATH_NANOS;
use super::window::Window;
use super::{own_exits, terms};
use crate::evidence::facts::Facts;
use crate::failures::gravest_position;
use crate::{Check, CheckName, Explanation, OperationRow, OutcomeKind, Violation};
use faults::{NodeKind, Receipt};
use history::{Nanos, NodeId};
use records::Observation;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// Where and when the first failure of a check showed. A text is empty if it is unknown.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Origin {
    pub(super) node: String,
    /// Whether `node` says that another node may have produced the answer.
    pub(super) is_forwarded: bool,
    /// Whether the failure is a lost write, or may be one. Only the JSON shows this.
    pub(super) is_loss: bool,
    kind: String,
    pub(super) shard: String,
    #[serde(flatten)]
    prelude: Prelude,
    #[serde(skip_serializing_if = "Option::is_none")]
    first_sign: Option<FirstSign>,
    /// An exit before the failure that was not injected.
    #[serde(skip_serializing_if = "String::is_empty")]
    exit: String,
    /// The terms that went back before the failure.
    #[serde(skip_serializing_if = "String::is_empty")]
    terms: String,
    /// The nodes of the failure, starting with the one at which it showed.
    nodes: Vec<NodeId>,
    /// The deposed leader that the node with the wrong answer followed.
    deposed: Option<NodeId>,
    /// The operation that the wrong answer conflicts with: its outcome, its invocation and its completion.
    conflict: Option<(OutcomeKind, Nanos, Nanos)>,
    /// The groups that held the keys. Only the JSON shows them.
    pub(super) groups: Vec<u64>,
    /// The keys of the wrong reads, if the system stores them under these names.
    pub(super) keys: Vec<String>,
}

impl Origin {
    /// Returns all labelled lines for the failure that the headline names.
    pub fn lines(checks: &[Check]) -> Vec<(&'static str, String)> {
        [Self::fault_lines(checks), Self::detail_lines(checks)].concat()
    }

    /// Returns the labelled lines that say when the failure began and what may have caused it, the likeliest first.
    pub fn fault_lines(checks: &[Check]) -> Vec<(&'static str, String)> {
        let origin = Self::of_gravest(checks);
        let faults = origin.prelude.fault.lines().map(|line| ("Fault", line.to_owned()));
        let first_sign = origin.first_sign.iter().map(|sign| ("First seen", sign.sentence()));
        without_empty(
            first_sign.chain(faults).chain([("Terms", origin.terms), ("Exit", origin.exit)]),
        )
    }

    /// Returns the first wrong answer of the failure that the headline names, if the proof shows a later one.
    pub fn first_sign(checks: &[Check]) -> Option<FirstSign> {
        Self::of_gravest(checks).first_sign
    }

    /// Returns the labelled lines that a reader of the proof can do without.
    pub fn detail_lines(checks: &[Check]) -> Vec<(&'static str, String)> {
        let origin = Self::of_gravest(checks);
        let places = [("Node", origin.node), ("Kind", origin.kind), ("Shard", origin.shard)];
        without_empty(places.into_iter().chain(origin.prelude.detail_lines()))
    }

    fn of_gravest(checks: &[Check]) -> Self {
        gravest_position(checks).map(|at| Self::of(&checks[at])).unwrap_or_default()
    }

    /// Returns whether the drawing of the first violation shows the fault that took effect at `start`.
    pub(crate) fn fault_filter(check: &Check) -> impl Fn(Nanos) -> bool + use<> {
        let starts = Self::of(check).prelude.starts;
        move |start| starts.as_ref().is_none_or(|starts| starts.contains(&start))
    }

    /// Returns whether the faults to name have been chosen.
    pub(super) fn has_faults(&self) -> bool {
        self.prelude.starts.is_some()
    }

    pub(crate) fn of_fault(fault: String) -> Self {
        let mut origin = Self::default();
        origin.prelude.fault = fault;
        origin
    }

    /// Forgets the nodes and their leaders, which are those of the map in a cluster with shards.
    pub(super) fn without_leaders(self) -> Self {
        Self { keys: self.keys, is_loss: self.is_loss, ..Self::default() }
    }

    pub(crate) fn of(check: &Check) -> Self {
        check.details.origin.clone().unwrap_or_default()
    }

    pub(crate) fn store(self, check: &mut Check) {
        check.details.origin = Some(self);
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
        let culprit = row_of(explanation.culprit);
        let contradicted = row_of(explanation.contradicted);
        if let Some(row) = contradicted.or(failed)
            && let Some(completed) = row.completed
        {
            origin.conflict = Some((row.outcome, row.invoked, completed));
        }

        if explanation.culprit.is_none() {
            let nodes = BTreeSet::from_iter(rows.iter().filter_map(|row| row.node));
            if !nodes.is_empty() {
                origin.node = format!("The answers came from {}.", listed(nodes));
            }
            return origin;
        }

        origin.node = origin.add_answers(culprit, contradicted, explanation, observations);
        origin
    }

    /// Records the nodes of the wrong answer and of the answer that it contradicts. Returns sentences that name them.
    fn add_answers(
        &mut self,
        culprit: Option<&OperationRow>,
        contradicted: Option<&OperationRow>,
        explanation: &Explanation,
        observations: &[Observation],
    ) -> String {
        let wrong = culprit.and_then(|row| self.add_node(row, explanation, observations));
        let wrong = wrong.as_deref().unwrap_or("a node that the client did not record");
        let mut text = format!("The wrong answer came from {wrong}.");
        if let Some(row) = contradicted
            && let Some(name) = self.add_node(row, explanation, observations)
        {
            if culprit.is_some_and(|culprit| culprit.node == row.node) {
                text += " It contradicts its own earlier answer.";
            } else {
                text += &format!(" It contradicts an answer from {name}.");
            }
        }
        text
    }

    /// Records the node of an operation and the leader that it followed. Returns a description of the node.
    fn add_node(
        &mut self,
        row: &OperationRow,
        explanation: &Explanation,
        observations: &[Observation],
    ) -> Option<String> {
        let node = row.node?;
        self.nodes.push(node);
        let Some((leader, is_deposed)) = followed(row, observations) else {
            return match explanation.roles.iter().find(|role| role.operation == row.operation) {
                Some(role) => Some(format!("{node} ({})", role.text)),
                None => Some(node.to_string()),
            };
        };
        self.nodes.push(leader);
        if explanation.culprit == Some(row.operation) {
            self.is_forwarded = true;
            self.deposed = is_deposed.then_some(leader);
        }
        let deposed = if is_deposed { "deposed " } else { "" };
        Some(format!(
            "{node}, a follower that may have passed the request to its {deposed}leader {leader}"
        ))
    }

    /// Adds to the headline that the wrong answer came through a follower of a deposed leader.
    pub(crate) fn name_deposed(&self, violation: &mut Violation) {
        if let Some((leader, explanation)) = self.deposed.zip(violation.explanation.as_mut()) {
            explanation.headline += &format!(
                ", while {} was last seen following the deposed leader {leader}",
                self.nodes[0]
            );
        }
    }

    /// Says what came before the failure of `check`, whose proof ends at `to`.
    pub(crate) fn name_faults(
        &mut self,
        check: &Check,
        mut window: Window,
        to: Nanos,
        facts: &Facts<'_>,
        receipts: &[Receipt],
    ) {
        let rows = check.violations.first().map_or(&[][..], |first| &first.operations);
        if self.nodes.is_empty() && self.shard.is_empty() && !self.is_forwarded {
            self.nodes.extend(check.failed_nodes());
            self.nodes.extend(rows.iter().filter_map(|row| row.node));
        }

        let proof = check.violations.first();
        self.first_sign = proof.and_then(|proof| FirstSign::find(&window, proof, facts.history));

        // A proof may need answers that came after the wrong one.
        window.seen_wrong = window.seen_wrong.min(to);
        // The proof of a loss marks a final read, which may come long after the first miss.
        let explanation = check.violations.first().and_then(|first| first.explanation.as_ref());
        let culprit = explanation.and_then(|explanation| explanation.culprit);
        let is_marked_later =
            rows.iter().any(|row| Some(row.operation) == culprit && row.invoked > to);
        let event = if is_marked_later { "the loss first showed" } else { "the failure" };
        self.prelude = Prelude::new(&window, event, to, facts, receipts);
        self.terms = terms::falls(facts, to);

        if !check.is(CheckName::Crashes) {
            let from = window.seen_right.unwrap_or(window.seen_wrong);
            let recent = Nanos(from.0.saturating_sub(AFTERMATH_NANOS));
            // An exit matters only if it was recent, unless the damage of this failure lasts.
            let since = if is_lasting(check) { Nanos(0) } else { recent };
            self.exit =
                own_exits::sentence(facts.observations, since..to, &self.nodes).unwrap_or_default();
        }
    }

    /// Says of which kinds the nodes of the failure are.
    pub(crate) fn name_kinds<'a>(&mut self, kinds: impl Iterator<Item = &'a NodeKind>) {
        let texts = kinds.filter_map(|kind| {
            let nodes = listed(kind.nodes.iter().filter(|node| self.nodes.contains(node)));
            (!nodes.is_empty()).then(|| format!("{} ({nodes})", kind.name))
        });
        self.kind = listed(texts);
    }
}

fn without_empty(
    lines: impl Iterator<Item = (&'static str, String)>,
) -> Vec<(&'static str, String)> {
    lines.filter(|(_, text)| !text.is_empty()).collect()
}

/// Returns whether the cause may lie long before the failure: a replica keeps its damage, and a stuck system stays so.
fn is_lasting(check: &Check) -> bool {
    check.is(CheckName::Replicas) || check.is(CheckName::Recovery)
}

//! Finds nodes that do not answer clients. Such a node can give no wrong answer, so the run has not tested it.
//!
//! A refusal is an answer: the followers of a correct system may refuse every request. During the work, faults may keep
//! a node from answering. After the last heal, each node is asked again and again, and must answer every function.
//! If a client program follows a redirect, both nodes have answered.
//!
//! Drivers have countless names for a node that they cannot reach, such as `OperationalError`. So the error of a client
//! program is a refusal only if it says so.

use crate::checks::recovery::asked;
use crate::evidence::facts::Facts;
use history::{Nanos, NodeId, Outcome};
use records::UNKNOWN_ERROR;
use records::event::Phase;
use records::recovery::{UNKNOWN_REDIRECT, is_redirect};
use std::collections::{BTreeMap, BTreeSet};

/// The advice for a run with such a node.
pub(super) const HINT: &str = "the node's log may say why; a node that cannot serve a request should refuse it, \
    and its client should report `fail` with the error `redirect` or `rejected`";

/// Parts of errors that a client reports without having heard from a node, in lower case.
const NOT_FROM_NODE: [&str; 12] = [
    "timeout",
    "timed",
    "deadline",
    "conn",
    "socket",
    "oserror",
    "broken",
    "unreach",
    "not-sent",
    "unspeakable",
    "unsupported",
    "client-",
];

/// Parts of the errors by which a client program reports a refusal, in lower case. Redirects are refusals too.
const REFUSALS: [&str; 9] = [
    "reject",
    workloads::MISMATCH,
    workloads::CONFLICT,
    "leader",
    "quorum",
    "backup",
    "loading",
    "starting",
    "busy",
];

/// Names the nodes that answered nothing at all, or else those that left a function unanswered after the last heal.
/// Returns `None` if there are none, or if the run ended before every node was asked.
pub(super) fn describe(facts: &Facts<'_>) -> Option<String> {
    let settle = facts.phase(Phase::Settle)?;
    let NodeAnswers { ever_answered, unanswered } = node_answers(facts, settle);
    let (first_function, _) = *unanswered.first()?;
    let nodes = unanswered.iter().map(|(_, node)| *node);
    let silent_nodes = listed(nodes.filter(|node| !ever_answered.contains(node)));
    if !silent_nodes.is_empty() {
        return Some(format!("{silent_nodes} never answered a client"));
    }
    let of_first_function = unanswered.iter().filter(|(f, _)| *f == first_function);
    let nodes = listed(of_first_function.map(|(_, node)| *node));
    Some(format!("{nodes} answered no {first_function} at the end of the run"))
}

struct NodeAnswers<'a> {
    /// The nodes that answered any operation of the run.
    ever_answered: BTreeSet<NodeId>,
    /// Each function that a node was asked for after the work and never answered then, sorted by function.
    unanswered: Vec<(&'a str, NodeId)>,
}

/// Collects which nodes answered. `settle` is the start of the phase after the last heal.
fn node_answers<'a>(facts: &Facts<'a>, settle: Nanos) -> NodeAnswers<'a> {
    let mut ever_answered = BTreeSet::new();
    // For each function and node, whether any operation since the settle phase began was answered.
    let mut answered_at_end: BTreeMap<(&str, NodeId), bool> = BTreeMap::new();
    for operation in &facts.history.operations {
        let node = if facts.own_clients { operation.node } else { asked(operation) };
        let Some(node) = node else { continue };

        // A client that names another node has followed a redirect, whatever that node said.
        let is_error_from_node = facts.own_clients || operation.node != Some(node);
        let is_answered = is_answer(&operation.outcome, is_error_from_node);
        if is_answered {
            ever_answered.insert(node);
            ever_answered.extend(operation.node);
        }

        // A function that may block in some state need not be answered, except on the keys that test the recovery.
        let is_of_recovery =
            operation.key.as_deref().is_some_and(|key| key.starts_with("recovery-"));
        let needs_answer =
            operation.invoked >= settle && (is_of_recovery || !facts.may_wait(&operation.f));
        if needs_answer {
            *answered_at_end.entry((&operation.f, node)).or_default() |= is_answered;
        }
    }

    // The check `crashes` reports a node that is down.
    let crashed = facts.crashed_nodes();
    answered_at_end.retain(|(_, node), is_answered| !*is_answered && !crashed.contains(node));
    NodeAnswers { ever_answered, unanswered: answered_at_end.into_keys().collect() }
}

/// Returns whether the outcome shows that the node answered. With `is_from_node`, an error need not name a refusal.
fn is_answer(outcome: &Outcome, is_from_node: bool) -> bool {
    match outcome {
        Outcome::Ok { .. } => true,
        Outcome::Fail { error, .. } => {
            let error = error.as_deref().unwrap_or_default().to_lowercase();
            let has = |parts: &[&str]| parts.iter().any(|part| error.contains(part));
            let may_be_refusal = is_from_node || has(&REFUSALS);
            is_redirect(&error) || (may_be_refusal && !has(&NOT_FROM_NODE))
        }
        // Nodes may refuse with error codes of their own, which are indefinite.
        Outcome::Info { error, .. } => {
            matches!(error.as_deref(), Some(UNKNOWN_ERROR | UNKNOWN_REDIRECT))
        }
    }
}

fn listed(nodes: impl Iterator<Item = NodeId>) -> String {
    let nodes: BTreeSet<NodeId> = nodes.collect();
    nodes.iter().map(NodeId::to_string).collect::<Vec<_>>().join(", ")
}

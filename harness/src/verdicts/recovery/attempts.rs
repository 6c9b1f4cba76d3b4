//! Finds out how soon each node served again after the last heal.
//!
//! The nodes of a system from a file may divide the work, so that only a leader or the owner of a key serves. Such a
//! node has recovered when it sends its clients to the right place: its client follows the redirect and names the node
//! that answered, or reports the redirect as its error. Some node must then really serve.

use crate::verdicts::causes::starvation::Wait;
use crate::verdicts::facts::{Facts, completed};
use crate::verdicts::is_redirect;
use history::{Nanos, NodeId, Operation, Outcome};
use std::time::Duration;
use workloads::Properties;

/// The prefix of the errors of operations that were not sent, because the client program was not ready.
const NOT_SENT: &str = "client-not-";

/// Something that must succeed after the last heal.
pub(super) struct Requirement<'a> {
    /// What must succeed, such as `write through n2`.
    pub(super) what: String,
    pub(super) attempts: Vec<&'a Operation>,
    /// The time from the first attempt to the first success, or to the end of the last attempt. `None` if there was no
    /// attempt.
    pub(super) wait: Option<Wait>,
    /// How long no attempt was open before the first success began.
    pub(super) unasked: Duration,
}

impl<'a> Requirement<'a> {
    fn new(
        what: String,
        attempts: impl Iterator<Item = &'a Operation>,
        is_success: impl Fn(&Operation) -> bool,
    ) -> Self {
        let attempts: Vec<&Operation> = attempts.collect();
        let ends = || attempts.iter().filter_map(|op| Some((completed(op)?, *op)));
        let success = ends().filter(|(_, op)| is_success(op)).min_by_key(|(end, _)| *end);
        let last = success.or_else(|| ends().max_by_key(|(end, _)| *end));
        let wait = attempts.iter().map(|op| op.invoked).min().map(|from| Wait {
            from,
            to: last.map_or(from, |(end, _)| end),
            has_ended: success.is_some(),
        });
        let unasked = success.and_then(|(_, success)| {
            let earlier = ends().filter(|(_, op)| op.invoked < success.invoked);
            success.invoked.0.checked_sub(earlier.map(|(end, _)| end.0).max()?)
        });
        Self { what, attempts, wait, unasked: Duration::from_nanos(unasked.unwrap_or(0)) }
    }
}

/// Returns the results of writes and of reads through each live node.
pub(super) fn requirements<'a>(
    facts: &Facts<'a>,
    properties: &Properties,
    live: &[NodeId],
    healed: Nanos,
) -> Vec<Requirement<'a>> {
    let only_reads = |f: &str| properties.reads.contains(&f);
    let later = facts.history.operations.iter().filter(|op| op.invoked >= healed && was_sent(op));
    let later: Vec<&Operation> = later.collect();
    let of_kind = |reads: bool| later.iter().copied().filter(move |op| only_reads(&op.f) == reads);
    let may_redirect = !facts.own_clients && !facts.lacks_opening();
    // Require only the kinds of operation that the workload has: it may be read-only or write-only.
    let has = |reads: bool| facts.functions.iter().any(|f| only_reads(f) == reads);
    let kinds = [("write", false), ("read", true)].into_iter().filter(|(_, reads)| has(*reads));
    let mut required = Vec::new();
    for node in live.iter().copied() {
        for (what, reads) in kinds.clone() {
            let attempts = of_kind(reads)
                .filter(|op| op.node == Some(node) || may_redirect && asked(op) == Some(node));
            let serves = |op: &Operation| is_ok(op) || may_redirect && redirects(op, node);
            required.push(Requirement::new(format!("{what} through {node}"), attempts, serves));
        }
    }
    for (what, reads) in kinds.filter(|_| may_redirect) {
        if of_kind(reads).any(|op| asked(op).is_some_and(|node| redirects(op, node))) {
            required.push(Requirement::new(
                format!("{what} through any node"),
                of_kind(reads),
                is_ok,
            ));
        }
    }
    // A replica may serve only watches and read-only transactions, so also require that some node accepts a change.
    let changes_nothing = |op: &Operation| changes_nothing(op, properties.subscriptions);
    if of_kind(false).any(changes_nothing) {
        let changes = of_kind(false).filter(|op| !changes_nothing(op));
        required.push(Requirement::new("change".to_owned(), changes, is_ok));
    }
    required
}

/// Returns the node that the invocation names, or else the node that answered.
pub(in crate::verdicts) fn asked(operation: &Operation) -> Option<NodeId> {
    operation.unusual.as_ref().and_then(|unusual| unusual.asked).or(operation.node)
}

/// Returns whether the operation failed after `node` had sent it to another node.
fn redirects(operation: &Operation, node: NodeId) -> bool {
    let Outcome::Fail { error, .. } = &operation.outcome else { return false };
    operation.node != Some(node) || error.as_deref().is_some_and(is_redirect)
}

pub(super) fn is_ok(operation: &Operation) -> bool {
    matches!(operation.outcome, Outcome::Ok { .. })
}

pub(super) fn was_sent(operation: &Operation) -> bool {
    !matches!(&operation.outcome, Outcome::Fail { error: Some(error), .. } if error.starts_with(NOT_SENT))
}

/// Returns whether an operation is a subscription, such as a watch, or a read-only transaction.
pub(super) fn changes_nothing(operation: &Operation, subscriptions: &[&str]) -> bool {
    match operation.f.as_str() {
        "txn" => operation.input.as_array().into_iter().flatten().all(|step| step[0] == "r"),
        f => subscriptions.contains(&f),
    }
}

//! Keeps the violations of a lock that no other violation explains.
//!
//! One mistake breaks several rules. A node that answers from an old state revives tokens and leases, and renews leases
//! that then end early. So the history is judged again as if that node were allowed to lag. A violation that changed
//! the state explains those that follow from it: see [`explains`].

use super::operation::{LockFunction, LockOperation};
use crate::promise::PromiseViolation;
use crate::{Rule, TimedOperation};
use history::{NodeId, value_text};
use std::collections::{BTreeSet, HashSet};

/// A violation can only explain those of later rules.
const CAUSES_FIRST: [Rule; 7] = [
    Rule::IssuedTwice,
    Rule::UnissuedToken,
    Rule::LeaseRevived,
    Rule::ReleasedTwice,
    Rule::TokenRevived,
    Rule::LateWrite,
    Rule::LeaseEndedEarly,
];

/// Returns a violation that stale answers have caused, and the operations without the answers that may be stale.
/// Returns `None` if no node is seen to lag.
pub(super) fn without_stale_answers<'a>(
    violations: &[PromiseViolation],
    operations: &[LockOperation<'a>],
) -> Option<(PromiseViolation, Vec<LockOperation<'a>>)> {
    let outdated = outdated_answers(operations);
    let is_graver = |rule| matches!(rule, Rule::IssuedTwice | Rule::UnissuedToken);
    let graver = Vec::from_iter(violations.iter().filter(|found| is_graver(found.rule)));

    let mut stale = Vec::new();
    let mut lagging: BTreeSet<Option<NodeId>> = BTreeSet::new();
    for found in violations {
        if !matches!(found.rule, Rule::TokenRevived | Rule::LeaseRevived)
            || graver.iter().any(|cause| explains(cause, &found.operations, operations))
        {
            continue;
        }
        for answer in look_up(&found.operations, operations) {
            if outdated.contains(&answer.recorded.index) {
                lagging.insert(answer.recorded.node);
                stale.push(found);
            }
        }
    }

    // Tokens come first, so that chance does not decide under which rule a run lists the same mistake.
    let first = stale
        .into_iter()
        .min_by_key(|found| (found.rule != Rule::TokenRevived, found.evidence.seen_wrong()))?;
    let invented = invented_values(operations);
    let may_be_stale = |operation: &LockOperation<'_>| {
        lagging.contains(&operation.recorded.node)
            && !invented.contains(&operation.recorded.index)
            && (operation.function == LockFunction::Read
                || outdated.contains(&operation.recorded.index))
    };
    let rest = operations.iter().copied().filter(|operation| !may_be_stale(operation));
    Some((first.clone(), rest.collect()))
}

/// Returns the indexes of the reads that show a value which no client wrote. No other violation explains that.
pub(super) fn invented_values(operations: &[LockOperation<'_>]) -> HashSet<u64> {
    let written =
        HashSet::<_>::from_iter(operations.iter().filter_map(|write| match write.function {
            LockFunction::Write { value, .. } => Some((write.lock(), Some(value))),
            _ => None,
        }));
    let reads = operations.iter().filter(|read| read.function == LockFunction::Read);
    let invented = reads.filter(|read| {
        let value = read.answer.map(|answer| &answer["value"]).filter(|value| !value.is_null());
        value.is_some_and(|value| !written.contains(&(read.lock(), value.as_u64())))
    });
    invented.map(|read| read.recorded.index).collect()
}

/// Returns the indexes of the answers that change nothing, and after which the next change was made through another
/// node. Only then can their node have been deposed or cut off.
fn outdated_answers(operations: &[LockOperation<'_>]) -> HashSet<u64> {
    let mut outdated = HashSet::new();
    // The node through which the next change was made. The loop runs backwards in time.
    let mut next_change = None;
    for operation in operations.iter().rev().filter(|operation| operation.answer.is_some()) {
        let is_change = match operation.function {
            LockFunction::Grant { .. } | LockFunction::Revoke { .. } => true,
            LockFunction::Renew { .. } | LockFunction::Read => false,
            _ => operation.token_in_force().is_some(),
        };
        let node = operation.recorded.node;
        if is_change {
            next_change = Some(node);
        } else if next_change.is_some_and(|other| other != node) {
            outdated.insert(operation.recorded.index);
        }
    }
    outdated
}

/// Returns for each rule the first violation that none of an earlier rule explains.
pub(super) fn unexplained(
    violations: &[PromiseViolation],
    operations: &[LockOperation<'_>],
) -> Vec<PromiseViolation> {
    let mut kept = Vec::new();
    let mut causes: Vec<&PromiseViolation> = Vec::new();
    for rule in CAUSES_FIRST {
        let of_rule = violations.iter().filter(|found| found.rule == rule);
        let is_own = |found: &&PromiseViolation| {
            !causes.iter().any(|cause| explains(cause, &found.operations, operations))
        };
        kept.extend(of_rule.clone().find(is_own).cloned());
        causes.extend(of_rule);
    }
    kept.extend(violations.iter().filter(|found| !CAUSES_FIRST.contains(&found.rule)).cloned());
    kept
}

/// Returns whether `cause` explains the violation that has this `proof`. It must have happened meanwhile, to one of the
/// same locks or leases. A system that issues a token twice has forgotten its state, and with it any lock.
pub(super) fn explains(
    cause: &PromiseViolation,
    proof: &[u64],
    operations: &[LockOperation<'_>],
) -> bool {
    let shown = || look_up(proof, operations);
    let times = || shown().map(|operation| TimedOperation::from(operation.recorded));
    let is_meanwhile = times().any(|time| time.invoked <= cause.evidence.seen_wrong())
        && times().any(|time| time.completed >= cause.evidence.seen_right());
    let shares_object = || {
        look_up(&cause.operations, operations).any(|a| shown().any(|b| have_common_object(a, b)))
    };
    is_meanwhile && (cause.rule == Rule::IssuedTwice || shares_object())
}

fn have_common_object(a: &LockOperation<'_>, b: &LockOperation<'_>) -> bool {
    let lease = |operation: &LockOperation<'_>| match operation.function {
        LockFunction::Grant { .. } => operation.answer.map(value_text),
        LockFunction::Renew { lease }
        | LockFunction::Revoke { lease }
        | LockFunction::Acquire { lease } => Some(value_text(lease)),
        _ => None,
    };
    let names_lock = |operation: &LockOperation<'_>| {
        lease(operation).is_none() || matches!(operation.function, LockFunction::Acquire { .. })
    };
    (lease(a).is_some() && lease(a) == lease(b))
        || (names_lock(a) && names_lock(b) && a.lock() == b.lock())
}

fn look_up<'o, 'a>(
    indexes: &'o [u64],
    operations: &'o [LockOperation<'a>],
) -> impl Iterator<Item = &'o LockOperation<'a>> {
    indexes.iter().filter_map(|index| {
        let place = operations.binary_search_by_key(index, |operation| operation.recorded.index);
        operations.get(place.ok()?)
    })
}

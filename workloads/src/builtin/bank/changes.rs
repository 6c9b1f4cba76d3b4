//! Says what changed between the last read with the right total and the first read with a wrong one.

use super::reads::Balances;
use super::{Read, transfer};
use crate::TimedOperation;
use crate::promise::{failed, precedes};
use history::Operation;

/// The search tries every subset of the transfers, so it handles at most this many.
const TRANSFERS_LIMIT: usize = 10;
/// The maximum number of changed accounts that a sentence lists.
const ACCOUNTS_LIMIT: usize = 8;

/// A transfer that may have taken effect between two reads.
struct Transfer<'a> {
    operation: &'a Operation,
    from: String,
    to: String,
    amount: i128,
}

/// Returns sentences on the difference between two reads, and the transfers that these sentences rest on.
pub(super) fn describe<'a>(
    right: &Read<'_>,
    wrong: &Read<'_>,
    operations: &'a [Operation],
) -> (Vec<String>, Vec<&'a Operation>) {
    let mut changes = Balances::new();
    let mut texts = Vec::new();
    for (account, now) in &wrong.balances {
        let before = right.balances.get(account).copied().unwrap_or(0);
        if before != *now {
            changes.insert(account.clone(), now - before);
            texts.push(format!("{account} from {before} to {now}"));
        }
    }

    if !right.balances.keys().eq(wrong.balances.keys()) || texts.len() > ACCOUNTS_LIMIT {
        return (Vec::new(), Vec::new());
    }
    let mut sentences =
        vec![format!("Between the two reads, these balances changed: {}.", texts.join(", "))];

    let transfers = transfers_between(right.operation, wrong.operation, operations);
    let Some((torn, whole)) = fit(&changes, &transfers) else { return (sentences, Vec::new()) };
    let Transfer { operation, from, to, amount } = torn;
    let half = match wrong.total() < right.total() {
        true => format!("left {from}, but had not reached {to}"),
        false => format!("reached {to}, but had not left {from}"),
    };
    let others = if whole.is_empty() { "" } else { ", and the other transfers were complete" };
    sentences.push(format!(
        "That fits if the {amount} of {}'s transfer had {half}{others}.",
        operation.process
    ));
    (sentences, whole.into_iter().chain([*operation]).collect())
}

fn transfers_between<'a>(
    right: &Operation,
    wrong: &Operation,
    operations: &'a [Operation],
) -> Vec<Transfer<'a>> {
    let is_between = |operation: &&Operation| {
        let has_ended = TimedOperation::from(*operation).completed < right.invoked;
        !(failed(operation)
            || has_ended
            || precedes(operation, right)
            || precedes(wrong, operation))
    };
    let parse = |operation| {
        let (from, to, amount) = transfer(operation).ok()?;
        Some(Transfer { operation, from, to, amount: amount.parse::<i64>().ok()?.into() })
    };
    operations.iter().filter(is_between).filter_map(parse).collect()
}

/// Finds half a transfer and the fewest whole ones that add up to `changes`.
fn fit<'t, 'a>(
    changes: &Balances,
    transfers: &'t [Transfer<'a>],
) -> Option<(&'t Transfer<'a>, Vec<&'a Operation>)> {
    if transfers.len() > TRANSFERS_LIMIT {
        return None;
    }
    // Each bit of a choice says whether one transfer is whole.
    let mut choices = Vec::from_iter(0..1_u32 << transfers.len());
    choices.sort_by_key(|choice| choice.count_ones());

    choices.into_iter().find_map(|choice| {
        let (whole, others): (Vec<_>, Vec<_>) =
            transfers.iter().enumerate().partition(|(place, _)| choice & (1 << place) != 0);
        // Undo the whole transfers. What is left must be one side of another transfer.
        let mut rest = changes.clone();
        for (_, Transfer { from, to, amount, .. }) in &whole {
            *rest.entry(from.clone()).or_default() += amount;
            *rest.entry(to.clone()).or_default() -= amount;
        }
        rest.retain(|_, change| *change != 0);

        let [(account, change)] = Vec::from_iter(&rest)[..] else { return None };
        let (_, torn) = others.into_iter().find(|(_, Transfer { from, to, amount, .. })| {
            *amount > 0
                && (account == from && *change == -amount || account == to && change == amount)
        })?;
        Some((torn, whole.iter().map(|(_, transfer)| transfer.operation).collect()))
    })
}

//! Compares the reads of a bank with its total and its accounts.

use super::reads::Balances;
use super::{Read, changes};
use crate::promise::{PromiseViolation, pluralized, precedes, truncated};
use crate::{FailureEvidence, Rule};
use history::Operation;
use std::collections::HashMap;

/// The reads, split by whether some property has the expected value.
#[derive(Default)]
pub(super) struct ReadComparison<'a> {
    pub(super) right: Vec<&'a Read<'a>>,
    wrong: Vec<&'a Read<'a>>,
}

impl<'a> ReadComparison<'a> {
    /// Returns the first wrong answer, and the last right read that had ended before it began.
    fn turning_point(&self) -> Option<(Option<&'a Read<'a>>, &'a Read<'a>)> {
        let wrong = *self.wrong.iter().min_by_key(|read| read.operation.end)?;
        let mut right = self.right.iter().copied();
        Some((right.rfind(|read| precedes(read.operation, wrong.operation)), wrong))
    }
}

/// Compares the `property` of each read with `expected`, or with the most common value if `expected` is `None`.
pub(super) fn compare_reads<'a, T: Clone + Eq + std::hash::Hash>(
    reads: &[&'a Read<'a>],
    property: &dyn Fn(&Read<'_>) -> T,
    expected: Option<T>,
) -> ReadComparison<'a> {
    let mut counts: HashMap<T, (usize, usize)> = HashMap::new();
    for (place, read) in reads.iter().enumerate() {
        // Of two equally common values, the one that was read first ranks higher.
        let earliness = reads.len() - place;
        let (count, _) = counts.entry(property(read)).or_insert((0, earliness));
        *count += 1;
    }
    let most_common = || counts.into_iter().max_by_key(|(_, rank)| *rank).map(|(value, _)| value);
    let Some(expected) = expected.or_else(most_common) else { return ReadComparison::default() };
    let (right, wrong): (Vec<_>, Vec<_>) =
        reads.iter().copied().partition(|read| property(read) == expected);
    ReadComparison { right, wrong }
}

/// Reports the read `wrong`, which came after `last_right`. If the header states no balances, it is compared with `other`.
fn finding(
    rule: Rule,
    (last_right, wrong): (Option<&Read<'_>>, &Read<'_>),
    other: Option<&Read<'_>>,
    sentence: String,
    objects: Vec<String>,
) -> PromiseViolation {
    let proof = Vec::from_iter(
        [last_right, other, Some(wrong)].into_iter().flatten().map(|read| read.operation),
    );
    let evidence =
        FailureEvidence::new(last_right.map(|read| read.operation), wrong.operation, objects);
    PromiseViolation::new(rule, &proof, sentence, evidence)
}

/// Reports the first read with wrong accounts, by comparing it with the initial balances, or else with another read.
pub(super) fn wrong_accounts(
    reads: &ReadComparison<'_>,
    initial: Option<&Balances>,
) -> Option<PromiseViolation> {
    let point @ (last_right, read) = reads.turning_point()?;
    let names = |balances: &Balances| {
        truncated(balances.keys().map(String::as_str).collect::<Vec<_>>().join(", "))
    };

    let found = if let Some(initial) = initial {
        let (seen, expected) = (names(&read.balances), names(initial));
        let sentence = format!("{} saw the accounts {seen}, not {expected}.", read.reader());
        finding(Rule::WrongAccounts, point, None, sentence, Vec::new())
            .with_culprit(read.operation, format!("the accounts are {expected}"))
    } else {
        let other = last_right.or(reads.right.first().copied())?;
        let (first, second) = in_order(read, other);
        let sentence = format!(
            "{} saw the accounts {}, and {} saw {}, but accounts neither appear nor vanish.",
            first.reader(),
            names(&first.balances),
            second.reader(),
            names(&second.balances)
        );
        finding(Rule::WrongAccounts, point, Some(other), sentence, Vec::new())
    };

    let count = pluralized(reads.wrong.len(), "read");
    Some(PromiseViolation {
        message: format!("{count} without some account, or with an unknown one"),
        ..found
    })
}

/// Reports the first read with a wrong total, by comparing it with the initial `total`, or else with another read.
pub(super) fn wrong_total(
    reads: &ReadComparison<'_>,
    total: Option<i128>,
    operations: &[Operation],
) -> Option<PromiseViolation> {
    let point @ (last_right, read) = reads.turning_point()?;
    let objects = vec!["the total".to_owned()];
    let mut found = if let Some(total) = total {
        let sentence = format!("{} saw a total of {}, not {total}.", read.reader(), read.total());
        finding(Rule::WrongTotal, point, None, sentence, objects)
            .with_culprit(read.operation, format!("these balances add up to {}", read.total()))
    } else {
        let other = last_right.or(reads.right.first().copied())?;
        let (first, second) = in_order(read, other);
        let sentence = format!(
            "{} saw a total of {}, and {} saw {}, but transfers do not change the total.",
            first.reader(),
            first.total(),
            second.reader(),
            second.total()
        );
        finding(Rule::WrongTotal, point, Some(other), sentence, objects)
    };
    found.message = format!("{} with a wrong total", pluralized(reads.wrong.len(), "read"));

    if let Some(right) = last_right {
        let (sentences, transfers) = changes::describe(right, read, operations);
        found.sentences.extend(sentences);
        found.operations.extend(transfers.iter().map(|transfer| transfer.index));
    }
    Some(found)
}

pub(super) fn find_negative_balance(reads: &[&Read<'_>]) -> Option<PromiseViolation> {
    let (wrong, right) =
        reads.iter().copied().partition(|read| read.balances.values().any(|balance| *balance < 0));
    let reads = ReadComparison { right, wrong };
    let point @ (_, read) = reads.turning_point()?;
    let (account, balance) = read.balances.iter().find(|(_, balance)| **balance < 0)?;

    let headline = format!("{} saw {balance} in account {account}", read.reader());
    let sentence = format!("{headline}. If that is allowed, use `--workload bank-overdraft`.");
    let found =
        finding(Rule::NegativeBalance, point, None, sentence, vec![format!("account {account}")]);
    let message = format!("{} with a balance below zero", pluralized(reads.wrong.len(), "read"));
    Some(
        PromiseViolation { message, ..found }
            .with_headline(headline)
            .with_culprit(read.operation, format!("{account} is below zero")),
    )
}

fn in_order<'a>(a: &'a Read<'a>, b: &'a Read<'a>) -> (&'a Read<'a>, &'a Read<'a>) {
    if a.operation.index < b.operation.index { (a, b) } else { (b, a) }
}

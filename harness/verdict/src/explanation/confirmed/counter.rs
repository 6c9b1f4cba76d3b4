//! A counter shows a confirmed value, plus the adds that are certain since then, plus any of the possible ones.

use super::super::proof::{Diagnosis, answer, precedes};
use super::{Argument, CANDIDATES, Case, LISTED, Since, any_of, joined, was_sent};
use history::Operation;
use serde_json::Value;
use std::collections::BTreeSet;

/// The maximum number of different sums that are followed.
const SUMS_LIMIT: usize = 1_000;
/// The maximum number of possible answers, or of amounts, that a sentence offers.
const CHOICES: usize = 3;

/// A known value, and the adds that the culprit can show on top of it.
struct Sum<'a> {
    start: i128,
    adds: Since<'a>,
}

/// How an answer misses a [`Sum`].
#[derive(Clone, Copy, PartialEq, Eq)]
enum Miss {
    Below,
    Above,
    Between,
}

pub(super) fn argue<'a>(case: &Case<'a>) -> Option<Argument<'a>> {
    let seen = value(case.culprit)?;
    let initial = number(case.initial)?;
    let is_wrong_alone = Sum { start: initial, adds: case.since(None) }.miss(seen).is_some();
    for &read in case.earlier_reads.iter().take(CANDIDATES) {
        if let Some(sum) = Sum::from_read(case, read, initial)
            && let Some(miss) = sum.miss(seen)
        {
            let origin = format!("{} (read by {})", sum.start, read.process);
            let counted = sum.describe_counted(case, read);
            let mut argument = sum.argument(case, Some(read), &origin, miss)?;
            argument.diagnosis.reasons.extend(counted);
            // If the answer is only wrong beside this read, the read may be the wrong one instead.
            if !is_wrong_alone {
                argument.diagnosis = case.with_rivals(&[read], argument.diagnosis);
            }
            return Some(argument);
        }
    }

    // No read tells which of the adds in doubt it has counted, so only the acknowledged ones are confirmed.
    let last_read = case.earlier_reads.first().copied();
    let sum = Sum::from_adds(case, last_read.unwrap_or(case.culprit), initial);
    if let Some(miss) = sum.miss(seen) {
        let origin = match last_read {
            _ if sum.adds.len() == case.changes.len() => format!("{initial} (at the start)"),
            Some(read) => format!("{} (acknowledged before {}'s read)", sum.start, read.process),
            None => format!("{} (acknowledged before)", sum.start),
        };
        return sum.argument(case, last_read, &origin, miss);
    }

    // No sum contradicts the answer alone, so the proof keeps the other reads of the checker's counterexample.
    let reads = case.other_reads.iter().copied().chain([case.culprit]);
    let Sum { start, adds } = Sum::from_adds(case, reads.min_by_key(|read| read.start)?, initial);
    let mut diagnosis = case.without_order();
    diagnosis.reasons.insert(0, format!("Before these operations, the counter was at {start}."));
    let others = [adds.certain, adds.possible, case.other_reads.clone()].concat();
    Some(case.argument(Some(i64::try_from(start).ok()?.into()), others, diagnosis))
}

impl Since<'_> {
    fn len(&self) -> usize {
        self.certain.len() + self.possible.len()
    }
}

impl<'a> Sum<'a> {
    /// Starts from the answer of `read`. Returns `None` if the adds cannot have led to it.
    fn from_read(case: &Case<'a>, read: &Operation, initial: i128) -> Option<Self> {
        let start = value(read)?;
        let Self { start: acknowledged, adds } = Self::from_adds(case, read, initial);
        let mut in_doubt = [adds.certain, adds.possible].concat();
        in_doubt.retain(|add| !precedes(read, add));
        let (least, most) = bounds(&in_doubt);
        let counted = start - acknowledged;
        if !(least..=most).contains(&counted) {
            return None;
        }

        // An add that the answer cannot do without is a part of it, and must not count again.
        let is_counted = |add: &Operation| {
            !precedes(read, add)
                && !(least - amount(add).min(0)..=most - amount(add).max(0)).contains(&counted)
        };
        let mut adds = case.since(Some(read));
        adds.possible.retain(|add| !is_counted(add));
        Some(Self { start, adds })
    }

    /// Names the acknowledged adds that overlap `read`, and that the sum leaves out because `read` has counted them.
    fn describe_counted(&self, case: &Case<'a>, read: &Operation) -> Option<String> {
        let mut counted = case.since(Some(read)).possible;
        let is_open =
            |add: &Operation| self.adds.possible.iter().any(|open| open.index == add.index);
        counted.retain(|add| answer(add).is_some() && !is_open(add));
        if counted.is_empty() {
            return None;
        }

        let adds = joined(counted.iter().map(|add| case.name(add)), "and");
        Some(format!(
            "{adds} overlapped that read, but must be part of the {}: the other adds do not reach it.",
            self.start
        ))
    }

    /// Starts from the adds that had been acknowledged when `read` began.
    fn from_adds(case: &Case<'a>, read: &Operation, initial: i128) -> Self {
        let mut adds = case.since(None);
        let earlier = Vec::from_iter(adds.certain.extract_if(.., |add| precedes(add, read)));
        Self { start: initial + total(&earlier), adds }
    }

    /// Returns the answer if none of the possible adds has happened.
    fn certain(&self) -> i128 {
        self.start + total(&self.adds.certain)
    }

    /// Returns all possible answers, or `None` if they are too many.
    fn answers(&self) -> Option<BTreeSet<i128>> {
        let mut sums = BTreeSet::from([self.certain()]);
        for add in &self.adds.possible {
            sums.extend(Vec::from_iter(sums.iter().map(|sum| sum + amount(add))));
            if sums.len() > SUMS_LIMIT {
                return None;
            }
        }
        Some(sums)
    }

    /// Returns the least and the greatest possible answer.
    fn bounds(&self) -> (i128, i128) {
        let (least, most) = bounds(&self.adds.possible);
        (self.certain() + least, self.certain() + most)
    }

    /// Returns `None` if `seen` may be a right answer.
    fn miss(&self, seen: i128) -> Option<Miss> {
        let (least, most) = self.bounds();
        if seen < least {
            Some(Miss::Below)
        } else if seen > most {
            Some(Miss::Above)
        } else {
            (!self.answers()?.contains(&seen)).then_some(Miss::Between)
        }
    }

    /// Puts the miss into words. `origin` says where the start comes from.
    fn argument(
        mut self,
        case: &Case<'a>,
        read: Option<&'a Operation>,
        origin: &str,
        miss: Miss,
    ) -> Option<Argument<'a>> {
        let seen = value(case.culprit)?;
        let expected = self.expected(miss, seen);
        let (lead, failure) = self.lead(case, read, seen).filter(|_| !case.has_advice).unzip();

        // The adds that could only move the sum further away are left out.
        let open = self.adds.possible.len();
        let direction = match miss {
            Miss::Below => Some((-1, "raise")),
            Miss::Above => Some((1, "lower")),
            Miss::Between => None,
        };
        self.adds.possible.retain(|add| direction.is_none_or(|(sign, _)| amount(add) * sign > 0));
        let left_out = direction.filter(|_| self.adds.possible.len() < open);
        let left_out = left_out.map(|(_, verb)| format!(" Other adds could only {verb} it."));
        let terms = self.terms();
        let terms = if terms.is_empty() { ", plus nothing".to_owned() } else { terms };
        let sentence =
            format!("{origin}{terms}, cannot be {seen}.{}", left_out.unwrap_or_default());

        let Since { certain, possible } = self.adds;
        let summarised = [&certain, &possible].into_iter().filter(|adds| adds.len() > LISTED);
        let (node, key) = case.place(" for ");
        let diagnosis = Diagnosis {
            contradicted: read.or(certain.first().copied()).map(|earlier| earlier.index),
            objection: Some(expected.clone()),
            reasons: [sentence].into_iter().chain(lead).collect(),
            unneeded: summarised.flatten().map(|add| add.index).collect(),
            ..Diagnosis::new(format!("{node} returned {seen}{key}, but {expected}"))
        };
        let others = certain.into_iter().chain(possible).chain(read).chain(failure.flatten());
        Some(case.argument(Some(i64::try_from(self.start).ok()?.into()), others, diagnosis))
    }

    /// Returns a clause about the right answers: `the counter had to be 72 or 77`.
    fn expected(&self, miss: Miss, seen: i128) -> String {
        let (least, most) = self.bounds();
        let answers = self.answers().unwrap_or_default();
        let right = match miss {
            _ if least == most => least.to_string(),
            Miss::Below => format!("at least {least}"),
            Miss::Above => format!("at most {most}"),
            Miss::Between if answers.len() <= CHOICES => joined(answers, "or"),
            Miss::Between => {
                let nearest = [answers.range(..seen).next_back(), answers.range(seen..).next()];
                let nearest = joined(nearest.into_iter().flatten(), "and");
                return format!("the nearest possible values were {nearest}");
            }
        };
        format!("the counter had to be {right}")
    }

    /// Lists the adds: `, plus 2 acknowledged, plus any of 4, 4 and 2`.
    fn terms(&self) -> String {
        let Since { certain, possible } = &self.adds;
        let amounts = |adds: &[&Operation]| Vec::from_iter(adds.iter().map(|add| amount(add)));
        let mut text = match certain.len() {
            0 => String::new(),
            1..=LISTED => format!(", plus {} acknowledged", joined(amounts(certain), "and")),
            count => format!(", plus {} acknowledged in {count} adds not drawn", total(certain)),
        };
        text += &match (possible.len(), bounds(possible)) {
            (0, _) => String::new(),
            (1..=LISTED, _) => format!(", plus {}", any_of(&amounts(possible))),
            (count, (least, most)) => {
                format!(", plus any of {count} adds in doubt ({least} to {most} in all, not drawn)")
            }
        };
        text
    }

    /// Says which single mistakes would give the answer `seen`, and returns the failed add that it names. A sum does not
    /// tell them apart.
    fn lead(
        &self,
        case: &Case<'a>,
        read: Option<&Operation>,
        seen: i128,
    ) -> Option<(String, Option<&'a Operation>)> {
        let Since { certain, possible } = &self.adds;
        let answers = self.answers()?;
        // Whether the answer would be right, had the counter been off by this difference.
        let fits = |difference: i128| answers.contains(&(seen - difference));
        let amounts = |adds: Vec<&Operation>| {
            let amounts = BTreeSet::from_iter(adds.into_iter().map(amount));
            if amounts.is_empty() {
                return None;
            }
            Some(match amounts.len() {
                ..=CHOICES => format!("an add of {}", joined(amounts, "or")),
                _ => "an add".to_owned(),
            })
        };

        let lost = Vec::from_iter(certain.iter().copied().filter(|add| fits(-amount(add))));
        let mut repeated = Vec::from_iter(certain.iter().copied().filter(|add| fits(amount(add))));
        repeated.extend(self.repeatable(possible, seen));
        let mut mistakes =
            Vec::from_iter(amounts(repeated).map(|add| format!("{add} counted twice")));
        mistakes.extend(amounts(lost).map(|add| format!("{add} was not counted")));

        let is_recent = |add: &Operation| read.is_none_or(|read| !precedes(add, read));
        let failure = case.failure(|add| is_recent(add) && fits(amount(add)));
        // A failed add that was never sent is named only if nothing else fits.
        let failure = failure.filter(|failure| was_sent(failure) || mistakes.is_empty());
        mistakes.extend(failure.map(|add| format!("{}, was counted", case.name_failure(add))));

        let text = format!("It would be {seen} if {}.", mistakes.join(", or if "));
        (!mistakes.is_empty()).then_some((text, failure))
    }

    /// Returns the `possible` adds that give the answer `seen` if they count twice, one of each amount.
    fn repeatable(&self, possible: &[&'a Operation], seen: i128) -> Vec<&'a Operation> {
        let mut amounts = BTreeSet::new();
        let different = possible.iter().copied().filter(|add| amounts.insert(amount(add)));
        let gives_seen = |add: &&Operation| {
            let others = possible.iter().copied().filter(|other| other.index != add.index);
            let adds = Since { certain: Vec::new(), possible: others.collect() };
            let twice = Self { start: self.certain() + 2 * amount(add), adds };
            twice.answers().is_some_and(|answers| answers.contains(&seen))
        };
        different.take(LISTED).filter(gives_seen).collect()
    }
}

/// A counter that was never written may show null.
fn number(value: &Value) -> Option<i128> {
    if value.is_null() { Some(0) } else { value.as_i64().map(i128::from) }
}

fn value(read: &Operation) -> Option<i128> {
    number(answer(read)?)
}

fn amount(add: &Operation) -> i128 {
    number(&add.input).unwrap_or(0)
}

fn total(adds: &[&Operation]) -> i128 {
    adds.iter().map(|add| amount(add)).sum()
}

/// Returns the least and the greatest sum of any of the adds.
fn bounds(adds: &[&Operation]) -> (i128, i128) {
    let amounts = || adds.iter().map(|add| amount(add));
    (amounts().map(|amount| amount.min(0)).sum(), amounts().map(|amount| amount.max(0)).sum())
}

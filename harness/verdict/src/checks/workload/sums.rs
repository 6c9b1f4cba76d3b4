//! Finds the reads of a counter that are right if its adds may be left out or repeated.

use crate::explanation::{answer, has_failed};
use history::Operation;
use serde_json::Value;
use std::collections::HashSet;

/// The sums of a counter are given up if they fall into more ranges than this. That keeps the time linear.
const RANGE_LIMIT: usize = 300;

/// The sums of all choices among some amounts, as disjoint inclusive ranges in ascending order.
struct Sums(Vec<(i128, i128)>);

impl Sums {
    fn offer(&mut self, amount: i128) {
        let with_amount = self.0.iter().map(|(low, high)| (low + amount, high + amount));
        let mut ranges = Vec::from_iter(with_amount.chain(self.0.iter().copied()));
        ranges.sort_unstable();

        self.0.clear();
        for (low, high) in ranges {
            match self.0.last_mut() {
                Some((_, end)) if low <= *end + 1 => *end = high.max(*end),
                _ => self.0.push((low, high)),
            }
        }
    }

    fn has_any(&self, least: i128, most: i128) -> bool {
        let first = self.0.partition_point(|(_, high)| *high < least);
        self.0.get(first).is_some_and(|(low, _)| *low <= most)
    }
}

fn gcd(a: i128, b: i128) -> i128 {
    if b == 0 { a.abs() } else { gcd(b, a % b) }
}

/// Returns the indexes of the reads that show a possible sum. The `operations` are those of one counter.
///
/// With `may_omit`, a read may lack any acknowledged add. With `may_repeat`, any add may count twice. A read that
/// overlaps an acknowledged add may show any part of it, so the result can have too many reads.
pub(super) fn possible_reads(
    operations: &[&Operation],
    initial: &Value,
    may_omit: bool,
    may_repeat: bool,
) -> HashSet<u64> {
    let number = |value: &Value| i128::from(value.as_i64().unwrap_or(0));
    let (mut adds, mut reads): (Vec<&Operation>, Vec<_>) =
        operations.iter().copied().partition(|operation| operation.f == "add");
    adds.retain(|add| !has_failed(add));
    reads.retain(|read| answer(read).is_some_and(|sum| sum.is_i64() || sum.is_null()));
    reads.sort_by_key(|read| read.end);

    // In this unit, the sums soon form one range.
    let unit = adds.iter().map(|add| number(&add.input)).fold(0, gcd).max(1);
    let mut optional = Sums(vec![(0, 0)]);
    // The adds that must count, with the last to end at the back, and the sum of all of them.
    let mut required: Vec<&Operation> = Vec::new();
    let mut required_sum = number(initial);
    let mut adds = adds.into_iter().peekable();
    let mut possible = HashSet::new();

    for read in reads {
        // Take in the adds that began before this read ended.
        let began_in_time = |add: &&Operation| read.end.is_some_and(|end| add.start <= end);
        while let Some(add) = adds.next_if(began_in_time) {
            if may_omit || answer(add).is_none() {
                optional.offer(number(&add.input) / unit);
            } else {
                required.insert(required.partition_point(|other| other.end <= add.end), add);
                required_sum += number(&add.input);
            }
            if may_repeat {
                optional.offer(number(&add.input) / unit);
            }
            if optional.0.len() > RANGE_LIMIT {
                return possible;
            }
        }

        // The read may lack the required adds that overlap it. The optional adds must explain the rest.
        let overlapping = required.iter().rev().take_while(|add| add.end >= Some(read.start));
        let undecided: i128 = overlapping.map(|add| number(&add.input)).sum();
        let surplus = answer(read).map_or(0, number) - required_sum;
        if surplus % unit == 0 && optional.has_any(surplus / unit, (surplus + undecided) / unit) {
            possible.insert(read.index);
        }
    }
    possible
}

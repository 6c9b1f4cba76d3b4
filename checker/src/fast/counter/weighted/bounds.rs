//! Finds reads that no choice of adds explains, even if a read could count a fraction of an add.
//!
//! Suppose that one read ends before another starts. In every order, the adds that started after
//! the first read ended and ended before the second read started are between the two reads: they
//! *must* be counted. Any other add can be between them if it ended no earlier than the first read
//! started, and started no later than the second read ended: such adds *may* be counted. So the
//! difference of the two reads is at least the sum of the positive amounts that must be counted and
//! the negative amounts that may be counted. The initial value counts as a read of 0 that ended
//! before everything else. Negating all amounts gives the maximum difference.
//!
//! One sweep through the reads, in the order of their starts, finds the pairs that break this rule.
//! A segment tree holds, for each earlier read, the minimum that a later read must show.
//!
//! In addition, the value of a read must be a multiple of every common divisor of the adds that
//! started before the read ended.
//!
//! # The proof
//!
//! The proof contains both reads and all adds that the earlier read can have counted, so that the
//! earlier read is legal on its own. Of the adds that must be counted after it, the proof contains
//! just enough for a contradiction. It also contains all adds that may be counted and that change
//! the value in the opposite direction. The adds that are left out can only increase the
//! contradiction.

use super::history::{Add, History, Read, UNENDED};
use crate::{Budget, Halt};

/// Two reads that contradict each other. Without `early`, the late read contradicts the initial
/// value.
struct Pair {
    early: Option<Read>,
    late: Read,
    sign: i64,
}

/// Returns the calls of the conflict that ends first, if there is a conflict.
///
/// A conflict is a read that is out of bounds, or whose value is no multiple of the common divisor
/// of the adds.
pub(super) fn conflict(
    history: &History,
    budget: &mut Budget<'_>,
) -> Result<Option<Vec<u32>>, Halt> {
    let mut first: Option<Pair> = None;
    // Sign 1 finds a read that is too low, and sign -1 one that is too high.
    for sign in [1, -1] {
        if let Some(pair) = too_little(history, sign, budget)?
            && first.as_ref().is_none_or(|first| pair.late.end < first.late.end)
        {
            first = Some(pair);
        }
    }
    let indivisible = not_divisible(history, budget)?;
    if let Some(pair) = first
        && indivisible.is_none_or(|read| pair.late.end <= read.end)
    {
        return Ok(Some(proof(history, &pair)));
    }
    let Some(read) = indivisible else { return Ok(None) };
    let adds = history.adds.iter().filter(|add| add.start <= read.end);
    Ok(Some(sorted(adds.map(|add| add.place).chain([read.place]))))
}

fn sorted(places: impl Iterator<Item = u32>) -> Vec<u32> {
    let mut places: Vec<u32> = places.collect();
    places.sort_unstable();
    places
}

/// Returns the first read, by end, whose value is not a multiple of the greatest common divisor of
/// the adds that it can count.
fn not_divisible(history: &History, budget: &mut Budget<'_>) -> Result<Option<Read>, Halt> {
    let mut reads = history.reads.clone();
    reads.sort_unstable_by_key(|read| read.end);
    let mut adds = history.adds.iter().peekable();
    let mut divisor = 0;
    for read in reads {
        while let Some(add) = adds.next_if(|add| add.start <= read.end) {
            budget.spend(1)?;
            divisor = greatest_common_divisor(divisor, add.amount.unsigned_abs());
        }
        budget.spend(1)?;
        // While the divisor is 0, no add can have changed the value, so only 0 is possible.
        let magnitude = read.value.unsigned_abs();
        if magnitude.checked_rem(divisor).unwrap_or(magnitude) != 0 {
            return Ok(Some(read));
        }
    }
    Ok(None)
}

fn greatest_common_divisor(mut a: u64, mut b: u64) -> u64 {
    while b > 0 {
        (a, b) = (b, a % b);
    }
    a
}

/// Finds a read that returned a smaller value than an earlier read allows, or a larger one if
/// `sign` is -1. If there are several, returns the one that ended first, with the earlier read.
fn too_little(history: &History, sign: i64, budget: &mut Budget<'_>) -> Result<Option<Pair>, Halt> {
    let adds = &history.adds;
    // Prefix sums of the negative amounts. `started` sums the adds that started before a given
    // time, which a later read may count. `gone` sums the adds that ended before a given time,
    // which a later read must count.
    let negative = |add: &&Add| add.amount * sign < 0;
    let mut ended: Vec<&Add> = adds.iter().filter(|add| add.end < UNENDED).collect();
    ended.sort_unstable_by_key(|add| add.end);
    let started = Sums::new(adds.iter().filter(negative).map(|add| (add.start, add.amount * sign)));
    let gone =
        Sums::new(ended.iter().copied().filter(negative).map(|add| (add.end, add.amount * sign)));

    let mut by_end: Vec<&Read> = history.reads.iter().collect();
    by_end.sort_unstable_by_key(|read| read.end);
    // For each read that has ended, the tree holds a lower bound for what the positive adds
    // contribute to a later read. Read `n` of `by_end` is at index `n + 1`.
    // Index 0 stands for the initial value.
    let mut tree = MaxSegmentTree::new(by_end.len() + 1);
    tree.insert(0, 0);

    let mut ended = ended.into_iter().peekable();
    let mut ended_reads = 0;
    let mut first: Option<Pair> = None;
    for late in &history.reads {
        while let Some(add) = ended.next_if(|add| add.end < late.start) {
            budget.spend(1 + u64::from(tree.levels()))?;
            if add.amount * sign > 0 {
                let reads_before_add = by_end.partition_point(|read| read.end < add.start);
                tree.raise(reads_before_add + 1, add.amount * sign);
            }
        }

        while by_end.get(ended_reads).is_some_and(|read| read.end < late.start) {
            budget.spend(1 + u64::from(tree.levels()))?;
            let read = by_end[ended_reads];
            ended_reads += 1;
            tree.insert(ended_reads, read.value * sign - gone.before(read.start));
        }

        budget.spend(1)?;
        let allowed = late.value * sign - started.before(late.end + 1);
        if tree.greatest() > allowed && first.as_ref().is_none_or(|pair| late.end < pair.late.end) {
            // If the late read is wrong even without an earlier read, the proof does not need one.
            let place = if tree.at(0) > allowed { 0 } else { tree.place() };
            let early = place.checked_sub(1).map(|place| *by_end[place]);
            first = Some(Pair { early, late: *late, sign });
        }
    }
    Ok(first)
}

/// Returns the reads of `pair` and the adds that prove their contradiction; see "The proof" in the
/// module documentation.
///
/// All amounts and values are multiplied by `sign`, so that the late read is always too low.
fn proof(history: &History, pair: &Pair) -> Vec<u32> {
    let Pair { early, late, sign } = pair;
    let early_may_count = |add: &Add| early.is_some_and(|read| add.start <= read.end);
    let early_must_count = |add: &Add| early.is_some_and(|read| add.end < read.start);
    let mut calls: Vec<u32> = early.iter().map(|read| read.place).chain([late.place]).collect();
    let mut least_possible = early.map_or(0, |read| read.value * sign);

    // Assume that the late read counted every add that can lower its value.
    for add in history.adds.iter().filter(|add| add.start <= late.end) {
        let lowers = add.amount * sign < 0;
        if lowers && !early_must_count(add) {
            least_possible += add.amount * sign;
        }
        if lowers || early_may_count(add) {
            calls.push(add.place);
        }
    }

    // Then take adds that it must count, until even the least possible value exceeds the one read.
    for add in &history.adds {
        if least_possible > late.value * sign {
            break;
        }
        if add.amount * sign > 0 && add.end < late.start && !early_may_count(add) {
            least_possible += add.amount * sign;
            calls.push(add.place);
        }
    }
    sorted(calls.into_iter())
}

/// Prefix sums of amounts, by time.
struct Sums(Vec<(u32, i64)>);

impl Sums {
    /// Creates the sums from amounts that are sorted by time.
    fn new(amounts: impl Iterator<Item = (u32, i64)>) -> Self {
        let mut sum = 0;
        Self(
            amounts
                .map(|(time, amount)| {
                    sum += amount;
                    (time, sum)
                })
                .collect(),
        )
    }

    fn before(&self, time: u32) -> i64 {
        let count = self.0.partition_point(|(other, _)| *other < time);
        count.checked_sub(1).map_or(0, |last| self.0[last].1)
    }
}

/// Marks a missing number in [`MaxSegmentTree`]. It is less than every sum, but far enough from
/// `i64::MIN` not to overflow.
const ABSENT: i64 = i64::MIN / 2;

/// A segment tree that supports adding to a prefix and querying the maximum.
struct MaxSegmentTree {
    size: usize,
    nodes: Vec<TreeNode>,
}

#[derive(Clone, Copy)]
struct TreeNode {
    /// The maximum of the subtree, without the increments of this node and its ancestors.
    maximum: i64,
    /// A lazy increment for the whole subtree.
    increment: i64,
}

impl TreeNode {
    fn total(self) -> i64 {
        self.maximum + self.increment
    }
}

impl MaxSegmentTree {
    fn new(places: usize) -> Self {
        let size = places.next_power_of_two();
        Self { size, nodes: vec![TreeNode { maximum: ABSENT, increment: 0 }; 2 * size] }
    }

    fn levels(&self) -> u32 {
        self.size.ilog2()
    }

    fn greatest(&self) -> i64 {
        self.nodes[1].total()
    }

    /// Returns the index of the greatest number.
    fn place(&self) -> usize {
        let mut node = 1;
        while node < self.size {
            let left = self.nodes[2 * node].total();
            let right = self.nodes[2 * node + 1].total();
            node = 2 * node + usize::from(right > left);
        }
        node - self.size
    }

    /// Returns the number at an index, with all increments applied.
    fn at(&self, place: usize) -> i64 {
        let mut node = place + self.size;
        let mut number = self.nodes[node].maximum;
        while node > 0 {
            number += self.nodes[node].increment;
            node /= 2;
        }
        number
    }

    fn insert(&mut self, place: usize, number: i64) {
        self.nodes[place + self.size].maximum = number;
        self.update(place + self.size);
    }

    /// Adds `by` to the first `places` numbers.
    fn raise(&mut self, places: usize, by: i64) {
        // Increase the nodes that together cover the prefix. The leaves begin at index `size`. At each
        // level, a node is increased if its sibling lies outside `from..to`.
        let mut from = self.size;
        let mut to = self.size + places;
        let last = to - 1;
        while from < to {
            if from % 2 == 1 {
                self.nodes[from].increment += by;
                from += 1;
            }
            if to % 2 == 1 {
                to -= 1;
                self.nodes[to].increment += by;
            }
            from /= 2;
            to /= 2;
        }
        self.update(last);
    }

    /// Recomputes the maxima of the ancestors of `node`.
    fn update(&mut self, mut node: usize) {
        while node > 1 {
            node /= 2;
            let left = self.nodes[2 * node].total();
            let right = self.nodes[2 * node + 1].total();
            self.nodes[node].maximum = left.max(right);
        }
    }
}

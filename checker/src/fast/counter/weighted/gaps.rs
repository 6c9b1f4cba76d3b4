//! The gaps between successive values that were read from a growing counter. Once it is known which
//! adds fill each gap, the legal order follows.

use super::history::{Add, History, Read, UNENDED};
use crate::sort;
use std::ops::Range;

/// All reads of one value, and the adds between these reads and those of the next lower value.
pub(super) struct Gap {
    /// The difference between the value and the next lower one, which is the sum of the adds in the
    /// gap.
    pub(super) sum: i64,
    /// The gap's reads, as a range of the reads sorted by value.
    reads: Range<usize>,
    /// The latest start of a read of a lower value. Adds that ended before that time are counted in
    /// earlier gaps.
    pub(super) after: u32,
    /// The latest start of a read of this or a lower value. Adds that ended before that time are
    /// counted in this gap or in an earlier one.
    pub(super) from: u32,
    /// The earliest end of a read of this or a higher value. Adds that started after that time are
    /// counted in later gaps, or in none.
    pub(super) until: u32,
    /// The value minus the sum of all adds that ended before `from`. This is an upper bound for the
    /// sum of the other adds that the reads count.
    pub(super) slack: i64,
}

/// The gaps of a history.
pub(super) struct Gaps<'a> {
    pub(super) adds: &'a [Add],
    /// The reads, sorted by value.
    reads: Vec<Read>,
    /// The gaps, sorted by value.
    pub(super) all: Vec<Gap>,
}

impl<'a> Gaps<'a> {
    pub(super) fn new(history: &'a History) -> Self {
        let mut reads = history.reads.clone();
        reads.sort_unstable_by_key(|read| (read.value, read.start));
        Self { adds: &history.adds, all: gaps(&history.adds, &reads), reads }
    }

    /// Returns a legal order, as call indices: for each gap, the adds that are `counted` in it and
    /// then its reads. The other adds follow the last read, unless their outcome is unknown.
    pub(super) fn order(&self, counted: Vec<Vec<u32>>) -> Vec<u32> {
        let mut is_left: Vec<bool> = self.adds.iter().map(|add| add.end < UNENDED).collect();
        let mut order = Vec::with_capacity(self.adds.len() + self.reads.len());
        for (gap, mut adds) in self.all.iter().zip(counted) {
            adds.sort_unstable();
            for add in adds {
                is_left[add as usize] = false;
                order.push(self.adds[add as usize].place);
            }
            order.extend(self.reads[gap.reads.clone()].iter().map(|read| read.place));
        }
        for (add, is_left) in self.adds.iter().zip(is_left) {
            if is_left {
                order.push(add.place);
            }
        }
        order
    }
}

/// Returns the gaps between reads that are sorted by value.
fn gaps(adds: &[Add], reads: &[Read]) -> Vec<Gap> {
    let mut gaps: Vec<Gap> = Vec::new();
    let mut value = 0;
    for (place, read) in reads.iter().enumerate() {
        let after = gaps.last().map_or(0, |gap| gap.from);
        let from = after.max(read.start);
        match gaps.last_mut() {
            Some(gap) if read.value == value => {
                gap.reads.end = place + 1;
                gap.from = from;
                gap.until = gap.until.min(read.end);
            }
            _ => {
                let sum = read.value - value;
                let reads = place..place + 1;
                gaps.push(Gap { sum, reads, after, from, until: read.end, slack: 0 });
                value = read.value;
            }
        }
    }

    // A gap must also be filled before any read of a higher value ends.
    let mut until = UNENDED;
    for gap in gaps.iter_mut().rev() {
        until = until.min(gap.until);
        gap.until = until;
    }
    set_slack(&mut gaps, adds);
    gaps
}

/// Sets the slack of each gap: its value minus the adds that real time forces its reads to count.
fn set_slack(gaps: &mut [Gap], adds: &[Add]) {
    let mut ended: Vec<&Add> = adds.iter().collect();
    sort::by_key(&mut ended, |add| add.end.into());
    let mut ended = ended.into_iter().peekable();
    let mut slack = 0;
    for gap in gaps {
        slack += gap.sum;
        while let Some(add) = ended.next_if(|add| add.end < gap.from) {
            slack -= add.amount;
        }
        gap.slack = slack;
    }
}

//! The gaps between successive values that were read from a growing counter. Once it is known which
//! adds fill each gap, the legal order follows.

use super::history::{Add, History, Read, UNENDED};
use crate::Halt;
use std::collections::VecDeque;
use std::ops::Range;

/// How many gaps the search can backtrack over. More are seldom needed: adds that are open at the
/// same time are counted within fewer gaps, unless there are hundreds of clients.
pub(super) const KEPT: usize = 512;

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

/// The adds that are counted in a gap, and the index of the choice for the previous gap.
pub(super) struct Choice {
    pub(super) before: u32,
    pub(super) adds: Vec<u32>,
}

/// The `before` of the first [`Choice`], which has no predecessor.
pub(super) const NONE: u32 = u32::MAX;

/// Returns the reads of a history in the order of their values.
pub(super) fn sorted_reads(history: &History) -> Vec<Read> {
    let mut reads = history.reads.clone();
    reads.sort_unstable_by_key(|read| (read.value, read.start));
    reads
}

/// Returns the gaps between reads that are sorted by value.
pub(super) fn gaps(adds: &[Add], reads: &[Read]) -> Vec<Gap> {
    let mut gaps: Vec<Gap> = Vec::new();
    let mut value = 0;
    for (place, read) in reads.iter().enumerate() {
        let after = gaps.last().map_or(0, |gap| gap.from);
        let from = after.max(read.start);
        match gaps.last_mut().filter(|_| read.value == value) {
            Some(gap) => {
                (gap.reads.end, gap.from) = (place + 1, from);
                gap.until = gap.until.min(read.end);
            }
            None => {
                let (sum, reads) = (read.value - value, place..place + 1);
                gaps.push(Gap { sum, reads, after, from, until: read.end, slack: 0 });
                value = read.value;
            }
        }
    }
    let mut until = UNENDED;
    for gap in gaps.iter_mut().rev() {
        until = until.min(gap.until);
        gap.until = until;
    }
    let mut ended: Vec<&Add> = adds.iter().collect();
    ended.sort_unstable_by_key(|add| add.end);
    let (mut ended, mut slack) = (ended.into_iter().peekable(), 0);
    for gap in &mut gaps {
        slack += gap.sum;
        while let Some(add) = ended.next_if(|add| add.end < gap.from) {
            slack -= add.amount;
        }
        gap.slack = slack;
    }
    gaps
}

/// Fills one gap after another, and returns the partial solutions after the last one. Returns `None`
/// if there are none.
///
/// `after` extends the partial solutions in a layer by one gap. Its last argument is the beam
/// width, initially `width`. If a gap cannot be filled, the search backtracks and retries with the
/// next width from `wider`. Each retry backtracks twice as far as the one before.
pub(super) fn fill<Layer>(
    gaps: usize,
    first: Layer,
    (width, wider): (usize, &[usize]),
    mut after: impl FnMut(usize, &Layer, usize) -> Result<Option<Layer>, Halt>,
) -> Result<Option<Layer>, Halt> {
    let mut layers = VecDeque::from([first]);
    let (mut gap, mut kept, mut farthest, mut back, mut tries) = (0, width, 0, 0, 0);
    while gap < gaps {
        if gap > farthest {
            (kept, back, tries, farthest) = (width, 0, 0, gap);
        }
        let layer = layers.back().expect("the last is never dropped");
        if let Some(next) = after(gap, layer, kept)? {
            layers.push_back(next);
            if layers.len() > KEPT {
                layers.pop_front();
            }
            gap += 1;
            continue;
        }
        let Some(most) = wider.get(tries) else { return Ok(None) };
        (kept, tries) = (*most, tries + 1);
        back = (2 * back).max(16);
        let again = back.min(layers.len() - 1);
        layers.truncate(layers.len() - again);
        gap -= again;
    }
    Ok(layers.pop_back())
}

/// Returns a legal order, as call indices: for each gap, the adds that were chosen for it and then
/// its reads. `last` is the choice for the last gap. The uncounted adds are those in `left` and
/// those from index `started` on. They follow the last read, unless their outcome is unknown.
pub(super) fn order(
    history: &History,
    reads: &[Read],
    gaps: &[Gap],
    (choices, last): (&mut [Choice], u32),
    (left, started): (&[u32], usize),
) -> Vec<u32> {
    let mut chosen = Vec::new();
    let mut choice = last;
    while choice != NONE {
        let Choice { before, adds } = &mut choices[choice as usize];
        choice = *before;
        chosen.push(std::mem::take(adds));
    }
    let place = |add: u32| history.adds[add as usize].place;
    let mut order = Vec::with_capacity(history.adds.len() + reads.len());
    for (gap, mut adds) in gaps.iter().zip(chosen.into_iter().rev()) {
        adds.sort_unstable();
        order.extend(adds.into_iter().map(place));
        order.extend(reads[gap.reads.clone()].iter().map(|read| read.place));
    }
    let mut left = left.to_vec();
    left.extend(started as u32..history.adds.len() as u32);
    left.retain(|add| history.adds[*add as usize].end < UNENDED);
    left.sort_unstable();
    order.extend(left.into_iter().map(place));
    order
}

//! Assigns each add its position (*step*) in the legal order, or finds one or two reads that make
//! this impossible.
//!
//! # Why two reads are enough
//!
//! The parent module defines the window of a step k: from L(k) to U(k). An assignment fails in one
//! of the following ways. In each case, the named reads and the adds are illegal on their own:
//!
//! - A read counts more adds than there are.
//! - The window of a step is empty: a read had ended before a read of fewer adds started.
//! - No add is left for step k, and none was passed over. Only the adds that started by U(k) can
//!   have a step up to k, and there are fewer than k of them. But U(k) is the end of a read that
//!   counts at least k adds.
//! - At some step, an add that must have a step has been passed over: its last possible step j is
//!   in the past. Go back from j to the first step i such that steps i to j were all given to adds
//!   with a last step of j or earlier. At step i - 1 no such add was available, so the adds of
//!   steps i to j, and the add that was passed over, start after U(i - 1) and end before L(j + 1).
//!   These are j - i + 2 adds between the end of a read of i - 1 or more and the start of a read of
//!   j or fewer. If i is 1, the later read counts too few adds even without an earlier read.

use super::reading::{Add, Read, UNENDED};
use crate::{Budget, Halt};
use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// The indices of two reads that contradict each other, or of one read that is wrong on its own.
#[derive(Clone, Copy, Debug)]
pub(super) struct Conflict {
    pub(super) first: u32,
    pub(super) second: Option<u32>,
}

/// For each add that happened, the time at which it takes effect, and its index. Not sorted.
#[derive(Debug)]
pub(super) struct Assignment {
    pub(super) instants: Vec<(u64, u32)>,
}

/// The time window in which each *step* must take effect. Step k is the k-th add in the legal
/// order, counting from 1. The last entry stands for all steps after the greatest value read.
struct Windows {
    /// For each step, the latest start of a read of a smaller value, and that read. 0 if there is
    /// none.
    from: Vec<(u64, u32)>,
    /// For each step, the earliest end of a read of at least this value, and that read.
    until: Vec<(u64, u32)>,
}

impl Windows {
    /// Computes the windows of the steps 1 to `greatest + 1`. `greatest` is the greatest value
    /// read. A read of v lies between the steps v and v + 1: its end is an upper bound for step v
    /// and all earlier steps, and its start is a lower bound for all later steps.
    fn new(reads: &[Read], greatest: usize, budget: &mut Budget<'_>) -> Result<Self, Halt> {
        // L(k) and U(k) for each step k, as `(time, index of the read that sets this bound)`.
        let mut from = vec![(0, 0); greatest + 2];
        let mut until = vec![(UNENDED, 0); greatest + 2];
        for (place, read) in reads.iter().enumerate() {
            budget.spend(1)?;
            let value = read.value as usize;
            let place = place as u32;
            from[value + 1] = from[value + 1].max((read.start, place));
            until[value] = until[value].min((read.end, place));
        }
        for step in 1..from.len() {
            budget.spend(1)?;
            from[step] = from[step].max(from[step - 1]);
        }
        for step in (1..until.len()).rev() {
            budget.spend(1)?;
            until[step - 1] = until[step - 1].min(until[step]);
        }
        Ok(Self { from, until })
    }

    /// Finds a step whose time window is empty. Returns the two reads that contradict each other.
    fn empty(&self) -> Option<Conflict> {
        let windows = self.from.iter().zip(&self.until).skip(1);
        for (&(from, smaller_read), &(until, greater_read)) in windows {
            if until < from {
                return Some(Conflict { first: greater_read, second: Some(smaller_read) });
            }
        }
        None
    }

    /// Returns the last possible step for an add that ended at `end`, or 0 if there is none.
    fn last_by(&self, end: u64) -> usize {
        self.from[1..].partition_point(|(start, _)| *start <= end)
    }

    /// Returns the reads that prove that no step is left for an add. `last` is the last possible
    /// step of that add. `given[k]` is the last possible step of the add assigned to step k + 1.
    fn passed(&self, last: usize, given: &[usize]) -> Conflict {
        let earlier = given[..last].iter().rev().take_while(|other| **other <= last).count();
        let before = last - earlier;
        let second = (before > 0).then(|| self.until[before].1);
        Conflict { first: self.from[last + 1].1, second }
    }
}

/// Assigns each add a step (its position in the legal order), or returns the reads that make this
/// impossible. `adds` is sorted by start.
///
/// The outer error means that the budget is spent. Steps count from 1 up to the greatest value that
/// was read.
pub(super) fn assign(
    adds: &[Add],
    reads: &[Read],
    budget: &mut Budget<'_>,
) -> Result<Result<Assignment, Conflict>, Halt> {
    let greatest = reads.iter().enumerate().max_by_key(|(_, read)| read.value);
    let steps = match greatest {
        // A read that counts more adds than exist is illegal on its own.
        Some((place, read)) if read.value > adds.len() as u64 => {
            return Ok(Err(Conflict { first: place as u32, second: None }));
        }
        Some((_, read)) => read.value as usize,
        None => 0,
    };
    let windows = Windows::new(reads, steps, budget)?;
    if let Some(conflict) = windows.empty() {
        return Ok(Err(conflict));
    }
    assign_by_deadline(adds, &windows, steps, budget)
}

/// Gives each step from 1 to `steps` to the started add with the earliest *deadline*, which is the
/// last step that the add can have. Fails with a conflict if a step finds no add, or if an add
/// misses its deadline.
fn assign_by_deadline(
    adds: &[Add],
    windows: &Windows,
    steps: usize,
    budget: &mut Budget<'_>,
) -> Result<Result<Assignment, Conflict>, Halt> {
    let (last_read_start, _) = windows.from[steps + 1];
    // The candidates for the next step, as `(deadline, add)`.
    let mut waiting: BinaryHeap<Reverse<(usize, usize)>> = BinaryHeap::new();
    let mut arriving = adds.iter().enumerate().peekable();
    // For each step so far, the deadline of the add that got it.
    let mut given = Vec::with_capacity(steps);
    let mut instants = Vec::with_capacity(adds.len());

    // The extra round assigns nothing. It only moves the remaining adds to `waiting`.
    for step in 1..=steps + 1 {
        let (from, _) = windows.from[step];
        let (until, limiting_read) = windows.until[step];
        while let Some((add, span)) = arriving.next_if(|(_, add)| add.start <= until) {
            budget.spend(1)?;
            waiting.push(Reverse((windows.last_by(span.end), add)));
        }

        budget.spend(1)?;
        if step > steps {
            break;
        }

        let Some(Reverse((deadline, add))) = waiting.pop() else {
            return Ok(Err(Conflict { first: limiting_read, second: None }));
        };
        if deadline < step {
            return Ok(Err(windows.passed(deadline, &given)));
        }
        given.push(deadline);
        instants.push((from.max(adds[add].start), add as u32));
    }

    // The remaining adds take effect after the read of the greatest value. An add that must come
    // earlier is a conflict.
    if let Some(Reverse((deadline, _))) = waiting.peek()
        && *deadline <= steps
    {
        return Ok(Err(windows.passed(*deadline, &given)));
    }

    let remaining = waiting.into_iter().map(|Reverse((_, add))| add);
    let remaining = remaining.filter(|add| adds[*add].end < UNENDED);
    instants.extend(remaining.map(|add| (last_read_start.max(adds[add].start), add as u32)));
    Ok(Ok(Assignment { instants }))
}

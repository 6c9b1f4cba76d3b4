//! Checks whether the history of a counter is linearizable.
//!
//! It is not enough that each read fits on its own: an early read may be right only if it counted a
//! long add, and a later one only if it did not.
//!
//! If the adds have different amounts, `weighted` decides most histories. The rest of this page
//! assumes that all adds have the same amount. Every such history is decided.
//!
//! The value then determines how many adds came before a read. Measure values as multiples of that
//! amount above the initial value: a read of value v belongs between add v and add v + 1 of the
//! legal order. Call the moment at which add k takes effect *step k*. No step is earlier than the
//! one before it. The reads of v can be placed between steps v and v + 1 exactly if step v is no
//! later than the first end among them, and step v + 1 is no earlier than the last start among
//! them. So step k has a window:
//!
//! - it is no earlier than L(k), the latest start of a read of a value below k;
//! - it is no later than U(k), the earliest end of a read of k or more.
//!
//! Both bounds are monotonic in k. Nothing else restricts the steps, so the history is legal
//! exactly if adds can be assigned to steps such that
//!
//! - each of the steps 1 to K has an add, where K is the greatest value read;
//! - each of these adds can take effect at an instant that lies between its start and its end, and
//!   in the window of its step. If these instants are not in the order of the steps, they can be
//!   sorted, because the windows are monotonic;
//! - every other answered add can take effect after step K, and no earlier than L(K + 1). So an
//!   answered add that ended before L(K + 1) *must* have a step up to K. An add of unknown outcome
//!   (its end is infinity) need not have happened.
//!
//! The possible steps of an add are consecutive: from the first with U(k) no earlier than the start
//! of the add, to the last with L(k) no later than its end. So the task is to match adds with steps
//! in a convex bipartite graph. If one matching covers all steps and another covers all adds that
//! must have a step, then some matching covers both (Mendelsohn and Dulmage).
//!
//! A greedy algorithm finds that matching: for each step in order, take the add whose last possible
//! step comes first. The result is a maximum matching for the steps (Glover). It also covers the
//! adds that must have a step. Their last steps come before those of all other adds, so no other
//! add displaces them. Earliest deadline first then gives each of them a step whenever that is
//! possible. `steps` implements this.
//!
//! # The proof of an illegal history
//!
//! One or two reads are wrong. `steps` says which, and why no more reads are needed.
//!
//! - *Too few adds counted*: a later read exceeds an earlier read (or the initial value) by d, but
//!   more than d adds ran entirely between the two. The proof contains d + 1 of these adds; further
//!   adds could only increase the contradiction. The proof also contains all adds that started
//!   before the earlier read ended, so that the earlier read is legal on its own. If the later read
//!   has the lower value, no add in between is needed.
//! - *Too many adds counted*: a read counts more adds than had started when it ended. The proof
//!   contains all of those adds, because the read might count any that were left out.
//!
//! Other reads change nothing and are left out.
//!
//! Reads are considered in the order of their ends, and the first read that makes the history
//! illegal is part of the proof. So the proof is about the earliest violation. If that read is
//! illegal without other reads, it is the only read of the proof.
//!
//! After many adds such a proof is long. `excerpt` derives a short proof from it, which starts from
//! a later value of the counter.
//!
//! # Limits
//!
//! Histories with sums that may exceed 64 bits are left to the search.
//!
//! The algorithm takes O(n log n) time and linear memory. Finding the first wrong read takes longer
//! by a factor of log n.

mod excerpt;
mod reading;
mod steps;
mod weighted;

pub(crate) use excerpt::excerpt;

use crate::specs::counter::Counter;
use crate::{Budget, Call, Finding, Halt};
use reading::{Add, Adds, Counts, Read};
use steps::{Assignment, Conflict};

const NAME: &str = "counter";

/// Approximate bytes held per call.
const BYTES_PER_CALL: u64 = 160;

/// Checks whether the history of a counter is linearizable; see [`crate::Spec::specialised`].
pub(crate) fn counter(
    initial: &Counter,
    calls: &[Call<Counter>],
    budget: &mut Budget<'_>,
) -> Result<Finding, Halt> {
    budget.hold(calls.len() as u64 * BYTES_PER_CALL)?;
    let Counts { adds, mut reads } = match reading::read(*initial, calls, budget)? {
        Adds::Counted(counts) => counts,
        Adds::Weighted(history) => return weighted::weighted(history, budget),
        Adds::Misanswered(place) => {
            return Ok(Finding::Illegal { by: NAME, calls: vec![place] });
        }
        Adds::Unclear(reason) => return Ok(Finding::Declined(reason)),
    };

    reads.sort_by_key(|read| read.end);
    let mut conflict = match steps::assign(&adds, &reads, budget)? {
        Ok(assignment) => {
            let order = order(&adds, &mut reads, assignment, budget)?;
            return Ok(Finding::Legal { by: NAME, order });
        }
        Err(conflict) => conflict,
    };

    // An illegal history stays illegal with more reads, so binary search finds the shortest illegal
    // prefix of the reads.
    let mut legal = 0;
    let mut illegal = reads.len();
    while legal + 1 < illegal {
        let half = legal.midpoint(illegal);
        match steps::assign(&adds, &reads[..half], budget)? {
            Ok(_) => legal = half,
            Err(found) => (illegal, conflict) = (half, found),
        }
    }

    // If the last read of that prefix is wrong on its own, the proof needs no other read.
    let last = illegal - 1;
    if steps::assign(&adds, &reads[last..illegal], budget)?.is_err() {
        conflict = Conflict { first: last as u32, second: None };
    }
    let calls = proof(&adds, &reads, conflict);
    Ok(Finding::Illegal { by: NAME, calls })
}

/// Returns the reads of a conflict and the adds that prove it.
///
/// The value of a read is a number of adds. Either the late read missed adds that certainly came
/// between the early read (or the beginning) and itself, or a single read counted too many. All
/// adds that the early read may have counted are included, to explain its value.
fn proof(adds: &[Add], reads: &[Read], conflict: Conflict) -> Vec<u32> {
    let first = reads[conflict.first as usize];
    let (early, late) = match conflict.second.map(|second| reads[second as usize]) {
        None => (None, first),
        Some(second) if second.end < first.start => (Some(second), first),
        Some(second) => (Some(first), second),
    };

    let early_may_count = |add: &Add| early.is_some_and(|read| add.start <= read.end);
    let between = |add: &Add| add.end < late.start && !early_may_count(add);
    let early_value = early.map_or(0, |read| read.value);

    // If the two reads differ by d, then d + 1 adds are enough for a contradiction.
    let enough = late.value.saturating_add(1).saturating_sub(early_value) as usize;
    let mut calls: Vec<u32> =
        adds.iter().filter(|add| between(add)).map(|add| add.place).take(enough).collect();
    if early.is_none() && calls.len() < enough {
        // A single read counts more adds than had started.
        let started = adds.iter().filter(|add| add.start <= late.end);
        calls = started.map(|add| add.place).collect();
    }

    calls.extend(adds.iter().filter(|add| early_may_count(add)).map(|add| add.place));
    calls.extend(early.map(|read| read.place));
    calls.push(late.place);
    calls.sort_unstable();
    calls
}

/// Returns a legal order: the adds, sorted by the time at which they take effect, each followed by
/// the reads of the resulting value.
fn order(
    adds: &[Add],
    reads: &mut [Read],
    mut assignment: Assignment,
    budget: &mut Budget<'_>,
) -> Result<Vec<u32>, Halt> {
    assignment.instants.sort_unstable();
    reads.sort_unstable_by_key(|read| (read.value, read.start));
    let mut reads = reads.iter().peekable();
    let mut order = Vec::with_capacity(adds.len() + reads.len());
    let mut steps = assignment.instants.iter().map(|(_, add)| adds[*add as usize].place);
    // A value is a number of adds. No add follows the reads of the last value.
    for value in 0..=assignment.instants.len() as u64 {
        while let Some(read) = reads.next_if(|read| read.value == value) {
            budget.spend(1)?;
            order.push(read.place);
        }
        budget.spend(1)?;
        order.extend(steps.next());
    }
    Ok(order)
}

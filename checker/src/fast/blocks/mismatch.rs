//! Checks mismatches: a mismatch is a cas that found another value, so it is legal in every state
//! except one.
//!
//! Each mismatch is decided separately, from facts that hold in *every* order of the other calls:
//!
//! - Consider a write, the reads that saw it and the cas that replaced its state. Between the first
//!   end and the last start among these calls, the register certainly has the written state. A
//!   mismatch is legal if, at some moment during the call, the state certainly differs from the
//!   excluded state.
//! - If only one write M leaves the excluded state, the register does not have that state before M
//!   starts, unless that state is the initial one. The state is gone for good once any write that
//!   started after the end of M has ended. A mismatch that is open before the state can appear, or
//!   after it is gone, is legal.
//! - A mismatch is illegal if the register certainly has the excluded state throughout the call.
//!
//! Any other mismatch may be legal in some orders of the other calls and illegal in others. The
//! algorithm then tries the order that it found, and declines if the mismatch is illegal in that
//! order.

use super::NoOrder;
use super::grouping::{Blocks, TimeBounds};
use super::history::{BEFORE, CallKind, NEVER, RegisterCall, RegisterHistory};
use super::sources::{Sources, Writers};
use crate::budget::Budget;
use crate::key::StateId;
use crate::problem::NONE;

/// A time interval in which the register certainly had the state `state`.
struct StateInterval {
    from: u64,
    /// The call that ended at `from`.
    from_call: u32,
    to: u64,
    /// The call that started at `to`.
    to_call: u32,
    source: u32,
    state: StateId,
}

/// Checks every cas that found another value. Returns true if each is legal in every order of the
/// other calls, and false if that depends on the order.
pub(super) fn check(
    history: &RegisterHistory,
    sources: &Sources,
    blocks: &Blocks,
    budget: &mut Budget<'_>,
) -> Result<bool, NoOrder> {
    if !history.has_mismatch {
        return Ok(true);
    }

    budget.spend(4 * history.calls.len() as u64)?;
    let intervals = certain_intervals(history, sources, blocks);
    let overwrites = EarliestOverwrite::new(history);
    let mut is_legal_in_every_order = true;
    for (place, call) in (0_u32..).zip(&history.calls) {
        let CallKind::Mismatch(state) = call.kind() else { continue };
        if !call.is_answered() || is_absent(call, state, history, sources, &overwrites) {
            continue;
        }

        // Only the first two intervals during this call are tried, because neighbouring intervals
        // usually have different states.
        let first = intervals.partition_point(|interval| interval.to < call.start);
        let begun = |interval: &&StateInterval| interval.from <= call.end;
        let mut open = intervals[first..].iter().take_while(begun).take(2);
        if open.any(|interval| interval.state != state) {
            continue;
        }

        // The call is illegal if one interval of the excluded state covers all of it.
        if let Some(interval) = intervals.get(first)
            && interval.from < call.start
            && call.end < interval.to
        {
            let calls = [place, interval.from_call, interval.to_call, interval.source];
            let is_call = |place: &u32| (*place as usize) < history.calls.len();
            return Err(NoOrder::Illegal(calls.into_iter().filter(is_call).collect()));
        }
        is_legal_in_every_order = false;
    }
    Ok(is_legal_in_every_order)
}

/// Returns the time intervals in which the state of the register is certain. They do not overlap,
/// so both their starts and their ends are ascending.
fn certain_intervals(
    history: &RegisterHistory,
    sources: &Sources,
    blocks: &Blocks,
) -> Vec<StateInterval> {
    let mut intervals = Vec::new();
    for &head in &blocks.heads {
        let mut source = head;
        while source != NONE {
            // The state holds from the first end among the write and its readers, to the last start
            // among the readers and the cas that replaced it.
            let TimeBounds { mut first_end, mut last_start } =
                blocks.readers[source as usize].bounds(history);
            // `None` if the source is the initial state, which is state 0.
            let call = history.calls.get(source as usize);
            first_end = first_end.min((call.map_or(BEFORE, |call| call.end), source));

            let next = blocks.replaced_by[source as usize];
            if let Some(cas) = history.calls.get(next as usize) {
                last_start = last_start.max((cas.start, next));
            }

            let (from, from_call) = first_end;
            let (to, to_call) = last_start;
            if from < to {
                let state = call.and_then(RegisterCall::leaves).unwrap_or(0);
                intervals.push(StateInterval { from, from_call, to, to_call, source, state });
            }
            source = next;
        }
    }

    debug_assert!(sources.happened.len() == history.calls.len());
    intervals.sort_by_key(|interval| (interval.from, interval.to));
    intervals
}

/// Returns whether the state certainly differs from `state` at some moment during the call. Always
/// returns false if several writes leave `state`.
fn is_absent(
    call: &RegisterCall,
    state: StateId,
    history: &RegisterHistory,
    sources: &Sources,
    overwrites: &EarliestOverwrite,
) -> bool {
    let writer = match sources.writers[state as usize] {
        Writers::Nobody => return true,
        Writers::Several => return false,
        Writers::One(writer) => writer,
    };
    match history.calls.get(writer as usize) {
        // The outcome of this write is unknown and no call saw it. So the order does not contain
        // the write, and the register never has its state.
        Some(_) if !sources.happened[writer as usize] => true,
        // The call was open before the write began, or after it was certainly overwritten.
        Some(write) => call.start <= write.start || overwrites.after(write.end) <= call.end,
        // `state` is the initial state.
        None => overwrites.after(BEFORE) <= call.end,
    }
}

/// Finds the earliest end among the completed writes that started after a given time.
struct EarliestOverwrite {
    starts: Vec<u64>,
    /// Suffix minima: for each entry of `starts`, the earliest end of that write and all later
    /// ones.
    ends: Vec<u64>,
}

impl EarliestOverwrite {
    /// Lists the starts of the answered writes, each with the earliest end of that write and all
    /// later writes.
    fn new(history: &RegisterHistory) -> Self {
        let mutators =
            history.calls.iter().filter(|call| call.is_answered() && call.leaves().is_some());
        let (starts, mut ends): (Vec<u64>, Vec<u64>) =
            mutators.map(|call| (call.start, call.end)).unzip();
        for place in (1..ends.len()).rev() {
            ends[place - 1] = ends[place - 1].min(ends[place]);
        }
        Self { starts, ends }
    }

    fn after(&self, moment: u64) -> u64 {
        let first = self.starts.partition_point(|start| *start <= moment);
        self.ends.get(first).copied().unwrap_or(NEVER)
    }
}

//! Prepares a counter history: collects the adds, and converts the value of each read to the number
//! of adds before it.

use super::weighted::{self, History};
use crate::fast::INVALID_SPAN;
use crate::specs::counter::{Counter, Op, Ret};
use crate::{Budget, Call, Halt};

/// The end of an add of unknown outcome: later than every other time.
pub(super) const UNENDED: u64 = u64::MAX;

/// Marks a read whose value no number of adds can produce.
const IMPOSSIBLE: u64 = u64::MAX;

/// An add. Its end is [`UNENDED`] if the outcome is unknown.
#[derive(Clone, Copy, Debug)]
pub(super) struct Add {
    pub(super) place: u32,
    pub(super) start: u64,
    pub(super) end: u64,
}

/// A completed read.
#[derive(Clone, Copy, Debug)]
pub(super) struct Read {
    pub(super) place: u32,
    pub(super) start: u64,
    pub(super) end: u64,
    /// The number of adds that took effect before the read. If no number explains the value, this
    /// is larger than the number of adds in the history.
    pub(super) value: u64,
}

/// The adds and the completed reads, each sorted by start.
#[derive(Debug)]
pub(super) struct Counts {
    pub(super) adds: Vec<Add>,
    pub(super) reads: Vec<Read>,
}

/// The adds and reads of a counter history, or why they cannot be checked.
#[derive(Debug)]
pub(super) enum Adds {
    /// All adds have the same amount.
    Counted(Counts),
    /// The adds have different amounts.
    Weighted(History),
    /// The call at this index has an answer of the wrong kind.
    Misanswered(u32),
    /// The algorithm does not support these calls, for this reason.
    Unclear(&'static str),
}

/// Splits the calls into adds and completed reads. If all adds have the same nonzero amount, the
/// value of each read becomes a number of adds.
pub(super) fn read(
    initial: Counter,
    calls: &[Call<Counter>],
    budget: &mut Budget<'_>,
) -> Result<Adds, Halt> {
    let initial = i128::from(initial.0);
    let amounts = calls.iter().filter_map(|call| match call.op {
        Op::Add(amount) => Some(i128::from(amount)),
        Op::Read => None,
    });
    let add_count = amounts.clone().count();
    let amount = amounts.clone().next().unwrap_or(1);
    budget.spend(calls.len() as u64)?;

    if amount == 0 || amounts.clone().any(|other| other != amount) {
        return read_weighted(initial, calls, budget);
    }
    if i64::try_from(initial + amount * add_count as i128).is_err() {
        return Ok(Adds::Unclear("the sum may overflow 64 bits"));
    }

    let mut counts = Counts { adds: Vec::with_capacity(add_count), reads: Vec::new() };
    for (place, call) in calls.iter().enumerate() {
        budget.spend(1)?;
        let place = place as u32;
        let start = call.start;
        let Some(end) = valid_end(call) else { return Ok(Adds::Unclear(INVALID_SPAN)) };

        match (call.op, call.answer.as_ref().map(|answer| answer.ret)) {
            (Op::Add(_), None | Some(Ret::Done)) => counts.adds.push(Add { place, start, end }),
            (Op::Read, None) => {}
            (Op::Read, Some(Ret::Value(value))) => {
                let value = adds_needed(i128::from(value) - initial, amount);
                counts.reads.push(Read { place, start, end, value });
            }
            _ => return Ok(Adds::Misanswered(place)),
        }
    }
    Ok(Adds::Counted(counts))
}

/// Returns the end of a call, or [`UNENDED`] if its outcome is unknown. `None` if the call ends
/// before it starts, or if a recorded time could be mistaken for [`UNENDED`].
fn valid_end(call: &Call<Counter>) -> Option<u64> {
    match &call.answer {
        Some(answer) => (call.start..UNENDED).contains(&answer.end).then_some(answer.end),
        None => (call.start != UNENDED).then_some(UNENDED),
    }
}

/// Returns how many adds of `amount` sum to `change`, or [`IMPOSSIBLE`].
fn adds_needed(change: i128, amount: i128) -> u64 {
    if change % amount != 0 {
        return IMPOSSIBLE;
    }
    u64::try_from(change / amount).unwrap_or(IMPOSSIBLE)
}

/// A history is declined if its absolute amounts sum to more than this. The limit leaves room to
/// add a few such sums without overflow.
const MOST: i128 = i64::MAX as i128 / 16;

/// Prepares a history with adds of different amounts.
///
/// Each time becomes its rank among all times, and each value becomes its difference from
/// `initial`.
fn read_weighted(
    initial: i128,
    calls: &[Call<Counter>],
    budget: &mut Budget<'_>,
) -> Result<Adds, Halt> {
    let mut absolute_sum = 0;
    let mut times = Vec::with_capacity(2 * calls.len());
    for call in calls {
        budget.spend(1)?;
        let Some(end) = valid_end(call) else { return Ok(Adds::Unclear(INVALID_SPAN)) };
        if let Op::Add(amount) = call.op {
            absolute_sum += i128::from(amount).abs();
        }
        times.extend([call.start, end]);
    }
    if absolute_sum + initial.abs() > MOST {
        return Ok(Adds::Unclear("the sum may overflow 64 bits"));
    }

    times.sort_unstable();
    times.dedup();

    let mut history = History::default();
    for (place, call) in calls.iter().enumerate() {
        budget.spend(u64::from(times.len().ilog2()))?;
        let rank_of = |time| times.partition_point(|other| *other < time) as u32;
        let place = place as u32;
        let start = rank_of(call.start);
        let end = call.answer.as_ref().map_or(weighted::UNENDED, |answer| rank_of(answer.end));

        match (call.op, call.answer.as_ref().map(|answer| answer.ret)) {
            (Op::Add(amount), None | Some(Ret::Done)) => {
                history.adds.push(weighted::Add { place, start, end, amount });
            }
            (Op::Read, None) => {}
            (Op::Read, Some(Ret::Value(value))) => {
                // Clamp out-of-range values to avoid overflow. The clamped value is still out of
                // range.
                let value =
                    (i128::from(value) - initial).clamp(-absolute_sum - 1, absolute_sum + 1) as i64;
                history.reads.push(weighted::Read { place, start, end, value });
            }
            _ => return Ok(Adds::Misanswered(place)),
        }
    }
    Ok(Adds::Weighted(history))
}

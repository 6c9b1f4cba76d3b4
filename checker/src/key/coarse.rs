//! Support for coarse clocks. With a coarse clock, a process can end one call and start the next at
//! the same timestamp.
//!
//! Two such calls *touch*. Calls with equal timestamps normally count as concurrent, but the calls
//! of one process are sequential, so touching calls are ordered by their position in the history.
//! The fast algorithms only compare timestamps. If a clock ticks in milliseconds, nearly every call
//! touches another. So the algorithms get such a history in two forms:
//!
//! - *Refined*: each call that touches its successor ends just before the successor starts, and
//!   calls with equal starts are ordered as in the history. The refined history is at least as
//!   strict as the original, because calls that did not overlap keep their order. So an order that
//!   is legal for the refined calls is legal for the history.
//! - *Unchanged*: calls that touch count as concurrent. This form is less strict than the history,
//!   so if it has no legal order, the history is illegal. If it has a legal order, that order may
//!   still swap calls of one process. [`repair`] then tries to rearrange those calls.
//!
//! If neither form gives a result, the search decides. The search takes processes into account.
//!
//! [`repair`]: super::repair::repair

use crate::hash::Table;
use crate::problem::NONE;
use crate::{Call, Spec};

/// The start, end and process of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Span {
    /// The calling process.
    pub(crate) process: u64,
    /// When the operation started.
    pub(crate) start: u64,
    /// When the operation ended, or `None` if its outcome is unknown.
    pub(crate) end: Option<u64>,
}

impl Span {
    pub(crate) fn of<S: Spec>(call: &Call<S>) -> Self {
        let end = call.answer.as_ref().map(|answer| answer.end);
        Self { process: call.process, start: call.start, end }
    }
}

/// Returns the touching successor of each operation: the index of the next operation of its
/// process, or [`u32::MAX`] if the two do not *touch*. Two operations touch if one ended at the
/// timestamp at which the next started. The spans must be sorted by start.
pub(crate) fn touching_successors(spans: impl IntoIterator<Item = Span>) -> Vec<u32> {
    let spans = spans.into_iter();
    let mut last: Table<u64, (u32, Option<u64>)> = Table::default();
    let mut successors = Vec::with_capacity(spans.size_hint().0);
    for (place, span) in (0_u32..).zip(spans) {
        successors.push(NONE);
        if let Some((before, end)) = last.insert(span.process, (place, span.end))
            && end == Some(span.start)
        {
            successors[before as usize] = place;
        }
    }
    successors
}

/// The end of the operation at `place`. The fields compare in order.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct OperationEnd {
    time: u64,
    /// The touching successor, which starts right after this end. With [`NONE`], the end follows
    /// all starts with the same timestamp.
    successor: u32,
    place: u32,
}

/// Replaces the start and end of each operation by positions in one sequence, so that no two
/// operations of a process touch. Operations that did not overlap keep their order. The spans must
/// be sorted by start. `successors` is the result of [`touching_successors`].
pub(crate) fn refine_times(
    spans: impl IntoIterator<Item = Span> + Clone,
    successors: &[u32],
) -> Vec<(u64, u64)> {
    let mut ends: Vec<OperationEnd> = Vec::with_capacity(successors.len());
    for ((place, span), &successor) in (0_u32..).zip(spans.clone()).zip(successors) {
        if let Some(time) = span.end {
            ends.push(OperationEnd { time, successor, place });
        }
    }
    ends.sort_unstable();

    // Merge the starts with the ends, and number them all in that order.
    let mut refined = vec![(0, 0); successors.len()];
    let mut ends = ends.into_iter().peekable();
    let mut next = 0;
    for (place, span) in (0_u32..).zip(spans) {
        // At equal times, an end comes right before the start of its successor, or else after all
        // starts.
        let comes_first = |end: &OperationEnd| (end.time, end.successor) <= (span.start, place);
        while let Some(ended) = ends.next_if(comes_first) {
            let (_, end) = &mut refined[ended.place as usize];
            *end = next;
            next += 1;
        }
        let (start, _) = &mut refined[place as usize];
        *start = next;
        next += 1;
    }

    for ended in ends {
        let (_, end) = &mut refined[ended.place as usize];
        *end = next;
        next += 1;
    }
    refined
}

/// Extra data for checking a history with touching calls.
pub(crate) struct CoarseTimes {
    /// The touching successor of each call. See [`touching_successors`].
    pub(crate) successors: Vec<u32>,
    /// The refined start and end of each call. With these timestamps, no two calls touch.
    pub(crate) refined: Vec<(u64, u64)>,
}

impl CoarseTimes {
    /// Returns `None` if the history has no touching calls. The spans must be sorted by start.
    pub(crate) fn new(spans: impl Iterator<Item = Span> + Clone) -> Option<Self> {
        let successors = touching_successors(spans.clone());
        let touches = successors.iter().any(|successor| *successor != NONE);
        touches.then(|| Self { refined: refine_times(spans, &successors), successors })
    }

    /// Bytes of memory for each call, including temporary allocations.
    pub(crate) const BYTES_PER_CALL: u64 = 40;
}

/// The lowest timestamp that could overflow in the fast algorithms, which add small offsets to
/// timestamps.
const EXTREME: u64 = u64::MAX - HEADROOM;
/// The largest offset that the fast algorithms add to a timestamp.
const HEADROOM: u64 = 8;

/// Returns whether the fast algorithms can check the history as it is: no calls touch, and no
/// timestamp is large enough to overflow.
pub(super) fn needs_no_adjustment<S: Spec>(calls: &[Call<S>]) -> bool {
    let mut ends = Ends::default();
    calls.iter().map(Span::of).all(|span| !is_extreme(span) && !ends.touches_previous(span))
}

/// Returns whether a timestamp of a call could overflow in the fast algorithms.
#[inline]
fn is_extreme(span: Span) -> bool {
    span.start >= EXTREME || span.end.is_some_and(|end| end >= EXTREME)
}

/// Returns the start and end of each call, with timestamps near `u64::MAX` shifted down. Returns
/// `None` if there are no such timestamps. All timestamps above the last wide gap are shifted by the
/// same amount, which is less than the gap. So their strict order is preserved.
pub(crate) fn lower_extreme_times(
    spans: impl Iterator<Item = Span> + Clone,
) -> Option<Vec<(u64, u64)>> {
    const SHIFT: u64 = 2 * HEADROOM;
    if !spans.clone().any(is_extreme) {
        return None;
    }
    let ends = spans.clone().filter_map(|span| span.end);
    let mut times: Vec<u64> = spans.clone().map(|span| span.start).chain(ends).collect();
    times.sort_unstable();
    // Go down from the greatest timestamp until a gap is wider than the shift.
    let mut lowest_shifted = times.pop()?;
    while let Some(next) = times.pop().filter(|next| lowest_shifted - next <= SHIFT) {
        lowest_shifted = next;
    }
    let lower = |time: u64| if time >= lowest_shifted { time.saturating_sub(SHIFT) } else { time };
    Some(spans.map(|span| (lower(span.start), span.end.map_or(0, lower))).collect())
}

/// Returns whether a process ends one call and starts its next call at the same timestamp.
/// Timestamps alone do not order such calls.
pub(crate) fn has_touching_calls(mut spans: impl Iterator<Item = Span>) -> bool {
    let mut ends = Ends::default();
    spans.any(|span| ends.touches_previous(span))
}

/// The end of the last answered call of each process.
#[derive(Default)]
struct Ends(Table<u64, u64>);

impl Ends {
    /// Returns whether a call starts at the timestamp at which the previous call of its process
    /// ended. Records the end of the call for the next comparison.
    #[inline]
    fn touches_previous(&mut self, call: Span) -> bool {
        match call.end {
            Some(end) => self.0.insert(call.process, end) == Some(call.start),
            None => self.0.get(&call.process) == Some(&call.start),
        }
    }
}

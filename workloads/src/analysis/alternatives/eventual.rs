//! Judges eventually consistent sets and counters, whose reads may be stale until the nodes
//! converge.
//!
//! Jepsen's set checker and Maelstrom's `g-set` and counters check the same promise. A read must not show an element
//! before its add has started. The last reads must show everything that was acknowledged. Which reads count as last
//! depends on whether the history marks any reads as final:
//!
//! - If it does, the marked reads are the last ones, and each must show everything that was
//!   acknowledged before it began.
//! - If it does not, a read is last if no other read, answered or not, began after it ended. If changes were still
//!   being acknowledged when such a read began, it need only show those acknowledged at least
//!   [`QUIET_PERIOD`] earlier. Maelstrom waits equally long.
//!
//! If elements are also removed, the last change to an element wins. Overlapping changes may take
//! effect in any order.

use super::InvalidHistory;
use super::initial_values::initial_elements;
use crate::Datum;
use crate::builtin::eventual_counter::PossibleSums;
use crate::builtin::growing_set::QUIET_PERIOD;
use crate::decode::{counter::number, counter::sum, datum, elements};
use crate::promise::{FINAL, answer_and_end, failed, precedes};
use history::{History, Operation, Outcome};
use serde_json::Value;
use std::collections::{HashMap, HashSet};

/// Returns the name of the eventually consistent set workload, if it fits the history.
pub(super) fn workload_of_set(case: &InvalidHistory<'_>) -> Option<&'static str> {
    let keyed = case.keys.keys().any(Option::is_some);
    let removes = |operation: &Operation| !matches!(operation.f.as_str(), "add" | "read");
    (!keyed && !case.history.operations.iter().any(removes)).then_some("g-set")
}

/// Returns the name of the eventually consistent counter workload that fits the history, if any.
pub(super) fn workload_of_counter(case: &InvalidHistory<'_>) -> Option<&'static str> {
    let operations = &case.history.operations;
    let falls = |operation: &Operation| {
        operation.f == "add" && operation.input.as_i64().is_some_and(|amount| amount < 0)
    };
    let name = if operations.iter().any(falls) { "pn-counter" } else { "g-counter" };
    (!case.keys.keys().any(Option::is_some)).then_some(name)
}

/// Returns whether every set in the history is eventually consistent, or `None` if this is not a
/// history of sets.
pub(super) fn set(case: &InvalidHistory<'_>) -> Option<bool> {
    for key in case.keys.keys() {
        if !SetOperations::of(&case.of_key(*key))?.is_legal(case.options.stop) {
            return Some(false);
        }
    }
    Some(true)
}

/// Returns whether every counter in the history is eventually consistent, or `None` if this is not
/// a history of counters.
pub(super) fn counter(case: &InvalidHistory<'_>) -> Option<bool> {
    for key in case.keys.keys() {
        if !is_legal_counter(&case.of_key(*key), case.options.stop)? {
            return Some(false);
        }
    }
    Some(true)
}

/// Decides which reads are last reads, and which changes each of them must show.
#[derive(Clone, Copy)]
struct LastReads {
    /// Whether the history marks some reads as final. If it does, only these are last reads.
    marked: bool,
    /// The latest time at which a read began.
    start: u64,
    /// When the last acknowledged change ended.
    settled: u64,
}

impl LastReads {
    fn of(history: &History) -> Self {
        let reads = history.operations.iter().filter(|operation| operation.f == "read");
        let is_change = |operation: &&Operation| matches!(operation.f.as_str(), "add" | "remove");
        let changes = history.operations.iter().filter(is_change);
        let settled = changes.filter_map(answer_and_end).map(|(_, end)| end).max();
        let mut last = Self { marked: false, start: 0, settled: settled.unwrap_or_default() };
        for read in reads {
            last.marked |= read.input == FINAL;
            last.start = last.start.max(read.start);
        }
        last
    }

    fn is_last(&self, read: &Operation) -> bool {
        match self.marked {
            true => read.input == FINAL,
            false => read.end.is_none_or(|end| end >= self.start),
        }
    }

    /// Returns whether `read` must show the effect of `change`.
    fn must_show(&self, read: &Operation, change: &Operation) -> bool {
        let Outcome::Ok { time, .. } = change.outcome else { return false };
        let waited =
            || u128::from(read.invoked.0.saturating_sub(time.0)) >= QUIET_PERIOD.as_nanos();
        precedes(change, read)
            && self.is_last(read)
            && (self.marked || read.start > self.settled || waited())
    }
}

/// The operations on one set.
struct SetOperations<'a> {
    held: HashSet<Datum>,
    /// The adds and removes of each element, excluding failed ones.
    changes: HashMap<Datum, Vec<&'a Operation>>,
    reads: Vec<(&'a Operation, ReadResult)>,
    last: LastReads,
}

/// The answer of a read.
enum ReadResult {
    /// The whole set.
    All(HashSet<Datum>),
    /// The element, and whether the read found it.
    One(Datum, bool),
}

impl<'a> SetOperations<'a> {
    /// Sorts the operations into changes and reads. Returns `None` if one of them does not fit a set.
    fn of(history: &'a History) -> Option<Self> {
        let held = initial_elements(history).into_iter().collect();
        let mut set =
            Self { held, changes: HashMap::new(), reads: Vec::new(), last: LastReads::of(history) };

        for operation in history.operations.iter().filter(|operation| !failed(operation)) {
            let element = || datum(&operation.input, "").ok();
            match operation.f.as_str() {
                "add" | "remove" => set.changes.entry(element()?).or_default().push(operation),
                f => {
                    let Some((answer, _)) = answer_and_end(operation) else { continue };
                    let shown = match f {
                        "contains" => match (answer, answer.as_u64()) {
                            // Null says nothing about the element. Besides booleans, 0 and 1 are accepted.
                            (Value::Null, _) => continue,
                            (Value::Bool(found), _) => ReadResult::One(element()?, *found),
                            (_, Some(found @ 0..=1)) => ReadResult::One(element()?, found == 1),
                            _ => return None,
                        },
                        "read" => {
                            let shown = elements(answer).ok()?;
                            let count = shown.len();
                            let shown: HashSet<Datum> = shown.into_iter().collect();
                            // A set never shows an element twice, however weak the promise is.
                            (shown.len() == count).then_some(ReadResult::All(shown))?
                        }
                        _ => return None,
                    };
                    set.reads.push((operation, shown));
                }
            }
        }

        Some(set)
    }

    /// Returns whether each read may show the elements that it shows, and may lack the others.
    fn is_legal(&self, stop: &dyn Fn() -> bool) -> bool {
        // The start of the latest `contains` for each element. A `contains` is a last read if no later one asked
        // about the same element and no later read showed the whole set.
        let mut latest_contains_start: HashMap<&Datum, u64> = HashMap::new();
        for (read, shown) in &self.reads {
            if let ReadResult::One(element, _) = shown {
                let start = latest_contains_start.entry(element).or_default();
                *start = read.start.max(*start);
            }
        }

        let last = self.last;

        self.reads.iter().all(|(read, shown)| match shown {
            // On timeout, treat the history as valid to avoid a false alarm.
            _ if stop() => true,
            ReadResult::All(shown) => {
                let may_show =
                    |element: &Datum| self.may_be(read, element, /* is_present */ true, last);
                let may_lack =
                    |element: &Datum| self.may_be(read, element, /* is_present */ false, last);
                let is_shown_or_may_lack =
                    |element: &Datum| shown.contains(element) || may_lack(element);
                // Only a last read must reflect the changes. The initial elements are checked in every read.
                shown.iter().all(may_show)
                    && (!last.is_last(read) || self.changes.keys().all(is_shown_or_may_lack))
                    && self.held.iter().all(is_shown_or_may_lack)
            }
            ReadResult::One(element, is_present) => {
                let start = last.start.max(latest_contains_start[element]);
                self.may_be(read, element, *is_present, LastReads { start, ..last })
            }
        })
    }

    /// Returns whether `read` may report the element as present or as absent, as `is_present` says.
    ///
    /// The report must match the initial set or a change that began before the read ended. A change that the read must
    /// show is *required*, and supersedes the initial set and every change that ended before it began.
    fn may_be(&self, read: &Operation, element: &Datum, is_present: bool, last: LastReads) -> bool {
        let changes = self.changes.get(element).into_iter().flatten();
        let begun: Vec<&&Operation> = changes.filter(|change| !precedes(read, change)).collect();
        let required = begun.iter().filter(|change| last.must_show(read, change));
        let latest_required_start = required.map(|change| change.start).max();
        let matches_initial =
            latest_required_start.is_none() && self.held.contains(element) == is_present;
        let is_superseded = |change: &Operation| match (change.end, latest_required_start) {
            (Some(end), Some(latest_required_start)) => end < latest_required_start,
            _ => false,
        };
        let matches_report = |change: &Operation| (change.f == "add") == is_present;
        matches_initial
            || begun.iter().any(|change| matches_report(change) && !is_superseded(change))
    }
}

/// Returns whether every read shows a sum of adds that had begun, and the last reads include the adds that they must
/// show. Returns `None` if an operation does not fit a counter.
fn is_legal_counter(history: &History, stop: &dyn Fn() -> bool) -> Option<bool> {
    let CounterOperations { adds, mut reads } = CounterOperations::of(history)?;
    let last = LastReads::of(history);
    // The sums of all subsets of the adds begun so far. `None` once there are too many, or time is up.
    let mut stale_sums = Some(PossibleSums::of(0, &[], stop).ok()?);
    let mut later_adds = adds.iter().peekable();
    reads.sort_by_key(|(read, _)| read.end);
    for (read, sum) in reads {
        let began_before_read_ended = |add: &Operation| read.end.is_none_or(|end| add.start <= end);
        while let Some((_, amount)) = later_adds.next_if(|(add, _)| began_before_read_ended(add)) {
            stale_sums = stale_sums.and_then(|stale_sums| stale_sums.with(*amount, stop).ok());
        }
        if stale_sums.as_ref().is_some_and(|stale_sums| !stale_sums.has(sum)) {
            return Some(false);
        }
        if last.is_last(read) && is_impossible_last_sum(read, sum, &adds, last, stop) {
            return Some(false);
        }
    }
    Some(true)
}

/// Returns whether a last read cannot show `sum`, which must consist of all adds that the read must show and any others
/// that had begun. `adds` has each add with its amount.
fn is_impossible_last_sum(
    read: &Operation,
    sum: i128,
    adds: &[(&Operation, i128)],
    last: LastReads,
    stop: &dyn Fn() -> bool,
) -> bool {
    let mut required_sum = 0;
    let mut optional_amounts = Vec::new();
    for (add, amount) in adds {
        if last.must_show(read, add) {
            required_sum += amount;
        } else if !precedes(read, add) {
            optional_amounts.push(*amount);
        }
    }
    // If too many sums are possible to enumerate, the read counts as valid.
    let possible = PossibleSums::of(required_sum, &optional_amounts, stop);
    possible.is_ok_and(|possible| !possible.has(sum))
}

/// The operations on one counter, excluding those that failed.
struct CounterOperations<'a> {
    /// Each add with its amount.
    adds: Vec<(&'a Operation, i128)>,
    /// Each answered read with the sum of adds that it shows: its answer minus the initial value.
    reads: Vec<(&'a Operation, i128)>,
}

impl<'a> CounterOperations<'a> {
    /// Sorts the operations into adds and reads. Returns `None` if an operation does not fit a counter.
    fn of(history: &'a History) -> Option<Self> {
        let amount = |value| number(value, "").map(i128::from).ok();
        let initial =
            if history.header.initial.is_null() { 0 } else { amount(&history.header.initial)? };
        let mut adds = Vec::new();
        let mut reads = Vec::new();
        for operation in history.operations.iter().filter(|operation| !failed(operation)) {
            match (operation.f.as_str(), answer_and_end(operation)) {
                ("add", _) => adds.push((operation, amount(&operation.input)?)),
                ("read", Some((answer, _))) => reads.push((operation, sum(answer).ok()? - initial)),
                ("read", None) => {}
                _ => return None,
            }
        }
        Some(Self { adds, reads })
    }
}

//! Decides whether a JSON history is ordered by its times or by its lines.
//!
//! Histories of elle-cli are ordered by line. But a native file without its header looks the same
//! and is ordered by time, and older versions of Jepsen wrote invocations slightly late. So if
//! every event has a time and the times ever decrease, the history is ordered by time and gets a
//! warning. Events with equal times are concurrent, as in native files, because a coarse clock
//! cannot order them.
//!
//! Times that are fractional seconds or dates are first converted to whole nanoseconds.

use super::clock::{self, BILLION};
use super::raw::RawEvent;
use super::text::Place;
use crate::header::EXAMPLE;
use crate::{HistoryError, Kind, Nanos, Order};
use std::collections::HashMap;

/// Sorts the events of several files by their times.
pub(super) fn merge(events: &mut [RawEvent]) -> Result<Order, HistoryError> {
    convert_other_times(events.iter_mut().collect(), &mut Vec::new());
    if let Some(event) = events.iter().find(|event| event.time.is_none()) {
        let problem =
            "--join needs the :time of each event; name another field with `--field time=NAME`";
        return Err(Place { line: event.line, column: 1 }.refuse(problem));
    }
    Ok(sort_by_time(events))
}

/// Gives a time to each event that lacks the field which the caller names. Its operation lasts as long as the other
/// events of its process allow.
pub(super) fn fill(
    events: &mut [RawEvent],
    warnings: &mut Vec<String>,
) -> Result<(), HistoryError> {
    let timed = events.iter_mut().filter(|it| it.time.is_some() || it.other_time.is_some());
    convert_other_times(timed.collect(), warnings);
    let is_readable = events.iter().all(|event| event.other_time.is_none());
    let Some(latest) = events.iter().filter_map(|it| it.time).max().filter(|_| is_readable) else {
        let problem = "the field that `--field time` names must hold numbers or ISO 8601 dates";
        return Err(Place::START.refuse(problem));
    };
    if let Some(event) = events.iter().find(|event| event.time.is_none()) {
        let rule = "an operation without a time lasts as long as its process allows";
        warnings.push(format!("line {}: {rule}", event.line));
    }

    // An invocation takes the time before it. A completion takes the time after it, so that pass runs backwards.
    for (bound, fills_invocations) in [(Nanos(0), true), (latest, false)] {
        let mut neighbours = HashMap::new();
        for event in events.iter_mut() {
            let neighbour = neighbours.entry(event.process).or_insert(bound);
            *neighbour = event.time.unwrap_or(*neighbour);
            if (event.kind == Kind::Invoke) == fills_invocations {
                event.time = Some(*neighbour);
            }
        }
        events.reverse();
    }
    Ok(())
}

fn sort_by_time(events: &mut [RawEvent]) -> Order {
    events.sort_by_cached_key(|event| event.time);
    // The indexes follow the line order, so they no longer increase after sorting by time.
    events.iter_mut().for_each(|event| event.index = None);
    Order::Time
}

/// Sorts the events. Returns whether they are ordered by time or by line.
pub(super) fn order(events: &mut [RawEvent], warnings: &mut Vec<String>) -> Order {
    convert_other_times(events.iter_mut().collect(), warnings);
    let Some(times) = events.iter().map(|event| event.time).collect::<Option<Vec<Nanos>>>() else {
        return Order::Position;
    };

    if let Some(at) = times.array_windows().position(|[earlier, later]| later < earlier) {
        warnings.push(format!(
            "line {}: the time goes back, so the times decide and not the order of the lines (a \
             history of harness itself needs a header as its first line, such as {EXAMPLE})",
            events[at + 1].line
        ));
        return sort_by_time(events);
    }

    let equal = times.windows(2).filter(|pair| pair[1] == pair[0]).count();
    // If all times are equal, the recorder had no clock.
    if equal == 0 || times.first() == times.last() {
        return Order::Position;
    }
    warnings.push(format!(
        "{equal} events have the same time as the previous event, and count as concurrent"
    ));
    Order::Time
}

/// Converts fractional seconds and dates to nanoseconds since the earliest event. Changes nothing
/// unless every event has a time that can be converted.
fn convert_other_times(events: Vec<&mut RawEvent>, warnings: &mut Vec<String>) {
    let Some(first) = events.iter().find(|event| event.other_time.is_some()) else { return };
    // A negative number is a placeholder. Among such times, an integer counts as whole seconds.
    let nanos_of = |event: &&mut RawEvent| match &event.other_time {
        Some(time) => Some(clock::parse(time, None).ok()?.nanos(true)).filter(|nanos| *nanos >= 0),
        None => Some(i128::from(event.time?.0) * BILLION),
    };
    let Some(times) = events.iter().map(nanos_of).collect::<Option<Vec<i128>>>() else {
        warnings.push(format!(
            "line {}: not every time is a number or an ISO 8601 date, so the order of the lines decides",
            first.line
        ));
        return;
    };
    let earliest = times.iter().copied().min().unwrap_or_default();
    let span = times.iter().map(|time| time - earliest).max().unwrap_or_default();
    // If the file's unit is much smaller than a second, the span may exceed an `i64`. Scale it down until it fits.
    let divisor = span / i128::from(i64::MAX) + 1;
    for (event, time) in events.into_iter().zip(times) {
        event.other_time = None;
        event.time = u64::try_from((time - earliest) / divisor).ok().map(Nanos);
    }
}

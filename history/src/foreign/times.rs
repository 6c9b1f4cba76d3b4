//! Decides whether a JSON history is ordered by its times or by its lines.
//!
//! Histories of elle-cli are ordered by line. But a native file without its header looks the same
//! and is ordered by time, and older versions of Jepsen wrote invocations slightly late. So if
//! every event has a time and the times ever decrease, the history is ordered by time and gets a
//! warning. Events with equal times are concurrent, as in native files, because a coarse clock
//! cannot order them.
//!
//! Fractions and dates have no known unit. They are accepted only if they agree with the lines.

use super::raw::RawEvent;
use super::scalar::shortened;
use crate::header::EXAMPLE;
use crate::{HistoryError, Nanos, Order, value_text};

/// Sorts the events. Returns whether they are ordered by time or by line.
pub(super) fn order(events: &mut [RawEvent], warnings: &mut Vec<String>) -> Order {
    let Some(times) = events.iter().map(|event| event.time).collect::<Option<Vec<Nanos>>>() else {
        return Order::Position;
    };
    if let Some(at) = times.windows(2).position(|pair| pair[1] < pair[0]) {
        warnings.push(format!(
            "line {}: the time goes back, so the times decide and not the order of the lines (a \
             history of harness itself needs a header as its first line, such as {EXAMPLE})",
            events[at + 1].line
        ));
        events.sort_by_key(|event| event.time);
        // The indexes follow the line order, so they no longer increase after sorting by time.
        events.iter_mut().for_each(|event| event.index = None);
        return Order::Time;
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

/// Refuses times that are not whole numbers, unless they increase from line to line or are all
/// equal. Otherwise the order of the lines could contradict the times, and give a wrong verdict.
pub(super) fn check_other_times(events: &[RawEvent]) -> Result<(), HistoryError> {
    if events.iter().all(|event| event.other_time.is_none()) {
        return Ok(());
    }
    let time = |event: &RawEvent| match &event.other_time {
        Some(time) => Some((event.line, value_text(time))),
        None => Some((event.line, event.time?.0.to_string())),
    };
    let times: Vec<(u64, String)> = events.iter().filter_map(time).collect();
    let increases = |pair: &&[(u64, String)]| {
        let [(_, earlier), (_, later)] = pair else { return true };
        let number = |text: &str| text.trim_matches('"').parse::<f64>().ok();
        match (number(earlier), number(later)) {
            (Some(earlier), Some(later)) => earlier < later,
            // Dates in ISO 8601 sort like their texts.
            _ => earlier < later,
        }
    };
    match times.windows(2).find(|pair| !increases(pair)) {
        Some([_, (line, time)]) if times.iter().any(|(_, other)| other != time) => {
            let problem = format!(
                "the time {} is not later than the one before, so the times must decide the order; \
                 write them as whole numbers, such as nanoseconds",
                shortened(time)
            );
            Err(HistoryError::Event { line: *line, column: 1, problem })
        }
        _ => Ok(()),
    }
}

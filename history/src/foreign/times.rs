//! Decides whether a JSON history is ordered by its times or by its lines.
//!
//! Histories of elle-cli are ordered by line. But a native file without its header looks the same
//! and is ordered by time, and older versions of Jepsen wrote invocations slightly late. So if
//! every event has a time and the times ever decrease, the history is ordered by time and gets a
//! warning. Events with equal times are concurrent, as in native files, because a coarse clock
//! cannot order them.

use super::raw::RawEvent;
use crate::header::EXAMPLE;
use crate::{Nanos, Order};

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
        "{equal} events have the time of the one before: such events count as concurrent"
    ));
    Order::Time
}

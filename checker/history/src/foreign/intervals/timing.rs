//! The start and the end of each record, on one scale of nanoseconds.

use super::record::Record;
use crate::exact::is_digits;
use crate::foreign::clock::{self, BILLION, Notation, Time};
use crate::foreign::fields::{Field, folded};
use crate::{key_text, value_text};
use serde_json::Value;

const HOUR: i128 = 3600 * BILLION;

/// When an operation started and ended.
#[derive(Clone, Copy)]
pub(super) struct Interval {
    start: Time,
    pub(super) end: Option<Time>,
    /// How the start and the end are written.
    marks: [Mark; 2],
}

/// What a comma or a point in a time can be.
#[derive(Clone, Copy, PartialEq)]
enum Mark {
    /// There is no time, or it is 0.
    Irrelevant,
    None,
    Decimal,
    /// As in `1,200`.
    DecimalOrThousands,
}

impl Interval {
    #[inline]
    pub(super) fn of(record: &Record) -> Result<Self, String> {
        let cell = |field| record.get(field).filter(|cell| !cell.is_null());
        let start_cell = cell(Field::Start).ok_or_else(|| record.lacks("its start", "start"))?;
        let start = clock::parse(start_cell, record.start_unit)?;
        let end_cell = cell(Field::End).filter(|end| !means_never(end, start));
        let end = end_cell.map(|end| clock::parse(end, record.end_unit)).transpose()?;

        if let (Some(end), Some(end_cell)) = (end, end_cell)
            && end.notation == start.notation
            && (end.whole, end.billionths) < (start.whole, start.billionths)
        {
            return Err(format!(
                "this operation ends at {}, before its start at {}; take all times from one \
                 clock, without thousands separators, and leave the end empty if there was no answer",
                key_text(end_cell),
                key_text(start_cell)
            ));
        }
        Ok(Self { start, end, marks: [Some(start_cell), end_cell].map(mark) })
    }
}

/// Returns whether an end is a placeholder, such as Go's zero value or Porcupine's `math.MaxInt64`.
fn means_never(end: &Value, start: Time) -> bool {
    let number = match end {
        Value::String(text) if text.starts_with("0001-01-01") => return true,
        Value::String(text) if !text.contains(|letter: char| letter.is_ascii_digit()) => {
            return matches!(&*folded(text), "" | "inf" | "infinity" | "na" | "nan" | "timeout");
        }
        Value::String(text) => clock::billionths(text.trim()),
        _ => end
            .as_i64()
            .map(|end| i128::from(end) * BILLION)
            .or_else(|| clock::billionths(&value_text(end))),
    };
    number.is_some_and(|end| end >= i128::from(i64::MAX) * BILLION)
        || (number == Some(0) && (start.whole, start.billionths) > (0, 0))
        || (number == Some(-BILLION) && start.whole >= 0)
}

fn mark(cell: Option<&Value>) -> Mark {
    let Some(cell) = cell.filter(|cell| **cell != 0) else { return Mark::Irrelevant };
    let Some((high, low)) = cell.as_str().and_then(|text| text.split_once([',', '.'])) else {
        return Mark::None;
    };
    let may_be_grouped =
        high.len() <= 3 && !high.starts_with('0') && low.len() == 3 && is_digits(low);
    if may_be_grouped { Mark::DecimalOrThousands } else { Mark::Decimal }
}

/// Converts the times of a file to nanoseconds.
pub(super) struct Scale {
    /// Without a unit, whole numbers are nanoseconds and decimals are seconds.
    are_seconds: bool,
    origin: i128,
    pub(super) has_unit: bool,
}

impl Scale {
    /// Finds the scale of all intervals. An error has the position of the interval that it concerns.
    pub(super) fn of(intervals: &[Interval], is_table: bool) -> Result<Self, (usize, &str)> {
        let times = |interval: &Interval| interval.end.into_iter().chain([interval.start]);
        let notation = intervals[0].start.notation;
        if let Some(position) =
            intervals.iter().position(|it| times(it).any(|time| time.notation != notation))
        {
            let problem = "these times cannot be compared with those before them; write all as \
                           numbers or all as dates, and give a unit or a time zone to all or to none";
            return Err((position, problem));
        }

        // With a thousands separator, `1,200` would be later than `900`.
        let find = |mark| intervals.iter().position(|interval| interval.marks.contains(&mark));
        if is_table
            && let Some(position) = find(Mark::DecimalOrThousands)
            && find(Mark::Decimal).is_none()
            && find(Mark::None).is_some()
        {
            let problem = "a time of this row may have decimals or a thousands separator; write the \
                           times without separators, or all with decimals";
            return Err((position, problem));
        }

        let are_seconds = intervals.iter().flat_map(times).any(|time| time.billionths > 0);
        let nanos = intervals.iter().flat_map(times).map(|time| time.nanos(are_seconds));
        let (earliest, latest) = nanos.fold((i128::MAX, i128::MIN), |(earliest, latest), time| {
            (earliest.min(time), latest.max(time))
        });
        if notation == Notation::TimeOfDay && latest - earliest > 12 * HOUR {
            return Err((0, "the times may pass midnight; write each with its date"));
        }
        // Times that begin within the first hour already count from the start of the test, and are not shifted.
        let origin = if (0..HOUR).contains(&earliest) { 0 } else { earliest };
        if latest - origin > i128::from(i64::MAX) {
            let problem =
                "the times span centuries; name their unit, as in `start_us` and `end_us`";
            return Err((0, problem));
        }
        Ok(Self { are_seconds, origin, has_unit: notation != Notation::Number })
    }

    /// Returns the start and the end.
    pub(super) fn nanos(&self, interval: &Interval) -> (u64, Option<u64>) {
        let nanos = |time: Time| (time.nanos(self.are_seconds) - self.origin) as u64;
        (nanos(interval.start), interval.end.map(nanos))
    }
}

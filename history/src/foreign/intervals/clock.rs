//! Converts the starts and ends of records to nanoseconds.
//!
//! Only their order decides whether a history is linearizable, so no time passes through a float, and a notation that
//! could be read in two orders is refused.

use super::record::{Field, Record, folded};
use super::refuse;
use crate::exact::is_digits;
use crate::foreign::scalar::shortened;
use crate::{HistoryError, value_text};
use jiff::{Timestamp, civil};
use serde_json::Value;

const BILLION: i128 = 1_000_000_000;
const HOUR: i128 = 3600 * BILLION;

/// The start of an operation, and its end if it has one.
pub(super) type Interval = (u64, Option<u64>);

/// How a time is written. Times of different notations cannot be compared.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Notation {
    /// A number of an unknown unit.
    Number,
    NumberWithUnit,
    Date,
    DateWithOffset,
    TimeOfDay,
}

/// A time in nanoseconds, or in billionths of an unknown unit.
type Time = (i128, Notation);

/// Returns the interval of each record.
pub(super) fn convert(records: &[Record]) -> Result<Vec<Interval>, HistoryError> {
    let Some(first) = records.first() else { return Ok(Vec::new()) };
    if records.iter().all(|record| record.get(Field::End).is_none()) {
        let problem = "no operation has an end; name its field `end`, `return` or `complete`";
        return Err(refuse(first.line, problem));
    }
    refuse_grouped_digits(records)?;

    let mut notation = None;
    let mut times = Vec::with_capacity(records.len());
    for record in records {
        let interval = interval(record, &mut notation);
        times.push(interval.map_err(|problem| refuse(record.line, problem))?);
    }

    let all = || times.iter().flat_map(|(start, end)| [Some(*start), *end]).flatten();
    let earliest = all().min().unwrap_or_default();
    let latest = all().max().unwrap_or_default();
    if notation == Some(Notation::TimeOfDay) && latest - earliest > 12 * HOUR {
        return Err(refuse(first.line, "the times may pass midnight; write each with its date"));
    }
    if notation == Some(Notation::Number) {
        refuse_leases(records)?;
    }

    // Without a unit, whole numbers are nanoseconds and decimals are seconds.
    let is_whole = notation == Some(Notation::Number) && all().all(|time| time % BILLION == 0);
    let per_nanosecond = if is_whole { BILLION } else { 1 };
    // Times that begin within the first hour already count from the start of the test, and are not shifted.
    let origin = if (0..HOUR).contains(&(earliest / per_nanosecond)) { 0 } else { earliest };
    if (latest - origin) / per_nanosecond > i128::from(i64::MAX) {
        let problem = "the times span centuries; name their unit, as in `start_us` and `end_us`";
        return Err(refuse(first.line, problem));
    }
    let nanos = |time: i128| u64::try_from((time - origin) / per_nanosecond).unwrap_or_default();
    Ok(times.iter().map(|(start, end)| (nanos(*start), end.map(nanos))).collect())
}

/// Parses the times of a record. `notation` is that of the records before it.
fn interval(
    record: &Record,
    notation: &mut Option<Notation>,
) -> Result<(i128, Option<i128>), String> {
    let mut parse = |text: &str, unit| {
        let shown = shortened(text);
        let (time, found) = time(text, unit).ok_or_else(|| {
            format!(
                "`{shown}` is not a time; write a number with all its digits and without \
                 separators, or a date such as 2024-05-01T10:00:00.123Z"
            )
        })?;
        if *notation.get_or_insert(found) != found {
            return Err(format!(
                "`{shown}` cannot be compared with the times before it; write all as numbers or \
                 all as dates, and give a unit or a time zone to all or to none"
            ));
        }
        Ok(time)
    };

    let start_text = text(record, Field::Start)
        .ok_or("an operation needs its start, in a field `start`, `call` or `invoke`")?;
    let start = parse(&start_text, record.start_unit)?;
    let Some(end_text) = text(record, Field::End).filter(|end| !means_never(end, start)) else {
        return Ok((start, None));
    };
    let end = parse(&end_text, record.end_unit)?;
    if end < start {
        return Err(format!(
            "this operation ends at {end_text}, before its start at {start_text}; take all times \
             from one clock, and leave the end empty if there was no answer"
        ));
    }
    Ok((start, Some(end)))
}

fn text(record: &Record, field: Field) -> Option<String> {
    match record.get(field)? {
        Value::Null => None,
        Value::String(text) => Some(text.trim().to_owned()),
        other => Some(value_text(other)),
    }
}

/// Returns whether an end is a placeholder, such as Go's zero value or Porcupine's `math.MaxInt64`.
fn means_never(end: &str, start: i128) -> bool {
    let number = billionths(end);
    matches!(&*folded(end), "" | "inf" | "infinity" | "na" | "nan" | "timeout")
        || end.starts_with("0001-01-01")
        || number.is_some_and(|end| end >= i128::from(i64::MAX) * BILLION)
        || (number == Some(0) && start > 0)
        || (number == Some(-BILLION) && start >= 0)
}

fn time(text: &str, unit: Option<i128>) -> Option<Time> {
    if let Some(number) = billionths(text) {
        return Some(match unit {
            Some(unit) => (number.checked_mul(unit)? / BILLION, Notation::NumberWithUnit),
            None => (number, Notation::Number),
        });
    }
    // A date without a time of day would make all operations concurrent.
    if !text.contains(':') {
        return None;
    }

    // Go prints `2024-05-01 10:00:00 +0000 UTC`, and its logs have `2024/05/01`.
    let date = text.replace('/', "-").replace(" +0000 UTC", "Z").replace(" UTC", "Z");
    let date = date.replace(" +", "+").replace(" -", "-");
    let instant = |text: &str| text.parse::<Timestamp>().ok().map(Timestamp::as_nanosecond);
    if let Some(time) = instant(&date) {
        return Some((time, Notation::DateWithOffset));
    }
    if let Some(time) = instant(&format!("{date}Z")) {
        return Some((time, Notation::Date));
    }
    let is_bare = text.bytes().all(|byte| byte.is_ascii_digit() || b":.,".contains(&byte));
    if !is_bare {
        return None;
    }
    let time: civil::Time = text.parse().ok()?;
    Some((time.duration_since(civil::Time::midnight()).as_nanos(), Notation::TimeOfDay))
}

/// Parses a decimal number, with a point or a comma. Refuses `1.7E+18`, which a spreadsheet has rounded.
fn billionths(text: &str) -> Option<i128> {
    let (mantissa, exponent) = text.split_once('e').unwrap_or((text, "0"));
    let (whole, fraction) = mantissa.split_once(['.', ',']).unwrap_or((mantissa, "0"));
    if !is_digits(whole.strip_prefix('-').unwrap_or(whole)) || !is_digits(fraction) {
        return None;
    }
    let fraction = &fraction[..fraction.len().min(18)];
    let digits: i128 = format!("{whole}{fraction}").parse().ok()?;
    let shift =
        i64::from(exponent.parse::<i16>().ok()?) + 9 - i64::try_from(fraction.len()).ok()?;
    let factor = 10_i128.checked_pow(u32::try_from(shift.abs()).ok()?)?;
    let number = if shift < 0 { digits / factor } else { digits.checked_mul(factor)? };
    // The bound leaves room for the difference of two times.
    (number.unsigned_abs() < 1 << 120).then_some(number)
}

/// Fails if `1,200` or `1.200` may have a thousands separator, and would then be later than a time such as `900`.
fn refuse_grouped_digits(records: &[Record]) -> Result<(), HistoryError> {
    let texts = || {
        records.iter().flat_map(|record| {
            let times = [Field::Start, Field::End].map(|field| record.get(field)?.as_str());
            times.into_iter().flatten().map(|text| (record.line, text))
        })
    };
    for mark in [',', '.'] {
        let may_be_grouped = |text: &str| {
            text.split_once(mark).is_some_and(|(high, low)| {
                high.len() <= 3 && !high.starts_with('0') && low.len() == 3 && is_digits(low)
            })
        };
        let mut marked = texts().filter(|(_, text)| text.contains(mark));
        let Some((line, example)) = marked.next() else { continue };
        let is_unmarked =
            |text: &str| !text.contains(mark) && billionths(text).is_some_and(|time| time > 0);
        if may_be_grouped(example)
            && marked.all(|(_, text)| may_be_grouped(text))
            && texts().any(|(_, text)| is_unmarked(text))
        {
            let problem = format!(
                "`{example}` may have decimals or a thousands separator; write the times without \
                 separators, or all with decimals"
            );
            return Err(refuse(line, problem));
        }
    }
    Ok(())
}

/// Fails if the records have leases, whose expiry depends on the unit of the times.
fn refuse_leases(records: &[Record]) -> Result<(), HistoryError> {
    let grants = |record: &&Record| record.get(Field::Function).is_some_and(|f| f == "grant");
    match records.iter().find(grants) {
        Some(record) => Err(refuse(
            record.line,
            "a lease needs the unit of the times; name it, as in `start_ms` and `end_ms`",
        )),
        None => Ok(()),
    }
}

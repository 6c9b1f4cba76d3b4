//! Parses times: numbers, dates, and times of day.
//!
//! Only their order decides whether a history is linearizable, so no time passes through a float, and a notation that
//! could be read in two orders is refused.

use super::scalar::shortened;
use crate::exact::is_digits;
use crate::value_text;
use jiff::{Timestamp, civil};
use serde_json::Value;

pub(super) const BILLION: i128 = 1_000_000_000;

/// How a time is written. Times of different notations cannot be compared.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Notation {
    /// A number of an unknown unit.
    Number,
    NumberWithUnit,
    Date,
    DateWithOffset,
    TimeOfDay,
}

/// A time in nanoseconds, or a number of an unknown unit.
#[derive(Clone, Copy)]
pub(super) struct Time {
    pub(super) whole: i64,
    /// The fraction of a number of an unknown unit.
    pub(super) billionths: u32,
    pub(super) notation: Notation,
}

impl Time {
    /// Returns the time in nanoseconds. A number of an unknown unit counts as seconds, or else as nanoseconds.
    pub(super) fn nanos(self, are_seconds: bool) -> i128 {
        match self.notation {
            Notation::Number if are_seconds => {
                i128::from(self.whole) * BILLION + i128::from(self.billionths)
            }
            _ => self.whole.into(),
        }
    }
}

/// Parses a time. `unit` is the number of nanoseconds in one unit of a number, if that is known.
#[inline]
pub(super) fn parse(value: &Value, unit: Option<i128>) -> Result<Time, String> {
    let notation = if unit.is_some() { Notation::NumberWithUnit } else { Notation::Number };
    match value.as_i64().and_then(|whole| whole.checked_mul(unit.unwrap_or(1) as i64)) {
        Some(whole) => Ok(Time { whole, billionths: 0, notation }),
        None => parse_text(value, unit),
    }
}

fn parse_text(value: &Value, unit: Option<i128>) -> Result<Time, String> {
    let text = value.as_str().map_or_else(|| value_text(value).into(), std::borrow::Cow::from);
    let text = text.trim();
    if text.split(':').nth(2).is_some_and(|seconds| seconds.starts_with("60")) {
        return Err(format!(
            "`{}` is in a leap second, which has no place among other dates; write the times as \
             numbers from a monotonic clock",
            shortened(text)
        ));
    }

    let time = match billionths(text) {
        Some(number) => of_number(number, unit),
        None => date(text).and_then(|(nanos, notation)| {
            Some(Time { whole: nanos.try_into().ok()?, billionths: 0, notation })
        }),
    };
    time.ok_or_else(|| {
        format!(
            "`{}` is not a time; write a number with all its digits and without separators, or a \
             date such as 2024-05-01T10:00:00.123Z",
            shortened(text)
        )
    })
}

fn of_number(billionths: i128, unit: Option<i128>) -> Option<Time> {
    let (number, notation) = match unit {
        Some(unit) => (billionths.checked_mul(unit)?, Notation::NumberWithUnit),
        None => (billionths, Notation::Number),
    };
    let whole = number.div_euclid(BILLION);
    let billionths = (number - whole * BILLION) as u32;
    Some(Time { whole: whole.try_into().ok()?, billionths, notation })
}

/// Parses a date or a time of day into nanoseconds.
fn date(text: &str) -> Option<(i128, Notation)> {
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
pub(super) fn billionths(text: &str) -> Option<i128> {
    let (mantissa, exponent) = text.split_once('e').unwrap_or((text, "0"));
    let (whole, fraction) = mantissa.split_once(['.', ',']).unwrap_or((mantissa, "0"));
    if !is_digits(whole.trim_prefix('-')) || !is_digits(fraction) {
        return None;
    }
    let fraction = &fraction[..fraction.len().min(18)];
    let sign = if whole.starts_with('-') { -1 } else { 1 };
    let scaled = whole.parse::<i128>().ok()?.checked_mul(10_i128.pow(fraction.len() as u32))?;
    let digits = scaled.checked_add(sign * fraction.parse::<i128>().ok()?)?;
    let shift =
        i64::from(exponent.parse::<i16>().ok()?) + 9 - i64::try_from(fraction.len()).ok()?;
    let factor = 10_i128.checked_pow(u32::try_from(shift.abs()).ok()?)?;
    if shift < 0 { Some(digits / factor) } else { digits.checked_mul(factor) }
}

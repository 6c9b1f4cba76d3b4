//! Parses and formats durations: `1m30s` on the command line and in files, `0.6 s` on the screen.
//!
//! `text` and `parse` are exact inverses to the microsecond. `short` rounds for the screen, and its output is never
//! parsed.

use jiff::fmt::friendly::SpanParser;
use std::time::Duration;

/// The units, longest first.
const UNITS: [(&str, u64); 5] =
    [("h", 3_600_000_000), ("m", 60_000_000), ("s", 1_000_000), ("ms", 1_000), ("us", 1)];

/// The error returned when parsing a duration fails.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("`{0}` is not a duration; write it like `500ms`, `90s`, `5m` or `1m30s`")]
pub struct ParseDurationError(String);

/// Parses a duration, such as `500ms`, `90s`, `1.5s`, `5m` or `1m30s`.
///
/// # Errors
/// When the text has no unit, an unknown one or units out of order, is finer than a microsecond, or overflows.
pub fn parse(text: &str) -> Result<Duration, ParseDurationError> {
    let error = || ParseDurationError(text.to_owned());
    // jiff takes a comma for a decimal point, so `1,500ms` would be 1.5 ms.
    if text.contains(',') {
        return Err(error());
    }

    let duration = SpanParser::new().parse_unsigned_duration(text).map_err(|_| error())?;
    let micros = u64::try_from(duration.as_micros()).map_err(|_| error())?;
    if Duration::from_micros(micros) == duration { Ok(duration) } else { Err(error()) }
}

/// Formats a duration exactly to the microsecond, in the shortest form: `30s`, `1m30s`, `500ms`, `0s`.
#[must_use]
pub fn text(duration: Duration) -> String {
    let mut left = u64::try_from(duration.as_micros()).unwrap_or(u64::MAX);
    let mut text = String::new();
    for (unit, scale) in UNITS {
        if left >= scale {
            text.push_str(&format!("{}{unit}", left / scale));
            left %= scale;
        }
    }
    if text.is_empty() { "0s".to_owned() } else { text }
}

/// Formats a rounded duration for the screen: `3 ms`, `0.6 s`, `41 s`, `12 min`.
#[must_use]
pub fn short(duration: Duration) -> String {
    let seconds = duration.as_secs_f64();
    // The first two bounds are where rounding would give `100 ms` and `100.0 s`.
    if seconds < 0.0995 {
        format!("{:.0} ms", seconds * 1e3)
    } else if seconds < 99.95 {
        format!("{seconds:.1} s")
    } else if seconds < 600.0 {
        format!("{seconds:.0} s")
    } else {
        format!("{:.0} min", seconds / 60.0)
    }
}

/// Serializes durations as their exact text; use as `#[serde(with = "duration::as_text")]`.
pub mod as_text {
    use super::{parse, text};
    use serde::{Deserialize, Deserializer, Serializer};
    use std::time::Duration;

    /// Writes a duration as text, such as `"1m30s"`.
    ///
    /// # Errors
    /// Whatever the serializer reports.
    pub fn serialize<S: Serializer>(duration: &Duration, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&text(*duration))
    }

    /// Reads a duration from text, such as `"1m30s"`.
    ///
    /// # Errors
    /// When the text is not a duration.
    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
        parse(&String::deserialize(deserializer)?).map_err(serde::de::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::{parse, short, text};
    use std::time::Duration;

    #[test]
    fn what_people_type() {
        for (typed, millis) in [
            ("500ms", 500),
            ("30s", 30_000),
            ("1.5s", 1_500),
            ("5m", 300_000),
            ("1m30s", 90_000),
            ("2h", 7_200_000),
            ("0s", 0),
        ] {
            assert_eq!(parse(typed), Ok(Duration::from_millis(millis)), "{typed}");
        }

        for bad in [
            "",
            "abc",
            "30",
            "s",
            "30x",
            "1s1m",
            "1s1s",
            "-1s",
            "1..5s",
            ".5s",
            "5.s",
            "1,500ms",
            "0.5us",
            "1s ago",
            "99999999999999h",
        ] {
            assert!(parse(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn text_is_the_inverse_of_parse() {
        for micros in [0, 1, 999, 1_000, 1_500_000, 60_000_000, 90_000_001, 3_661_001_001] {
            let duration = Duration::from_micros(micros);
            assert_eq!(parse(&text(duration)), Ok(duration));
        }
    }

    #[test]
    fn short_rounds() {
        let cases =
            [(3, "3 ms"), (99, "99 ms"), (600, "0.6 s"), (41_000, "41.0 s"), (900_000, "15 min")];
        for (millis, expected) in cases {
            assert_eq!(short(Duration::from_millis(millis)), expected);
        }
    }
}

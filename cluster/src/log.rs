//! Log messages on stderr: one line for each event, with the date and the time of day in UTC.
//!
//! ```text
//! 2026-01-31T14:05:09.412Z info  leads term 3
//! ```
//!
//! Only events that explain a run are logged (role changes, elections, recovery, connections,
//! failures), never single operations. A line that cannot be written is dropped, so that logging
//! never stops a node.
//!
//! Messages quote paths and the answers of other nodes. Characters that a terminal or GitHub's runner
//! would act on are therefore written as `\u001b`.

use std::fmt::{self, Write as _};
use std::io::{self, Write};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::SystemTime;

use jiff::Timestamp;

/// The severity of a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Level {
    /// Normal operation.
    Info,
    /// A failure that the node recovers from.
    Warn,
    /// A failure that stops the node.
    Error,
}

static SILENT: AtomicBool = AtomicBool::new(false);

/// Disables logging, for tests that run nodes in-process.
pub fn silence() {
    SILENT.store(true, Ordering::Relaxed);
}

/// Writes one line.
pub fn line(level: Level, message: fmt::Arguments<'_>) {
    if SILENT.load(Ordering::Relaxed) {
        return;
    }
    let text = format_line(SystemTime::now(), level, &message.to_string());
    // If stderr fails, there is nowhere to report it.
    drop(io::stderr().write_all(text.as_bytes()));
}

fn format_line(time: SystemTime, level: Level, message: &str) -> String {
    // A clock beyond the year 9999 must not stop the node.
    let time = Timestamp::try_from(time).unwrap_or(Timestamp::MAX);
    let word = match level {
        Level::Info => "info ",
        Level::Warn => "warn ",
        Level::Error => "error",
    };
    format!("{time:.3} {word} {}\n", escape(message))
}

/// Escapes control characters, line breaks, changes of the writing direction, and `##[`, which begins
/// a workflow command anywhere in a line.
fn escape(message: &str) -> String {
    let mut escaped = String::with_capacity(message.len());
    for c in message.chars() {
        let is_layout = matches!(c, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
        if c.is_control() || is_layout || (c == '[' && escaped.ends_with("##")) {
            let _ = write!(escaped, "\\u{:04x}", u32::from(c));
        } else {
            escaped.push(c);
        }
    }
    escaped
}

/// Logs normal operation.
macro_rules! info {
    ($($argument:tt)*) => { $crate::log::line($crate::log::Level::Info, format_args!($($argument)*)) };
}

/// Logs a failure that the node recovers from.
macro_rules! warning {
    ($($argument:tt)*) => { $crate::log::line($crate::log::Level::Warn, format_args!($($argument)*)) };
}

pub(crate) use {info, warning};

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_begins_with_the_time_of_day() {
        let time = SystemTime::UNIX_EPOCH + std::time::Duration::from_secs(86_400 + 3_723);
        assert_eq!(format_line(time, Level::Warn, "late"), "1970-01-02T01:02:03.000Z warn  late\n");
    }

    #[test]
    fn a_message_stays_one_line_of_text() {
        assert_eq!(escape("a\x1b[31m\n::error::x"), r"a\u001b[31m\u000a::error::x");
        assert_eq!(escape("###[error]\u{9b}\u{202e}"), r"###\u005berror]\u009b\u202e");
        assert_eq!(escape("dätä at [::1]:80"), "dätä at [::1]:80");
    }
}

//! Log messages on stderr: one line for each event, with the milliseconds since the first message.
//!
//! ```text
//!      412 info  leads term 3
//! ```
//!
//! Only events that explain a run are logged (role changes, elections, recovery, connections,
//! failures), never single operations. A line that cannot be written is dropped, so that logging
//! never stops a node.

use std::fmt;
use std::io::{self, Write};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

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
    static START: OnceLock<Instant> = OnceLock::new();
    let milliseconds = START.get_or_init(Instant::now).elapsed().as_millis();
    let word = match level {
        Level::Info => "info ",
        Level::Warn => "warn ",
        Level::Error => "error",
    };
    let text = format!("{milliseconds:>8} {word} {message}\n");
    // If stderr fails, there is nowhere to report it.
    drop(io::stderr().write_all(text.as_bytes()));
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

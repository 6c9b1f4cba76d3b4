//! Writes history files line by line, and stops at the first write error.

use crate::{Event, Header, History, Nanos, Order, exact};
use std::collections::BTreeSet;
use std::io::{self, Write};

/// Writes a history file with one `write` call per line. If the process is killed, only the last
/// line can be incomplete.
///
/// Nothing is written after a failed write, so a partial line is always the last one.
#[derive(Debug)]
pub struct Writer<W: Write> {
    output: W,
    line: Vec<u8>,
    failed: bool,
}

impl<W: Write> Writer<W> {
    /// Creates a writer, and writes the header of the history.
    ///
    /// # Errors
    /// Returns the error of the output.
    pub fn new(output: W, header: &Header) -> io::Result<Self> {
        let mut writer = Self { output, line: Vec::with_capacity(256), failed: false };
        writer.write_line(|line| encode(line, header, true))?;
        Ok(writer)
    }

    /// Writes one event as one line in one `write` call.
    ///
    /// # Errors
    /// Returns the error of the output. After an error, every later call fails too.
    pub fn append(&mut self, event: &Event) -> io::Result<()> {
        self.write_line(|line| encode_event(line, event))
    }

    /// Flushes the output.
    ///
    /// # Errors
    /// Returns the error of the output.
    pub fn flush(&mut self) -> io::Result<()> {
        self.output.flush()
    }

    /// Returns the output, so that the caller can sync or close it.
    #[must_use]
    pub fn into_inner(self) -> W {
        self.output
    }

    fn write_line(
        &mut self,
        encode: impl FnOnce(&mut Vec<u8>) -> io::Result<()>,
    ) -> io::Result<()> {
        if self.failed {
            return Err(io::Error::other("an earlier line of this history could not be written"));
        }
        self.line.clear();
        encode(&mut self.line)?;
        self.line.push(b'\n');
        let written = self.output.write_all(&self.line);
        self.failed = written.is_err();
        written
    }
}

/// This function is not generic, so it is optimized like this crate instead of like the caller's.
#[inline(never)]
fn encode_event(line: &mut Vec<u8>, event: &Event) -> io::Result<()> {
    encode(line, event, exact::contains_exact_number(&event.value))
}

fn encode(line: &mut Vec<u8>, value: &impl serde::Serialize, may_be_exact: bool) -> io::Result<()> {
    if may_be_exact {
        line.extend(exact::exact_numbers_to_digits(&serde_json::to_string(value)?).into_bytes());
    } else {
        serde_json::to_writer(line, value)?;
    }
    Ok(())
}

/// Writes a subset of the operations as a standalone history, with the original header, indexes and
/// events. `invocations` contains the indexes of the operations. Returns the output.
///
/// If the history is ordered by position, each event's index is written as its time. This tells
/// readers that there was no clock.
///
/// # Errors
/// Returns the error of the output.
pub fn write_counterexample<W: Write>(
    output: W,
    history: &History,
    invocations: &BTreeSet<u64>,
) -> io::Result<W> {
    let mut writer = Writer::new(output, &history.header)?;
    let mut events = history.select(invocations);
    if history.order == Order::Position {
        events.iter_mut().for_each(|event| event.time = Nanos(event.index));
    }
    for event in events {
        writer.append(&event)?;
    }
    writer.flush()?;
    Ok(writer.into_inner())
}

//! Reads a log line by line, with the stamps from its index. A line of any length needs bounded memory.

use super::LogFile;
use history::Nanos;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Take};

/// One line of a log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogLine {
    /// The number of the line, from 1.
    pub number: u64,
    /// When the line began to arrive. `None` if the index is missing or ends before the line.
    pub time: Option<Nanos>,
    /// The start of the line, without the newline.
    pub bytes: Vec<u8>,
    /// The length of the whole line in bytes, without the newline.
    pub length: u64,
}

/// Reads what a log holds at the time when it is opened.
pub struct LogReader {
    file: BufReader<Take<File>>,
    /// The stamps that are not yet passed, newest first: a time and the length of the log.
    stamps: Vec<(u64, u64)>,
    offset: u64,
    kept_bytes: u64,
    line: LogLine,
}

impl LogReader {
    /// Opens a log. Of each line, the first `kept_bytes` are kept.
    pub fn open(log: &LogFile, kept_bytes: u64) -> io::Result<Self> {
        let file = File::open(&log.path)?;
        let length = file.metadata()?.len();
        let file = BufReader::with_capacity(1 << 16, file.take(length));
        Ok(Self { file, stamps: stamps(log), offset: 0, kept_bytes, line: LogLine::default() })
    }

    /// Returns the next line, or `None` at the end of the log.
    ///
    /// Only the first `kept_bytes` of a line are kept, but its `length` counts all bytes before the newline.
    pub fn next_line(&mut self) -> io::Result<Option<&LogLine>> {
        let line = &mut self.line;
        line.bytes.clear();
        let mut consumed =
            (&mut self.file).take(self.kept_bytes).read_until(b'\n', &mut line.bytes)?;
        if consumed == 0 {
            return Ok(None);
        }
        if line.bytes.pop_if(|byte| *byte == b'\n').is_some() {
            line.length = line.bytes.len() as u64;
        } else {
            let skipped = self.file.skip_until(b'\n')?;
            line.length = (consumed + skipped.saturating_sub(1)) as u64;
            consumed += skipped;
        }
        // A stamp is a time and the log's length at that time. The line gets the earliest stamp that covers its start.
        while self.stamps.last().is_some_and(|(_, length)| *length <= self.offset) {
            self.stamps.pop();
        }
        line.time = self.stamps.last().map(|(time, _)| Nanos(*time));
        line.number += 1;
        self.offset += consumed as u64;
        Ok(Some(line))
    }
}

/// Reads the index up to its first damaged line, and returns the stamps newest first.
fn stamps(log: &LogFile) -> Vec<(u64, u64)> {
    let Ok(file) = File::open(log.index()) else { return Vec::new() };
    // After the header, each line is a stamp: a time, and the log's length at that time.
    let lines = crate::log_lines(BufReader::new(file)).map_while(Result::ok).skip(1);
    let mut stamps: Vec<(u64, u64)> = Vec::new();
    for (time, length) in lines.map_while(|line| serde_json::from_slice(&line).ok()) {
        // A shell's `>/dev/stderr` empties the log, and the earlier stamps belong to lines that are gone.
        if stamps.last().is_some_and(|(_, before)| length < *before) {
            stamps.clear();
        }
        stamps.push((time, length));
    }
    stamps.reverse();
    stamps
}

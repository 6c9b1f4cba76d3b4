//! Append-only JSON Lines files for a run's records other than the history, such as fault receipts.
//!
//! The first line states the format and its version. Each further line is one value and is written
//! with one `write(2)`, so a harness that is killed leaves whole lines and at most one torn one.
//! The callers usually cannot end the run, so the first write error is stored. The run checks for
//! it before judging, because the missing line could be the record of a crash that explains what
//! the clients saw.

use super::ResultsError;
use super::line_file::parse;
use super::line_reader::LineReader;
use super::writing::start_file;
use crate::values::secrets::Secrets;
use parking_lot::Mutex;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fs::File;
use std::io::{self, BufRead, Write};
use std::path::Path;

/// A shared file of JSON values, one per line. Secrets in the values are masked.
pub struct JsonLines {
    state: Mutex<WriterState>,
    secrets: Secrets,
}

struct WriterState {
    file: File,
    failure: Option<String>,
}

impl JsonLines {
    /// Writes `header`, which states the format version, to `file`.
    ///
    /// # Errors
    /// When the header cannot be written.
    pub fn start(file: File, header: &impl Serialize) -> io::Result<Self> {
        let state = Mutex::new(WriterState { file, failure: None });
        let lines = Self { state, secrets: Secrets::default() };
        lines.append(header);
        match lines.failure() {
            None => Ok(Self { secrets: Secrets::known(), ..lines }),
            Some(failure) => Err(io::Error::other(failure)),
        }
    }

    /// Like [`Self::start`], for a file that must not exist yet.
    pub fn create(path: &Path, header: &impl Serialize) -> Result<Self, ResultsError> {
        start_file(path, |file| Self::start(file, header))
    }

    /// Appends one value. After the first write error this does nothing.
    pub fn append(&self, value: &impl Serialize) {
        let mut state = self.state.lock();
        if state.failure.is_some() {
            return;
        }
        let written = self.encode(value).map_err(io::Error::from).and_then(|mut line| {
            line.push(b'\n');
            state.file.write_all(&line)
        });
        state.failure = written.err().map(|error| error.to_string());
    }

    fn encode(&self, value: &impl Serialize) -> serde_json::Result<Vec<u8>> {
        if self.secrets.is_empty() {
            return serde_json::to_vec(value);
        }
        let mut record = serde_json::to_value(value)?;
        self.secrets.mask_record(&mut record);
        serde_json::to_vec(&record)
    }

    /// Returns the first write error, if any. Lines after it are missing.
    #[must_use]
    pub fn failure(&self) -> Option<String> {
        self.state.lock().failure.clone()
    }
}

/// Reads a file with a header line and one value per line. Drops a torn last line (one without a newline), which a
/// killed writer can leave.
///
/// Returns `None` if not even the header is complete.
///
/// # Errors
/// When the file cannot be read or a complete line is malformed or longer than 64 MiB. The error names the line.
pub fn read_lines<H: DeserializeOwned, T: DeserializeOwned>(
    file: impl BufRead,
) -> Result<Option<(H, Vec<T>)>, String> {
    let mut lines = LineReader::new(file);
    let Some(header) = next_value(&mut lines)? else { return Ok(None) };

    let mut values = Vec::new();
    while let Some(value) = next_value(&mut lines)? {
        values.push(value);
    }
    Ok(Some((header, values)))
}

fn next_value<T: DeserializeOwned>(
    lines: &mut LineReader<impl BufRead>,
) -> Result<Option<T>, String> {
    match lines.next_line().map_err(|error| error.to_string())? {
        Some(line) if line.has_newline => {
            parse(line).map(Some).map_err(|why| format!("line {}: {why}", line.number))
        }
        _ => Ok(None),
    }
}

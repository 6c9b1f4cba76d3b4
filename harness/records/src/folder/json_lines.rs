//! Append-only JSON Lines files for a run's records other than the history, such as fault receipts.
//!
//! The first line states the format and its version. Each further line is one value and is written
//! with one `write(2)`, so a harness that is killed leaves whole lines and at most one torn one.
//! The callers usually cannot end the run, so the first write error is stored. The run checks for
//! it before judging, because the missing line could be the record of a crash that explains what
//! the clients saw.

use super::ResultsError;
use super::writing::start_file;
use crate::values::secrets::Secrets;
use parking_lot::Mutex;
use serde::Serialize;
use std::fs::File;
use std::io::{self, Write};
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
        let record = serde_json::to_value(value)?;
        let mut masked = record.clone();
        self.secrets.mask_record(&mut masked);
        // A `Value` sorts its fields, and the environment should not change a line without secrets.
        if masked == record { serde_json::to_vec(value) } else { serde_json::to_vec(&masked) }
    }

    /// Returns the first write error, if any. Lines after it are missing.
    #[must_use]
    pub fn failure(&self) -> Option<String> {
        self.state.lock().failure.clone()
    }
}

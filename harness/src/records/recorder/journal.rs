//! Writes `cluster.jsonl`: the phases of the run, the states of the nodes and the delays of the
//! harness, which are not part of the history.

use super::{JsonLines, Recorder};
use crate::records::{Observation, ObservationHeader, Observed};
use crate::values::secrets::Secrets;
use history::Nanos;
use std::fs::File;
use std::io;
use std::sync::Arc;

/// Writes observations timestamped by the recorder's clock. The journal is shared by everything
/// that observes the run.
pub struct Journal {
    recorder: Arc<Recorder>,
    lines: JsonLines,
}

impl Journal {
    /// Writes the header to `file`.
    ///
    /// # Errors
    /// When the header cannot be written.
    pub fn start(recorder: Arc<Recorder>, file: File) -> io::Result<Self> {
        let lines =
            JsonLines::start(file, &ObservationHeader::CURRENT)?.masking(recorder.secrets());
        Ok(Self { recorder, lines })
    }

    pub(crate) fn secrets(&self) -> &Secrets {
        self.recorder.secrets()
    }

    /// Appends an observation made now.
    pub fn observe(&self, what: Observed) {
        self.observe_at(self.recorder.now(), what);
    }

    /// Appends an observation made at `time`.
    pub fn observe_at(&self, time: Nanos, what: Observed) {
        self.lines.append(&Observation { time, what });
    }

    /// Returns the first write error, if any. Observations after it are missing.
    #[must_use]
    pub fn failure(&self) -> Option<String> {
        self.lines.failure()
    }
}

//! Writes `cluster.jsonl`: the phases of the run, the states of the nodes and the delays of the
//! harness, which are not part of the history.

use super::{JsonLines, Recorder};
use crate::live_recovery::LiveRecovery;
use history::{Nanos, NodeId};
use records::recovery::{Input, NodeProgress, WaitRecord};
use records::values::secrets::Secrets;
use records::{Observation, ObservationHeader, Observed};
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
        let lines = JsonLines::start(file, &ObservationHeader::CURRENT)?;
        Ok(Self { recorder, lines })
    }

    /// Also writes `waits.jsonl`, to `file`.
    pub fn with_waits(self, file: File) -> io::Result<Self> {
        let lines = JsonLines::start(file, &serde_json::json!({"waits": 1}))?;
        self.recorder.waits.get_or_init(|| lines);
        Ok(self)
    }

    pub fn now(&self) -> Nanos {
        self.recorder.now()
    }

    pub fn recovery(&self) -> &LiveRecovery {
        self.recorder.recovery()
    }

    pub fn note_wait(&self, wait: WaitRecord) {
        if let Some(lines) = self.recorder.waits.get() {
            lines.append(&wait);
        }
        if let WaitRecord::Machine(loss) = wait {
            self.recorder.recovery().step(loss.to, Input::Lost(loss));
        }
    }

    /// Takes every answer to a status request, and records it if the node has stayed behind for too long.
    pub fn note_progress(&self, node: NodeId, progress: Option<NodeProgress>) {
        let now = self.now();
        if let Some(behind) = self.recorder.recovery().note_status(now, node, progress) {
            self.record_at(now, behind);
        }
    }

    pub fn secrets(&self) -> &Secrets {
        self.recorder.secrets()
    }

    /// Appends an observation made now.
    pub fn record(&self, what: Observed) {
        self.record_at(self.recorder.now(), what);
    }

    /// Appends an observation made at `time`.
    pub fn record_at(&self, time: Nanos, what: Observed) {
        let observation = Observation { time, what };
        self.lines.append(&observation);
        self.recorder.recovery().step(time, Input::Observed(&observation.what));
    }

    /// Returns the first write error, if any. Observations after it are missing.
    #[must_use]
    pub fn failure(&self) -> Option<String> {
        self.lines.failure().or_else(|| self.recorder.waits.get()?.failure())
    }
}

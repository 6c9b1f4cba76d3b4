//! Writes `revisions.jsonl`: the store revisions that a system such as etcd returns with its
//! answers.

use super::{JsonLines, Recorder};
use crate::records::{Revision, RevisionHeader};
use history::Nanos;
use std::fs::File;
use std::io;
use std::sync::Arc;

/// Writes revisions timestamped by the recorder's clock. All clients share one log.
pub struct RevisionLog {
    recorder: Arc<Recorder>,
    lines: JsonLines,
}

impl RevisionLog {
    /// Writes the header to `file`.
    ///
    /// # Errors
    /// When the header cannot be written.
    pub fn start(recorder: Arc<Recorder>, file: File) -> io::Result<Self> {
        let lines = JsonLines::start(file, &RevisionHeader::CURRENT)?;
        Ok(Self { recorder, lines })
    }

    /// Returns the current time. Clients call this before they send an attempt and after they have
    /// read its answer.
    #[must_use]
    pub fn now(&self) -> Nanos {
        self.recorder.now()
    }

    /// Appends one revision.
    pub fn append(&self, revision: &Revision) {
        self.lines.append(revision);
    }

    /// Returns the first write error, if any. Revisions after it are missing.
    #[must_use]
    pub fn failure(&self) -> Option<String> {
        self.lines.failure()
    }
}

//! Writes `revisions.jsonl`: the store revisions that a system such as etcd returns with its
//! answers.

use super::{JsonLines, Recorder};
use history::Nanos;
use parking_lot::Mutex;
use records::{Revision, RevisionHeader};
use std::collections::VecDeque;
use std::fs::File;
use std::io;
use std::sync::Arc;

/// How many answers are kept in memory for `--fail-fast`.
const MOST_KEPT: usize = 4096;
/// How many answers two consecutive looks have in common. This exceeds the usual number of clients.
const OVERLAP: usize = 256;

/// Writes revisions timestamped by the recorder's clock. All clients share one log.
pub struct RevisionLog {
    recorder: Arc<Recorder>,
    lines: JsonLines,
    recent: Mutex<VecDeque<Revision>>,
}

impl RevisionLog {
    /// Writes the header to `file`.
    ///
    /// # Errors
    /// When the header cannot be written.
    pub fn start(recorder: Arc<Recorder>, file: File) -> io::Result<Self> {
        let lines = JsonLines::start(file, &RevisionHeader::CURRENT)?;
        Ok(Self { recorder, lines, recent: Mutex::default() })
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
        let mut recent = self.recent.lock();
        if recent.len() == MOST_KEPT {
            recent.pop_front();
        }
        recent.push_back(revision.clone());
    }

    /// Returns the answers since the last call, and some before them.
    pub fn take_recent(&self) -> Vec<Revision> {
        let mut recent = self.recent.lock();
        let all = Vec::from(std::mem::take(&mut *recent));
        recent.extend(all[all.len().saturating_sub(OVERLAP)..].iter().cloned());
        all
    }

    /// Returns the first write error, if any. Revisions after it are missing.
    #[must_use]
    pub fn failure(&self) -> Option<String> {
        self.lines.failure()
    }
}

//! `limits.jsonl`: the limits of the harness that a run has touched. The file begins with the first of them.

use crate::LineFile;
use crate::disks::DiskNote;
use crate::values::secrets::masked;
use faults::disk::Limitation;
use history::{Nanos, NodeId};
use serde::{Deserialize, Serialize};
use std::io;
use std::path::Path;

pub const FORMAT: u32 = 1;

/// A way in which a run differs from real machines.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Limit {
    /// After a power loss, a file was read that a node had changed outside its simulated disk.
    OutsideData,
    /// Two nodes were connected by a Unix socket.
    UnixSocket,
    /// The run took place in an emulated machine.
    Emulated,
    /// The emulated machine lacked a file that a program asked for.
    MissingFile,
    /// A process in the emulated machine was killed for an instruction that its processor lacks.
    IllegalInstruction,
    /// The kernel killed a process of a node for lack of memory.
    OutOfMemory,
    /// No audit for connections that bypass the proxies ended in time.
    SlowAudit,
    #[serde(untagged)]
    Disk(Limitation),
}

/// The first time that a run touched a limit at a node. A kill for lack of memory is noted each time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LimitNote {
    pub time: Nanos,
    pub node: Option<NodeId>,
    pub limit: Limit,
    /// What happened, as a clause.
    pub detail: String,
}

impl LimitNote {
    /// Returns a note that holds for all nodes from the start.
    pub fn of_run(limit: Limit, detail: &str) -> Self {
        Self { time: Nanos(0), node: None, limit, detail: detail.to_owned() }
    }

    /// Appends this note with one write, so that a killed run keeps it.
    pub fn append_to(&self, path: &Path) -> io::Result<()> {
        let note = Self { detail: masked(&self.detail), ..*self };
        LineFile::new(path.to_owned(), "limits", FORMAT).append_unmasked(&note)
    }
}

impl From<DiskNote> for LimitNote {
    fn from(note: DiskNote) -> Self {
        let limit = Limit::Disk(note.limitation);
        Self { time: note.time, node: Some(note.node), limit, detail: note.to_string() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn notes_follow_one_header() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("limits.jsonl");
        let limits = [Limit::OutsideData, Limit::Disk(Limitation::NoSpace)];
        let notes = limits.map(|limit| LimitNote::of_run(limit, ""));
        notes.iter().for_each(|note| note.append_to(&path).unwrap());
        let lines = LineFile::new(path, "limits", 1).read::<LimitNote>();
        assert_eq!(lines.present().unwrap().0, notes);
        assert_eq!(json!(limits), json!(["outside-data", "no-space"]));
    }
}

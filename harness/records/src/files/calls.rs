//! The header of `calls.jsonl`. Its lines are [`CallRecord`]s.

use crate::LineFile;
pub use faults::message::calls::CallRecord;
use serde::{Deserialize, Serialize};
use std::path::PathBuf;

/// The first line of `calls.jsonl`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CallsHeader {
    /// The format version.
    pub calls: u32,
    /// Whether the system claims that its nodes speak Raft.
    pub raft: bool,
}

impl CallsHeader {
    pub const FORMAT: u32 = 2;

    /// Returns the file at `path`. Version 1 stays readable: it only lacks some kinds of record.
    pub fn file(path: PathBuf) -> LineFile {
        LineFile::new(path, "calls", Self::FORMAT).readable_from(1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_versions_are_read_and_no_later_one() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("calls.jsonl");
        for (version, records) in [(1, Some(1)), (2, Some(1)), (3, None)] {
            let header = format!(r#"{{"calls":{version},"raft":true}}"#);
            std::fs::write(&path, header + "\n{\"time\":1,\"event\":\"unread\"}\n").unwrap();
            let read = CallsHeader::file(path.clone()).read::<CallRecord>().present();
            assert_eq!(read.map(|(records, _)| records.len()), records, "version {version}");
        }
    }
}

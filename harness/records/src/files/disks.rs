//! `disks.json`: where the simulated disks of a run differed from real ones.

use crate::record::read_json;
use crate::{Record, ResultsError, RunFolder, write_json};
use faults::disk::Limitation;
use history::{Nanos, NodeId};
use serde::{Deserialize, Serialize};
use std::fmt;

/// The capacity of a disk. A disk is kept in memory, which is allocated as the disk fills.
pub const CAPACITY_GIB: u64 = 1;
const FORMAT: u32 = 1;
/// All that a reader of this format knows.
const LIMITATIONS: [Limitation; 8] = [
    Limitation::NoSpace,
    Limitation::Fallocate,
    Limitation::Ioctl,
    Limitation::AccessList,
    Limitation::Whiteout,
    Limitation::Encoding,
    Limitation::InterruptedSync,
    Limitation::UnknownRange,
];

/// The first time that a limitation of a node's disk showed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskNote {
    pub node: NodeId,
    pub limitation: Limitation,
    /// Up to about a second late.
    pub time: Nanos,
}

impl fmt::Display for DiskNote {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "the simulated disk of {} {}", self.node, self.limitation)?;
        if self.limitation == Limitation::NoSpace {
            write!(formatter, " (it holds {CAPACITY_GIB} GiB)")?;
        }
        write!(formatter, " at {:.1} s", self.time.as_seconds())
    }
}

#[derive(Serialize, Deserialize)]
struct DisksFile {
    disks: u32,
    limitations: Vec<DiskNote>,
}

/// Leaves out the limitations that this format lacks. They are only in `limits.jsonl`.
pub fn write(folder: &RunFolder, mut limitations: Vec<DiskNote>) -> Result<(), ResultsError> {
    limitations.retain(|note| LIMITATIONS.contains(&note.limitation));
    write_json(&folder.disks(), &DisksFile { disks: FORMAT, limitations })
}

/// The record is absent if the run had no simulated disks.
pub fn read(folder: &RunFolder) -> Record<Vec<DiskNote>> {
    read_json::<DisksFile>(&folder.disks(), "disks", FORMAT).map(|file| file.limitations)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::assert_matches;

    #[test]
    fn the_file_has_only_the_limitations_of_its_format() {
        let root = tempfile::tempdir().unwrap();
        let folder = RunFolder::at(root.path());
        let note = |limitation| DiskNote { node: NodeId(1), limitation, time: Nanos(0) };
        let known = note(Limitation::UnknownRange);
        write(&folder, vec![note(Limitation::ForeignSync), known]).unwrap();
        assert_matches!(read(&folder), Record::Present(notes) if notes == [known],
            "`ForeignSync` is not a part of this file's format");
    }
}

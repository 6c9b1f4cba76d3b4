//! Reads a backup: checks every byte, builds its state, and applies the archived entries.

use std::io;
use std::path::Path;

use super::file::Reader;
use super::{BackupError, Progress, Summary};
use crate::bug::Bugs;
use crate::kv::Store;
use crate::node::wire;
use crate::proto::Entry;
use crate::proto::backup_response::Part;
use crate::raft::Index;

/// Checks that a backup can be restored, and describes it. The whole state is built in memory.
///
/// # Errors
/// Returns an error if the file cannot be read, or is cut or damaged.
pub fn verify(file: &Path, progress: impl FnMut(Progress)) -> Result<Summary, BackupError> {
    read(file, None, progress).map(|(summary, _)| summary)
}

/// Returns the state that the cluster had at a revision, or at the end of the backup. Unlike a
/// restored state, it has its old revisions, leases and sessions.
///
/// # Errors
/// Returns the errors of [`verify`], or an error if the backup does not hold the revision.
pub fn load(file: &Path, revision: Option<Index>) -> Result<Store, BackupError> {
    read(file, revision, |_| {}).map(|(_, store)| store)
}

/// Returns the summary of a backup, and its state at `revision`, or at its end if that is `None`.
/// The whole file is checked in both cases.
pub(super) fn read(
    file: &Path,
    revision: Option<Index>,
    mut progress: impl FnMut(Progress),
) -> Result<(Summary, Store), BackupError> {
    let mut reader = Reader::open(file)?;
    let (mut store, early_entries) = read_state(&mut reader, &mut progress)?;
    let mut apply = |entries: Vec<Entry>| {
        let is_wanted = |entry: &Entry| revision.is_none_or(|revision| entry.index <= revision);
        for entry in entries.into_iter().take_while(is_wanted) {
            store.apply_entry(&wire::decode_entry(entry));
        }
    };

    apply(early_entries);
    while let Some(part) = next_part(&mut reader, &mut progress)? {
        if let Part::Entries(batch) = part {
            apply(batch.entries);
        }
    }

    let summary = reader.summary();
    if let Some(revision) = revision
        && revision != store.applied()
    {
        let file = file.display();
        let first = summary.first_revision;
        let last = summary.last_revision;
        let message = format!("{file} holds revisions {first} to {last}, not revision {revision}");
        return Err(BackupError::Refused(message));
    }
    Ok((summary, store))
}

/// Reads up to the end of the copied state. Returns the state, and the entries that were committed
/// while it was being copied.
fn read_state(
    reader: &mut Reader,
    progress: &mut dyn FnMut(Progress),
) -> Result<(Store, Vec<Entry>), BackupError> {
    let mut early_entries = Vec::new();
    let blocks = std::iter::from_fn(|| {
        loop {
            match next_part(reader, progress) {
                Ok(Some(Part::Block(block))) => return Some(Ok(block.into())),
                Ok(Some(Part::Entries(batch))) => early_entries.extend(batch.entries),
                Ok(Some(Part::End(_)) | None) => return None,
                Ok(Some(_)) => {}
                Err(error) => return Some(Err(io::Error::other(error))),
            }
        }
    });

    // `import` takes only I/O errors, so an error of the reader was wrapped and is unwrapped here.
    let store = Store::import(Bugs::NONE, blocks).map_err(|error| {
        error.downcast::<BackupError>().unwrap_or_else(|error| reader.damaged(error.to_string()))
    })?;

    let claimed = reader.contents.first_revision();
    let held = store.applied();
    if claimed != held {
        return Err(reader.damaged(format!("it claims revision {claimed} and holds {held}")));
    }
    Ok((store, early_entries))
}

/// Reports the progress, and reads the next record.
fn next_part(
    reader: &mut Reader,
    progress: &mut dyn FnMut(Progress),
) -> Result<Option<Part>, BackupError> {
    let (bytes, total) = reader.extent();
    progress(Progress::Reading { bytes, total });
    reader.next_part()
}

//! Makes a backup from the data directory of a stopped node, for a cluster that has lost its majority.
//!
//! A node alone cannot know which of its entries were committed, so the backup has all of them.

use std::path::Path;
use std::sync::Arc;

use super::file::Writer;
use super::{BackupError, Summary};
use crate::node::{NodeError, Remains, wire};
use crate::proto::backup_response::Part;
use crate::proto::{BackupEntries, BackupHead};
use crate::raft::NodeId;
use crate::wal::{Directory, WalError, is_segment};

/// Writes the snapshot and the whole log of a stopped node to a new backup file.
///
/// The backup lacks acknowledged writes that only other nodes stored, and may hold writes that were
/// never acknowledged. The directory is only read.
///
/// # Errors
/// Returns an error if the directory is in use, damaged or not that of node `id`, or if the file exists
/// or cannot be written.
pub fn salvage(data: &Path, id: NodeId, file: &Path) -> Result<Summary, BackupError> {
    if !has_log_segment(data)? {
        let message = format!("{} is not the data directory of a node", data.display());
        return Err(BackupError::Refused(message));
    }

    let mut writer = Writer::create(file)?;
    let Remains { cluster, snapshot, store, entries, has_shards } = read_remains(data, id)?;
    if has_shards {
        let message = format!("{} holds shards, and a backup cannot hold them", data.display());
        return Err(BackupError::Refused(message));
    }

    let mut append = |part| {
        let refuse = |problem| BackupError::Refused(format!("{}: {problem}", data.display()));
        let order_check = writer.append(part)?;
        order_check.map_err(refuse)
    };

    append(Part::Head(BackupHead {
        cluster,
        node: id,
        last: wire::encode_position(snapshot.last),
        configuration: Some(wire::encode_configuration(&snapshot.configuration)),
        keys: store.key_count() as u64,
        ..BackupHead::default()
    }))?;

    let mut crc = 0;
    for block in store.export() {
        crc = crc32c::crc32c_append(crc, &block);
        append(Part::Block(block.into()))?;
    }
    append(Part::End(crc))?;

    for entry in entries {
        append(Part::Entries(BackupEntries { entries: vec![wire::encode_entry(entry)] }))?;
    }

    writer.seal(/* is_closed */ true)
}

fn has_log_segment(data: &Path) -> Result<bool, BackupError> {
    let files = std::fs::read_dir(data).map_err(BackupError::io("read", data))?;
    Ok(files.flatten().any(|file| is_segment(&file.file_name().to_string_lossy())))
}

/// Reads the snapshot and the log that node `id` left in its data directory.
fn read_remains(data: &Path, id: NodeId) -> Result<Remains, BackupError> {
    let disk = Directory::inspect(data).map_err(NodeError::from)?;
    Remains::read(Arc::new(disk), id).map_err(|error| match error {
        NodeError::Wal(WalError::WrongNode { place, owner, .. }) => BackupError::Refused(format!(
            "{place} holds the log of node {owner}: use `--id {owner}`"
        )),
        other => other.into(),
    })
}

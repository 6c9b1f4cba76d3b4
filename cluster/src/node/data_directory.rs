//! Opens the files of a node.
//!
//! A start reads all files and compares them with the settings before it writes or repairs any. A
//! refused start therefore leaves the directory as it was.
//!
//! A first start creates the log, then the identity, then the founders, then the journal of the
//! shards. The node serves only after that, so a crash in between leaves a directory that has
//! promised nothing.

use std::sync::Arc;

use super::admission::founders::{self, Founders, Stored};
use super::admission::identity::{self, Identities};
use super::shards::flag::{self, Content};
use super::shards::storage::{Journal, Storage};
use super::{Config, NodeError, Options};
use crate::kv::Store;
use crate::log::{info, warning};
use crate::raft::{Recovered, Snapshot};
use crate::shard::Checkpoint;
use crate::snapshot::{SnapshotError, SnapshotFiles};
use crate::wal::{self, Disk, RecoveredLog, RecoveryReport, Wal};

/// The content of a data directory.
pub(super) struct DataDirectory {
    pub(super) identities: Identities,
    pub(super) founders: Founders,
    pub(super) wal: Wal,
    pub(super) recovered: Recovered,
    /// The state in the snapshot, if there is one.
    pub(super) store: Option<Store>,
    /// The files and the state of the shards, if the node has shards.
    pub(super) shards: Option<(Storage, Checkpoint)>,
}

impl DataDirectory {
    /// Reads the directory, or prepares it if it is new.
    ///
    /// # Errors
    /// Returns an error if the disk fails, a file is damaged, or the settings contradict the files.
    pub(super) fn open(
        config: &Config,
        options: &Options,
        disk: &Arc<dyn Disk>,
        files: &SnapshotFiles,
    ) -> Result<DataDirectory, NodeError> {
        let stored = founders::read(&**disk, config.cluster)?;
        let (snapshot, store) = files.read_newest()?.unzip();
        let (scan, contents, report) = wal::scan(&**disk, config.id)?;
        log_recovery(snapshot.as_ref(), &contents, &report);
        let recovered = recovered(&**disk, snapshot, contents)?;
        let must_mark = founders::needs_mark(config, &**disk, &stored, &recovered)?;
        let stored = if must_mark { Stored::Marked } else { stored };
        let heard = identity::heard(&**disk)?;
        let founders = founders::decide(config, &**disk, &stored, &recovered, &heard)?;
        let journal = Journal::read(disk, config.id)?;
        let content = Content::of(store.as_ref(), &recovered.log, &journal);
        flag::check(options.shards > 0, content, &journal, &disk.place())?;

        files.tidy()?;
        let wal = Wal::resume(disk, scan, config.segment_size, config.bugs)?;
        if let Some((file, offset, bytes)) = report.torn {
            warning!(
                "cut a torn tail off {file} at offset {offset} ({bytes} bytes): never acknowledged"
            );
        }
        if must_mark {
            founders::mark(&**disk)?;
        }
        let identities = Identities::open(Arc::clone(disk))?;
        founders::store_if_new(config, &**disk, &stored, &recovered, &founders)?;
        let shards = (options.shards > 0).then(|| Storage::open(config, journal)).transpose()?;
        Ok(DataDirectory { identities, founders, wal, recovered, store, shards })
    }
}

/// Validates the settings, and gives them the cluster ID of a restored directory.
pub(super) fn settle_settings(config: Config, disk: &dyn Disk) -> Result<Config, NodeError> {
    config.validate()?;
    Ok(Config { cluster: founders::cluster(disk, config.cluster)?, ..config })
}

/// Combines the recovered snapshot and log. Fails if entries are missing between them.
pub(super) fn recovered(
    disk: &dyn Disk,
    snapshot: Option<Snapshot>,
    contents: RecoveredLog,
) -> Result<Recovered, NodeError> {
    let RecoveredLog { hard_state, base, entries } = contents;
    let covered = snapshot.as_ref().map_or(0, |snapshot| snapshot.last.index);
    if covered < base.index {
        let (file, index) = (disk.place(), base.index);
        let message = format!("the log begins after entry {index}, the snapshot ends at {covered}");
        return Err(SnapshotError::Damaged { file, message }.into());
    }
    Ok(Recovered { hard_state, snapshot, base, log: entries })
}

fn log_recovery(snapshot: Option<&Snapshot>, contents: &RecoveredLog, report: &RecoveryReport) {
    if let Some(snapshot) = snapshot {
        info!("snapshot read: the state as of {}", snapshot.last);
    }
    let RecoveryReport { segments, records, .. } = report;
    let (term, last) =
        (contents.hard_state.term, contents.base.index + contents.entries.len() as u64);
    let vote = contents.hard_state.vote.map_or("no vote".to_owned(), |id| format!("vote for {id}"));
    info!(
        "log read: {segments} segments, {records} records, term {term}, last index {last}, {vote}"
    );
}

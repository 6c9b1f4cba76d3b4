//! Opens the files of a node.
//!
//! A first start creates the log, then the identity, then the founders. The node serves only after
//! that, so a crash in between leaves a directory that has promised nothing. A start under the wrong
//! id fails at the log, before it can store an identity or founders.

use std::sync::Arc;

use super::admission::founders::{self, Founders};
use super::admission::identity::Identities;
use super::{Config, NodeError};
use crate::kv::Store;
use crate::log::{info, warning};
use crate::raft::{Recovered, Snapshot};
use crate::snapshot::{SnapshotError, SnapshotFiles};
use crate::wal::{Disk, RecoveredLog, RecoveryReport, Wal};

/// The content of a data directory.
pub(super) struct DataDirectory {
    pub(super) identities: Identities,
    pub(super) founders: Founders,
    pub(super) wal: Wal,
    pub(super) recovered: Recovered,
    /// The state in the snapshot, if there is one.
    pub(super) store: Option<Store>,
}

impl DataDirectory {
    /// Reads the directory, or prepares it if it is new.
    ///
    /// # Errors
    /// Returns an error if the disk fails, a file is damaged, or the settings contradict the files.
    pub(super) fn open(
        config: &Config,
        disk: &Arc<dyn Disk>,
        files: &SnapshotFiles,
    ) -> Result<DataDirectory, NodeError> {
        let stored = founders::read(&**disk, config.cluster)?;
        let (snapshot, store) = files.load()?.unzip();
        let (wal, contents, report) =
            Wal::open(Arc::clone(disk), config.id, config.segment_size, config.bugs)?;
        log_recovery(snapshot.as_ref(), &contents, &report);
        let recovered = recovered(&**disk, snapshot, contents)?;
        let stored = founders::mark_if_assumed(config, &**disk, stored, &recovered)?;
        let identities = Identities::open(Arc::clone(disk))?;
        let heard = identities.of_members().into_keys().collect();
        let founders = founders::settle(config, &**disk, &stored, &recovered, &heard)?;
        Ok(DataDirectory { identities, founders, wal, recovered, store })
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
    let RecoveryReport { segments, records, torn } = report;
    let (term, last) =
        (contents.hard_state.term, contents.base.index + contents.entries.len() as u64);
    let vote = contents.hard_state.vote.map_or("no vote".to_owned(), |id| format!("vote for {id}"));
    info!(
        "log read: {segments} segments, {records} records, term {term}, last index {last}, {vote}"
    );
    if let Some((file, offset, bytes)) = torn {
        warning!(
            "cut a torn tail off {file} at offset {offset} ({bytes} bytes): never acknowledged"
        );
    }
}

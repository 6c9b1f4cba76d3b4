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
use crate::bug::LayerBug;
use crate::bug_counters::BugCounters;
use crate::kv::Store;
use crate::log::{info, warning};
use crate::raft::{Recovered, Snapshot};
use crate::shard::Checkpoint;
use crate::snapshot::{SnapshotError, SnapshotFiles};
use crate::wal::{self, Disk, RecoveredLog, RecoveryReport, Wal, WalError};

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
        let stored_founders = founders::read(&**disk, config.cluster)?;
        let (snapshot, store) = files.read_newest()?.unzip();
        let (scan, contents, report) = wal::scan(&**disk, config.id)?;
        if config.bugs.has_layer(LayerBug::TornTailIsDamage) {
            refuse_torn_tail(config, &**disk, &report)?;
        }
        log_recovery(snapshot.as_ref(), &contents, &report);
        let recovered = recovered(&**disk, snapshot, contents)?;

        // The mark records that a directory without stored founders has had peers.
        let must_mark = founders::needs_mark(config, &**disk, &stored_founders, &recovered)?;
        let stored_founders = if must_mark { Stored::Marked } else { stored_founders };
        let heard_members = identity::heard(&**disk)?;
        let founders =
            founders::decide(config, &**disk, &stored_founders, &recovered, &heard_members)?;

        let journal = Journal::read(disk, config.id)?;
        let content = Content::of(store.as_ref(), &recovered.log, &journal);
        let has_shards = options.shards > 0;
        flag::check(has_shards, content, &journal, &disk.place())?;

        // The start is accepted, so the files may be changed from here on.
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
        founders::store_if_new(config, &**disk, &stored_founders, &recovered, &founders)?;
        let shards = if has_shards { Some(Storage::open(config, journal)?) } else { None };
        Ok(DataDirectory { identities, founders, wal, recovered, store, shards })
    }
}

/// Implements the bug `torn-tail-is-damage`: a torn last record is reported as damage.
fn refuse_torn_tail(
    config: &Config,
    disk: &dyn Disk,
    report: &RecoveryReport,
) -> Result<(), NodeError> {
    // A refused start has no driver that could count the marks.
    if let Some(path) = &config.marks {
        BugCounters::open(path)?.reach_layer(LayerBug::TornTailIsDamage, report.torn.is_some());
    }
    let Some((name, offset, _)) = &report.torn else { return Ok(()) };
    let file = format!("{}/{name}", disk.place());
    let message = "this record is incomplete".to_owned();
    Err(WalError::Damaged { file, offset: *offset, message }.into())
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
        let file = disk.place();
        let index = base.index;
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
    let term = contents.hard_state.term;
    let last = contents.base.index + contents.entries.len() as u64;
    let vote = contents.hard_state.vote.map_or("no vote".to_owned(), |id| format!("vote for {id}"));
    info!(
        "log read: {segments} segments, {records} records, term {term}, last index {last}, {vote}"
    );
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bug::Bugs;
    use crate::wal::{Directory, SEGMENT_HEADER_SIZE};
    use std::assert_matches;

    #[test]
    fn a_torn_tail_prevents_a_start_only_with_the_bug() {
        crate::log::silence();
        let folder = tempfile::tempdir().unwrap();
        let disk: Arc<dyn Disk> = Arc::new(Directory::open(folder.path()).unwrap());
        let start = |bugs: Bugs| {
            let config = Config { bugs, segment_size: 4096, ..Config::new(1, "unused") };
            let files = SnapshotFiles::new(Arc::clone(&disk), config.cluster, bugs);
            DataDirectory::open(&config, &Options::default(), &disk, &files).map(drop)
        };

        let bugs = Bugs::NONE.with_layer(LayerBug::TornTailIsDamage);
        start(bugs).unwrap();
        disk.open("wal-00000001").unwrap().write(SEGMENT_HEADER_SIZE as u64, &[17]).unwrap();
        assert_matches!(start(bugs), Err(NodeError::Wal(WalError::Damaged { .. })));
        // A start without the bug cuts the tail off, so the next start with the bug succeeds too.
        start(Bugs::NONE).unwrap();
        start(bugs).unwrap();
    }
}

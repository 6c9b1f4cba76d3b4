//! Data directories outside a running node: those that a restore writes, and those that a salvage reads.
//!
//! A restored directory looks like that of a founder that has received a snapshot and crashed before
//! it could reset its log. A start handles that case anyway, so it needs no code for restores.

use std::sync::Arc;

use super::admission::founders::{self, Stored};
use super::admission::identity::Identities;
use super::shards::flag::Content;
use super::shards::storage::Journal;
use super::{NodeError, data_directory};
use crate::bug::Bugs;
use crate::kv::Store;
use crate::raft::{Configuration, Entry, NodeId, Position, Recovered, Snapshot};
use crate::snapshot::{RateLimiter, SnapshotFiles};
use crate::wal::{self, Disk, Wal};

/// The size of a log segment that is created here, in bytes. Later segments follow the node's settings.
const SEGMENT_SIZE: u64 = 1 << 20;

/// Durably writes the data directory of a founder whose state is `store`.
pub(crate) fn found(
    disk: Arc<dyn Disk>,
    id: NodeId,
    cluster: u64,
    snapshot: &Snapshot,
    store: &Store,
) -> Result<(), NodeError> {
    let unlimited = RateLimiter { rate: u64::MAX, stop: Arc::default() };
    SnapshotFiles::new(Arc::clone(&disk), cluster, Bugs::NONE)
        .write(snapshot, store, &unlimited)?;
    // Opening the log and the identities creates their files.
    drop(Wal::open(Arc::clone(&disk), id, SEGMENT_SIZE, Bugs::NONE)?);
    Identities::open(Arc::clone(&disk))?;
    Ok(founders::save(&*disk, cluster, &snapshot.configuration.voters)?)
}

/// What a stopped node has stored.
pub(crate) struct Remains {
    pub(crate) cluster: u64,
    /// Describes `store`. Its position is 0 if the node has no snapshot.
    pub(crate) snapshot: Snapshot,
    pub(crate) store: Store,
    /// The entries after the snapshot, committed or not.
    pub(crate) entries: Vec<Entry>,
    /// Whether the keys are in shards, and thus missing here.
    pub(crate) has_shards: bool,
}

impl Remains {
    /// Reads the data directory of node `id`. Changes nothing in it.
    pub(crate) fn read(disk: Arc<dyn Disk>, id: NodeId) -> Result<Remains, NodeError> {
        let cluster = founders::stored_cluster(&*disk)?.unwrap_or(founders::DEFAULT_CLUSTER);
        let voters = match founders::read(&*disk, cluster)? {
            Stored::Founders(ids) => ids,
            _ => founders::NodeIds::new(),
        };

        let (snapshot, store) =
            SnapshotFiles::new(Arc::clone(&disk), cluster, Bugs::NONE).read_newest()?.unzip();
        let (_, contents, _) = wal::scan(&*disk, id)?;
        let Recovered { snapshot, base, log, .. } =
            data_directory::recovered(&*disk, snapshot, contents)?;
        let has_shards =
            Content::of(store.as_ref(), &log, &Journal::read(&disk, id)?) == Content::Shards;

        let configuration = Arc::new(Configuration::of(voters));
        let snapshot = snapshot.unwrap_or(Snapshot { last: Position::default(), configuration });

        // Keep the entries after the snapshot. Counting from `base`, the index of the snapshot's last
        // position is the number of entries that it covers.
        let mut positions = std::iter::once(base).chain(log.iter().map(Entry::position));
        let covered = positions.position(|position| position == snapshot.last);
        let entries = match covered {
            Some(count) => log.into_iter().skip(count).collect(),
            // A log without the snapshot's last entry was about to be replaced.
            None => Vec::new(),
        };
        Ok(Remains { cluster, snapshot, store: store.unwrap_or_default(), entries, has_shards })
    }
}

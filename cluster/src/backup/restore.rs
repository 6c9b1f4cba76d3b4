//! Founds a new cluster from a backup.
//!
//! The data directories of all founders are written into `DATA.restoring`, which is then renamed. A
//! restore that is killed therefore leaves no directory at `DATA`, and the next one starts afresh.
//! An existing `DATA` is never replaced, because it has an owner and permissions, and may be a mount
//! point. The directories are then written into `DATA/.restoring`, and moved up when all are whole.
//!
//! The new cluster has a random ID, so it and the old nodes refuse each other's calls.
//!
//! The log of the new cluster begins at the current time in microseconds. A fixed jump would give two
//! restores of one backup the same revisions. A cluster commits less than one entry per microsecond,
//! so its revisions stay below the clock, and thus below those of every later restore. They are
//! exact in a JSON number until the year 2255.

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder, File};
use std::hash::{BuildHasher, RandomState};
use std::io;
use std::net::SocketAddr;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, lchown};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde::Serialize;

use super::file::{lock, rename_durably, with_suffix};
use super::read::read;
use super::{BackupError, Progress, Summary, now_us};
use crate::node::{NodeError, RESTORED_CLUSTERS, found};
use crate::raft::{Configuration, Index, NodeId, Position, Snapshot};
use crate::wal::Directory;

/// How far the clock may be behind the one that dated the backup, in microseconds.
const SKEW_MAX_US: u64 = 60_000_000;
/// The beginning of the name of each data directory.
const PREFIX: &str = "node-";
/// The name of the unfinished directory, or the end of that name.
const STAGING: &str = ".restoring";

/// What to restore, and where.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Target {
    /// The directory that will hold a data directory for each founder. It must be missing or empty.
    pub data: PathBuf,
    /// The voters of the new cluster, with the addresses at which nodes that join will call them.
    pub founders: BTreeMap<NodeId, Option<SocketAddr>>,
    /// The revision to restore; `None` for the last one.
    pub revision: Option<Index>,
}

impl Target {
    /// Returns the settings that restore the last revision for node 1 alone.
    pub fn new(data: impl Into<PathBuf>) -> Target {
        Target { data: data.into(), founders: [(1, None)].into(), revision: None }
    }
}

/// A cluster that a restore has founded.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Restored {
    /// The ID of the new cluster.
    pub cluster: u64,
    /// The revision of the old cluster that was restored.
    pub from_revision: Index,
    /// The revision at which the new cluster begins, which all its keys have.
    pub revision: Index,
    /// The number of keys.
    pub keys: u64,
    /// The number of keys that were not restored because they had a lease.
    pub dropped_keys: u64,
    /// The data directory of each founder.
    pub directories: BTreeMap<NodeId, PathBuf>,
}

/// Writes the data directories of a new cluster that has the keys and values of a backup.
///
/// # Errors
/// Returns an error if the backup is damaged or lacks the revision, the target is not empty, the clock
/// is behind the backup, or the disk fails. The target is unchanged then.
pub fn restore(
    file: &Path,
    target: &Target,
    mut progress: impl FnMut(Progress),
) -> Result<Restored, BackupError> {
    let Target { data, founders, revision } = target;
    check_founders(founders)?;
    refuse_used(data)?;

    let existing_target = fs::metadata(data).ok();
    let staging =
        if existing_target.is_some() { data.join(STAGING) } else { with_suffix(data, STAGING)? };

    let (summary, backed_up) = read(file, *revision, &mut progress)?;
    let last = Position { index: first_revision(&summary, now_us())?, term: summary.last_term + 1 };
    let store = backed_up.restored_at(last.index);
    let configuration = founding_configuration(founders);
    let snapshot = Snapshot { last, configuration: Arc::new(configuration) };
    let cluster = random_cluster_id(last);

    let failed = BackupError::io("prepare", &staging);
    fs::create_dir_all(&staging).map_err(&failed)?;
    let locked_staging = lock(File::open(&staging).map_err(&failed)?, data)?;
    // Another restore may have renamed the locked directory meanwhile.
    refuse_used(data)?;
    clear(&staging).map_err(&failed)?;

    let name = |id: NodeId| format!("{PREFIX}{id}");
    let mut write_and_publish = || {
        for &node in founders.keys() {
            progress(Progress::Writing { node });
            let path = staging.join(name(node));
            DirBuilder::new().mode(0o700).create(&path).map_err(&failed)?;
            let disk = Directory::open(&path).map_err(NodeError::from)?;
            // Found the node: write its data directory with the restored state.
            found(Arc::new(disk), node, cluster, &snapshot, &store)?;
            // The files should belong to the owner of the target. Only root can change an owner, so
            // a failure is ignored.
            if let Some(owner) = &existing_target {
                drop(give(&path, owner));
            }
        }

        let publish = || {
            locked_staging.sync_all()?;
            if existing_target.is_none() {
                return rename_durably(&staging, data);
            }
            for name in founders.keys().map(|id| name(*id)) {
                fs::rename(staging.join(&name), data.join(&name))?;
            }
            fs::remove_dir(&staging)?;
            File::open(data)?.sync_all()
        };
        publish().map_err(BackupError::io("create", data))
    };

    // Give the space back. What cannot be removed now is removed by the next restore.
    write_and_publish().inspect_err(|_| drop(fs::remove_dir_all(&staging)))?;

    Ok(Restored {
        cluster,
        from_revision: backed_up.applied(),
        revision: last.index,
        keys: store.key_count() as u64,
        dropped_keys: (backed_up.key_count() - store.key_count()) as u64,
        directories: founders.keys().map(|id| (*id, data.join(name(*id)))).collect(),
    })
}

/// Returns a random ID in the range for restored clusters. The randomness comes from the hasher.
fn random_cluster_id(last: Position) -> u64 {
    let ids = RESTORED_CLUSTERS;
    ids.start + RandomState::new().hash_one(last.index) % (ids.end - ids.start)
}

/// Returns the configuration in which all founders vote, with the addresses that are known.
fn founding_configuration(founders: &BTreeMap<NodeId, Option<SocketAddr>>) -> Configuration {
    let addresses = founders
        .iter()
        .filter_map(|(id, address)| Some((*id, address.as_ref()?.to_string().into())))
        .collect();
    Configuration { addresses, ..Configuration::of(founders.keys().copied()) }
}

/// Returns the revision at which the new cluster begins.
pub(super) fn first_revision(summary: &Summary, now_us: u64) -> Result<Index, BackupError> {
    if now_us + SKEW_MAX_US >= summary.ended_us && now_us > summary.last_revision {
        return Ok(now_us);
    }
    let behind = summary.ended_us.max(summary.last_revision) - now_us;
    Err(BackupError::Refused(format!(
        "the clock of this machine is {} s behind the backup, so revisions could go back: set the clock",
        behind.div_ceil(1_000_000)
    )))
}

fn check_founders(founders: &BTreeMap<NodeId, Option<SocketAddr>>) -> Result<(), BackupError> {
    if founders.is_empty() || founders.contains_key(&0) {
        return Err(BackupError::Refused("a cluster needs founders, numbered from 1".to_owned()));
    }
    let mut owners = BTreeMap::new();
    for (id, address) in founders.iter().filter_map(|(id, address)| Some((id, (*address)?))) {
        if let Some(other) = owners.insert(address, id) {
            return Err(BackupError::Refused(format!(
                "founders {other} and {id} both have the address {address}: give each its own"
            )));
        }
    }
    Ok(())
}

/// Fails unless `data` is missing, or is a directory that holds at most an unfinished restore.
fn refuse_used(data: &Path) -> Result<(), BackupError> {
    let is_used = |entry: io::Result<fs::DirEntry>| !entry.is_ok_and(|e| e.file_name() == STAGING);
    let problem = match fs::read_dir(data).map(|mut entries| entries.any(is_used)) {
        Ok(false) => return Ok(()),
        Ok(true) => "is not empty",
        Err(error) => match error.kind() {
            // A dangling symbolic link is also "not found", but its name is taken.
            io::ErrorKind::NotFound if !data.is_symlink() => return Ok(()),
            io::ErrorKind::NotFound | io::ErrorKind::NotADirectory => "is not a directory",
            _ => return Err(BackupError::io("restore into", data)(error)),
        },
    };
    Err(BackupError::Refused(format!(
        "{} {problem}, and a restore replaces nothing: choose a new directory",
        data.display()
    )))
}

/// Gives a data directory and its files the owner and the group in `owner`.
fn give(directory: &Path, owner: &fs::Metadata) -> io::Result<()> {
    let change = |path: &Path| lchown(path, Some(owner.uid()), Some(owner.gid()));
    fs::read_dir(directory)?.try_for_each(|entry| change(&entry?.path()))?;
    change(directory)
}

/// Removes the directories that a killed restore has left. Fails if there is anything else.
fn clear(staging: &Path) -> io::Result<()> {
    let entries = fs::read_dir(staging)?.collect::<io::Result<Vec<_>>>()?;
    if !entries.iter().all(|entry| entry.file_name().to_string_lossy().starts_with(PREFIX)) {
        return Err(io::Error::other("it holds files that no restore has written: move it away"));
    }
    entries.iter().try_for_each(|entry| fs::remove_dir_all(entry.path()))
}

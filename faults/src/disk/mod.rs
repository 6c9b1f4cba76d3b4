//! The interface to the disks of the nodes: commands, replies and counters.
//!
//! `limitation` says where a simulated disk can differ from a real one. `confined` is the only way to remove, replace or
//! damage a real file.

mod confined;
mod limitation;

use crate::error::TryFuture;
use crate::moments::Moment;
pub use confined::Confined;
use history::NodeId;
pub use limitation::Limitation;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

/// What a file system guarantees beyond POSIX.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Promises {
    /// No extra guarantees. Data is durable only once it is synced, and a name only once its directory is synced.
    #[default]
    Posix,
    /// The guarantees of ext4 in its default mode. Changes of names and lengths become durable in their order, and a sync
    /// commits all of them up to the last change of the synced file or directory.
    Ext4,
}

/// Which unsynced bytes are on the disk after a power loss. Except with [`Torn::Nothing`], unsynced changes of names
/// and lengths may survive too.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Torn {
    /// Nothing that is unsynced.
    #[default]
    Nothing,
    /// A prefix of the unsynced 512-byte sectors.
    Sectors,
    /// A prefix of the unsynced 4 KiB pages.
    Pages,
    /// Any subset of the unsynced sectors.
    Subset,
}

/// A command to a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DiskCommand {
    /// Change nothing and return the counters.
    Look,
    /// Fail the next sync of a dirty file that has a durable name. That sync returns `EIO` and writes nothing. The
    /// changes can still be read, but their pages are marked as clean.
    FailSync,
    /// Like [`DiskCommand::FailSync`], for every such sync until the disk is healed.
    FailEverySync,
    /// Like [`DiskCommand::FailSync`], for a dirty file that has no durable name yet.
    FailNewFileSync,
    /// Drop all clean pages from memory. Changes that a failed sync did not write are lost.
    Evict,
    /// Refuse to allocate more space.
    Fill,
    /// Delay every sync.
    Slow {
        /// The delay in milliseconds.
        ms: u64,
    },
    /// Answer no requests.
    Hang,
    /// Work normally until a file is renamed and some more syncs have begun. Then hang, from the next sync on.
    HangAfterRename {
        /// How many syncs are still carried out after the rename.
        syncs: u8,
    },
    /// End all disk faults and carry out the requests that were held back.
    Heal,
    /// Simulate a power loss: discard unsynced changes and end all other faults. The processes that use the disk must
    /// be dead.
    Lose {
        /// Which unsynced bytes survive.
        torn: Torn,
        /// The seed for choosing which unsynced bytes survive.
        seed: u64,
    },
    /// Copy all files into the underlying folder of the mount point, so that they can be read after unmounting.
    Keep,
}

/// Counters of a disk since it was mounted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskCounters {
    /// Syncs requested.
    pub syncs: u64,
    /// Syncs that failed because of a fault.
    pub failed_syncs: u64,
    /// Syncs that were delayed by a fault.
    pub slow_syncs: u64,
    /// Requests that were held back while the disk hung.
    pub held: u64,
    /// Writes that failed because a fault had filled the disk.
    pub refused: u64,
    /// Writes that failed because the disk really was full.
    pub overflowed: u64,
    /// Bytes allocated at the moment.
    pub taken: u64,
}

/// What a power loss changed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LostData {
    /// Bytes that were written and then lost.
    pub bytes: u64,
    /// Bytes that survived although they were not synced.
    pub torn_bytes: u64,
    /// Names that disappeared, came back, or refer to another file.
    pub names: u64,
}

/// The paths of the files that a power loss changed. A file can be in both lists.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LostFiles {
    /// The files that lost unsynced bytes.
    pub data: Vec<String>,
    /// The files whose creation or rename was undone.
    pub names: Vec<String>,
}

/// The reply of a disk to a command.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskReply {
    /// The counters of the disk.
    pub figures: DiskCounters,
    /// What a power loss changed, if the command was [`DiskCommand::Lose`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lost: Option<LostData>,
    /// Digest of the files expected after the power loss.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub digest: Option<u64>,
    /// Digest of the files that a process reads after the power loss. The environment adds it as an independent check.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub read_back: Option<u64>,
}

/// A bit that was flipped in a file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FlippedBit {
    /// The path of the file, relative to the data folder.
    pub file: String,
    /// The offset of the byte in the file.
    pub offset: u64,
    /// The number of the bit in the byte, 0 to 7.
    pub bit: u8,
}

/// A file that has lost its end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TruncatedFile {
    /// The path of the file, relative to the data folder.
    pub file: String,
    /// The length that is left, in bytes.
    pub length: u64,
    /// How many bytes were cut off.
    pub removed: u64,
}

/// A command about moments. A disk counts them from its first such command on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum WatchCommand {
    /// Change nothing.
    Report,
    /// Stop at the first of these moments, each of which counts after its delay. The number is a seed.
    StopAt(Vec<(Moment, Duration)>, u64),
    /// Go on, and stop at no moment.
    Release,
    /// Forget the last operation, because its process has ended.
    NewProcess,
    /// Keep or write crash states, and change nothing else.
    States(StateCommand),
    /// Change nothing, and return only the limitations that have shown.
    Limitations,
    /// Change nothing, and return only the files that lost data in the last power loss.
    LostFiles,
    /// Hold the next such operation until [`DiskCommand::Heal`], and carry out all others.
    HoldNext(OperationKind),
    /// Make durable what scripts and tools have changed so far, but not what only the running server has changed.
    EndSetUp,
}

/// A kind of operation that changes a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum OperationKind {
    /// The sync of a file or a directory.
    Sync,
    /// A change of a file's content or length.
    Write,
    /// A creation, a rename or a removal.
    Name,
}

/// The reply to a [`WatchCommand`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sightings {
    /// How often each moment came since the last reply.
    pub seen: BTreeMap<Moment, u64>,
    /// The place of the wanted moment at which the disk has stopped, and its name without wildcards.
    pub reached: Option<(usize, Moment)>,
    /// The reply to [`WatchCommand::States`].
    #[serde(default)]
    pub state: StateReply,
    /// How long ago each limitation first showed, if the command asked for that. An unknown range has its latest time.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub limitations: BTreeMap<Limitation, Duration>,
    /// The reply to [`WatchCommand::LostFiles`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lost_files: Option<LostFiles>,
}

/// A command about crash states.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StateCommand {
    /// Take snapshots from now on. The number is a seed.
    Start(u64),
    /// Drop all snapshots, and take no more.
    Stop,
    /// Make the most wanted snapshot the current one.
    Next,
    /// Like [`Self::Next`], unless that snapshot only repeats a moment that was tried.
    NextNew,
    /// Keep the current snapshot as the baseline.
    KeepBaseline,
    /// Prefer other moments, because this one was tried on some node.
    Tried(Moment),
    /// Begin to write a state into an empty folder.
    Write {
        /// Whether to use the baseline instead of the current snapshot.
        is_baseline: bool,
        /// The number of the state. In state 0 nothing unsynced survives, and in state 1 everything.
        form: usize,
        /// The folder.
        folder: PathBuf,
    },
    /// Ask how the writing has ended.
    Poll,
    /// Keep snapshots of the server's first start, until [`WatchCommand::EndSetUp`].
    BeginFirstStart,
    /// Make the oldest snapshot of the first start the current one. Everything survives in its states.
    NextOfFirstStart,
}

/// The reply to a [`StateCommand`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum StateReply {
    /// There is no such snapshot or state, or the command has no result.
    #[default]
    Nothing,
    /// The moment of the current snapshot, and its time on the machine's monotonic clock.
    Current(Moment, Duration),
    /// The state is being written.
    Writing,
    /// The state is in its folder. The sentence says what has survived.
    Complete(String),
    /// The state could not be written.
    Failed(String),
}

/// Controls the disks under the nodes.
pub trait Disks: Send + Sync {
    /// Sends a command to the disk of a node, and returns once the command is in effect.
    fn tell(&self, node: NodeId, order: DiskCommand) -> TryFuture<'_, DiskReply>;

    /// Sends a command about moments to the disk of a node. A disk that is not simulated sees none.
    fn watch(&self, _node: NodeId, _command: WatchCommand) -> TryFuture<'_, Sightings> {
        Box::pin(async { Ok(Sightings::default()) })
    }

    /// Flips one bit in a file of a dead node. Unless the system claims to survive damage anywhere, the newest files
    /// and the last pages of every file are never chosen. Returns `None` if there is no suitable file.
    fn flip(&self, node: NodeId, seed: u64) -> TryFuture<'_, Option<FlippedBit>>;

    /// Cuts the end off a file of a dead node. Returns `None` if there is no suitable file.
    fn truncate(&self, _node: NodeId, _seed: u64) -> TryFuture<'_, Option<TruncatedFile>> {
        Box::pin(async { Ok(None) })
    }

    /// Reverts the last bit flip or truncation in a node's files. Returns `false` if there is nothing to revert, or if
    /// the node has rewritten the damaged place.
    fn flip_back(&self, node: NodeId) -> TryFuture<'_, bool>;

    /// Heals every disk without waiting for a reply, for use in `Drop`.
    fn release(&self);
}

//! The files of the shards: a journal for all groups, and the checkpoint.
//!
//! The journal is a second [`Wal`], with `shards-` before the names of its files, so it has the same
//! group commit and the same recovery. Each write is one entry of that log.
//!
//! ```text
//! entry             = version:u8 records
//! shards-checkpoint = "SHARDS\0" version:u8 checkpoint crc32c:u32
//! ```
//!
//! The version is 1, and records and checkpoints are encoded with `postcard`. A checkpoint is written
//! on another thread, under a temporary name, and only then is the journal compacted.

use std::io::{self, Read};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use crate::bug::Bugs;
use crate::log::{info, warning};
use crate::node::NodeError;
use crate::node::config::Config;
use crate::raft::{Batch, Entry, NodeId, Payload, Position};
use crate::shard::{Checkpoint, Host, Record};
use crate::wal::{self, Disk, DiskFile, Progress, Scan, Wal, WalError};

const PREFIX: &str = "shards-";
const CHECKPOINT: &str = "checkpoint";
const TEMPORARY: &str = "checkpoint.tmp";
const VERSION: u8 = 1;
const MAGIC: &[u8] = b"SHARDS\0\x01";
/// New entries are refused while more than this many writes wait for the disk.
const BACKLOG_MAX: usize = 256;
/// A checkpoint goes to the disk in chunks of this size, so that it does not hold up the journal.
const CHUNK_BYTES: usize = 1 << 20;
/// The pause after a checkpoint could not be written.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

const FREE_SPACE: &str = "Free some space, but delete nothing in the data directory";

/// An amount of journal.
#[derive(Clone, Copy, Debug, Default)]
struct JournalSize {
    writes: u64,
    bytes: u64,
}

/// The files of the shards as they were read, before anything is written.
pub(crate) struct Journal {
    disk: Arc<dyn Disk>,
    exists: bool,
    scan: Scan,
    recovered: Checkpoint,
    /// How many writes and bytes follow the checkpoint.
    written: JournalSize,
    checkpoint_bytes: u64,
    compact: Option<Position>,
}

impl Journal {
    /// Reads the files of node `id`, which may be missing. Changes nothing on the disk.
    ///
    /// # Errors
    /// Returns an error if the disk fails or a file is damaged.
    pub(crate) fn read(disk: &Arc<dyn Disk>, id: NodeId) -> Result<Journal, NodeError> {
        let place = disk.place();
        let disk = Arc::new(Prefixed(Arc::clone(disk))) as Arc<dyn Disk>;
        let names = disk.names()?;
        let damaged = |name: &str, message: &str| {
            let file = format!("{place}/{PREFIX}{name}");
            let message = message.to_owned();
            NodeError::from(WalError::Damaged { file, offset: 0, message })
        };

        let mut recovered = Checkpoint::first(seconds_since_1970());
        let mut checkpoint_bytes = 0;
        if names.iter().any(|name| name == CHECKPOINT) {
            let bytes = disk.read(CHECKPOINT)?;
            checkpoint_bytes = bytes.len() as u64;
            recovered = decode(&bytes).ok_or_else(|| damaged(CHECKPOINT, "it cannot be read"))?;
        }

        let (scan, log, _) = wal::scan(&*disk, id)?;
        // The checkpoint covers the first entries of the journal. The rest is replayed.
        let gap = || damaged(CHECKPOINT, "the journal does not continue it");
        let covered = recovered.position.checked_sub(log.base.index).ok_or_else(gap)?;
        let covered = usize::try_from(covered).map_err(|_| gap())?;
        let rest = log.entries.get(covered..).ok_or_else(gap)?;
        let index = recovered.position;
        // The next write discards the covered entries, if there are any.
        let compact = (index > log.base.index).then_some(Position { term: 0, index });

        for entry in rest {
            let unreadable = || damaged("wal-*", "an entry was written by a later version");
            recovered.replay(records(entry).ok_or_else(unreadable)?);
        }

        let bytes = rest.iter().map(|entry| entry.payload.size() as u64).sum();
        let written = JournalSize { writes: rest.len() as u64, bytes };
        let exists = names.iter().any(|name| wal::is_segment(name));
        Ok(Journal { disk, exists, scan, recovered, written, checkpoint_bytes, compact })
    }

    /// Checks whether the node was ever started with `--shards`.
    pub(crate) fn exists(&self) -> bool {
        self.exists
    }

    /// Checks whether the node has learned a map. Without one, it has taken part in no shard.
    pub(crate) fn has_map(&self) -> bool {
        self.recovered.has_map()
    }
}

/// The journal, and the checkpoint in progress.
pub(crate) struct Storage {
    disk: Arc<dyn Disk>,
    wal: Wal,
    progress: watch::Receiver<Progress>,
    durable: u64,
    is_full: bool,
    /// How many writes and bytes the journal has got since the last checkpoint, and the limits of both.
    written: JournalSize,
    limits: JournalSize,
    /// The size of the last checkpoint. The journal grows at least as large before the next one.
    checkpoint_bytes: u64,
    /// A checkpoint that waits until the journal is durable up to its position.
    taken: Option<Checkpoint>,
    writing: Option<JoinHandle<io::Result<(Checkpoint, u64)>>>,
    not_before: Instant,
    /// The position up to which the next write compacts the journal.
    compact: Option<Position>,
}

impl Storage {
    /// Opens the files for writing, and creates the journal if it is missing.
    ///
    /// # Errors
    /// Returns an error if the disk fails.
    pub(crate) fn open(
        config: &Config,
        journal: Journal,
    ) -> Result<(Storage, Checkpoint), NodeError> {
        let Journal { disk, scan, recovered, written, checkpoint_bytes, compact, .. } = journal;
        // The name of the checkpoint may not be durable yet, and the journal is about to rely on it.
        disk.sync()?;
        let wal = Wal::resume(&disk, scan, config.segment_size, Bugs::NONE)?;

        let writes_max = Some(config.snapshot_entries).filter(|most| *most > 0).unwrap_or(u64::MAX);
        let storage = Storage {
            disk,
            progress: wal.progress(),
            wal,
            durable: 0,
            is_full: false,
            written,
            limits: JournalSize { writes: writes_max, bytes: config.snapshot_bytes },
            checkpoint_bytes,
            taken: None,
            writing: None,
            not_before: Instant::now(),
            compact,
        };
        Ok((storage, recovered))
    }

    /// Returns a receiver that wakes up when the journal has made progress.
    pub(super) fn progress(&self) -> watch::Receiver<Progress> {
        self.wal.progress()
    }

    /// Checks whether there is no space for the next segment of the journal.
    pub(super) fn is_full(&self) -> bool {
        self.is_full
    }

    /// Checks whether too many writes wait. On a full disk, a group still takes the writes that other
    /// nodes route to it. They stall, so that the group elects another leader.
    pub(super) fn is_backlogged(&self) -> bool {
        self.wal.waiting() > BACKLOG_MAX
    }

    /// Returns the position up to which the journal is durable, if it has grown since the last call.
    pub(super) fn newly_durable(&mut self) -> Result<Option<u64>, NodeError> {
        let Progress { durable, failed, full } = &*self.progress.borrow();
        let was_full = std::mem::replace(&mut self.is_full, *full);
        match (was_full, full) {
            (false, true) => {
                warning!("the disk is full: the journal of the shards cannot grow. {FREE_SPACE}");
            }
            (true, false) => info!("there is space on the disk again: the shards accept writes"),
            _ => {}
        }
        if let Some(message) = failed {
            return Err(NodeError::Storage(message.clone()));
        }
        let has_grown = *durable > self.durable;
        self.durable = *durable;
        Ok(has_grown.then_some(*durable))
    }

    /// Writes records, if there are any, at the next position of the journal.
    pub(super) fn append(&mut self, position: u64, records: &[Record]) -> Result<(), NodeError> {
        if records.is_empty() {
            return Ok(());
        }
        let failed = |error: &dyn std::error::Error| NodeError::Storage(error.to_string());
        let mut bytes = vec![VERSION];
        postcard::to_extend(records, &mut bytes).map_err(|error| failed(&error))?;
        self.written.writes += 1;
        self.written.bytes += bytes.len() as u64;
        let entries =
            vec![Entry { term: 0, index: position, payload: Payload::Command(bytes.into()) }];
        let batch =
            Batch { ticket: position, entries, compact: self.compact.take(), ..Batch::default() };
        self.wal.append(batch).map_err(|error| failed(&error))
    }

    /// Takes a checkpoint if the journal has grown enough or a received snapshot needs one, and
    /// starts to write it. Must be called right after the host's records were appended.
    pub(super) fn checkpoint_if_due(&mut self, host: &Host) {
        let JournalSize { writes, bytes } = self.written;
        let JournalSize { writes: writes_max, bytes: bytes_max } = self.limits;
        // By size, the journal must also be as large as the last checkpoint.
        let has_grown = writes >= writes_max || bytes >= bytes_max.max(self.checkpoint_bytes);
        let is_idle = self.taken.is_none() && self.writing.is_none();
        if is_idle && (has_grown || host.needs_checkpoint()) && Instant::now() >= self.not_before {
            self.taken = Some(host.checkpoint());
            self.written = JournalSize::default();
        }
        // A checkpoint waits in `taken` until the journal is durable up to its position.
        if let Some(checkpoint) = self.taken.take_if(|taken| taken.position <= self.durable) {
            let disk = Arc::clone(&self.disk);
            self.writing = Some(tokio::task::spawn_blocking(move || {
                let written =
                    write(&*disk, &checkpoint).inspect_err(|_| drop(disk.remove(TEMPORARY)));
                written.map(|bytes| (checkpoint, bytes))
            }));
        }
    }

    /// Waits until a checkpoint is durable, and returns it; `None` if writing it has failed.
    pub(super) async fn stored(&mut self) -> Option<Checkpoint> {
        let Some(writing) = &mut self.writing else { return std::future::pending().await };
        let result = writing.await.unwrap_or_else(|error| Err(io::Error::other(error)));
        self.writing = None;
        match result {
            Ok((checkpoint, bytes)) => {
                self.compact = Some(Position { term: 0, index: checkpoint.position });
                self.checkpoint_bytes = bytes;
                Some(checkpoint)
            }
            Err(error) => {
                warning!("the checkpoint of the shards cannot be written: {error}. {FREE_SPACE}");
                self.not_before = Instant::now() + RETRY_PAUSE;
                // This makes the next checkpoint due as soon as the pause is over.
                self.written.bytes = self.limits.bytes.max(self.checkpoint_bytes);
                None
            }
        }
    }
}

fn seconds_since_1970() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().map_or(0, |elapsed| elapsed.as_secs())
}

fn records(entry: &Entry) -> Option<Vec<Record>> {
    let Payload::Command(bytes) = &entry.payload else { return None };
    postcard::from_bytes(bytes.strip_prefix(&[VERSION])?).ok()
}

fn decode(bytes: &[u8]) -> Option<Checkpoint> {
    let (content, checksum) = bytes.split_last_chunk()?;
    if crc32c::crc32c(content) != u32::from_le_bytes(*checksum) {
        return None;
    }
    postcard::from_bytes(content.strip_prefix(MAGIC)?).ok()
}

/// Durably replaces the checkpoint, and returns its size.
fn write(disk: &dyn Disk, checkpoint: &Checkpoint) -> io::Result<u64> {
    let mut bytes = MAGIC.to_vec();
    postcard::to_extend(checkpoint, &mut bytes).map_err(io::Error::other)?;
    bytes.extend(crc32c::crc32c(&bytes).to_le_bytes());
    let mut file = disk.create_empty(TEMPORARY)?;
    for (offset, chunk) in (0..).step_by(CHUNK_BYTES).zip(bytes.chunks(CHUNK_BYTES)) {
        file.write(offset, chunk)?;
        // Write each chunk back at once, so that little is left for the final sync.
        file.hand_over(offset, chunk.len() as u64)?;
    }
    file.sync()?;
    disk.rename(TEMPORARY, CHECKPOINT)?;
    disk.sync()?;
    Ok(bytes.len() as u64)
}

/// The files of a disk whose names begin with [`PREFIX`], as a disk of their own.
struct Prefixed(Arc<dyn Disk>);

fn full(name: &str) -> String {
    format!("{PREFIX}{name}")
}

impl Disk for Prefixed {
    fn place(&self) -> String {
        format!("{} (files {PREFIX}*)", self.0.place())
    }

    fn names(&self) -> io::Result<Vec<String>> {
        let names = self.0.names()?;
        Ok(names.iter().filter_map(|name| name.strip_prefix(PREFIX)).map(str::to_owned).collect())
    }

    fn read(&self, name: &str) -> io::Result<Vec<u8>> {
        self.0.read(&full(name))
    }

    fn create(&self, name: &str, size: u64) -> io::Result<Box<dyn DiskFile>> {
        self.0.create(&full(name), size)
    }

    fn create_empty(&self, name: &str) -> io::Result<Box<dyn DiskFile>> {
        self.0.create_empty(&full(name))
    }

    fn reader(&self, name: &str, from: u64) -> io::Result<Box<dyn Read + Send>> {
        self.0.reader(&full(name), from)
    }

    fn length(&self, name: &str) -> io::Result<u64> {
        self.0.length(&full(name))
    }

    fn open(&self, name: &str) -> io::Result<Box<dyn DiskFile>> {
        self.0.open(&full(name))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.0.rename(&full(from), &full(to))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.0.remove(&full(name))
    }

    fn sync(&self) -> io::Result<()> {
        self.0.sync()
    }
}

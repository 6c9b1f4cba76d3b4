//! The format of a backup file, with its writer and its reader.
//!
//! ```text
//! file   = header record* unsealed
//! header = "RAFTBKUP" format:u32 closed:u32 length:u64 started_us:u64 ended_us:u64 crc:u32
//! record = length:u32 crc:u32 bytes(length)      a `BackupResponse` of `proto/backup.proto`
//! ```
//!
//! Numbers are little-endian. The CRC32C of a record covers all records up to it.
//!
//! An archive grows until its writer is stopped or killed, so its last record cannot show whether the
//! file was cut. The header therefore *seals* a length: the writer syncs the records, then rewrites
//! the header and syncs again. A file that is shorter than its sealed length was cut. Bytes after
//! that length were never promised, and are ignored unless the file is closed. The header is within
//! one sector, which a disk writes as a whole.

use std::fs::{self, File, OpenOptions};
use std::io::{self, BufReader, Read};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use nix::fcntl::{Flock, FlockArg};
use prost::Message;

use super::contents::Contents;
use super::{BackupError, Summary, now_us};
use crate::encoding::{put_length, put_numbers, u32_at, u64_at};
use crate::proto::BackupResponse;
use crate::proto::backup_response::Part;
use crate::wal::disk::hand_over;

const MAGIC: &[u8; 8] = b"RAFTBKUP";
const FORMAT: u32 = 1;
const HEADER_SIZE: usize = 44;
/// The size of the length and the checksum that precede each record.
const PREFIX_SIZE: usize = 8;
/// The maximum size of a record in bytes. Blocks and batches of entries are smaller.
pub(super) const RECORD_MAX: usize = 16 << 20;
/// How many bytes to write before starting writeback. A node may share the disk, and its log would
/// wait for one large sync.
const HAND_OVER_SIZE: u64 = 256 << 10;

#[derive(Clone, Copy, Debug)]
struct Header {
    is_closed: bool,
    /// The sealed length of the file in bytes.
    length: u64,
    started_us: u64,
    ended_us: u64,
}

impl Header {
    fn encode(&self) -> Vec<u8> {
        let mut bytes = MAGIC.to_vec();
        bytes.extend(FORMAT.to_le_bytes());
        bytes.extend(u32::from(self.is_closed).to_le_bytes());
        put_numbers(&mut bytes, &[self.length, self.started_us, self.ended_us]);
        bytes.extend(crc32c::crc32c(&bytes).to_le_bytes());
        bytes
    }

    fn decode(bytes: &[u8]) -> Result<Header, String> {
        // A file that ends within the magic passes here, and is reported as cut below.
        if !bytes.starts_with(&MAGIC[..bytes.len().min(MAGIC.len())]) {
            return Err("it does not start with RAFTBKUP".to_owned());
        }
        if bytes.len() < HEADER_SIZE {
            return Err(format!("it was cut after {} bytes, within its header", bytes.len()));
        }
        let format = u32_at(bytes, 8);
        if format != FORMAT {
            return Err(format!("it has format {format}, and this program reads format {FORMAT}"));
        }
        let [length, started_us, ended_us] = [16, 24, 32].map(|at| u64_at(bytes, at));
        let header = Header { is_closed: u32_at(bytes, 12) != 0, length, started_us, ended_us };
        // Encoding the header again checks its checksum.
        if header.encode() != bytes {
            return Err("the checksum of its header is wrong".to_owned());
        }
        Ok(header)
    }

    fn summary(&self, contents: &Contents) -> Summary {
        let head = contents.head.clone().unwrap_or_default();
        Summary {
            cluster: head.cluster,
            node: head.node,
            first_revision: contents.first_revision(),
            last_revision: contents.last.index,
            last_term: contents.last.term,
            keys: head.keys,
            bytes: self.length,
            started_us: self.started_us,
            ended_us: self.ended_us,
            voters: contents.configuration.voters.clone(),
            learners: contents.configuration.learners.clone(),
            is_closed: self.is_closed,
        }
    }
}

/// Writes a backup. Until its first seal, the file is `NAME.partial`, and is removed on drop.
pub(super) struct Writer {
    file: Flock<File>,
    path: PathBuf,
    partial: Option<PathBuf>,
    /// The header for the next seal.
    header: Header,
    crc: u32,
    handed_over: u64,
    /// Whether records may be added and sealed. False once the file is closed, and after a failed
    /// write or sync, because a later sync would prove nothing.
    is_open: bool,
    pub(super) contents: Contents,
}

impl Writer {
    /// Starts a backup at a path that does not exist. Reuses the partial file of a killed writer.
    pub(super) fn create(path: &Path) -> Result<Writer, BackupError> {
        refuse_existing(path)?;
        let partial = with_suffix(path, ".partial")?;
        let mut options = OpenOptions::new();
        options.create(true).write(true).mode(0o600).custom_flags(nix::libc::O_NOFOLLOW);
        let file = options.open(&partial).map_err(BackupError::io("create", &partial))?;
        let file = lock(file, path)?;
        // Another writer may have given the locked file its final name meanwhile.
        refuse_existing(path)?;
        let header = Header { is_closed: false, length: 0, started_us: now_us(), ended_us: 0 };
        let path = path.to_owned();
        let partial = Some(partial);
        let contents = Contents::default();
        let mut writer =
            Writer { file, path, partial, header, crc: 0, handed_over: 0, is_open: true, contents };
        writer.clear()?;
        Ok(writer)
    }

    /// Discards all records. Must not be called after a seal.
    pub(super) fn clear(&mut self) -> Result<(), BackupError> {
        self.header.length = HEADER_SIZE as u64;
        self.crc = 0;
        self.handed_over = 0;
        self.contents = Contents::default();
        self.change(|writer| writer.file.set_len(0))
    }

    /// Appends a record. Returns the inner error, and writes nothing, if it cannot come next.
    pub(super) fn append(&mut self, part: Part) -> Result<Result<(), &'static str>, BackupError> {
        if let Err(problem) = self.contents.add(&part) {
            return Ok(Err(problem));
        }
        let body = BackupResponse { part: Some(part) }.encode_to_vec();
        self.change(|writer| writer.write(&body)).map(Ok)
    }

    /// Runs `work` on the file, unless the file is closed or an earlier change has failed.
    fn change(
        &mut self,
        work: impl FnOnce(&mut Writer) -> io::Result<()>,
    ) -> Result<(), BackupError> {
        let result = if self.is_open {
            work(self)
        } else {
            Err(io::Error::other("an earlier write failed"))
        };
        self.is_open = result.is_ok() && !self.header.is_closed;
        result.map_err(BackupError::io("write", &self.path))
    }

    /// Writes one record, and starts writeback if enough bytes have accumulated.
    fn write(&mut self, body: &[u8]) -> io::Result<()> {
        self.crc = crc32c::crc32c_append(self.crc, body);
        let mut record = Vec::with_capacity(PREFIX_SIZE + body.len());
        put_length(&mut record, body.len());
        record.extend(self.crc.to_le_bytes());
        record.extend_from_slice(body);
        self.file.write_all_at(&record, self.header.length)?;
        self.header.length += record.len() as u64;
        let waiting = self.header.length - self.handed_over;
        if waiting >= HAND_OVER_SIZE {
            hand_over(&self.file, self.handed_over, waiting)?;
            self.handed_over = self.header.length;
        }
        Ok(())
    }

    /// Returns the number of bytes written.
    pub(super) fn length(&self) -> u64 {
        self.header.length
    }

    /// Makes all records durable and part of the backup. The state must be complete.
    pub(super) fn seal(&mut self, is_closed: bool) -> Result<Summary, BackupError> {
        self.change(|Writer { file, header, .. }| {
            *header = Header { is_closed, ended_us: now_us(), ..*header };
            file.sync_data()?;
            file.write_all_at(&header.encode(), 0)?;
            file.sync_data()
        })?;
        // The first seal gives the file its final name.
        if let Some(partial) = &self.partial {
            refuse_existing(&self.path)?;
            rename_durably(partial, &self.path).map_err(BackupError::io("create", &self.path))?;
            self.partial = None;
        }
        Ok(self.header.summary(&self.contents))
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        if let Some(partial) = &self.partial {
            drop(fs::remove_file(partial));
        }
    }
}

fn refuse_existing(path: &Path) -> Result<(), BackupError> {
    if path.symlink_metadata().is_err() {
        return Ok(());
    }
    let path = path.display();
    Err(BackupError::Refused(format!(
        "{path} exists, and a backup replaces nothing: choose another name"
    )))
}

/// Returns the absolute path of the temporary sibling of a file or directory.
pub(super) fn with_suffix(path: &Path, suffix: &str) -> Result<PathBuf, BackupError> {
    let absolute = std::path::absolute(path).map_err(BackupError::io("find", path))?;
    let unnamed = || BackupError::Refused(format!("{} does not end with a name", path.display()));
    let mut name = absolute.file_name().ok_or_else(unnamed)?.to_owned();
    name.push(suffix);
    Ok(absolute.with_file_name(name))
}

/// Locks the temporary sibling of `path`.
pub(super) fn lock(file: File, path: &Path) -> Result<Flock<File>, BackupError> {
    Flock::lock(file, FlockArg::LockExclusiveNonblock).map_err(|(_, errno)| match errno {
        nix::errno::Errno::EWOULDBLOCK => {
            BackupError::Refused(format!("another process is writing {}", path.display()))
        }
        other => BackupError::io("lock", path)(other.into()),
    })
}

/// Renames a path that [`with_suffix`] returned, and syncs its directory.
pub(super) fn rename_durably(from: &Path, to: &Path) -> io::Result<()> {
    fs::rename(from, to)?;
    from.parent().map_or(Ok(()), |parent| File::open(parent)?.sync_all())
}

/// Reads and checks the sealed records of a backup.
pub(super) struct Reader {
    file: BufReader<File>,
    path: PathBuf,
    header: Header,
    offset: u64,
    crc: u32,
    pub(super) contents: Contents,
}

impl Reader {
    /// Opens a backup, and checks its header and its length.
    pub(super) fn open(path: &Path) -> Result<Reader, BackupError> {
        let failed = BackupError::io("read", path);
        let damaged = |message| BackupError::Damaged { path: path.to_owned(), message };

        // Opening a named pipe would wait for a writer.
        if !fs::metadata(path).map_err(&failed)?.is_file() {
            return Err(damaged("it is not a regular file".to_owned()));
        }

        // The outer error is a failed read. The inner error says what is wrong with the header.
        let read_header = || {
            let mut file = File::open(path)?;
            let mut bytes = Vec::new();
            file.by_ref().take(HEADER_SIZE as u64).read_to_end(&mut bytes)?;
            io::Result::Ok(Header::decode(&bytes).map(|header| (file, header)))
        };
        // A writer may be rewriting the header just now, so a bad header is read once more.
        let (file, header) = match read_header().map_err(&failed)? {
            Ok(opened) => opened,
            Err(_) => read_header().map_err(&failed)?.map_err(damaged)?,
        };

        let size = file.metadata().map_err(failed)?.len();
        let sealed_length = header.length;
        if size < sealed_length {
            return Err(damaged(format!("it was cut after {size} of {sealed_length} bytes")));
        }
        if size > sealed_length && header.is_closed {
            return Err(damaged(format!(
                "it has {size} bytes, but was written with {sealed_length}"
            )));
        }

        let file = BufReader::new(file);
        let contents = Contents::default();
        let path = path.to_owned();
        let offset = HEADER_SIZE as u64;
        Ok(Reader { file, path, header, offset, crc: 0, contents })
    }

    /// Returns the next record, or `None` after the last one.
    pub(super) fn next_part(&mut self) -> Result<Option<Part>, BackupError> {
        let at = self.offset;
        let left = self.header.length.saturating_sub(self.offset);
        if left == 0 && self.contents.has_state {
            return Ok(None);
        }

        let mut prefix = [0; PREFIX_SIZE];
        let Some(left) = left.checked_sub(PREFIX_SIZE as u64) else {
            return Err(self.damaged(format!("its records end early, at byte {at}")));
        };
        self.file.read_exact(&mut prefix).map_err(BackupError::io("read", &self.path))?;
        let length = u32_at(&prefix, 0) as usize;
        if length > RECORD_MAX || length as u64 > left {
            return Err(self.damaged(format!("the record at byte {at} is too long")));
        }

        let mut body = vec![0; length];
        self.file.read_exact(&mut body).map_err(BackupError::io("read", &self.path))?;
        self.offset += (PREFIX_SIZE + length) as u64;
        // Each checksum covers all records so far.
        self.crc = crc32c::crc32c_append(self.crc, &body);
        if self.crc != u32_at(&prefix, 4) {
            return Err(self.damaged(format!("the checksum of the record at byte {at} is wrong")));
        }

        let response = BackupResponse::decode(bytes::Bytes::from(body)).ok();
        let Some(part) = response.and_then(|response| response.part) else {
            return Err(self.damaged(format!("a record cannot be decoded, at byte {at}")));
        };
        match self.contents.add(&part) {
            Ok(()) => Ok(Some(part)),
            Err(problem) => Err(self.damaged(format!("{problem}, at byte {at}"))),
        }
    }

    /// Returns how many bytes were read, and how many are sealed.
    pub(super) fn extent(&self) -> (u64, u64) {
        (self.offset, self.header.length)
    }

    /// Describes the backup. All records must have been read.
    pub(super) fn summary(&self) -> Summary {
        self.header.summary(&self.contents)
    }

    pub(super) fn damaged(&self, message: String) -> BackupError {
        BackupError::Damaged { path: self.path.clone(), message }
    }
}

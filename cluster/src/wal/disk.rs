//! The interface between the log and the disk, and its implementation for a real directory.
//!
//! A [`Disk`] is a flat directory of fixed-size log segments and growing snapshot files. Written
//! data may be lost until `sync` of that file has returned. Created or renamed files may be lost
//! until [`Disk::sync`] has returned. The log relies on nothing else, and the simulated disk in the
//! tests gives no further guarantees. This interface does not know about records.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::fcntl::{FallocateFlags, Flock, FlockArg, fallocate};

use super::reaper::Reaper;

/// The name of the file that a process locks.
const LOCK: &str = "lock";

/// A flat directory of named files.
pub trait Disk: Send + Sync {
    /// Returns the location of the disk, for error messages.
    fn place(&self) -> String;
    /// Returns the names of all files, in any order.
    fn names(&self) -> io::Result<Vec<String>>;
    /// Returns the whole content of a file.
    fn read(&self, name: &str) -> io::Result<Vec<u8>>;
    /// Creates a file with `size` zero bytes that are on stable storage. Replaces an existing file.
    ///
    /// The zeros are actually written. If the space were only preallocated, every later sync would
    /// also commit the file system's journal. If there is not enough space, no partial file
    /// remains.
    fn create(&self, name: &str, size: u64) -> io::Result<Box<dyn DiskFile>>;
    /// Creates an empty file that can grow. Replaces an existing file.
    fn create_empty(&self, name: &str) -> io::Result<Box<dyn DiskFile>>;
    /// Opens a file for reading, starting at byte `from`. An open file can be read to its end even
    /// if it is removed in the meantime.
    fn reader(&self, name: &str, from: u64) -> io::Result<Box<dyn Read + Send>>;
    /// Returns the size of a file in bytes.
    fn length(&self, name: &str) -> io::Result<u64>;
    /// Opens an existing file for writing.
    fn open(&self, name: &str) -> io::Result<Box<dyn DiskFile>>;
    /// Renames a file. This is durable only after [`Disk::sync`].
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;
    /// Removes a file. This is durable only after [`Disk::sync`].
    fn remove(&self, name: &str) -> io::Result<()>;
    /// Makes all earlier creations, renames and removals of files durable.
    fn sync(&self) -> io::Result<()>;
}

/// A file open for writing.
pub trait DiskFile: Send {
    /// Writes all bytes at `offset`. They may be lost until [`DiskFile::sync`] has returned.
    fn write(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()>;
    /// Starts writeback of the given range and waits for it, so that the next sync has less to do
    /// and does not delay other files. The data is not durable yet. An error means the same as an
    /// error of [`DiskFile::sync`].
    fn hand_over(&mut self, _offset: u64, _length: u64) -> io::Result<()> {
        Ok(())
    }
    /// Waits until all earlier writes are on stable storage. After an error, the state of those
    /// writes is unknown, and a later success proves nothing. The caller must not retry.
    fn sync(&mut self) -> io::Result<()>;
}

/// A directory that is locked by this process.
#[derive(Debug)]
pub struct Directory {
    path: PathBuf,
    handle: File,
    reaper: Reaper,
    /// What [`Directory::open`] has created, innermost first.
    created: Vec<PathBuf>,
    _lock: Option<Flock<File>>,
}

impl Directory {
    /// Creates the directory if it does not exist, and locks it until the value is dropped.
    ///
    /// # Errors
    /// Returns an error that names the path if it cannot be created, written or locked.
    /// `WouldBlock` means that another process has locked it.
    pub fn open(path: &Path) -> io::Result<Directory> {
        let named = |what, error| named(what, path, error);
        let existed = path.is_dir();
        let lock_path = path.join(LOCK);

        // Note which paths this call creates: the lock file and its missing ancestors.
        let is_missing = |path: &&Path| path.symlink_metadata().is_err();
        let created = lock_path.ancestors().take_while(is_missing).map(Path::to_owned).collect();

        fs::create_dir_all(path).map_err(|e| named("create the data directory", e))?;
        // A new directory is durable only once its parent is synced.
        if !existed && let Some(parent) = path.parent().filter(|p| !p.as_os_str().is_empty()) {
            File::open(parent)
                .and_then(|p| p.sync_all())
                .map_err(|e| named("sync the parent of", e))?;
        }

        let handle = File::open(path).map_err(|e| named("open the data directory", e))?;
        let file = OpenOptions::new()
            .create(true)
            .truncate(false)
            .write(true)
            .open(&lock_path)
            .map_err(|e| named("write to the data directory", e))?;
        let lock = Some(lock(file, path, FlockArg::LockExclusiveNonblock)?);
        let reaper = Reaper::start().map_err(|e| named("start a thread for", e))?;
        Ok(Directory { path: path.to_owned(), handle, reaper, created, _lock: lock })
    }

    /// Opens a directory for reading, and keeps nodes out of it. The directory may be read-only.
    pub(crate) fn inspect(path: &Path) -> io::Result<Directory> {
        let handle = File::open(path).map_err(|e| named("open the data directory", path, e))?;
        let lock = match File::open(path.join(LOCK)) {
            Ok(file) => Some(lock(file, path, FlockArg::LockSharedNonblock)?),
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            Err(error) => return Err(named("lock the data directory", path, error)),
        };
        let reaper = Reaper::start().map_err(|e| named("start a thread for", path, e))?;
        Ok(Directory { path: path.to_owned(), handle, reaper, created: Vec::new(), _lock: lock })
    }

    /// Removes the lock file and the empty directories that [`Directory::open`] has created.
    /// Nothing may be written afterwards.
    pub(crate) fn remove_created(&self) {
        for path in &self.created {
            drop(fs::remove_file(path).or_else(|_| fs::remove_dir(path)));
        }
    }
}

fn named(action: &str, path: &Path, error: io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("cannot {action} {}: {error}", path.display()))
}

/// Locks the open lock file of `directory`.
fn lock(file: File, directory: &Path, kind: FlockArg) -> io::Result<Flock<File>> {
    let inode = |metadata: io::Result<fs::Metadata>| metadata.ok().map(|found| found.ino());
    match Flock::lock(file, kind) {
        // The last owner may have removed the file since this process opened it.
        Ok(lock) if inode(lock.metadata()) == inode(directory.join(LOCK).metadata()) => Ok(lock),
        Ok(_) | Err((_, Errno::EWOULDBLOCK)) => Err(io::Error::new(
            io::ErrorKind::WouldBlock,
            format!("the data directory {} is in use by another node", directory.display()),
        )),
        Err((_, errno)) => Err(named("lock the data directory", directory, errno.into())),
    }
}

impl Disk for Directory {
    fn place(&self) -> String {
        self.path.display().to_string()
    }

    fn names(&self) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in fs::read_dir(&self.path)? {
            names.extend(entry?.file_name().into_string());
        }
        Ok(names)
    }

    fn read(&self, name: &str) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        File::open(self.path.join(name))?.read_to_end(&mut bytes)?;
        Ok(bytes)
    }

    fn create(&self, name: &str, size: u64) -> io::Result<Box<dyn DiskFile>> {
        let path = self.path.join(name);
        let file = OpenOptions::new().create(true).truncate(true).write(true).open(&path)?;
        match fill(&file, size) {
            Ok(()) => Ok(Box::new(RealFile(file))),
            Err(error) => {
                // Remove the partial file, which would otherwise use up the remaining space.
                drop(fs::remove_file(&path));
                Err(error)
            }
        }
    }

    fn create_empty(&self, name: &str) -> io::Result<Box<dyn DiskFile>> {
        Ok(Box::new(RealFile(File::create(self.path.join(name))?)))
    }

    fn reader(&self, name: &str, from: u64) -> io::Result<Box<dyn Read + Send>> {
        let mut file = File::open(self.path.join(name))?;
        // The reaper thread truncates a removed file only if it can lock it, which this lock
        // prevents. On a file system without locks, the reaper's attempt fails too.
        drop(file.try_lock_shared());
        if file.metadata()?.nlink() == 0 {
            // The file was removed before it was locked.
            return Err(Errno::ENOENT.into());
        }
        file.seek(SeekFrom::Start(from))?;
        Ok(Box::new(file))
    }

    fn length(&self, name: &str) -> io::Result<u64> {
        Ok(fs::metadata(self.path.join(name))?.len())
    }

    fn open(&self, name: &str) -> io::Result<Box<dyn DiskFile>> {
        let file = OpenOptions::new().write(true).open(self.path.join(name))?;
        Ok(Box::new(RealFile(file)))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        fs::rename(self.path.join(from), self.path.join(to))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        let path = self.path.join(name);
        // An open file keeps its blocks after it is unlinked, so the reaper can free them
        // gradually. If the file cannot be opened, unlinking frees them all at once.
        let file = OpenOptions::new().write(true).open(&path);
        fs::remove_file(&path)?;
        if let Ok(file) = file {
            self.reaper.close(file);
        }
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        self.handle.sync_all()
    }
}

/// Fills a file with zeros. The zeros are written back in chunks, so that a concurrent log sync
/// waits for one chunk rather than the whole file. The space is preallocated first, so that a full
/// disk is detected before anything is written.
fn fill(file: &File, size: u64) -> io::Result<()> {
    const PIECE: usize = 1 << 20;
    match fallocate(file, FallocateFlags::empty(), 0, size as i64) {
        // Not all file systems support `fallocate`. The zeros are written in any case.
        Ok(()) | Err(Errno::EOPNOTSUPP | Errno::ENOSYS) => {}
        Err(error) => return Err(error.into()),
    }
    let zeros = vec![0; PIECE];
    let mut at = 0;
    while at < size {
        let length = (size - at).min(PIECE as u64);
        file.write_all_at(&zeros[..length as usize], at)?;
        hand_over(file, at, length)?;
        at += length;
    }
    file.sync_all()
}

/// Writes back a range of the file with `sync_file_range`. A sync of the file would also work, but
/// each call would commit the file system's journal, and other files on the disk would have to wait
/// for it.
pub(crate) fn hand_over(file: &File, offset: u64, length: u64) -> io::Result<()> {
    use nix::libc::{
        SYNC_FILE_RANGE_WAIT_AFTER, SYNC_FILE_RANGE_WAIT_BEFORE, SYNC_FILE_RANGE_WRITE,
        sync_file_range,
    };
    let flags = SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER;
    // SAFETY: the call takes no pointers, and the descriptor is open as long as `file` is borrowed.
    let result = unsafe {
        sync_file_range(file.as_raw_fd(), offset.cast_signed(), length.cast_signed(), flags)
    };
    match Errno::result(result) {
        // Not all file systems support this call, which is only an optimization.
        Ok(_) | Err(Errno::EOPNOTSUPP | Errno::ENOSYS | Errno::ESPIPE) => Ok(()),
        Err(error) => Err(error.into()),
    }
}

struct RealFile(File);

impl DiskFile for RealFile {
    fn write(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.0.write_all_at(bytes, offset)
    }

    fn hand_over(&mut self, offset: u64, length: u64) -> io::Result<()> {
        hand_over(&self.0, offset, length)
    }

    fn sync(&mut self) -> io::Result<()> {
        self.0.sync_data()
    }
}

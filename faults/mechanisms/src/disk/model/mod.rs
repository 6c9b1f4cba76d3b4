//! An in-memory model of a file system: what processes see, and what would survive a power loss.
//!
//! Every file and directory has two versions. The *live* version is what processes see, and the *durable* version is
//! what survives a power loss. A write, a truncation, a new name, a rename and a removal change only the live version.
//! `journal.rs` says what each sync makes durable, and what else may survive a power loss. [`Promises`] chooses between the
//! rules of strict POSIX and those of ext4.
//!
//! Invariants, tested against an oracle (`tests/it/disk.rs`) and a real ext4 image (`tests/it/real_ext4.rs`):
//! - a power loss leaves everything that was synced, and no byte that was never written;
//! - a rename between directories is durable in both or in neither;
//! - inode numbers are never reused.
//!
//! The model does no I/O, reads no clock and is independent of mounts.
//!
//! Read [`Tree`] first, then `file`, whose two versions each have a `content`, then `journal`. `links` counts names and
//! deletes inodes, `metadata` holds types, owners and times, and `image` lists the files of a model or of a real folder.
//!
//! The operations on names are in `directories`.

pub(super) mod content;
mod directories;
pub(super) mod file;
pub(super) mod image;
mod journal;
mod links;
pub(super) mod metadata;

use content::{ALL_PAGES, Content, PAGE};
use faults::disk::Promises;
use file::{File, Reshape};
use image::Image;
use journal::Record;
use metadata::Metadata;
use nix::errno::Errno;
use std::collections::{BTreeMap, BTreeSet};

/// The inode number of the root directory in FUSE.
pub const ROOT: u64 = 1;
/// The length limit for files on ext4, in bytes.
const SIZE_LIMIT_BYTES: u64 = u32::MAX as u64 * PAGE as u64;

type Names = BTreeMap<String, u64>;

/// A file or directory with its permissions.
#[derive(Clone, Debug)]
pub(crate) struct Inode {
    mode: u32,
    pub(crate) kind: Kind,
    pub(crate) metadata: Metadata,
    /// The value of [`Tree`]'s write counter at the last write to this file.
    written: u64,
    /// The times up to which `fsync` and `fdatasync` commit the journal of ext4.
    pub(crate) changed: u64,
    pub(crate) data_changed: u64,
    pub(crate) links: Links,
}

/// What refers to an inode.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Links {
    /// The live names.
    pub(crate) names: u32,
    /// The durable names, and those in the journal.
    pub(crate) recorded: u32,
    pub(crate) subdirectories: u32,
    /// The directory of the latest name.
    pub(crate) parent: Option<u64>,
    /// Whether only a power loss can bring the inode back, so that it takes no space.
    pub(crate) is_removed: bool,
}

impl Inode {
    fn new(mode: u32, kind: Kind) -> Self {
        let mode = mode & 0o7777;
        let metadata = Metadata::default();
        let links = Links::default();
        Self { mode, kind, metadata, written: 0, changed: 0, data_changed: 0, links }
    }

    /// Returns the allocated space in bytes.
    pub(crate) fn taken(&self) -> u64 {
        match &self.kind {
            Kind::File(file) => file.live().allocated() * PAGE as u64,
            Kind::Directory { .. } => 0,
        }
    }
}

#[derive(Clone, Debug)]
pub(crate) enum Kind {
    File(File),
    Directory { live: Names, durable: Names },
}

/// One version of an inode, either the live or the durable one.
enum InodeView<'a> {
    File(&'a Content),
    Directory(&'a Names),
}

/// The attributes of an inode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Attributes {
    /// Length in bytes.
    pub size: u64,
    /// Allocated space in bytes.
    pub taken: u64,
    /// Permission bits.
    pub mode: u32,
    /// Whether the inode is a directory.
    pub directory: bool,
    /// The write counter of the whole file system at the last write to this file.
    pub written: u64,
}

/// A file system.
#[derive(Clone, Debug)]
pub struct Tree {
    pub(crate) inodes: BTreeMap<u64, Inode>,
    next: u64,
    writes: u64,
    /// The time of the latest change.
    pub(crate) clock: u64,
    /// The changes of names and shapes that are not durable, oldest first.
    pub(crate) journal: Vec<Record>,
    /// The time up to which the whole journal is committed.
    pub(crate) committed: u64,
    pub(crate) promises: Promises,
    /// The inodes that have lost a reference, and that the next sweep looks at.
    pub(crate) orphans: BTreeSet<u64>,
    /// The space of all inodes, and that of the removed ones among them.
    pub(crate) allocated_bytes: u64,
    pub(crate) removed_bytes: u64,
    pub(crate) capacity: u64,
    /// The capacity in bytes while a fault keeps the disk full; `None` otherwise.
    pub(crate) filled: Option<u64>,
}

impl Tree {
    /// Creates an empty file system with a capacity in bytes.
    #[must_use]
    pub fn new(promises: Promises, capacity: u64) -> Self {
        let root = Kind::Directory { live: Names::new(), durable: Names::new() };
        Self {
            inodes: BTreeMap::from([(ROOT, Inode::new(0o755, root))]),
            next: ROOT + 1,
            writes: 0,
            clock: 0,
            journal: Vec::new(),
            committed: 0,
            promises,
            orphans: BTreeSet::new(),
            allocated_bytes: 0,
            removed_bytes: 0,
            capacity,
            filled: None,
        }
    }

    /// Marks the disk as full, or restores its capacity.
    pub fn fill(&mut self, full: bool) {
        self.filled = full.then(|| self.taken());
    }

    /// Returns whether a fault keeps the disk full.
    #[must_use]
    pub fn is_filled(&self) -> bool {
        self.filled.is_some()
    }

    /// Returns the capacity in bytes. While a fault keeps the disk full, this is the space that was allocated when the
    /// fault began.
    #[must_use]
    pub fn capacity(&self) -> u64 {
        self.filled.unwrap_or(self.capacity)
    }

    /// Returns the allocated space in bytes.
    #[must_use]
    pub fn taken(&self) -> u64 {
        self.allocated_bytes - self.removed_bytes
    }

    /// Changes the live version of a file, and accounts for its space.
    pub(crate) fn change_file<T>(
        &mut self,
        inode: u64,
        change: impl FnOnce(&mut File) -> T,
    ) -> Result<T, Errno> {
        let before = self.attributes(inode)?.taken;
        let result = change(self.file_mut(inode)?);
        let inode = &self.inodes[&inode];
        self.allocated_bytes = self.allocated_bytes + inode.taken() - before;
        if inode.links.is_removed {
            self.removed_bytes = self.removed_bytes + inode.taken() - before;
        }
        Ok(result)
    }

    /// Returns the attributes of an inode.
    ///
    /// # Errors
    /// `ENOENT`.
    pub fn attributes(&self, inode: u64) -> Result<Attributes, Errno> {
        let Inode { mode, kind, written, .. } = self.inodes.get(&inode).ok_or(Errno::ENOENT)?;
        let (size, taken, directory) = match kind {
            Kind::File(file) => (file.live().size(), file.live().allocated() * PAGE as u64, false),
            Kind::Directory { .. } => (0, 0, true),
        };
        Ok(Attributes { size, taken, mode: *mode, directory, written: *written })
    }

    /// Reads bytes from a file. Returns fewer bytes at the end of the file.
    ///
    /// # Errors
    /// `ENOENT`, `EISDIR`.
    pub fn read(&self, inode: u64, offset: u64, length: usize) -> Result<Vec<u8>, Errno> {
        Ok(self.file(inode)?.live().read(offset, length))
    }

    /// Writes into a file.
    ///
    /// # Errors
    /// `ENOSPC`, if nothing was written for lack of space; `EFBIG`, `ENOENT`, `EISDIR`.
    pub fn write(&mut self, inode: u64, offset: u64, bytes: &[u8]) -> Result<(), Errno> {
        self.check_space(inode, offset, bytes.len() as u64)?;
        self.clock += 1;
        let now = self.clock;
        let needs_journal = self.change_file(inode, |file| file.write(offset, bytes, now))?;
        if needs_journal {
            let of_data = true;
            self.note_change(inode, of_data);
        }
        self.writes += 1;
        if let Some(inode) = self.inodes.get_mut(&inode) {
            inode.written = self.writes;
        }
        Ok(())
    }

    /// Allocates space for a range. The file grows to include the range unless `keep_size` is set.
    ///
    /// # Errors
    /// As [`write`](Self::write).
    pub fn allocate(
        &mut self,
        inode: u64,
        (offset, length): (u64, u64),
        keep_size: bool,
    ) -> Result<(), Errno> {
        self.check_space(inode, offset, length)?;
        if !keep_size && self.file(inode)?.live().size() < offset + length {
            self.resize(inode, offset + length)?;
        }
        self.change_file(inode, |file| file.allocate(offset, length))
    }

    /// Checks whether there is space for a write to this range.
    fn check_space(&self, inode: u64, offset: u64, length: u64) -> Result<(), Errno> {
        let end = offset.checked_add(length).filter(|end| *end <= SIZE_LIMIT_BYTES);
        end.ok_or(Errno::EFBIG)?;
        let more = self.file(inode)?.live().missing_pages(offset, length) * PAGE as u64;
        if more > 0 && self.taken() + more > self.capacity() {
            return Err(Errno::ENOSPC);
        }
        Ok(())
    }

    /// Truncates a file, or extends it with a hole.
    ///
    /// # Errors
    /// `EFBIG`, `ENOENT`, `EISDIR`.
    pub fn resize(&mut self, inode: u64, size: u64) -> Result<(), Errno> {
        if size > SIZE_LIMIT_BYTES {
            return Err(Errno::EFBIG);
        }
        self.reshape(inode, Reshape::Resize(size))
    }

    /// Changes the permission bits. The change is durable at once, because permissions are not under test.
    ///
    /// # Errors
    /// `ENOENT`.
    pub fn set_mode(&mut self, inode: u64, mode: u32) -> Result<(), Errno> {
        self.inodes.get_mut(&inode).ok_or(Errno::ENOENT)?.mode = mode & 0o7777;
        Ok(())
    }

    /// Simulates a failed sync of a file, as on ext4 and XFS. Nothing is written, processes still read the new bytes,
    /// and later syncs succeed without writing them.
    ///
    /// # Errors
    /// `ENOENT`, `EISDIR`.
    pub fn fail_sync(&mut self, inode: u64) -> Result<(), Errno> {
        self.file_mut(inode)?.fail_sync(&ALL_PAGES);
        Ok(())
    }

    /// Drops all clean pages from memory. Changes that a failed sync did not write are then lost.
    pub fn evict(&mut self) {
        for inode in Vec::from_iter(self.inodes.keys().copied()) {
            let _ = self.change_file(inode, File::evict);
        }
    }

    /// Records that a process closed a file. On ext4, a file that was truncated to zero length and rewritten starts on
    /// its way to the disk. That makes nothing durable yet.
    pub fn close(&mut self, inode: u64) {
        if self.file_mut(inode).is_ok_and(|file| std::mem::take(&mut file.emptied)) {
            self.start_writeback(inode);
        }
    }

    /// Returns whether a sync of the file would write something.
    pub(crate) fn is_dirty(&self, inode: u64) -> bool {
        self.file(inode).is_ok_and(File::is_dirty)
    }

    /// Returns whether the file is dirty and has a durable name.
    #[must_use]
    pub fn has_news(&self, inode: u64) -> bool {
        let has_durable_name = |directory: &Inode| match &directory.kind {
            Kind::Directory { durable, .. } => durable.values().any(|number| *number == inode),
            Kind::File(_) => false,
        };
        self.is_dirty(inode) && self.inodes.values().any(has_durable_name)
    }

    /// Returns all files that processes see.
    #[must_use]
    pub fn live(&self) -> Image {
        self.image(|inode| match &inode.kind {
            Kind::File(file) => InodeView::File(file.live()),
            Kind::Directory { live, .. } => InodeView::Directory(live),
        })
    }

    /// Returns the durable files: what a power loss leaves if nothing unsynced survives.
    #[must_use]
    pub fn durable(&self) -> Image {
        self.image(|inode| match &inode.kind {
            Kind::File(file) => InodeView::File(file.durable()),
            Kind::Directory { durable, .. } => InodeView::Directory(durable),
        })
    }

    /// Collects all regular files and directories, in the version that `view` selects.
    fn image<'a>(&'a self, view: impl Fn(&'a Inode) -> InodeView<'a>) -> Image {
        let mut image = Image::default();
        let mut next = vec![(String::new(), ROOT)];
        while let Some((path, number)) = next.pop() {
            let Some(inode) = self.inodes.get(&number) else { continue };
            if inode.metadata.special.is_some() {
                continue;
            }
            match view(inode) {
                InodeView::Directory(names) => {
                    for (name, child) in names {
                        let child_path =
                            if path.is_empty() { name.clone() } else { format!("{path}/{name}") };
                        next.push((child_path, *child));
                    }
                    if !path.is_empty() {
                        image.directory(path);
                    }
                }
                InodeView::File(content) => image.add_content(path, content),
            }
        }
        image
    }

    pub(crate) fn file(&self, inode: u64) -> Result<&File, Errno> {
        match &self.inodes.get(&inode).ok_or(Errno::ENOENT)?.kind {
            Kind::File(file) => Ok(file),
            Kind::Directory { .. } => Err(Errno::EISDIR),
        }
    }

    pub(crate) fn file_mut(&mut self, inode: u64) -> Result<&mut File, Errno> {
        match &mut self.inodes.get_mut(&inode).ok_or(Errno::ENOENT)?.kind {
            Kind::File(file) => Ok(file),
            Kind::Directory { .. } => Err(Errno::EISDIR),
        }
    }
}

//! The operations on names: looking up, creating, removing and renaming.

use super::file::File;
use super::{Inode, Kind, Names, Tree};
use nix::errno::Errno;

/// The length limit for names, in bytes.
const NAME_LIMIT_BYTES: usize = 255;

impl Tree {
    /// Finds an inode by its name.
    ///
    /// # Errors
    /// `ENOENT`, `ENOTDIR`, `ENAMETOOLONG`.
    pub fn lookup(&self, directory: u64, name: &str) -> Result<u64, Errno> {
        if name.len() > NAME_LIMIT_BYTES {
            return Err(Errno::ENAMETOOLONG);
        }
        self.names(directory)?.get(name).copied().ok_or(Errno::ENOENT)
    }

    /// Returns the entries of a directory, in the order of their names.
    ///
    /// # Errors
    /// `ENOENT`, `ENOTDIR`.
    pub fn entries(&self, directory: u64) -> Result<Vec<(String, u64)>, Errno> {
        Ok(self.names(directory)?.iter().map(|(name, inode)| (name.clone(), *inode)).collect())
    }

    /// Creates an empty file.
    ///
    /// # Errors
    /// `EEXIST`, `ENAMETOOLONG`, or the errors of [`lookup`](Self::lookup) for the directory.
    pub fn create(&mut self, directory: u64, name: &str, mode: u32) -> Result<u64, Errno> {
        self.add(directory, name, mode, Kind::File(File::default()))
    }

    /// Creates an empty file without a name, like `O_TMPFILE`.
    pub(crate) fn create_unnamed(&mut self, mode: u32) -> u64 {
        let number = self.next;
        self.next += 1;
        self.inodes.insert(number, Inode::new(mode, Kind::File(File::default())));
        self.orphans.insert(number);
        self.note_change(number, true);
        number
    }

    /// Creates an empty directory.
    ///
    /// # Errors
    /// As [`create`](Self::create).
    pub fn make_directory(&mut self, directory: u64, name: &str, mode: u32) -> Result<u64, Errno> {
        let kind = Kind::Directory { live: Names::new(), durable: Names::new() };
        self.add(directory, name, mode, kind)
    }

    fn add(&mut self, directory: u64, name: &str, mode: u32, kind: Kind) -> Result<u64, Errno> {
        let number = self.next;
        self.inodes.insert(number, Inode::new(mode, kind));
        self.add_name(directory, name, number)
            .inspect_err(|_| drop(self.inodes.remove(&number)))?;
        self.next += 1;
        self.note_change(number, true);
        Ok(number)
    }

    pub(crate) fn add_name(&mut self, directory: u64, name: &str, inode: u64) -> Result<(), Errno> {
        if name.len() > NAME_LIMIT_BYTES {
            return Err(Errno::ENAMETOOLONG);
        }
        if self.names(directory)?.contains_key(name) {
            return Err(Errno::EEXIST);
        }
        self.set_names(&[(directory, name, Some(inode))])
    }

    /// Removes the name of a file.
    ///
    /// # Errors
    /// `ENOENT`, `EISDIR`.
    pub fn unlink(&mut self, directory: u64, name: &str) -> Result<(), Errno> {
        if self.attributes(self.lookup(directory, name)?)?.directory {
            return Err(Errno::EISDIR);
        }
        self.set_names(&[(directory, name, None)])
    }

    /// Removes an empty directory.
    ///
    /// # Errors
    /// `ENOENT`, `ENOTDIR`, `ENOTEMPTY`.
    pub(crate) fn remove_directory(&mut self, directory: u64, name: &str) -> Result<(), Errno> {
        if !self.names(self.lookup(directory, name)?)?.is_empty() {
            return Err(Errno::ENOTEMPTY);
        }
        self.set_names(&[(directory, name, None)])
    }

    /// Renames a file or directory, and replaces whatever has the new name.
    ///
    /// # Errors
    /// The errors that POSIX defines for `rename`.
    pub fn rename(&mut self, from: (u64, &str), to: (u64, &str)) -> Result<(), Errno> {
        let (from_parent, from_name) = from;
        let (to_parent, to_name) = to;
        let inode = self.lookup(from_parent, from_name)?;
        if to_name.len() > NAME_LIMIT_BYTES {
            return Err(Errno::ENAMETOOLONG);
        }

        let old = self.names(to_parent)?.get(to_name).copied();
        if let Some(old) = old {
            let replaces_directory = self.attributes(old)?.directory;
            let is_directory = self.attributes(inode)?.directory;
            match (is_directory, replaces_directory) {
                (false, true) => return Err(Errno::EISDIR),
                (true, false) => return Err(Errno::ENOTDIR),
                (true, true) if !self.names(self.lookup(to_parent, to_name)?)?.is_empty() => {
                    return Err(Errno::ENOTEMPTY);
                }
                _ => {}
            }
        }

        // POSIX does nothing if both names are links to the same file.
        if old == Some(inode) {
            return Ok(());
        }

        if old.is_some() {
            // ext4 starts to write a file that replaces another one (`auto_da_alloc`).
            self.start_writeback(inode);
        }
        self.set_names(&[(from_parent, from_name, None), (to_parent, to_name, Some(inode))])
    }

    pub(super) fn names(&self, directory: u64) -> Result<&Names, Errno> {
        match &self.inodes.get(&directory).ok_or(Errno::ENOENT)?.kind {
            Kind::Directory { live, .. } => Ok(live),
            Kind::File(_) => Err(Errno::ENOTDIR),
        }
    }

    pub(crate) fn names_mut(&mut self, directory: u64) -> Result<&mut Names, Errno> {
        match &mut self.inodes.get_mut(&directory).ok_or(Errno::ENOENT)?.kind {
            Kind::Directory { live, .. } => Ok(live),
            Kind::File(_) => Err(Errno::ENOTDIR),
        }
    }
}

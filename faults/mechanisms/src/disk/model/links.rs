//! Counts the names of the inodes of a [`Tree`], and deletes the inodes that nothing refers to.
//!
//! An inode without a live name is *removed* once no process uses it. It then takes no space, but stays in memory while a
//! durable name or a record of the journal can bring it back.

use super::content::PAGE;
use super::metadata::{Metadata, Special, Stat};
use super::{Kind, Links, ROOT, Tree};
use nix::errno::Errno;
use nix::libc::{S_IFDIR, S_IFLNK, S_IFREG};

impl Tree {
    pub(crate) fn metadata(&self, inode: u64) -> Result<&Metadata, Errno> {
        Ok(&self.inodes.get(&inode).ok_or(Errno::ENOENT)?.metadata)
    }

    pub(crate) fn metadata_mut(&mut self, inode: u64) -> Result<&mut Metadata, Errno> {
        Ok(&mut self.inodes.get_mut(&inode).ok_or(Errno::ENOENT)?.metadata)
    }

    pub(crate) fn stat(&self, inode: u64) -> Result<Stat, Errno> {
        let attributes = self.attributes(inode)?;
        let metadata = self.metadata(inode)?;
        let (file_type, size, device) = match &metadata.special {
            _ if attributes.directory => (S_IFDIR, PAGE as u64, 0),
            Some(Special::Symlink(target)) => (S_IFLNK, target.len() as u64, 0),
            Some(Special::Node { file_type, device }) => (*file_type, 0, *device),
            None => (S_IFREG, attributes.size, 0),
        };
        let Links { names, subdirectories, .. } = self.inodes[&inode].links;
        let has_dots = attributes.directory && (names > 0 || inode == ROOT);
        // A directory is linked by its name, by its `.`, and by the `..` of each subdirectory.
        let links = if has_dots { 2 + subdirectories } else { names };
        let taken = attributes.taken;
        let mode = file_type | attributes.mode;
        let Metadata { user, group, times, .. } = *metadata;
        Ok(Stat { inode, size, taken, mode, links, user, group, device, times })
    }

    /// Gives a file another name, which becomes durable like that of a new file.
    pub(crate) fn link(&mut self, inode: u64, (directory, name): (u64, &str)) -> Result<(), Errno> {
        if self.attributes(inode)?.directory {
            return Err(Errno::EPERM);
        }
        self.add_name(directory, name, inode)
    }

    /// Swaps two names atomically.
    pub(crate) fn exchange(&mut self, a: (u64, &str), b: (u64, &str)) -> Result<(), Errno> {
        let (parent_a, name_a) = a;
        let (parent_b, name_b) = b;
        let inode_a = self.lookup(parent_a, name_a)?;
        let inode_b = self.lookup(parent_b, name_b)?;
        self.set_names(&[(parent_a, name_a, Some(inode_b)), (parent_b, name_b, Some(inode_a))])
    }

    /// Counts a live name that an inode has gained or lost. A new name is in the journal too.
    pub(crate) fn count_name(&mut self, directory: u64, number: u64, is_gained: bool) {
        let Some(inode) = self.inodes.get_mut(&number) else { return };
        let step = if is_gained { 1 } else { -1 };
        inode.links.names = inode.links.names.saturating_add_signed(step);
        if is_gained {
            inode.links.recorded += 1;
            inode.links.parent = Some(directory);
        } else {
            // The inode may have other names. `sweep` checks that.
            self.orphans.insert(number);
        }
        if matches!(inode.kind, Kind::Directory { .. })
            && let Some(parent) = self.inodes.get_mut(&directory)
        {
            parent.links.subdirectories = parent.links.subdirectories.saturating_add_signed(step);
        }
    }

    /// Notes that a name of an inode is neither durable nor in the journal any more.
    pub(crate) fn forget_name(&mut self, number: u64) {
        if let Some(inode) = self.inodes.get_mut(&number) {
            inode.links.recorded -= 1;
            self.orphans.insert(number);
        }
    }

    /// Marks the inodes without a live name as removed, unless they are in use. Deletes those that
    /// no durable name or journal record refers to either. Commits the journal if the removed
    /// inodes that remain hold more than a quarter of the capacity.
    pub fn sweep(&mut self, is_in_use: impl Fn(u64) -> bool) {
        let mut used = Vec::new();
        while let Some(number) = self.orphans.pop_first() {
            let orphan = self.inodes.get_mut(&number).filter(|inode| inode.links.names == 0);
            let Some(inode) = orphan else { continue };
            if is_in_use(number) {
                used.push(number);
                continue;
            }

            if !inode.links.is_removed {
                inode.links.is_removed = true;
                self.removed_bytes += inode.taken();
            }

            if inode.links.recorded == 0
                && let Some(inode) = self.inodes.remove(&number)
            {
                self.removed_bytes -= inode.taken();
                self.allocated_bytes -= inode.taken();
                if let Kind::Directory { durable, .. } = inode.kind {
                    durable.into_values().for_each(|child| self.forget_name(child));
                }
            }
        }
        self.orphans.extend(used);

        // This bounds the memory of a program that replaces large files and never syncs their names.
        if self.removed_bytes > self.capacity / 4 {
            self.commit_until(self.clock);
        }
    }

    /// Counts everything anew after a power loss, and deletes what the root does not lead to.
    pub(crate) fn recount(&mut self) {
        self.inodes.values_mut().for_each(|inode| inode.links = Links::default());
        let mut next = vec![ROOT];
        while let Some(directory) = next.pop() {
            for (_, child) in self.entries(directory).unwrap_or_default() {
                let is_unvisited =
                    self.inodes.get(&child).is_some_and(|inode| inode.links.names == 0);
                if is_unvisited {
                    next.push(child);
                }
                let is_gained = true;
                self.count_name(directory, child, is_gained);
            }
        }
        self.inodes.retain(|number, inode| *number == ROOT || inode.links.names > 0);
        self.allocated_bytes = self.inodes.values().map(|inode| inode.taken()).sum();
        self.removed_bytes = 0;
    }
}

//! Carries out a request of the kernel on the model, and builds the answer.

use super::super::fuse::{self, Arguments, Header, op, requests, xattrs};
use super::{KernelReply, Mount, caller, empty_body};
use faults::disk::Limitation;
use nix::errno::Errno;

impl Mount {
    /// Takes back the lookups that a `FORGET` or a `BATCH_FORGET` names.
    pub(super) fn forget(
        &mut self,
        header: Header,
        mut arguments: Arguments<'_>,
    ) -> nix::Result<()> {
        if header.operation == op::FORGET {
            let count = arguments.u64()?;
            self.release(header.inode, count, /* opens */ 0);
        } else {
            let entries = arguments.u32()?;
            let _padding = arguments.u32()?;
            for _ in 0..entries {
                let inode = arguments.u64()?;
                let count = arguments.u64()?;
                self.release(inode, count, /* opens */ 0);
            }
        }
        Ok(())
    }

    /// Takes back lookups and opens of an inode.
    pub(super) fn release(&mut self, inode: u64, lookups: u64, opens: u64) {
        let left = self.references.entry(inode).or_default();
        left.lookups = left.lookups.saturating_sub(lookups);
        left.opens = left.opens.saturating_sub(opens);
        if left.lookups + left.opens == 0 {
            self.references.remove(&inode);
        }
        self.tree.sweep(|inode| self.references.contains_key(&inode));
    }

    /// Carries out a request that expects a reply.
    pub(super) fn operate(&mut self, header: Header, mut arguments: Arguments<'_>) -> KernelReply {
        let inode = header.inode;
        let fields = &mut arguments;
        match header.operation {
            op::INIT => fuse::init_reply(arguments),
            op::LOOKUP => {
                let found = self.tree.lookup(inode, fields.name()?)?;
                self.entry(found)
            }
            op::GETATTR => self.tree.stat(inode).map(fuse::attributes_reply),
            op::SETATTR => requests::set_attributes(&mut self.tree, inode, fields),
            op::READLINK => requests::read_link(&self.tree, inode),
            op::MKDIR | op::MKNOD | op::SYMLINK | op::LINK => {
                let named = requests::add_name(&mut self.tree, header, fields)?;
                self.entry(named)
            }
            op::CREATE | op::TMPFILE => {
                let made = requests::add_name(&mut self.tree, header, fields)?;
                Ok([self.entry(made)?, self.open(made, header)?].concat())
            }
            op::UNLINK | op::RMDIR | op::RENAME | op::RENAME2 => {
                requests::remove_name(&mut self.tree, header, fields).map(empty_body)
            }
            op::OPEN | op::OPENDIR => self.open(inode, header),
            op::RELEASE | op::RELEASEDIR => {
                let handle = fields.u64()?;
                self.listings.remove(&handle);
                self.handles.remove(&handle);
                if self.is_stopped() {
                    self.closed.push(inode);
                } else {
                    self.tree.close(inode);
                }
                self.release(inode, /* lookups */ 0, /* opens */ 1);
                Ok(Vec::new())
            }
            op::READ => {
                let (_, offset, size) = requests::handle_and_range(fields)?;
                self.tree.read(inode, offset, size.min(fuse::WRITE_LIMIT_BYTES))
            }
            op::READDIR => self.read_directory(inode, fields),
            op::WRITE => self.write(header, arguments),
            op::FALLOCATE => requests::allocate(&mut self.tree, inode, fields).map(empty_body),
            op::LSEEK => self.seek(header, fields),
            op::IOCTL => requests::control(fields),
            op::GETXATTR | op::LISTXATTR => xattrs::read(&self.tree, header, fields),
            op::SETXATTR | op::REMOVEXATTR => {
                xattrs::change(&mut self.tree, header, fields).map(empty_body)
            }
            op::FSYNC => self.sync(header, fields).map(empty_body),
            op::FSYNCDIR => {
                self.figures.syncs += 1;
                self.tree.sync_directory(inode).map(empty_body)
            }
            op::STATFS => Ok(fuse::statfs_reply(
                self.tree.filled.unwrap_or(self.apparent_bytes),
                self.tree.taken(),
            )),
            op::DESTROY => Ok(Vec::new()),
            _ => Err(Errno::ENOSYS),
        }
    }

    /// Returns the reply to a lookup of this inode, and counts the lookup.
    pub(super) fn entry(&mut self, inode: u64) -> KernelReply {
        let stat = self.tree.stat(inode)?;
        self.references.entry(inode).or_default().lookups += 1;
        Ok(fuse::lookup_reply(stat))
    }

    /// Opens an inode. The number of the request serves as the handle, because it is unique.
    pub(super) fn open(&mut self, inode: u64, header: Header) -> KernelReply {
        self.tree.attributes(inode)?;
        self.references.entry(inode).or_default().opens += 1;
        Ok(fuse::open_reply(header.unique))
    }

    fn read_directory(&mut self, inode: u64, fields: &mut Arguments<'_>) -> KernelReply {
        let (handle, from, limit) = requests::handle_and_range(fields)?;
        if from == 0 || !self.listings.contains_key(&handle) {
            self.listings.insert(handle, requests::list(&self.tree, inode)?);
        }
        Ok(fuse::directory_reply(&self.listings[&handle], from, limit))
    }

    /// Answers `SEEK_DATA` or `SEEK_HOLE`. A caller that has a shared mapping of the file is shown
    /// no holes.
    fn seek(&self, header: Header, fields: &mut Arguments<'_>) -> KernelReply {
        let _handle = fields.u64()?;
        let offset = fields.u64()?;
        let wants_data = fields.u32()?.cast_signed() == nix::libc::SEEK_DATA;
        let content = self.tree.file(header.inode)?.live();
        let without_holes =
            (offset < content.size()).then_some(if wants_data { offset } else { content.size() });
        let mut found = content.seek(offset, wants_data);
        // The kernel may still hold what the caller has written into a hole through a mapping.
        if found != without_holes && caller::mapped_bytes(header, 0..u64::MAX).is_some() {
            found = without_holes;
        }
        Ok(found.ok_or(Errno::ENXIO)?.to_ne_bytes().to_vec())
    }

    /// Counts a failed request, if it would have succeeded on a healthy ext4.
    pub(super) fn note_error(&mut self, errno: Errno, header: Header, arguments: Arguments<'_>) {
        match (header.operation, errno) {
            (op::WRITE | op::FALLOCATE, Errno::ENOSPC) if self.tree.is_filled() => {
                self.figures.refused += 1
            }
            (op::WRITE | op::FALLOCATE, Errno::ENOSPC) => {
                self.figures.overflowed += 1;
                self.note(Limitation::NoSpace);
            }
            (op::FALLOCATE, Errno::EOPNOTSUPP) => self.note(Limitation::Fallocate),
            (op::IOCTL, Errno::EOPNOTSUPP) => self.note(Limitation::Ioctl),
            (op::SETXATTR, _) if xattrs::sets_access_list(arguments) => {
                self.note(Limitation::AccessList)
            }
            (op::RENAME2, Errno::EINVAL) => self.note(Limitation::Whiteout),
            (_, Errno::EILSEQ) => self.note(Limitation::Encoding),
            _ => {}
        }
    }
}

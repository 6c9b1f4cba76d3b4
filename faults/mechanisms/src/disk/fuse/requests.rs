//! What the kernel's requests do to a [`Tree`]. Each function decodes the arguments of one kind of request.
//!
//! Faults and open files are the business of [`crate::disk::mount`].

use crate::disk::fuse::{self, Arguments, DirectoryEntry, Header, op};
use crate::disk::model::Tree;
use crate::disk::model::file::Reshape;
use crate::disk::model::metadata::{Special, Times};
use faults::disk::OperationKind;
use nix::errno::Errno;
use nix::libc;
use std::time::{Duration, SystemTime};

/// The flag of a `SETATTR` that changes the length.
const SIZE: u32 = 1 << 3;

fn now() -> Duration {
    SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default()
}

/// Sets the time of an inode's last change to now.
pub(crate) fn touch_inode(tree: &mut Tree, inode: u64) -> nix::Result<()> {
    tree.metadata_mut(inode).map(|metadata| metadata.times.changed = now())
}

/// Sets the modification time of an inode to now. On ext4, that changes the inode only if the kernel's coarse clock has
/// ticked since, which it does at least every 10 ms.
fn touch(tree: &mut Tree, inode: u64) -> nix::Result<()> {
    let times = &mut tree.metadata_mut(inode)?.times;
    let now = now();
    let before = std::mem::replace(&mut times.modified, now);
    times.changed = now;
    if before.as_millis() / 10 != now.as_millis() / 10 {
        let of_data = false;
        tree.note_change(inode, of_data);
    }
    Ok(())
}

/// Gives a new inode its user, its group and its time.
pub(crate) fn adopt(tree: &mut Tree, inode: u64, owner: (u32, u32)) -> nix::Result<()> {
    let metadata = tree.metadata_mut(inode)?;
    (metadata.user, metadata.group) = owner;
    let now = now();
    metadata.times = Times { accessed: now, modified: now, changed: now };
    Ok(())
}

/// Clears the bits that make a program run as its owner or its group.
fn drop_privileges(tree: &mut Tree, inode: u64) -> nix::Result<()> {
    let mode = tree.attributes(inode)?.mode;
    let of_group = if mode & libc::S_IXGRP == 0 { 0 } else { libc::S_ISGID };
    tree.set_mode(inode, mode & !(libc::S_ISUID | of_group))
}

/// Carries out `CREATE`, `TMPFILE`, `MKDIR`, `MKNOD`, `SYMLINK` or `LINK`. Returns the new or the linked inode.
pub(crate) fn add_name(
    tree: &mut Tree,
    header: Header,
    fields: &mut Arguments<'_>,
) -> nix::Result<u64> {
    let directory = header.inode;
    let parent = tree.stat(directory)?;
    let inherited_setgid = parent.mode & libc::S_ISGID;

    let (inode, special) = match header.operation {
        op::LINK => {
            let inode = fields.u64()?;
            tree.link(inode, (directory, fields.name()?))?;
            touch_inode(tree, inode)?;
            touch(tree, directory)?;
            return Ok(inode);
        }
        op::MKDIR => {
            let mode = fields.u32()?;
            let _umask = fields.u32()?;
            (tree.make_directory(directory, fields.name()?, mode | inherited_setgid)?, None)
        }
        op::SYMLINK => {
            let name = fields.name()?;
            let target = fields.name()?;
            (tree.create(directory, name, 0o777)?, Some(Special::Symlink(target.to_owned())))
        }
        op::MKNOD => {
            let mode = fields.u32()?;
            let device = fields.u32()?;
            let _umask_and_padding = fields.bytes(8)?;
            let file_type = mode & libc::S_IFMT;
            let special =
                (file_type != libc::S_IFREG).then_some(Special::Node { file_type, device });
            (tree.create(directory, fields.name()?, mode)?, special)
        }
        op::TMPFILE => {
            let _flags = fields.u32()?;
            let mode = fields.u32()?;
            (tree.create_unnamed(mode), None)
        }
        // `CREATE`
        _ => {
            let _flags = fields.u32()?;
            let mode = fields.u32()?;
            let _umask_and_open_flags = fields.bytes(8)?;
            (tree.create(directory, fields.name()?, mode)?, None)
        }
    };

    tree.metadata_mut(inode)?.special = special;
    // A directory with the setgid bit passes its group on.
    let group = if inherited_setgid == 0 { header.group } else { parent.group };
    adopt(tree, inode, (header.user, group))?;

    if header.operation != op::TMPFILE {
        touch(tree, directory)?;
    }
    Ok(inode)
}

/// Carries out `UNLINK`, `RMDIR`, `RENAME` or `RENAME2`.
pub(crate) fn remove_name(
    tree: &mut Tree,
    header: Header,
    fields: &mut Arguments<'_>,
) -> nix::Result<()> {
    let directory = header.inode;
    match header.operation {
        op::UNLINK => {
            let name = fields.name()?;
            touch_inode(tree, tree.lookup(directory, name)?)?;
            tree.unlink(directory, name)?;
        }
        op::RMDIR => tree.remove_directory(directory, fields.name()?)?,
        _ => {
            let new_directory = fields.u64()?;
            let (flags, _padding) = match header.operation {
                op::RENAME2 => (fields.u32()?, fields.u32()?),
                _ => (0, 0),
            };
            let from = (directory, fields.name()?);
            let to = (new_directory, fields.name()?);
            let inodes = [from, to].map(|(directory, name)| tree.lookup(directory, name));

            match flags {
                // The kernel has already refused `RENAME_NOREPLACE` if the new name exists.
                0 | libc::RENAME_NOREPLACE => tree.rename(from, to)?,
                libc::RENAME_EXCHANGE => tree.exchange(from, to)?,
                _ => return Err(Errno::EINVAL),
            }
            inodes.into_iter().flatten().try_for_each(|inode| touch_inode(tree, inode))?;
            touch(tree, new_directory)?;
        }
    }

    touch(tree, directory)
}

pub(crate) fn read_link(tree: &Tree, inode: u64) -> nix::Result<Vec<u8>> {
    match &tree.metadata(inode)?.special {
        Some(Special::Symlink(target)) => Ok(target.as_bytes().to_vec()),
        _ => Err(Errno::EINVAL),
    }
}

/// Carries out `SETATTR`, and returns the reply with the new attributes. The request carries all
/// attributes, and a bit mask says which of them to set.
pub(crate) fn set_attributes(
    tree: &mut Tree,
    inode: u64,
    fields: &mut Arguments<'_>,
) -> nix::Result<Vec<u8>> {
    const MODE: u32 = 1;
    const USER: u32 = 1 << 1;
    const GROUP: u32 = 1 << 2;
    const ACCESSED: u32 = 1 << 4;
    const MODIFIED: u32 = 1 << 5;
    const DROP_PRIVILEGES: u32 = 1 << 11;

    let mask = fields.u32()?;
    let _padding_and_handle = fields.bytes(12)?;
    let size = fields.u64()?;
    let _lock_owner = fields.u64()?;
    let accessed_seconds = fields.u64()?;
    let modified_seconds = fields.u64()?;
    let _changed_seconds = fields.u64()?;
    let accessed_nanos = fields.u32()?;
    let modified_nanos = fields.u32()?;
    let _changed_nanos = fields.u32()?;
    let mode = fields.u32()?;
    let _padding = fields.u32()?;
    let user = fields.u32()?;
    let group = fields.u32()?;

    if mask & SIZE != 0 {
        tree.resize(inode, size)?;
        touch(tree, inode)?;
    }
    if mask & DROP_PRIVILEGES != 0 {
        drop_privileges(tree, inode)?;
    }
    if mask & (MODE | USER | GROUP | ACCESSED) != 0 {
        let of_data = false;
        tree.note_change(inode, of_data);
    }
    if mask & MODE != 0 {
        tree.set_mode(inode, mode)?;
    }

    let metadata = tree.metadata_mut(inode)?;
    if mask & USER != 0 {
        metadata.user = user;
    }
    if mask & GROUP != 0 {
        metadata.group = group;
    }
    let time = |seconds: u64, nanos: u32| Duration::new(seconds, nanos.min(999_999_999));
    if mask & ACCESSED != 0 {
        metadata.times.accessed = time(accessed_seconds, accessed_nanos);
    }
    if mask & MODIFIED != 0 {
        metadata.times.modified = time(modified_seconds, modified_nanos);
    }

    touch_inode(tree, inode)?;
    tree.stat(inode).map(fuse::attributes_reply)
}

pub(crate) fn list(tree: &Tree, directory: u64) -> nix::Result<Vec<DirectoryEntry>> {
    let entry = |(name, inode)| Ok((name, inode, tree.stat(inode)?.mode));
    let parent = tree.inodes.get(&directory).and_then(|inode| inode.links.parent);
    let dots = [(".".to_owned(), directory), ("..".to_owned(), parent.unwrap_or(directory))];
    dots.into_iter().chain(tree.entries(directory)?).map(entry).collect()
}

pub(crate) fn write(
    tree: &mut Tree,
    inode: u64,
    fields: &mut Arguments<'_>,
) -> nix::Result<Vec<u8>> {
    const DROP_PRIVILEGES: u32 = 1 << 2;
    let (fuse_flags, _) = write_flags(*fields)?;
    if fuse_flags & DROP_PRIVILEGES != 0 {
        drop_privileges(tree, inode)?;
    }
    let (offset, bytes) = written(fields)?;
    tree.write(inode, offset, bytes)?;
    touch(tree, inode).map(|()| fuse::size_reply(bytes.len() as u32))
}

/// Parses the flags of a write: those of FUSE, and those of `open`. The latter include the effect of `RWF_DSYNC`.
pub(crate) fn write_flags(mut fields: Arguments<'_>) -> nix::Result<(u32, i32)> {
    handle_and_range(&mut fields)?;
    let flags = fields.u32()?;
    let _lock_owner = fields.u64()?;
    Ok((flags, fields.u32()?.cast_signed()))
}

/// Parses the offset and the bytes of a write.
pub(crate) fn written<'a>(fields: &mut Arguments<'a>) -> nix::Result<(u64, &'a [u8])> {
    let (_, offset, size) = handle_and_range(fields)?;
    let _flags_and_lock_owner = fields.bytes(20)?;
    Ok((offset, fields.bytes(size)?))
}

/// Returns how a process's request changes the disk, as the verb of a moment and the name in the request's directory. The
/// name is empty if the request changes its own inode.
pub(crate) fn change(header: Header, mut fields: Arguments<'_>) -> Option<(&'static str, &str)> {
    let (verb, bytes_before_name) = match header.operation {
        op::WRITE if !is_writeback(header, fields) => return Some(("write", "")),
        op::FSYNC | op::FSYNCDIR => return Some(("sync", "")),
        op::FALLOCATE => return Some(("resize", "")),
        op::SETATTR => return (fields.u32().ok()? & SIZE != 0).then_some(("resize", "")),
        op::SYMLINK => ("create", 0),
        op::MKDIR | op::LINK => ("create", 8),
        op::CREATE => ("create", 16),
        op::UNLINK | op::RMDIR => ("remove", 0),
        op::RENAME => ("rename", 8),
        op::RENAME2 => ("rename", 16),
        _ => return None,
    };
    fields.bytes(bytes_before_name).ok()?;
    Some((verb, fields.name().ok()?))
}

/// Returns the kind of a request that is a [`change`].
pub(crate) fn kind(header: Header, fields: Arguments<'_>) -> Option<OperationKind> {
    let (verb, _) = change(header, fields)?;
    Some(match verb {
        "sync" => OperationKind::Sync,
        "write" | "resize" => OperationKind::Write,
        _ => OperationKind::Name,
    })
}

pub(crate) fn allocate(tree: &mut Tree, inode: u64, fields: &mut Arguments<'_>) -> nix::Result<()> {
    let _handle = fields.u64()?;
    let offset = fields.u64()?;
    let length = fields.u64()?;
    let range = (offset, length);
    let mode = fields.u32()?.cast_signed();
    let keep_size = mode & libc::FALLOC_FL_KEEP_SIZE != 0;
    match mode & !libc::FALLOC_FL_KEEP_SIZE {
        0 => tree.allocate(inode, range, keep_size),
        libc::FALLOC_FL_PUNCH_HOLE => tree.reshape(inode, Reshape::Punch(offset, length)),
        libc::FALLOC_FL_ZERO_RANGE => {
            // Allocate first, so that the content stays if there is no space. The hole zeroes the
            // range but frees its pages, so they are allocated again.
            tree.allocate(inode, range, keep_size)?;
            tree.reshape(inode, Reshape::Punch(offset, length))?;
            tree.allocate(inode, range, keep_size)
        }
        _ => Err(Errno::EOPNOTSUPP),
    }?;
    touch(tree, inode)
}

/// Answers the requests for the flags and the generation of an inode, all of which are zero. Fails with `EOPNOTSUPP` for
/// the other requests that ext4 knows.
pub(crate) fn control(fields: &mut Arguments<'_>) -> nix::Result<Vec<u8>> {
    const HEADER_BYTES: usize = 16;
    let _handle = fields.u64()?;
    let _flags = fields.u32()?;
    let request = fields.u32()?;
    let _address = fields.u64()?;
    let _in_size = fields.u32()?;
    let out_size = fields.u32()?;
    // The low two bytes of an `ioctl` request are its family, which is a letter, and its number.
    match (request as u16).to_be_bytes() {
        // `FS_IOC_GETFLAGS` and `FS_IOC_GETVERSION` write an `int`, although their numbers say `long`.
        [b'f' | b'v', 1] => Ok(vec![0; HEADER_BYTES + out_size.min(4) as usize]),
        // 31 is `FS_IOC_FSGETXATTR`, and 32 is `FS_IOC_FSSETXATTR`.
        [b'X', 31] => Ok(vec![0; HEADER_BYTES + out_size as usize]),
        [b'f' | b'v', _] | [b'X', 32] => Err(Errno::EOPNOTSUPP),
        _ => Err(Errno::ENOTTY),
    }
}

/// Returns whether a request is the kernel's own write of a mapped page.
pub(crate) fn is_writeback(header: Header, fields: Arguments<'_>) -> bool {
    const FROM_CACHE: u32 = 1;
    header.operation == op::WRITE
        && write_flags(fields).is_ok_and(|(flags, _)| flags & FROM_CACHE != 0)
}

/// Parses the file handle, the offset and the length of a read or write.
pub(crate) fn handle_and_range(fields: &mut Arguments<'_>) -> nix::Result<(u64, u64, usize)> {
    Ok((fields.u64()?, fields.u64()?, fields.u32()? as usize))
}

//! The kernel's requests for extended attributes. The kernel has already checked the caller's rights.

use super::requests;
use crate::disk::fuse::{self, Arguments, Header, op};
use crate::disk::model::Tree;
use crate::disk::model::metadata::Xattrs;
use nix::errno::Errno;
use nix::libc::{XATTR_CREATE, XATTR_REPLACE};

/// The space for the names and values of one inode. ext4 has a block, and the rest of the inode.
const LIMIT_BYTES: usize = 4096 + 96;
/// The space for one attribute, which must fit into the block beside its headers.
const SINGLE_LIMIT_BYTES: usize = 4096 - 52;
/// The length of an access control list that says no more than a mode. `cp -p` tries one before it calls `chmod`.
const PLAIN_LIST_BYTES: u32 = 28;

/// Carries out `GETXATTR` or `LISTXATTR`.
pub(crate) fn read(
    tree: &Tree,
    header: Header,
    fields: &mut Arguments<'_>,
) -> nix::Result<Vec<u8>> {
    let limit = fields.u32()? as usize;
    let _padding = fields.u32()?;
    let xattrs = &tree.metadata(header.inode)?.xattrs;
    let bytes = match header.operation {
        op::GETXATTR => {
            let name = fields.name()?;
            xattrs.get(name).ok_or_else(|| why_missing(name))?.clone()
        }
        _ => xattrs.keys().flat_map(|name| name.bytes().chain([0])).collect(),
    };
    match limit {
        // The caller only asks how large a buffer it needs.
        0 => Ok(fuse::size_reply(bytes.len() as u32)),
        _ if limit < bytes.len() => Err(Errno::ERANGE),
        _ => Ok(bytes),
    }
}

/// Carries out `SETXATTR` or `REMOVEXATTR`.
pub(crate) fn change(
    tree: &mut Tree,
    header: Header,
    fields: &mut Arguments<'_>,
) -> nix::Result<()> {
    // Work on a copy, so that a refused request changes nothing.
    let mut xattrs = tree.metadata(header.inode)?.xattrs.clone();
    if header.operation == op::REMOVEXATTR {
        let name = fields.name()?;
        if xattrs.remove(name).is_none() {
            return if is_access_list(name) { Ok(()) } else { Err(why_missing(name)) };
        }
    } else {
        set(&mut xattrs, fields)?;
    }
    let total_bytes: usize = xattrs.iter().map(|(name, value)| name.len() + value.len()).sum();
    if total_bytes > LIMIT_BYTES {
        return Err(Errno::ENOSPC);
    }
    tree.set_xattrs(header.inode, xattrs)?;
    requests::touch_inode(tree, header.inode)
}

/// Decodes `SETXATTR` and applies it to `xattrs`, which the caller must discard after an error.
fn set(xattrs: &mut Xattrs, fields: &mut Arguments<'_>) -> nix::Result<()> {
    let size = fields.u32()?;
    let flags = fields.u32()?.cast_signed();
    let name = fields.name()?;
    let name_bytes = without_namespace(name)?.len().next_multiple_of(4);
    let value_bytes = (size as usize).next_multiple_of(4);
    if name_bytes + value_bytes > SINGLE_LIMIT_BYTES {
        return Err(Errno::ENOSPC);
    }
    let value = fields.bytes(size as usize)?.to_vec();
    let old_value = xattrs.insert(name.to_owned(), value);
    match old_value {
        Some(_) if flags & XATTR_CREATE != 0 => Err(Errno::EEXIST),
        None if flags & XATTR_REPLACE != 0 => Err(Errno::ENODATA),
        _ => Ok(()),
    }
}

/// Returns whether a `SETXATTR` sets an access control list that `chmod` cannot replace.
pub(crate) fn sets_access_list(mut fields: Arguments<'_>) -> bool {
    let size = fields.u32();
    let _flags = fields.u32();
    let name = fields.name();
    name.is_ok_and(is_access_list)
        && (size, name) != (Ok(PLAIN_LIST_BYTES), Ok("system.posix_acl_access"))
}

/// Returns the rest of a name that the disk can store.
fn without_namespace(name: &str) -> nix::Result<&str> {
    match name.split_once('.') {
        Some(("user" | "trusted" | "security", "")) => Err(Errno::EINVAL),
        Some(("user" | "trusted" | "security", rest)) => Ok(rest),
        _ => Err(Errno::EOPNOTSUPP),
    }
}

fn why_missing(name: &str) -> Errno {
    match without_namespace(name) {
        Err(error) if !is_access_list(name) => error,
        _ => Errno::ENODATA,
    }
}

fn is_access_list(name: &str) -> bool {
    name.starts_with("system.posix_acl_")
}

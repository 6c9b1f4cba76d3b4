//! Writes a tree to a real folder, with all that a server may look at: owners, modes, times, links and attributes.

use super::forms::listing;
use crate::disk::model::content::PAGE;
use crate::disk::model::metadata::Special;
use crate::disk::model::{ROOT, Tree};
use faults::disk::Confined;
use nix::errno::Errno;
use nix::libc;
use nix::sys::stat::{Mode, SFlag, mknod};
use std::collections::BTreeMap;
use std::ffi::CString;
use std::fs::{self, File, Permissions};
use std::io::Result;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, PermissionsExt, lchown, symlink};
use std::path::Path;
use std::time::UNIX_EPOCH;

/// Fills an empty folder. Devices are left out.
pub(super) fn write(tree: &Tree, folder: &Path) -> Result<()> {
    let root = Confined::entry(folder);
    // Where each inode was written. Its further names become hard links.
    let mut first_names = BTreeMap::new();
    let mut folders = vec![(root.clone(), ROOT)];

    for (path, (inode, length)) in listing(tree) {
        let place = root.join(path);
        let about = tree.metadata(inode)?;
        match (first_names.get(&inode), &about.special) {
            (Some(first), _) => fs::hard_link(first, place.path())?,
            (_, Some(Special::Symlink(target))) => symlink(target, place.path())?,
            (_, Some(Special::Node { file_type: kind @ (libc::S_IFIFO | libc::S_IFSOCK), .. })) => {
                mknod(&place.path(), SFlag::from_bits_truncate(*kind), Mode::S_IRWXU, 0)?;
            }
            (_, Some(_)) => continue,
            _ if tree.attributes(inode)?.directory => {
                place.create_folder()?;
                folders.push((place.clone(), inode));
            }
            _ => {
                let file = place.create()?;
                let content = tree.file(inode)?.live().without_zeros();
                for number in content.page_numbers() {
                    let offset = number * PAGE as u64;
                    file.write_all_at(&content.read(offset, PAGE), offset)?;
                }
                file.set_len(length)?;
                set_metadata(&file, tree, inode)?;
            }
        }
        lchown(place.path(), Some(about.user), Some(about.group))?;
        first_names.insert(inode, place.path());
    }

    // Folders come last, because one may be read-only.
    for (place, inode) in folders.into_iter().rev() {
        set_metadata(&place.create_folder()?, tree, inode)?;
    }
    let about = tree.metadata(ROOT)?;
    lchown(folder, Some(about.user), Some(about.group))
}

fn set_metadata(file: &File, tree: &Tree, inode: u64) -> Result<()> {
    let about = tree.metadata(inode)?;
    for (name, value) in &about.xattrs {
        let name = CString::new(name.as_str())?;
        let bytes = value.as_ptr().cast();
        // SAFETY: the name and the value outlive the call, which only reads them.
        let done =
            unsafe { libc::fsetxattr(file.as_raw_fd(), name.as_ptr(), bytes, value.len(), 0) };
        Errno::result(done)?;
    }
    file.set_modified(UNIX_EPOCH.checked_add(about.times.modified).unwrap_or(UNIX_EPOCH))?;
    file.set_permissions(Permissions::from_mode(tree.attributes(inode)?.mode & 0o777))
}

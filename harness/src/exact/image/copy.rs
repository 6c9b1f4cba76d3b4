//! Keeps a copy of the files that a failed run has tested, so that `retest` can still run the old code after a fix.
//!
//! The copy is a checkout that has only these files. A replay that is started in it finds them as in any other checkout.
//! It has no links to the other files of the real checkout, because old code must not write there.

use super::cache::{self, CODE};
use super::tested::TestedFiles;
use crate::exact::record::digest;
use faults::disk::Confined;
use std::ffi::OsStr;
use std::fs::Permissions;
use std::io::{self, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};

/// The largest copy. It leaves room for another in the cache.
const MAX_BYTES: usize = 512 << 20;

/// The place of one version of the files in the cache.
pub(crate) struct CodeCopy {
    /// Has the files under their absolute paths.
    root: PathBuf,
    /// The directory in which the failed run was started.
    directory: PathBuf,
}

impl CodeCopy {
    /// Returns `None` if the user has no cache.
    pub(crate) fn of(version: &str, directory: &Path) -> Option<Self> {
        Some(Self::in_folder(&CODE.folder()?, version, directory))
    }

    pub(super) fn in_folder(folder: &Path, version: &str, directory: &Path) -> Self {
        let name = digest([version.as_bytes(), directory.as_os_str().as_bytes()].concat());
        Self { root: folder.join(name), directory: directory.to_owned() }
    }

    /// Returns the directory in which a replay finds the copied files. `None` if the cache lacks them.
    pub(crate) fn directory(&self) -> Option<PathBuf> {
        cache::open(&self.root).ok()?;
        self.root.join(relative(&self.directory)).canonicalize().ok()
    }

    /// Copies those of the `files` that are in the checkout, unless there are none or they are too large.
    ///
    /// Nothing is synced, because a copy is only used if it still has the hash of its version.
    pub(crate) fn write(&self, files: &TestedFiles) -> io::Result<()> {
        let git_root = self.directory.ancestors().find(|folder| folder.join(".git").exists());
        let checkout = git_root.unwrap_or(&self.directory);
        let entries =
            Vec::from_iter(files.entries().filter(|(path, _)| path.starts_with(checkout)));
        let bytes: usize = entries.iter().map(|(_, entry)| entry.content.len()).sum();
        if bytes == 0 || bytes > MAX_BYTES || cache::open(&self.root).is_ok() {
            return Ok(());
        }

        CODE.insert(&self.root, |partial| {
            let place = |path: &Path| partial.join(relative(path));
            place(&self.directory).create_folder()?;
            // A replay takes the folder with this entry for the top of the checkout.
            if let Some(git_root) = git_root {
                place(&git_root.join(".git")).create_folder()?;
            }
            entries.iter().try_for_each(|(path, entry)| write_entry(&place(path), entry))
        })
    }
}

fn relative(path: &Path) -> &Path {
    path.strip_prefix("/").unwrap_or(path)
}

fn write_entry(place: &Confined, entry: &super::Entry) -> io::Result<()> {
    match entry.mode & libc::S_IFMT {
        libc::S_IFDIR => place.create_folder().map(drop),
        libc::S_IFLNK => symlink(OsStr::from_bytes(&entry.content), place.path()),
        _ => {
            let mut file = place.create()?;
            file.set_permissions(Permissions::from_mode(entry.mode & 0o777))?;
            file.write_all(&entry.content)
        }
    }
}

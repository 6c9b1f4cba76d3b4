//! Keeps a copy of the files that a failed run has tested, so that `retest` can still run the old code after a fix.
//!
//! The copy is a checkout that has only these files. A replay that is started in it finds them as in any other checkout.
//!
//! A server may also read files that nothing names. Without them it may fail more often than it did, so the copy must
//! notice that. It cannot link to those files, because old code must not write into the real checkout. Instead it has a
//! *placeholder* for each entry that it leaves out: a link to nothing, whose time of access shows if it was followed.
//!
//! The cache outlives the checkout, so it gets no private file. The copy has a *stand-in* for such a file: a link to the
//! real one, which is hashed like the file itself. So the copy is only used while the real file is unchanged.

use super::cache::{self, CODE};
use super::tested::TestedFiles;
use super::{Entry, FILE_TIME};
use crate::exact::record::digest;
use faults::disk::Confined;
use nix::fcntl::AT_FDCWD;
use nix::sys::stat::{UtimensatFlags, utimensat};
use nix::sys::time::TimeSpec;
use records::RunFolder;
use records::values::secrets::files::{is_module, is_private};
use std::ffi::OsStr;
use std::fs::{self, Metadata, Permissions};
use std::io::{self, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

/// The largest copy. It leaves room for another in the cache.
const MAX_BYTES: usize = 512 << 20;
/// The most entries of a folder that get a placeholder.
const MAX_PLACEHOLDERS: usize = 4_096;
/// The target of a placeholder. Nothing can be read or created there.
const NOWHERE: &str = "/dev/null/not-copied";
/// The times of modification that tell these links from the user's own, in seconds since 1970.
const PLACEHOLDER_TIME: i64 = 0;
const STAND_IN_TIME: i64 = 2;

/// The place of one version of the files in the cache.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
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

    /// Returns a file or folder of the real checkout that a program has looked for in the copy.
    pub(crate) fn missed_path(&self) -> Option<PathBuf> {
        let mut placeholders = self.placeholders().into_iter();
        // `mark` has set the time of access to 0, and following the link changes it.
        let (path, _) = placeholders.find(|(_, about)| about.atime() != 0)?;
        Some(Path::new("/").join(path))
    }

    /// Returns whether [`Self::missed_path`] can be trusted. Some volumes never update the time of access of a link.
    pub(crate) fn notices_missed_paths(&self) -> bool {
        let Some((path, _)) = self.placeholders().into_iter().next() else { return true };
        let link = self.root.join(path);
        // This follows the link, and finds nothing.
        let _ = link.metadata();
        let is_dated = link.symlink_metadata().is_ok_and(|about| about.atime() != 0);
        mark(&link, PLACEHOLDER_TIME).is_ok() && is_dated
    }

    /// Forgets which placeholders were followed. The search for tested files follows some, because it tries words as paths.
    pub(crate) fn reset_placeholders(&self) {
        for (path, _) in self.placeholders() {
            // A placeholder that stays marked only keeps the copy from being used.
            let _ = mark(&self.root.join(path), PLACEHOLDER_TIME);
        }
    }

    /// Returns the placeholders, with paths below the root.
    fn placeholders(&self) -> Vec<(PathBuf, Metadata)> {
        let entries = Confined::entry(&self.root).walk().unwrap_or_default().into_iter();
        let entries = entries.filter_map(|(path, about)| Some((path, about.ok()?)));
        // Reading a link would change its time of access too, so a placeholder is known by its time of modification.
        entries
            .filter(|(_, about)| about.is_symlink() && about.mtime() == PLACEHOLDER_TIME)
            .collect()
    }

    /// Copies those of the `files` that are in the checkout, unless there are none, they are too large, or a program
    /// among them is private.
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

        let (private, entries): (Vec<_>, Vec<_>) =
            entries.into_iter().partition(|(path, entry)| {
                entry.mode & libc::S_IFMT == libc::S_IFREG && is_private(path, checkout)
            });
        // Behind a link, a program would find the modules and libraries of the real checkout, which may have the fix.
        if private.iter().any(|(path, entry)| entry.mode & 0o111 != 0 || is_module(path)) {
            return Ok(());
        }

        CODE.insert(&self.root, |partial| {
            let place = |path: &Path| partial.join(relative(path));
            place(&self.directory).create_folder()?;
            // A replay takes the folder with this entry for the top of the checkout.
            if let Some(git_root) = git_root {
                place(&git_root.join(".git")).create_folder()?;
            }
            entries.iter().try_for_each(|(path, entry)| write_entry(&place(path), entry))?;
            for (real, _) in private {
                let stand_in = place(real).path();
                symlink(real, &stand_in)?;
                mark(&stand_in, STAND_IN_TIME)?;
            }

            let folders =
                entries.iter().filter(|(_, entry)| entry.mode & libc::S_IFMT == libc::S_IFDIR);
            for (folder, _) in folders {
                add_placeholders(folder, &place(folder).path())?;
            }
            Ok(())
        })
    }
}

fn relative(path: &Path) -> &Path {
    path.trim_prefix("/")
}

fn write_entry(place: &Confined, entry: &Entry) -> io::Result<()> {
    match entry.mode & libc::S_IFMT {
        libc::S_IFDIR => place.create_folder().map(drop),
        libc::S_IFLNK => symlink(OsStr::from_bytes(&entry.content), place.path()),
        _ => {
            let mut file = place.create()?;
            file.set_permissions(Permissions::from_mode(entry.mode & 0o777))?;
            file.write_all(&entry.content)?;
            // A start that runs `make` must not take the old sources for newer than the user's build.
            file.set_modified(UNIX_EPOCH + Duration::from_secs(FILE_TIME.into()))
        }
    }
}

/// Gives the `copied` folder a placeholder for each entry of the `real` one that it lacks.
fn add_placeholders(real: &Path, copied: &Path) -> io::Result<()> {
    for entry in fs::read_dir(real).into_iter().flatten().flatten().take(MAX_PLACEHOLDERS) {
        let placeholder = copied.join(entry.file_name());
        // Python looks for its compiled modules, but does not need them.
        let is_output = entry.file_name() == "__pycache__" || RunFolder::is_run(&entry.path());
        if is_output || placeholder.symlink_metadata().is_ok() {
            continue;
        }

        symlink(NOWHERE, &placeholder)?;
        mark(&placeholder, PLACEHOLDER_TIME)?;
    }
    Ok(())
}

/// Gives a link this time of modification, and marks it as never followed.
fn mark(link: &Path, seconds: i64) -> nix::Result<()> {
    let never = TimeSpec::new(0, 0);
    let modified = TimeSpec::new(seconds, 0);
    utimensat(AT_FDCWD, link, &never, &modified, UtimensatFlags::NoFollowSymlink)
}

/// Returns whether an entry of a copy stands in for a private file.
pub(super) fn is_stand_in(about: &Metadata) -> bool {
    about.is_symlink() && about.mtime() == STAND_IN_TIME
}

#[cfg(test)]
mod tests {
    use super::super::needs::Needs;
    use super::*;

    fn files_in(directory: &Path) -> TestedFiles {
        let mut needs = Needs::new(directory.to_owned());
        needs.add_system_file(&directory.join("my.toml")).unwrap();
        TestedFiles { needs, versions: [].into() }
    }

    #[test]
    fn a_private_file_is_not_copied_and_still_counts_for_the_version() {
        let [top, cache] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let project = top.path().canonicalize().unwrap();
        let write = |name: &str, text: &str, mode| {
            fs::write(project.join(name), text).unwrap();
            fs::set_permissions(project.join(name), Permissions::from_mode(mode)).unwrap();
        };
        let write_copy = || {
            let mut files = files_in(&project);
            let version = files.version();
            let copy = CodeCopy::in_folder(cache.path(), &version, &project);
            copy.write(&files).unwrap();
            (copy.directory(), version)
        };

        // `.env` is private because only its owner can read it, and `db.conf` because it has a password.
        fs::create_dir(project.join("conf")).unwrap();
        write("my.toml", "start = ['{here}/node.rb', '{here}/conf']", 0o644);
        write("node.rb", "open('.env')", 0o644);
        assert!(!files_in(&project).needs.image.has_private_file());
        write(".env", "MODE=closed", 0o600);
        write("conf/db.conf", "password = wolf", 0o644);
        assert!(files_in(&project).needs.image.has_private_file());

        let (copied, old) = write_copy();
        let copied = copied.unwrap();
        for (name, is_private) in [("node.rb", false), (".env", true), ("conf/db.conf", true)] {
            assert_eq!(copied.join(name).is_symlink(), is_private, "{name}");
        }
        assert_eq!(files_in(&copied).version(), old, "the copy reads the real files");
        write(".env", "MODE=other", 0o600);
        assert_ne!(files_in(&copied).version(), old, "the copy is no longer the old code");

        write("node.rb", "open('.env')", 0o600);
        assert_eq!(write_copy().0, None, "a linked program would load the real checkout's modules");
    }
}

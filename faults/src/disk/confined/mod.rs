//! Removes, replaces and damages files without leaving the folders of a run.
//!
//! A server or a script may put a symbolic link, a hard link or a mount anywhere in its folders, at any time. A
//! [`Confined`] path therefore has two parts. The root is what the user has chosen, and may lie behind links. Each name
//! below the root is opened by `open_entry`, which follows no link and enters no mount.
//!
//! Clippy forbids the direct calls elsewhere in this crate and in those that use it.
#![allow(clippy::disallowed_methods, reason = "these calls take one name in an open folder")]

use nix::dir::Dir;
use nix::errno::Errno;
use nix::fcntl::{OFlag, open, openat, renameat};
use nix::sys::stat::{Mode, mkdirat};
use nix::unistd::{UnlinkatFlags, unlinkat};
use std::ffi::{OsStr, OsString};
use std::fs::{self, File, Metadata, Permissions};
use std::io::{Error, ErrorKind, Result, Write};
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

/// Opens an entry only to look at it. Other systems than Linux have no such flag, and refuse a link instead.
#[cfg(target_os = "linux")]
const LOOK: OFlag = OFlag::O_PATH;
#[cfg(not(target_os = "linux"))]
const LOOK: OFlag = OFlag::O_NONBLOCK;

/// A path whose last names must be neither symbolic links nor mounts.
///
/// Every method resolves the path again. If a link or a mount is in the way, the error names it, and has the kind
/// [`ErrorKind::CrossesDevices`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Confined {
    root: PathBuf,
    /// The ID of the mount that `root` must lead to.
    mount: Option<u64>,
    below: PathBuf,
}

impl Confined {
    /// Confines the last `names` names of `path`.
    #[must_use]
    pub fn new(path: &Path, names: usize) -> Self {
        let root: PathBuf = path.iter().take(path.iter().count().saturating_sub(names)).collect();
        Self { below: path.iter().skip(root.iter().count()).collect(), root, mount: None }
    }

    /// Confines the last name of `path`.
    #[must_use]
    pub fn entry(path: &Path) -> Self {
        Self::new(path, 1)
    }

    /// Returns the root of a file system that the caller has just mounted. It is refused once `path` leads elsewhere.
    ///
    /// # Errors
    /// If `path` cannot be opened.
    pub fn mounted(path: &Path) -> Result<Self> {
        let root = Self::new(path, 0);
        Ok(Self { mount: Some(mount_id(&root.open(LOOK)?)?), ..root })
    }

    /// Appends a relative path, all of which is confined.
    #[must_use]
    pub fn join(&self, path: impl AsRef<Path>) -> Self {
        Self { below: self.below.join(path), ..self.clone() }
    }

    /// Returns the whole path, for reading and for messages.
    #[must_use]
    pub fn path(&self) -> PathBuf {
        self.root.iter().chain(&self.below).collect()
    }

    /// Removes a file, a link, or a folder with its content. It need not exist.
    ///
    /// # Errors
    /// If something stays, such as a mount. Everything else is removed nevertheless.
    pub fn remove(&self) -> Result<()> {
        let removed = self.parent().and_then(|(parent, name)| {
            let entry = open_entry(&parent, name, LOOK, &self.path())?;
            let about = entry.metadata()?;
            if !about.is_dir() {
                return Ok(unlinkat(&parent, name, UnlinkatFlags::NoRemoveDir)?);
            }
            if about.mode() & 0o700 != 0o700 {
                // An ordinary user cannot empty a read-only folder.
                let itself = format!("/proc/self/fd/{}", entry.as_raw_fd());
                let _ = fs::set_permissions(itself, Permissions::from_mode(0o700));
            }
            self.clear(&[]).and_then(|()| self.remove_empty_folder())
        });
        ignore(ErrorKind::NotFound, removed)
    }

    /// Removes the content of a folder, except for the entries with the `kept` paths.
    ///
    /// # Errors
    /// As for [`Self::remove`], and if the folder itself is missing or a link.
    pub fn clear(&self, kept: &[PathBuf]) -> Result<()> {
        let entries = self.names()?.into_iter().map(|name| self.join(name));
        let others = entries.filter(|entry| !kept.contains(&entry.path()));
        others.map(|entry| entry.remove()).fold(Ok(()), Result::and)
    }

    /// Removes a folder that has no content.
    ///
    /// # Errors
    /// If there is no such folder.
    pub fn remove_empty_folder(&self) -> Result<()> {
        let (parent, name) = self.parent()?;
        Ok(unlinkat(parent, name, UnlinkatFlags::RemoveDir)?)
    }

    /// Moves the entry, and replaces what is at `target`.
    ///
    /// # Errors
    /// As for rename(2).
    pub fn rename(&self, target: &Self) -> Result<()> {
        let (from, old) = self.parent()?;
        let (to, new) = target.parent()?;
        Ok(renameat(from, old, to, new)?)
    }

    /// Creates the missing folders below the root, and opens the last.
    ///
    /// # Errors
    /// If something else has the name of a folder.
    pub fn create_folder(&self) -> Result<File> {
        if let Some((parent, name)) = self.split() {
            let made = mkdirat(parent.create_folder()?, name, Mode::from_bits_truncate(0o777));
            ignore(ErrorKind::AlreadyExists, made.map_err(Error::from))?;
        }
        self.open(OFlag::O_RDONLY | OFlag::O_NONBLOCK)
    }

    /// Like [`Self::create_folder`], and [closes](Self::close_to_others) the last folder to other users.
    ///
    /// # Errors
    /// If something else has the name of a folder.
    pub fn create_private_folder(&self) -> Result<File> {
        self.create_folder().inspect(|_| self.close_to_others())
    }

    /// Takes all rights to a file or folder from everybody but its owner.
    ///
    /// A link stays as it is, and so does an entry on a file system without modes.
    pub fn close_to_others(&self) {
        if let Ok(entry) = self.open(LOOK)
            && let Ok(about) = entry.metadata()
            && (about.is_dir() || about.is_file() && about.nlink() == 1)
        {
            let itself = format!("/proc/self/fd/{}", entry.as_raw_fd());
            let _ = fs::set_permissions(itself, Permissions::from_mode(about.mode() & 0o700));
        }
    }

    /// Creates an empty file. An old file is unlinked and not truncated, because it may have other names.
    ///
    /// # Errors
    /// If its folder is missing or cannot be written.
    pub fn create(&self) -> Result<File> {
        let (parent, name) = self.parent()?;
        let unlinked = unlinkat(&parent, name, UnlinkatFlags::NoRemoveDir);
        ignore(ErrorKind::NotFound, unlinked.map_err(Error::from))?;
        // `O_EXCL` opens nothing that exists.
        let flags = OFlag::O_RDWR | OFlag::O_CREAT | OFlag::O_EXCL | OFlag::O_CLOEXEC;
        Ok(openat(parent, name, flags, Mode::from_bits_truncate(0o666))?.into())
    }

    /// Creates a file with this content.
    ///
    /// # Errors
    /// As for [`Self::create`].
    pub fn write(&self, content: impl AsRef<[u8]>) -> Result<()> {
        self.create()?.write_all(content.as_ref())
    }

    /// Opens a regular file below this folder, to change it in place.
    ///
    /// # Errors
    /// Also if the file has a hard link outside this folder.
    pub fn edit(&self, file: &Path) -> Result<File> {
        let file = self.join(file);
        let about = file.open(LOOK)?.metadata()?;
        let is_same = |other: &Metadata| (other.dev(), other.ino()) == (about.dev(), about.ino());
        let names_inside = match about.nlink() {
            1 => 1,
            _ => self.walk()?.iter().filter(|(_, found)| found.as_ref().is_ok_and(is_same)).count(),
        };
        if about.is_file() && names_inside as u64 >= about.nlink() {
            let opened = file.open(OFlag::O_RDWR | OFlag::O_NONBLOCK)?;
            // The name may have been given to another file since the check.
            if is_same(&opened.metadata()?) {
                return Ok(opened);
            }
        }
        Err(refusal(&file.path(), "a link to a file elsewhere"))
    }

    /// Lists everything below this folder, by relative paths. A mount has an error in place of its metadata. What is
    /// removed meanwhile is left out.
    ///
    /// # Errors
    /// If a folder cannot be read.
    pub fn walk(&self) -> Result<Vec<(PathBuf, Result<Metadata>)>> {
        let mut found = Vec::new();
        let mut unread_folders = vec![PathBuf::new()];
        while let Some(folder) = unread_folders.pop() {
            for name in ignore(ErrorKind::NotFound, self.join(&folder).names())? {
                let path = folder.join(name);
                let metadata = self.join(&path).open(LOOK).and_then(|file| file.metadata());
                match &metadata {
                    Err(error) if error.kind() == ErrorKind::NotFound => continue,
                    Ok(entry) if entry.is_dir() => unread_folders.push(path.clone()),
                    _ => {}
                }
                found.push((path, metadata));
            }
        }
        Ok(found)
    }

    fn names(&self) -> Result<Vec<OsString>> {
        let folder = Dir::from_fd(self.open(OFlag::O_RDONLY | OFlag::O_NONBLOCK)?.into())?;
        let mut names = Vec::new();
        for entry in folder {
            names.push(OsStr::from_bytes(entry?.file_name().to_bytes()).to_owned());
        }
        names.retain(|name| name != "." && name != "..");
        Ok(names)
    }

    /// Returns `None` for the root, and for a path that ends in `..` or `/`.
    fn split(&self) -> Option<(Self, &OsStr)> {
        Some((Self { below: self.below.parent()?.into(), ..self.clone() }, self.below.file_name()?))
    }

    /// Opens the folder of this entry, and returns it with the entry's name.
    fn parent(&self) -> Result<(File, &OsStr)> {
        let outside = || refusal(&self.path(), "outside the folders of the run");
        let (parent, name) = self.split().ok_or_else(outside)?;
        let folder = parent.open(LOOK)?;
        if folder.metadata()?.is_symlink() {
            return Err(refusal(&parent.path(), "a symbolic link"));
        }
        Ok((folder, name))
    }

    /// Opens the entry below the root, or the root itself if the path has no further name. With the
    /// flags [`LOOK`], a link at the end is opened instead of refused.
    fn open(&self, flags: OFlag) -> Result<File> {
        if self.below.iter().any(|name| name != ".") {
            let (parent, name) = self.parent()?;
            return open_entry(&parent, name, flags, &self.path());
        }
        let path = Path::new(".").join(&self.root);
        let root = File::from(open(&path, flags | OFlag::O_CLOEXEC, Mode::empty())?);
        match self.mount {
            Some(id) if id != mount_id(&root)? => Err(refusal(&path, "on another mount")),
            _ => Ok(root),
        }
    }
}

/// Opens one name in a folder, unless it leads elsewhere. `path` is for the error.
fn open_entry(folder: &File, name: &OsStr, flags: OFlag, path: &Path) -> Result<File> {
    let flags = flags | OFlag::O_NOFOLLOW | OFlag::O_CLOEXEC;
    let opened = match open_on_same_mount(folder, name, flags) {
        // Linux before 5.6 lacks the call, and older seccomp profiles forbid it.
        Err(Errno::ENOSYS | Errno::EPERM) => match openat(folder, name, flags, Mode::empty()) {
            Ok(entry) if mount_id(&entry)? != mount_id(folder)? => Err(Errno::EXDEV),
            opened => opened,
        },
        opened => opened,
    };
    opened.map(File::from).map_err(|errno| match errno {
        Errno::ELOOP => refusal(path, "a symbolic link"),
        Errno::EXDEV => refusal(path, "a mount point"),
        _ => errno.into(),
    })
}

#[cfg(target_os = "linux")]
fn open_on_same_mount(folder: &File, name: &OsStr, flags: OFlag) -> nix::Result<OwnedFd> {
    use nix::fcntl::{OpenHow, ResolveFlag, openat2};
    let resolve = ResolveFlag::RESOLVE_BENEATH | ResolveFlag::RESOLVE_NO_XDEV;
    openat2(folder, name, OpenHow::new().flags(flags).resolve(resolve))
}

#[cfg(not(target_os = "linux"))]
fn open_on_same_mount(_: &File, _: &OsStr, _: OFlag) -> nix::Result<OwnedFd> {
    Err(Errno::ENOSYS)
}

/// Returns the ID of the mount that holds a file, or the device number on other systems.
/// Unlike the device number, Linux's ID also distinguishes bind mounts of one file system.
fn mount_id(file: &impl AsFd) -> Result<u64> {
    let file = file.as_fd();
    if cfg!(not(target_os = "linux")) {
        return Ok(File::from(file.try_clone_to_owned()?).metadata()?.dev());
    }
    let text = fs::read_to_string(format!("/proc/self/fdinfo/{}", file.as_raw_fd()));
    let id = |line: &str| line.strip_prefix("mnt_id:")?.trim().parse().ok();
    let found = text.ok().and_then(|text| text.lines().find_map(id));
    found.ok_or_else(|| Error::other("/proc/self/fdinfo does not name the mount of a file"))
}

fn refusal(path: &Path, what: &str) -> Error {
    Error::new(ErrorKind::CrossesDevices, format!("{} is {what}", path.display()))
}

fn ignore<T: Default>(kind: ErrorKind, result: Result<T>) -> Result<T> {
    result.or_else(|error| if error.kind() == kind { Ok(T::default()) } else { Err(error) })
}

#[cfg(test)]
mod tests;

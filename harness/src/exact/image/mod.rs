//! The files of the machine, as an archive that its kernel unpacks into memory.
//!
//! Files keep their paths from the host, with every link on the way. Owners, times and most permissions are fixed, so
//! the image depends only on names and contents. `needs` and `python` choose the files, and `cache` keeps the archives.
//! `tested` hashes the same files for nights and retests, and `copy` keeps those of a run that failed.

pub(super) mod cache;
pub(super) mod copy;
pub(super) mod needs;
mod python;
pub(super) mod tested;

use super::channel::{INIT, LAST_FILE, MODULES};
use super::kernel::Kernel;
use super::record::{Digests, digest};
use records::RunFolder;
use records::values::exit::Failure;
use records::values::secrets::files::{is_module, is_private};
use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::PermissionsExt;
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// The time of every file, in seconds since 1970.
const FILE_TIME: u32 = 1_000_000_000;
const CALL_LIMIT: Duration = Duration::from_secs(60);
/// The machine holds the archive and its files in memory at the same time.
const MAX_BYTES: u64 = 1 << 30;
const MAX_LINKS: usize = 40;
/// The folders that the machine's own kernel fills.
const KERNEL_FOLDERS: [&str; 3] = ["/proc", "/sys", "/dev"];
const FOLDERS: [&str; 9] =
    ["/proc", "/sys", "/dev", "/etc", "/run", "/var", "/root", "/.harness", MODULES];
const TEMPORARY_FOLDERS: [&str; 2] = ["/tmp", "/var/tmp"];
const SETTINGS: [(&str, &str); 5] = [
    ("/etc/passwd", "root:x:0:0::/root:/bin/sh\nnobody:x:65534:65534::/:/bin/sh\n"),
    ("/etc/group", "root:x:0:\nnogroup:x:65534:\n"),
    ("/etc/hosts", "127.0.0.1 localhost exact\n"),
    ("/etc/nsswitch.conf", "passwd: files\ngroup: files\nhosts: files dns\n"),
    ("/etc/resolv.conf", ""),
];

/// A file, a folder or a link.
#[derive(Clone)]
struct Entry {
    /// The type and the permissions, as in `stat`.
    mode: u32,
    /// The bytes of a file, or the target of a link.
    content: Arc<Vec<u8>>,
    /// What the record says about the entry.
    summary: String,
}

impl Entry {
    fn folder(permissions: u32) -> Self {
        Self {
            mode: libc::S_IFDIR | permissions,
            content: Arc::default(),
            summary: "folder".to_owned(),
        }
    }

    fn file(permissions: u32, content: Vec<u8>) -> Self {
        let summary = format!("{permissions:o} {}", digest(&content));
        Self { mode: libc::S_IFREG | permissions, content: Arc::new(content), summary }
    }

    /// Reads an entry of the host without following it, unless it stands in for a private file.
    fn read(path: &Path) -> io::Result<Self> {
        let mut about = fs::symlink_metadata(path)?;
        if copy::is_stand_in(&about) {
            about = fs::metadata(path)?;
        }
        if about.is_symlink() {
            let target = fs::read_link(path)?;
            let summary = format!("link to {}", target.display());
            let content = target.as_os_str().as_bytes();
            Ok(Self { mode: libc::S_IFLNK | 0o777, content: Arc::new(content.to_vec()), summary })
        } else if about.is_dir() {
            Ok(Self::folder(0o755))
        } else if about.is_file() && about.len() <= MAX_BYTES {
            let mode = about.permissions().mode();
            // Of the host's permissions, keep only whether the file is executable, and whether it is private.
            let permissions = if mode & 0o111 == 0 { 0o644 } else { 0o755 };
            // Some servers refuse a key that others can read.
            let mask = if mode & 0o044 == 0 { 0o700 } else { 0o777 };
            Ok(Self::file(permissions & mask, python::with_fixed_time(path, fs::read(path)?)))
        } else {
            Err(io::Error::other("it is too large, or not a plain file"))
        }
    }
}

/// The entries by path. That order puts each folder before its content.
#[derive(Clone, Default)]
pub(super) struct Image {
    entries: BTreeMap<PathBuf, Entry>,
    /// The files that were added and not yet searched for what they need.
    unsearched: Vec<PathBuf>,
    bytes: u64,
}

impl Image {
    /// Returns what every machine has, and no folder of the host provides.
    pub(super) fn base(kernel: &Kernel) -> Result<Self, Failure> {
        let harness = fs::read("/proc/self/exe").map_err(|error| {
            Failure::environment(format!("cannot read the harness itself: {error}"))
        })?;
        let mut entries = BTreeMap::from([(INIT.into(), Entry::file(0o755, harness))]);
        entries.extend(FOLDERS.map(|path| (path.into(), Entry::folder(0o755))));
        entries.extend(TEMPORARY_FOLDERS.map(|path| (path.into(), Entry::folder(0o1777))));
        entries.extend(SETTINGS.map(|(path, text)| (path.into(), Entry::file(0o644, text.into()))));
        for (name, content) in kernel.modules()? {
            entries.insert(Path::new(MODULES).join(name), Entry::file(0o644, content));
        }
        Ok(Self { entries, ..Self::default() })
    }

    /// Returns `base` with the entries of this image. The folders of `base` keep their permissions.
    pub(super) fn over(self, mut base: Self) -> Self {
        for (path, entry) in self.entries {
            let is_folder = entry.mode & libc::S_IFMT == libc::S_IFDIR;
            let is_folder_of_base = is_folder && base.entries.contains_key(&path);
            if !is_folder_of_base {
                base.entries.insert(path, entry);
            }
        }
        base
    }

    /// Adds the recorded entries as the host has them now. A folder needs no counterpart on the host.
    pub(super) fn with_recorded(mut self, recorded: &Digests) -> Self {
        for (path, summary) in recorded {
            let path = Path::new(path);
            let folder = Entry::folder(0o755);
            if self.entries.get(path).is_none_or(|entry| entry.summary != *summary) {
                let entry = if *summary == folder.summary { Ok(folder) } else { Entry::read(path) };
                self.entries.extend(entry.map(|entry| (path.to_owned(), entry)));
            }
        }
        self
    }

    pub(super) fn digests(&self) -> Digests {
        let line = |(path, entry): (&PathBuf, &Entry)| {
            (path.to_string_lossy().into_owned(), entry.summary.clone())
        };
        self.entries.iter().map(line).collect()
    }

    /// Adds an absolute path with the folders and links that lead to it, and returns the real path.
    fn add(&mut self, path: &Path) -> io::Result<PathBuf> {
        let mut real = PathBuf::from("/");
        let mut unresolved = path.to_owned();
        let mut links = 0;

        loop {
            let mut parts = unresolved.components();
            let Some(part) = parts.next() else { return Ok(real) };
            let mut remainder = parts.as_path().to_owned();
            match part {
                Component::RootDir => real = "/".into(),
                Component::ParentDir => drop(real.pop()),
                Component::Normal(name) => {
                    real.push(name);
                    if let Some(link_target) = self.insert(&real)? {
                        links += 1;
                        if links > MAX_LINKS {
                            return Err(io::Error::other("it has too many links"));
                        }
                        // Go on with the link's target, from the folder that holds the link.
                        remainder = link_target.join(remainder);
                        real.pop();
                    }
                }
                _ => {}
            }
            unresolved = remainder;
        }
    }

    /// Adds one entry. Returns its target if it is a link.
    fn insert(&mut self, path: &Path) -> io::Result<Option<PathBuf>> {
        if KERNEL_FOLDERS.iter().any(|folder| path.starts_with(folder)) {
            return Err(io::Error::other("the machine has its own /proc, /sys and /dev"));
        }
        if !self.entries.contains_key(path) {
            if self.is_full() {
                return Err(io::Error::other("the image is full"));
            }
            let entry = Entry::read(path)?;
            self.bytes += entry.content.len() as u64;
            if entry.mode & libc::S_IFMT == libc::S_IFREG {
                self.unsearched.push(path.to_owned());
            }
            self.entries.insert(path.to_owned(), entry);
        }
        let Entry { mode, content, .. } = &self.entries[path];
        let is_link = mode & libc::S_IFMT == libc::S_IFLNK;
        Ok(is_link.then(|| std::ffi::OsStr::from_bytes(content).into()))
    }

    fn is_full(&self) -> bool {
        self.bytes > MAX_BYTES
    }

    /// Like [`Self::add_all`], without hidden entries.
    fn add_tree(&mut self, path: &Path, is_wanted: &dyn Fn(&Path) -> bool) -> io::Result<()> {
        let is_hidden =
            |path: &Path| path.file_name().is_some_and(|name| name.as_bytes().starts_with(b"."));
        self.add_all(path, &|path| !is_hidden(path) && is_wanted(path))
    }

    /// Adds a path and everything below it that `is_wanted` accepts, except run folders and what cannot be read. A link
    /// to a folder is added without that folder's content.
    fn add_all(&mut self, path: &Path, is_wanted: &dyn Fn(&Path) -> bool) -> io::Result<()> {
        let real = self.add(path)?;
        for entry in fs::read_dir(&real).into_iter().flatten().flatten() {
            let path = entry.path();
            if !is_wanted(&path) || path.is_dir() && RunFolder::is_run(&path) {
                continue;
            }
            let _ = if path.is_symlink() {
                self.add(&path).map(drop)
            } else {
                self.add_all(&path, is_wanted)
            };
        }
        Ok(())
    }

    /// Returns whether the image holds a file that looks like a secret.
    fn has_private_file(&self) -> bool {
        let directory = std::env::current_dir().unwrap_or_default();
        self.entries.iter().any(|(path, entry)| {
            let is_own = path.starts_with(&directory);
            let project = if is_own { &directory } else { path.parent().unwrap_or(path) };
            // An installation has thousands of modules, and their examples look like secrets.
            let is_installed_module = !is_own && is_module(path);
            entry.mode & libc::S_IFMT == libc::S_IFREG
                && !is_installed_module
                && is_private(path, project)
        })
    }

    /// Writes the archive in the format `newc` of cpio. `progress` gets the written and the total number of bytes.
    fn write(&self, out: &mut impl Write, progress: impl Fn(u64, u64)) -> io::Result<()> {
        let total = self.entries.values().map(|entry| entry.content.len() as u64).sum();
        let last_file = Entry::file(0o644, Vec::new());
        let trailer = Entry::folder(0);
        let mut written = 0;

        // Names in the archive have no leading slash.
        let names =
            self.entries.iter().map(|(path, entry)| (&path.as_os_str().as_bytes()[1..], entry));
        // The guest checks for the last file to see that the image is complete. The trailer ends a cpio archive.
        let closing = [(&LAST_FILE.as_bytes()[1..], &last_file), (&b"TRAILER!!!"[..], &trailer)];

        for (inode, (name, entry)) in (1..).zip(names.chain(closing)) {
            let size = entry.content.len();
            let name_size = name.len() + 1;
            // Inode, mode, user, group, links, time, size, four device numbers, size of the name, checksum.
            let fields = [
                inode,
                entry.mode,
                0,
                0,
                1,
                FILE_TIME,
                size as u32,
                0,
                0,
                0,
                0,
                name_size as u32,
                0,
            ];
            let header = format!("070701{}", fields.map(|field| format!("{field:08x}")).concat());

            let padding = |length: usize| &[0; 3][..length.next_multiple_of(4) - length];
            for part in [
                header.as_bytes(),
                name,
                b"\0",
                padding(header.len() + name_size),
                &entry.content,
                padding(size),
            ] {
                out.write_all(part)?;
            }

            written += size as u64;
            progress(written, total);
        }
        out.flush()
    }
}

#[cfg(test)]
mod tests;

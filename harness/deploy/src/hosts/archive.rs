//! Folders that travel between machines as tar archives: those of a system on the way out, those of nodes on the way
//! back.

use faults::disk::Confined;
use records::RunFolder;
use records::values::secrets::files::is_private;
use sha2::{Digest, Sha256};
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// The limits of what is copied to a host.
const MAX_FILES: usize = 20_000;
const MAX_BYTES: u64 = 1 << 30;
/// How the name of a bundle with a private file begins. A host keeps it only for one run.
pub(super) const PRIVATE: &str = "private-";

/// Files of this machine that a host keeps in its cache.
pub(super) struct Bundle {
    root: PathBuf,
    /// Relative to `root`.
    files: Vec<PathBuf>,
    /// A digest of the names, modes and contents of the files. It names the copy.
    pub(super) name: String,
}

impl Bundle {
    /// Returns the bundle of one file.
    pub(super) fn of_file(file: &Path) -> io::Result<Self> {
        let name = file.file_name().ok_or(io::ErrorKind::IsADirectory)?;
        Self::new(file.parent().unwrap_or(Path::new("/")), vec![name.into()])
    }

    /// Returns the bundle of a file and what lies beside and below it, except hidden entries, caches and run folders.
    pub(super) fn around(file: &Path) -> io::Result<Self> {
        let root = file.parent().unwrap_or(Path::new("/"));
        let mut files = Vec::from_iter(file.file_name().map(PathBuf::from));
        collect(root, Path::new(""), &mut files)?;
        files.sort();
        files.dedup();
        Self::new(root, files)
    }

    /// Checks the size of the files, and computes their digest.
    fn new(root: &Path, files: Vec<PathBuf>) -> io::Result<Self> {
        let sizes = files.iter().filter_map(|file| Some(fs::metadata(root.join(file)).ok()?.len()));
        if sizes.sum::<u64>() > MAX_BYTES {
            return Err(io::Error::other(format!("it has more than {} GiB", MAX_BYTES >> 30)));
        }
        let mut name = short_digest(root, &files)?;
        if files.iter().any(|file| is_private(&root.join(file), root)) {
            name.insert_str(0, PRIVATE);
        }
        Ok(Self { root: root.to_owned(), files, name })
    }

    /// Writes the archive. Links are replaced by the files that they lead to.
    pub(super) fn pack(&self, out: impl Write) -> io::Result<()> {
        pack(&self.root, &self.files, true, out)
    }
}

/// Returns 16 hex digits of a hash over the names, modes, sizes and contents of `files`, which are relative to `root`.
fn short_digest(root: &Path, files: &[PathBuf]) -> io::Result<String> {
    let mut digest = Sha256::new();
    let mut buffer = vec![0; 1 << 16];
    for name in files {
        let with_name = |error| io::Error::other(format!("{}: {error}", name.display()));
        let mut file = File::open(root.join(name)).map_err(with_name)?;
        let metadata = file.metadata()?;
        digest.update(name.as_os_str().as_bytes());
        digest.update(format!("\0{} {}\0", metadata.mode(), metadata.len()));
        while let count @ 1.. = file.read(&mut buffer).map_err(with_name)? {
            digest.update(&buffer[..count]);
        }
    }
    Ok(digest.finalize().iter().take(8).map(|byte| format!("{byte:02x}")).collect())
}

/// Adds the files below `folder` for [`Bundle::around`], relative to `root`. A link to an enclosing folder is skipped,
/// because it would form a cycle.
fn collect(root: &Path, folder: &Path, files: &mut Vec<PathBuf>) -> io::Result<()> {
    let here = fs::canonicalize(root.join(folder))?;
    for entry in fs::read_dir(&here)? {
        let entry = entry?;
        let name = entry.file_name();
        let path = entry.path();
        if name.as_bytes().starts_with(b".") || name == "__pycache__" {
            continue;
        }
        let leads_up = || fs::canonicalize(&path).is_ok_and(|target| here.starts_with(target));
        let is_left_out = || path.join("CACHEDIR.TAG").exists() || RunFolder::is_run(&path);
        if path.is_file() {
            files.push(folder.join(name));
        } else if path.is_dir() && !leads_up() && !is_left_out() {
            collect(root, &folder.join(name), files)?;
        }
        if files.len() > MAX_FILES {
            return Err(io::Error::other(format!("it has more than {MAX_FILES} files")));
        }
    }
    Ok(())
}

/// Writes an archive of the files, folders and links below `root` that `is_wanted` accepts. Links stay links.
pub(super) fn pack_folder(
    root: &Path,
    is_wanted: impl Fn(&Path) -> bool,
    out: impl Write,
) -> io::Result<()> {
    let mut entries = Vec::new();
    let mut folders = vec![PathBuf::new()];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(root.join(&folder))? {
            let entry = entry?;
            let name = folder.join(entry.file_name());
            let kind = entry.file_type()?;
            if (kind.is_file() || kind.is_dir() || kind.is_symlink()) && is_wanted(&entry.path()) {
                if kind.is_dir() {
                    folders.push(name.clone());
                }
                entries.push(name);
            }
        }
    }
    let follows_links = false;
    pack(root, &entries, follows_links, out)
}

fn pack(root: &Path, names: &[PathBuf], follows_links: bool, out: impl Write) -> io::Result<()> {
    let mut archive = tar::Builder::new(out);
    archive.follow_symlinks(follows_links);
    names.iter().try_for_each(|name| archive.append_path_with_name(root.join(name), name))?;
    archive.into_inner()?.flush()
}

/// A file without a name that collects an archive while it arrives.
pub(super) struct Spool(File);

impl Spool {
    /// Creates the file at `path`, and removes that name at once.
    pub(super) fn create(path: &Path) -> io::Result<Self> {
        let file = File::options().read(true).append(true).create_new(true).open(path)?;
        Confined::entry(path).remove().map(|()| Self(file))
    }

    pub(super) fn append(&self, bytes: &[u8]) -> io::Result<()> {
        (&self.0).write_all(bytes)
    }

    /// Unpacks the archive, and makes room for the next one. No entry can land outside of `folder`.
    pub(super) fn unpack(&self, folder: &Path) -> io::Result<()> {
        let mut file = &self.0;
        io::Seek::rewind(&mut file)?;
        // Neither `folder` nor its parent, the last two names of the path, may be a link.
        let created = Confined::new(folder, 2).create_folder();
        let unpacked =
            created.and_then(|_| tar::Archive::new(io::BufReader::new(file)).unpack(folder));
        // The spool is emptied even after an error.
        let emptied = file.set_len(0);
        unpacked.and(emptied)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::symlink;

    #[test]
    fn a_copy_has_what_nodes_need_and_its_name_changes_only_with_that() {
        let folder = tempfile::tempdir().unwrap();
        let other = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| {
            let path = folder.path().join(name);
            fs::create_dir_all(path.parent().unwrap())
                .and_then(|()| fs::write(path, text))
                .unwrap();
        };
        let bundle = || Bundle::around(&folder.path().join("my.toml")).unwrap();

        write("my.toml", "");
        write("lib/node.py", "one");
        fs::write(other.path().join("shared"), "linked").unwrap();
        symlink(other.path().join("shared"), folder.path().join("lib/shared")).unwrap();
        symlink("..", folder.path().join("lib/up")).unwrap();

        let first = bundle();
        for name in [".git/HEAD", "target/CACHEDIR.TAG", "results/1/plan.json", "lib/__pycache__/a"]
        {
            write(name, "left out");
        }
        assert_eq!(bundle().name, first.name);
        assert_eq!(first.files, ["lib/node.py", "lib/shared", "my.toml"].map(PathBuf::from));

        let spool = Spool::create(&other.path().join("spool")).unwrap();
        first.pack(super::super::protocol::chunks(|bytes| spool.append(bytes))).unwrap();
        spool.unpack(&other.path().join("copy")).unwrap();
        assert_eq!(fs::read_to_string(other.path().join("copy/lib/shared")).unwrap(), "linked");

        write("lib/node.py", "two");
        assert_ne!(bundle().name, first.name);

        assert!(!bundle().name.starts_with(PRIVATE));
        write("db.conf", "password = wolf");
        assert!(bundle().name.starts_with(PRIVATE));
    }
}

//! Keeps the last few images, and copies of code that has failed. The cache outlives a project, so it gets no private
//! file.

use super::Image;
use crate::exact::channel::memory_file;
use crate::exact::record::digest;
use faults::disk::Confined;
use records::values::exit::Failure;
use std::fs::{self, DirBuilder, File, Permissions};
use std::io::{self, BufWriter};
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

/// The age up to which another run may still be writing a partial entry.
const PARTIAL_LIFETIME_SECONDS: u64 = 24 * 3_600;

/// A folder of the cache. Its entries are named by their contents, and those that were used last stay.
pub(super) struct Cache {
    name: &'static str,
    about: &'static str,
    most_entries: usize,
    most_bytes: u64,
}

const IMAGES: Cache = Cache {
    name: "images",
    about: "the images of exact runs",
    most_entries: 6,
    most_bytes: u64::MAX,
};
pub(super) const CODE: Cache = Cache {
    name: "code",
    about: "the copies of code that has failed",
    most_entries: 64,
    most_bytes: 1 << 30,
};

impl Cache {
    pub(super) fn folder(&self) -> Option<PathBuf> {
        let variable =
            |name| std::env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
        let cache = match variable("XDG_CACHE_HOME") {
            Some(cache) => cache,
            None => variable("HOME")?.join(".cache"),
        };
        Some(cache.join("harness").join(self.name))
    }

    /// Has `write` fill a new entry, which gets the name `path` only when it is complete. Then removes old entries.
    pub(super) fn insert<T>(
        &self,
        path: &Path,
        write: impl FnOnce(&Confined) -> io::Result<T>,
    ) -> io::Result<T> {
        let folder = path.parent().unwrap_or(path);
        DirBuilder::new().recursive(true).mode(0o700).create(folder)?;
        let partial = Confined::entry(&path.with_extension(std::process::id().to_string()));
        partial.remove()?;

        let written = write(&partial)
            .and_then(|value| partial.rename(&Confined::entry(path)).map(|()| value))
            .inspect_err(|_| drop(partial.remove()))?;
        self.remove_old_entries(folder)?;
        Ok(written)
    }

    /// Removes all but the newest entries. A run that uses a removed image has it open.
    fn remove_old_entries(&self, folder: &Path) -> io::Result<()> {
        let mut entries = Vec::from_iter(fs::read_dir(folder)?.flatten());
        entries.retain(|entry| !may_be_in_progress(entry));
        entries.sort_by_cached_key(|entry| std::cmp::Reverse(modified(entry)));

        let mut bytes = 0;
        for (position, entry) in entries.iter().enumerate() {
            bytes += size(&entry.path());
            if position >= self.most_entries || bytes > self.most_bytes {
                let _ = Confined::entry(&entry.path()).remove();
            }
        }
        Ok(())
    }

    /// Removes all entries. Returns a sentence about them, if there were any.
    fn clear(&self) -> Result<Option<String>, Failure> {
        let Some(folder) = self.folder().filter(|folder| folder.exists()) else { return Ok(None) };
        let mebibytes = size(&folder) >> 20;
        Confined::entry(&folder).remove().map_err(|error| {
            Failure::environment(format!("cannot remove {}: {error}", folder.display()))
        })?;
        Ok(Some(format!("Removed {}, {mebibytes} MiB in {}", self.about, folder.display())))
    }
}

/// Opens an entry, and notes that it was used.
pub(super) fn open(path: &Path) -> io::Result<File> {
    let entry = File::open(path)?;
    // The time only decides which entry is removed first.
    let _ = entry.set_modified(SystemTime::now());
    Ok(entry)
}

/// Returns the archive of an image, which is written unless the cache has it. One with a private file stays in memory.
pub(in super::super) fn store(image: Image, progress: impl Fn(u64, u64)) -> Result<File, Failure> {
    if image.has_private_file() {
        let written = memory_file().and_then(|file| {
            image.write(&mut BufWriter::new(&file), progress)?;
            Ok(file)
        });
        return written
            .map_err(|error| Failure::environment(format!("cannot write the image: {error}")));
    }

    let hint = "set `XDG_CACHE_HOME` to a folder with room for it";
    let folder = IMAGES
        .folder()
        .ok_or_else(|| Failure::usage("there is no home folder for the image").hint(hint))?;
    store_in(&folder, &image, progress).map_err(|error| {
        Failure::environment(format!("cannot write the image to {}: {error}", folder.display()))
            .hint(hint)
    })
}

/// Like [`store`], in `folder`. A new archive gets its final name only when it is complete and synced.
pub(super) fn store_in(
    folder: &Path,
    image: &Image,
    progress: impl Fn(u64, u64),
) -> io::Result<File> {
    let path = folder.join(digest(serde_json::to_vec(&image.digests())?));
    if let Ok(file) = open(&path) {
        return Ok(file);
    }
    IMAGES.insert(&path, |partial| {
        let file = partial.create()?;
        file.set_permissions(Permissions::from_mode(0o600))?;
        image.write(&mut BufWriter::new(&file), progress)?;
        file.sync_data()?;
        Ok(file)
    })
}

/// Returns the bytes of a file, or of all files below a folder.
fn size(path: &Path) -> u64 {
    let Ok(below) = Confined::entry(path).walk() else {
        return path.metadata().map_or(0, |about| about.len());
    };
    let entries = below.into_iter().filter_map(|(_, about)| about.ok());
    entries.filter(fs::Metadata::is_file).map(|about| about.len()).sum()
}

fn may_be_in_progress(entry: &fs::DirEntry) -> bool {
    let is_partial = entry.path().extension().is_some();
    let age = modified(entry).and_then(|time| time.elapsed().ok());
    is_partial && age.is_none_or(|age| age.as_secs() <= PARTIAL_LIFETIME_SECONDS)
}

fn modified(entry: &fs::DirEntry) -> Option<SystemTime> {
    entry.metadata().ok()?.modified().ok()
}

/// Empties the cache. Returns a sentence for each folder that was removed.
pub(crate) fn clear() -> Result<Vec<String>, Failure> {
    Ok(Vec::from_iter([IMAGES.clear()?, CODE.clear()?].into_iter().flatten()))
}

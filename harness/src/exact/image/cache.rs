//! Keeps the last few images, named by their contents. An image may hold private files, so only its owner can read it.

use super::Image;
use crate::exact::record::digest;
use faults::disk::Confined;
use records::values::exit::Failure;
use std::fs::{self, DirBuilder, File};
use std::io::{self, BufWriter};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

const KEPT_IMAGES: usize = 6;
/// The age up to which another run may still be writing a partial file.
const PARTIAL_LIFETIME_SECONDS: u64 = 24 * 3_600;

fn folder() -> Option<PathBuf> {
    let variable =
        |name| std::env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
    let cache = match variable("XDG_CACHE_HOME") {
        Some(cache) => cache,
        None => variable("HOME")?.join(".cache"),
    };
    Some(cache.join("harness/images"))
}

/// Returns the archive of an image, which is written unless the cache has it.
pub(in super::super) fn store(image: Image, progress: impl Fn(u64, u64)) -> Result<File, Failure> {
    let hint = "set `XDG_CACHE_HOME` to a folder with room for it";
    let folder = folder()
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
    if let Ok(file) = File::open(&path) {
        // The time only decides which image is removed first.
        let _ = file.set_modified(SystemTime::now());
        return Ok(file);
    }
    DirBuilder::new().recursive(true).mode(0o700).create(folder)?;
    let partial = Confined::entry(&path.with_extension(std::process::id().to_string()));
    partial.remove()?;
    #[expect(clippy::disallowed_methods, reason = "`create_new` opens nothing that exists")]
    let file =
        File::options().read(true).write(true).create_new(true).mode(0o600).open(partial.path())?;
    let written = image.write(&mut BufWriter::new(&file), progress).and_then(|()| file.sync_data());
    written
        .and_then(|()| partial.rename(&Confined::entry(&path)))
        .inspect_err(|_| drop(partial.remove()))?;
    remove_old_images(folder)?;
    Ok(file)
}

/// Removes all but the newest images. A run that uses a removed image has it open.
fn remove_old_images(folder: &Path) -> io::Result<()> {
    let mut entries = Vec::from_iter(fs::read_dir(folder)?.flatten());
    entries.retain(|entry| !may_be_in_progress(entry));
    entries.sort_by_cached_key(|entry| std::cmp::Reverse(modified(entry)));
    for old in entries.iter().skip(KEPT_IMAGES) {
        let _ = Confined::entry(&old.path()).remove();
    }
    Ok(())
}

fn may_be_in_progress(entry: &fs::DirEntry) -> bool {
    let is_partial = entry.path().extension().is_some();
    let age = modified(entry).and_then(|time| time.elapsed().ok());
    is_partial && age.is_none_or(|age| age.as_secs() <= PARTIAL_LIFETIME_SECONDS)
}

fn modified(entry: &fs::DirEntry) -> Option<SystemTime> {
    entry.metadata().ok()?.modified().ok()
}

/// Removes all images. Returns a sentence about them, if there were any.
pub(crate) fn clear() -> Result<Option<String>, Failure> {
    let Some(folder) = folder().filter(|folder| folder.exists()) else { return Ok(None) };
    let files = fs::read_dir(&folder).into_iter().flatten().flatten();
    let bytes: u64 = files.filter_map(|file| Some(file.metadata().ok()?.len())).sum();
    Confined::entry(&folder).remove().map_err(|error| {
        Failure::environment(format!("cannot remove {}: {error}", folder.display()))
    })?;
    Ok(Some(format!(
        "Removed the images of exact runs, {} MiB in {}",
        bytes >> 20,
        folder.display()
    )))
}

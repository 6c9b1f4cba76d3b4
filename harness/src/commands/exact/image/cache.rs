//! Keeps the last few images, named by their contents. An image may hold private files, so only its owner can read it.

use super::Image;
use crate::commands::exact::record::digest;
use faults::disk::Confined;
use records::values::exit::Failure;
use std::fs::{self, DirBuilder, File};
use std::io::{self, BufWriter};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

const KEPT_IMAGES: usize = 6;

fn folder() -> Option<PathBuf> {
    let variable =
        |name| std::env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
    Some(
        variable("XDG_CACHE_HOME")
            .or_else(|| Some(variable("HOME")?.join(".cache")))?
            .join("harness/images"),
    )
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
    let mut all = Vec::from_iter(fs::read_dir(folder)?.flatten());
    // Other runs may be writing the partial files of today.
    let is_old = |one: &fs::DirEntry| {
        let age = one
            .metadata()
            .and_then(|about| about.modified())
            .ok()
            .and_then(|time| time.elapsed().ok());
        age.is_some_and(|age| age.as_secs() > 24 * 3_600)
    };
    all.retain(|one| one.path().extension().is_none() || is_old(one));
    all.sort_by_cached_key(|one| {
        std::cmp::Reverse(one.metadata().and_then(|about| about.modified()).ok())
    });
    // A run that uses one of these has it open.
    all.iter().skip(KEPT_IMAGES).for_each(|old| drop(Confined::entry(&old.path()).remove()));
    Ok(file)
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

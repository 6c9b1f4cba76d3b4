//! Keeps results out of git. They hold the nodes' configuration, with its passwords.

use super::writing::replace_file;
use std::path::Path;
use std::{fs, io};

/// The name of the file by which a folder ignores itself.
pub(super) const IGNORE_FILE: &str = ".gitignore";
/// The default folder of results. A night creates it as the parent of its own.
const DEFAULT_NAME: &str = "results";

/// Creates a folder for results, which git ignores. A folder that exists may be the user's, and is left alone.
pub fn create_results(folder: &Path) -> io::Result<()> {
    match folder.parent() {
        Some(parent) if parent.ends_with(DEFAULT_NAME) => create_results(parent)?,
        Some(parent) => fs::create_dir_all(parent)?,
        None => {}
    }
    match create_ignored(folder) {
        Err(_) if Path::new(".").join(folder).is_dir() => Ok(()),
        created => created,
    }
}

/// Creates a folder that git ignores. Fails if it exists.
pub(super) fn create_ignored(folder: &Path) -> io::Result<()> {
    fs::create_dir(folder)?;
    replace_file(&folder.join(IGNORE_FILE), "# Results may hold passwords.\n*\n".to_owned())
}

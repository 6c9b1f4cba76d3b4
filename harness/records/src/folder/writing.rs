//! Writes documents atomically: a reader sees the old document or the new one.
//!
//! Documents are made from records, which are masked already. They pass the mask too, in case a text has come another
//! way. `harness/tests/architecture.rs` lists the code that may write past it.

use super::ResultsError;
use crate::values::secrets::Secrets;
use faults::disk::Confined;
use serde::Serialize;
use std::fs::File;
use std::io::{self, Write};
use std::path::Path;

/// Writes a JSON document atomically: a reader sees the old document or the new one. Secret tokens are masked.
///
/// # Errors
/// When the file cannot be written.
pub fn write_json(path: &Path, value: &impl Serialize) -> Result<(), ResultsError> {
    write_text(path, &json_text(path, value)?)
}

/// Writes a text file atomically. Secret tokens are masked.
pub fn write_text(path: &Path, text: &str) -> Result<(), ResultsError> {
    replace_file(path, text.to_owned()).map_err(ResultsError::io("write", path))
}

/// Like [`write_text`], for a caller that has its own type of error.
pub fn replace_file(path: &Path, mut text: String) -> io::Result<()> {
    Secrets::known().mask_document(&mut text);
    replace_unmasked(path, &text)
}

/// Like [`write_unmasked`], for JSON.
pub fn write_json_unmasked(path: &Path, value: &impl Serialize) -> Result<(), ResultsError> {
    write_unmasked(path, &json_text(path, value)?)
}

/// Writes an input of a run, such as a plan. Its paths and names must stay, even if a secret equals one of them.
pub fn write_unmasked(path: &Path, text: &str) -> Result<(), ResultsError> {
    replace_unmasked(path, text).map_err(ResultsError::io("write", path))
}

/// Creates a file that grows during the run and must not exist yet, and lets `start` write its header.
pub fn start_file<T>(
    path: &Path,
    start: impl FnOnce(File) -> io::Result<T>,
) -> Result<T, ResultsError> {
    let file = File::options().append(true).create_new(true).open(path);
    start(file.map_err(ResultsError::io("create", path))?).map_err(ResultsError::io("write", path))
}

fn json_text(path: &Path, value: &impl Serialize) -> Result<String, ResultsError> {
    let text = serde_json::to_string_pretty(value).map_err(io::Error::from);
    Ok(text.map_err(ResultsError::io("write", path))? + "\n")
}

fn replace_unmasked(path: &Path, text: &str) -> io::Result<()> {
    let mut fresh = path.as_os_str().to_owned();
    fresh.push(".partial");
    let fresh = Confined::entry(Path::new(&fresh));
    fresh.create()?.write_all(text.as_bytes())?;
    fresh.rename(&Confined::entry(path))
}

//! Reads the small text files that users write by hand, such as schedules and nightly plans.

use std::fs::File;
use std::io::Read;
use std::path::Path;

const LIMIT_BYTES: u64 = 16 << 20;

/// Reads a UTF-8 or UTF-16 text file.
pub(crate) fn read_settings(path: &Path) -> Result<String, String> {
    let mut bytes = Vec::new();
    File::open(path)
        .and_then(|file| file.take(LIMIT_BYTES + 1).read_to_end(&mut bytes))
        .map_err(|e| e.to_string())?;
    if bytes.len() as u64 > LIMIT_BYTES {
        return Err(format!("it is larger than the limit of {} MiB", LIMIT_BYTES >> 20));
    }
    let plain = history::to_plain(&bytes).map_err(|e| e.to_string())?;
    let text = str::from_utf8(&plain).map_err(|_| "it is not UTF-8; save it in that encoding")?;
    // TOML keeps the carriage returns in a string of several lines, which may be a shell script.
    Ok(text.trim_start_matches('\u{feff}').replace("\r\n", "\n"))
}

/// Returns the line number of the byte at `offset`.
pub(crate) fn line_of(text: &str, offset: usize) -> usize {
    text.as_bytes().iter().take(offset).filter(|byte| **byte == b'\n').count() + 1
}

//! Reads a file of a run folder, and tells a file that was never written from one that cannot be used.

use super::json_lines::visit_lines;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::fs::File;
use std::io::{BufRead, BufReader, ErrorKind, Read};
use std::path::Path;

/// What a run folder holds under one name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Record<T> {
    Present(T),
    Absent,
    /// The file is malformed, of another version, or cannot be opened. The text says which.
    Unreadable(String),
}

impl<T> Record<T> {
    pub fn map<U>(self, convert: impl FnOnce(T) -> U) -> Record<U> {
        match self {
            Self::Present(content) => Record::Present(convert(content)),
            Self::Absent => Record::Absent,
            Self::Unreadable(why) => Record::Unreadable(why),
        }
    }

    /// Returns the content for display. A verdict must not treat an unreadable record as an absent one.
    pub fn present(self) -> Option<T> {
        match self {
            Self::Present(content) => Some(content),
            Self::Absent | Self::Unreadable(_) => None,
        }
    }
}

/// Reads a JSON document that must have `version` in its `field`.
pub fn read_json<T: DeserializeOwned>(path: &Path, field: &str, version: u32) -> Record<T> {
    read(path, |file| {
        let document = serde_json::from_reader(file).map_err(|error| error.to_string())?;
        check_version(&document, field, version)?;
        serde_json::from_value(document).map_err(|error| error.to_string())
    })
}

/// Reads the lines after a header that must have `version` in its `field`. A torn last line is dropped.
pub fn read_json_lines<T: DeserializeOwned>(
    path: &Path,
    field: &str,
    version: u32,
) -> Record<Vec<T>> {
    let mut lines = Vec::new();
    visit_json_lines::<Value, T>(path, field, version, |line| lines.push(line)).map(|_| lines)
}

/// Like [`read_json_lines`], but passes each line to `visit`. Returns the header, if it is complete.
pub fn visit_json_lines<H: DeserializeOwned, T: DeserializeOwned>(
    path: &Path,
    field: &str,
    version: u32,
    visit: impl FnMut(T),
) -> Record<Option<H>> {
    read(path, |mut file| {
        let mut first = Vec::new();
        file.read_until(b'\n', &mut first).map_err(|error| error.to_string())?;
        // The lines of another version may not parse, so the version is compared before them.
        if let Ok(header) = serde_json::from_slice(&first) {
            check_version(&header, field, version)?;
        }
        visit_lines(first.chain(file), visit)
    })
}

fn read<T>(path: &Path, parse: impl FnOnce(BufReader<File>) -> Result<T, String>) -> Record<T> {
    match File::open(path) {
        Ok(file) => parse(BufReader::new(file)).map_or_else(Record::Unreadable, Record::Present),
        Err(error) if error.kind() == ErrorKind::NotFound => Record::Absent,
        Err(error) => Record::Unreadable(error.to_string()),
    }
}

fn check_version(header: &Value, field: &str, known: u32) -> Result<(), String> {
    match header[field].as_u64() {
        Some(version) if version == u64::from(known) => Ok(()),
        Some(version) => {
            Err(format!("its format version is {version}, and this harness reads {known}"))
        }
        None => Err("it states no format version".to_owned()),
    }
}

//! Reads a file of a run folder, and tells a file that was never written from one that cannot be used.

use serde::de::DeserializeOwned;
use serde_json::Value;
use std::fs::File;
use std::io::{BufReader, ErrorKind};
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
    let parse = |file| {
        let document =
            serde_json::from_reader(BufReader::new(file)).map_err(|error| error.to_string())?;
        check_version(&document, field, version)?;
        serde_json::from_value(document).map_err(|error| error.to_string())
    };
    match File::open(path) {
        Ok(file) => parse(file).map_or_else(Record::Unreadable, Record::Present),
        Err(error) if error.kind() == ErrorKind::NotFound => Record::Absent,
        Err(error) => Record::Unreadable(error.to_string()),
    }
}

pub(super) fn check_version(header: &Value, field: &str, known: u32) -> Result<(), String> {
    match header[field].as_u64() {
        Some(version) if version == u64::from(known) => Ok(()),
        Some(version) => {
            Err(format!("its format version is {version}, and this harness reads {known}"))
        }
        None => Err("it states no format version".to_owned()),
    }
}

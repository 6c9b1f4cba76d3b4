//! Writes the certificate of a valid history: for each key, a legal order of its operations that can be replayed.
//!
//! A certificate only ever overwrites or removes an older certificate, so a mistyped path cannot destroy a history.
//!
//! The format is JSON Lines: a header `{"certificate":1,"workload":"kv","initial":null}`, then one
//! line per key, `{"key":"k7","order":[0,4,2]}`. The numbers are the indexes of invocations. Each
//! operation that succeeded appears once in the order of its key. An operation with an unknown
//! outcome appears only if it must have happened. Replaying the order on a sequential object gives
//! the recorded answers. The order also respects real time: if operation A ended before operation B
//! was invoked, A comes first.

use super::STDIN;
use checker::Order;
use faults::disk::Confined;
use history::Header;
use records::values::exit::Failure;
use serde_json::json;
use std::fs::File;
use std::io::{BufRead, BufReader, BufWriter, Read, Write};
use std::path::Path;

/// The format version.
const FORMAT: u32 = 1;
/// The maximum size of a header, in bytes.
const HEADER_BYTES: u64 = 1 << 20;
/// The hint shown when a certificate cannot be written to the given path.
const NEW_FILE_HINT: &str = "name a new file, such as `--certificate order.jsonl`";

/// Returns an error if writing to `path` would overwrite a file that is not a certificate.
///
/// # Errors
/// When the file exists and is not a certificate, or when the path means standard output.
pub fn check_writable(path: &Path) -> Result<(), Failure> {
    let name = path.display();
    if path.as_os_str() == STDIN {
        return Err(Failure::usage(
            "`--certificate -`: a certificate cannot go to standard output",
        )
        .hint(NEW_FILE_HINT));
    }
    match existing_file(path) {
        ExistingFile::Other => Err(Failure::usage(format!(
            "{name} already exists and is not a certificate, so it is not overwritten"
        ))
        .hint(NEW_FILE_HINT)),
        ExistingFile::Nothing | ExistingFile::Certificate => Ok(()),
    }
}

/// Removes a stale certificate at `path`, which belongs to a different history.
///
/// # Errors
/// When the file cannot be removed.
pub fn remove_old(path: &Path) -> Result<(), Failure> {
    match existing_file(path) {
        ExistingFile::Certificate => Confined::entry(path).remove().map_err(|e| {
            let name = path.display();
            Failure::environment(format!("cannot remove the old certificate {name}: {e}"))
        }),
        ExistingFile::Nothing | ExistingFile::Other => Ok(()),
    }
}

/// What exists at a path.
enum ExistingFile {
    /// Nothing that could be lost: no file, an empty file, a pipe or a device.
    Nothing,
    Certificate,
    Other,
}

/// Says what writing to `path` would destroy. An empty file, a pipe and a device count as nothing.
fn existing_file(path: &Path) -> ExistingFile {
    match std::fs::metadata(path) {
        Err(_) => return ExistingFile::Nothing,
        Ok(about) if about.is_dir() => return ExistingFile::Other,
        Ok(about) if !about.is_file() || about.len() == 0 => return ExistingFile::Nothing,
        Ok(_) => {}
    }
    let mut header = Vec::new();
    let read = File::open(path)
        .and_then(|file| BufReader::new(file).take(HEADER_BYTES).read_until(b'\n', &mut header));
    let header = serde_json::from_slice::<serde_json::Value>(&header);
    match (read, header) {
        (Ok(_), Ok(header)) if header.get("certificate").is_some() => ExistingFile::Certificate,
        _ => ExistingFile::Other,
    }
}

/// Writes the certificate to `path`.
///
/// # Errors
/// When the file cannot be written.
pub fn write(path: &Path, header: &Header, orders: &[Order]) -> Result<(), Failure> {
    #[expect(clippy::disallowed_methods, reason = "the user names this file")]
    let written = File::create(path).map(BufWriter::new).and_then(|mut file| {
        let head = json!({
            "certificate": FORMAT,
            "workload": header.workload,
            "initial": header.initial,
        });
        writeln!(file, "{head}")?;
        for order in orders {
            writeln!(file, "{}", json!({ "key": order.key, "order": order.operations }))?;
        }
        file.flush()
    });
    written.map_err(|e| {
        Failure::environment(format!("cannot write the certificate {}: {e}", path.display()))
    })
}

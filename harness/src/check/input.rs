//! Opens a history: a file, a compressed file or standard input, in any supported format.
//!
//! Compression is detected from the first bytes. So is the format, unless the caller names it. The harness's own format
//! is parsed as it streams in, on all processors. The other formats are read into memory first, up to a limit.

use super::CheckOptions;
use super::limited::LimitedReader;
use crate::exit::{Exit, Failure};
use flate2::read::MultiGzDecoder;
use history::{
    ForeignOptions, Format, History, HistoryError, Name, Outcome, Unrecognised, read_foreign,
};
use std::fs::File;
use std::io::{Cursor, Error, ErrorKind, Read};
use std::path::Path;

/// How many leading bytes are used to detect the format.
const BEGINNING_BYTES: u64 = 1 << 20;
/// The largest foreign history that is read, in bytes after decompression.
const FOREIGN_LIMIT_BYTES: u64 = 4 << 30;
/// The first bytes of a gzip file.
const GZIP: [u8; 2] = [0x1f, 0x8b];

/// The path that means standard input.
pub const STDIN: &str = "-";

/// Returns the name that messages use for `path`.
pub(super) fn name(path: &Path) -> String {
    match path.to_str() {
        Some(STDIN) => "standard input".to_owned(),
        _ => path.display().to_string(),
    }
}

/// Reads the history at `path`, in the format and with the settings of `options`.
///
/// # Errors
/// When the file cannot be read or is not a history. The exit code is unknown if the history does not fit into the
/// memory limit.
pub(super) fn read(path: &Path, options: &CheckOptions) -> Result<History, Failure> {
    let refused = |e: Error| {
        let failure = Failure::usage(format!("cannot read {}: {e}", name(path)));
        if e.kind() == ErrorKind::NotFound {
            failure.hint("`harness list runs` lists the existing runs")
        } else {
            failure
        }
    };
    // The size of the file, or 0 for standard input. A file that is too large is refused before it is read.
    let mut size = 0;
    let input: Box<dyn Read + Send> = match path.to_str() {
        Some(STDIN) => Box::new(std::io::stdin()),
        _ => {
            let file = File::open(path).map_err(refused)?;
            size = file.metadata().map_err(refused)?.len();
            Box::new(file)
        }
    };
    let (mut beginning, mut input) = decompressed(input).map_err(refused)?;
    if beginning.is_empty() {
        return Err(malformed(path, &HistoryError::Empty));
    }
    if !history::is_plain(&beginning) {
        let bytes = read_rest(path, beginning, &mut input, size)?;
        beginning = history::to_plain(&bytes).map_err(|e| malformed(path, &e))?.into_owned();
    }
    let format = match options.format {
        Some(format) => format,
        None => Format::detect(&beginning).ok_or_else(|| unknown_format(path, &beginning))?,
    };
    if format == Format::Jsonl && options.independent {
        let problem = format!("{} has its keys in `key` fields", name(path));
        return Err(Failure::usage(format!("{problem}; `--independent` is for other formats")));
    }
    let mut input = LimitedReader::new(input, options.memory_bytes, &|| false);
    let read = if format == Format::Jsonl {
        let whole = Cursor::new(beginning).chain(&mut input);
        let threads = crate::check::threads();
        Ok(history::read_jsonl_parallel(whole, threads))
    } else {
        read_rest(path, beginning, &mut input, size)
            .map(|bytes| read_foreign(&bytes, &foreign_options(format, options)))
    };
    if input.halt.is_some() {
        let failure = Failure::usage(format!("{} does not fit into `--memory`", name(path)));
        return Err(Failure { exit: Exit::Unknown, ..failure });
    }
    let mut history = read?.map_err(|error| malformed(path, &error))?;
    override_with(&mut history, options);
    Ok(history)
}

/// An open file whose text needs no conversion after decompression.
pub(super) struct PlainInput {
    pub(super) format: Format,
    pub(super) input: Box<dyn Read + Send>,
}

/// Opens a file for streaming, and detects its format if `format` is `None`. Returns `None` if the caller must fall
/// back to [`read`].
pub(super) fn open_plain(path: &Path, format: Option<Format>) -> Option<PlainInput> {
    let file = File::open(path).ok()?;
    let (beginning, rest) = decompressed(Box::new(file)).ok()?;
    if !history::is_plain(&beginning) {
        return None;
    }
    let format = format.or_else(|| Format::detect(&beginning))?;
    Some(PlainInput { format, input: Box::new(Cursor::new(beginning).chain(rest)) })
}

/// Returns the line number of the event at `index`, or `None` if `path` is not a regular file that can be reread.
pub(super) fn line_of_event(path: &Path, format: Option<Format>, index: u64) -> Option<u64> {
    let size = path.metadata().ok().filter(|file| file.is_file())?.len();
    let PlainInput { format, mut input } = open_plain(path, format)?;
    history::line_of_event(&read_rest(path, Vec::new(), &mut input, size).ok()?, format, index)
}

/// Reads the rest of the input into memory, up to a limit. Used when the input cannot be streamed.
fn read_rest(
    path: &Path,
    beginning: Vec<u8>,
    input: &mut dyn Read,
    size: u64,
) -> Result<Vec<u8>, Failure> {
    let mut bytes = beginning;
    let room = FOREIGN_LIMIT_BYTES.saturating_sub(bytes.len() as u64);
    if size <= FOREIGN_LIMIT_BYTES {
        input
            .take(room + 1)
            .read_to_end(&mut bytes)
            .map_err(|e| Failure::usage(format!("cannot read {}: {e}", name(path))))?;
    }
    if size.max(bytes.len() as u64) > FOREIGN_LIMIT_BYTES {
        let most = FOREIGN_LIMIT_BYTES >> 30;
        let problem = format!("{} is larger than {most} GiB", name(path));
        return Err(Failure::usage(format!("{problem}, the limit for this format")));
    }
    Ok(bytes)
}

/// A decompressing reader whose errors say what is wrong with the compressed data.
struct GzipReader<R>(MultiGzDecoder<R>);

impl<R: Read> Read for GzipReader<R> {
    fn read(&mut self, bytes: &mut [u8]) -> std::io::Result<usize> {
        self.0.read(bytes).map_err(|e| match e.kind() {
            ErrorKind::Interrupted => e,
            ErrorKind::UnexpectedEof => Error::other("its compressed data ends too early"),
            _ => Error::other(format!("its compressed data is damaged ({e})")),
        })
    }
}

/// Returns the beginning of the input and a reader for the rest, both decompressed if the input is gzip.
fn decompressed(
    mut input: Box<dyn Read + Send>,
) -> std::io::Result<(Vec<u8>, Box<dyn Read + Send>)> {
    let mut beginning = Vec::new();
    input.by_ref().take(BEGINNING_BYTES).read_to_end(&mut beginning)?;
    if !beginning.starts_with(&GZIP) {
        return Ok((beginning, input));
    }
    let mut plain = GzipReader(MultiGzDecoder::new(Cursor::new(beginning).chain(input)));
    let mut beginning = Vec::new();
    plain.by_ref().take(BEGINNING_BYTES).read_to_end(&mut beginning)?;
    Ok((beginning, Box::new(plain)))
}

fn unknown_format(path: &Path, beginning: &[u8]) -> Failure {
    if let Some(found) = Unrecognised::explain(beginning) {
        return Failure::usage(format!("{} {}", name(path), found.problem)).hint(found.advice);
    }
    let known: Vec<&str> = Format::ALL.iter().map(|format| format.name()).collect();
    Failure::usage(format!("{} does not begin like a history", name(path)))
        .hint(format!("if it is one, say how it is written: `--format {}`", known.join("|")))
}

fn foreign_options(format: Format, options: &CheckOptions) -> ForeignOptions {
    ForeignOptions {
        workload: options.workload.clone(),
        independent: options.independent,
        initial: options.initial.clone(),
        ..ForeignOptions::new(format)
    }
}

/// Applies the command-line options to the history. A counterexample written from this history contains these options,
/// so `harness check` finds it invalid without any flags.
pub(super) fn override_with(history: &mut History, options: &CheckOptions) {
    if let Some(workload) = &options.workload {
        history.header.workload.clone_from(workload);
        history.workload_assumed = false;
    }
    if let Some(initial) = &options.initial {
        history.header.initial.clone_from(initial);
        history.initial_assumed = false;
    }
    if options.consistency.is_some() {
        history.header.consistency.clone_from(&options.consistency);
    }
    if options.cas_fail_observes {
        for operation in &mut history.operations {
            if let (true, Outcome::Fail { error, .. }) =
                (operation.f.as_str() == "cas", &mut operation.outcome)
            {
                *error = Some(Name::from(workloads::MISMATCH));
            }
        }
    }
}

pub(super) fn malformed(path: &Path, error: &HistoryError) -> Failure {
    let failure = Failure::usage(format!("{} is not a history: {error}", name(path)));
    match error {
        HistoryError::Workload { .. } => failure.hint(
            "name the workload with `--workload`; `harness list workloads` shows all workloads",
        ),
        _ => failure,
    }
}

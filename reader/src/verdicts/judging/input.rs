//! Reads a history in any supported format.
//!
//! The format is detected from the first bytes, unless the caller names it. The harness's own format is parsed as it
//! streams in, on all processors. The other formats are read into memory first, up to a limit.

use super::CheckOptions;
use super::limited::{LimitedReader, ReadLimits};
use super::open::{Input, STDIN};
use history::{
    ForeignOptions, Format, History, HistoryError, LONGEST_LINE_BYTES, Name, Outcome, Unrecognised,
};
use records::values::exit::Failure;
use std::io::{Error, ErrorKind, Read};
use std::path::Path;

/// The largest foreign history that is read, in bytes after decompression.
const FOREIGN_LIMIT_BYTES: u64 = 4 << 30;
/// How much of a foreign history is read at a time, in bytes.
const CHUNK_BYTES: u64 = 1 << 20;
/// How much of a converted text is searched for its format, in bytes.
const SEARCHED_BYTES: usize = 16 << 20;
/// Within how many bytes the first operation must end.
const FIRST_OPERATION_BYTES: usize = (LONGEST_LINE_BYTES + CHUNK_BYTES) as usize;

/// Returns the name that messages use for `path`.
pub(crate) fn name(path: &Path) -> String {
    match path.to_str() {
        Some(STDIN) => "standard input".to_owned(),
        _ => path.display().to_string(),
    }
}

/// Reads the history at `path`, in the format and with the settings of the limits' options.
///
/// # Errors
/// When the file cannot be read or is not a history, or when a limit is reached. [`ReadLimits::halt`] says which.
pub(super) fn read(path: &Path, limits: &ReadLimits<'_>) -> Result<History, Failure> {
    let options = limits.options;
    let stop = || limits.is_reached();
    let mut input = Input::open(path, limits).map_err(|e| unreadable(path, &e))?;
    if input.beginning.is_empty() {
        return Err(malformed(path, &HistoryError::Empty));
    }

    // UTF-16 is converted as a whole, and `beginning` then holds all of it.
    if history::is_utf16(&input.beginning) {
        let bytes = read_rest(path, &mut input, None)?;
        let text = history::decode(&bytes).map_err(|e| malformed(path, &e))?;
        input.beginning = text.into_owned().into_bytes();
    }

    let format = match options.format {
        Some(format) => format,
        None => detect(path, &mut input)?,
    };
    if format == Format::Jsonl && options.independent {
        let problem = format!("{} has its keys in `key` fields", name(path));
        return Err(Failure::usage(format!("{problem}; `--independent` is for other formats")));
    }

    let read = if format == Format::Jsonl {
        history::read_jsonl_parallel(LimitedReader::new(input.whole(), limits), super::threads())
    } else {
        let bytes = read_rest(path, &mut input, Some(format))?;
        if needs_final_reads(options) {
            foreign_options(format, options).read_with_final_reads(&bytes, &stop)
        } else {
            foreign_options(format, options).read_until(&bytes, &stop)
        }
    };
    let mut history = read.map_err(|error| malformed(path, &error))?;
    override_with(&mut history, options);
    Ok(history)
}

/// Returns whether the chosen model or workload must know which reads of a foreign history are the final reads.
fn needs_final_reads(options: &CheckOptions) -> bool {
    let workload = options.workload.as_deref().and_then(workloads::by_name);
    let has_register_model =
        options.consistency.as_deref().and_then(checker::registers::Model::from_name).is_some();
    has_register_model || workload.is_some_and(|workload| workload.properties().is_eventual)
}

/// Detects the format. Reads on while the beginning may end within the first operation.
fn detect(path: &Path, input: &mut Input<'_>) -> Result<Format, Failure> {
    let mut length = input.beginning.len().min(SEARCHED_BYTES);
    let may_be_cut = may_begin_operation(&input.beginning[..length]);
    loop {
        if let Some(format) = Format::detect(&input.beginning[..length]) {
            return Ok(format);
        }
        let wanted = if may_be_cut { FIRST_OPERATION_BYTES.min(2 * length) } else { length };
        let missing = wanted.saturating_sub(input.beginning.len()) as u64;
        let read = input.rest.by_ref().take(missing).read_to_end(&mut input.beginning);
        read.map_err(|e| unreadable(path, &e))?;
        let available = wanted.min(input.beginning.len());
        // Nothing more was read, so another attempt would see the same bytes.
        if available == length {
            return Err(unknown_format(path, &input.beginning[..length]));
        }
        length = available;
    }
}

/// Returns whether a text opens a value of JSON or EDN, or has an invocation. Any other is refused at once.
fn may_begin_operation(text: &[u8]) -> bool {
    let text = history::decode_lossy(text);
    text.trim_start().starts_with(['{', '[', '(', ';']) || text.contains(":invoke")
}

pub(super) fn unreadable(path: &Path, error: &Error) -> Failure {
    let failure = Failure::usage(format!("cannot read {}: {error}", name(path)));
    if error.kind() == ErrorKind::NotFound {
        failure.hint("`harness list runs` lists the existing runs")
    } else {
        failure
    }
}

/// Opens a file for streaming, and returns its format. Returns `None` if the caller must fall back to [`read`].
pub(super) fn open_plain<'a>(
    path: &Path,
    limits: &'a ReadLimits<'a>,
) -> Option<(Format, Input<'a>)> {
    // Only a regular file can be read again.
    if path == Path::new(STDIN) || !path.is_file() {
        return None;
    }
    let mut input =
        Input::open(path, limits).ok().filter(|input| !history::is_utf16(&input.beginning))?;
    let format = limits.options.format.or_else(|| detect(path, &mut input).ok())?;
    Some((format, input))
}

/// Returns the line number of the event at `index`, or `None` if the file cannot be read again within the limits.
pub(super) fn line_of_event(path: &Path, limits: &ReadLimits<'_>, index: u64) -> Option<u64> {
    let (format, mut input) = open_plain(path, limits)?;
    history::line_of_event(&read_rest(path, &mut input, Some(format)).ok()?, format, index)
}

/// Takes the whole input into memory. Refuses it as soon as it, or one of its lines, is too long.
fn read_rest(
    path: &Path,
    input: &mut Input<'_>,
    format: Option<Format>,
) -> Result<Vec<u8>, Failure> {
    // The other formats may hold a whole history in one line.
    let has_lines = matches!(
        format,
        Some(Format::Txt | Format::Csv | Format::Log | Format::Awdit | Format::IsoVista)
    );

    let mut bytes = std::mem::take(&mut input.beginning);
    let mut line_start = 0;
    loop {
        if input.size.max(bytes.len() as u64) > FOREIGN_LIMIT_BYTES {
            let problem =
                format!("{} is larger than {} GiB", name(path), FOREIGN_LIMIT_BYTES >> 30);
            return Err(Failure::usage(format!("{problem}, the limit for this format")));
        }
        if has_lines {
            line_start = check_line_lengths(path, &bytes, line_start)?;
        }

        let read = input.rest.by_ref().take(CHUNK_BYTES).read_to_end(&mut bytes);
        if read.map_err(|e| unreadable(path, &e))? == 0 {
            return Ok(bytes);
        }
    }
}

/// Fails if a line from the offset `line_start` on is too long. Returns the offset at which to go on with more bytes.
fn check_line_lengths(path: &Path, bytes: &[u8], mut line_start: usize) -> Result<usize, Failure> {
    // Every window of the maximum length must contain a newline.
    while let Some(window) = bytes[line_start..].get(..LONGEST_LINE_BYTES as usize) {
        let Some(last_newline) = window.iter().rposition(|byte| *byte == b'\n') else {
            return Err(long_line(path, &bytes[..line_start]));
        };
        line_start += last_newline + 1;
    }
    Ok(line_start)
}

/// Returns the error for a line that is too long. `before` holds the lines before it.
fn long_line(path: &Path, before: &[u8]) -> Failure {
    let line = 1 + before.iter().filter(|byte| **byte == b'\n').count() as u64;
    let problem = format!("the line is longer than {LONGEST_LINE_BYTES} bytes");
    malformed(path, &HistoryError::Event { line, column: LONGEST_LINE_BYTES, problem })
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
    // With this option, every failed cas counts as having seen another value than it expected.
    if options.cas_fail_observes {
        for operation in &mut history.operations {
            if operation.f.as_str() == "cas"
                && let Outcome::Fail { error, .. } = &mut operation.outcome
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
        // A line that is too long is reported at this column.
        HistoryError::Event { column: LONGEST_LINE_BYTES, .. } => failure.hint(format!(
            "a line may have {} MiB; `harness help run-folder` lists all limits",
            LONGEST_LINE_BYTES >> 20
        )),
        _ => failure,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_operation_may_be_longer_than_the_beginning() {
        for (format, text) in [
            (Format::Edn, "{:process 0, :type :invoke, :f :write, :value 1}"),
            (Format::Elle, r#"[{"process":0,"type":"invoke","f":"write","value":1}]"#),
            (Format::Jsonl, r#"{"history":1,"workload":"kv","initial":1}"#),
            (Format::Txt, "0\t:invoke\t:write\t1\n"),
        ] {
            let (beginning, rest) = text.as_bytes().split_at(9);
            let mut input = Input { beginning: beginning.to_vec(), rest: Box::new(rest), size: 0 };
            assert_eq!(detect(Path::new(STDIN), &mut input).ok(), Some(format));
        }

        let rest = Box::new(std::io::repeat(b'y'));
        let mut endless = Input { beginning: b"y".to_vec(), rest, size: 0 };
        assert!(detect(Path::new(STDIN), &mut endless).is_err());
        assert_eq!(
            endless.beginning, b"y",
            "an input that cannot be a history is not read further"
        );
    }
}

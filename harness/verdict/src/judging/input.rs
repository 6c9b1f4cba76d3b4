//! Reads a history in any supported format.
//!
//! The format is detected from the first bytes, unless the caller names it. Every format is parsed as it streams in, on
//! all processors.

use super::CheckOptions;
use super::limited::{LimitedReader, ReadLimits};
use super::open::{Input, STDIN};
use checker::registers::Model;
use history::{
    ForeignOptions, ForeignReader, Format, History, HistoryError, LONGEST_LINE_BYTES, Name,
    Outcome, Unrecognised,
};
use records::values::exit::Failure;
use std::io::{Error, ErrorKind, Read};
use std::path::{Path, PathBuf};

/// How much of a converted text is searched for its format, in bytes.
const SEARCHED_BYTES: usize = 16 << 20;
/// Within how many bytes the first operation must end.
const FIRST_OPERATION_BYTES: usize = LONGEST_LINE_BYTES as usize + (1 << 20);

/// Returns the name that messages use for `path`.
pub fn name(path: &Path) -> String {
    match path.to_str() {
        Some(STDIN) => "standard input".to_owned(),
        _ => path.display().to_string(),
    }
}

/// Reads the history at `path` and in the files that are joined to it, with the settings of the limits' options.
///
/// # Errors
/// When a file cannot be read or is not a history, or when a limit is reached. [`ReadLimits::halt`] says which.
pub(super) fn read(path: &Path, limits: &ReadLimits<'_>) -> Result<History, Failure> {
    let options = limits.options;
    let (format, input) = open(path, limits)?;
    let mut history = if format == Format::Jsonl {
        if let Some(flag) = foreign_flag(options) {
            let problem = format!("{} is in the native format", name(path));
            return Err(Failure::usage(format!("{problem}; `{flag}` is for other formats")));
        }
        let input = LimitedReader::new(input.whole(), limits);
        history::read_jsonl_parallel(input, super::threads())
            .map_err(|error| malformed(path, &error))?
    } else {
        read_foreign(path, format, input, limits)?
    };
    override_with(&mut history, options);
    Ok(history)
}

/// Returns a flag among the options that only the general reader of other tools' files understands.
pub(super) fn foreign_flag(options: &CheckOptions) -> Option<&'static str> {
    let flags = [
        (options.independent, "--independent"),
        (!options.fields.is_empty(), "--field"),
        (!options.absent.is_empty(), "--absent"),
        (!options.joined.is_empty(), "--join"),
    ];
    flags.into_iter().find_map(|(is_given, flag)| is_given.then_some(flag))
}

/// Opens a file, and finds its format.
fn open<'a>(path: &Path, limits: &'a ReadLimits<'a>) -> Result<(Format, Input<'a>), Failure> {
    let mut input = Input::open(path, limits).map_err(|e| unreadable(path, &e))?;
    if input.beginning.is_empty() {
        return Err(malformed(path, &HistoryError::Empty));
    }

    // UTF-16 is converted as a whole, and `beginning` then holds all of it.
    if history::is_utf16(&input.beginning) {
        input.rest.read_to_end(&mut input.beginning).map_err(|e| unreadable(path, &e))?;
        let text = history::decode(&input.beginning).map_err(|e| malformed(path, &e))?;
        input.beginning = text.into_owned().into_bytes();
    }

    let options = limits.options;
    let format = options.format.map_or_else(|| detect(path, &mut input, options), Ok)?;
    Ok((format, input))
}

fn read_foreign(
    path: &Path,
    format: Format,
    input: Input<'_>,
    limits: &ReadLimits<'_>,
) -> Result<History, Failure> {
    let options = foreign_options(format, limits.options);
    let mut reader = ForeignReader::new(&options);
    // The reader numbers the lines of all files on. This has each file with its first line.
    let mut files = vec![(path, 1)];
    let refuse = |files: &[(&Path, u64)], mut error: HistoryError| {
        let line = error.line_mut().map_or(u64::MAX, |line| *line);
        let (path, first) = files[files.partition_point(|(_, first)| *first <= line).max(1) - 1];
        if let Some(line) = error.line_mut() {
            *line -= first - 1;
        }
        malformed(path, &error)
    };

    let mut added = reader.add(format, &mut input.whole());
    for path in limits.options.joined.iter().map(PathBuf::as_path) {
        if added.is_err() {
            break;
        }
        let (format, input) = open(path, limits)?;
        files.push((path, reader.next_line()));
        added = reader.add(format, &mut input.whole());
    }
    match added.and_then(|()| reader.finish()) {
        Ok((history, _)) => Ok(history),
        Err(HistoryError::Pair { .. }) if !options.independent => read_pairs(path, limits),
        Err(error) => Err(refuse(&files, error)),
    }
}

/// Reads the history again, this time with each value as a `[key value]` pair.
fn read_pairs(path: &Path, limits: &ReadLimits<'_>) -> Result<History, Failure> {
    let why = "a function without an argument is invoked with [key nil], so each value is read as a pair, as with \
               `--independent`";
    let options = CheckOptions { independent: true, ..limits.options.clone() };
    let mut history =
        read(path, &limits.with_options(&options)).map_err(|failure| failure.hint(why))?;
    history.warnings.push(why.to_owned());
    Ok(history)
}

/// Detects the format. Reads on while the beginning may end within the first operation.
fn detect(path: &Path, input: &mut Input<'_>, options: &CheckOptions) -> Result<Format, Failure> {
    let mut length = input.beginning.len().min(SEARCHED_BYTES);
    let may_be_cut = may_begin_operation(&input.beginning[..length]);
    loop {
        if let Some(format) = Format::detect_with(&input.beginning[..length], &options.fields) {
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
    let format = limits.options.format.or_else(|| detect(path, &mut input, limits.options).ok())?;
    Some((format, input))
}

/// Returns the format of a file, if it begins like a history.
pub(super) fn format_of(path: &Path) -> Option<Format> {
    open_plain(path, &ReadLimits::new(&CheckOptions::default())).map(|(format, _)| format)
}

/// Returns whether a file is in the native format.
pub fn is_native(path: &Path) -> bool {
    format_of(path) == Some(Format::Jsonl)
}

/// Returns the line of the operation with this index, or `None` if the file cannot be read again within the limits.
pub(super) fn line_of_operation(path: &Path, limits: &ReadLimits<'_>, index: u64) -> Option<u64> {
    let (format, input) = open_plain(path, limits).filter(|_| limits.options.joined.is_empty())?;
    history::line_of_operation(input.whole(), &foreign_options(format, limits.options), index)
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
    let workload = options.workload.as_deref().and_then(workloads::by_name);
    let promise = options.consistency.as_deref().unwrap_or_default();
    let model = Model::from_name(promise);
    ForeignOptions {
        format,
        workload: options.workload.clone(),
        independent: options.independent,
        initial: options.initial.clone(),
        fields: options.fields.clone(),
        absent: options.absent.clone(),
        is_joined: !options.joined.is_empty(),
        needs_final_reads: model.is_some()
            || workload.is_some_and(|it| it.properties().is_eventual),
        needs_sessions: promise.contains("session")
            || model.is_some_and(|model| !matches!(model, Model::Eventual | Model::ReadAfterWrite)),
        threads: super::threads(),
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
            "a line may have {} MiB; `harness help output` lists all limits",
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
            // Only 9 bytes have been read so far, and they end within the first line.
            let (beginning, rest) = text.as_bytes().split_at(9);
            let mut input = Input { beginning: beginning.to_vec(), rest: Box::new(rest) };
            assert_eq!(
                detect(Path::new(STDIN), &mut input, &CheckOptions::default()).ok(),
                Some(format)
            );
        }

        let rest = Box::new(std::io::repeat(b'y'));
        let mut endless = Input { beginning: b"y".to_vec(), rest };
        assert!(detect(Path::new(STDIN), &mut endless, &CheckOptions::default()).is_err());
        assert_eq!(
            endless.beginning, b"y",
            "an input that cannot be a history is not read further"
        );
    }
}

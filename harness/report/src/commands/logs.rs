//! `harness logs`: prints the logs of a run, merged with its faults, roles and operations.
//!
//! Each log is read as a stream, and only its next line is in memory. Lines without a stamp come last.

use crate::log_text::{self, seconds};
use crate::page::content::Page;
use crate::page::logs::events::{self, EventKind, RunEvent};
use crate::page::logs::window;
use crate::page::{self, PageInputs};
use crate::terminal;
use crate::terminal::progress::{Progress, busy};
use crate::terminal::style::Style;
use history::Nanos;
use records::RunFolder;
use records::logs::{LogFile, LogReader};
use records::values::duration;
use records::values::exit::{Exit, Failure};
use records::values::text::{printable, without_colours};
use regex::bytes::{Regex, RegexBuilder};
use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::{Duration, Instant};
use verdict::judging;

/// How many bytes of a line `--grep` searches.
const SEARCHED_BYTES: u64 = 4 << 20;
/// How many bytes of a line are printed.
const PRINTED_BYTES: usize = 2_000;
/// How much output is collected before it is written.
const BATCH_BYTES: usize = 1 << 15;
/// How long output is collected at most, while more lines follow.
const BATCH_TIME: Duration = Duration::from_millis(50);

const EXAMPLES: &str = "\
Examples:
  harness logs --around violation                 what led to the failure
  harness logs --node n1,n3 --from 2s --to 3.5s   two nodes, for a short time
  harness logs --grep '(?i)vote|elect'            the elections";
/// The byte with which a colour sequence begins.
const ESCAPE: u8 = 0x1b;

/// `harness logs`.
#[derive(Clone, Debug, clap::Args)]
#[command(before_help = EXAMPLES, help_template = super::cli::text::TEMPLATE)]
pub struct Args {
    /// The folder of a run
    #[arg(value_name = "RUN", default_value = super::latest::LATEST)]
    run: PathBuf,
    /// Only lines from this time of the run on, such as `2.5s`
    #[arg(long, value_name = "TIME", value_parser = duration::parse)]
    from: Option<Duration>,
    /// Only lines up to this time of the run
    #[arg(long, value_name = "TIME", value_parser = duration::parse)]
    to: Option<Duration>,
    /// Only the failure's window, its likeliest fault and its proof, with the operations on its key
    #[arg(long, value_name = "WHAT", value_parser = ["violation"], conflicts_with_all = ["from", "to"])]
    around: Option<String>,
    /// Only these nodes, containers, `setup` or `clients`, and what concerns the whole run
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    node: Vec<String>,
    /// Only lines whose text matches this regular expression
    #[arg(long, value_name = "PATTERN")]
    grep: Option<String>,
    /// Leave out the operations, except those of the proof
    #[arg(long)]
    no_operations: bool,
}

/// Which lines are printed.
struct Filter {
    times: RangeInclusive<Nanos>,
    /// Empty for all sources.
    sources: Vec<String>,
    pattern: Option<Regex>,
    /// The key of the operations, or `None` for all keys.
    key: Option<String>,
}

impl Filter {
    /// Builds the filter from the flags. `names` are the nodes and logs of the run. `--around` selects the time and the key
    /// of the violation.
    fn new(args: &Args, inputs: &PageInputs, names: &[String]) -> Result<Self, Failure> {
        if let Some(name) = args.node.iter().find(|name| !names.contains(name)) {
            let failure = Failure::usage(format!("the run has no node or log `{name}`"));
            return Err(failure.hint(format!("it has: {}", names.join(", "))));
        }
        let mut times = requested_times(args)?;
        let mut key = None;
        if args.around.is_some() {
            let scene = inputs.scene().ok_or_else(|| {
                Failure::usage(format!("the verdict of {} names no violation", inputs.run))
                    .hint("choose a time with `--from` and `--to`")
            })?;
            times = window(&scene);
            key = scene.key;
        }
        // Logs need not be UTF-8, so the pattern matches bytes.
        let pattern = args.grep.as_ref().map(|text| RegexBuilder::new(text).unicode(false).build());
        let pattern = pattern.transpose().map_err(|error| {
            Failure::usage("`--grep` is not a regular expression").details(vec![error.to_string()])
        })?;
        Ok(Self { times, sources: args.node.clone(), pattern, key })
    }

    fn has_source(&self, source: &str) -> bool {
        source.is_empty()
            || self.sources.is_empty()
            || self.sources.iter().any(|wanted| wanted == source)
    }

    fn matches(&self, text: &[u8]) -> bool {
        let plain = || without_colours(&String::from_utf8_lossy(text)).into_owned();
        self.pattern.as_ref().is_none_or(|pattern| {
            if text.contains(&ESCAPE) {
                pattern.is_match(plain().as_bytes())
            } else {
                pattern.is_match(text)
            }
        })
    }
}

/// A line of the output.
struct OutputLine {
    time: Option<Nanos>,
    source: String,
    /// `None` for a line of a log.
    kind: Option<EventKind>,
    text: String,
}

/// Lines in the order of their times.
type Stream<'a> = Box<dyn Iterator<Item = Result<OutputLine, Failure>> + 'a>;

/// Prints the lines that `args` selects.
pub fn execute(args: &Args) -> Result<Exit, Failure> {
    super::latest::announce(&args.run, false)?;
    let folder = RunFolder::open(&judging::locate(&args.run)?).map_err(|error| {
        Failure::usage(error.to_string()).hint("`harness list runs` lists the runs")
    })?;

    let quiet = false;
    let progress = Progress::start(quiet, busy("Reading", args.run.display().to_string()));
    let inputs = PageInputs::load(&folder);
    let page = page::build(&inputs);
    let logs: Vec<LogFile> = folder.logs().into_iter().filter(|log| log.path.is_file()).collect();
    let names = source_names(&logs, &page);
    let filter = Filter::new(args, &inputs, &names)?;

    let logs = logs.iter().filter(|log| filter.has_source(&log.name));
    let mut streams = logs.map(|log| log_lines(log, &filter)).collect::<Result<Vec<_>, _>>()?;
    streams.push(event_lines(events::events(&inputs, &page).into_iter(), &filter));
    if !args.no_operations {
        streams.push(event_lines(operations(&inputs, &page, &filter), &filter));
    }
    drop(progress);

    inputs.notes.iter().for_each(|note| warn(note));
    let width = names.iter().map(|name| name.chars().count()).max().unwrap_or_default();
    print(merge(streams), width.max(2))?;
    Ok(Exit::Valid)
}

/// Returns the names that `--node` accepts: those of the logs, and of the nodes without a log.
fn source_names(logs: &[LogFile], page: &Page) -> Vec<String> {
    let mut names: Vec<String> = logs.iter().map(|log| log.name.clone()).collect();
    let nodes = page.nodes.iter().map(|lane| lane.node.to_string());
    names.extend(nodes.filter(|node| logs.iter().all(|log| log.name != *node)));
    names
}

/// Returns the times from `--from` to `--to`. A missing flag sets no limit.
fn requested_times(args: &Args) -> Result<RangeInclusive<Nanos>, Failure> {
    let nanos = |time: Duration| Nanos(u64::try_from(time.as_nanos()).unwrap_or(u64::MAX));
    let times = args.from.map_or(Nanos(0), nanos)..=args.to.map_or(Nanos(u64::MAX), nanos);
    if times.is_empty() {
        return Err(Failure::usage("`--from` is later than `--to`"));
    }
    Ok(times)
}

fn warn(text: &str) {
    let label = Style::stderr().uncertain("warning:");
    terminal::to_stderr(&format!("{label} {}\n", printable(text)));
}

/// Streams the lines of a log that pass the filter, up to the first line after its range of times.
fn log_lines<'a>(log: &'a LogFile, filter: &'a Filter) -> Result<Stream<'a>, Failure> {
    let unreadable =
        move |error| Failure::environment(format!("cannot read {}: {error}", log.path.display()));
    let bytes_per_line =
        if filter.pattern.is_some() { SEARCHED_BYTES } else { PRINTED_BYTES as u64 };
    let mut reader = LogReader::open(log, bytes_per_line).map_err(unreadable)?;
    let next = move || next_match(&mut reader, log, filter).map_err(unreadable).transpose();
    Ok(Box::new(std::iter::from_fn(next)))
}

/// Reads up to the next line that passes the filter. Returns `None` at the end of the log or of the filter's times.
fn next_match(
    reader: &mut LogReader,
    log: &LogFile,
    filter: &Filter,
) -> std::io::Result<Option<OutputLine>> {
    while let Some(line) = reader.next_line()? {
        if line.time.is_some_and(|time| time > *filter.times.end()) {
            break;
        }
        // A line without a time passes every filter of times.
        let is_in_time = line.time.is_none_or(|time| filter.times.contains(&time));
        if is_in_time && filter.matches(&line.bytes) {
            let source = printable(&log.name);
            let text = log_text::shown(line, PRINTED_BYTES);
            return Ok(Some(OutputLine { time: line.time, source, kind: None, text }));
        }
    }
    Ok(None)
}

fn event_lines<'a>(events: impl Iterator<Item = RunEvent> + 'a, filter: &'a Filter) -> Stream<'a> {
    let events = events.filter(|event| {
        filter.times.contains(&event.time)
            && filter.has_source(&event.source)
            && filter.matches(format!("{} {}", event.kind.name(), event.text).as_bytes())
    });
    Box::new(events.map(|RunEvent { time, source, kind, text }| {
        Ok(OutputLine { time: Some(time), source, kind: Some(kind), text })
    }))
}

/// Returns the operations in the time and on the key of the filter, except those of the proof.
fn operations<'a>(
    inputs: &'a PageInputs,
    page: &Page,
    filter: &'a Filter,
) -> impl Iterator<Item = RunEvent> + use<'a> {
    let proof = page.violations.iter().take(1).flat_map(|violation| &violation.operations);
    let proof: BTreeSet<u64> = proof.map(|operation| operation.index).collect();
    inputs.history.iter().flat_map(move |history| {
        let mut chosen: Vec<_> = history.operations.iter().collect();
        chosen.retain(|operation| {
            let is_in_time = filter.times.contains(&events::last_time(operation));
            let is_on_key =
                filter.key.is_none() || operation.key.as_deref() == filter.key.as_deref();
            is_in_time && is_on_key && !proof.contains(&operation.index)
        });
        chosen.sort_by_key(|operation| events::last_time(operation));
        chosen.into_iter().map(|operation| events::of_operation(history, operation))
    })
}

/// Merges streams by time. An error comes at once, and lines without a time come last.
fn merge(streams: Vec<Stream<'_>>) -> impl Iterator<Item = Result<OutputLine, Failure>> {
    let mut streams: Vec<_> = streams.into_iter().map(Iterator::peekable).collect();
    std::iter::from_fn(move || {
        let heads = streams.iter_mut().enumerate().filter_map(|(position, stream)| {
            let time = stream.peek()?.as_ref().map_or(Some(Nanos(0)), |line| line.time);
            Some((time.is_none(), time, position))
        });
        let (.., first) = heads.min()?;
        streams[first].next()
    })
}

/// Prints the lines until they end or the pipe is closed. `width` is that of the column of sources.
fn print(
    lines: impl Iterator<Item = Result<OutputLine, Failure>>,
    width: usize,
) -> Result<(), Failure> {
    let style = Style::stdout();
    let mut batch = String::new();
    let mut flushed_at = Instant::now();
    let mut has_warned = false;
    for line in lines {
        let line = line?;

        let is_first_unstamped = line.time.is_none() && !has_warned;
        let is_batch_due = batch.len() > BATCH_BYTES || flushed_at.elapsed() > BATCH_TIME;
        // Also flush before the warning, so that it appears after the lines that have times.
        if is_batch_due || is_first_unstamped {
            let is_pipe_open = terminal::stream_to_stdout(&std::mem::take(&mut batch))?;
            if !is_pipe_open {
                return Ok(());
            }
            flushed_at = Instant::now();
        }

        if is_first_unstamped {
            has_warned = true;
            warn(
                "the remaining lines have no times, so they are neither merged nor filtered by time: \
                 an older version recorded the run, or the harness ended before they arrived",
            );
        }

        batch.push_str(&render(&line, width, &style));
    }
    terminal::to_stdout(&batch)
}

fn render(line: &OutputLine, width: usize, style: &Style) -> String {
    let time = line.time.map_or_else(|| "-".to_owned(), seconds);
    let source = if line.source.is_empty() { "-" } else { &line.source };
    let text = format!("{:<7} {}", line.kind.map_or("log", EventKind::name), line.text);
    let text = match line.kind {
        None => text,
        Some(EventKind::Failure | EventKind::Proof) => style.bad(&style.plain(&text)),
        Some(EventKind::Fault | EventKind::Heal | EventKind::Exit) => {
            style.uncertain(&style.plain(&text))
        }
        Some(_) => style.dim(&style.plain(&text)),
    };
    format!("{time:>8} {} {text}\n", style.path(&format!("{source:<width$}")))
}

//! Searches the nodes' logs for the cause of an exit, and for the panics and protocol violations
//! that affect the verdict.

use super::supervisor::LEFT_PROCESSES;
use history::NodeId;
use records::fatal_error::{self, Uncaught, is_rust_panic};
use records::logs::{
    crash, cross_device, error_message, is_failed_leak_check, is_sanitizer_report,
};
use records::lost_output::{LostOutput, OutputTotals};
use records::values::text::without_colours;
use records::{PIECE_BYTES, log_lines};
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom};
use std::iter::Peekable;
use std::path::Path;
use systems::ProtocolMarks;

/// How many bytes at the end of a log to search for a fatal error. Stack traces can be long.
const TAIL_BYTES: u64 = 1 << 20;
/// The maximum length of a line in a report, in characters.
const LINE_LIMIT: usize = 500;
/// The same for the lines of a crash. A long error often has its cause at its end.
const CRASH_LINE_LIMIT: usize = 2_000;
/// The maximum number of panics to report per node.
const PANIC_LIMIT: usize = 30;
/// After this many panics, only new ones are reported, so that a frequent panic hides no other.
const REPEATED_PANICS: usize = 10;
/// How Go begins to report a panic, and an error that no program can recover from, such as a race on a map.
const GO_STARTS: [&str; 2] = ["panic: ", "fatal error: "];
/// How many lines of a Go panic show whether it was fatal.
const GO_TRACE_LINES: usize = 12;
/// How many lines after the heading of a sanitizer's report show where the defect is.
const REPORT_LINES: usize = 8;
/// How many lines after the heading of a Rust panic are searched for the program's own frame.
const BACKTRACE_LINES: usize = 100;
/// How many of its last lines are shown of a process that has failed to start.
const START_LINES: usize = 10;
/// How many records with a time show that the server itself has begun to log.
const SERVER_RECORDS: usize = 3;
/// The maximum number of protocol violations to quote per node. All of them are counted.
const VIOLATION_LIMIT: usize = 10;

/// A panic in a node's log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Panic {
    /// The node.
    pub node: NodeId,
    /// The line that reports the panic. For a Rust panic, also the next line, which holds the
    /// message, and its backtrace. For a Go panic and the report of a sanitizer, its first frames.
    pub lines: Vec<String>,
}

/// The output of one process of a node.
#[derive(Clone, Copy, Debug)]
pub(super) struct ProcessOutput<'a> {
    /// The log, which also holds the output of earlier processes.
    pub(super) log: &'a Path,
    /// Where the output of the process begins in the log, in bytes.
    pub(super) start: u64,
    /// The token of the run. Lines that contain it are the harness's own and are left out.
    pub(super) token: &'a str,
}

/// The protocol violations and the lost output of a node, as its log reports them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProtocolReport {
    /// The number of protocol violations. This is a lower bound if some output was not read.
    pub broken: u64,
    /// Descriptions of the first few violations.
    pub lines: Vec<String>,
    /// Output that was lost or not read.
    pub unread: LostOutput,
}

/// Returns up to `count` lines that best explain why a process ended: its fatal error, or else its
/// last lines. Empty if the log cannot be read.
pub(super) fn exit_lines(output: ProcessOutput<'_>, count: usize) -> Vec<String> {
    chosen_lines(output, |lines| fatal_error::excerpt(without_preamble(lines), count), LINE_LIMIT)
}

/// Returns the last lines of a process that has failed to start, whatever they look like. A fatal error that came
/// earlier stands before them.
pub(super) fn start_lines(output: ProcessOutput<'_>) -> Vec<String> {
    chosen_lines(output, error_and_end, LINE_LIMIT)
}

fn error_and_end<'a>(lines: &[&'a str]) -> Vec<&'a str> {
    let (earlier, end) = lines.split_at(lines.len().saturating_sub(START_LINES));
    let is_among =
        |line: &str, lines: &[&str]| lines.iter().any(|other| std::ptr::eq(line, *other));

    let mut chosen = fatal_error::excerpt(without_preamble(lines), super::LOG_LINES);
    chosen.retain(|line| !is_among(line, end));
    let has_gap = !chosen.is_empty() && earlier.last().is_some_and(|line| !is_among(line, &chosen));
    chosen.extend(has_gap.then_some("…"));
    chosen.extend(end);
    chosen
}

/// Returns the lines that are recorded of a crash. Its signature is made from them, so they are the same wherever it is seen.
pub(super) fn crash_lines(output: ProcessOutput<'_>) -> Vec<String> {
    chosen_lines(output, |lines| crash::record(without_preamble(lines)), CRASH_LINE_LIMIT)
}

fn chosen_lines(
    output: ProcessOutput<'_>,
    choose: impl for<'a> Fn(&[&'a str]) -> Vec<&'a str>,
    line_limit: usize,
) -> Vec<String> {
    let ProcessOutput { log, start, token } = output;
    let text = tail(log, start).unwrap_or_default();
    let is_own = |line: &&str| !token.is_empty() && line.contains(token);
    let mut lines: Vec<&str> =
        text.lines().filter(|line| !line.trim().is_empty() && !is_own(line)).collect();
    strip_traceback_prefix(&mut lines);
    let mut excerpt = choose(&lines);
    // This line explains the exit status, so it must be kept beside any error.
    if let Some(line) =
        lines.iter().rev().take(REPORT_LINES).find(|line| is_failed_leak_check(line))
        && !excerpt.contains(line)
    {
        excerpt.push(line);
    }
    excerpt.into_iter().map(|line| cut(line, line_limit)).collect()
}

/// Leaves out the errors that were printed before the server's first record with a time, as by a repair tool. The server
/// has started in spite of them.
fn without_preamble<'a, 'b>(lines: &'a [&'b str]) -> &'a [&'b str] {
    let (preamble, records) =
        lines.split_at(lines.iter().position(|line| has_time(line)).unwrap_or(0));
    let has_started = records.iter().filter(|line| has_time(line)).count() >= SERVER_RECORDS;
    let has_error = preamble.iter().any(|line| error_message(line).is_some());
    let is_harmless = fatal_error::uncaught(preamble).is_none() && !has_lasting_error(preamble);
    if has_started && has_error && is_harmless { records } else { lines }
}

/// Returns whether a line has a time like `12:00:01`.
fn has_time(line: &str) -> bool {
    let fits =
        |(byte, wanted): (&u8, &u8)| byte == wanted || (*wanted == b'0' && byte.is_ascii_digit());
    line.as_bytes().windows(8).any(|window| window.iter().zip(b"00:00:00").all(fits))
}

/// Returns whether the lines have an error that may end a server long after it was logged.
pub(super) fn has_lasting_error(lines: &[impl AsRef<str>]) -> bool {
    let lines = Vec::from_iter(lines.iter().map(|line| line.as_ref().to_owned()));
    fatal_error::uncaught(&lines) == Some(Uncaught::Panic)
        || lines.iter().any(|line| is_sanitizer_report(line))
        || cross_device::advice(&lines).is_some()
}

/// Like [`start_lines`], for a whole log.
pub(super) fn last_lines(log: &Path) -> Vec<String> {
    start_lines(ProcessOutput { log, start: 0, token: "" })
}

/// Returns whether the supervisor has marked the log after `start` with [`LEFT_PROCESSES`].
pub(super) fn has_left_processes(log: &Path, start: u64) -> bool {
    tail(log, start).is_ok_and(|text| text.contains(LEFT_PROCESSES))
}

/// Reads the tail of a file, starting no earlier than `start`.
pub(super) fn tail(path: &Path, start: u64) -> io::Result<String> {
    let mut file = File::open(path)?;
    let length = file.metadata()?.len();
    file.seek(SeekFrom::Start(length.saturating_sub(TAIL_BYTES).max(start)))?;
    let mut bytes = Vec::new();
    file.take(TAIL_BYTES).read_to_end(&mut bytes)?;
    Ok(plain(&bytes))
}

/// Returns output as a reader sees it.
pub(super) fn plain(bytes: &[u8]) -> String {
    without_colours(&String::from_utf8_lossy(bytes)).into_owned()
}

/// Searches the part of a log after `searched` for a panic, and moves `searched` to the end of the
/// last complete line.
pub(super) fn has_new_panic(path: &Path, searched: &mut u64, marks: &[String]) -> io::Result<bool> {
    let mut file = File::open(path)?;
    file.seek(SeekFrom::Start(*searched))?;
    let mut lines = BufReader::new(file);
    let mut line = Vec::new();
    loop {
        line.clear();
        let length = (&mut lines).take(PIECE_BYTES).read_until(b'\n', &mut line)? as u64;
        // An unfinished line is left for the next search. A piece of a very long line counts as complete.
        if line.last() != Some(&b'\n') && length < PIECE_BYTES {
            return Ok(false);
        }
        *searched += length;
        if is_panic(&plain(&line), marks) {
            return Ok(true);
        }
    }
}

/// Returns whether a line reports a panic or the finding of a sanitizer, or contains one of the system's own crash markers.
pub(super) fn is_panic(line: &str, marks: &[String]) -> bool {
    is_rust_panic(line)
        || is_sanitizer_report(line)
        || marks.iter().any(|mark| line.contains(mark.as_str()))
}

/// Returns the first panics in the first `length` bytes of a node's log, and lines that contain one of the system's own crash
/// markers. Empty if the log cannot be read. Unless the node `may_abort`, aborts count too: a wrapper may have started the
/// server again, so that no exit was seen. The reports of sanitizers count in the whole log, because leaks show only at the stop.
pub(super) fn panics(
    node: NodeId,
    path: &Path,
    length: u64,
    marks: &[String],
    may_abort: bool,
) -> Vec<Panic> {
    let Ok(file) = File::open(path) else { return Vec::new() };
    let mut lines =
        log_lines(BufReader::new((&file).take(length))).map_while(Result::ok).peekable();
    let mut found = Vec::new();

    // The crash of a Go program spans many lines, which are collected and judged together.
    let mut go_trace = GoTrace::default();
    while let Some(line) = lines.next() {
        if found.len() >= PANIC_LIMIT {
            break;
        }

        let text = plain(&line);
        let starts_go_trace =
            GO_STARTS.iter().any(|start| text.starts_with(start)) && !is_panic(&text, marks);
        if starts_go_trace || go_trace.lines.len() == GO_TRACE_LINES {
            found.extend(go_trace.finish(node));
        }
        let is_in_go_trace = !go_trace.lines.is_empty() || (starts_go_trace && !may_abort);
        if is_in_go_trace {
            go_trace.lines.push(shorten(&text));
        }
        if starts_go_trace {
            continue;
        }

        let panic = if is_sanitizer_report(&text) {
            sanitizer_report(node, &text, &mut lines)
        } else if is_rust_panic(&text) {
            rust_panic(node, &text, marks, &mut lines)
        } else if is_panic(&text, marks) || (!may_abort && fatal_error::is_abort(&text)) {
            Panic { node, lines: vec![shorten(&text)] }
        } else {
            continue;
        };
        let is_repeat = || found.iter().any(|seen| words(seen).eq(words(&panic)));
        // The first few panics are all kept. After those, repeats are left out.
        if found.len() < REPEATED_PANICS || !is_repeat() {
            found.push(panic);
        }
    }

    found.extend(go_trace.finish(node));
    if found.is_empty() {
        // The file's offset is now past the first `length` bytes.
        found.extend(next_sanitizer_report(node, &file));
    }
    found
}

/// Returns the words of a panic that have no digit.
fn words(panic: &Panic) -> impl Iterator<Item = &str> {
    let words = panic.lines.iter().flat_map(|line| line.split([' ', ':']));
    words.filter(|word| !word.contains(|c: char| c.is_ascii_digit()))
}

/// The trace of a Go panic while it is read. Only the whole trace shows whether it has ended the program.
#[derive(Default)]
struct GoTrace {
    /// Empty between traces.
    lines: Vec<String>,
}

impl GoTrace {
    /// Ends the current trace. Returns it as a panic if it has ended the program.
    fn finish(&mut self, node: NodeId) -> Option<Panic> {
        let mut lines = std::mem::take(&mut self.lines);
        lines.retain(|line| !line.is_empty());
        fatal_error::ends_go_program(&lines).then_some(Panic { node, lines })
    }
}

/// Returns the first report of a sanitizer after the current offset of `log`.
fn next_sanitizer_report(node: NodeId, log: &File) -> Option<Panic> {
    let mut lines = log_lines(BufReader::new(log)).map_while(Result::ok);
    let heading = lines.find(|line| is_sanitizer_report(&plain(line)))?;
    Some(sanitizer_report(node, &plain(&heading), lines))
}

/// Reads the message of a Rust panic from the next lines, and the start of its backtrace.
fn rust_panic(
    node: NodeId,
    heading: &str,
    marks: &[String],
    rest: &mut Peekable<impl Iterator<Item = Vec<u8>>>,
) -> Panic {
    let mut lines = vec![cut(heading, CRASH_LINE_LIMIT)];
    // A hook may log the whole panic in one line.
    if heading.trim_end().ends_with(':') {
        lines.extend(rest.next().map(|line| cut(&plain(&line), CRASH_LINE_LIMIT)));
    }

    let further = std::iter::from_fn(|| rest.next_if(|line| crash::continues_panic(&plain(line))));
    let further = further.take(BACKTRACE_LINES).map(|line| shorten(&plain(&line)));
    lines.extend(further.filter(|line| !line.is_empty()));

    if let Some(title) = rest.next_if(|line| line.starts_with(b"stack backtrace:")) {
        lines.push(plain(&title));
        // Other threads may log between the frames.
        let is_in_trace =
            |line: &Vec<u8>| !line.starts_with(b"note: ") && !is_panic(&plain(line), marks);
        let frames = std::iter::from_fn(|| rest.next_if(is_in_trace));
        let frames = frames.take(BACKTRACE_LINES).filter(|line| line.starts_with(b" "));
        lines.extend(frames.map(|line| shorten(&plain(&line))));
    }

    let all = Vec::from_iter(lines.iter().map(String::as_str));
    Panic { node, lines: crash::record(&all).into_iter().map(str::to_owned).collect() }
}

fn sanitizer_report(node: NodeId, heading: &str, rest: impl Iterator<Item = Vec<u8>>) -> Panic {
    let mut lines = vec![shorten(heading)];
    lines.extend(rest.take(REPORT_LINES).map(|line| shorten(&plain(&line))));
    Panic { node, lines }
}

/// Builds a report from the protocol checker's markers in a node's log. A marker may appear
/// anywhere in a line, because the node may have left its own line unfinished. Two start markers
/// with no end marker in between mean that some output of the earlier process was not checked. The
/// totals in an end marker include violations beyond the logging limit.
pub(super) fn protocol_report(path: &Path, marks: &ProtocolMarks) -> ProtocolReport {
    // The end of the output counts as unchecked until an end marker is found.
    let unread = LostOutput { end: true, ..LostOutput::default() };
    let mut report = ProtocolReport { unread, ..ProtocolReport::default() };

    let mut awaits_end_marker = false;
    let mut logged_since_start = 0;
    let Ok(file) = File::open(path) else { return report };
    for line in log_lines(BufReader::new(file)) {
        let Ok(line) = line else {
            report.unread.end = true;
            return report;
        };

        let text = String::from_utf8_lossy(&line);
        if let Some((_, violation)) = text.split_once(&marks.broken) {
            report.broken += 1;
            logged_since_start += 1;
            if report.lines.len() < VIOLATION_LIMIT
                && !report.lines.iter().any(|reported| reported == violation)
            {
                report.lines.push(shorten(violation));
            }
        } else if text.contains(&marks.begun) {
            report.unread.killed_lives += u64::from(awaits_end_marker);
            report.unread.end = true;
            awaits_end_marker = true;
            logged_since_start = 0;
        } else if let Some((_, counts)) = text.split_once(&marks.ended) {
            // An incomplete end marker does not count.
            let Ok(counts) = serde_json::from_str::<OutputTotals>(counts) else { continue };
            report.broken += counts.broken.saturating_sub(logged_since_start);
            report.unread.too_long += counts.too_long;
            report.unread.dropped += counts.dropped;
            report.unread.end = false;
            awaits_end_marker = false;
        }
    }

    report
}

/// Removes what a pipe has put before each line of the last traceback, such as a name or a time, and of those that it
/// is chained to.
fn strip_traceback_prefix(mut lines: &mut [&str]) {
    const HEADING: &str = "Traceback (most recent call last):";
    const LINKS: [&str; 3] = ["he above exception", "Exception ignored ", "future: <"];
    while let Some(first) = lines.iter().rposition(|line| line.ends_with(HEADING)) {
        let width = lines[first].len() - HEADING.len();
        let shape = |line: &str| Some(line.get(..width)?.replace(char::is_numeric, "0"));
        let prefix = shape(lines[first]);
        for line in lines[first..].iter_mut().take_while(|line| shape(line) == prefix) {
            *line = &line[width..];
        }
        lines = &mut lines[..first];
        // An empty line may follow the link.
        if !lines.iter().rev().take(2).any(|line| LINKS.iter().any(|link| line.contains(link))) {
            break;
        }
    }
}

fn shorten(line: &str) -> String {
    cut(line, LINE_LIMIT)
}

fn cut(line: &str, limit: usize) -> String {
    line.trim_end().chars().take(limit).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use records::logs::crash::CRASH_LINES;
    use std::io::Write;

    fn file(content: &str) -> tempfile::NamedTempFile {
        let mut file = tempfile::NamedTempFile::new().expect("a temporary file");
        file.write_all(content.as_bytes()).expect("room for it");
        file
    }

    #[test]
    fn without_a_fatal_error_the_last_lines_are_told() {
        let lines = |text: &str, count| {
            let log = file(text);
            exit_lines(ProcessOutput { log: log.path(), start: 0, token: "" }, count)
        };

        assert_eq!(lines("one\ntwo\n\nthree\nfour", 2), ["three", "four"]);
        assert_eq!(lines("one\ntwo\n\nthree\nfour", 9).len(), 4, "the empty line is left out");
        assert_eq!(lines(&"x".repeat(100_000), 5)[0].len(), LINE_LIMIT);

        let prefixed = "[8] Traceback (most recent call last):\n[8]   x\n[9] KeyError: 7";
        assert!(fatal_error::uncaught(&lines(prefixed, 5)).is_some());
        let link = "\n[9] \n[9] The above exception was the direct cause\n[9] \n";
        let chained = [prefixed, &prefixed.replace("KeyError", "Wrapper")].join(link);
        assert_eq!(lines(&chained, 5).last().unwrap(), "KeyError: 7");

        let missing = ProcessOutput { log: Path::new("/nonexistent"), start: 0, token: "" };
        assert!(exit_lines(missing, 2).is_empty());
    }

    #[test]
    fn a_failed_start_shows_its_last_lines_and_its_error() {
        let lines = |text: &str| last_lines(file(text).path());
        let wrapped = ["env: 'ruby': No such file", "error: the program ended (exit code 127)"];
        assert_eq!(lines(&wrapped.join("\n")), wrapped, "only the second looks like an error");

        let shown = lines(&format!("ERROR no port\n{}bye\n", "closing\n".repeat(30)));
        assert_eq!([&shown[0], &shown[shown.len() - 1]], ["ERROR no port", "bye"]);
        assert_eq!(shown[shown.len() - 1 - START_LINES], "…");
    }

    #[test]
    fn words_about_the_protocol_are_counted_and_the_first_of_them_told() {
        let [broken, begun, ended] = ["[7] broken: ", "[7] begun", "[7] ended"].map(str::to_owned);
        let marks = ProtocolMarks { broken, begun, ended };
        let mut text = "[7] begun\nhalf a line[7] broken: it is empty\n".to_owned();
        (0..15).for_each(|number| text.push_str(&format!("[7] broken: {number}\n")));
        let found = protocol_report(file(&text).path(), &marks);
        assert_eq!((found.broken, found.lines.len()), (16, VIOLATION_LIMIT));
        assert_eq!(found.lines[0], "it is empty");
        // These lines lack the token, so the node itself wrote them. They do not count.
        let own = format!("[7] begun\nbroken: x\n[8] broken: y\n[7] ended{}\n", counts(0, 0, 0));
        assert_eq!(protocol_report(file(&own).path(), &marks), ProtocolReport::default());
        // The totals in each end marker include violations that were not logged.
        let first = format!("[7] begun\n[7] broken: x\n[7] ended{}\n", counts(7, 2, 3));
        let second = format!("[7] begun\n[7] broken: y\n[7] ended{}\n", counts(1, 0, 4));
        let found = protocol_report(file(&format!("{first}{second}")).path(), &marks);
        let unread = LostOutput { too_long: 2, dropped: 7, ..LostOutput::default() };
        assert_eq!((found.broken, found.unread), (8, unread));
    }

    fn counts(broken: u64, too_long: u64, dropped: u64) -> String {
        serde_json::to_string(&OutputTotals { broken, too_long, dropped }).expect("numbers")
    }

    #[test]
    fn who_did_not_read_to_the_end_of_the_last_process_may_have_missed_something() {
        let marks = ["broken", "begun", "ended"].map(|word| format!("[7] {word}"));
        let [broken, begun, ended] = marks;
        let marks = ProtocolMarks { broken, begun, ended };
        for (text, end, killed_lives) in [
            ("", true, 0),
            ("[7] begun\n", true, 0),
            ("[7] begun\n[7] ended#\n", false, 0),
            // The checker was killed and restarted.
            ("[7] begun\n[7] begun\n[7] begun\n[7] ended#\n", false, 2),
            ("[7] begun\n[7] ended#\n[7] begun\n", true, 0),
            ("[7] begun\n[7] begun\n", true, 1),
            // The end marker lacks the token.
            ("[7] begun\nended#\n", true, 0),
            // The end marker is incomplete.
            ("[7] begun\n[7] ended{\"broken\":", true, 0),
        ] {
            let unread = LostOutput { end, killed_lives, ..LostOutput::default() };
            let text = text.replace('#', &counts(0, 0, 0));
            assert_eq!(protocol_report(file(&text).path(), &marks).unread, unread, "{text}");
        }

        assert!(protocol_report(Path::new("/nonexistent"), &marks).unread.end);
    }

    #[test]
    fn the_end_of_a_process_is_told_by_its_own_fatal_error() {
        let earlier = "panic: of an earlier process\n";
        let frames: String = (0..4000).map(|number| format!("  {number}: frame\n")).collect();
        let panic =
            format!("thread 'main' panicked at src/a.rs:1:2:\nboom\nstack backtrace:\n{frames}");
        let log = file(&format!("{earlier}ready\n{panic}[7] all was read\n"));
        let start = earlier.len() as u64;
        let output = ProcessOutput { log: log.path(), start, token: "[7]" };
        assert_eq!(exit_lines(output, 2), ["thread 'main' panicked at src/a.rs:1:2:", "boom"]);
        let quiet = file(&format!("{earlier}ready\nno such file\n[7] all was read\n"));
        let of = |start| ProcessOutput { log: quiet.path(), start, token: "[7]" };
        assert_eq!(exit_lines(of(start), 5), ["ready", "no such file"]);
        assert_eq!(exit_lines(of(0), 5)[0], earlier.trim_end());
    }

    #[test]
    fn a_panic_is_new_only_once() {
        let mut log = file("fine\nthread 'a' panicked at src/a.rs:1:2:\nboom\nthread 'b' pan");
        let mut searched = 0;
        let marks = ["CRASH".to_owned()];
        let mut is_new = |log: &tempfile::NamedTempFile| {
            has_new_panic(log.path(), &mut searched, &marks).unwrap()
        };

        assert!(is_new(&log));
        assert!(!is_new(&log) && !is_new(&log), "half a line");

        log.write_all(b"icked at src/b.rs:1:2:\nboom\n").unwrap();
        assert!(is_new(&log) && !is_new(&log));

        log.write_all(b"1.5 s CRASH of a part\n").unwrap();
        assert!(is_new(&log) && !is_new(&log));
    }

    #[test]
    fn a_panic_is_found_with_its_message() {
        let log = file("fine\nthread 'main' (7) panicked at src/a.rs:1:2:\nboom\nnote: run with\n");
        let found = panics(NodeId(2), log.path(), u64::MAX, &[], true);
        assert_eq!(found.len(), 1);
        assert_eq!(found[0].lines[1], "boom");
        assert!(
            panics(NodeId(2), log.path(), 5, &[], true).is_empty(),
            "it was told to stop before"
        );

        let own = panics(
            NodeId(2),
            log.path(),
            u64::MAX,
            &["fine".to_owned(), "absent".to_owned()],
            true,
        );
        assert_eq!(own[0].lines, ["fine"], "the next line is another matter");

        let log = file(
            "panic: recovered\ngoroutine 7 [running]:\nruntime/debug.Stack()\n\
            \x1b[31mpanic\x1b[0m: y\n\ngoroutine 1 [running]:\nmain.main()\nstarted again\n\
            panic: handled\ngoroutine 8 [running]:\nmain.guard()\n\ta.go:1\npanic({0x1})\npanic: no trace\n",
        );
        let count = |may_abort| panics(NodeId(2), log.path(), u64::MAX, &[], may_abort).len();
        assert_eq!(
            [false, true].map(count),
            [1, 0],
            "one trace is a real crash, and it counts only if the node must not abort"
        );
    }

    #[test]
    fn a_fatal_error_of_go_counts_although_a_wrapper_has_started_the_server_again() {
        let log = file(
            "fatal error: concurrent map writes\n\ngoroutine 9 [running]:\nmain.put()\nstarted again\n\
            fatal error: the program's own words\nstarted again\n",
        );
        let found = panics(NodeId(1), log.path(), u64::MAX, &[], false);
        let expected =
            ["fatal error: concurrent map writes", "goroutine 9 [running]:", "main.put()"];
        assert_eq!(Vec::from_iter(found.iter().map(|panic| &panic.lines[..3])), [expected]);
    }

    #[test]
    fn the_report_of_a_sanitizer_counts_also_after_the_stop() {
        let heading = "==7==ERROR: LeakSanitizer: detected memory leaks";
        let log = file(&format!("fine\nbye\n{heading}\n    #1 put db.c:3\n"));
        for length in [5, u64::MAX] {
            let lines = vec![heading.to_owned(), "    #1 put db.c:3".to_owned()];
            let node = NodeId(1);
            assert_eq!(panics(node, log.path(), length, &[], true), [Panic { node, lines }]);
        }
        assert!(has_new_panic(log.path(), &mut 0, &[]).unwrap());
    }

    #[test]
    fn a_panic_keeps_its_backtrace_among_other_panics_and_lines() {
        let frequent = "thread 'a' panicked at a.rs:1:2:\nagain\n".repeat(PANIC_LIMIT);
        let noise = "WARN of another thread\n".repeat(CRASH_LINES);
        let panic = format!(
            "thread 'a' panicked at b.rs:1:2:\nboom\nstack backtrace:\n{noise}   0: db::cut\nfine\n"
        );
        let found = panics(NodeId(1), file(&(frequent + &panic)).path(), u64::MAX, &[], true);
        assert_eq!(found[REPEATED_PANICS].lines.last().unwrap(), "   0: db::cut");
        let log = file(&panic);
        let output = ProcessOutput { log: log.path(), start: 0, token: "" };
        assert_eq!(exit_lines(output, 5)[3], "   0: db::cut");
    }

    #[test]
    fn the_error_of_a_tool_that_ran_before_the_server_is_left_out() {
        let first = |text: String| {
            let log = file(&text);
            exit_lines(ProcessOutput { log: log.path(), start: 0, token: "" }, 5).remove(0)
        };
        let records = "12:00:01 loading\n".repeat(SERVER_RECORDS);
        assert_eq!(first(format!("ERROR torn tail\n{records}")), "12:00:01 loading");
        assert_eq!(first(format!("{records}ERROR no port\n{records}")), "ERROR no port");
    }
}

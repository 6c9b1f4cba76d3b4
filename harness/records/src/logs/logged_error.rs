//! Finds the error with which a server ended, among the records of its log.
//!
//! A server seldom ends with an uncaught error. It logs the cause, then the consequences, and then how it shuts down.
//! The reason is therefore the first of the last few errors. This module reads the levels of the usual text formats,
//! of `level=error`, and of JSON.

use serde_json::Value;

/// An error counts only if at most this many records follow it.
const RECORDS_AFTER: usize = 60;
/// Two errors belong together if at most this many other records lie between them.
const MAX_GAP: usize = 5;
/// How many errors belong together at most. A server that has been logging errors for long ends for a recent one.
const MAX_ERRORS: usize = 8;
/// The level stands within this many characters of the start of a line.
const LEVEL_WITHIN: usize = 120;
/// Errors that only say that the program ends, in lower case.
const CONSEQUENCES: [&str; 6] = [
    "] aborting",
    "aborting after",
    "exiting jvm",
    "fatal assertion",
    "writing fatal message",
    "got signal",
];

/// A program has survived an error if at least this many records of a lower level follow, unless it was shutting down.
const SURVIVAL_RECORDS: usize = 10;
/// Parts of the words with which a program says that it shuts down, in lower case.
const SHUTDOWN_WORDS: [&str; 7] = ["shut", "exit", "stop", "clos", "abort", "terminat", "bye"];
/// In how many lines at the end of a log these words are searched.
const SHUTDOWN_LINES: usize = 3;

/// The fields that hold a level. Quoted keys belong to JSON lines, and the others to all other lines.
const LEVEL_KEYS: [&str; 9] = [
    "\"s\":",
    "\"level\":",
    "\"@level\":",
    "\"levelname\":",
    "\"lvl\":",
    "\"severity\":",
    "\"log.level\":",
    "level=",
    "lvl=",
];
/// Words that tell an error from a notice, in lower case.
const FAILURE_WORDS: [&str; 7] =
    ["error", "fail", "cannot", "can't", "could not", "unable", "corrupt"];

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Level {
    Lower,
    Error,
    Fatal,
}

/// Like [`find`], but passes over the errors that the program has survived.
pub(super) fn find_fatal(lines: &[&str]) -> Option<(String, usize, usize)> {
    let mut from = 0;
    loop {
        let (message, first, last) = find(&lines[from..])?;
        let (first, last) = (from + first, from + last);
        if is_fatal(lines[first]) || !has_survived(&lines[last + 1..]) {
            return Some((message, first, last));
        }
        from = last + 1;
    }
}

/// Returns whether the lines after an error show that the program went on with its work.
pub(super) fn has_survived(following: &[&str]) -> bool {
    let last_lines =
        following[following.len().saturating_sub(SHUTDOWN_LINES)..].concat().to_lowercase();
    let mut records = following.iter().filter(|line| level(line) == Some(Level::Lower));
    records.nth(SURVIVAL_RECORDS - 1).is_some()
        && !SHUTDOWN_WORDS.iter().any(|word| last_lines.contains(word))
}

/// Returns whether a record says that the program ends.
pub(super) fn is_fatal(line: &str) -> bool {
    level(line) == Some(Level::Fatal) || redis_cause(&[line]).is_some()
}

/// Returns whether a line has a level below that of an error.
pub(super) fn is_notice(line: &str) -> bool {
    level(line) == Some(Level::Lower)
}

/// Cuts the lines off before the first record after line `index`.
pub(super) fn until_next_record<'a, 'b>(lines: &'a [&'b str], index: usize) -> &'a [&'b str] {
    let is_record = |at: &usize| !is_in_trace(lines, *at) && level(lines[*at]).is_some();
    &lines[..(index + 1..lines.len()).find(is_record).unwrap_or(lines.len())]
}

/// Returns the message of the error that explains the end of a log, with the indexes of its first and last line.
pub(crate) fn find(lines: &[&str]) -> Option<(String, usize, usize)> {
    if let Some(index) = redis_cause(lines) {
        return Some((lines[index].to_owned(), index, index));
    }
    let errors = last_errors(lines);
    let is_cause = |(index, _): &&(usize, Level)| {
        let line = lines[*index].to_lowercase();
        !CONSEQUENCES.iter().any(|words| line.contains(words))
    };
    // `errors` has the newest first. Prefer the oldest fatal cause, then the oldest cause, then the oldest error.
    let fatal = errors.iter().rev().filter(is_cause).find(|(_, level)| *level == Level::Fatal);
    let chosen = fatal.or_else(|| errors.iter().rev().find(is_cause)).or(errors.last());
    let Some(&(first, _)) = chosen else { return final_trace(lines) };
    let record = message(lines[first]);
    Some(match root_cause(lines, first + 1) {
        Some((cause, last)) => (format!("{record}: {cause}"), first, last),
        None => (record, first, first),
    })
}

/// Returns the index and the level of the errors that stand close together at the end of a log, newest first.
fn last_errors(lines: &[&str]) -> Vec<(usize, Level)> {
    let records = (0..lines.len()).rev().filter(|index| !is_in_trace(lines, *index));
    let mut errors = Vec::new();
    let mut records_without_error = 0;
    for index in records {
        match level(lines[index]) {
            Some(level) if level >= Level::Error => {
                errors.push((index, level));
                records_without_error = 0;
            }
            _ => records_without_error += 1,
        }
        let allowed_gap = if errors.is_empty() { RECORDS_AFTER } else { MAX_GAP };
        if errors.len() == MAX_ERRORS || records_without_error > allowed_gap {
            break;
        }
    }
    errors
}

/// Finds the cause in a bug report of Redis, which has no levels and goes on for hundreds of lines. The signal may be only
/// the consequence of an assertion.
fn redis_cause(lines: &[&str]) -> Option<usize> {
    let is_assertion = |line: &&str| {
        line.contains("# ==> ") && line.ends_with("is not true")
            || line.contains("# Guru Meditation: ")
    };
    let signal = || lines.iter().rposition(|line| line.contains(" crashed by signal: "));
    lines.iter().rposition(is_assertion).or_else(signal)
}

/// Returns the message of a line whose level is that of an error, or higher.
pub fn error_message(line: &str) -> Option<String> {
    let is_error = level(line).map_or_else(|| is_redis_error(line), |level| level >= Level::Error);
    is_error.then(|| message(line))
}

/// Returns whether a line is like `7:M 02 Jan 2026 12:00:01.000 # Cannot save`. Redis marks notices with `#` too.
fn is_redis_error(line: &str) -> bool {
    let Some((start, text)) = line.split_once(" # ") else { return false };
    let text = text.to_lowercase();
    [":M ", ":S ", ":C ", ":X "].iter().any(|role| start.contains(role))
        && FAILURE_WORDS.iter().any(|word| text.contains(word))
}

/// Returns the innermost exception of the Java stack trace that begins in line `first`, and the index of its line.
pub(crate) fn root_cause<'a>(lines: &[&'a str], first: usize) -> Option<(&'a str, usize)> {
    let trace = (first..lines.len()).take_while(|index| is_in_trace(lines, *index));
    let last = trace.filter(|index| is_exception(lines, *index)).last()?;
    Some((lines[last].trim_start_matches("Caused by: "), last))
}

/// Finds a Java stack trace that ends the log, whatever precedes it.
fn final_trace(lines: &[&str]) -> Option<(String, usize, usize)> {
    let first = (0..lines.len()).rev().take_while(|index| is_in_trace(lines, *index)).last()?;
    root_cause(lines, first).map(|(cause, last)| (cause.to_owned(), first, last))
}

fn is_in_trace(lines: &[&str], index: usize) -> bool {
    lines[index].starts_with('\t') || is_exception(lines, index)
}

/// Returns whether a line is like `java.io.IOException: no log`, with or without `Caused by: `.
fn is_exception(lines: &[&str], index: usize) -> bool {
    let class = lines[index].split(':').next().unwrap_or_default();
    let is_class =
        class.contains('.') && class.chars().all(|c| c.is_alphanumeric() || "._$".contains(c));
    class == "Caused by"
        || is_class && ["Exception", "Error"].iter().any(|end| class.ends_with(end))
        || is_class && lines.get(index + 1).is_some_and(|next| next.starts_with("\tat "))
}

/// Returns the level of a line, from a field that holds it or else from a word near its start.
fn level(line: &str) -> Option<Level> {
    if let Some(level) = level_by_letter(line) {
        return Some(level);
    }

    for key in LEVEL_KEYS {
        // A quoted key belongs to JSON, and any other key to plain text.
        let is_json = line.starts_with('{');
        let is_key_of_json = key.starts_with('"');
        let fits_format = is_json == is_key_of_json;
        if fits_format && let Some((_, rest)) = line.split_once(key) {
            let value = rest.split(|c: char| !c.is_alphanumeric()).find(|word| !word.is_empty())?;
            return Some(match value {
                // These are the numbers of pino and Bunyan.
                "50" if line.starts_with('{') => Level::Error,
                "60" if line.starts_with('{') => Level::Fatal,
                // In a field that holds a level, an unknown name is a lower one.
                name => level_named(name).unwrap_or(Level::Lower),
            });
        }
    }

    let start: String = line.chars().take(LEVEL_WITHIN).collect();
    // In a message, "error" is just a word. It is a level in capitals, in a row of brackets, or after only a time.
    let mut words = words(&start).filter(|word| word.len() > 1).enumerate();
    words.find_map(|(place, word)| {
        let level = level_named(word)?;
        let is_level = place == 0
            || word.chars().all(|c| c.is_ascii_uppercase())
            || start.replace("] [", "][").contains(&format!("][{word}]"));
        is_level.then_some(level)
    })
}

/// Reads a level of one letter: `E0102 12:00:01` of glog and klog, or `2026-01-02 12:00:01 E |` of etcd 3.4.
fn level_by_letter(line: &str) -> Option<Level> {
    let start = Vec::from_iter(line.split_whitespace().take(4));
    let letter = match start[..] {
        [_, _, letter, "|"] => letter,
        [first, time, ..] if time.matches(':').count() == 2 => {
            let (letter, date) = first.split_at_checked(1)?;
            (date.len() >= 4 && date.parse::<u32>().is_ok()).then_some(letter)?
        }
        _ => return None,
    };
    match letter {
        "F" | "C" => Some(Level::Fatal),
        "E" => Some(Level::Error),
        "W" | "N" | "I" | "D" => Some(Level::Lower),
        _ => None,
    }
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_alphabetic() && c != '_').filter(|word| !word.is_empty())
}

fn level_named(word: &str) -> Option<Level> {
    match word.to_ascii_lowercase().as_str() {
        "f" | "fatal" | "fata" | "ftl" | "panic" | "critical" | "crit" | "emerg" => {
            Some(Level::Fatal)
        }
        "e" | "error" | "err" | "erro" | "eror" | "severe" => Some(Level::Error),
        "info" | "inf" | "note" | "notice" | "warn" | "warning" | "wrn" | "debug" | "dbg"
        | "trace" => Some(Level::Lower),
        _ => None,
    }
}

/// Returns a record as it is, or the message and the details of a JSON record.
fn message(line: &str) -> String {
    let Ok(Value::Object(record)) = serde_json::from_str(line) else {
        // A JSON record may have been cut off.
        return line.split_once("\"msg\":").map_or(line, |(_, rest)| rest).trim().to_owned();
    };
    let parts = ["msg", "message", "@message", "error", "err", "attr"]
        .iter()
        .filter_map(|key| record.get(*key));
    let parts = parts.map(|part| part.get("error").unwrap_or(part));
    let parts: Vec<String> =
        parts.map(|part| part.as_str().map_or_else(|| part.to_string(), str::to_owned)).collect();
    if parts.is_empty() { line.to_owned() } else { parts.join(": ") }
}

#[cfg(test)]
mod tests {
    use crate::fatal_error::find;
    use crate::logs::crash::record;

    /// Returns the reason in a log, and checks that the excerpt which a run records gives the same.
    fn reason(log: &str) -> Option<String> {
        let lines: Vec<&str> = log.lines().collect();
        let found = find(&lines).map(|error| error.message);
        assert_eq!(find(&record(&lines)).map(|error| error.message), found, "{log}");
        found
    }

    #[test]
    fn the_level_follows_a_time_of_day_or_a_count_of_milliseconds() {
        for time in ["2026-01-31T14:05:09.412Z", "     412"] {
            let level = |rest: &str| super::level(&format!("{time} {rest}"));
            let warning = "warn  --listen-peer 0.0.0.0:7101 has no authentication";
            assert_eq!(level(warning), Some(super::Level::Lower));
            assert_eq!(level("error the log failed"), Some(super::Level::Error));
        }
    }

    #[test]
    fn the_first_of_the_last_errors_is_the_reason() {
        let frames = "\tat org.apache.Frame.run(Frame.java:1)\n".repeat(30);
        let zookeeper = format!(
            "12:00:01 WARN  Cannot open channel to 2\njava.net.ConnectException: refused\n{frames}\
             12:00:02 [myid:1] - ERROR [main] - Unable to load database on disk\n\
             java.lang.RuntimeException: Unable to run\n{frames}Caused by: java.io.EOFException\n{frames}\t... 4 more\n\
             12:00:02 [myid:1] - INFO  [main] - Shutdown, no ERROR\n12:00:02 [myid:1] - ERROR [main] - Exiting JVM with code 1"
        );
        let uncaught = format!(
            "Exception in thread \"main\" a.Failure: outer\n{frames}Caused by: b.Failure: inner\n{frames}"
        );
        let bare = format!("starting\njava.net.BindException: in use\n{frames}");

        for (log, expected) in [
            (
                &*zookeeper,
                "12:00:02 [myid:1] - ERROR [main] - Unable to load database on disk: java.io.EOFException (Frame.java:1)",
            ),
            (&uncaught, "a.Failure: outer, caused by b.Failure: inner (Frame.java:1)"),
            (&bare, "java.net.BindException: in use (Frame.java:1)"),
            (
                "2026-01-01 1:00:00 0 [Note] InnoDB: error log\n2026-01-01 1:00:00 0 [ERROR] InnoDB: Unable to lock ./ibdata1\n\
                 2026-01-01 1:00:00 0 [Note] Starting shutdown\n2026-01-01 1:00:00 0 [ERROR] Unknown storage engine\n\
                 2026-01-01 1:00:00 0 [ERROR] Aborting",
                "2026-01-01 1:00:00 0 [ERROR] InnoDB: Unable to lock ./ibdata1",
            ),
            (
                "[7] 1:00 [ERR] no route\n[7] 1:01 [FTL] Can't start JetStream\n[7] 1:01 [INF] Exiting",
                "[7] 1:01 [FTL] Can't start JetStream",
            ),
            (
                r#"{"s":"E", "msg":"DBException in initAndListen","attr":{"error":"DBPathInUse"}}
{"s":"F", "msg":"Fatal assertion","attr":{"msgid":1}}
{"s":"I", "msg":"Shutting down, ERROR","attr":{"exitCode":100}}"#,
                "DBException in initAndListen: DBPathInUse",
            ),
            ("{\"level\":\"fatal\",\"msg\":\"no wal\",\"error\":\"crc\"}\nbye", "no wal: crc"),
            (
                "time=1 level=error msg=full\ntime=2 level=info msg=bye",
                "time=1 level=error msg=full",
            ),
            (
                "2026-01-01T01:00:00Z [error] <0.1.0> BOOT FAILED\nbye",
                "2026-01-01T01:00:00Z [error] <0.1.0> BOOT FAILED",
            ),
        ] {
            assert_eq!(reason(log).as_deref(), Some(expected));
        }
    }

    #[test]
    fn an_old_error_explains_nothing() {
        let served = |count| "1:00 INFO served without error\n".repeat(count);

        // The server went on working after these errors.
        assert_eq!(reason(&format!("1:00 ERROR old\n{}bye", served(70))), None);
        assert_eq!(reason(&format!("1:00 ERROR old\n{}", served(30))), None);
        assert_eq!(reason(&format!("Exception in thread \"a\" a.Old\n{}", served(30))), None);

        // An orderly shutdown follows, so the error may be its cause.
        let log = format!("1:00 ERROR cause\n{}1:01 INFO shutting down", served(30));
        assert_eq!(reason(&log).as_deref(), Some("1:00 ERROR cause"));

        // A newer error takes the place of an old one.
        let log = format!("1:00 ERROR old\n{}1:01 ERROR new\n{}", served(9), served(9));
        assert_eq!(reason(&log).as_deref(), Some("1:01 ERROR new"));
        let log = format!("Exception in thread \"a\" a.Old\n{}1:01 ERROR new", served(30));
        assert_eq!(reason(&log).as_deref(), Some("1:01 ERROR new"));
    }

    #[test]
    fn a_bug_report_of_redis_is_quoted_by_its_assertion() {
        let assertion = "7:M 1:00 # ==> db.c:9 'de != NULL' is not true";
        let report = "errorstat_ERR:count=1\n".repeat(200);
        let log = format!("{assertion}\n7:M 1:00 # Redis 6 crashed by signal: 11\n{report}bye");
        assert_eq!(reason(&log).as_deref(), Some(assertion));
    }

    #[test]
    fn common_formats_have_their_levels() {
        for (format, error, lower) in [
            ("%0102 12:00:01.123456 17 apply.cc:88] ERROR in entry", "E", "I"),
            ("%20260102 12:00:01.123456 17 apply.cc:88] stuck at level=0", "F", "W"),
            ("2026-01-02 12:00:01.123456 % | etcdserver: stuck", "E", "W"),
            ("7:M 02 Jan 2026 12:00:01.123 % Cannot apply", "#", "*"),
            ("7:M 02 Jan 2026 12:00:01.123 # Server %", "failed", "initialized"),
            ("[2026-01-02 12:00:01.123] [raft] [%] stuck", "error", "info"),
            ("%[0012] stuck", "ERRO", "WARN"),
            (r#"{"level":%,"err":"stuck"}"#, "50", "30"),
            (r#"{"@level":"%","@message":"stuck"}"#, "error", "info"),
        ] {
            let is_error = |level| super::error_message(&format.replace('%', level)).is_some();
            assert_eq!([error, lower].map(is_error), [true, false], "{format}");
        }
    }
}

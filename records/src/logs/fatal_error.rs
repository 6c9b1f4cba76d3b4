//! Finds a program's fatal error message in its output.
//!
//! Most runtimes print the message before or after a stack trace that can be long, so the last line of a log seldom
//! says why a process ended. This module recognises the uncaught errors of Rust, Go, Java, JavaScript, Python, C,
//! C++ and some more. Without one, `logged_error` looks for an error that the program has logged.

use super::logged_error;
use super::prefix::is_prefix;
use super::sanitizer::is_sanitizer_report;

/// A message is cut after this many characters, and `…` marks the cut.
const MESSAGE_LIMIT: usize = 300;
/// The maximum number of lines in a message. Rust's `assert_eq!` prints three.
const MESSAGE_LINES: usize = 3;

/// A Python traceback counts as fatal only if its message is within this many lines of the end of the output.
const LINES_AFTER_TRACE: usize = 5;

/// An uncaught error gives way to an error that was logged more than this many lines later, because the program has
/// survived it.
const LINES_AFTER_UNCAUGHT: usize = 20;

/// How the runtimes of .NET, PHP, Erlang, Elixir, Deno and OCaml begin to report an uncaught exception.
const EXCEPTION_STARTS: [&str; 8] = [
    "Unhandled exception. ",
    "Unhandled Exception:",
    "PHP Fatal error: ",
    "Kernel pid terminated",
    "** (",
    "error: Uncaught ",
    "Fatal error: exception ",
    "Fatal error: Uncaught ",
];

/// What marks a frame of a stack trace as that of a standard library.
const LIBRARY_MARKS: [&str; 9] = [
    "/rustc/",
    "/rustlib/",
    "at library/",
    "/usr/local/go/",
    "/usr/lib/go",
    "/include/c++/",
    "/lib/python3",
    "at java.",
    "(node:",
];
/// The crates of Rust's standard library, as they begin the names of functions.
const RUST_LIBRARY: [&str; 5] = ["std::", "core::", "alloc::", "hashbrown::", "__rustc::"];

/// An error that a program did not handle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub enum Uncaught {
    /// A panic, a failed assertion or an abort.
    Panic,
    /// An exception. Programs also raise one to give up on purpose.
    Exception,
}

/// A fatal error in the output of a program.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FatalError {
    /// The message with the file and the line where the error occurred, if they were printed.
    pub message: String,
    /// The index of the first line of the error.
    first: usize,
    /// The index of the last line that `message` was taken from.
    last: usize,
}

/// Finds the fatal error in the output of one process. A program may print an error that looks fatal and continue, so
/// the last error counts. Rust is an exception: the first panic counts, because it often causes the others.
#[must_use]
pub fn find<T: AsRef<str>>(lines: &[T]) -> Option<FatalError> {
    let lines: Vec<&str> = lines.iter().map(|line| line.as_ref().trim_end()).collect();
    let panic = lines.iter().position(|line| is_rust_panic(line));
    let (message, first, last) = match panic {
        Some(first) => rust(&lines, first),
        None => last_error(&lines)?,
    };
    let mut characters = message.chars();
    let mut message = String::from_iter(characters.by_ref().take(MESSAGE_LIMIT));
    if characters.next().is_some() {
        message.push('…');
    }
    Some(FatalError { message, first, last })
}

/// Returns the last uncaught error. A logged error takes its place if there is none, or if it comes well after it.
fn last_error(lines: &[&str]) -> Option<Found> {
    let uncaught = (0..lines.len()).rev().find_map(|first| other_language(lines, first));
    let logged = logged_error::find(lines);
    let Some((_, _, uncaught_end)) = &uncaught else { return logged };
    let is_logged_later =
        logged.as_ref().is_some_and(|(_, start, _)| *start > uncaught_end + LINES_AFTER_UNCAUGHT);
    if is_logged_later { logged } else { uncaught }
}

/// Returns whether a line starts a Rust panic message.
#[must_use]
pub fn is_rust_panic(line: &str) -> bool {
    line.split_once("thread '")
        .is_some_and(|(start, rest)| is_prefix(start) && rest.contains("panicked at"))
}

/// Returns whether a runtime prints this line only when it ends the process.
#[doc(hidden)]
pub fn is_abort(line: &str) -> bool {
    let starts = [
        "panic: ",
        "SIGSEGV: segmentation violation",
        "SIGABRT: abort",
        "terminate called ",
        "Fatal Python error: ",
        "# A fatal error has been detected by the Java",
    ];
    starts.iter().any(|start| line.starts_with(start))
        || line.contains(": Assertion `") && line.ends_with("failed.")
}

/// Returns whether these lines, from `panic: ` on, are those of Go's runtime. A program that recovers often prints the
/// same words, but no trace, or one that has its handler above the panic.
#[doc(hidden)]
pub fn ends_go_program(lines: &[String]) -> bool {
    let Some(heading) = lines.iter().position(|line| line.starts_with("goroutine ")) else {
        return false;
    };
    let is_handler = |(depth, frame): (usize, &String)| {
        frame.starts_with("runtime/debug.") || depth > 0 && frame.starts_with("panic(")
    };
    lines[0].contains("[recovered") || !lines[heading + 1..].iter().enumerate().any(is_handler)
}

/// Returns the uncaught error with which a process ended, given its output or an [`excerpt`].
#[doc(hidden)]
pub fn uncaught<T: AsRef<str>>(lines: &[T]) -> Option<Uncaught> {
    let FatalError { first, message, .. } = find(lines)?;
    let lines = Vec::from_iter(lines[first..].iter().map(|line| line.as_ref().trim_end()));
    if lines[0].starts_with("panic: ") {
        let trace = lines.iter().take(LINES_AFTER_UNCAUGHT).map(|line| (*line).to_owned());
        ends_go_program(&Vec::from_iter(trace)).then_some(Uncaught::Panic)
    } else if is_rust_panic(lines[0]) || is_abort(lines[0]) {
        Some(Uncaught::Panic)
    } else if lines[0].starts_with("fatal error: ") {
        // Without a trace of Go, these are the program's own words.
        lines.iter().any(|line| line.contains(".go:")).then_some(Uncaught::Panic)
    } else {
        // This is how Python obeys SIGINT.
        let is_interrupt = message.starts_with("KeyboardInterrupt");
        (other_language(&lines, 0).is_some() && !is_interrupt).then_some(Uncaught::Exception)
    }
}

/// Returns up to `count` of the `lines` that best explain why a program ended: its fatal error, or else the last lines.
#[must_use]
pub fn excerpt<'a>(lines: &[&'a str], count: usize) -> Vec<&'a str> {
    let Some(FatalError { first, last, .. }) = find(lines) else {
        return lines[lines.len().saturating_sub(count)..].to_vec();
    };
    if last - first < count {
        let mut excerpt = without_interleaved(&lines[first..]);
        excerpt.truncate(count);
        // The caller of the library takes the place of the last line, unless that belongs to the message.
        if let Some(caller) = rust_caller(&lines[first..])
            && !excerpt.contains(&caller)
            && last - first + 1 < count
        {
            excerpt.pop();
            excerpt.push(caller);
        }
        return excerpt;
    }
    // The trace is longer than the excerpt. Keep its first line and its end, which says where the
    // error occurred.
    let end_length = count.saturating_sub(1);
    let end = &lines[last + 1 - end_length..=last];
    std::iter::once(lines[first]).chain(end.iter().copied()).take(count).collect()
}

/// Leaves out what other threads have logged between the frames of the first Rust backtrace.
fn without_interleaved<'a>(lines: &[&'a str]) -> Vec<&'a str> {
    let Some(title) = lines.iter().position(|line| *line == "stack backtrace:") else {
        return lines.to_vec();
    };
    let (start, rest) = lines.split_at(title + 1);
    let end = rest.iter().position(|line| line.starts_with("note: ") || is_rust_panic(line));
    let last_frame =
        rest[..end.unwrap_or(rest.len())].iter().rposition(|line| rust_function(line).is_some());
    let (trace, after) = rest.split_at(last_frame.unwrap_or(0));
    let frames = trace.iter().filter(|line| line.starts_with(' '));
    start.iter().chain(frames).chain(after).copied().collect()
}

/// A message, with the indexes of its first and last line.
type Found = (String, usize, usize);

/// Parses a Rust panic: `thread 'main' panicked at src/main.rs:3:5:`, and the message in the next lines. Before Rust
/// 1.73, the message was in the first line.
fn rust(lines: &[&str], first: usize) -> Found {
    let begin = lines[first].find("panicked at").unwrap_or_default();
    let place = &lines[first][begin..];
    // The ids of known failures ignore what is in parentheses.
    let caller = rust_caller(&lines[first..]).and_then(rust_function);
    let caller = caller.map_or(String::new(), |function| format!(" (called by {function})"));
    let Some(place) = place.strip_suffix(':') else {
        return (format!("{place}{caller}"), first, first);
    };
    // Continuation lines of the message are indented. The note or backtrace heading that follows is not.
    let message: Vec<&str> = lines[first + 1..]
        .iter()
        .enumerate()
        .take_while(|(number, line)| {
            *number == 0 || (line.starts_with(' ') && rust_function(line).is_none())
        })
        .take(MESSAGE_LINES)
        .map(|(_, line)| line.trim())
        .collect();
    (format!("{place}{caller}: {}", message.join(", ")), first, first + message.len())
}

/// If the lines begin with a panic in Rust's library, returns the first frame of its backtrace that is outside the library.
fn rust_caller<'a>(lines: &[&'a str]) -> Option<&'a str> {
    let (heading, rest) = lines.split_first()?;
    if !is_rust_panic(heading) || !is_in_library(heading) {
        return None;
    }
    let mut trace = rest.iter().copied().take_while(|line| !is_rust_panic(line));
    trace.find(|line| rust_function(line).is_some_and(is_own_rust_function))
}

pub(super) fn is_own_rust_function(function: &str) -> bool {
    let path = function.split(['<', ' ', '&']).find(|part| part.contains("::"));
    path.is_some_and(|path| !RUST_LIBRARY.iter().any(|name| path.starts_with(name)))
}

/// Returns the function in a frame like `  5: db::Log::cut`. A full backtrace has an address before it.
pub(super) fn rust_function(line: &str) -> Option<&str> {
    let (number, frame) = line.trim().split_once(": ")?;
    number.parse::<u16>().ok()?;
    frame.rsplit(" - ").next()
}

pub(super) fn is_in_library(frame: &str) -> bool {
    LIBRARY_MARKS.iter().any(|mark| frame.contains(mark))
}

/// Describes the innermost of the frames, each a line with its source location. Adds the caller of a standard library.
fn innermost<'a>(mut frames: impl Iterator<Item = (&'a str, String)>) -> String {
    let Some((line, place)) = frames.next() else { return String::new() };
    if is_in_library(line)
        && let Some((_, caller)) = frames.find(|(line, _)| !is_in_library(line))
    {
        return format!(" ({place}, called by {caller})");
    }
    format!(" ({place})")
}

/// Parses a fatal error that begins in line `first`, for languages other than Rust.
fn other_language(lines: &[&str], first: usize) -> Option<Found> {
    let line = lines[first];
    if line == "Traceback (most recent call last):" {
        // Programs often print the trace of an error that they have handled, and continue.
        return python(lines, first).filter(|(_, _, last)| lines.len() - last <= LINES_AFTER_TRACE);
    }
    if is_sanitizer_report(line) {
        return Some(with_place(lines, first, line, sanitizer_place));
    }
    let is_go = ["panic: ", "fatal error: "].iter().any(|start| line.starts_with(start));
    if is_go {
        return Some(with_place(lines, first, line, go_source_location));
    }
    if let Some((_, thread_and_error)) = line.split_once("Exception in thread \"") {
        return Some(java(lines, first, thread_and_error));
    }
    let is_caret_line = !line.is_empty() && line.chars().all(|c| matches!(c, ' ' | '^'));
    if is_caret_line && lines.get(first + 2).is_some_and(|next| next.starts_with("    at ")) {
        // Node.js prints the offending source line and a caret before the error.
        // Its stack frames are read like those of Java.
        return Some(with_place(lines, first, lines[first + 1], java_place));
    }
    if line.starts_with("terminate called after throwing") {
        return Some(cpp(lines, first));
    }
    let is_single_line = is_abort(line)
        || EXCEPTION_STARTS.iter().any(|start| line.starts_with(start))
        || (line.contains("Sanitizer: ") && line.contains("ERROR"))
        || is_ruby_error(line);
    is_single_line.then(|| (line.to_owned(), first, first))
}

/// Parses an uncaught Java exception and its root cause. `rest` is what follows `Exception in thread "` in line `first`.
fn java(lines: &[&str], first: usize, rest: &str) -> Found {
    let error = rest.split_once("\" ").map_or(rest, |(_thread, error)| error);
    let (message, first, last) = with_place(lines, first, error, java_place);
    match logged_error::root_cause(lines, first + 1) {
        Some((cause, last)) => (format!("{message}, caused by {cause}"), first, last),
        None => (message, first, last),
    }
}

/// Parses an uncaught C++ exception. Its message may follow in the next line, after `what():`.
fn cpp(lines: &[&str], first: usize) -> Found {
    let line = lines[first];
    match lines.get(first + 1).map(|next| next.trim()) {
        Some(what) if what.starts_with("what():") => (format!("{line} {what}"), first, first + 1),
        _ => (line.to_owned(), first, first),
    }
}

/// Returns whether a line is like `main.rb:3:in 'run': no log (RuntimeError)`.
fn is_ruby_error(line: &str) -> bool {
    let Some((place, error)) = line.split_once(":in ") else { return false };
    place.contains(".rb:") && !place.contains(' ') && error.ends_with(')')
}

/// Parses a Python traceback: the indented trace, followed by the message on an unindented line.
fn python(lines: &[&str], first: usize) -> Option<Found> {
    let trace = lines[first + 1..].iter().take_while(|line| line.starts_with(' ')).count();
    let last = first + 1 + trace;
    let message = lines.get(last)?;
    let frames = lines[first..last].iter().rev().filter_map(|line| {
        let (file, rest) = line.trim_start().strip_prefix("File \"")?.split_once("\", line ")?;
        let number: String = rest.chars().take_while(char::is_ascii_digit).collect();
        Some((*line, format!("{file}:{number}")))
    });
    let place = innermost(frames);
    Some((format!("{message}{place}"), first, last))
}

/// Returns a message together with the first source location in the trace that follows it. `place` finds a location in
/// a line. The result also has the indexes `first` and of the location's line.
fn with_place(
    lines: &[&str],
    first: usize,
    message: &str,
    place: fn(&str) -> Option<&str>,
) -> Found {
    let Some(last) = (first + 1..lines.len()).find(|index| place(lines[*index]).is_some()) else {
        return (message.to_owned(), first, first);
    };
    // Go names each function in a line without an indent. Any other such line ends the trace.
    let trace = lines[last + 1..]
        .iter()
        .take_while(|line| line.starts_with([' ', '\t']) || line.ends_with(')'));
    let trace = std::iter::once(&lines[last]).chain(trace);
    let frames = trace.filter_map(|line| Some((*line, place(line)?.to_owned())));
    (format!("{message}{}", innermost(frames)), first, last)
}

/// Returns the source location from a line of a Go stack trace, such as `/app/main.go:12 +0x1d`. Returns `None` for
/// lines of the Go runtime, because they only show how the panic was raised.
fn go_source_location(line: &str) -> Option<&str> {
    let place = line.strip_prefix('\t')?.split(' ').next()?;
    (place.contains(".go:") && !place.contains("/runtime/")).then_some(place)
}

/// Finds the source location in a frame of a sanitizer's report, unless the frame belongs to the runtime.
pub(super) fn sanitizer_place(line: &str) -> Option<&str> {
    let is_place = |word: &&str| {
        word.rsplit_once(':')
            .is_some_and(|(file, number)| file.contains('.') && number.parse::<u32>().is_ok())
    };
    let (_, frame) = line.split_once("    ").filter(|(start, _)| is_prefix(start))?;
    let place = frame.split(' ').find(is_place)?;
    let is_of_runtime =
        ["libsanitizer", "compiler-rt", "/runtime/"].iter().any(|name| place.contains(name));
    (!is_of_runtime).then_some(place)
}

/// Finds the source location in an indented line like `at com.example.Node.main(Node.java:12)`.
fn java_place(line: &str) -> Option<&str> {
    let (_, place) = line.trim_start().strip_prefix("at ")?.split_once('(')?;
    place.strip_suffix(')')
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(output: &str) -> Option<String> {
        let lines: Vec<&str> = output.lines().collect();
        find(&lines).map(|error| error.message)
    }

    /// Each case pairs the output of a real program with the expected message.
    #[test]
    fn each_language_has_its_own_way_to_end() {
        for (output, expected) in [
            (
                "ready\nthread 'main' (41) panicked at src/raft.rs:3:5:\nindex out of bounds: the len is 0\n\
                 stack backtrace:\n   0: rust_begin_unwind\nnote: Some details are omitted, run with `RUST_BACKTRACE=full`",
                "panicked at src/raft.rs:3:5: index out of bounds: the len is 0",
            ),
            (
                "thread 'a' panicked at src/a.rs:1:2:\nassertion `left == right` failed\n  left: 1\n right: 2\nnote: run with",
                "panicked at src/a.rs:1:2: assertion `left == right` failed, left: 1, right: 2",
            ),
            (
                "thread 'a' panicked at 'boom', src/a.rs:1:2\nnote: x",
                "panicked at 'boom', src/a.rs:1:2",
            ),
            (
                "panic: assignment to entry in nil map\n\ngoroutine 1 [running]:\npanic({0x46d0e0?, 0x4b4a68?})\n\
                 \t/usr/lib/go/src/runtime/panic.go:884 +0x1d\nmain.apply(...)\n\t/app/main.go:5\nexit status 2",
                "panic: assignment to entry in nil map (/app/main.go:5)",
            ),
            (
                "fatal error: all goroutines are asleep - deadlock!\n\ngoroutine 1 [chan receive]:\nmain.main()\n\t/app/main.go:5 +0x1d",
                "fatal error: all goroutines are asleep - deadlock! (/app/main.go:5)",
            ),
            (
                "Exception in thread \"main\" java.lang.IllegalStateException: no log\n\tat db.Log.open(Log.java:12)\n\tat db.Main.main(Main.java:3)",
                "java.lang.IllegalStateException: no log (Log.java:12)",
            ),
            (
                "/app/node.js:1\nfunction f(){ throw new TypeError(\"no log\") }\n              ^\n\
                 TypeError: no log\n    at f (/app/node.js:1:21)\n    at node:internal/main:1:1\nNode.js v18.20.4",
                "TypeError: no log (/app/node.js:1:21)",
            ),
            (
                "Traceback (most recent call last):\n  File \"/app/node.py\", line 9, in <module>\n    main()\n  \
                 File \"/app/node.py\", line 4, in main\n    log[3]\n    ~~~^^^\nIndexError: list index out of range",
                "IndexError: list index out of range (/app/node.py:4)",
            ),
            (
                "node: log.c:12: append: Assertion `index > last' failed.\nAborted",
                "node: log.c:12: append: Assertion `index > last' failed.",
            ),
            (
                "terminate called after throwing an instance of 'std::out_of_range'\n  what():  vector::at",
                "terminate called after throwing an instance of 'std::out_of_range' what():  vector::at",
            ),
        ] {
            assert_eq!(message(output).as_deref(), Some(expected));
            assert!(uncaught(&Vec::from_iter(output.lines())).is_some(), "{output}");
        }
        assert_eq!(message("started\ncannot open the log"), None);
        assert_eq!(message("Traceback (most recent call last):\n  File \"x\""), None, "cut off");
    }

    #[test]
    fn an_error_that_the_program_reports_itself_is_not_uncaught() {
        for (output, expected) in [
            ("SIGSEGV: segmentation violation\nPC=0x0", Some(Uncaught::Panic)),
            ("db.rb:3:in `open': no log (RuntimeError)", Some(Uncaught::Exception)),
            ("Unhandled exception. System.Exception: no log", Some(Uncaught::Exception)),
            ("Traceback (most recent call last):\n  x\nKeyboardInterrupt", None),
            ("panic: bad request\ngoroutine 8 [running]:\nruntime/debug.Stack()", None),
            ("panic: bad request", None),
            ("fatal error: this member was removed", None),
            ("ERROR cannot open the log", None),
        ] {
            assert_eq!(uncaught(&Vec::from_iter(output.lines())), expected, "{output}");
        }
    }

    #[test]
    fn of_several_errors_the_cause_is_told() {
        let panic = |name: &str| format!("thread '{name}' panicked at a.rs:1:2:\n{name}\n");
        let output = panic("first") + &panic("poisoned");
        assert_eq!(message(&output).as_deref(), Some("panicked at a.rs:1:2: first"));
        let error = |name: &str| format!("Traceback (most recent call last):\n  x\n{name}\n");
        let output = error("handled") + "served a request\n" + &error("fatal");
        assert_eq!(message(&output).as_deref(), Some("fatal"));
    }

    #[test]
    fn an_excerpt_holds_the_whole_message_however_long_the_trace_is() {
        let trace = |start: &str, end: &str| {
            let frames = (0..90).map(|number| format!("  frame {number}\n"));
            format!("ready\n{start}\n{}{end}", frames.collect::<String>())
        };
        for output in [
            trace("thread 'a' panicked at a.rs:1:2:\nboom\nstack backtrace:", "note: x"),
            trace("Traceback (most recent call last):", "ValueError: boom"),
        ] {
            let lines: Vec<&str> = output.lines().collect();
            for count in [3, 5, 20] {
                let excerpt = excerpt(&lines, count);
                assert!(excerpt.len() <= count && find(&excerpt).is_some(), "{excerpt:?}");
                assert_eq!(find(&excerpt).map(|e| e.message), message(&output));
            }
        }
        assert_eq!(excerpt(&["a", "b", "c"], 2), ["b", "c"]);
        assert!(excerpt(&[], 2).is_empty());
    }

    #[test]
    fn a_message_has_a_bound() {
        let output = format!("panic: {}", "x".repeat(9000));
        let whole = &output[..MESSAGE_LIMIT];
        assert_eq!(message(&output).unwrap(), format!("{whole}…"));
        assert_eq!(message(whole).unwrap(), whole);
    }

    #[test]
    fn a_data_race_is_named_with_its_place_in_the_program() {
        let race = "WARNING: DATA RACE\nWrite at 0x1\n      /go/runtime/map.go:2 +0x0\n      /app/a.go:5 +0x4";
        assert_eq!(message(race).unwrap(), "WARNING: DATA RACE (/app/a.go:5)");
    }

    #[test]
    fn an_error_in_a_standard_library_names_its_caller() {
        let frames = "   1: <usize as core::slice::SliceIndex<[T]>>::index\n".repeat(30);
        let rust = format!(
            "12:00:01 thread 'a' panicked at /rustc/1/index.rs:1:2:\nboom\nstack backtrace:\n   0: rust_begin_unwind\n\
            {frames}  31: <db::Log as core::ops::Drop>::drop\n  32: db::main"
        );
        for (output, end) in [
            (&*rust, "index.rs:1:2 (called by <db::Log as core::ops::Drop>::drop): boom"),
            (
                "panic: x\n\t/usr/local/go/src/sync/a.go:1\nmain.cut()\n\t/app/log.go:2",
                "a.go:1, called by /app/log.go:2)",
            ),
            ("panic: x\n\t/usr/lib/go/a.go:1\ngoroutine 2 [sleep]:\n\t/app/log.go:2", "a.go:1)"),
            (
                "Traceback (most recent call last):\n  File \"log.py\", line 2\n  File \"/usr/lib/python3/a.py\", line 1\nError",
                "a.py:1, called by log.py:2)",
            ),
        ] {
            let found = find(&excerpt(&Vec::from_iter(output.lines()), 5)).unwrap().message;
            assert!(found.ends_with(end), "{found}");
        }
    }
}

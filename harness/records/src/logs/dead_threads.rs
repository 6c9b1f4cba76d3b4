//! Finds the threads and tasks that an uncaught error has ended, while their process went on.
//!
//! Only the words of a runtime count. A program that has caught an error may log the same trace, but not these words.
//! Rust is absent, because its threads end with a panic. In Go, Node.js and .NET, an uncaught error ends the process.

use super::prefix::is_prefix;
use super::report::TRACEBACK;
use super::{LogFile, LogReader};
use crate::values::text::without_colours;
use history::Nanos;

const LINE_BYTES: u64 = 2_000;
/// How many lines of the log a report may span.
const REPORT_LINES: usize = 300;
/// How many lines may lie between a heading and its frames.
const MESSAGE_LINES: usize = 3;

/// The file and the function in which Python catches the error of a thread or of a worker process. A traceback begins
/// where its error was caught.
const PYTHON_ROOTS: [(&str, &str); 2] = [
    ("/threading.py", ", in _bootstrap_inner"),
    ("/multiprocessing/process.py", ", in _bootstrap"),
];
/// The lines that precede the traceback of a task of `asyncio`, or of a thread of `_thread`.
const PYTHON_HEADINGS: [&str; 3] = [
    "future: <Task finished ",
    "Unhandled exception in client_connected_cb",
    "Exception ignored in thread started by",
];
/// The lines that join two tracebacks of Python.
const PYTHON_LINKS: [&str; 2] = ["The above exception was ", "During handling of the above "];
/// The two parts of the heading in Ruby, OCaml, Erlang and Elixir.
const HEADINGS: [(&str, &str); 5] = [
    ("#<Thread:", " terminated with exception "),
    ("Thread ", " killed on uncaught exception "),
    ("Error in process <", " with exit value:"),
    ("Process #PID<", " raised an exception"),
    ("Task #PID<", " terminating"),
];
/// The same for the servers of Erlang and Elixir.
const SUPERVISED_HEADINGS: [(&str, &str); 4] = [
    ("=CRASH REPORT", "===="),
    ("** Generic server ", " terminating"),
    ("** State machine ", " terminating"),
    ("GenServer ", " terminating"),
];
/// Parts of the errors that a lost connection, a timeout or an interruption raises.
const INTERRUPTIONS: &str = "Connect|ECONN|econn|EPIPE|BrokenPipe|Broken pipe|Socket|socket.|SSL|Timeout|timed out|\
    EOFE|IncompleteRead|Disconnected|not connected|ClosedChannel|UnknownHost|No route to host|is unreachable|EHOSTUNREACH|\
    End_of_file|closed stream|stream closed|epipe|enotconn|etimedout|ehostunreach|\
    Interrupt|Cancel|closed}|timeout}|nodedown|noproc|** (stop)|** (exit)";

/// A thread or a task that an uncaught error has ended.
#[derive(Clone, Debug)]
pub struct DeadThread {
    /// When the report began. `None` if the log has no index.
    pub time: Option<Nanos>,
    pub lines: Vec<String>,
    /// Whether correct servers let threads end in this way: for a lost connection, or for a supervisor to restart them.
    pub is_ordinary: bool,
}

/// Returns the dead threads in a log, up to the first error in reading it.
pub fn read(log: &LogFile) -> impl Iterator<Item = DeadThread> + use<> {
    let mut reader = LogReader::open(log, LINE_BYTES).ok();
    let mut search = Search::default();
    std::iter::from_fn(move || {
        while let Ok(Some(line)) = reader.as_mut()?.next_line() {
            let text = String::from_utf8_lossy(&line.bytes);
            if let Some(thread) = search.add(line.time, without_colours(&text).trim_end()) {
                return Some(thread);
            }
        }
        search.finish()
    })
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Form {
    /// A traceback that may also be that of a caught error.
    Traceback,
    PythonTask,
    Java,
    Supervised,
    Other,
}

impl Form {
    /// Returns the form of the report that `line` begins, and the position of its first word.
    fn of(line: &str) -> Option<(Self, usize)> {
        if let Some(start) = line.strip_suffix(TRACEBACK) {
            return Some((Self::Traceback, start.len()));
        }
        if let Some(position) = PYTHON_HEADINGS.iter().find_map(|heading| line.find(heading)) {
            return Some((Self::PythonTask, position));
        }
        if let Some((start, thread)) = line.split_once("Exception in thread \"") {
            // The main thread stands for its process, which may be a tool that ran before the server.
            let is_thread = is_prefix(start) && !thread.starts_with("main\"");
            return is_thread.then_some((Self::Java, start.len()));
        }

        let find = |(first, second): &(&str, &str)| {
            line.find(first).filter(|position| line[*position..].contains(second))
        };
        match HEADINGS.iter().find_map(find) {
            Some(position) => Some((Self::Other, position)),
            None => Some((Self::Supervised, SUPERVISED_HEADINGS.iter().find_map(find)?)),
        }
    }
}

/// The lines of a report that have been read so far.
struct OpenReport {
    form: Form,
    time: Option<Nanos>,
    /// What precedes the heading. A wrapper puts it before each line, and a logger only before the first.
    prefix: String,
    is_wrapped: bool,
    lines: Vec<String>,
    /// How many lines of the log have followed the heading.
    length: usize,
    has_frames: bool,
    /// Whether the last traceback of Python has had its message, which ends it.
    has_message: bool,
}

impl OpenReport {
    /// Takes the next line of the log. Returns `false` if the report has ended before that line.
    fn add(&mut self, whole_line: &str) -> bool {
        let line = self.without_prefix(whole_line);
        self.is_wrapped |= self.length == 0 && line.len() < whole_line.len();
        self.length += 1;
        if self.length > REPORT_LINES {
            return false;
        }
        match self.form {
            _ if line.is_empty() => true,
            Form::Traceback | Form::PythonTask => self.add_of_python(line),
            Form::Java | Form::Supervised | Form::Other => self.add_of_other(line),
        }
    }

    fn without_prefix<'a>(&self, line: &'a str) -> &'a str {
        let shape = |text: &str| text.trim_end().replace(char::is_numeric, "0");
        let (start, rest) = line.split_at_checked(self.prefix.len()).unwrap_or((line, ""));
        if shape(start) == shape(&self.prefix) { rest } else { line }
    }

    fn add_of_python(&mut self, line: &str) -> bool {
        if PYTHON_LINKS.iter().any(|link| line.starts_with(link)) {
            self.has_frames = false;
            self.has_message = false;
        } else if self.has_message || (self.has_frames && line == TRACEBACK) {
            return false;
        } else if line.starts_with(' ') {
            self.has_frames = true;
            // A group of exceptions is indented as a whole, and a rule ends it.
            self.has_message = line.starts_with("    +-----");
        } else if self.has_frames && is_python_message(line) {
            self.has_message = true;
        } else if line != TRACEBACK {
            // Python prints line by line, so other threads may log in between.
            return Form::of(line).is_none();
        }
        self.lines.push(line.to_owned());
        true
    }

    fn add_of_other(&mut self, line: &str) -> bool {
        let is_frame = line.starts_with([' ', '\t']);
        let is_message = !self.has_frames && self.lines.len() <= MESSAGE_LINES;
        let belongs = is_frame || is_message || line.starts_with("Caused by: ");
        if !belongs || Form::of(line).is_some() {
            return false;
        }
        self.has_frames |= is_frame;
        self.lines.push(line.to_owned());
        true
    }

    /// Returns the thread, unless the program may have caught the error.
    fn finish(mut self) -> Option<DeadThread> {
        let begins_at_root = |[heading, frame]: &[String; 2]| {
            let mut roots = PYTHON_ROOTS.iter();
            heading == TRACEBACK
                && roots.any(|(file, function)| frame.contains(file) && frame.ends_with(function))
        };
        let is_uncaught = match self.form {
            Form::Traceback => self.has_message && self.lines.array_windows().any(begins_at_root),
            Form::PythonTask => self.has_message,
            // The runtime uses no logger.
            Form::Java => self.prefix.is_empty() || self.is_wrapped,
            Form::Supervised | Form::Other => true,
        };
        if !is_uncaught {
            return None;
        }

        if self.form == Form::PythonTask {
            // After this heading, `fatal_error` would pass over the traceback.
            self.lines.remove(0);
        } else if !self.has_frames {
            // The message is in the heading, or in the line after it. Later lines are other records.
            self.lines.truncate(if self.form == Form::Java { 1 } else { 2 });
        }
        let is_ordinary = self.form == Form::Supervised || self.is_interruption();
        Some(DeadThread { time: self.time, lines: self.lines, is_ordinary })
    }

    fn is_interruption(&self) -> bool {
        // A group of exceptions has a bar before each line.
        let lines =
            self.lines.iter().map(|line| line.trim_start().strip_prefix("| ").unwrap_or(line));
        let mut messages = lines.filter(|line| !line.starts_with([' ', '\t']));
        messages.any(|line| {
            // The name of a Java thread says nothing about its error.
            let error = match line.split_once("\" ") {
                Some((_thread, error)) if line.starts_with("Exception in thread") => error,
                _ => line,
            };
            INTERRUPTIONS.split('|').any(|part| error.contains(part))
        })
    }
}

/// Returns whether a line is like `KeyError: 7` or `queue.Empty`.
fn is_python_message(line: &str) -> bool {
    let class = line.split_once(": ").map_or(line, |(class, _message)| class);
    class.chars().all(|c| c.is_alphanumeric() || "._".contains(c))
        && class.contains(char::is_lowercase)
        && (class.starts_with(char::is_uppercase) || class.contains('.'))
}

#[derive(Default)]
struct Search {
    open: Option<OpenReport>,
}

impl Search {
    /// Takes the next line of a log. If the line follows a complete report, returns the dead thread of that report.
    fn add(&mut self, time: Option<Nanos>, line: &str) -> Option<DeadThread> {
        if self.open.as_mut().is_some_and(|report| report.add(line)) {
            return None;
        }
        let thread = self.finish();
        self.open = Form::of(line).map(|(form, position)| OpenReport {
            form,
            time,
            prefix: line[..position].to_owned(),
            is_wrapped: false,
            lines: vec![line[position..].to_owned()],
            length: 0,
            has_frames: false,
            has_message: false,
        });
        thread
    }

    fn finish(&mut self) -> Option<DeadThread> {
        self.open.take()?.finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fatal_error::find;

    const ROOT: &str = "  File \"/lib/python3/threading.py\", line 9, in _bootstrap_inner\n";
    const JAVA: &str =
        "Exception in thread \"SocketPool\" db.Gap: at 7\n\tat db.Log.cut(Log.java:3)";

    /// Returns the error of each dead thread in `text`, or `ordinary`.
    fn errors(text: &str) -> Vec<String> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, text).unwrap();
        let log = LogFile { name: "n1".to_owned(), path: file.path().to_owned() };
        let error = |thread: DeadThread| match find(&thread.lines) {
            _ if thread.is_ordinary => "ordinary".to_owned(),
            Some(error) => error.message,
            None => thread.lines[1].clone(),
        };
        read(&log).map(error).collect()
    }

    #[test]
    fn only_the_words_of_a_runtime_show_a_dead_thread() {
        let python = |root: &str, error: &str| {
            format!("{TRACEBACK}\n{root}  File \"db.py\", line 3, in cut\n    cut()\n{error}")
        };
        let thread = python(ROOT, "KeyError: 7");
        let caught = python("", "KeyError: 7");
        let task =
            "ERROR:asyncio:Task exception was never retrieved\nfuture: <Task finished name='a'>";
        let chained = format!("{caught}\n\n{}\n\n{}", PYTHON_LINKS[0], python(ROOT, "Gap"));
        let ruby = "#<Thread:0x1 db.rb:2 run> terminated with exception (report_on_exception is true):\n\
            db.rb:3:in 'cut': at 7 (Gap)\n\tfrom db.rb:2:in 'run'";
        let erlang = "Error in process <0.9.0> with exit value:\n{badarith,[{db,cut,0,[]}]}";
        let elixir = "1:00 [error] Process #PID<0.9.0> raised an exception\n** (Gap) at 7";

        for (text, expected, why) in [
            (thread.clone(), Some("KeyError: 7"), "the traceback begins at the thread's root"),
            (
                thread.replace("\nKey", "\nINFO: a\nKey"),
                Some("KeyError: 7"),
                "a record came between",
            ),
            (format!("{task}\n{caught}"), Some("KeyError: 7"), "asyncio reports the task"),
            (chained, Some(""), "the last traceback of a chain decides"),
            (format!("Exception in thread a:\n{caught}"), None, "the program has caught it"),
            (
                python(&format!("  File \"a.py\"\n{ROOT}"), "Gap"),
                None,
                "a logger has added the callers",
            ),
            (python(ROOT, "BrokenPipeError: 32"), Some("ordinary"), "a client has hung up"),
            (JAVA.to_owned(), Some("db.Gap: at 7"), "the name of the thread excuses nothing"),
            (format!("[7] {}", JAVA.replace('\n', "\n[8] ")), Some("db.Gap"), "a wrapper's prefix"),
            (format!("ERROR {JAVA}"), None, "the program has logged it"),
            (JAVA.replace("SocketPool", "main"), None, "the exit of the process is judged"),
            (ruby.to_owned(), Some("at 7 (Gap)"), "Ruby reports the thread"),
            (erlang.to_owned(), Some("Error in process"), "the process has no supervisor"),
            (elixir.to_owned(), Some("(Gap) at 7"), "nor has this one"),
            ("** Generic server db terminating".to_owned(), Some("ordinary"), "it is restarted"),
        ] {
            // Each report comes twice, with other records between the two.
            let found = errors(&format!("{text}\n{}{text}\n", "served a request\n".repeat(9)));
            assert_eq!(found.len(), if expected.is_some() { 2 } else { 0 }, "{why}: {found:?}");
            let expected = expected.unwrap_or_default();
            assert!(found.iter().all(|error| error.contains(expected)), "{why}: {found:?}");
        }
    }
}

//! The bridge's own lines in the node's log, interleaved with the node's output.
//!
//! The bridge and the node share the log file as standard error. It is opened for appending, and
//! each line is written with one call. A message that breaks the protocol is logged after a marker,
//! so that the checks can find it after the run. The number of such lines is limited, so that a
//! faulty node cannot fill the disk; the total is written at the end. Each marker contains a random
//! token that only the bridges of the run know, so a node that writes the same text causes no false
//! violation.
//!
//! These lines use Maelstrom's node names, which start at n0.
//!
//! The bridge also logs when it starts to read and when it has read everything. The checks can thus
//! tell a bridge that was killed from one that saw no error. The final marker is followed by the
//! totals ([`OutputTotals`]), which are unknown if the bridge was killed.

use crate::maelstrom::line::LIMIT_BYTES;
use parking_lot::Mutex;
use records::lost_output::OutputTotals;
use records::values::secrets::masked;
use std::fmt;
use std::io::Write;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use systems::ProtocolMarks;

/// Returns the markers in the logs of a run with this token.
pub(in super::super) fn marks(token: &str) -> ProtocolMarks {
    ProtocolMarks {
        broken: format!("[{token}] not of the protocol: "),
        begun: format!("[{token}] what the node writes is read from here on"),
        ended: format!("[{token}] all that the node wrote was read: "),
    }
}

/// How many protocol violations a bridge logs at most. Overlong lines have a separate limit of the
/// same size.
const MAX_MARKS: u64 = 1_000;
/// The maximum length of a quoted line, in characters. The rest of the line is cut off.
const QUOTE_LIMIT: usize = 200;

/// The log of one node.
pub(super) struct Log {
    to: Mutex<Box<dyn Write + Send>>,
    marks: ProtocolMarks,
    broken: AtomicU64,
    too_long: AtomicU64,
    dropped: AtomicU64,
}

impl fmt::Debug for Log {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Log").field("counts", &self.counts()).finish_non_exhaustive()
    }
}

impl Log {
    /// Creates a log that writes to standard error, with the token of the run.
    pub(super) fn to_stderr(token: &str) -> Arc<Self> {
        Self::to(Box::new(std::io::stderr()), token)
    }

    fn to(writer: Box<dyn Write + Send>, token: &str) -> Arc<Self> {
        let [broken, too_long, dropped] = [const { AtomicU64::new(0) }; 3];
        Arc::new(Self { to: Mutex::new(writer), marks: marks(token), broken, too_long, dropped })
    }

    /// Appends one line to the log.
    pub(super) fn write_line(&self, text: &str) {
        let mut to = self.to.lock();
        // There is nowhere to report that the log cannot be written.
        let _ = to.write_all(format!("{text}\n").as_bytes());
    }

    /// Logs a line of the node's output that violates the protocol.
    pub(super) fn broken(&self, why: &str, line: &[u8]) {
        match self.broken.fetch_add(1, Relaxed) {
            0..MAX_MARKS => {
                let mark = &self.marks.broken;
                self.write_line(&format!("{mark}{why}: `{}`", quoted(line)));
            }
            MAX_MARKS => self.write_line("further lines like this are not logged"),
            _ => {}
        }
    }

    /// Logs that the node wrote a line that is too long to be read. Its content is unknown.
    pub(super) fn too_long(&self, beginning: &[u8]) {
        if self.too_long.fetch_add(1, Relaxed) < MAX_MARKS {
            let limit = LIMIT_BYTES >> 20;
            let quote = quoted(beginning);
            self.write_line(&format!(
                "a line of more than {limit} MiB is neither read nor delivered: `{quote}`"
            ));
        }
    }

    /// Counts messages that were dropped because the receiver was too slow.
    pub(super) fn dropped(&self, count: u64) {
        self.dropped.fetch_add(count, Relaxed);
    }

    fn counts(&self) -> OutputTotals {
        let [broken, too_long, dropped] =
            [&self.broken, &self.too_long, &self.dropped].map(|count| count.load(Relaxed));
        OutputTotals { broken, too_long, dropped }
    }

    /// Logs that the bridge starts to read the node's output.
    pub(super) fn begun(&self) {
        self.write_line(&self.marks.begun);
    }

    /// Logs that the node's output has ended and was read completely.
    pub(super) fn ended(&self) {
        let counts = serde_json::to_string(&self.counts()).expect("three numbers are JSON");
        self.write_line(&format!("{}{counts}", self.marks.ended));
    }
}

/// Truncates a line and replaces its control characters, so that it can be quoted in the log.
fn quoted(line: &[u8]) -> String {
    // A character has at most four bytes, so this is enough for `QUOTE_LIMIT` characters.
    let beginning = masked(&String::from_utf8_lossy(&line[..line.len().min(4 * QUOTE_LIMIT)]));
    let all = line.len() <= 4 * QUOTE_LIMIT && beginning.chars().nth(QUOTE_LIMIT).is_none();
    let quote = beginning.chars().take(QUOTE_LIMIT).map(visible);
    quote.chain((!all).then_some('…')).collect()
}

fn visible(character: char) -> char {
    if character.is_control() { ' ' } else { character }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// The token that all tests use.
    pub(in super::super) const TOKEN: &str = "f00d";

    #[derive(Clone, Default)]
    struct Kept(Arc<Mutex<Vec<u8>>>);

    impl Write for Kept {
        fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
            self.0.lock().extend_from_slice(bytes);
            Ok(bytes.len())
        }

        fn flush(&mut self) -> std::io::Result<()> {
            Ok(())
        }
    }

    impl Log {
        /// Creates a log in memory, and a function that returns its text.
        pub(in super::super) fn kept() -> (Arc<Self>, impl Fn() -> String) {
            let kept = Kept::default();
            let text = kept.clone();
            let read = move || String::from_utf8_lossy(&text.0.lock()).into_owned();
            (Self::to(Box::new(kept), TOKEN), read)
        }
    }

    #[test]
    fn a_line_is_quoted_in_one_line_and_not_without_end() {
        assert_eq!(quoted(b"a\tb\x1b[1m"), "a b [1m");
        let long = "ä".repeat(500);
        assert_eq!(quoted(long.as_bytes()), format!("{}…", "ä".repeat(QUOTE_LIMIT)));
        assert_eq!(quoted("ä".as_bytes()), "ä");
    }

    #[test]
    fn so_many_marks_and_then_one_word_that_there_are_more() {
        let (log, said) = Log::kept();
        for _ in 0..2 * MAX_MARKS {
            log.broken("it is empty", b"");
        }

        let said = said();
        assert!(said.starts_with("[f00d] not of the protocol: it is empty: ``\n"), "{said}");
        assert_eq!(
            said.lines().count() as u64,
            MAX_MARKS + 1,
            "one more line says that the rest is not logged"
        );
        assert!(said.ends_with("\nfurther lines like this are not logged\n"));
    }

    #[test]
    fn at_the_end_it_is_told_how_often_what_was() {
        let (log, said) = Log::kept();
        (0..MAX_MARKS + 7).for_each(|_| log.broken("it is empty", b""));
        (0..MAX_MARKS + 2).for_each(|_| log.too_long(b"xyz"));
        log.dropped(5);
        log.ended();
        let said = said();
        let long = "a line of more than 16 MiB is neither read nor delivered: `xyz`";
        assert_eq!(said.lines().filter(|line| *line == long).count() as u64, MAX_MARKS);
        let (_, counts) = said.trim_end().split_once(&marks(TOKEN).ended).expect("the last mark");
        let told = OutputTotals { broken: MAX_MARKS + 7, too_long: MAX_MARKS + 2, dropped: 5 };
        assert_eq!(serde_json::from_str::<OutputTotals>(counts).expect("JSON"), told);
    }
}

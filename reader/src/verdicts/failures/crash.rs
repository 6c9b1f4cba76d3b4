//! The signature of a crash: its innermost error without numbers, and its place in the server's own code.
//!
//! Lines and folders are left out, so that a fix elsewhere and a build on another machine keep the signature.

use super::{DistinctFailure, FailureKind, Gravity, Signature};
use records::logs::crash::{Cause, find_before};
use records::values::exit_status::ExitStatus;
use regex::Regex;
use std::sync::LazyLock;

/// A long error is cut at a place that depends on its numbers, so only its first words count.
const WORDS: usize = 24;
/// Follows the error, also if no functions do. So no crash has the id that 0.7.0 gave to another.
pub(super) const BEFORE_FUNCTIONS: &str = " ·";

impl DistinctFailure {
    /// Returns the crash that the recorded lines of a log show, without its former ids. `signal` is the signal that ended
    /// the process.
    pub(in crate::verdicts) fn of_crash(log: &[String], signal: Option<i32>) -> Self {
        let Cause { error, functions, statement } = cause(log, signal);
        // Go has two words for a file that is cut off, depending on where.
        let error = without_details(&error).replace("unexpected EOF", "EOF");
        let mut title = format!("a node crashed: {error}");
        if !functions.is_empty() {
            title += &format!(" · in {}", functions.join(", called by "));
        }
        title.extend(statement.iter().map(|source| format!(": `{source}`")));
        let place = Vec::from_iter(functions.into_iter().chain(statement)).join(" ");
        let mut detail = format!("{error}{BEFORE_FUNCTIONS} {place}").trim_end().to_owned();
        if error.is_empty() && place.is_empty() {
            title += "no output";
            detail.clear();
        }
        Self::new(Signature::new(FailureKind::Crash, detail), Gravity::Crash, title)
    }

    /// Returns the failure of a server that runs after a restart, but does not become ready.
    pub(in crate::verdicts) fn not_ready() -> Self {
        let title = "a node did not become ready after a restart";
        Self::new(Signature::new(FailureKind::NotReady, ""), Gravity::Crash, title)
    }
}

fn cause(log: &[String], signal: Option<i32>) -> Cause {
    let error = match (find_before(log, signal), signal) {
        (Some(error), _) => return error.cause,
        // Only an exit and an abort are the program's own decision, which its last line may explain.
        (None, Some(signal)) if signal != libc::SIGABRT => ExitStatus::Signal(signal).to_string(),
        (None, _) => log.last().cloned().unwrap_or_default(),
    };
    Cause { error, ..Cause::default() }
}

impl Signature {
    /// Returns whether the signatures are equal, or differ only because one crash was logged without a stack trace.
    pub fn may_equal(&self, other: &Self) -> bool {
        let extends = |long: &Self, short: &Self| {
            let bare = short.detail.trim_end_matches(BEFORE_FUNCTIONS);
            long.detail.split_once(BEFORE_FUNCTIONS).is_some_and(|(error, _)| error == bare)
        };
        self == other || self.kind == other.kind && (extends(self, other) || extends(other, self))
    }
}

/// Removes from a message what differs between two occurrences of one failure.
pub(crate) fn without_details(message: &str) -> String {
    static REPLACEMENTS: LazyLock<Vec<(Regex, &str)>> = LazyLock::new(|| {
        let months = "Jan|Feb|Mar|Apr|May|Jun|Jul|Aug|Sep|Oct|Nov|Dec";
        let dates = format!(r"(?-u:\b({months}|Mon|Tue|Wed|Thu|Fri|Sat|Sun)\b)");
        let replacements = [
            // Only a Rust panic with a backtrace names its caller.
            (r" \(called by .*?\):", ":"),
            // Redis begins each line with its process and its role.
            ("^[0-9]+:[A-Z] ", ""),
            // These are folders, and the line and the column after a file.
            (r#"(^|[ ("'`=\[])(\.{0,2}/[^ "'`]*/)"#, "$1"),
            (r#"(?:[^ ("'`=\[]*/)?([^ /]+\.[a-z]+)(:[0-9]+)+"#, "$1"),
            // These are bytes of damaged data.
            (r"(?-u:\b)b'[^']*'|'(\\x..|\\?.)'", "…"),
            (&dates, "…"),
            // These are words with a digit, UUIDs, and lists of all of the above.
            (r"(?-u:-?\w*\d\w*(-[0-9a-f]+\b)*)", "…"),
            ("…(([-+.,:/ ]|and)*…)+", "…"),
        ];
        let compile = |(pattern, text)| (Regex::new(pattern).expect("the pattern is valid"), text);
        replacements.map(compile).into()
    });
    let mut text = message.to_owned();
    for (pattern, replacement) in &*REPLACEMENTS {
        text = pattern.replace_all(&text, *replacement).into_owned();
    }
    Vec::from_iter(text.trim_start_matches('…').split_whitespace().take(WORDS)).join(" ")
}

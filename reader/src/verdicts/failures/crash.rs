//! The signature of a crash: the server's error without numbers, and the first functions of its own code.
//!
//! Lines and folders are left out, so that a fix elsewhere and a build on another machine keep the signature.

use super::{DistinctFailure, FailureKind, Gravity, Signature};
use records::fatal_error;
use records::logs::frames::own_functions;
use records::values::exit_status::ExitStatus;
use regex::Regex;
use std::sync::LazyLock;

/// The innermost function may only be a helper that raises errors. Further callers would split one bug by its paths.
const FUNCTIONS: usize = 2;
/// A long error is cut at a place that depends on its numbers, so only its first words count.
const WORDS: usize = 24;
/// Stands between the error and its functions.
pub(super) const BEFORE_FUNCTIONS: &str = " · in ";

impl DistinctFailure {
    /// Returns the crash that an excerpt of a log shows. `signal` is the signal that ended the process.
    pub(in crate::verdicts) fn of_crash(log: &[String], signal: Option<i32>) -> Self {
        let mut functions = Vec::new();
        let mut detail = match (fatal_error::find(log), signal) {
            (Some(error), _) => {
                functions.extend(own_functions(log).into_iter().take(FUNCTIONS));
                without_details(&error.message)
            }
            // Only an exit and an abort are the program's own decision, which its last line may explain.
            (None, Some(signal)) if signal != libc::SIGABRT => {
                ExitStatus::Signal(signal).to_string()
            }
            (None, _) => log.last().map(|line| without_details(line)).unwrap_or_default(),
        };
        if !functions.is_empty() {
            detail += BEFORE_FUNCTIONS;
            detail += &functions.join(", called by ");
        }
        let title =
            format!("a node crashed: {}", if detail.is_empty() { "no output" } else { &detail });
        let signature = Signature::new(FailureKind::Crash, detail);
        let former_ids = signature.former_crash_ids();
        Self { former_ids, ..Self::new(signature, Gravity::Crash, title) }
    }

    /// Returns the failure of a server that runs after a restart, but does not become ready.
    pub(in crate::verdicts) fn not_ready() -> Self {
        let title = "a node did not become ready after a restart";
        Self::new(Signature::new(FailureKind::NotReady, ""), Gravity::Crash, title)
    }
}

impl Signature {
    /// Returns whether the signatures are equal, or differ only because one crash was logged without a stack trace.
    pub fn may_equal(&self, other: &Self) -> bool {
        let extends = |long: &Self, short: &Self| {
            long.detail.split_once(BEFORE_FUNCTIONS).is_some_and(|(error, _)| error == short.detail)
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

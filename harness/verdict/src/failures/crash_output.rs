//! What a process printed when it crashed. Nights keep it, to compare it with the entries of `[[known]]`.
//!
//! Nothing here knows the words of a language. A line is *usual* if its level is below that of an error, or if the
//! process has printed it more than once.

use super::shape::{pattern, shape};
use records::logs::crash::is_error_record;
use regex::bytes::Regex;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// How many different lines before the crash are kept, and how many characters of each.
const EARLIER_LINES: usize = 40;
const EARLIER_LINE_LIMIT: usize = 300;
/// How many lines are kept at each end of a long trace.
const END_LINES: usize = 40;

/// A line of the output, with what its form says about it.
pub(super) struct OutputLine<'a> {
    pub(super) text: &'a str,
    pub(super) shape: String,
    /// Whether its level is that of an error. `None` if it has no level.
    pub(super) is_error: Option<bool>,
    /// Whether another line has the same shape.
    pub(super) is_repeated: bool,
}

impl<'a> OutputLine<'a> {
    pub(super) fn read_all(log: &'a [String]) -> Vec<Self> {
        let shapes = Vec::from_iter(log.iter().map(|text| shape(text)));
        let line = |(text, shape): (&'a String, &String)| Self {
            text,
            shape: shape.clone(),
            is_error: is_error_record(text),
            is_repeated: shapes.iter().filter(|other| *other == shape).count() > 1,
        };
        log.iter().zip(&shapes).map(line).collect()
    }

    /// Returns whether the line has no words, or a level below that of an error.
    pub(super) fn is_notice(&self) -> bool {
        self.shape.is_empty() || self.is_error == Some(false)
    }

    pub(super) fn is_usual(&self) -> bool {
        self.is_notice() || self.is_repeated
    }
}

/// The output of one crash.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct CrashOutput {
    /// The other different lines: the repeated ones in a fixed order, and then the rest.
    earlier: Vec<String>,
    /// The lines of the crash itself, and then how the process ended.
    own: Vec<String>,
    /// The number of the signal that ended the process.
    pub(super) signal: Option<i32>,
    /// The narrowest regular expression that fits this crash with other data. Empty if nothing is known of it.
    pub pattern: String,
}

impl CrashOutput {
    /// `own` are the indexes of the crash's lines, and `telling` those of any lines that may tell it from other crashes.
    pub(super) fn new(
        lines: &[OutputLine<'_>],
        own: &[usize],
        telling: &BTreeSet<usize>,
        status: Option<String>,
        signal: Option<i32>,
    ) -> Self {
        // A line of each shape is kept, the telling and the late ones first.
        let mut earlier = Vec::from_iter((0..lines.len()).rev().filter(|at| !own.contains(at)));
        earlier.sort_by_key(|at| !telling.contains(at));
        let mut shapes = BTreeSet::from([""]);
        earlier.retain(|at| shapes.insert(&lines[*at].shape));
        earlier.truncate(EARLIER_LINES);
        // The order of repeated lines is a matter of chance.
        earlier.sort_by_key(|at| match &lines[*at] {
            line if line.is_repeated => (0, &line.shape),
            line => (1 + at, &line.shape),
        });

        let mut own = own.to_vec();
        if own.len() > 2 * END_LINES {
            own.drain(END_LINES..own.len() - END_LINES);
        }

        let text = |at: &usize| match own.contains(at) {
            true => lines[*at].text.to_owned(),
            false => lines[*at].text.chars().take(EARLIER_LINE_LIMIT).collect(),
        };
        let is_needed = |at: &&usize| telling.contains(at) || own.last() == Some(at);
        let needed = earlier.iter().chain(&own).filter(is_needed);
        let parts = Vec::from_iter(needed.map(|at| pattern(&text(at))));

        // With `(?s)`, the `.*` between two parts also matches line breaks. The status must follow the last line at
        // once, so that no further error can lie between them.
        let end = status.iter().map(|status| format!("{}$", regex::escape(status)));
        let pattern = match &parts[..] {
            [] => String::from_iter(end.map(|end| format!(r"\A{end}"))),
            _ => {
                let end = String::from_iter(end.map(|end| format!(r"[^\n]*\n{end}")));
                format!("(?s){}{end}", parts.join(".*"))
            }
        };
        let earlier = earlier.iter().map(text).collect();
        Self { earlier, own: own.iter().map(text).chain(status).collect(), signal, pattern }
    }

    /// Returns whether the lines of the crash itself fit a pattern.
    pub fn fits(&self, pattern: &Regex) -> bool {
        pattern.is_match(self.own.join("\n").as_bytes())
    }

    /// Like [`Self::fits`], with the lines before the crash too.
    pub fn fits_with_earlier_lines(&self, pattern: &Regex) -> bool {
        let all = [&self.earlier[..], &self.own].concat().join("\n");
        self.fits(pattern) || pattern.is_match(all.as_bytes())
    }
}

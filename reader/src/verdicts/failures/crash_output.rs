//! What a process printed when it crashed. Nights keep it, to compare it with the entries of `[[known]]`.

use super::last_words::OutputLine;
use super::shape::pattern;
use records::logs::crash::is_foreign_frame;
use regex::bytes::Regex;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// How many different lines before the crash are kept, and how many characters of each.
const EARLIER_LINES: usize = 20;
const EARLIER_LINE_LIMIT: usize = 300;
/// How many lines are kept at each end of a long trace.
const END_LINES: usize = 40;
/// How many lines from each end of the crash a proposed pattern has.
const PATTERN_END_LINES: usize = 3;

/// The output of one crash.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct CrashOutput {
    /// The last different lines before the crash.
    earlier: Vec<String>,
    /// The lines of the crash itself, and then the name of its signal.
    own: Vec<String>,
    pub(super) signal: Option<i32>,
    /// A regular expression that fits this crash with any data. Empty if the crash has printed nothing.
    pub pattern: String,
    /// The numbers of the source lines that raised the error, if the id leaves them out so as to outlast edits.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub source_lines: Vec<String>,
}

impl CrashOutput {
    /// `own` are the indexes of the crash's lines, and `telling` those of the lines that tell it from other crashes.
    pub(super) fn new(
        lines: &[OutputLine<'_>],
        own: &BTreeSet<usize>,
        telling: &BTreeSet<usize>,
        signal: Option<i32>,
    ) -> Self {
        // `earlier` gets the last of the other lines, one for each shape.
        let mut shapes = BTreeSet::new();
        let others = (0..lines.len()).rev().filter(|index| !own.contains(index));
        let different = others.filter(|index| shapes.insert(&lines[*index].shape));
        let cut = |index: usize| lines[index].text.chars().take(EARLIER_LINE_LIMIT).collect();
        let mut earlier = Vec::from_iter(different.take(EARLIER_LINES).map(cut));
        earlier.reverse();

        let own = own.iter().map(|index| lines[*index].text.to_owned());
        let mut own = ends(own.collect(), END_LINES);
        let telling = telling.iter().map(|index| lines[*index].text);
        let telling =
            telling.filter(|text| !is_foreign_frame(text) && own.iter().any(|kept| kept == text));
        let mut parts =
            ends(telling.map(pattern).filter(|part| !part.is_empty()).collect(), PATTERN_END_LINES);
        if let Some(name) = signal.map(super::crash::signal_name) {
            parts.push(regex::escape(&name));
            own.push(name);
        }

        // With `(?s)`, the `.*` between two parts also matches line breaks.
        let flag = if parts.len() > 1 { "(?s)" } else { "" };
        let pattern = format!("{flag}{}", parts.join(".*"));
        Self { earlier, own, signal, pattern, source_lines: Vec::new() }
    }

    /// Returns whether the lines of the crash itself fit a pattern.
    pub fn fits(&self, pattern: &Regex) -> bool {
        pattern.is_match(self.own.join("\n").as_bytes())
    }

    /// Like [`Self::fits`], with the lines before the crash.
    pub fn fits_with_earlier_lines(&self, pattern: &Regex) -> bool {
        pattern.is_match([&self.earlier[..], &self.own].concat().join("\n").as_bytes())
    }

    /// Adds the output of a further occurrence to `outputs`. Of outputs that differ only in digits, and not in
    /// their source lines, one is kept, with the earlier lines that all have.
    pub(super) fn add_to(self, outputs: &mut Vec<Self>) {
        let letters = |line: &String| line.replace(char::is_numeric, "");
        let is_alike = |kept: &&mut Self| {
            kept.source_lines == self.source_lines
                && kept.own.iter().map(letters).eq(self.own.iter().map(letters))
        };
        match outputs.iter_mut().find(is_alike) {
            Some(kept) => {
                let shared = BTreeSet::from_iter(self.earlier.iter().map(letters));
                kept.earlier.retain(|line| shared.contains(&letters(line)));
            }
            None => outputs.push(self),
        }
    }
}

/// Leaves out all but `count` items at each end.
fn ends<T>(mut items: Vec<T>, count: usize) -> Vec<T> {
    if items.len() > 2 * count {
        items.drain(count..items.len() - count);
    }
    items
}

//! The table of results. Only this module prints.

use std::fmt::Write as _;
use std::io::{self, Write as _};

/// A line of the table.
pub(crate) struct Line {
    pub(crate) what: String,
    pub(crate) ours: f64,
    /// etcd's value, or `None` if etcd is not installed.
    pub(crate) etcd: Option<f64>,
    pub(crate) unit: &'static str,
    /// The target for this cluster's value, relative to etcd's value or as an absolute limit.
    pub(crate) goal: Goal,
}

/// The target for a measured value.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Goal {
    None,
    /// At most this multiple of etcd's value.
    AtMost(f64),
    /// At least this multiple of etcd's value.
    AtLeast(f64),
    /// At most this value, independent of etcd.
    Below(f64),
}

impl Line {
    fn ratio(&self) -> Option<f64> {
        self.etcd.map(|etcd| self.ours / etcd)
    }

    fn is_met(&self) -> Option<bool> {
        match self.goal {
            Goal::None => None,
            Goal::AtMost(most) => self.ratio().map(|ratio| ratio <= most),
            Goal::AtLeast(least) => self.ratio().map(|ratio| ratio >= least),
            Goal::Below(most) => Some(self.ours <= most),
        }
    }

    fn goal_text(&self) -> String {
        let asked = match self.goal {
            Goal::None => return String::new(),
            Goal::AtMost(most) => format!("≤ {most} ×"),
            Goal::AtLeast(least) => format!("≥ {least} ×"),
            Goal::Below(most) => format!("≤ {most} {}", self.unit),
        };
        match self.is_met() {
            Some(true) => format!("{asked}: met"),
            Some(false) => format!("{asked}: **missed**"),
            None => asked,
        }
    }
}

/// Prints a line immediately, because each measurement takes a while.
pub(crate) fn print_line(line: &str) -> io::Result<()> {
    let mut out = io::stdout();
    writeln!(out, "{line}")?;
    out.flush()
}

/// Formats the table as Markdown.
pub(crate) fn markdown(lines: &[Line]) -> String {
    let mut text = String::from(
        "| measured | this cluster | etcd | ratio | asked for |\n|---|---|---|---|---|\n",
    );
    for line in lines {
        let etcd = line.etcd.map_or("–".to_owned(), |etcd| figure(etcd, line.unit));
        let ratio = line.ratio().map_or("–".to_owned(), |ratio| format!("{ratio:.2}"));
        let (ours, asked) = (figure(line.ours, line.unit), line.goal_text());
        // Writing to a string cannot fail.
        let _ = writeln!(text, "| {} | {ours} | {etcd} | {ratio} | {asked} |", line.what);
    }
    text
}

fn figure(number: f64, unit: &str) -> String {
    let number = match number {
        _ if number >= 1000.0 => count(number.round() as u64),
        _ if number >= 100.0 => format!("{number:.0}"),
        _ if number >= 10.0 => format!("{number:.1}"),
        _ => format!("{number:.2}"),
    };
    format!("{number} {unit}")
}

/// Formats a number with thousands separators: `1,000,000`.
fn count(number: u64) -> String {
    let digits = number.to_string();
    let mut text = String::new();
    for (place, digit) in digits.chars().enumerate() {
        if place > 0 && (digits.len() - place).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// Returns the median. For an even number of values, it is the mean of the middle two.
pub(crate) fn median(figures: impl Iterator<Item = f64>) -> f64 {
    let mut figures: Vec<f64> = figures.collect();
    figures.sort_by(f64::total_cmp);
    let (low, high) = (figures[(figures.len() - 1) / 2], figures[figures.len() / 2]);
    f64::midpoint(low, high)
}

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
}

impl Line {
    /// Creates a line without a value of etcd.
    pub(crate) fn alone(what: String, ours: f64, unit: &'static str) -> Line {
        Line { what, ours, etcd: None, unit }
    }

    fn ratio(&self) -> Option<f64> {
        self.etcd.map(|etcd| self.ours / etcd)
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
    let mut text = String::from("| measured | this cluster | etcd | ratio |\n|---|---|---|---|\n");
    for line in lines {
        let etcd = line.etcd.map_or("–".to_owned(), |etcd| figure(etcd, line.unit));
        let ratio = line.ratio().map_or("–".to_owned(), |ratio| format!("{ratio:.2}"));
        let ours = figure(line.ours, line.unit);
        // Writing to a string cannot fail.
        let _ = writeln!(text, "| {} | {ours} | {etcd} | {ratio} |", line.what);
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
    let low = figures[(figures.len() - 1) / 2];
    let high = figures[figures.len() / 2];
    f64::midpoint(low, high)
}

//! Draws a counterexample with characters: one row per operation, and the faults below.

use super::style::Style;
use super::wrap::{lines, padded, width};
use crate::output::drawing::{Bar, Drawing, Unit};
use crate::verdicts::{Explanation, OutcomeKind};
use records::values::text::duration;

/// The width of a compressed gap, in columns.
const GAP_WIDTH: usize = 4;
/// The maximum width of a drawing, in columns.
const WIDTH_LIMIT: usize = 120;

/// Maps the positions of a drawing to terminal columns.
struct Axis<'a> {
    drawing: &'a Drawing,
    width: usize,
}

impl Axis<'_> {
    /// Returns the column of a position. Each gap takes [`GAP_WIDTH`] columns, and the rest of the axis is linear.
    fn column(&self, at: u64) -> usize {
        let Drawing { gaps, length, .. } = self.drawing;
        let hidden: u64 = gaps.iter().map(|(from, to)| to - from).sum();
        let scale = (self.width - 1 - gaps.len() * GAP_WIDTH) as f64 / (length - hidden) as f64;
        let mut linear = at;
        let mut compressed = 0.0;
        for &(from, to) in gaps {
            let inside = at.clamp(from, to) - from;
            linear -= inside;
            compressed += inside as f64 / (to - from) as f64 * GAP_WIDTH as f64;
        }
        ((linear as f64 * scale + compressed).round() as usize).min(self.width - 1)
    }

    /// Returns the labels of both ends.
    fn labels(&self) -> String {
        let Drawing { origin, length, unit, .. } = *self.drawing;
        let (first, last) = match unit {
            Unit::Events => (format!("event {origin}"), (origin + length).to_string()),
            _ if origin == 0 => ("0".to_owned(), format!("+{}", duration(length))),
            _ => (duration(origin), format!("+{}", duration(length))),
        };
        padded(&first, self.width.saturating_sub(last.len())) + &last
    }

    /// Returns a row that is filled between two positions, with a mark in every gap.
    fn row(&self, start: u64, end: u64, fill: char) -> Vec<char> {
        let mut row = vec![' '; self.width];
        row[self.column(start)..=self.column(end.max(start))].fill(fill);
        for (from, _) in &self.drawing.gaps {
            row[self.column(*from) + GAP_WIDTH / 2] = '≈';
        }
        row
    }

    /// Returns the bar of an operation: `├───┤`. It is open on the right if the outcome is unknown.
    fn bar(&self, bar: &Bar) -> String {
        let end = bar.end.unwrap_or(self.drawing.length);
        let mut row = self.row(bar.start, end, '─');
        let (first, last) = (self.column(bar.start), self.column(end));
        row[last] = if bar.end.is_some() { '┤' } else { '>' };
        row[first] = if first == last { '│' } else { '├' };
        row.into_iter().collect()
    }
}

/// Draws a counterexample, indented by two columns.
pub(crate) fn draw(drawing: &Drawing, explanation: &Explanation, style: &Style) -> Vec<String> {
    let total = style.width().min(WIDTH_LIMIT) - 4;
    let caller_width =
        drawing.bars.iter().map(|bar| width(&style.plain(&bar.caller)) + 2).max().unwrap_or(0);
    let has_axis = drawing.unit != Unit::None;
    let longest_text =
        drawing.bars.iter().map(|bar| caller_width + width(&description(bar))).max().unwrap_or(0);
    let axis = Axis { drawing, width: axis_width(total, longest_text) };
    let left_width = if has_axis { total - axis.width } else { total };
    let mut out = Vec::new();
    // Wraps a text in the left column. Only its first line has the caller and the picture.
    let beside = |caller: &str, indent: usize, text: &str, picture: &str| -> Vec<String> {
        let keeps_paths = false;
        let parts =
            lines(&style.plain(text), left_width.saturating_sub(indent).max(8), keeps_paths);
        let rows = parts.iter().enumerate().map(|(number, part)| {
            let (caller, picture) = if number == 0 { (caller, picture) } else { ("", "") };
            let label = padded(&(padded(&style.plain(caller), indent) + part), left_width);
            format!("  {label}  {}", style.plain(picture)).trim_end().to_owned()
        });
        rows.collect()
    };
    if has_axis {
        // The labels of the axis have an empty left column.
        out.extend(beside("", 0, "", &style.dim(&axis.labels())));
    }
    for bar in &drawing.bars {
        let picture = if has_axis { axis.bar(bar) } else { String::new() };
        out.extend(beside(&bar.caller, caller_width, &description(bar), &picture));
        if explanation.culprit == Some(bar.index) {
            let objection = style.bad(&format!("✗ {}", explanation.objection));
            out.push(style.hanging(&" ".repeat(caller_width + 2), &objection));
        }
    }
    if drawing.omitted > 0 {
        out.push(style.hanging("  ", &format!("… and {} more", drawing.omitted)));
    }
    for band in &drawing.bands {
        let picture: String = axis.row(band.start, band.end, '░').into_iter().collect();
        out.extend(beside("fault", caller_width.max(7), &band.text, &picture));
    }
    out.extend(drawing.mark_legend().map(|legend| style.hanging("  ", &style.dim(legend))));
    out.extend(gap_legend(drawing).map(|legend| style.hanging("  ", &style.dim(&legend))));
    out
}

/// Returns the columns of the axis. It shrinks, down to a third of the total, if all texts then fit on one line.
fn axis_width(total: usize, longest_text: usize) -> usize {
    const LEAST_COLUMNS: usize = 24;
    let usual = total * 4 / 9;
    let least = (total / 3).max(LEAST_COLUMNS);
    let fitting = total.saturating_sub(longest_text).min(usual);
    if fitting < least { usual } else { fitting }
}

fn description(bar: &Bar) -> String {
    let outcome = match bar.outcome {
        OutcomeKind::Ok => "",
        OutcomeKind::Fail => ", failed",
        OutcomeKind::Info => ", outcome unknown",
    };
    let role = if bar.role.is_empty() { String::new() } else { format!(" ({})", bar.role) };
    format!("{}{outcome}{role}", bar.text)
}

fn gap_legend(drawing: &Drawing) -> Option<String> {
    let length = |(from, to): &(u64, u64)| match drawing.unit {
        Unit::Events => format!("{} events", to - from),
        _ => duration(to - from),
    };
    let lengths: Vec<String> = drawing.gaps.iter().map(length).collect();
    (!lengths.is_empty()).then(|| format!("≈ stands for {}", lengths.join(", then ")))
}

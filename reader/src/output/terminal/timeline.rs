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
        let length_of_gaps: u64 = gaps.iter().map(|(from, to)| to - from).sum();
        let last_column = self.width - 1;
        let linear_columns = last_column - gaps.len() * GAP_WIDTH;
        let columns_per_unit = linear_columns as f64 / (length - length_of_gaps) as f64;

        // Split the distance up to `at` into the parts outside and inside the gaps.
        let mut units_outside_gaps = at;
        let mut columns_in_gaps = 0.0;
        for &(from, to) in gaps {
            let units_in_gap = at.clamp(from, to) - from;
            let share_of_gap = units_in_gap as f64 / (to - from) as f64;
            units_outside_gaps -= units_in_gap;
            let columns = share_of_gap * GAP_WIDTH as f64;
            // A position inside a gap must not seem to touch the operations at its ends.
            let is_inside = from < at && at < to;
            columns_in_gaps +=
                if is_inside { columns.clamp(1.0, (GAP_WIDTH - 1) as f64) } else { columns };
        }
        let column = units_outside_gaps as f64 * columns_per_unit + columns_in_gaps;
        (column.round() as usize).min(last_column)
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

    /// Returns a row that is filled between two positions, with a mark in every gap from there on.
    fn row(&self, start: u64, end: u64, fill: char) -> Vec<char> {
        let mut row = vec![' '; self.width];
        row[self.column(start)..=self.column(end.max(start))].fill(fill);
        for (from, _) in self.drawing.gaps.iter().filter(|(_, to)| start < *to) {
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

/// A row of a drawing: a caller and a text in the left column, and a picture on the axis.
#[derive(Default)]
struct DrawingRow<'a> {
    caller: &'a str,
    caller_width: usize,
    text: &'a str,
    picture: &'a str,
}

impl DrawingRow<'_> {
    /// Wraps the text in the left column. Only the first line has the caller and the picture.
    fn render(&self, left_width: usize, style: &Style) -> Vec<String> {
        const MIN_TEXT_WIDTH: usize = 8;
        let text_width = left_width.saturating_sub(self.caller_width).max(MIN_TEXT_WIDTH);
        let keeps_paths = false;
        let parts = lines(&style.plain(self.text), text_width, keeps_paths);
        let mut out = Vec::new();
        for (number, part) in parts.iter().enumerate() {
            let caller = if number == 0 { self.caller } else { "" };
            let picture = if number == 0 { self.picture } else { "" };
            let left = padded(&style.plain(caller), self.caller_width) + part;
            let line = format!("  {}  {}", padded(&left, left_width), style.plain(picture));
            out.push(line.trim_end().to_owned());
        }
        out
    }
}

/// Draws a counterexample, indented by two columns.
pub(crate) fn draw(drawing: &Drawing, explanation: &Explanation, style: &Style) -> Vec<String> {
    // Two spaces precede each of the two columns.
    let total = style.width().min(WIDTH_LIMIT) - 4;
    let caller_width =
        drawing.bars.iter().map(|bar| width(&style.plain(&bar.caller)) + 2).max().unwrap_or(0);
    let has_axis = drawing.unit != Unit::None;
    let longest_text =
        drawing.bars.iter().map(|bar| caller_width + width(&description(bar))).max().unwrap_or(0);
    let axis = Axis { drawing, width: axis_width(total, longest_text) };
    let left_width = if has_axis { total - axis.width } else { total };
    let mut out = Vec::new();
    if has_axis {
        let labels = style.dim(&axis.labels());
        let row = DrawingRow { picture: &labels, ..DrawingRow::default() };
        out.extend(row.render(left_width, style));
    }
    for bar in &drawing.bars {
        let picture = if has_axis { axis.bar(bar) } else { String::new() };
        let text = description(bar);
        let row = DrawingRow { caller: &bar.caller, caller_width, text: &text, picture: &picture };
        out.extend(row.render(left_width, style));
        if bar.is_marked {
            let objection = style.bad(&format!("✗ {}", explanation.objection));
            out.push(style.hanging(&" ".repeat(caller_width + 2), &objection));
        }
    }
    if drawing.omitted > 0 {
        out.push(style.hanging("  ", &format!("… and {} more", drawing.omitted)));
    }
    for band in &drawing.bands {
        let picture: String = axis.row(band.start, band.end, '░').into_iter().collect();
        let caller_width = caller_width.max("fault  ".len());
        let row = DrawingRow { caller: "fault", caller_width, text: &band.text, picture: &picture };
        out.extend(row.render(left_width, style));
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_position_inside_a_gap_is_drawn_apart_from_both_ends() {
        let drawing = Drawing {
            unit: Unit::Time,
            origin: 0,
            length: 1020,
            gaps: vec![(10, 1010)],
            bars: Vec::new(),
            omitted: 0,
            bands: Vec::new(),
            noun: "operation",
        };
        let axis = Axis { drawing: &drawing, width: 25 };
        assert_eq!([10, 11, 1009, 1010].map(|at| axis.column(at)), [10, 11, 13, 14]);
    }
}

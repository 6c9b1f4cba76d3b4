//! Draws a counterexample with characters: one row per operation, and the faults below.
//!
//! A [`Report`](crate::Report) and the program `harness` share this drawing. It is public only for
//! that program, and may change in any release.

/// A counterexample on an axis from 0 to `length`.
#[derive(Debug, Default)]
pub struct Timeline {
    /// The labels of both ends of the axis. Without them, no axis is drawn.
    pub labels: Option<(String, String)>,
    /// The last position, at least 1.
    pub length: u64,
    /// The parts of the axis that are compressed, from [`gaps`].
    pub gaps: Vec<(u64, u64)>,
    /// The operations.
    pub bars: Vec<Bar>,
    /// The number of further operations that are not drawn.
    pub omitted: usize,
    /// The text, the start and the end of each fault.
    pub bands: Vec<(String, u64, u64)>,
    /// The lines that explain the marks in the drawing.
    pub legends: Vec<String>,
}

/// An operation.
#[derive(Debug)]
pub struct Bar {
    /// The client, and its node if known.
    pub caller: String,
    /// The operation with its answer.
    pub text: String,
    /// Why the answer is wrong, if it is.
    pub objection: Option<String>,
    /// The position of the invocation.
    pub start: u64,
    /// The position of the answer. `None` if the outcome is unknown.
    pub end: Option<u64>,
}

/// How an output measures, wraps and colours text.
pub trait Typesetter {
    /// Returns the number of columns that a line may take.
    fn columns(&self) -> usize;

    /// Returns the display width of a text.
    fn width_of(&self, text: &str) -> usize;

    /// Breaks a text into lines of at most `columns` columns.
    fn lines(&self, text: &str, columns: usize) -> Vec<String>;

    /// Returns `prefix` followed by `text`, wrapped with an indent of the prefix's width.
    fn hanging(&self, prefix: &str, text: &str) -> String;

    /// Replaces the characters that the output cannot show.
    fn plain(&self, text: &str) -> String {
        text.to_owned()
    }

    /// Marks a text as context.
    fn dim(&self, text: &str) -> String {
        text.to_owned()
    }

    /// Marks a text as a bad result.
    fn bad(&self, text: &str) -> String {
        text.to_owned()
    }

    /// Pads a text with spaces to `columns`.
    fn padded(&self, text: &str, columns: usize) -> String {
        format!("{text}{}", " ".repeat(columns.saturating_sub(self.width_of(text))))
    }
}

/// The width of a compressed gap, in columns.
const GAP_WIDTH: usize = 4;
/// The maximum width of a drawing, in columns.
const WIDTH_LIMIT: usize = 120;

/// Maps the positions of a drawing to terminal columns.
struct Axis<'a> {
    timeline: &'a Timeline,
    width: usize,
}

impl Axis<'_> {
    /// Returns the column of a position. Each gap takes [`GAP_WIDTH`] columns, and the rest of the axis is linear.
    fn column(&self, at: u64) -> usize {
        let Timeline { gaps, length, .. } = self.timeline;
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
    fn labels(&self, (first, last): &(String, String), style: &dyn Typesetter) -> String {
        style.padded(first, self.width.saturating_sub(last.len())) + last
    }

    /// Returns a row that is filled between two positions, with a mark in every gap from there on.
    fn row(&self, start: u64, end: u64, fill: char) -> Vec<char> {
        let mut row = vec![' '; self.width];
        row[self.column(start)..=self.column(end.max(start))].fill(fill);
        for (from, _) in self.timeline.gaps.iter().filter(|(_, to)| start < *to) {
            row[self.column(*from) + GAP_WIDTH / 2] = '≈';
        }
        row
    }

    /// Returns the bar of an operation: `├───┤`. It is open on the right if the outcome is unknown.
    fn bar(&self, bar: &Bar) -> String {
        let end = bar.end.unwrap_or(self.timeline.length);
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
    fn render(&self, left_width: usize, style: &dyn Typesetter) -> Vec<String> {
        const MIN_TEXT_WIDTH: usize = 8;
        let text_width = left_width.saturating_sub(self.caller_width).max(MIN_TEXT_WIDTH);
        let parts = style.lines(&style.plain(self.text), text_width);
        let mut out = Vec::new();
        for (number, part) in parts.iter().enumerate() {
            let caller = if number == 0 { self.caller } else { "" };
            let picture = if number == 0 { self.picture } else { "" };
            let left = style.padded(&style.plain(caller), self.caller_width) + part;
            let line = format!("  {}  {}", style.padded(&left, left_width), style.plain(picture));
            out.push(line.trim_end().to_owned());
        }
        out
    }
}

impl Timeline {
    /// Returns the lines of the drawing, indented by two columns.
    #[must_use]
    pub fn draw(&self, style: &dyn Typesetter) -> Vec<String> {
        // Two spaces precede each of the two columns.
        let total = style.columns().min(WIDTH_LIMIT) - 4;
        let callers = self.bars.iter().map(|bar| style.width_of(&style.plain(&bar.caller)) + 2);
        let caller_width = callers.max().unwrap_or(0);
        let texts = self.bars.iter().map(|bar| caller_width + style.width_of(&bar.text));
        let axis = Axis { timeline: self, width: axis_width(total, texts.max().unwrap_or(0)) };
        let has_axis = self.labels.is_some();
        let left_width = if has_axis { total - axis.width } else { total };

        let mut out = Vec::new();
        if let Some(labels) = &self.labels {
            let labels = style.dim(&axis.labels(labels, style));
            let row = DrawingRow { picture: &labels, ..DrawingRow::default() };
            out.extend(row.render(left_width, style));
        }
        for bar in &self.bars {
            let picture = if has_axis { axis.bar(bar) } else { String::new() };
            let row = DrawingRow {
                caller: &bar.caller,
                caller_width,
                text: &bar.text,
                picture: &picture,
            };
            out.extend(row.render(left_width, style));
            if let Some(objection) = &bar.objection {
                let objection = style.bad(&format!("✗ {objection}"));
                out.push(style.hanging(&" ".repeat(caller_width + 2), &objection));
            }
        }
        if self.omitted > 0 {
            out.push(style.hanging("  ", &format!("… and {} more", self.omitted)));
        }

        for (text, start, end) in &self.bands {
            let picture: String = axis.row(*start, *end, '░').into_iter().collect();
            let caller_width = caller_width.max("fault  ".len());
            let row = DrawingRow { caller: "fault", caller_width, text, picture: &picture };
            out.extend(row.render(left_width, style));
        }
        out.extend(self.legends.iter().map(|legend| style.hanging("  ", &style.dim(legend))));
        out
    }
}

/// Returns the columns of the axis. It shrinks, down to a third of the total, if all texts then fit on one line.
fn axis_width(total: usize, longest_text: usize) -> usize {
    const LEAST_COLUMNS: usize = 24;
    let usual = total * 4 / 9;
    let least = (total / 3).max(LEAST_COLUMNS);
    let fitting = total.saturating_sub(longest_text).min(usual);
    if fitting < least { usual } else { fitting }
}

/// Returns up to three gaps between the sorted spans. A gap counts only if it is much longer than the rest of the
/// axis.
#[must_use]
pub fn gaps(spans: &[(u64, u64)]) -> Vec<(u64, u64)> {
    const GAPS_LIMIT: usize = 3;
    /// How many times longer than the rest of the axis a gap must be.
    const LEAST_RATIO: u64 = 4;

    let mut gaps: Vec<(u64, u64)> = Vec::new();
    let mut length = 0;
    for &(start, end) in spans {
        if start > length {
            gaps.push((length, start));
        }
        length = length.max(end);
    }
    gaps.sort_by_key(|(from, to)| std::cmp::Reverse(to - from));

    // Take out the longest gaps one by one, until the last one taken dwarfs what is left of the axis.
    let mut longest = Vec::new();
    let mut remaining = length;
    for (from, to) in gaps.into_iter().take(GAPS_LIMIT) {
        longest.push((from, to));
        let gap_length = to - from;
        remaining -= gap_length;
        if remaining > 0 && gap_length / LEAST_RATIO > remaining {
            longest.sort_unstable();
            return longest;
        }
    }
    Vec::new()
}

/// Says what each gap stands for. `length` formats a length with its unit.
#[must_use]
pub fn gap_legend(gaps: &[(u64, u64)], length: &dyn Fn(u64) -> String) -> Option<String> {
    let lengths: Vec<String> = gaps.iter().map(|(from, to)| length(to - from)).collect();
    (!lengths.is_empty()).then(|| format!("≈ stands for {}", lengths.join(", then ")))
}

#[cfg(test)]
mod tests {
    use super::{Axis, Timeline, gaps};

    #[test]
    fn a_position_inside_a_gap_is_drawn_apart_from_both_ends() {
        let timeline = Timeline { length: 1020, gaps: vec![(10, 1010)], ..Timeline::default() };
        let axis = Axis { timeline: &timeline, width: 25 };
        assert_eq!(
            [10, 11, 1009, 1010].map(|at| axis.column(at)),
            [10, 11, 13, 14],
            "columns 10 and 14 are the ends of the gap"
        );
    }

    #[test]
    fn only_long_gaps_between_operations_are_compressed() {
        assert_eq!(
            gaps(&[(0, 10), (30, 40)]),
            [],
            "the gap is no longer than the rest of the axis"
        );
        assert_eq!(
            gaps(&[(0, 900), (5, 10), (905, 910)]),
            [],
            "the first operation covers the time after the second"
        );
        assert_eq!(
            gaps(&[(0, 10), (900, 910)]),
            [(10, 900)],
            "the gap is far longer than the operations"
        );
        assert_eq!(
            gaps(&[(0, 10), (900, 910), (2000, 2010)]),
            [(10, 900), (910, 2000)],
            "both gaps are far longer than the operations"
        );
    }
}

//! Draws a counterexample in the terminal. The drawing itself is in [`checker::timeline`].

use super::style::Style;
use super::wrap;
use crate::drawing::{Bar, Drawing, Unit};
use checker::timeline::{self, Timeline, Typesetter};
use records::values::text::duration;
use verdict::{Explanation, OutcomeKind};

/// The style of a stream, as a drawing needs it.
struct Terminal<'a>(&'a Style);

impl Typesetter for Terminal<'_> {
    fn columns(&self) -> usize {
        self.0.width()
    }

    fn width_of(&self, text: &str) -> usize {
        wrap::width(text)
    }

    fn lines(&self, text: &str, columns: usize) -> Vec<String> {
        let keeps_paths = false;
        wrap::lines(text, columns, keeps_paths)
    }

    fn hanging(&self, prefix: &str, text: &str) -> String {
        self.0.hanging(prefix, text)
    }

    fn plain(&self, text: &str) -> String {
        self.0.plain(text)
    }

    fn dim(&self, text: &str) -> String {
        self.0.dim(text)
    }

    fn bad(&self, text: &str) -> String {
        self.0.bad(text)
    }

    fn padded(&self, text: &str, columns: usize) -> String {
        wrap::padded(text, columns)
    }
}

/// Draws a counterexample, indented by two columns.
pub(crate) fn draw(drawing: &Drawing, explanation: &Explanation, style: &Style) -> Vec<String> {
    let bar = |bar: &Bar| timeline::Bar {
        caller: bar.caller.clone(),
        text: description(bar),
        objection: bar.is_marked.then(|| explanation.objection.clone()),
        start: bar.start,
        end: bar.end,
    };
    let gap_legend = timeline::gap_legend(&drawing.gaps, &|length| match drawing.unit {
        Unit::Events => format!("{length} events"),
        _ => duration(length),
    });
    let timeline = Timeline {
        labels: labels(drawing),
        length: drawing.length,
        gaps: drawing.gaps.clone(),
        bars: drawing.bars.iter().map(bar).collect(),
        omitted: drawing.omitted,
        bands: drawing.bands.iter().map(|band| (band.text.clone(), band.start, band.end)).collect(),
        legends: drawing.mark_legend().map(str::to_owned).into_iter().chain(gap_legend).collect(),
    };
    timeline.draw(&Terminal(style))
}

/// Returns the labels of both ends of the axis, if the drawing has one.
fn labels(drawing: &Drawing) -> Option<(String, String)> {
    let Drawing { origin, length, unit, .. } = *drawing;
    Some(match unit {
        Unit::None => return None,
        Unit::Events => (format!("event {origin}"), (origin + length).to_string()),
        Unit::Time if origin == 0 => ("0".to_owned(), format!("+{}", duration(length))),
        Unit::Time => (duration(origin), format!("+{}", duration(length))),
    })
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

//! The last lines of a series in earlier releases. The program does not print them.

use super::log;
use super::status::count;
use super::style::Style;
use super::summary::{Context, joined, next};
use crate::verdicts::{Verdict, VerdictDocument, explanation};

/// Renders the conclusion of a failed series: the headline of the first failed run, and the next steps.
pub fn series_conclusion(document: &VerdictDocument, context: &Context, style: &Style) -> String {
    let mut lines = vec![style.labelled("Failure", &explanation::headline(document))];
    lines.extend(next(document, context, style, log::is_verbose()));
    joined(lines, style)
}

/// Renders the last line of a series. `asked` is `None` if the series ran until a failure.
#[must_use]
pub fn series_totals(verdicts: &[Verdict], asked: Option<u64>, style: &Style) -> String {
    let parts: Vec<String> = [Verdict::Valid, Verdict::Invalid, Verdict::Unknown, Verdict::Error]
        .into_iter()
        .map(|wanted| (wanted, verdicts.iter().filter(|verdict| **verdict == wanted).count()))
        .filter(|(_, number)| *number > 0)
        .map(|(wanted, number)| format!("{number} {wanted}"))
        .collect();
    let done = verdicts.len() as u64;
    let of = asked.filter(|asked| *asked != done).map_or(String::new(), |all| format!(" of {all}"));
    let runs = count(done, "run");
    style.plain(&format!("────────────\n{:>12} {runs}{of}: {}\n", "Summary", parts.join(", ")))
}

/// Reports how many replays of a plan failed.
#[must_use]
pub fn recurrence(verdicts: &[Verdict], style: &Style) -> String {
    let invalid = verdicts.iter().filter(|verdict| **verdict == Verdict::Invalid).count();
    let runs = count(verdicts.len() as u64, "run");
    style.plain(&format!("{:>12} {invalid} of {runs} invalid\n", "Recurrence"))
}

//! The lines with which every format lists the distinct failures of a run.

use crate::verdicts::failures::DistinctFailure;
use records::causes::MeasuredCause;
use records::values::text::label;

/// How many failures are listed. `verdict.json` has all of them.
pub(super) const LISTED: usize = 10;
/// The maximum length of a headline in the list, in characters.
const HEADLINE_LIMIT: usize = 240;

/// Names the failure whose proof is shown.
pub(super) fn gravest(failures: &[DistinctFailure]) -> Option<String> {
    let id = failures.first()?.id();
    Some(match failures.len() {
        1 => id,
        count @ ..=LISTED => format!("{id}, the gravest of {count}"),
        count => format!("{id}, the gravest of the {count} in verdict.json"),
    })
}

/// Describes a failure without its proof.
pub(super) fn one_line(failure: &DistinctFailure) -> String {
    let mut line = label(&failure.headline, HEADLINE_LIMIT);
    if let Some(repeated) = &failure.repeated_line {
        line += &format!(" · logged {repeated}");
    }
    format!("{line} · {}", failure.id())
}

/// Returns a labelled line for each failure, followed by one for what `shrink` has measured of it.
pub(super) fn labelled(
    failures: &[DistinctFailure],
    causes: &[MeasuredCause],
) -> Vec<(&'static str, String)> {
    let mut lines = Vec::from_iter(gravest(failures).map(|text| ("Failure", text)));
    for (position, failure) in failures.iter().take(LISTED).enumerate() {
        if position > 0 {
            lines.push(("Also", one_line(failure)));
        }
        let cause = causes.iter().find(|cause| cause.id == failure.id());
        lines.extend(cause.map(|cause| ("Measured cause", format!("{} {cause}", cause.id))));
    }
    lines
}

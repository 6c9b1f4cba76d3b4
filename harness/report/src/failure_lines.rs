//! The lines with which every format lists the distinct failures of a run.

use super::log_text::shape;
use records::causes::MeasuredCause;
use records::values::text::label;
use verdict::failures::{FailureKind, Finding};

/// How many failures are listed. `verdict.json` has all of them.
pub(super) const LISTED: usize = 10;
/// The maximum length of a headline in the list, in characters.
const HEADLINE_LIMIT: usize = 240;

/// Names the failure whose proof is shown.
pub(super) fn gravest(failures: &[Finding]) -> Option<String> {
    let first = failures.first()?;
    let id = match first.signature.kind {
        // The name under which the literature knows the anomaly.
        FailureKind::Anomaly => format!("{} ({})", first.id(), first.signature.detail),
        _ => first.id(),
    };
    Some(match failures.len() {
        1 => id,
        count @ ..=LISTED => format!("{id}, the gravest of {count}"),
        count => format!("{id}, the gravest of the {count} in the output of --json"),
    })
}

/// Describes a failure without its proof.
pub(super) fn one_line(failure: &Finding) -> String {
    let words = Vec::from_iter(failure.headline.split(' ').map(without_folders));
    let mut line = label(&words.join(" "), HEADLINE_LIMIT);
    // An error may also be the repeated line, with another count and other numbers.
    let text_shape =
        |quote: &String| quote.split_once(": ").map(|(_, text)| shape(text.as_bytes()));
    let errors = &failure.logged_errors;
    let is_new =
        |quote: &&String| errors.iter().all(|error| text_shape(error) != text_shape(quote));
    for quote in errors.iter().chain(failure.repeated_line.iter().filter(is_new)) {
        line += &format!(" · logged {quote}");
    }
    format!("{line} · {}", failure.id())
}

/// Shortens a source location such as `(/usr/lib/json.py:3,` to its file.
fn without_folders(word: &str) -> String {
    match (word.split_once('/'), word.rsplit_once('/')) {
        (Some((start @ ("" | "("), _)), Some((_, file))) if file.contains(':') => {
            format!("{start}{file}")
        }
        _ => word.to_owned(),
    }
}

/// Returns a labelled line for each failure, followed by one for what `shrink` has measured of it.
pub(super) fn labelled(
    failures: &[Finding],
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

#[cfg(test)]
mod tests {
    use super::*;
    use verdict::Reason;

    #[test]
    fn an_anomaly_is_named_beside_its_id() {
        let mut anomaly = Finding::of_answer_kind(FailureKind::Anomaly);
        anomaly.signature.detail = "G2-item".to_owned();
        assert_eq!(gravest(&[anomaly.clone()]), Some(format!("{} (G2-item)", anomaly.id())));
    }

    #[test]
    fn each_further_failure_has_a_line_and_its_measured_cause() {
        let [wrong, mut stall] = [Reason::WrongData, Reason::NotServed].map(Finding::of_reason);
        stall.headline = "stuck (/src/db.py:3)".to_owned();
        stall.repeated_line = Some("9 times n1: no leader".to_owned());
        stall.logged_errors = vec!["once n2: KeyError: 7".to_owned()];
        let cause = MeasuredCause { id: stall.id(), ..MeasuredCause::default() };

        // `not-served-bcd590` is the id of the stall.
        let expected = [
            ("Failure", format!("{}, the gravest of 2", wrong.id())),
            (
                "Also",
                "stuck (db.py:3) · logged once n2: KeyError: 7 · logged 9 times n1: no leader · not-served-bcd590".to_owned(),
            ),
            ("Measured cause", format!("not-served-bcd590 {cause}")),
        ];
        assert_eq!(labelled(&[wrong, stall.clone()], &[cause]), expected);

        stall.repeated_line = Some("9 times n1: KeyError: 8".to_owned());
        assert_eq!(
            one_line(&stall).matches("KeyError").count(),
            1,
            "an error that is also the repeated line is quoted once"
        );
    }
}

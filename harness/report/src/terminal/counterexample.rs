//! Prints a failure: its headline, the drawing, the reason, the fault and the id.
//!
//! What repeats the drawing, or only counts, is left to `--verbose`.

use super::status::thousands;
use super::style::Style;
use super::timeline;
use crate::drawing::{Drawing, Unit};
use crate::{exchanges, exhibits, failure_lines};
use records::values::text::{counted, label, printable};
use std::collections::BTreeSet;
use verdict::explanation::{self, Origin};
use verdict::{Check, CheckName, Explanation, Verdict, VerdictDocument};

/// For how many operations the exchanges are shown without `--verbose`.
const SHOWN_EXCHANGES: usize = 2;

/// Renders the gravest failure with its proof, and a row for each other failure. Without a failure, there
/// are at most exchanges.
pub(super) fn lines(document: &VerdictDocument, is_verbose: bool, style: &Style) -> Vec<String> {
    let mut lines = exchange_lines(document, is_verbose, style);
    let Some(check) = document.gravest_check() else { return lines };
    let explanation = explanation::first(document).map(|(_, explanation)| explanation);

    let headline = explanation.as_ref().map_or(check.headline(), |text| &text.headline);
    lines.extend([String::new(), row(check, headline, style)]);
    lines.extend(exhibit_lines(document, style));
    if let Some(explanation) = &explanation {
        lines.extend(proof_lines(check, explanation, document, is_verbose, style));
    }

    // Among several rules of a check, the broken one is the reason.
    let shows_promise = is_verbose || check.details.broken_rule.is_some();
    let mut labelled = Vec::new();
    if shows_promise && check.verdict() == Verdict::Invalid {
        let promise = explanation.map(|explanation| explanation.promise);
        let promise = promise.unwrap_or_else(|| explanation::promise(check, None));
        labelled.push(("Broken promise", promise));
    }
    labelled.extend(Origin::fault_lines(&document.checks));
    if is_verbose {
        labelled.extend(Origin::detail_lines(&document.checks));
    }
    for (name, text) in labelled {
        lines.push(style.hanging("  ", &format!("{name}: {}", printable(&text))));
    }

    lines.extend(list(document, style));
    lines.push(String::new());
    lines.dedup_by(|a, b| a.is_empty() && b.is_empty());
    lines
}

/// Names the gravest failure, and gives a row to each other one. An invalid check that adds no failure also gets a row.
fn list(document: &VerdictDocument, style: &Style) -> Vec<String> {
    let failures = &document.failures;
    let mut lines = Vec::new();
    // A history from a file has one check, and no command takes its id.
    if document.checks.len() > 1 || failures.len() > 1 {
        let gravest = failure_lines::gravest(failures);
        lines.extend(
            gravest.map(|text| style.hanging("  ", &format!("Failure: {}", printable(&text)))),
        );
    }
    lines.push(String::new());
    for failure in failures.iter().take(failure_lines::LISTED).skip(1) {
        let text = failure_lines::one_line(failure);
        lines.extend(failure.check_in(document).map(|check| row(check, &text, style)));
    }
    for check in document.checks.iter().filter(|check| check.verdict() == Verdict::Invalid) {
        if failures.iter().all(|failure| failure.check != check.name) {
            lines.push(row(check, check.headline(), style));
        }
    }
    lines
}

/// Renders the first violation of a check: its drawing, and why it is wrong.
fn proof_lines(
    check: &Check,
    explanation: &Explanation,
    document: &VerdictDocument,
    is_verbose: bool,
    style: &Style,
) -> Vec<String> {
    let paragraph = |text: &str| style.hanging("  ", text);
    let mut lines = Vec::new();
    let violation = &check.violations[0];
    let drawing = Drawing::new(check, 0, explanation);
    let is_drawn = !drawing.bars.is_empty();
    if is_drawn {
        lines.push(paragraph(&style.dim(&caption(check, &drawing, document))));
        lines.extend(timeline::draw(&drawing, explanation, style));
    }
    lines.push(String::new());

    // A reason that only repeats the objection in the drawing is usually left out.
    let shows_all_reasons = is_verbose || drawing.omitted > 0;
    let is_shown = |sentence: &&String| {
        shows_all_reasons || !explanation::repeats_objection(sentence, violation, explanation)
    };
    lines.extend(explanation.reasons.iter().filter(is_shown).map(|sentence| paragraph(sentence)));

    // The drawing of a run has the roles of the nodes. Without a run, the circumstances name the faults.
    let are_circumstances_drawn = is_drawn && check.details.origin.is_some();
    if is_verbose || !are_circumstances_drawn {
        lines.extend(explanation.circumstances.iter().map(|sentence| paragraph(sentence)));
    }
    if is_verbose {
        lines.extend(others(check).map(|others| paragraph(&style.dim(&others))));
    }
    lines
}

/// Renders each exhibit under its title, between blank lines.
fn exhibit_lines(document: &VerdictDocument, style: &Style) -> Vec<String> {
    let mut lines = Vec::new();
    for exhibit in exhibits::stored(&document.checks) {
        lines.push(String::new());
        lines.push(style.hanging("  ", &style.dim(&printable(&exhibit.title))));
        for line in exhibits::text(&exhibit) {
            // The rest of a long line is indented further, so that it does not look like the next line.
            let wrapped = style.hanging("      ", &line);
            lines.push(wrapped.trim_prefix("  ").to_owned());
        }
        lines.push(String::new());
    }
    lines
}

/// Renders what the clients sent and received. Without `--verbose`, only the first ones with a repeat are shown. If no
/// fault came before the failure, the description of the client may be wrong, so the first exchanges are shown too.
fn exchange_lines(document: &VerdictDocument, is_verbose: bool, style: &Style) -> Vec<String> {
    let mut shown = exchanges::stored(&document.checks);
    if !is_verbose {
        let follows_fault =
            document.failures.first().is_some_and(|first| !first.faults_before.is_empty());
        let kept = if follows_fault { 0 } else { SHOWN_EXCHANGES.min(shown.len()) };
        let rest = shown.split_off(kept);
        shown
            .extend(rest.into_iter().filter(exchanges::Exchange::has_repeat).take(SHOWN_EXCHANGES));
    }
    if shown.is_empty() {
        return Vec::new();
    }

    let mut lines = vec![String::new(), style.hanging("  ", &style.dim(exchanges::TITLE))];
    for exchange in shown {
        lines.push(style.hanging("  ", &printable(&exchange.operation)));
        lines.extend(
            exchange
                .lines
                .iter()
                .map(|line| style.hanging("    ", &label(line, exchanges::LINE_LIMIT))),
        );
    }
    lines.push(String::new());
    lines
}

fn caption(check: &Check, drawing: &Drawing, document: &VerdictDocument) -> String {
    let violation = &check.violations[0];
    let keys =
        BTreeSet::from_iter(check.violations.iter().map(|violation| &violation.key)).len() as u64;
    let others =
        if keys > 1 { format!(" ({} failed)", counted(keys, "key")) } else { String::new() };
    let key =
        violation.key.as_ref().map_or(String::new(), |key| format!(", on key {}", label(key, 36)));
    let total = counted(document.totals().total(), drawing.noun);
    let axis = match drawing.unit {
        Unit::Time => "",
        Unit::Events => "; no clock was used",
        Unit::None => "; the history has no times",
    };
    let size = if violation.exact { "" } else { "; it may not be the smallest" };
    let doubt = if violation.unconfirmed { "; a second search could not confirm it" } else { "" };
    let shown = thousands((drawing.bars.len() + drawing.omitted) as u64);
    format!("Counterexample: {shown} of {total}{key}{others}{axis}{size}{doubt}")
}

/// Returns a sentence about what the check has found besides its first violation.
fn others(check: &Check) -> Option<String> {
    let (shown, others) = check.violations.split_first()?;
    // Unless the proof is about an order or has no operations, the check's message sums up the whole history: it
    // names the anomalies, or counts what is wrong.
    let sums_up = !check.is(CheckName::Linearizable)
        && shown.blocked.is_empty()
        && !shown.operations.is_empty();
    let number = counted(check.violations.len() as u64, "violation");
    if sums_up && !others.is_empty() || !check.details.wrong_answers.is_empty() {
        return Some(format!("In all, {number}: {}.", printable(&check.message)));
    }
    // Violations on other keys need no sentence, because the caption counts the failed keys.
    let is_uncounted = !others.is_empty() && others.iter().all(|other| other.key == shown.key);
    is_uncounted.then(|| format!("This is the first of {number}."))
}

/// Returns the name and the verdict of a check, followed by `text`.
fn row(check: &Check, text: &str, style: &Style) -> String {
    aligned_row(check, text, 0, style)
}

/// Like [`row`], among rows whose longest name has `longest_title` characters.
pub(super) fn aligned_row(
    check: &Check,
    text: &str,
    longest_title: usize,
    style: &Style,
) -> String {
    let width = longest_title.max(12);
    let word = check.verdict().to_string();
    let word = if check.verdict() == Verdict::Invalid { word.to_uppercase() } else { word };
    let word = style.ruling(check.verdict(), &format!("{word:<7}"));
    style.hanging(&format!("  {:<width$}  {word}  ", check.title()), &printable(text))
}

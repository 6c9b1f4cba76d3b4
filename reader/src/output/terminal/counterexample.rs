//! The first violation of a verdict: its headline, its drawing and its proof.

use super::status::{count, thousands};
use super::style::Style;
use super::timeline;
use crate::output::drawing::{Drawing, Unit};
use crate::values::text::{label, printable};
use crate::verdicts::{VerdictDocument, Violation, explanation};
use std::collections::BTreeSet;

/// Renders the first violation, surrounded by blank lines. Returns nothing if there is no violation.
pub(super) fn lines(document: &VerdictDocument, style: &Style) -> Vec<String> {
    let Some((check, explanation)) = explanation::first(document) else { return Vec::new() };
    let (violation, drawing) = (&check.violations[0], Drawing::new(check, 0, &explanation));
    let paragraph = |text: &str| style.hanging("  ", text);
    let mut lines = vec![
        String::new(),
        paragraph(&style.bad(&explanation.headline)),
        paragraph(&format!("Broken promise: {}", explanation.promise)),
    ];
    let origin = explanation::Origin::lines(&document.checks);
    lines.extend(
        origin.iter().map(|(name, text)| paragraph(&format!("{name}: {}", printable(text)))),
    );
    lines.push(String::new());
    if !violation.operations.is_empty() {
        lines.push(paragraph(&style.dim(&caption(violation, &drawing, document))));
        lines.extend(timeline::draw(&drawing, &explanation, style));
    }
    lines.push(String::new());
    let sentences = explanation.reasons.iter().chain(&explanation.circumstances);
    lines.extend(sentences.map(|sentence| paragraph(sentence)));
    lines.extend(others(violation, document).map(|others| paragraph(&style.dim(&others))));
    lines.push(String::new());
    lines.dedup_by(|one, other| one.is_empty() && other.is_empty());
    lines
}

fn caption(violation: &Violation, drawing: &Drawing, document: &VerdictDocument) -> String {
    let key =
        violation.key.as_ref().map_or(String::new(), |key| format!(", on key {}", label(key, 36)));
    let total = count(document.totals().total(), drawing.noun);
    let axis = match drawing.unit {
        Unit::Time => "",
        Unit::Events => "; no clock was used",
        Unit::None => "; the history has no times",
    };
    let size = if violation.exact { "" } else { "; it may not be the smallest" };
    let shown = thousands(violation.operations.len() as u64);
    format!("Counterexample: {shown} of {total}{key}{axis}{size}")
}

/// Returns a sentence about the violations that are not shown, or `None` if there are no others.
fn others(shown: &Violation, document: &VerdictDocument) -> Option<String> {
    let others: Vec<&Violation> = document.violations().skip(1).collect();
    let keys = others.iter().map(|other| &other.key).filter(|key| **key != shown.key);
    let keys: BTreeSet<&Option<String>> = keys.collect();
    match (keys.len() as u64, others.len() as u64) {
        (0, 0) => None,
        (0, 1) => Some("There is 1 other violation.".to_owned()),
        (0, more) => Some(format!("There are {more} other violations.")),
        (keys, _) => Some(format!("And {} cannot be explained either.", count(keys, "other key"))),
    }
}

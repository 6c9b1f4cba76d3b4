//! The table of isolation levels or consistency models, for a history that does not keep its promise.

use super::style::Style;
use crate::values::text::printable;
use crate::verdicts::explanation::LevelTable;
use crate::verdicts::{Check, Verdict};

/// Returns a title and a line for each group of levels with the same result.
pub(super) fn table(check: &Check, style: &Style) -> Vec<String> {
    let shown = check.violations.iter().take(1).flat_map(|violation| &violation.operations);
    let shown = Vec::from_iter(shown.map(|row| row.operation));
    let Some(LevelTable { title, rows, proof }) = LevelTable::of(check, &shown) else {
        return Vec::new();
    };
    let mut lines = vec![String::new(), format!("  {title}")];
    for row in rows {
        let result = style.ruling(row.verdict, &format!("{:<8}", row.result()));
        lines.push(style.hanging(&format!("  {result}  "), &printable(&row.text())));
    }
    lines.extend(proof.map(|proof| style.hanging("  ", &printable(&proof))));
    lines
}

/// Returns the strongest level that holds, and the flag that checks it. If no level is known to hold, returns a
/// sentence that says so.
pub(super) fn strongest(check: &Check) -> Option<String> {
    let strongest = check.facts.get("strongest_level")?;
    if check.verdict == Verdict::Valid {
        return None;
    }
    Some(match strongest.as_str() {
        Some(level) => {
            format!("{level} is the strongest level that holds: `--consistency {level}`")
        }
        None => "no weaker level is known to hold".to_owned(),
    })
}

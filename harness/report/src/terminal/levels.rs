//! The table of isolation levels or consistency models, for a history that does not keep its promise.

use super::style::Style;
use records::values::text::printable;
use verdict::Check;
use verdict::explanation::LevelTable;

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

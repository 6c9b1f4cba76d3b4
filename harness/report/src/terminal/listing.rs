//! Renders a list as two columns: a name, and one sentence about it.

use super::style::Style;

/// Renders one line for each row, with the names aligned.
#[must_use]
pub fn render(rows: &[(String, String)], style: &Style) -> String {
    let width = rows.iter().map(|(name, _)| name.chars().count()).max().unwrap_or(0);
    let mut text = String::new();
    for (name, about) in rows {
        let name = style.path(&format!("{name:<width$}"));
        text.push_str(&style.unbroken_in_pipes().hanging(&format!("{name}  "), about));
        text.push('\n');
    }
    style.plain(&text)
}

//! The wording and the line breaks of a report.

use crate::timeline::Typesetter;

/// Formats a number of operations.
pub(super) fn count(operations: usize) -> String {
    format!("{operations} operation{}", if operations == 1 { "" } else { "s" })
}

/// Names a key after a comma. Empty if the history was not split.
pub(super) fn on_key(key: Option<&str>) -> String {
    key.map_or_else(String::new, |key| format!(", on key {key}"))
}

/// Indents a text, and breaks it into lines.
pub(super) fn paragraph(text: &str) -> String {
    PlainText.hanging("  ", text)
}

/// Text of 80 columns without colours, as the message of a panic needs it.
pub(super) struct PlainText;

impl Typesetter for PlainText {
    fn columns(&self) -> usize {
        80
    }

    fn width_of(&self, text: &str) -> usize {
        text.chars().count()
    }

    fn lines(&self, text: &str, columns: usize) -> Vec<String> {
        let mut lines = Vec::new();
        let mut rest = text;
        while let Some((limit, next)) = rest.char_indices().nth(columns) {
            // A word that is longer than a line is broken between characters.
            let space = rest[..limit + next.len_utf8()].rfind(' ').filter(|at| *at > 0);
            let (line, after) = rest.split_at(space.unwrap_or(limit));
            lines.push(line.to_owned());
            rest = after.trim_prefix(' ');
        }
        lines.push(rest.to_owned());
        lines
    }

    fn hanging(&self, prefix: &str, text: &str) -> String {
        let indent = self.width_of(prefix);
        let lines = self.lines(text, self.columns() - indent);
        prefix.to_owned() + &lines.join(&format!("\n{}", " ".repeat(indent)))
    }
}

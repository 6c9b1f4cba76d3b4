//! Turns a page of the manual into plain text of a given width.
//!
//! Only the Markdown that the manual uses is understood, in which a paragraph is one line. Code is neither wrapped nor
//! indented, so that it can be pasted.

use crate::terminal::style::Style;
use regex::{Captures, Regex};
use std::sync::LazyLock;
use unicode_width::UnicodeWidthStr;

/// A span of code, which stays as it is, or else a link, a picture, a comment or the marks of bold text.
static INLINE: LazyLock<Regex> = LazyLock::new(|| {
    let link = r"(?<picture>!)?\[(?<text>(?:`[^`]*`|[^\]`])*)\]\((?<target>[^) ]+)\)";
    Regex::new(&format!(r"(?<code>`[^`]*`)|{link}|<!--.*?-->|\*\*")).expect("a valid pattern")
});
/// The start of a list item or a quotation, or the indent of a paragraph within an item.
static MARKER: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"^ *(?:[-*>] |[0-9]+\. )?").expect("a valid pattern"));

/// Renders one page.
pub(super) struct Renderer<'a> {
    pub(super) columns: usize,
    /// Returns what to show for the target of a link, or `None` if its text is enough.
    pub(super) reference: &'a dyn Fn(&str) -> Option<String>,
}

impl Renderer<'_> {
    pub(super) fn render(&self, page: &str) -> String {
        let is_fence = |line: &str| line.trim_start().starts_with("```");
        let mut text = String::new();
        let mut lines = page.lines().peekable();

        while let Some(line) = lines.next() {
            if is_fence(line) {
                let rule = "─".repeat(self.columns.min(40)) + "\n";
                text += &rule;
                text.extend(
                    lines.by_ref().take_while(|line| !is_fence(line)).flat_map(|line| [line, "\n"]),
                );
                text += &rule;
            } else if line.starts_with('|') {
                let mut rows = vec![self.cells(line)];
                // The second line only separates the head.
                lines.next();
                while let Some(row) = lines.next_if(|line| line.starts_with('|')) {
                    rows.push(self.cells(row));
                }
                text += &self.table(&rows);
            } else if let Some((marks, title)) =
                line.split_once(' ').filter(|_| line.starts_with('#'))
            {
                text += &self.heading(marks.len(), title);
            } else {
                let (marker, rest) =
                    line.split_at(MARKER.find(line).map_or(0, |marker| marker.end()));
                let paragraph = self.wrapped(marker, &self.inline(rest));
                // A picture or a comment leaves no gap.
                if paragraph != "\n" || !text.ends_with("\n\n") {
                    text += &paragraph;
                }
            }
        }
        text
    }

    fn heading(&self, level: usize, title: &str) -> String {
        let title = self.inline(title);
        let underline = match level {
            1 => "=",
            2 => "-",
            _ => ".",
        };
        self.wrapped("", &title) + &underline.repeat(title.width().min(self.columns)) + "\n"
    }

    fn inline(&self, text: &str) -> String {
        let replace = |found: &Captures<'_>| {
            if let Some(code) = found.name("code") {
                return code.as_str().to_owned();
            }
            // A picture is left out.
            let Some(text) = found.name("text").filter(|_| found.name("picture").is_none()) else {
                return String::new();
            };
            let text = text.as_str();
            match (self.reference)(&found["target"]) {
                Some(reference) if reference != text.trim_matches('`') => {
                    format!("{text} ({reference})")
                }
                _ => text.to_owned(),
            }
        };
        INLINE.replace_all(text, replace).into_owned()
    }

    fn cells(&self, row: &str) -> Vec<String> {
        let row = row.trim().replace("\\|", "\0");
        let row = row.trim_prefix('|');
        let cells = row.trim_suffix('|').split('|');
        cells.map(|cell| self.inline(&cell.trim().replace('\0', "|"))).collect()
    }

    /// Aligns the columns of a table if they fit. Otherwise each row becomes a paragraph below its first cell.
    fn table(&self, rows: &[Vec<String>]) -> String {
        let head = &rows[0];
        let width_of =
            |column: usize| rows.iter().filter_map(|row| Some(row.get(column)?.width())).max();
        let widths = Vec::from_iter((0..head.len()).filter_map(width_of));
        // Two spaces follow each column but the last.
        let fits = widths.iter().map(|width| width + 2).sum::<usize>() <= self.columns + 2;
        if !fits || rows.iter().flatten().any(|cell| cell.contains("<br>")) {
            return Vec::from_iter(rows[1..].iter().map(|row| self.row_as_paragraph(head, row)))
                .join("\n");
        }

        let aligned = |row: &Vec<String>| {
            let padded = row
                .iter()
                .zip(&widths)
                .map(|(cell, width)| cell.clone() + &" ".repeat(width + 2 - cell.width()));
            padded.collect::<String>().trim_end().to_owned() + "\n"
        };
        let rule = Vec::from_iter(widths.iter().map(|width| "─".repeat(*width)));
        [head, &rule].into_iter().chain(&rows[1..]).map(aligned).collect()
    }

    fn row_as_paragraph(&self, head: &[String], row: &[String]) -> String {
        let mut text = self.wrapped("", &row[0].replace("<br>", " "));
        for (title, cell) in head.iter().zip(row).skip(1).filter(|(_, cell)| !cell.is_empty()) {
            // With two columns, the second explains the first, and needs no title.
            let cell = if head.len() > 2 && !title.is_empty() {
                format!("{title}: {cell}")
            } else {
                cell.clone()
            };
            let marker = if head.len() > 2 { "  - " } else { "    " };
            text.extend(cell.split("<br>").map(|line| self.wrapped(marker, line)));
        }
        text
    }

    fn wrapped(&self, marker: &str, text: &str) -> String {
        Style { columns: Some(self.columns), ..Style::default() }.hanging(marker, text) + "\n"
    }
}

#[cfg(test)]
mod tests {
    use super::Renderer;

    fn render(page: &str) -> String {
        let reference = |target: &str| target.strip_suffix(".md").map(|name| format!("see {name}"));
        Renderer { columns: 50, reference: &reference }.render(page)
    }

    #[test]
    fn markup_becomes_plain_text() {
        for (page, text, why) in [
            ("## A `b`", "A `b`\n-----\n", "a heading is underlined"),
            (
                "**A** [b](c.md), [d](#e)",
                "A b (see c), d\n",
                "a link within the page needs no reference",
            ),
            ("`a**b` `[c](d.md)`", "`a**b` `[c](d.md)`\n", "code has no markup"),
            ("[`a[0]`](c.md)", "`a[0]` (see c)\n", "the text of a link may be code"),
            ("a\n\n![b](c.png)\n\n<!-- d -->\n\ne", "a\n\ne\n", "a terminal shows no pictures"),
            (
                "| a | b |\n|---|---|\n| c\\|d | e |",
                "a    b\n───  ─\nc|d  e\n",
                "a narrow table stays a table",
            ),
        ] {
            assert_eq!(render(page), text, "{why}");
        }
    }

    #[test]
    fn what_is_too_wide_is_wrapped_except_code() {
        let long = ["word"; 11].join(" ");
        let nine = ["word"; 9].join(" ");
        // The continuation is indented like the text of the item.
        assert_eq!(render(&format!("1. {long}")), format!("1. {nine}\n   word word\n"));
        let table = format!("| a | b | c |\n|-|-|-|\n| d | e | {long} |");
        // `nine[5..]` is eight words: the longer prefix leaves room for one word less.
        assert_eq!(
            render(&table),
            format!("d\n  - b: e\n  - c: {}\n    word word word\n", &nine[5..])
        );
        assert!(render(&format!("```sh\n# {long}\n```")).contains(&format!("\n# {long}\n")));
    }
}

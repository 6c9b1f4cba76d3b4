//! The first screen and the checks of a report as Markdown, for an issue or the summary of a CI job.

use super::PageInputs;
use super::content::{Page, ViolationPanel};
use crate::exhibits;
use crate::terminal::style::Style;
use crate::terminal::timeline;
use records::values::text::printable;
use verdict::Check;
use verdict::explanation::{Origin, ShownChecks};

pub(crate) fn markdown(inputs: &PageInputs, page: &Page) -> String {
    let mut blocks = first_screen(inputs, page);
    let checks = ShownChecks::new(&page.checks);
    let rows = checks.rows.iter().map(|check| {
        [check.title().to_owned(), check.verdict().to_string(), check.message.clone()]
    });
    blocks.push(table(["check", "verdict", "finding"], rows));
    let doubts = checks.rows.iter().flat_map(Check::further_doubts);
    blocks.extend(doubts.map(|doubt| format!("Doubt: {}", escape(&doubt.text))));
    blocks.extend(checks.skipped.iter().map(|line| format!("{}.", escape(line))));
    blocks.extend(page.notes.iter().map(|note| format!("Note: {}", escape(note))));
    let settings: String =
        page.facts.iter().map(|fact| format!(" · {}: {}", fact.name, fact.value)).collect();
    blocks.push(escape(&format!("{}{settings}", page.run)));
    let commands = Vec::from_iter(inputs.commands().into_iter().map(|(_, command)| command));
    if !commands.is_empty() {
        blocks.push(fenced("sh", &commands.join("\n")));
    }
    blocks.retain(|block| !block.is_empty());
    blocks.join("\n\n") + "\n"
}

/// Returns the title and the evidence for the verdict, as blocks of Markdown.
fn first_screen(inputs: &PageInputs, page: &Page) -> Vec<String> {
    let mut blocks = vec![format!("### {}", escape(&page.title))];
    if let Some(promise) = &page.promise {
        blocks.push(format!("**Broken promise:** {}", escape(promise)));
    }
    let origin = [inputs.failure_lines(&page.checks), Origin::detail_lines(&page.checks)].concat();
    blocks.extend(origin.iter().map(|(name, text)| format!("**{name}:** {}", escape(text))));
    for exhibit in exhibits::stored(&page.checks) {
        blocks.push(format!("**{}**", escape(&exhibit.title)));
        blocks.push(fenced("text", &exhibits::text(&exhibit).join("\n")));
    }
    match page.violations.first() {
        Some(violation) => blocks.extend(proof(violation)),
        None => blocks.extend(page.paragraph.iter().map(|sentence| escape(sentence))),
    }
    blocks
}

fn proof(violation: &ViolationPanel) -> [String; 2] {
    let explanation = &violation.explanation;
    let drawing = timeline::draw(&violation.drawing, explanation, &Style::default()).join("\n");
    let sentences = explanation.reasons.iter().chain(&explanation.circumstances);
    let sentences: Vec<String> =
        sentences.map(|sentence| format!("- {}", escape(sentence))).collect();
    let drawing = (!violation.drawing.bars.is_empty()).then(|| fenced("text", &drawing));
    [drawing.unwrap_or_default(), sentences.join("\n")]
}

/// Returns a block of code. The fence is longer than any run of backticks in the text, which thus cannot close it.
fn fenced(language: &str, text: &str) -> String {
    let longest = text.split(|c| c != '`').map(str::len).max().unwrap_or(0);
    let fence = "`".repeat(longest.max(2) + 1);
    format!("{fence}{language}\n{text}\n{fence}")
}

/// Returns a table of plain texts, or nothing if there are no rows.
pub fn table<const N: usize>(heads: [&str; N], rows: impl Iterator<Item = [String; N]>) -> String {
    let rows: String =
        rows.map(|row| format!("\n| {} |", row.map(|cell| escape(&cell)).join(" | "))).collect();
    if rows.is_empty() {
        return rows;
    }
    format!("| {} |\n|{}{rows}", heads.join(" | "), "---|".repeat(N))
}

pub fn escape(text: &str) -> String {
    const SPECIAL: &str = "\\`*_[]<>|&~#$";
    let mut escaped = String::new();
    for c in printable(text).chars() {
        if SPECIAL.contains(c) {
            escaped.push('\\');
        }
        escaped.push(c);
    }
    escaped
}

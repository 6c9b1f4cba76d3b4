//! The output of `harness simulate`: the usual summary. The proof of a failure is the smallest sequence of actions that
//! fails, and the steps that break the promise.

use reference::simulate::ShrunkEpisode;
use report::exhibits;
use report::terminal::style::Style;
use report::terminal::summary;
use verdict::{Verdict, VerdictDocument};

/// A longer story is followed by its headline again.
const SCREEN_LINES: usize = 20;

/// Renders the whole summary. `again` is the command that repeats the simulation.
#[must_use]
pub(crate) fn render(
    document: &VerdictDocument,
    smallest: Option<&ShrunkEpisode>,
    again: &str,
    style: &Style,
) -> String {
    let mut document = document.clone();
    if let Some(smallest) = smallest {
        exhibits::attach_lines(&mut document, proof(smallest));
    }

    let bug = document.coverage.marks.keys().next().map(String::as_str);
    let workload = summary::subject("simulated", bug);
    let context = summary::SummaryContext { workload, ..summary::SummaryContext::default() };

    let mut lines = summary::findings(&document, style);
    let has_scrolled = lines.join("\n").lines().count() > SCREEN_LINES;
    lines.extend(summary::conclusion(&document, &context, style, has_scrolled));
    let word = if document.verdict == Verdict::Valid { "Seed" } else { "Again" };
    lines.push(style.command(word, again));
    summary::joined(lines, style)
}

/// Returns the actions and the steps, each under its title.
fn proof(
    ShrunkEpisode { actions, of, broken, steps }: &ShrunkEpisode,
) -> Vec<(String, Vec<String>)> {
    let mut parts = Vec::new();
    if *of > 0 {
        let title = match actions.len() {
            0 => format!("The episode fails without any of its {of} actions"),
            kept => format!("The episode fails with {kept} of its {of} actions"),
        };

        let mut lines = actions.clone();
        if actions.is_empty() {
            lines.push("Messages can still be lost or late, and syncs can be slow.".to_owned());
        }
        // The steps say this with its time.
        if steps.is_empty() {
            lines.extend(broken.iter().map(|text| format!("In the last quarter, {text}.")));
        }
        parts.push((title, lines));
    }

    if !steps.is_empty() {
        parts.push(("The steps that break the promise".to_owned(), steps.clone()));
    }
    parts
}

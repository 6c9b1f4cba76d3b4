//! The output of `harness simulate`: the usual summary and, after a failure, the smallest failing sequence of actions
//! and its last steps.

use reader::output::terminal::style::Style;
use reader::output::terminal::summary::{self, INDENT};
use reader::verdicts::{Verdict, VerdictDocument};
use runner::systems::reference::simulate::ShrunkEpisode;

/// Renders the whole summary. `again` is the command that repeats the simulation.
#[must_use]
pub fn render(
    document: &VerdictDocument,
    smallest: Option<&ShrunkEpisode>,
    again: &str,
    style: &Style,
) -> String {
    let context =
        summary::Context { workload: "simulated".to_owned(), ..summary::Context::default() };
    let mut lines = summary::findings(document, style);
    if let Some(ShrunkEpisode { actions, of, broken, steps }) = smallest {
        lines.push(String::new());
        lines.push(format!("{:>12} {} of {of} actions are needed", "Smallest", actions.len()));
        lines.extend(actions.iter().map(|action| style.hanging(INDENT, action)));
        lines
            .extend(broken.iter().map(|text| style.hanging(INDENT, &format!("at the end {text}"))));
        lines.push(format!("{INDENT}Its last steps:"));
        lines.extend(steps.iter().map(|step| style.hanging(INDENT, &style.dim(step))));
    }
    lines.extend(summary::conclusion(document, &context, style, smallest.is_some()));
    let word = if document.verdict == Verdict::Valid { "Seed" } else { "Again" };
    lines.push(style.command(word, again));
    summary::joined(lines, style)
}

//! Summarizes a series, which is a night that has one command and no earlier nights.

use super::formats::details;
use super::html;
use super::journal::NightJournal;
use super::plan::{Combination, NightPlan};
use super::rows::rows;
use super::summary::NightSummary;
use crate::campaigns::batch::RunCommand;
use records::values::text::{counted, printable, shell_path};
use records::write_text;
use report::terminal;
use report::terminal::style::{Style, escaped};
use serde::Serialize;
use std::collections::BTreeMap;
use std::time::Duration;
use verdict::Verdict;
use verdict::failures::Gravity;

/// The name of a copy of the latest series' page.
pub(crate) const PAGE: &str = "series.html";

/// The field `series` of each line of `--json`.
#[derive(Serialize)]
pub(crate) struct SeriesCounts {
    runs: usize,
    /// How many of the runs left out classes of faults.
    steered_runs: usize,
    /// The gravest first, and among equals the most frequent.
    failures: Vec<FailureCounts>,
}

#[derive(Serialize)]
struct FailureCounts {
    id: String,
    title: String,
    gravity: Gravity,
    runs: usize,
    /// How many of the runs have only a missed write, which is counted under this failure.
    undecided_runs: usize,
    /// The folder of a run with this failure.
    example: String,
}

/// Returns the plan of a series on the system with this `name`. It has no number of seeds, because a series may end at
/// its first failure.
pub(crate) fn plan(name: &str, command: RunCommand, time: Duration) -> NightPlan {
    let combinations = vec![Combination { command, seeds: 0, time }];
    NightPlan { name: name.to_owned(), budget: None, combinations, known: BTreeMap::new() }
}

pub(crate) fn counts(journal: &NightJournal) -> SeriesCounts {
    let failures = rows(journal, &[]).into_iter().map(|row| FailureCounts {
        gravity: row.group.failure.gravity,
        runs: row.runs.len(),
        undecided_runs: row.undecided_runs,
        example: journal.run_folder(row.runs[0]).root().to_string_lossy().into_owned(),
        id: row.id,
        title: row.title,
    });
    SeriesCounts {
        runs: journal.runs.len(),
        steered_runs: journal.runs.iter().filter(|run| run.faults.is_some()).count(),
        failures: failures.collect(),
    }
}

/// Summarizes a series. Like its exit code, its verdict is that of its worst run.
pub(super) fn summary(journal: &NightJournal) -> NightSummary<'_> {
    let mut summary = NightSummary::new(journal, &[]);
    summary.verdict = journal.runs.iter().map(|run| run.verdict).fold(summary.verdict, Ord::max);
    summary
}

/// Writes the page, and returns the end of the screen. No exit code depends on the page.
pub(crate) fn publish(journal: &NightJournal, style: &Style) -> String {
    let summary = summary(journal);
    let mut lines = screen(&summary, style);
    let text = html::page(&summary);
    let own = journal.path().with_extension("html");
    let latest = journal.folder.join(PAGE);
    if let Err(error) = write_text(&own, &text).and_then(|()| write_text(&latest, &text)) {
        terminal::announce(false, "Warning", &error.to_string());
        return lines.join("\n") + "\n";
    }

    if !summary.failures.is_empty() {
        let command = format!("harness retest {}", shell_path(&own.to_string_lossy()));
        lines.push(style.command("Retest", &escaped(&command)));
    }
    lines.push(style.labelled("Page", &style.path(&latest.to_string_lossy())));
    lines.join("\n") + "\n"
}

/// Returns the failures and the verdict. Of several failures, only the page has the proofs and all commands.
pub(super) fn screen(summary: &NightSummary<'_>, style: &Style) -> Vec<String> {
    let style = style.unbroken_in_pipes();
    let failures = &summary.failures;
    let is_brief = failures.len() > 1;

    let mut lines = vec![style.plain("────────────")];
    for row in failures {
        let rate = format!("{} of {}", row.runs.len(), counted(summary.totals.runs(), "run"));
        let title = printable(&format!("{} · {}", row.id, row.title));
        lines.push(style.labelled(&style.ruling(row.verdict, &format!("{rate:>12}")), &title));
        for (label, text) in details(row) {
            let is_shown = match label {
                "Runs" => false,
                // The title of a crash has its error.
                "Example" => !is_brief || row.group.failure.gravity != Gravity::Crash,
                // These are the lines of the proof.
                "" => !is_brief,
                _ => true,
            };
            if is_shown {
                lines.push(style.labelled(label, &printable(&text)));
            }
        }

        if !is_brief {
            let report = summary.journal.run_folder(row.runs[0]).report();
            lines.push(style.labelled("Report", &style.path(&report.to_string_lossy())));
        }
        for (label, command) in summary.commands(row) {
            if !is_brief || label == "Shrink" {
                lines.push(style.command(label, &escaped(&command)));
            }
        }
        lines.push(String::new());
    }

    // The notes say what a pass does not cover.
    if summary.verdict != Verdict::Invalid {
        lines.extend(summary.notes().map(|(label, text)| style.labelled(label, &printable(&text))));
    }

    let verdict = format!("{} · {}", summary.headline(), summary.counts());
    lines.push(style.labelled(&style.verdict(summary.verdict), &verdict));
    lines
}

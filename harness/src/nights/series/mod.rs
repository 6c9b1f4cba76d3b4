//! Summarizes a series as a night that has one command and no earlier nights. `past` lists its runs for `retest`.

mod past;

pub(crate) use past::{PastRun, PastSeries};

use super::formats::details;
use super::html;
use super::journal::{FORMAT, NightHeader, NightJournal};
use super::plan::{Combination, NightPlan, RunId};
use super::record::RunRecord;
use super::rows::rows;
use super::summary::NightSummary;
use crate::args::Shard;
use crate::batch::RunCommand;
use reader::output::terminal::style::{Style, escaped};
use reader::output::terminal::{self, status::count};
use reader::verdicts::failures::Gravity;
use reader::verdicts::{Verdict, VerdictDocument};
use records::values::seed::Seed;
use records::values::text::{printable, shell_path};
use records::write_text;
use serde::Serialize;
use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

/// The page of the latest series. It is a file, because scripts take every folder of the results for a run.
pub(crate) const PAGE: &str = "series.html";

/// The runs of a series so far.
pub(crate) struct SeriesJournal(NightJournal);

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

impl SeriesJournal {
    /// Starts a series of `command` on the system with this `name`. The folders of its runs are in `results`.
    pub(crate) fn new(name: &str, command: &RunCommand, seed: Seed, results: &Path) -> Self {
        let command = command.without_secrets();
        let combinations = vec![Combination { command, seeds: 0, time: Duration::ZERO }];
        let plan =
            NightPlan { name: name.to_owned(), budget: None, combinations, known: BTreeMap::new() };
        let header = NightHeader {
            night: FORMAT,
            started: format!("{:.3}", jiff::Timestamp::now()),
            seed,
            shard: Shard::SINGLE,
            programs: Vec::new(),
            commit: None,
            files: String::new(),
            plan,
            causes: Vec::new(),
        };
        let journal = NightJournal::new(results.to_owned(), header);
        Self(NightJournal { is_series: true, has_ended: true, ..journal })
    }

    /// Adds run `number`, which counts from 0. A steered run has its own value of `--faults`.
    pub(crate) fn add(
        &mut self,
        number: u64,
        seed: Seed,
        faults: Option<String>,
        document: &VerdictDocument,
    ) {
        let planned = &mut self.0.header.plan.combinations[0];
        planned.seeds += 1;
        let command = planned.command.clone().with("seed", seed);
        let id = RunId { repetition: number, combination: 0 };
        let record = RunRecord::new(id, &command, document, &self.0.folder);
        self.0.runs.push(RunRecord { faults, ..record });
    }

    /// Notes that a signal has ended the series. `asked` is the value of `--count`.
    pub(crate) fn interrupt(&mut self, asked: Option<u64>) {
        let planned = &mut self.0.header.plan.combinations[0];
        planned.seeds = asked.unwrap_or(planned.seeds);
        self.0.gaps.insert("the series was interrupted".to_owned());
    }

    pub(crate) fn counts(&self) -> SeriesCounts {
        let journal = &self.0;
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

    /// Summarizes the series. Like its exit code, its verdict is that of its worst run.
    pub(super) fn summary(&self) -> NightSummary<'_> {
        let mut summary = NightSummary::new(&self.0, &[]);
        summary.verdict = self.0.runs.iter().map(|run| run.verdict).fold(summary.verdict, Ord::max);
        summary
    }

    /// Writes the page, and returns the end of the screen. No exit code depends on the page.
    pub(crate) fn publish(&self, style: &Style) -> String {
        let summary = self.summary();
        let mut lines = screen(&summary, style);
        let page = self.0.folder.join(PAGE);
        let written =
            past::write_list(&self.0).and_then(|()| write_text(&page, &html::page(&summary)));
        if let Err(error) = written {
            terminal::announce(false, "Warning", &error.to_string());
            return lines.join("\n") + "\n";
        }

        let page = page.to_string_lossy();
        if !summary.failures.is_empty() {
            let command = format!("harness retest {}", shell_path(&page));
            lines.push(style.command("Retest", &escaped(&command)));
        }
        lines.push(style.labelled("Page", &style.path(&page)));
        lines.join("\n") + "\n"
    }
}

/// Returns the failures and the verdict. Of several failures, only the page has the proofs and all commands.
pub(super) fn screen(summary: &NightSummary<'_>, style: &Style) -> Vec<String> {
    let style = style.unbroken_in_pipes();
    let failures = &summary.failures;
    let is_brief = failures.len() > 1;

    let mut lines = vec![style.plain("────────────")];
    for row in failures {
        let rate = format!("{} of {}", row.runs.len(), count(summary.totals.runs(), "run"));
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

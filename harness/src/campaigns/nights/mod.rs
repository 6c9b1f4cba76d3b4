//! Executes a batch of runs (a night), and summarizes it on one page.
//!
//! `plan_file` reads a plan, and `plan` distributes its runs across the shards. `execution` executes one shard: `runs`
//! gives each run its command, and appends a `record` of it to a `journal`. `merge` joins the journals of all attempts
//! at the shards. `summary` is computed from journals alone. `known` says which findings the plan accepts, and `doubts`
//! which doubts stay open; these two decide the verdict. `groups` collects the findings of each failure, `counts` says
//! how often it occurred, `shared` what its runs have in common, and `rows` gives it a status. `html` and `formats`
//! render the summary. `hunt` is a night that looks for the seeded bugs, and a `series` is a night of one command.
//! `past` lists the runs of a night or a series for `retest`.
//!
//! `entry` is an entry of `[[known]]`, and `proposal` writes one.
//!
//! Nothing here talks to another machine: a CI service starts the shards and collects their folders.

mod commit;
mod counts;
mod doubts;
mod entry;
pub(crate) mod execution;
mod formats;
mod groups;
mod html;
pub(crate) mod hunt;
pub(crate) mod journal;
mod known;
pub(crate) mod merge;
pub(crate) mod past;
pub(crate) mod plan;
pub(crate) mod plan_file;
mod proposal;
pub(crate) mod record;
mod rows;
pub(crate) mod runs;
pub(crate) mod series;
mod shared;
mod summary;

#[cfg(test)]
mod tests;

use crate::args::OutputArgs;
use journal::NightJournal;
use records::record::read_json;
use records::values::exit::{Exit, Failure};
use records::{RunFolder, write_text};
use report::terminal;
use report::terminal::style::Style;
use rows::compared_nights;
use serde_json::Value;
use std::path::Path;
use summary::NightSummary;
use verdict::Verdict;

/// The file name of a night's summary page.
pub(crate) const PAGE: &str = "index.html";
const JSON: &str = "night.json";

/// Renders the page of a night, which may still be running.
pub(crate) fn page(journal: &NightJournal) -> String {
    let results = journal.folder.parent().unwrap_or(&journal.folder);
    let journal = &journal.clone().with_causes(results);
    let earlier = compared_nights(journal, journal.earlier_nights(results));
    html::page(&NightSummary::new(journal, &earlier))
}

/// Writes the page of a run's night again, so that it shows a measured cause. Does nothing for any other run.
pub(crate) fn refresh_page(run: &RunFolder) {
    if let Some(folder) = run.root().ancestors().nth(2)
        && let Ok(journal) = NightJournal::read(folder)
        && let Err(error) = write_text(&folder.join(PAGE), &page(&journal))
    {
        terminal::announce(false, "Warning", &error.to_string());
    }
}

/// Returns the verdict of a night, its findings in one line, and the counts of its runs.
pub(crate) fn overview(journal: &NightJournal) -> (Verdict, String, String) {
    let mut summary = NightSummary::new(journal, &[]);
    // Whether the plan accepts a failure depends on the earlier journals, so take the published verdict instead of
    // reading them all.
    let published = read_json::<Value>(&journal.folder.join(JSON), "format", summary::FORMAT);
    match published.present().as_ref().and_then(|night| night["verdict"].as_str()) {
        Some("invalid") => summary.verdict = Verdict::Invalid,
        Some("valid") => summary.verdict = Verdict::Valid,
        _ => {}
    }

    let finding = match summary.split_failures() {
        _ if summary.verdict != Verdict::Invalid => summary.headline(),
        ([], _) => summary.headline(),
        ([only], _) => only.group.example().failure.headline.clone(),
        (all @ [first, ..], _) => {
            format!(
                "{} distinct failures, such as: {}",
                all.len(),
                first.group.example().failure.headline
            )
        }
    };

    let missed = summary.missed_bugs.iter().map(|bug| format!(". Not found: {bug}"));
    (summary.verdict, finding + &missed.collect::<String>(), summary.counts())
}

/// Returns the kind of each failure of a night, with the entries that its summary proposes.
#[cfg(test)]
pub(crate) fn proposed_entries(journal: &NightJournal) -> Vec<(String, String)> {
    let summary = NightSummary::new(journal, &[]);
    let rows = summary.failures.iter();
    rows.filter_map(|row| {
        Some((row.group.failure.signature.kind.to_string(), row.entry_to_paste()?))
    })
    .collect()
}

/// Writes the summary of a night in all formats, and prints it.
pub(crate) fn publish(
    journal: &NightJournal,
    results: &Path,
    output: OutputArgs,
) -> Result<Exit, Failure> {
    let journal = &journal.clone().with_causes(results);
    let earlier = compared_nights(journal, journal.earlier_nights(results));
    let summary = NightSummary::new(journal, &earlier);
    let json = format!("{:#}\n", serde_json::json!(summary));

    let mut exit = Exit::from(summary.verdict);
    for (name, text) in [
        (PAGE, &html::page(&summary)),
        ("summary.md", &formats::markdown(&summary)),
        ("junit.xml", &formats::junit(&summary)),
        (JSON, &json),
    ] {
        // A file that cannot be written must not hide a violation.
        if let Err(error) = write_text(&journal.folder.join(name), text) {
            terminal::failure(&error.into());
            exit = exit.worse(Exit::Error);
        }
    }

    let text = match output.json {
        true => json,
        false => formats::terminal(&summary, PAGE, &Style::stdout()),
    };
    Ok(terminal::print(&text, exit))
}

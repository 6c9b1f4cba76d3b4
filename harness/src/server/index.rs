//! The first page of the server: the nights, the shrunk runs and the runs of a folder.

use crate::campaigns::nights::{self, journal::NightJournal, journal::RUNS, series};
use maud::{Html, html};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use records::values::text::printable;
use records::{RunFolder, list_runs};
use report::page::markup;
use report::terminal::status::thousands;
use serde_json::Value;
use std::fs;
use std::path::{Path, PathBuf};
use verdict::judging::read_verdict;
use verdict::{VerdictDocument, explanation};

/// The characters that are escaped in a link.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'/').remove(b'.').remove(b'-');

/// Renders a table each for the nights, the shrunk runs (also those of nights) and the runs.
///
/// `results` is canonical, like the paths of `runs` and `nights`. `name` is what the user called it.
pub(super) fn page(name: &Path, results: &Path, runs: &[RunFolder], nights: &[PathBuf]) -> String {
    let link = |path: &Path| {
        let path = path.trim_prefix(results).to_string_lossy();
        utf8_percent_encode(&path, ESCAPED).to_string()
    };

    let shrunk = shrunk_runs(runs, nights);
    let has_tables_above_runs = !nights.is_empty() || !shrunk.is_empty();
    let title = format!("Runs in {}", name.display());
    let night_rows = html! { @for night in nights.iter().rev() { (night_row(night, &link)) } };
    let shrunk_rows = html! { @for run in shrunk.iter().rev() { (shrunk_row(run, &link)) } };
    let run_rows = html! { @for run in runs.iter().rev() { (run_row(run, &link)) } };

    let body = html! {
        main {
            section id="runs" {
                h1 { (printable(&title)) }
                @if results.join(series::PAGE).is_file() {
                    p { a href=(series::PAGE) { "The failures of the latest series" } }
                }
                (Html::from_already_escaped_const(include_str!("filter.html")))
                @if !nights.is_empty() {
                    h2 { "Nights" }
                    (markup::table(&["night", "verdict", "finding", "runs"], night_rows))
                }
                @if !shrunk.is_empty() {
                    h2 { "Shrunk runs" }
                    (markup::table(&["run", "verdict", "finding", "shrunk"], shrunk_rows))
                }
                @if !runs.is_empty() && has_tables_above_runs { h2 { "Runs" } }
                (markup::table(&["run", "verdict", "finding", "settings", "operations"], run_rows))
            }
        }
    };
    markup::document(&title, body, None, include_str!("filter.js"))
}

/// Returns the runs that have been shrunk: first those within `nights`, then those among `runs`.
fn shrunk_runs(runs: &[RunFolder], nights: &[PathBuf]) -> Vec<RunFolder> {
    let runs_of_nights =
        nights.iter().flat_map(|night| list_runs(&night.join(RUNS)).unwrap_or_default());
    let all_runs = runs_of_nights.chain(runs.iter().cloned());
    all_runs.filter(|run| run.shrunk_steps().is_file()).collect()
}

type Link<'a> = &'a dyn Fn(&Path) -> String;

fn night_row(folder: &Path, link: Link<'_>) -> Html {
    let name = printable(&folder.file_name().unwrap_or_default().to_string_lossy());
    html! {
        tr {
            @match NightJournal::read(folder) {
                Ok(journal) => {
                    @let (verdict, finding, counts) = nights::overview(&journal);
                    td { a href={ (link(folder)) "/" } { (name) } }
                    td { (markup::badge(verdict)) }
                    td { (printable(&finding)) }
                    td { (counts) }
                }
                Err(failure) => { td { (name) } td colspan="3" { (printable(&failure.message)) } }
            }
        }
    }
}

/// Returns the cells with the name, the verdict and the headline of a run, and the verdict document.
fn finding(run: &RunFolder, link: Link<'_>) -> (Html, VerdictDocument) {
    let name = run.name();
    let verdict = read_verdict(run).unwrap_or_else(|| VerdictDocument::provisional(&name));
    let cells = html! {
        td { a href={ (link(run.root())) "/" } { (printable(&name)) } }
        td { (markup::badge(verdict.verdict)) }
        td { (printable(&explanation::headline(&verdict))) }
    };
    (cells, verdict)
}

fn shrunk_row(run: &RunFolder, link: Link<'_>) -> Html {
    // The schedule begins with a comment that says how often it failed.
    let schedule = fs::read_to_string(run.shrunk_schedule()).unwrap_or_default();
    let result =
        schedule.lines().next().and_then(|line| line.strip_prefix("# ")?.strip_suffix(':'));
    let (cells, _) = finding(run, link);
    let example = list_runs(&run.shrink_trials()).unwrap_or_default().pop();
    html! {
        tr {
            (cells)
            td {
                @if let Some(result) = result { (printable(result)) ": " }
                a href=(link(&run.shrunk_steps())) { "steps" }
                @if let Some(example) = example { ", " a href={ (link(example.root())) "/" } { "report" } }
            }
        }
    }
}

fn run_row(run: &RunFolder, link: Link<'_>) -> Html {
    let (cells, verdict) = finding(run, link);
    // The plan is read as plain JSON, because it may be of any version.
    let plan = fs::read(run.plan_json()).unwrap_or_default();
    let plan: Value = serde_json::from_slice(&plan).unwrap_or_default();
    let faults = plan["faults"].as_array().into_iter().flatten();
    let settings = [&plan["system"], &plan["workload"], &plan["bug"]].into_iter().chain(faults);
    html! {
        tr {
            (cells)
            td { (printable(&settings.filter_map(Value::as_str).collect::<Vec<_>>().join(", "))) }
            td { (thousands(verdict.totals().total())) }
        }
    }
}

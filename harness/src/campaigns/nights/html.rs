//! The page of a night or a series. It needs no script, and links only to the run folders beside it.

use super::counts::NightCounts;
use super::journal::NightJournal;
use super::record::{RecordedFailure, RunRecord};
use super::rows::FailureRow;
use super::summary::{NightSummary, TREND_COLUMNS};
use maud::{Html, html};
use records::values::text::{counted, printable};
use report::page::markup::{badge, document, paragraphs, sign, table};
use report::terminal::style::escaped;
use verdict::Verdict;

pub(super) fn page(summary: &NightSummary<'_>) -> String {
    let (violations, undecided) = summary.split_failures();
    let about_failures =
        "The faults before a failure need not be its cause. Shrinking measures that.";
    let about_undecided = "These runs are neither failures nor passes.";
    let about_gone =
        "A rare bug can skip nights, so a failure is gone only when chance is unlikely.";
    let about_trend =
        "Recovery is the time from the last fault of a run until every node serves clients.";
    let about_runs = "Each seed links to its report: ✗ invalid, ? unknown, ! error.";
    let trend_title = if summary.journal.is_series { "Totals" } else { "Night by night" };
    let about_moments =
        "The counts include earlier runs. Once they stop growing, more runs reach no new moments.";

    let body = html! {
        style { (Html::from_already_escaped_const(include_str!("night.css"))) }
        main class="night" {
            section class={ "top " (summary.verdict.to_string()) } {
                p class="run" {
                    (badge(summary.verdict)) (printable(&summary.name))
                    " · " (printable(&summary.totals.minute())) " UTC"
                }
                h1 { (summary.headline()) }
                p { (printable(&summary.counts())) }
                (paragraphs("gap", summary.notes().map(|(label, text)| format!("{label}: {text}."))))
            }
            (section("Failures", about_failures, failures(summary, violations.iter())))
            (section("Runs without a decision", about_undecided, failures(summary, undecided.iter())))
            (section("Not in this night", about_gone, failures(summary, summary.rows().filter(|row| !row.occurs()))))
            (section(trend_title, about_trend, trend(summary)))
            (section("Moments", about_moments, moments(summary)))
            (section("All runs", about_runs, all_runs(summary)))
        }
    };
    document(&format!("{} · {}", summary.headline(), summary.name), body, None, "")
}

/// Renders a section, or nothing if its table is empty. A wide table can be scrolled, including by keyboard.
fn section(title: &str, note: &str, table: Html) -> Html {
    let table = table.into_string();
    html! {
        @if !table.is_empty() {
            section tabindex="0" aria-label=(title) {
                h2 { (title) } p class="note" { (note) } (Html::from_already_escaped(table))
            }
        }
    }
}

fn failures<'a>(
    summary: &NightSummary<'_>,
    rows: impl Iterator<Item = &'a FailureRow<'a>>,
) -> Html {
    html! { @for row in rows { article { (failure(summary, row)) } } }
}

fn failure(summary: &NightSummary<'_>, row: &FailureRow<'_>) -> Html {
    let (word, colour) = row.badge();
    let RecordedFailure { failure, proof, promise, .. } = row.group.example().recorded;
    html! {
        h3 {
            b class={ "badge " (colour.to_string()) } { (word) }
            " " code { (printable(&row.id)) } " · " (printable(&row.title))
        }
        dl {
            @if row.occurs() {
                dt { "Example" } dd { (link(summary.journal, row.runs[0], &failure.headline)) (paragraphs("note", proof)) }
                @if !promise.is_empty() { dt { "Promise" } dd { (printable(promise)) } }
            }
            @for (label, text) in row.notes() { dt { (label) } dd { (paragraphs("origin", [text])) } }
            @if row.nights.len() > 1 {
                dt { "Nights" } dd class="strip" { @for (night, runs) in row.rates() { (strip_cell(night, runs)) } }
            }
            @for (label, command) in summary.commands(row) { dt { (label) } dd { code { (escaped(&command)) } } }
            @if let Some(entry) = row.entry_to_paste() { dt { "To accept" } dd { p class="note" { (entry) } } }
        }
        @if row.occurs() { (seeds(summary.journal, &row.runs)) }
    }
}

/// Renders how many of the `runs` of one night had a failure, with the date.
fn strip_cell(night: &NightCounts<'_>, runs: usize) -> Html {
    let colour = match night {
        NightCounts { failed: 1.., .. } => "invalid",
        NightCounts { passed: 1.., .. } => "valid",
        _ => "unknown",
    };
    let month_and_day = night.day().get("YYYY-".len()..).unwrap_or_default();
    html! {
        span class=(colour) title=(printable(&night.label())) {
            (night.failed) "/" (runs) small { (printable(month_and_day)) }
        }
    }
}

/// Renders a row for each night. A bar compares each value with the largest in its column.
fn trend(summary: &NightSummary<'_>) -> Html {
    let nights = summary.trend();
    let largest_in = |column: usize| {
        let values = nights.iter().map(|night| &night[column]).map(|(_text, value)| *value);
        values.fold(0.0, f64::max)
    };
    let rows = html! {
        @for night in &nights {
            tr {
                @for (column, (text, value)) in night.iter().enumerate() {
                    @let largest = largest_in(column);
                    td {
                        (printable(text))
                        @if nights.len() > 1 && largest > 0.0 {
                            div class="bar" style=(format!("width:{:.0}%", 100.0 * value / largest)) {}
                        }
                    }
                }
            }
        }
    };
    table(&TREND_COLUMNS, rows)
}

/// Renders how many moments each command has seen and struck, and how these counts have grown over its runs.
fn moments(summary: &NightSummary<'_>) -> Html {
    /// How many of a command's runs show the growth.
    const STEPS: usize = 8;
    let rows = html! {
        @for combination in &summary.combinations {
            @let counts = growth(&combination.runs);
            @if let Some(([seen, struck], _)) = counts.last() {
                tr {
                    td { code { (escaped(&combination.command)) } }
                    td { (seen) } td { (struck) } td { (seen.saturating_sub(*struck)) }
                    td {
                        // Evenly spaced runs, counted from the end so that the last one is shown.
                        @for ([seen, struck], number) in counts.iter().rev().step_by(counts.len().div_ceil(STEPS)).rev() {
                            div { "run " (number) ": " (struck) " of " (seen) }
                        }
                    }
                }
            }
        }
    };
    table(&["command", "reached", "tested", "never tested", "growth"], rows)
}

/// Returns the highest counts of moments up to each run, with its number. Runs that go on at the same time do not know of
/// each other, so the own counts of a later run can be lower.
fn growth(runs: &[&RunRecord]) -> Vec<([usize; 2], u32)> {
    let mut highest = [0, 0];
    let counts = (1..).zip(runs).filter_map(|(number, run)| {
        let [seen, struck] = run.moments?;
        highest = [seen.max(highest[0]), struck.max(highest[1])];
        Some((highest, number))
    });
    counts.collect()
}

fn all_runs(summary: &NightSummary<'_>) -> Html {
    let rows = html! {
        @for combination in &summary.combinations {
            tr {
                td { (badge(combination.runs.iter().map(|run| run.verdict).max().unwrap_or(Verdict::Unknown))) }
                // A command is for pasting, so it is neither shortened nor given direction marks.
                td { code { (escaped(&combination.command)) } }
                td { (combination.runs.iter().filter(|run| run.verdict == Verdict::Valid).count()) }
                td { (seeds(summary.journal, &combination.runs)) }
            }
        }
    };
    table(&["worst", "command", "valid", "runs"], rows)
}

/// Renders the run count as a `<details>` element that expands to a link for each run.
fn seeds(journal: &NightJournal, runs: &[&RunRecord]) -> Html {
    let label = |run: &RunRecord| match run.verdict {
        Verdict::Valid => run.seed.to_string(),
        verdict => format!("{}{}", sign(verdict), run.seed),
    };
    html! {
        details open[journal.is_series] {
            summary { (counted(runs.len() as u64, "run")) }
            @for run in runs { (link(journal, run, &label(run))) " " }
        }
    }
}

fn link(journal: &NightJournal, run: &RunRecord, text: &str) -> Html {
    // A run that ended with an error may have no report.
    let file = if run.verdict == Verdict::Error { "" } else { "report.html" };
    let steered =
        run.faults.as_ref().map(|faults| printable(&format!("adjusted to --faults {faults}")));
    html! {
        @if run.folder.is_empty() {
            (printable(text))
        } @else {
            a href={ (printable(&journal.relative_folder(run))) "/" (file) } title=[steered] { (printable(text)) }
        }
    }
}

//! The page of a night. It needs no script, and links only to the run folders beside it.

use super::causes::CauseRow;
use super::journal::RUNS;
use super::record::RunRecord;
use super::summary::{NightSummary, TREND_COLUMNS};
use crate::output::report::markup::{badge, document, paragraphs, table};
use crate::output::terminal::status::count;
use crate::values::text::{capitalized, escape, escape_whole};
use crate::verdicts::Verdict;

pub(super) fn page(summary: &NightSummary<'_>) -> String {
    let (violations, undecided) = summary.split_causes();
    let top = format!(
        "<section class=\"top {}\">\n<p class=\"run\">{}{} · {} UTC</p>\n<h1>{}</h1>\n<p>{}</p>\n{}</section>\n",
        summary.verdict,
        badge(summary.verdict),
        escape(&summary.name),
        escape(&summary.totals.minute()),
        summary.headline(),
        summary.counts(),
        paragraphs("gap", summary.gaps.iter().map(|gap| format!("Not tested: {gap}."))),
    );
    let gone = summary.gone.iter().map(|CauseRow { cause, .. }| {
        [cause.system, &cause.symptom.kind, cause.fault_text()].map(escape)
    });
    let sections = [
        section(
            "Causes",
            "The fault of a row came before the failure in all its runs. <code>harness shrink RUN</code> finds the faults that are needed.",
            &causes(violations),
        ),
        section(
            "Runs without a decision",
            "These runs are neither failures nor passes.",
            &causes(undecided),
        ),
        section(
            "Not seen again",
            "The previous night had these causes. A rare bug can skip a night.",
            &table(["system", "what went wrong", "fault"], gone),
        ),
        section(
            "Night by night",
            "Recovery is the time from the last fault of a run until every node serves clients.",
            &trend(summary),
        ),
        section(
            "All runs",
            "Each seed links to its report: ✗ invalid, ? unknown, ! error.",
            &all_runs(summary),
        ),
    ];
    let body = format!("<main class=\"night\">\n{top}{}</main>\n", sections.concat());
    document(&format!("{} · {}", summary.headline(), summary.name), &body, "")
}

/// Renders a section, or nothing if its table is empty. A wide table can be scrolled, including by keyboard.
fn section(title: &str, note: &str, table: &str) -> String {
    if table.is_empty() {
        return String::new();
    }
    format!(
        "<section tabindex=\"0\" aria-label=\"{title}\">\n<h2>{title}</h2>\n<p class=\"note\">{note}</p>\n{table}</section>\n"
    )
}

fn causes(rows: &[CauseRow<'_>]) -> String {
    let cells = |row: &CauseRow<'_>| {
        let (symptom, example) = (row.cause.symptom, row.runs[0]);
        let promise =
            (!symptom.promise.is_empty()).then(|| format!("Broken promise: {}", symptom.promise));
        let notes = promise.into_iter().chain(row.also.iter().map(|kind| format!("Also: {kind}")));
        [
            match row.earlier_nights {
                0 => format!("<b class=\"badge {}\">NEW</b>", row.cause.verdict),
                nights => {
                    escape(&row.age())
                        + &paragraphs("note", [count(nights as u64, "earlier night")])
                }
            },
            escape(row.cause.system),
            format!(
                "<b>{}</b><br>For example: {}{}",
                escape(&capitalized(&symptom.kind)),
                link(example, &example.headline),
                paragraphs("note", notes)
            ),
            escape(row.cause.fault_text()),
            seeds(&row.runs),
        ]
    };
    table(["seen", "system", "what went wrong", "fault", "runs"], rows.iter().map(cells))
}

fn trend(summary: &NightSummary<'_>) -> String {
    let rows = summary.trend();
    let cell = |(text, value): &(String, f64), column: usize| {
        let largest = rows.iter().map(|row| row[column].1).fold(0.0, f64::max);
        if rows.len() == 1 || largest == 0.0 {
            return escape(text);
        }
        format!(
            "{}<div class=\"bar\" style=\"width:{:.0}%\"></div>",
            escape(text),
            100.0 * value / largest
        )
    };
    table(
        TREND_COLUMNS,
        rows.iter().map(|row| std::array::from_fn(|column| cell(&row[column], column))),
    )
}

fn all_runs(summary: &NightSummary<'_>) -> String {
    let rows = summary.combinations.iter().map(|one| {
        let worst = one.runs.iter().map(|run| run.verdict).max().unwrap_or(Verdict::Unknown);
        let valid = one.runs.iter().filter(|run| run.verdict == Verdict::Valid).count();
        [
            badge(worst),
            format!("<code>{}</code>", escape_whole(&one.command)),
            valid.to_string(),
            seeds(&one.runs),
        ]
    });
    table(["worst", "command", "valid", "runs"], rows)
}

/// Renders the run count as a `<details>` element that expands to a link for each run.
fn seeds(runs: &[&RunRecord]) -> String {
    let links = runs.iter().map(|run| {
        let sign = match run.verdict {
            Verdict::Valid => "",
            Verdict::Unknown => "?",
            Verdict::Error => "!",
            Verdict::Invalid => "✗",
        };
        link(run, &format!("{sign}{}", run.seed)) + "\n"
    });
    let number = count(runs.len() as u64, "run");
    format!("<details><summary>{number}</summary>{}</details>", links.collect::<String>())
}

fn link(run: &RunRecord, text: &str) -> String {
    if run.folder.is_empty() {
        return escape(text);
    }
    // A run that ended with an error may have no report.
    let file = if run.verdict == Verdict::Error { "" } else { "report.html" };
    format!("<a href=\"{RUNS}/{}/{file}\">{}</a>", escape(&run.folder), escape(text))
}

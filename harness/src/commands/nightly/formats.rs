//! The summary of a night for a terminal, for the page of a CI job (Markdown), and for test dashboards (JUnit XML).

use super::causes::CauseRow;
use super::journal::RUNS;
use super::summary::{NightSummary, TREND_COLUMNS};
use reader::output::junit::{self, TestCase};
use reader::output::report::markdown::{escape as escape_markdown, table};
use reader::output::terminal::status::count;
use reader::output::terminal::style::Style;
use reader::verdicts::Verdict;
use records::values::text::printable;
use std::path::Path;

/// How many causes the terminal and Markdown show. GitHub refuses a job summary above 1 MiB.
const SHOWN: usize = 100;

fn omitted(summary: &NightSummary<'_>) -> Option<String> {
    (summary.causes.len() > SHOWN)
        .then(|| format!("The page has {} more rows.", summary.causes.len() - SHOWN))
}

pub(super) fn terminal(
    summary: &NightSummary<'_>,
    folder: &Path,
    page: &str,
    style: &Style,
) -> String {
    let mut lines = vec![style.plain("────────────")];
    for row in summary.causes.iter().take(SHOWN) {
        let (cause, example) = (row.cause, row.runs[0]);
        let (runs, fault) = (count(row.runs.len() as u64, "run"), cause.fault_text());
        let text = format!(
            "{}: {} · fault: {fault} · {runs} · {}",
            cause.system,
            cause.symptom.kind,
            row.age()
        );
        lines.push(style.labelled(&style.verdict(cause.verdict), &printable(&text)));
        lines.push(style.labelled("Example", &printable(&example.headline)));
        if !example.folder.is_empty() {
            let path = folder.join(RUNS).join(&example.folder);
            lines.push(style.labelled("", &style.path(&printable(&path.to_string_lossy()))));
        }
        lines.push(String::new());
    }
    lines.extend(omitted(summary));
    lines.extend(summary.gaps.iter().map(|gap| style.labelled("Not tested", &printable(gap))));
    lines
        .extend(summary.missed_bugs.iter().map(|bug| style.labelled("Not found", &printable(bug))));
    lines.push(style.labelled(&style.verdict(summary.verdict), &summary.headline()));
    lines.push(style.labelled("", &summary.counts()));
    lines.push(style.labelled("Page", &style.path(&folder.join(page).to_string_lossy())));
    lines.join("\n") + "\n"
}

pub(super) fn markdown(summary: &NightSummary<'_>) -> String {
    let causes = summary.causes.iter().take(SHOWN).map(|row| {
        let (cause, example) = (row.cause, row.runs[0]);
        [
            row.age(),
            cause.verdict.to_string(),
            cause.system.to_owned(),
            cause.symptom.kind.clone(),
            cause.fault_text().to_owned(),
            row.runs.len().to_string(),
            format!("{} ({RUNS}/{})", example.headline, example.folder),
        ]
    });
    let gone = summary.gone.iter().take(SHOWN).map(|row| format!("Not seen again: {}.", name(row)));
    let missed = summary.missed_bugs.iter().map(|bug| format!("Not found: {bug}."));
    let notes = summary
        .gaps
        .iter()
        .take(SHOWN)
        .map(|gap| format!("Not tested: {gap}."))
        .chain(missed)
        .chain(gone);
    let mut blocks = vec![
        format!("### {}: {}", summary.verdict.to_string().to_uppercase(), summary.headline()),
        format!("{} · plan: {}", summary.counts(), escape_markdown(&summary.name)),
        table(["seen", "verdict", "system", "what went wrong", "fault", "runs", "example"], causes),
    ];
    blocks.extend(omitted(summary).into_iter().chain(notes).map(|note| escape_markdown(&note)));
    blocks.push(table(
        TREND_COLUMNS,
        summary.trend().into_iter().map(|row| row.map(|(text, _)| text)),
    ));
    blocks.retain(|block| !block.is_empty());
    blocks.join("\n\n") + "\n"
}

/// Returns a name for a cause that is stable across nights.
fn name(CauseRow { cause, .. }: &CauseRow<'_>) -> String {
    let fault = cause.fault.map(|fault| format!(" after {fault}")).unwrap_or_default();
    format!("{}: {}{fault}", cause.system, cause.symptom.kind)
}

/// Renders a JUnit test suite. Each cause of invalid runs is a failure, and every other cause and each gap is an error.
/// Each command whose runs were all valid is a passed test.
pub(super) fn junit(summary: &NightSummary<'_>) -> String {
    let case = |name: &str, verdict, message: &str| TestCase {
        name: name.to_owned(),
        verdict,
        message: message.to_owned(),
        lines: Vec::new(),
    };
    let mut cases = Vec::new();
    for row in &summary.causes {
        let promise = Some(&row.cause.symptom.promise).filter(|promise| !promise.is_empty());
        let promise = promise.map(|promise| format!("Broken promise: {promise}"));
        let runs = row.runs.iter().map(|run| format!("{RUNS}/{}", run.folder));
        let lines = promise.into_iter().chain(runs).collect();
        cases
            .push(TestCase { lines, ..case(&name(row), row.cause.verdict, &row.runs[0].headline) });
    }
    cases.extend(
        summary.gaps.iter().map(|gap| case(gap, Verdict::Unknown, &format!("not tested: {gap}"))),
    );
    if cases.is_empty() && summary.verdict != Verdict::Valid {
        cases.push(case("night", summary.verdict, &summary.headline()));
    }
    for one in &summary.combinations {
        if one.runs.iter().all(|run| run.verdict == Verdict::Valid) {
            cases.push(case(
                &one.command,
                Verdict::Valid,
                &count(one.runs.len() as u64, "valid run"),
            ));
        }
    }
    junit::suite("nightly", &summary.name, &cases)
}

//! The summary of a night for a terminal, for the page of a CI job (Markdown), and for test dashboards (JUnit XML).

use super::groups::one_per_run;
use super::record::RecordedFailure;
use super::rows::{FailureRow, FailureStatus};
use super::summary::{CombinationRuns, NightSummary, TREND_COLUMNS};
use records::values::text::{counted, printable, shell_path};
use report::junit::{self, TestCase};
use report::page::markdown::{escape as escape_markdown, table};
use report::terminal::style::{Style, escaped};
use verdict::Verdict;

/// How many failures the terminal and Markdown show. GitHub refuses a job summary above 1 MiB.
const SHOWN: usize = 100;

/// Introduces the entry that would accept a failure.
const TO_ACCEPT: &str = "To accept this failure, add to the plan:";

fn omitted(summary: &NightSummary<'_>) -> Option<String> {
    let rows = summary.rows().count();
    (rows > SHOWN).then(|| format!("The page has {} more rows.", rows - SHOWN))
}

/// Returns the labelled lines under the title of a failure.
pub(super) fn details(row: &FailureRow<'_>) -> Vec<(&'static str, String)> {
    let mut lines = Vec::new();
    if matches!(row.status, FailureStatus::New | FailureStatus::Back | FailureStatus::Old) {
        let RecordedFailure { failure, proof, .. } = row.group.example().recorded;
        lines.push(("Example", failure.headline.clone()));
        lines.extend(proof.iter().map(|line| ("", line.clone())));
    }
    lines.extend(row.notes());
    if row.nights.len() > 1 {
        let nights = row.rates().map(|(night, runs)| format!("{}/{runs} ", night.failed));
        lines.push(("Nights", nights.collect::<String>() + "(this night)"));
    }
    lines
}

pub(super) fn terminal(summary: &NightSummary<'_>, page: &str, style: &Style) -> String {
    let mut lines = vec![style.plain("────────────")];
    for row in summary.rows().take(SHOWN) {
        let (word, colour) = row.badge();
        let title = printable(&format!("{} · {}", row.id, row.title));
        lines.push(style.labelled(&style.ruling(colour, &format!("{word:>12}")), &title));
        lines.extend(
            details(row).iter().map(|(label, text)| style.labelled(label, &printable(text))),
        );
        for (label, command) in summary.commands(row) {
            lines.push(style.command(label, &escaped(&command)));
        }
        lines.push(String::new());
    }

    lines.extend(omitted(summary));
    lines.extend(summary.notes().map(|(label, text)| style.labelled(label, &printable(&text))));
    lines.push(style.labelled(&style.verdict(summary.verdict), &summary.headline()));
    lines.push(style.labelled("", &printable(&summary.counts())));
    if summary.verdict == Verdict::Invalid {
        let night = shell_path(&summary.journal.folder.to_string_lossy());
        lines.push(style.command("Retest", &escaped(&format!("harness retest {night}"))));
    }
    lines.push(
        style.labelled("Page", &style.path(&summary.journal.folder.join(page).to_string_lossy())),
    );
    lines.join("\n") + "\n"
}

pub(super) fn markdown(summary: &NightSummary<'_>) -> String {
    let mut blocks = vec![
        format!("### {}: {}", summary.verdict.to_string().to_uppercase(), summary.headline()),
        escape_markdown(&format!("{} · plan: {}", summary.counts(), summary.name)),
    ];

    for row in summary.rows().take(SHOWN) {
        let (badge, _) = row.badge();
        let title = format!("{badge} {} · {}", row.id, row.title);
        blocks.push(format!("#### {}", escape_markdown(&title)));
        let items = details(row).into_iter().map(|(label, text)| match label {
            // A detail without a label belongs to the one before it.
            "" => format!("  - {}", escape_markdown(&text)),
            _ => format!("- {label}: {}", escape_markdown(&text)),
        });
        blocks.push(Vec::from_iter(items).join("\n"));

        // A command has no line break after `escaped`, so it cannot close the fence.
        let commands: String =
            summary.commands(row).iter().map(|(_, command)| escaped(command) + "\n").collect();
        if !commands.is_empty() {
            blocks.push(format!("```sh\n{commands}```"));
        }
        if let Some(entry) = row.entry_to_paste() {
            blocks.push(format!("{TO_ACCEPT}\n\n```toml\n{entry}```"));
        }
    }

    let notes = summary.notes().take(SHOWN).map(|(label, text)| format!("{label}: {text}."));
    blocks.extend(omitted(summary).into_iter().chain(notes).map(|note| escape_markdown(&note)));
    blocks.push(table(
        TREND_COLUMNS,
        summary.trend().into_iter().map(|row| row.map(|(text, _)| text)),
    ));
    blocks.join("\n\n") + "\n"
}

/// Renders a JUnit test suite whose names do not depend on the results: a test for each command, and the test `night`
/// for what was not run.
pub(super) fn junit(summary: &NightSummary<'_>) -> String {
    let mut cases: Vec<_> = summary.combinations.iter().map(|runs| case(summary, runs)).collect();
    let untested = summary.gaps.iter().chain(&summary.missed_bugs);
    let lines = Vec::from_iter(untested.map(|gap| format!("not tested: {gap}")));
    let verdict =
        if lines.is_empty() && !cases.is_empty() { Verdict::Valid } else { Verdict::Unknown };
    let message = [&[summary.counts()][..], &summary.warnings].concat().join(" · ");
    cases.push(TestCase { lines, ..TestCase::new("night", verdict, &message) });
    junit::suite("nightly", &summary.name, &cases)
}

/// Returns the JUnit test of one command, with every failure that occurred in its runs.
fn case(
    summary: &NightSummary<'_>,
    CombinationRuns { command, runs }: &CombinationRuns<'_>,
) -> TestCase {
    let valid = runs.iter().filter(|run| run.verdict == Verdict::Valid).count();
    let mut case = TestCase::new(command, Verdict::Valid, &counted(valid as u64, "valid run"));

    for row in &summary.failures {
        let occurrences = row.group.latest().iter();
        // Only the occurrences in runs of this command.
        let own = occurrences.filter(|seen| seen.run.id.combination == runs[0].id.combination);
        let own = one_per_run(&Vec::from_iter(own.copied()));
        let Some(example) = own.first() else { continue };
        let RecordedFailure { failure, proof, promise, .. } = example.recorded;
        let (badge, _) = row.badge();
        let message = format!("{badge} {}: {}", row.id, failure.headline);
        // The worst failure comes first, and decides unless it is known.
        if case.verdict == Verdict::Valid || case.is_known {
            case.verdict = row.verdict;
            case.is_known = row.status == FailureStatus::Known;
            case.message = message;
        }

        case.lines.push(format!("{} · {}", row.id, row.title));
        if !promise.is_empty() {
            case.lines.push(format!("Broken promise: {promise}"));
        }
        case.lines.extend_from_slice(proof);
        case.lines.extend(row.notes().iter().map(|(label, text)| format!("{label}: {text}")));
        case.lines.extend(own.iter().map(|seen| seen.night.relative_folder(seen.run)));
    }

    for doubt in summary.doubts.iter().filter(|doubt| doubt.command == *command) {
        let (label, text) = doubt.note();
        if case.verdict == Verdict::Valid || case.is_known {
            case.verdict = Verdict::Unknown;
            case.is_known = false;
            case.message.clone_from(&text);
        }
        case.lines.push(format!("{label}: {text}"));
    }
    case
}

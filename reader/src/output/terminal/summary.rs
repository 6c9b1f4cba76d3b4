//! The summary at the end of a command: the checks, the counterexample, the verdict and the next steps.
//!
//! The verdict comes last, so that long output does not scroll it off the screen.

use super::status::{count, thousands};
use super::style::Style;
use super::{counterexample, levels, wrap};
use crate::output::drawing::LONGEST_RUN_NANOS;
use crate::values::duration::short;
use crate::values::exit::Failure;
use crate::values::text::shell_path;
use crate::values::text::{label, printable};
use crate::verdicts::explanation::ShownChecks;
use crate::verdicts::judging::model_flag;
use crate::verdicts::{Check, CheckName, UnknownKey, Verdict, VerdictDocument, explanation};
use std::time::Duration;

/// The maximum number of undecided keys to list. The rest are only counted.
const MAX_UNDECIDED: usize = 3;
/// The indentation of every line that is not a status line.
#[doc(hidden)]
pub const INDENT: &str = "             ";

/// What a summary shows in addition to the verdict document.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Context {
    /// What was tested: the workload, followed by the seeded bug if there is one.
    pub workload: String,
    /// The path of the counterexample, as the user can type it.
    pub counterexample: Option<String>,
    /// The path of the report.
    pub report: Option<String>,
    /// The run folder, if the run can be replayed.
    pub replay: Option<String>,
    /// The seed, if the summary is about a run.
    pub seed: Option<String>,
    /// The `harness report` arguments that would generate the report, if none exists yet.
    pub report_arguments: Option<String>,
}

/// Returns what a run tested, for [`Context::workload`].
#[doc(hidden)]
pub fn subject(workload: &str, bug: Option<&str>) -> String {
    bug.map_or(workload.to_owned(), |bug| format!("{workload} · seeded bug {}", printable(bug)))
}

/// Renders the whole summary.
#[must_use]
pub fn render(document: &VerdictDocument, context: &Context, style: &Style) -> String {
    let mut lines = findings(document, style);
    lines.extend(conclusion(document, context, style));
    joined(lines, style)
}

/// Returns everything above the verdict.
#[doc(hidden)]
pub fn findings(document: &VerdictDocument, style: &Style) -> Vec<String> {
    let mut lines = vec!["────────────".to_owned()];
    let checks = ShownChecks::new(&document.checks);
    let width = checks.rows.iter().map(|check| check.name.len()).max().unwrap_or(0).max(12);
    lines.extend(checks.rows.iter().map(|check| row(check, width, style)));
    lines.extend(checks.skipped.iter().map(|line| style.hanging("  ", &style.dim(line))));
    lines.extend(warnings(&checks, style));
    lines.extend(document.checks.iter().flat_map(|check| levels::table(check, style)));
    lines.extend(undecided(document, style));
    lines.extend(counterexample::lines(document, style));
    lines
}

/// Returns the verdict and the next steps.
#[doc(hidden)]
pub fn conclusion(document: &VerdictDocument, context: &Context, style: &Style) -> Vec<String> {
    let mut lines = vec![String::new(), verdict_line(document, context, style)];
    if document.verdict != Verdict::Valid {
        lines.push(style.hanging(INDENT, &explanation::headline(document)));
    }
    lines.extend(next(document, context, style));
    lines
}

/// Joins lines, collapsing consecutive blank lines.
#[doc(hidden)]
pub fn joined(mut lines: Vec<String>, style: &Style) -> String {
    lines.dedup_by(|one, other| one.is_empty() && other.is_empty());
    style.plain(&lines.join("\n")) + "\n"
}

/// Renders the counterexample and report path of the first failed run in a series.
#[doc(hidden)]
pub fn first_failure(document: &VerdictDocument, context: &Context, style: &Style) -> String {
    let mut lines = counterexample::lines(document, style);
    lines.extend(context.report.iter().map(|path| style.labelled("Report", &style.path(path))));
    joined(lines, style)
}

/// Renders the conclusion of a failed series: the headline of the first failed run, and the next steps.
#[doc(hidden)]
pub fn series_conclusion(document: &VerdictDocument, context: &Context, style: &Style) -> String {
    let mut lines = vec![style.labelled("Failure", &explanation::headline(document))];
    lines.extend(next(document, context, style));
    joined(lines, style)
}

/// Returns the line of one run of a series: its number, its verdict and its folder.
#[must_use]
pub fn one_line(
    document: &VerdictDocument,
    of: &str,
    seed: &str,
    place: &str,
    style: &Style,
) -> String {
    let word = style.verdict(document.verdict);
    let operations = count(document.totals().total(), "operation");
    let reason = match document.checks.iter().find(|check| check.verdict == document.verdict) {
        Some(check) if document.verdict != Verdict::Valid => {
            format!(" · {}: {}", check.title(), printable(&check.message))
        }
        _ => String::new(),
    };
    let line = format!("{of} · seed {seed} · {operations}{reason} · {}", style.path(place));
    style.unbroken_in_pipes().labelled(&word, &line) + "\n"
}

/// Renders the last line of a series. `asked` is `None` if the series ran until a failure.
#[must_use]
pub fn series_totals(verdicts: &[Verdict], asked: Option<u64>, style: &Style) -> String {
    let parts: Vec<String> = [Verdict::Valid, Verdict::Invalid, Verdict::Unknown, Verdict::Error]
        .into_iter()
        .map(|wanted| (wanted, verdicts.iter().filter(|ruling| **ruling == wanted).count()))
        .filter(|(_, number)| *number > 0)
        .map(|(wanted, number)| format!("{number} {wanted}"))
        .collect();
    let done = verdicts.len() as u64;
    let of = asked.filter(|asked| *asked != done).map_or(String::new(), |all| format!(" of {all}"));
    let runs = count(done, "run");
    style.plain(&format!("────────────\n{:>12} {runs}{of}: {}\n", "Summary", parts.join(", ")))
}

/// Reports how many replays of a plan failed.
#[must_use]
pub fn recurrence(verdicts: &[Verdict], style: &Style) -> String {
    let invalid = verdicts.iter().filter(|ruling| **ruling == Verdict::Invalid).count();
    let runs = count(verdicts.len() as u64, "run");
    style.plain(&format!("{:>12} {invalid} of {runs} invalid\n", "Recurrence"))
}

/// Returns the verdict document as JSON, for programs.
///
/// # Errors
/// When the document cannot be serialized.
pub fn json(document: &VerdictDocument) -> Result<String, Failure> {
    let text = serde_json::to_string_pretty(document).map_err(unwritable)?;
    Ok(format!("{text}\n"))
}

/// Returns the verdict document as one line of JSON, for one of several runs.
///
/// # Errors
/// When the document cannot be serialized.
pub fn json_line(document: &VerdictDocument) -> Result<String, Failure> {
    let text = serde_json::to_string(document).map_err(unwritable)?;
    Ok(format!("{text}\n"))
}

fn unwritable(error: serde_json::Error) -> Failure {
    Failure::environment(format!("cannot write the verdict: {error}"))
}

fn verdict_line(document: &VerdictDocument, context: &Context, style: &Style) -> String {
    let total = document.totals();
    let mut parts = vec![context.workload.clone()];
    if (0.0005..LONGEST_RUN_NANOS as f64 / 1e9).contains(&document.seconds.run) {
        parts.push(short(Duration::from_secs_f64(document.seconds.run)));
    }
    // The workload's check comes first, unless only the user's programs worked.
    let first = document.checks.first().and_then(Check::known_name);
    if matches!(first, Some(CheckName::Assertions | CheckName::Programs | CheckName::Crashes)) {
        return style.labelled(&style.verdict(document.verdict), &parts.join(" · "));
    }
    parts.push(count(total.total(), "operation"));
    let [ok, fail, info] = [total.ok, total.fail, total.info].map(thousands);
    let outcomes = format!("({ok} ok, {fail} fail, {info} info)");
    let line = style.labelled(&style.verdict(document.verdict), &parts.join(" · "));
    let fits = wrap::width(&line) + outcomes.len() < style.width();
    if fits {
        format!("{line} {outcomes}")
    } else {
        format!("{line}\n{}", style.hanging(INDENT, &outcomes))
    }
}

fn row(check: &Check, width: usize, style: &Style) -> String {
    let ruling = check.verdict.to_string();
    let ruling = if check.verdict == Verdict::Invalid { ruling.to_uppercase() } else { ruling };
    let ruling = style.ruling(check.verdict, &format!("{ruling:<7}"));
    let by = algorithms(check).map_or(String::new(), |by| style.dim(&format!(" · by {by}")));
    style.hanging(
        &format!("  {:<width$}  {ruling}  ", check.name),
        &(printable(&check.message) + &by),
    )
}

/// Returns how many keys each algorithm decided, such as `blocks 412, search 3`. For a single key,
/// returns only the name of the algorithm.
fn algorithms(check: &Check) -> Option<&str> {
    let algorithms = check.facts.get("algorithm").or(check.facts.get("algorithms"))?;
    algorithms.as_str().filter(|algorithms| !algorithms.is_empty())
}

/// Returns the lines about undecided keys: the reason, how far the search got, and why no faster
/// algorithm applied.
fn undecided(document: &VerdictDocument, style: &Style) -> Vec<String> {
    let all: Vec<&UnknownKey> = document.checks.iter().flat_map(|check| &check.unknown).collect();
    let mut lines = Vec::new();
    for one in all.iter().take(MAX_UNDECIDED) {
        let name = one
            .key
            .as_ref()
            .map_or("the history".to_owned(), |key| format!("key {}", label(key, 36)));
        let seen = count(one.explored, "state");
        let text = format!("{name}: {}; {}; {seen} looked at", one.reason, one.reached);
        lines.push(style.labelled("Undecided:", &printable(&text)));
    }
    if all.len() > MAX_UNDECIDED {
        let more = count((all.len() - MAX_UNDECIDED) as u64, "other key");
        lines.push(format!("{INDENT}and {more}"));
    }
    lines
}

/// Returns the warnings of all checks, which are shown above the verdict.
fn warnings(checks: &ShownChecks, style: &Style) -> Vec<String> {
    checks
        .all_warnings()
        .map(|warning| style.labelled(&style.uncertain("    warning:"), &printable(warning)))
        .collect()
}

/// Returns the next steps, with the most useful one last.
fn next(document: &VerdictDocument, context: &Context, style: &Style) -> Vec<String> {
    let mut lines = Vec::new();
    let has_failed = document.verdict != Verdict::Valid;
    // If there is a counterexample, hints on how to find more are only noise.
    let undecided = document.verdict == Verdict::Unknown;
    let checks = document.checks.iter().filter(|c| undecided && c.verdict != Verdict::Valid);
    let strongest = document.checks.iter().find_map(levels::strongest);
    for hint in checks.flat_map(|check| &check.hints).chain(&strongest) {
        lines.push(style.labelled("hint:", &style.path(&completed(hint, document, context))));
    }
    let unreached = document.checks.iter().flat_map(Check::unreached);
    lines.extend(unreached.map(|text| style.labelled("Not seen", &printable(text))));
    if let Some(seed) = &context.seed {
        let note = style.dim("fixes the plan, not the timing");
        lines.push(style.labelled("Seed", &format!("{}   {note}", style.path(seed))));
    }
    if let Some(path) = &context.report {
        lines.push(style.labelled("Report", &style.path(path)));
    } else if has_failed && let Some(arguments) = &context.report_arguments {
        lines.push(style.command("Report", &format!("harness report {arguments}")));
    }
    if document.violations().next().is_some()
        && let Some(path) = &context.counterexample
    {
        lines.push(style.command(
            "Recheck",
            &format!("harness check {}{}", shell_path(path), model_flag(document)),
        ));
    }
    if has_failed && let Some(path) = &context.replay {
        lines.push(style.command("Replay", &format!("harness run --replay {}", shell_path(path))));
        let mut failed = document.checks.iter().filter(|check| check.verdict == Verdict::Invalid);
        if failed.any(|check| !check.is(CheckName::States)) {
            lines.push(style.command("Shrink", &format!("harness shrink {}", shell_path(path))));
        }
    }
    lines
}

/// Replaces the placeholder in a hint's `harness check` with what was checked, so that the command can be pasted.
fn completed(hint: &str, document: &VerdictDocument, context: &Context) -> String {
    let run = || context.replay.as_deref().map(|run| shell_path(run) + &model_flag(document));
    let Some(arguments) = context.report_arguments.clone().or_else(run) else {
        return hint.to_owned();
    };
    let parts = ["`harness check … ", "`harness check RUN "]
        .iter()
        .find_map(|start| hint.split_once(start));
    parts.map_or(hint.to_owned(), |(before, after)| {
        format!("{before}`harness check {arguments} {after}")
    })
}

//! The summary at the end of a command: the checks, the story of a failure, the verdict and the next command.
//!
//! A reader of a log sees its end. So the checks and the warnings come first, and the last `SCREEN_LINES` lines say what
//! broke, why that is wrong, and after which fault. Beside a violation, nothing is said about passed checks or about the
//! strength of the test. `--verbose` adds a row for every check, the table of models and all commands.

use super::counterexample::{self, aligned_row};
use super::status::thousands;
use super::style::Style;
use super::{levels, log, wrap};
use crate::drawing::LONGEST_RUN_NANOS;
use crate::next_steps;
use records::values::duration::short;
use records::values::exit::Failure;
use records::values::text::{counted, label, printable, shell_path};
use std::collections::BTreeSet;
use std::time::Duration;
use verdict::explanation::{self, ShownChecks};
use verdict::failures::Finding;
use verdict::judging::model_flag;
use verdict::{Check, CheckName, Reason, UnknownKey, Verdict, VerdictDocument};

/// The maximum number of undecided keys to list. The rest are only counted.
const MAX_UNDECIDED: usize = 3;
/// The maximum number of doubts to list beside those in the rows. The report has all.
const MAX_DOUBTS: usize = 6;
/// How many lines a reader is assumed to see at once.
const SCREEN_LINES: usize = 25;
/// The indentation of every line that is not a status line.
pub(crate) const INDENT: &str = "             ";

/// What a summary shows in addition to the verdict document.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SummaryContext {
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

/// Returns what a run tested, for [`SummaryContext::workload`].
pub fn subject(workload: &str, bug: Option<&str>) -> String {
    bug.map_or(workload.to_owned(), |bug| format!("{workload} · seeded bug {}", printable(bug)))
}

/// Renders the whole summary.
#[must_use]
pub fn render(document: &VerdictDocument, context: &SummaryContext, style: &Style) -> String {
    render_with(document, context, style, log::is_verbose())
}

/// Like [`render`], but does not repeat the `warnings` that stand directly above the summary.
pub(super) fn render_below(
    warnings: &[String],
    document: &VerdictDocument,
    context: &SummaryContext,
    style: &Style,
) -> String {
    render_without(warnings, document, context, style, log::is_verbose())
}

pub(super) fn render_with(
    document: &VerdictDocument,
    context: &SummaryContext,
    style: &Style,
    is_verbose: bool,
) -> String {
    render_without(&[], document, context, style, is_verbose)
}

/// Renders the summary without the `printed` warnings. The story is first rendered on trial, to see whether it fits on one screen.
fn render_without(
    printed: &[String],
    document: &VerdictDocument,
    context: &SummaryContext,
    style: &Style,
    is_verbose: bool,
) -> String {
    let story = |is_in_view: bool| {
        let mut lines = counterexample::lines(document, is_verbose, style);
        lines.extend(conclusion(document, context, style, !is_in_view));
        lines.extend(next(document, context, style, is_verbose));
        lines
    };
    let is_in_view = joined(story(true), style).trim_start().lines().count() <= SCREEN_LINES;
    joined([checks(document, printed, style, is_verbose), story(is_in_view)].concat(), style)
}

/// Returns everything above the verdict.
pub fn findings(document: &VerdictDocument, style: &Style) -> Vec<String> {
    let is_verbose = log::is_verbose();
    [checks(document, &[], style, is_verbose), counterexample::lines(document, is_verbose, style)]
        .concat()
}

/// Returns what the checks have found, apart from failures.
///
/// Passed checks share one line, unless they have something to report. Undecided checks get a row each, and so do all
/// checks if `is_verbose`. Skipped checks follow, and the warnings that are not `printed` yet.
fn checks(
    document: &VerdictDocument,
    printed: &[String],
    style: &Style,
    is_verbose: bool,
) -> Vec<String> {
    let mut shown = ShownChecks::new(&document.checks);
    // How well the system was tested says nothing about a violation that was found.
    let is_brief = document.verdict == Verdict::Invalid && !is_verbose;
    if is_brief {
        shown.rows.retain(|check| !is_about_the_test(check));
        let causes = document.checks.iter().flat_map(|check| &check.details.cause_warnings);
        shown.warnings = causes.cloned().collect();
    }
    let has_row = |check: &&Check| is_verbose || needs_row(check, &shown, document);
    let (with_row, without_row): (Vec<&Check>, Vec<&Check>) = shown.rows.iter().partition(has_row);

    let mut lines = Vec::new();
    if !is_brief {
        lines.push("────────────".to_owned());
        lines.extend(passed_lines(&without_row, style));
        let faults = injected_faults(document);
        lines.extend(faults.map(|text| style.labelled("Faults", &printable(&text))));
    }
    let longest_title = with_row.iter().map(|check| check.title().len()).max().unwrap_or(0);
    for check in with_row {
        let mut text = check.message.clone();
        if is_verbose && let Some(by) = algorithms(check) {
            text += &format!(" · by {by}");
        }
        lines.push(aligned_row(check, &text, longest_title, style));
    }

    if document.verdict != Verdict::Invalid {
        let examined = shown.rows.iter().filter_map(Check::examined);
        lines.extend(examined.map(|text| style.labelled("Examined", &text)));
        let left_out = shown.rows.iter().flat_map(Check::left_out);
        lines.extend(left_out.map(|text| style.labelled("Not tested", &printable(&text))));
    }
    for doubt in shown.rows.iter().flat_map(Check::further_doubts).take(MAX_DOUBTS) {
        lines.push(style.labelled(&style.uncertain("      doubt:"), &printable(&doubt.text)));
    }
    if !is_brief {
        lines.extend(shown.skipped.iter().map(|line| style.hanging("  ", &style.dim(line))));
    }
    lines.extend(warnings(&shown, printed, style));
    if is_verbose {
        lines.extend(document.checks.iter().flat_map(|check| levels::table(check, style)));
    }
    lines.extend(undecided(document, style));
    lines
}

/// Returns whether a check gets a row of its own even without `--verbose`.
fn needs_row(check: &Check, shown: &ShownChecks, document: &VerdictDocument) -> bool {
    let is_invalid = document.verdict == Verdict::Invalid;
    match check.verdict() {
        Verdict::Valid if is_invalid || is_about_the_test(check) => false,
        Verdict::Valid => shown.rows.len() == 1 || has_news(check),
        // The story of the failure shows these.
        Verdict::Invalid => false,
        Verdict::Unknown | Verdict::Error => check.failures().is_empty(),
    }
}

/// Returns a line that names the passed checks among `checks`, followed by what was tested.
fn passed_lines(checks: &[&Check], style: &Style) -> Vec<String> {
    let passed = checks.iter().copied().filter(|check| check.verdict() == Verdict::Valid);
    let mut lines = Vec::new();
    let names = Vec::from_iter(passed.clone().map(Check::title)).join(", ");
    if !names.is_empty() {
        lines.push(style.labelled(&style.good("      Passed"), &format!("checks: {names}")));
    }
    for check in passed.filter(|check| check.is(CheckName::Coverage)) {
        let mut text = printable(&check.message).to_string();
        if let Some(seconds) = check.details.longest_fault_seconds {
            text += &format!(" · longest fault {seconds:.1} s");
        }
        lines.push(style.labelled("Tested", &text));
    }
    lines
}

/// Counts the faults of a run. Returns `None` for a history without a run, and if the line `Tested` has the faults.
fn injected_faults(document: &VerdictDocument) -> Option<String> {
    let coverage = document.checks.iter().find(|check| check.is(CheckName::Coverage))?;
    if coverage.verdict() == Verdict::Valid && document.verdict != Verdict::Invalid {
        return None;
    }
    let mut classes = Vec::new();
    for (class, counts) in &document.coverage.faults {
        if counts.injected > 0 {
            classes.push(format!("{} × {class}", thousands(counts.injected)));
        }
    }
    Some(if classes.is_empty() { "no fault was injected".to_owned() } else { classes.join(", ") })
}

/// Returns whether a check judges the test and not the system. That it passed says nothing about a failure.
fn is_about_the_test(check: &Check) -> bool {
    check.is(CheckName::Coverage) || check.is(CheckName::Power)
}

/// Returns whether the message of a check that passed limits the pass, or has figures that the user asked for.
fn has_news(check: &Check) -> bool {
    let is_always_news = matches!(
        check.known_name(),
        Some(CheckName::Planted | CheckName::Messages | CheckName::Raft)
    );
    is_always_news || check.details.has_news || check.details.promise.is_some()
}

/// Returns the verdict. If the beginning of a failure's story `has_scrolled` away, its headline follows.
pub fn conclusion(
    document: &VerdictDocument,
    context: &SummaryContext,
    style: &Style,
    has_scrolled: bool,
) -> Vec<String> {
    let mut lines = vec![String::new(), verdict_line(document, context, style)];
    let has_failure = document.gravest_check().is_some();
    if has_scrolled && has_failure {
        lines.push(style.hanging(INDENT, &explanation::headline(document)));
    }
    let has_ended_early =
        document.checks.iter().any(|check| check.reason() == Some(Reason::EndedEarly));
    if has_ended_early && document.verdict == Verdict::Unknown && !has_failure {
        lines.push(
            style
                .hanging(INDENT, "No violation was found, but the run ended too early for a pass."),
        );
    }
    lines.extend(hints(document, context, style));
    lines
}

/// Joins lines, collapsing consecutive blank lines.
pub fn joined(mut lines: Vec<String>, style: &Style) -> String {
    lines.dedup_by(|a, b| a.is_empty() && b.is_empty());
    style.plain(&lines.join("\n")) + "\n"
}

/// Renders the counterexample and the report path of a failed run, for a series with `--verbose`.
pub fn first_failure(
    document: &VerdictDocument,
    context: &SummaryContext,
    style: &Style,
) -> String {
    let mut lines = counterexample::lines(document, log::is_verbose(), style);
    lines.extend(context.report.iter().map(|path| style.labelled("Report", &style.path(path))));
    joined(lines, style)
}

/// Returns the line of one run of a series: its number, its verdict, its faults, its failures and its folder.
#[must_use]
pub fn one_line(
    document: &VerdictDocument,
    of: &str,
    seed: &str,
    place: &str,
    style: &Style,
) -> String {
    let word = style.verdict(document.verdict);
    let mut parts = vec![of.to_owned(), format!("seed {seed}")];
    match document.coverage.faults.values().map(|class| class.injected).sum() {
        // An error may have left no record of the faults.
        0 if document.verdict == Verdict::Error => {}
        0 => parts.push("no fault was injected".to_owned()),
        injected => parts.push(counted(injected, "fault")),
    }

    let ids = Vec::from_iter(document.failures.iter().map(Finding::id));
    if !ids.is_empty() {
        parts.push(printable(&ids.join(", ")));
    } else if document.verdict == Verdict::Valid {
        parts.push(counted(document.totals().total(), "operation"));
        parts.extend(document.tested_classes());
    } else if let Some(check) = document.deciding_check() {
        parts.push(format!("{}: {}", check.title(), printable(check.headline())));
    }

    parts.push(style.path(place));
    style.unbroken_in_pipes().labelled(&word, &parts.join(" · ")) + "\n"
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

/// Returns the verdict with what was tested. If the counts of outcomes do not fit on the line, they get a second line.
/// An invalid verdict omits them instead.
fn verdict_line(document: &VerdictDocument, context: &SummaryContext, style: &Style) -> String {
    let total = document.totals();
    let mut parts = vec![context.workload.clone()];
    // A length that rounds to 0 ms, or that no run can have, is left out.
    let has_plausible_length =
        (0.0005..LONGEST_RUN_NANOS as f64 / 1e9).contains(&document.seconds.run);
    if has_plausible_length {
        parts.push(short(Duration::from_secs_f64(document.seconds.run)));
    }
    parts.extend(document.tested_classes());

    // The workload's check comes first, unless only the user's programs worked.
    let first = document.checks.first().and_then(Check::known_name);
    if matches!(first, Some(CheckName::Assertions | CheckName::Programs | CheckName::Crashes)) {
        return style.labelled(&style.verdict(document.verdict), &parts.join(" · "));
    }

    parts.push(counted(total.total(), "operation"));
    let [ok, fail, info] = [total.ok, total.fail, total.info].map(thousands);
    let outcomes = format!("({ok} ok, {fail} failed, {info} unknown)");
    let line = style.labelled(&style.verdict(document.verdict), &parts.join(" · "));

    let fits = wrap::width(&line) + outcomes.len() < style.width();
    if fits {
        format!("{line} {outcomes}")
    } else if document.verdict == Verdict::Invalid {
        line
    } else {
        format!("{line}\n{}", style.hanging(INDENT, &outcomes))
    }
}

/// Returns how many keys each algorithm decided, such as `blocks 412, search 3`. For a single key,
/// returns only the name of the algorithm.
fn algorithms(check: &Check) -> Option<&str> {
    let algorithms = check.details.algorithm.as_deref().or(check.details.algorithms.as_deref());
    algorithms.filter(|algorithms| !algorithms.is_empty())
}

/// Returns the lines about undecided keys: the reason, how far the search got, and why no faster
/// algorithm applied.
fn undecided(document: &VerdictDocument, style: &Style) -> Vec<String> {
    let all: Vec<&UnknownKey> = document.checks.iter().flat_map(|check| &check.unknown).collect();
    let mut lines = Vec::new();
    for unknown in all.iter().take(MAX_UNDECIDED) {
        let name = unknown
            .key
            .as_ref()
            .map_or("the history".to_owned(), |key| format!("key {}", label(key, 36)));
        let seen = counted(unknown.explored, "state");
        let text = format!("{name}: {}; {}; {seen} looked at", unknown.reason, unknown.reached);
        lines.push(style.labelled("Undecided:", &printable(&text)));
    }
    if all.len() > MAX_UNDECIDED {
        let more = counted((all.len() - MAX_UNDECIDED) as u64, "other key");
        lines.push(format!("{INDENT}and {more}"));
    }
    lines
}

/// Returns the warnings of all checks, which are shown above the verdict.
fn warnings(checks: &ShownChecks, printed: &[String], style: &Style) -> Vec<String> {
    checks
        .all_warnings()
        .filter(|warning| !printed.contains(warning))
        .map(|warning| style.labelled(&style.uncertain("    warning:"), &printable(warning)))
        .collect()
}

/// Returns the lines below the verdict: the strongest level that holds if the only check did not pass, the hints, and
/// the signs of a defect that prove nothing (leads).
fn hints(document: &VerdictDocument, context: &SummaryContext, style: &Style) -> Vec<String> {
    let is_wanted = |check: &&Check| match document.verdict {
        // If there is a counterexample, hints on how to find more are only noise.
        Verdict::Invalid => check.verdict() == Verdict::Invalid && check.unknown.is_empty(),
        // After a stall, the other checks only lack answers.
        Verdict::Unknown if document.gravest_check().is_some() => !check.failures().is_empty(),
        Verdict::Unknown => check.verdict() != Verdict::Valid,
        Verdict::Valid | Verdict::Error => false,
    };
    let mut lines = Vec::new();
    if let Some(text) = level_that_holds(document) {
        lines.push(style.unbroken_in_pipes().labelled("Strongest", &text));
    }
    let mut said = BTreeSet::new();
    for check in document.checks.iter().filter(is_wanted) {
        let hints = check.remedies().into_iter().map(|hint| completed(hint, document, context));
        let hints = hints.chain(check.advice()).filter(|hint| said.insert(hint.clone()));
        lines.extend(hints.map(|hint| style.labelled("hint:", &style.path(&hint))));
    }
    let leads = document.checks.iter().flat_map(Check::leads);
    lines.extend(leads.map(|text| style.unbroken_in_pipes().labelled("Lead", &printable(&text))));
    lines
}

/// Names the strongest consistency level that holds. Returns `None` unless the document has a single check, which
/// judged levels and did not pass.
fn level_that_holds(document: &VerdictDocument) -> Option<String> {
    let [check] = &document.checks[..] else { return None };
    if check.verdict() == Verdict::Valid || check.details.levels.is_empty() {
        return None;
    }
    let mut text = match check.strongest_level() {
        Some(level) => format!("level that holds: {level}"),
        None => "level that holds: none of those that were decided".to_owned(),
    };
    if check.is(CheckName::Isolation) && check.verdict() == Verdict::Invalid {
        text += &format!(" · {}", printable(&check.message));
    }
    Some(text)
}

/// Returns the report and the next command.
fn next(
    document: &VerdictDocument,
    context: &SummaryContext,
    style: &Style,
    is_verbose: bool,
) -> Vec<String> {
    let mut lines = Vec::new();
    let has_failed = document.verdict != Verdict::Valid;

    if is_verbose && let Some(seed) = &context.seed {
        let note = style.dim("fixes the plan, not the timing");
        lines.push(style.labelled("Seed", &format!("{}   {note}", style.path(seed))));
    }

    if let Some(path) = &context.report {
        lines.push(style.labelled("Report", &style.path(path)));
    } else if has_failed && let Some(arguments) = &context.report_arguments {
        lines.push(style.command("Report", &format!("harness report {arguments}")));
    }

    if is_verbose
        && document.violations().next().is_some()
        && let Some(path) = &context.counterexample
    {
        let command = format!("harness check {}{}", shell_path(path), model_flag(document));
        lines.push(style.command("Recheck", &command));
    }

    if has_failed && let Some(path) = &context.replay {
        let mut commands = next_steps::commands(&document.checks, path);
        if is_verbose || commands.is_empty() {
            commands.insert(0, ("Replay", format!("harness run --replay {}", shell_path(path))));
            commands.dedup();
        }
        lines.extend(commands.iter().map(|(name, command)| style.command(name, command)));
    }
    lines
}

/// Replaces the placeholder in a hint's `harness check` with what was checked, so that the command can be pasted.
fn completed(hint: &str, document: &VerdictDocument, context: &SummaryContext) -> String {
    let arguments = match (&context.report_arguments, context.replay.as_deref()) {
        (Some(arguments), _) => arguments.clone(),
        (None, Some(run)) => shell_path(run) + &model_flag(document),
        (None, None) => return hint.to_owned(),
    };
    for placeholder in ["`harness check … ", "`harness check RUN "] {
        if let Some((before, after)) = hint.split_once(placeholder) {
            return format!("{before}`harness check {arguments} {after}");
        }
    }
    hint.to_owned()
}

//! The answers of a retest, for the terminal and as JSON.

use super::baseline::count_after;
use super::counts::{RunCounts, StateCounts};
use super::result::{Doubt, Status};
use super::run::RunRetest;
use super::series::SeriesRetest;
use super::{Retest, RetestResult};
use crate::batch::FailureRate;
use reader::output::terminal::status::count;
use reader::output::terminal::style::{Style, escaped};
use records::values::duration;
use records::values::text::{printable, shell_path};
use serde_json::{Value, json};
use std::path::Path;
use std::time::Duration;

/// Returns the word for the terminal, and the code for JSON.
fn names(status: Status) -> (&'static str, &'static str) {
    match status {
        Status::Fixed => ("FIXED", "fixed"),
        Status::NotFixed => ("NOT FIXED", "not-fixed"),
        Status::Unknown => ("UNKNOWN", "unknown"),
        Status::AlsoFound => ("ALSO FOUND", "also-found"),
    }
}

fn times(rate: FailureRate) -> String {
    match rate {
        FailureRate { failures: 0, .. } => "once".to_owned(),
        FailureRate { failures, runs } => format!("{failures} of {runs}"),
    }
}

/// Says how often the failure occurred before, and how often now. `retested` names what lacks a new failure.
fn rates(result: &RetestResult, retested: &str) -> String {
    let RunCounts { failures, undecided, before, .. } = result.counts;
    if result.is_new {
        return format!("in {}, but not in {retested}", count(failures as u64, "run"));
    }
    let before = times(before);
    let now = match result.counts.now().runs {
        0 => return format!("failed {before} before; no run has tested for it now"),
        runs => format!("failed {before} before, {failures} of {runs} now"),
    };
    match undecided {
        0 => now,
        runs => format!("{now}; {} undecided", count(runs as u64, "more run")),
    }
}

fn state_rates(StateCounts { before, now, .. }: StateCounts) -> String {
    let FailureRate { failures, runs } = now;
    format!(
        "on its crash states, the server ended in {} starts before, and in {failures} of {runs} now",
        times(before)
    )
}

/// Says why the answer is unknown, if more passes would not change that.
fn obstacle(result: &RetestResult) -> Option<String> {
    if result.status() != Status::Unknown {
        return None;
    }
    Some(match (&result.doubt, result.shortfall) {
        (Some(Doubt::Successor(id)), _) => {
            format!("{id} has appeared, which may be this failure in another form")
        }
        (Some(Doubt::SameFiles), _) => "the tested files are the same as in runs that failed; \
            if the fix lies in another file, name that file in the system file"
            .to_owned(),
        (_, Some(shortfall)) => shortfall.to_owned(),
        (Some(Doubt::Unreplayed(runs)), None) => {
            format!(
                "{} with this failure had no replay that tested for it",
                count(*runs as u64, "run")
            )
        }
        (None, None) => return None,
    })
}

/// Formats an answer with its evidence.
fn lines_of(result: &RetestResult, retested: &str, style: &Style) -> Vec<String> {
    let failure = &result.sought.failure;
    let mut details = vec![format!("{}: {}", failure.id(), failure.title)];
    details.extend(result.counts.states.map(state_rates));
    details.extend(obstacle(result));
    if result.status() == Status::NotFixed && result.doubt == Some(Doubt::SameFiles) {
        details.push("the tested files are the same as in earlier runs that failed".to_owned());
    }

    let mut lines = vec![style.labelled(names(result.status()).0, &rates(result, retested))];
    lines.extend(details.iter().map(|detail| style.labelled("", &printable(detail))));
    lines
}

fn json_of(result: &RetestResult) -> Value {
    json!({
        "id": result.sought.failure.id(),
        "title": result.sought.failure.title,
        "status": names(result.status()).1,
        "before": result.counts.before,
        "now": result.counts.now(),
        "undecided": result.counts.undecided,
        "needed_passes": result.counts.needed_passes(),
        "crash_states": result.counts.states,
        "obstacle": obstacle(result),
        "example": result.example.as_ref().map(|run| run.root().to_string_lossy()),
    })
}

/// Formats the answers for one run. `folder` holds the new runs, and `measuring` is the command that measures the rate of
/// the followed failure.
pub(super) fn run_text(
    retest: &RunRetest,
    measuring: &str,
    folder: &Path,
    style: &Style,
) -> String {
    let results = retest.results();
    let mut lines = Vec::new();
    for result in &results {
        lines.extend(lines_of(result, "the original", style));
    }
    lines.extend(retest.played().map(|played| style.labelled("Played", &played)));
    lines.push(style.labelled("Runs", &style.path(&folder.to_string_lossy())));
    lines.extend(hint(&results, measuring).map(|hint| style.labelled("hint:", &printable(&hint))));
    lines.join("\n") + "\n"
}

/// Says how to decide the first answer that is unknown.
fn hint(results: &[RetestResult], measuring: &str) -> Option<String> {
    let position = results.iter().position(|result| result.status() == Status::Unknown)?;
    let result @ RetestResult { sought, counts, .. } = &results[position];
    if position > 0 {
        return Some(format!("`--failure {}` follows that failure", sought.failure.id()));
    }
    if counts.undecided > counts.passes || matches!(result.doubt, Some(Doubt::Successor(_))) {
        let hint = "another failure may hide this one; fix that first";
        return results.iter().any(|other| other.counts.failures > 0).then(|| hint.to_owned());
    }
    lacks_passes(counts).then(|| remedy(counts, measuring))
}

fn lacks_passes(counts: &RunCounts) -> bool {
    counts.needed_passes().is_none_or(|needed| counts.passes < needed)
}

/// Says why the `counts` cannot show a fix, and what has not been tried yet.
pub(super) fn remedy(counts: &RunCounts, measuring: &str) -> String {
    if let Some(runs) = counts.needed_passes() {
        return format!("at this rate, a fix takes {runs} passes (`--count {runs}`)");
    }
    format!("it is not known how often this fails; run `{measuring}` on the code without the fix")
}

/// Like [`run_text`], for programs.
pub(super) fn run_json(retest: &RunRetest, folder: &Path) -> String {
    let (shrunk, whole) = retest.counts_by_plan();
    let document = json!({
        "format": 1,
        "shrunk": shrunk.map(RunCounts::now),
        "whole": whole.now(),
        "folder": folder.to_string_lossy(),
        "failures": Vec::from_iter(retest.results().iter().map(json_of)),
    });
    format!("{document:#}\n")
}

/// Says before the first replay what a fix of a failure takes.
pub(super) fn forecast(result: &RetestResult) -> String {
    let id = result.sought.failure.id();
    let before = times(result.counts.before);
    match result.counts.needed_passes() {
        Some(passes) => format!("{id} failed {before}; a fix takes {passes} passes"),
        None => {
            format!("{id} failed {before}; FIXED is out of reach, because its rate is not known")
        }
    }
}

/// Formats the answers for the series at `path`, whose retest `took` so long.
pub(super) fn series_text(
    retest: &SeriesRetest,
    path: &Path,
    took: Duration,
    style: &Style,
) -> String {
    let mut lines = vec![style.plain("────────────")];
    for result in &retest.results() {
        lines.extend(lines_of(result, "the list of the series", style));
        if let Some(run) = &result.example {
            lines.push(style.labelled("Report", &style.path(&run.report().to_string_lossy())));
        }
        if result.status() == Status::Unknown && obstacle(result).is_none() {
            let measuring = measuring_command(path, result);
            lines.push(style.labelled("hint:", &printable(&remedy(&result.counts, &measuring))));
        }
    }

    lines.extend(retest.gaps.iter().map(|gap| style.labelled("Not tested", &printable(gap))));
    let (replays, runs) = retest.played();
    let [replays, runs] = [count(replays as u64, "replay"), count(runs as u64, "failed run")];
    lines.push(
        style.labelled("Played", &format!("{replays} of {runs} in {}", duration::short(took))),
    );
    lines.join("\n") + "\n"
}

/// Returns the command that measures the rate of a failure of the series at `path`, in a way that has not been tried.
fn measuring_command(path: &Path, result: &RetestResult) -> String {
    let command = format!("harness retest {}", escaped(&shell_path(&path.to_string_lossy())));
    let id = result.sought.failure.id();
    match result.counts.attempts.runs {
        0 => command,
        replays => format!("{command} --failure {id} --count {}", count_after(replays)),
    }
}

/// Like [`series_text`], for programs.
pub(super) fn series_json(retest: &SeriesRetest, took: Duration) -> String {
    let document = json!({
        "format": 1,
        "gaps": retest.gaps,
        "replays": retest.played().0,
        "seconds": took.as_secs_f64(),
        "failures": Vec::from_iter(retest.results().iter().map(json_of)),
    });
    format!("{document:#}\n")
}

//! The answers of a retest, for the terminal and as JSON.

use super::answer::{Answer, Obstacle, Status};
use super::campaign::{OtherFailure, Retest};
use super::counts::{RunCounts, StateCounts};
use crate::campaigns::batch::FailureRate;
use records::RunFolder;
use records::values::duration;
use records::values::text::{counted, printable, shell_path};
use report::terminal::style::{Style, escaped};
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use std::time::Duration;
use verdict::failures::{Finding, Gravity};

/// The least `--count` that is advised for measuring a rare failure.
const LEAST_COUNT: usize = 20;

/// A retest that has ended.
pub(super) struct Summary<'a> {
    pub(super) retest: &'a Retest,
    /// The run, the series or the night, as the user has named it.
    pub(super) typed: &'a Path,
    /// The folder with the replays of the first failed run.
    pub(super) folder: PathBuf,
    pub(super) took: Duration,
}

impl Summary<'_> {
    pub(super) fn text(&self, style: &Style) -> String {
        let mut lines = vec![style.plain("────────────")];
        let mut add = |word, rates: &str, details: Vec<String>, example: Option<&RunFolder>| {
            lines.push(style.labelled(word, rates));
            lines.extend(details.iter().map(|detail| style.labelled("", &printable(detail))));
            let report = example.map(|run| style.path(&run.report().to_string_lossy()));
            lines.extend(report.map(|report| style.labelled("Report", &report)));
        };
        for answer in &self.retest.answers {
            let (word, _) = names(answer.status());
            add(word, &rates(answer.counts()), self.details(answer), answer.example.as_ref());
        }
        for OtherFailure { failure, runs, example } in &self.retest.also_found {
            let runs = format!("in {}", counted(*runs as u64, "run"));
            add("ALSO FOUND", &runs, vec![name(failure)], Some(example));
        }

        let gaps = self.retest.gaps.iter();
        lines.extend(gaps.map(|gap| style.labelled("Not tested", &printable(gap))));
        let replays = counted(self.replays() as u64, "replay");
        lines.push(
            style.labelled("Played", &format!("{replays} in {}", duration::short(self.took))),
        );
        lines.join("\n") + "\n"
    }

    fn replays(&self) -> usize {
        self.retest.originals.iter().map(|original| original.started).sum()
    }

    /// Returns the lines below an answer: its failure, further evidence, and what would decide it.
    fn details(&self, answer: &Answer) -> Vec<String> {
        let mut details = vec![name(&answer.failure)];
        details.extend(answer.own.counts.states.map(state_rates));
        details.extend(progress(answer));
        match answer.status() {
            Status::NotFixed if answer.has_same_files => {
                details.push(
                    "the tested files are the same as in earlier runs that failed".to_owned(),
                );
            }
            Status::Unknown => {
                details.push(obstacle(answer).unwrap_or_else(|| self.remedy(answer)))
            }
            _ => {}
        }
        details
    }

    /// Says why the passes do not suffice, and what has not been tried yet.
    fn remedy(&self, answer: &Answer) -> String {
        let counts = answer.counts();
        if let Some(runs) = counts.needed_passes() {
            return format!("at this rate, a fix takes {runs} passes (`--count {runs}`)");
        }
        let mut command =
            format!("harness retest {}", escaped(&shell_path(&self.typed.to_string_lossy())));
        if counts.attempts.runs > 0 {
            let runs = LEAST_COUNT + 3 * counts.attempts.runs;
            command += &format!(" --failure {} --count {runs}", answer.failure.id());
        }
        format!("it is not known how often this fails; run `{command}` on the code without the fix")
    }

    pub(super) fn json(&self) -> String {
        let Retest { answers, also_found, gaps, .. } = self.retest;
        let failures = answers.iter().map(json_of).chain(also_found.iter().map(json_of_other));
        let document = json!({
            "format": 1,
            "failures": Vec::from_iter(failures),
            "shrunk": answers[0].shrunk.as_ref().map(|shrunk| shrunk.counts.now()),
            "whole": answers[0].own.counts.now(),
            "folder": self.folder.to_string_lossy(),
            "gaps": gaps,
            "replays": self.replays(),
            "seconds": self.took.as_secs_f64(),
        });
        format!("{document:#}\n")
    }
}

/// Returns the word for the terminal, and the code for JSON.
fn names(status: Status) -> (&'static str, &'static str) {
    match status {
        Status::Fixed => ("FIXED", "fixed"),
        Status::NotFixed => ("NOT FIXED", "not-fixed"),
        Status::Unknown => ("UNKNOWN", "unknown"),
    }
}

fn name(failure: &Finding) -> String {
    format!("{}: {}", failure.id(), failure.title)
}

fn times(rate: FailureRate) -> String {
    match rate {
        FailureRate { failures: 0, .. } => "once".to_owned(),
        FailureRate { failures, runs } => format!("{failures} of {runs}"),
    }
}

/// Says how often the failure occurred before, and how often now.
fn rates(counts: &RunCounts) -> String {
    let before = times(counts.before);
    let now = match counts.now() {
        FailureRate { runs: 0, .. } => {
            return format!("failed {before} before; no run has tested for it now");
        }
        FailureRate { failures, runs } => {
            format!("failed {before} before, {failures} of {runs} now")
        }
    };
    match counts.undecided {
        0 => now,
        runs => format!("{now}; {} undecided", counted(runs as u64, "more run")),
    }
}

fn state_rates(StateCounts { before, now, .. }: StateCounts) -> String {
    let FailureRate { failures, runs } = now;
    format!(
        "on its crash states, the server ended in {} starts before, and in {failures} of {runs} now",
        times(before)
    )
}

/// Says what the shrunk schedule and the failed runs have each shown, if both were played.
pub(super) fn progress(answer: &Answer) -> Option<String> {
    let shrunk = &answer.shrunk.as_ref()?.counts;
    let own = &answer.own.counts;
    if shrunk.failures > 0 || shrunk.passes == 0 {
        return None;
    }
    if own.failures == 0 {
        let passes = counted(own.passes as u64, "replay");
        return Some(format!(
            "these are runs of the shrunk schedule; the whole plan passed in {passes}"
        ));
    }

    let noun = match answer.failure.gravity {
        Gravity::DataLoss => "loss",
        Gravity::Crash => "crash",
        _ => "failure with this id",
    };
    let before = times(shrunk.before);
    Some(format!(
        "the shrunk failure went from {before} to 0 of {}; another {noun} remains",
        shrunk.passes
    ))
}

/// Says why the answer is unknown, if more passes would not change that.
fn obstacle(answer: &Answer) -> Option<String> {
    if answer.status() != Status::Unknown {
        return None;
    }
    Some(match answer.obstacle()? {
        Obstacle::Successor(id) => {
            format!("{id} has appeared, which may be this failure in another form")
        }
        Obstacle::SameFiles => "the tested files are the same as in runs that failed; \
            if the fix lies in another file, name that file in the system file"
            .to_owned(),
        Obstacle::Unconfirmed => {
            "the old code was not seen to fail without the classes that the system now excludes; \
            retest once with the exclusion and without the fix"
                .to_owned()
        }
        Obstacle::Shortfall(shortfall) => shortfall.to_owned(),
        Obstacle::NoWholePass(runs) => format!(
            "{} with this failure did not pass at full length; if another failure ends the replays, fix that first",
            counted(runs as u64, "run")
        ),
    })
}

fn json_of(answer: &Answer) -> Value {
    let counts = answer.counts();
    json!({
        "id": answer.failure.id(),
        "title": answer.failure.title,
        "status": names(answer.status()).1,
        "before": counts.before,
        "now": counts.now(),
        "undecided": counts.undecided,
        "needed_passes": counts.needed_passes(),
        "crash_states": answer.own.counts.states,
        "obstacle": obstacle(answer),
        "example": answer.example.as_ref().map(|run| run.root().to_string_lossy()),
    })
}

fn json_of_other(OtherFailure { failure, runs, example }: &OtherFailure) -> Value {
    json!({
        "id": failure.id(),
        "title": failure.title,
        "status": "also-found",
        "before": FailureRate::default(),
        "now": FailureRate { failures: *runs, runs: *runs },
        "undecided": 0,
        "needed_passes": null,
        "crash_states": null,
        "obstacle": null,
        "example": example.root().to_string_lossy(),
    })
}

/// Says before the first replay what a fix of a failure takes.
pub(super) fn forecast(answer: &Answer) -> String {
    let seen = format!("{}, which failed {}", answer.failure.id(), times(answer.counts().before));
    match answer.counts().needed_passes() {
        _ if answer.has_same_files => format!("{seen} on these files"),
        Some(passes) => format!("{seen}; a fix takes {passes} passes"),
        None => format!("{seen}; FIXED is out of reach, because its rate is not known"),
    }
}

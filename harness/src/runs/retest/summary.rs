//! The answer of a retest for each failure, for the terminal and as JSON.

use super::counts::RunCounts;
use crate::batch::FailureRate;
use reader::output::terminal::status;
use reader::output::terminal::style::Style;
use reader::verdicts::trials::SoughtFailure;
use records::values::exit::Exit;
use records::values::text::printable;
use serde_json::json;
use std::path::Path;

/// What the new runs say about one failure.
pub(super) struct RetestResult {
    pub(super) sought: SoughtFailure,
    /// Whether the original run lacks this failure.
    pub(super) is_new: bool,
    pub(super) counts: RunCounts,
}

impl RetestResult {
    /// Returns the word for the terminal, and the code for JSON.
    fn status(&self) -> (&'static str, &'static str) {
        match self.counts.exit() {
            _ if self.is_new => ("ALSO FOUND", "also-found"),
            Exit::Valid => ("FIXED", "fixed"),
            Exit::Invalid => ("NOT FIXED", "not-fixed"),
            _ => ("UNKNOWN", "unknown"),
        }
    }

    /// Says how often the failure occurred before, and how often now.
    fn rates(&self) -> String {
        let RunCounts { failures, undecided, before, .. } = self.counts;
        if self.is_new {
            return format!(
                "in {}, but not in the original",
                status::count(failures as u64, "run")
            );
        }
        let before = match before {
            FailureRate { failures: 0, .. } => "once".to_owned(),
            FailureRate { failures, runs } => format!("{failures} of {runs}"),
        };
        let now = match self.counts.now().runs {
            0 => return format!("failed {before} before; no run has tested for it now"),
            runs => format!("failed {before} before, {failures} of {runs} now"),
        };
        match undecided {
            0 => now,
            runs => format!("{now}; {} undecided", status::count(runs as u64, "more run")),
        }
    }
}

/// The answers of the shrunk schedule and of the whole plan. Each list is empty, or begins with the followed failure.
#[derive(Default)]
pub(super) struct Answers {
    pub(super) shrunk: Vec<RetestResult>,
    pub(super) whole: Vec<RetestResult>,
    /// How much of the whole plan was played.
    pub(super) whole_text: String,
    /// The command that measures the rate of the followed failure.
    pub(super) measuring: String,
}

impl Answers {
    /// Returns one answer for each failure. The passes of the shrunk schedule count only if the whole plan passed too.
    fn merged(&self) -> Vec<&RetestResult> {
        let mut merged = Vec::from_iter(&self.shrunk);
        for answer in &self.whole {
            match merged
                .iter()
                .position(|known| known.sought.failure.signature == answer.sought.failure.signature)
            {
                Some(position) if answer.counts.failures > merged[position].counts.failures => {
                    merged[position] = answer
                }
                Some(0) if answer.counts.passes == 0 && merged[0].counts.exit() == Exit::Valid => {
                    merged[0] = answer
                }
                Some(_) => {}
                None => merged.push(answer),
            }
        }
        merged
    }

    pub(super) fn exit(&self) -> Exit {
        self.merged()[0].counts.exit()
    }

    /// Says what was played, unless that was only the whole plan.
    fn played(&self) -> Option<String> {
        let shrunk = &self.shrunk.first()?.counts;
        let plan = &self.whole_text;
        Some(match self.whole.first()?.counts {
            _ if shrunk.failures > 0 => "the shrunk schedule".to_owned(),
            RunCounts { failures: 0, passes: 0, .. } => {
                format!("the shrunk schedule, and {plan}, which was undecided")
            }
            RunCounts { failures: 0, passes, .. } => {
                let runs = status::count(passes as u64, "run");
                format!("the shrunk schedule, and {plan}, which passed in {runs}")
            }
            _ => format!(
                "the shrunk schedule, and {plan}, which failed; shrink one of the new failed runs"
            ),
        })
    }
}

/// Formats two lines for each answer. The first answer is that of the followed failure. `folder` holds the new runs.
pub(super) fn text(all: &Answers, folder: &Path, style: &Style) -> String {
    let mut lines = Vec::new();
    let answers = all.merged();
    for answer in &answers {
        let name = format!("{}: {}", answer.sought.failure.id(), answer.sought.failure.title);
        lines.push(style.labelled(answer.status().0, &answer.rates()));
        lines.push(style.labelled("", &printable(&name)));
    }
    lines.extend(all.played().map(|played| style.labelled("Played", &played)));
    lines.push(style.labelled("Runs", &style.path(&folder.to_string_lossy())));
    lines.extend(
        hint(&answers, &all.measuring).map(|hint| style.labelled("hint:", &printable(&hint))),
    );
    lines.join("\n") + "\n"
}

/// Says how to decide the first answer that is unknown.
fn hint(answers: &[&RetestResult], measuring: &str) -> Option<String> {
    let position = answers.iter().position(|answer| answer.counts.exit() == Exit::Unknown)?;
    let RetestResult { sought, counts, .. } = answers[position];
    if position > 0 {
        return Some(format!("`--failure {}` follows that failure", sought.failure.id()));
    }
    if counts.undecided > counts.passes {
        let hint = "another failure may hide this one; fix that first";
        return answers.iter().any(|other| other.counts.failures > 0).then(|| hint.to_owned());
    }
    Some(remedy(counts, measuring))
}

/// Says why the `counts` cannot show a fix, and what has not been tried yet.
pub(super) fn remedy(counts: &RunCounts, measuring: &str) -> String {
    if let Some(runs) = counts.needed_passes() {
        return format!("at this rate, a fix takes {runs} passes (`--count {runs}`)");
    }
    format!("it is not known how often this fails; run `{measuring}` on the code without the fix")
}

/// Like [`text`], for programs.
pub(super) fn json(answers: &Answers, folder: &Path) -> String {
    let failures = Vec::from_iter(answers.merged().iter().map(|answer| {
        json!({
            "id": answer.sought.failure.id(),
            "title": answer.sought.failure.title,
            "status": answer.status().1,
            "before": answer.counts.before,
            "now": answer.counts.now(),
            "undecided": answer.counts.undecided,
        })
    }));
    let folder = folder.to_string_lossy();
    let [shrunk, whole] = [&answers.shrunk, &answers.whole]
        .map(|list| list.first().map(|answer| answer.counts.now()));
    let document = json!({"format": 1, "shrunk": shrunk, "whole": whole, "folder": folder, "failures": failures});
    format!("{document:#}\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use reader::verdicts::failures::{DistinctFailure, FailureKind, Gravity, Signature};

    #[test]
    fn a_fix_needs_a_pass_of_the_whole_plan_and_no_failure() {
        let answer = |failures, passes| {
            let failure =
                DistinctFailure::new(Signature::new(FailureKind::Crash, ""), Gravity::Crash, "");
            let before = FailureRate { failures: 10, runs: 10 };
            let counts = RunCounts { before, failures, passes, ..RunCounts::default() };
            vec![RetestResult {
                sought: SoughtFailure::new(failure, Vec::new()),
                is_new: false,
                counts,
            }]
        };
        let exits = [answer(0, 1), answer(1, 1), answer(0, 0)]
            .map(|whole| Answers { shrunk: answer(0, 8), whole, ..Answers::default() }.exit());
        assert_eq!(exits, [Exit::Valid, Exit::Invalid, Exit::Unknown]);
    }
}

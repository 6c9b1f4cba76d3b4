//! Replays a failed run in the current checkout, until it can say whether one of its failures is fixed.
//!
//! `baseline` chooses the run to replay, `onset` judges a replay that another bug cut short, `counts` decides, and
//! `summary` answers for every failure. The new runs go into the folder of the failed one, so `results/latest` stays put
//! during a bisection.

mod baseline;
mod counts;
mod onset;
mod summary;

use crate::args::RetestArgs;
use crate::batch::{Jobs, RunPool, Throttle};
use crate::engine::Signals;
use baseline::Baseline;
use counts::{Outcome, RunCounts};
use reader::output::terminal::style::Style;
use reader::output::terminal::{self, announce};
use reader::verdicts::failures::{DistinctFailure, failures};
use reader::verdicts::{VerdictDocument, explanation};
use records::RunFolder;
use records::values::exit::{Exit, Failure};
use std::path::Path;
use summary::{Answer, Answers};

/// How many decided runs the whole plan gets after the shrunk schedule has passed. Shrinking may have slid to another bug with
/// the same signature.
const WHOLE_RUNS: u32 = 2;

/// Replays the run in `folder` until the counts suffice for the `wanted` failure, and prints which of the run's failures
/// are fixed. `path` is the folder as it is shown.
pub(crate) fn retest(
    folder: &RunFolder,
    path: &Path,
    all: &[DistinctFailure],
    wanted: &DistinctFailure,
    args: &RetestArgs,
) -> Result<Exit, Failure> {
    let signals = Signals::listen()?;
    let stamp = jiff::Timestamp::now().strftime("%Y%m%d-%H%M%S").to_string();
    let results = folder.retests().join(&stamp);
    let replay = |baseline: Baseline, count| {
        Retest::new(&baseline, all, wanted, count).replay(&results, args.jobs, &signals)
    };
    let mut answers = Answers::default();
    if let Some(shrunk) = Baseline::of_shrunk(folder, wanted) {
        answers.shrunk = replay(shrunk, args.count)?;
        if answers.shrunk[0].counts.exit() == Exit::Valid {
            answers.whole = replay(Baseline::of_whole(folder, Some(wanted)), Some(WHOLE_RUNS))?;
        }
    } else {
        answers.whole = replay(Baseline::of_whole(folder, None), args.count)?;
    }
    let runs = RunFolder::at(path).retests().join(stamp);
    let text = match args.json {
        true => summary::json(&answers, &runs),
        false => summary::text(&answers, &runs, &Style::stdout()),
    };
    let exit = if signals.any() { Exit::Interrupted } else { answers.exit() };
    Ok(terminal::print(&text, exit))
}

/// The replays of one baseline.
struct Retest<'a> {
    baseline: &'a Baseline,
    /// The failures of the failed run.
    original: &'a [DistinctFailure],
    /// The followed failure comes first.
    answers: Vec<Answer>,
    /// Whether runs end at their first failure. Another failure must not end them before the followed one appears.
    fails_fast: bool,
    /// How many runs another failure has ended too early.
    cut_short: usize,
}

impl<'a> Retest<'a> {
    fn new(
        baseline: &'a Baseline,
        all: &'a [DistinctFailure],
        wanted: &DistinctFailure,
        count: Option<u32>,
    ) -> Self {
        let count = count.map(|count| count as usize);
        let mut answers = Vec::from_iter(all.iter().map(|failure| {
            let before = baseline.rate(&failure.id());
            let counts = RunCounts { before, count, ..RunCounts::default() };
            Answer { failure: failure.clone(), is_new: false, counts }
        }));
        answers.sort_by_key(|answer| answer.failure != *wanted);
        Self {
            baseline,
            original: all,
            answers,
            fails_fast: all.len() == 1 || baseline.is_shrunk,
            cut_short: 0,
        }
    }

    /// Replays the baseline into `results` until the counts suffice, and records the rates.
    fn replay(
        mut self,
        results: &Path,
        jobs: u16,
        signals: &Signals,
    ) -> Result<Vec<Answer>, Failure> {
        let (command, plan) = self.baseline.replay()?;
        let is_quiet = false;
        let played = if self.baseline.is_shrunk { "shrunk schedule" } else { "whole plan" };
        let id = self.answers[0].failure.id();
        announce(is_quiet, "Looking for", &format!("{id}, with the {played}"));
        let mut jobs = Jobs::for_repeats(jobs, &plan);
        // The tag of a run says whether it fails fast.
        let mut pool = RunPool::new(results, signals)?;
        let mut ended = 0;
        while !signals.any() {
            while pool.running() < jobs.limit() && self.answers[0].counts.wants_run(pool.running())
            {
                let command = command.clone().with_switch("fail-fast", self.fails_fast);
                pool.add(self.fails_fast, command, plan.time);
            }
            // Every run that has started is awaited, because failing runs may be slower or faster than the others.
            if pool.running() == 0 {
                break;
            }
            jobs.adjust(pool.running(), is_quiet);
            let Some((fails_fast, document)) = pool.wait_within(Throttle::INTERVAL) else {
                continue;
            };
            ended += 1;
            let outcome =
                self.count(&RunFolder::at(&results.join(&document.run)), &document, fails_fast);
            let line = format!("{outcome}: {}", explanation::headline(&document));
            announce(is_quiet, &format!("Run {ended}"), &line);
        }
        for answer in self.answers.iter().filter(|answer| !answer.is_new) {
            answer.counts.now().record(&self.baseline.folder, &answer.failure.id());
        }
        Ok(self.answers)
    }

    /// Counts a run for every failure. Returns words for what it says about the followed one.
    fn count(
        &mut self,
        run: &RunFolder,
        document: &VerdictDocument,
        fails_fast: bool,
    ) -> &'static str {
        let found = failures(document);
        let has_failure = !found.is_empty();
        for failure in found {
            let seen = std::slice::from_ref(&failure);
            if self.answers.iter().all(|answer| answer.failure.among(seen).is_none()) {
                self.answers.push(Answer { failure, is_new: true, counts: RunCounts::default() });
            }
        }
        let was_cut_short = fails_fast && has_failure;
        let mut outcomes = Vec::new();
        for answer in &mut self.answers {
            let outcome = self.baseline.outcome(run, document, &answer.failure, self.original);
            // Later runs can go on, so this one is no reason to give up.
            if !was_cut_short || outcome != Outcome::Undecided {
                answer.counts.add(outcome);
            }
            outcomes.push(outcome);
        }
        if was_cut_short && outcomes[0] == Outcome::Undecided {
            self.cut_short += 1;
            self.fails_fast &= self.cut_short <= 2 * self.answers[0].counts.passes + 1;
        }
        match outcomes[0] {
            Outcome::Failed => "failed",
            Outcome::Passed if has_failure => "passed, apart from another failure",
            Outcome::Passed => "passed",
            Outcome::Undecided if has_failure => "undecided, with another failure",
            Outcome::Undecided => "undecided",
        }
    }
}

//! The retest of a series or a night. It replays the runs that failed, and answers for each failure.
//!
//! This file chooses the next replay within the budget. `followed` counts the replays for one failure.

use super::baseline::saves_time;
use super::followed::{FollowedFailure, ReplayedRun, counts_under, is_listed_as};
use super::{Replay, Retest, RetestResult, RetestSettings};
use crate::nights::series::PastRun;
use reader::verdicts::VerdictDocument;
use reader::verdicts::failures::Finding;
use reader::verdicts::trials::TrialOutcome;
use records::RunFolder;
use records::values::exit::Exit;
use std::cmp::Reverse;
use std::time::Duration;

/// Without `--count`, a retest may take so many times as long as the runs that it retests.
const BUDGET_FACTOR: u32 = 2;
/// The budget of a short series.
const LEAST_BUDGET: Duration = Duration::from_secs(5 * 60);

pub(crate) struct SeriesRetest {
    runs: Vec<ReplayedRun>,
    /// The distinct failures of the series, each with its system.
    listed: Vec<(String, Finding)>,
    pub(super) followed: Vec<FollowedFailure>,
    /// The failures that the series lacks, each with its system.
    also_found: Vec<(String, RetestResult)>,
    /// The time after which each run is replayed only once. `None` with `--count`.
    budget: Option<Duration>,
    /// Whether `--failure` has named a failure, which then decides the exit code alone.
    follows_one: bool,
    /// Why runs of the series are missing. They may have had further failures, so the retest cannot pass.
    pub(super) gaps: Vec<String>,
}

/// Returns the distinct failures of `runs` with their systems, the gravest first. As on the page of a series, a missed
/// write is counted under its neighbour.
pub(super) fn distinct_failures(runs: &[PastRun]) -> Vec<(&str, &Finding)> {
    let mut all = Vec::new();
    for run in runs {
        all.extend(run.reach.failures().iter().map(|failure| (run.system.as_str(), failure)));
    }
    all.sort_by_key(|(_, failure)| !failure.neighbours().is_empty());

    let mut distinct: Vec<(&str, &Finding)> = Vec::new();
    for (system, failure) in all {
        if !distinct.iter().any(|(its, known)| *its == system && is_listed_as(failure, known)) {
            distinct.push((system, failure));
        }
    }
    distinct.sort_by_key(|(_, failure)| Reverse(failure.gravity));
    distinct
}

impl SeriesRetest {
    /// Follows the `wanted` failure, or else all failures of the `runs`.
    pub(crate) fn new(
        runs: Vec<PastRun>,
        wanted: Option<&Finding>,
        settings: &RetestSettings,
    ) -> Self {
        let mut listed = Vec::new();
        let mut followed = Vec::new();
        for (system, failure) in distinct_failures(&runs) {
            listed.push((system.to_owned(), failure.clone()));
            if wanted.is_none_or(|wanted| wanted.id() == failure.id()) {
                followed.push(FollowedFailure::new(&runs, system, failure, settings));
            }
        }

        let length: Duration = runs.iter().map(PastRun::length).sum();
        let whole_budget = LEAST_BUDGET.max(length * BUDGET_FACTOR);
        // The old code must leave time for the new.
        let budget = if settings.is_of_old_code { whole_budget / 2 } else { whole_budget };
        let budget = settings.count.is_none().then_some(budget);
        let runs = runs.into_iter().map(|past| ReplayedRun::new(past, settings)).collect();
        let mut retest = Self {
            runs,
            listed,
            followed,
            also_found: Vec::new(),
            budget,
            follows_one: wanted.is_some(),
            gaps: Vec::new(),
        };
        retest.extend_budget(retest.overtime());
        retest
    }

    pub(super) fn budget(&self) -> Option<Duration> {
        self.budget
    }

    pub(super) fn extend_budget(&mut self, time: Duration) {
        self.budget = self.budget.map(|budget| budget + time);
    }

    /// Returns the ids of the failures for which replays of the old code would make a fix cheaper to show.
    pub(super) fn unmeasured(&self) -> Vec<String> {
        let failures = self.followed.iter().filter(|failure| failure.wants_measurement(&self.runs));
        failures.map(|failure| failure.result().sought.failure.id()).collect()
    }

    /// Returns how many replays have ended, and of how many runs.
    pub(super) fn played(&self) -> (usize, usize) {
        let ended = self.runs.iter().map(|run| run.started - run.running);
        (ended.clone().sum(), ended.filter(|replays| *replays > 0).count())
    }

    /// Returns how long the clients of a replay work, unless it plays the whole plan.
    fn work_limit(&self, position: usize) -> Option<Duration> {
        let run = &self.runs[position];
        let mut limit = Duration::ZERO;
        for failure in self.followed.iter().filter(|failure| failure.wants(position, &self.runs)) {
            limit = limit.max(failure.needed_work(position)?);
        }
        (run.may_end_early && saves_time(&run.past.folder, limit)).then_some(limit)
    }

    /// Returns how much longer the first replays take than their original runs.
    ///
    /// A run may end early, as with `--fail-fast`, while its replay plays the whole plan. The budget grows by this time,
    /// so that further replays still fit.
    pub(super) fn overtime(&self) -> Duration {
        let mut overtime = Duration::ZERO;
        for (position, run) in self.runs.iter().enumerate() {
            let is_wanted = self.followed.iter().any(|failure| failure.wants(position, &self.runs));
            if is_wanted && self.work_limit(position).is_none() {
                overtime += run.planned_time.saturating_sub(run.past.length());
            }
        }
        overtime
    }

    /// Returns whether a replay of the run at `position` would end within the budget.
    fn fits_budget(&self, position: usize, elapsed: Duration) -> bool {
        let run = &self.runs[position];
        let beside_work = run.past.length().saturating_sub(run.planned_time);
        let length = self.work_limit(position).unwrap_or(run.planned_time) + beside_work;
        run.started == 0 || self.budget.is_none_or(|budget| elapsed + length <= budget)
    }

    /// Counts the failures of a replay that repeat none of the series.
    fn add_new_failures(&mut self, system: &str, run: &RunFolder, found: &[Finding]) {
        for failure in found {
            let is_repeated =
                |its: &str, known: &Finding| its == system && counts_under(known, failure);
            if self.listed.iter().any(|(its, known)| is_repeated(its, known)) {
                continue;
            }

            let mut earlier = self.also_found.iter();
            let position = earlier.position(|(its, known)| is_repeated(its, &known.sought.failure));
            let position = position.unwrap_or_else(|| {
                let result = RetestResult::also_found(failure.clone(), run);
                self.also_found.push((system.to_owned(), result));
                self.also_found.len() - 1
            });
            self.also_found[position].1.counts.add(TrialOutcome::Failed);
        }
    }

    /// Returns the ids of the `found` failures that the series had too, if only as a neighbour.
    fn known_ids(&self, system: &str, found: &[Finding]) -> Vec<String> {
        let listed = || self.listed.iter().filter(|(its, _)| its == system);
        let is_known = |failure: &&Finding| {
            listed().any(|(_, known)| counts_under(failure, known) || counts_under(known, failure))
        };
        found.iter().filter(is_known).map(Finding::id).collect()
    }
}

impl Retest for SeriesRetest {
    /// Each failed run is replayed once, which shows most failures that remain. Then the failure comes first that is
    /// closest to its answer, with the run that tests for the most others.
    fn next(&mut self, elapsed: Duration) -> Option<Replay> {
        let mut candidates = Vec::new();
        for (position, run) in self.runs.iter().enumerate() {
            let wanting =
                self.followed.iter().filter(|failure| failure.wants(position, &self.runs));
            let missing = Vec::from_iter(wanting.map(|failure| failure.missing_passes(&self.runs)));
            if let Some(&least) = missing.iter().min()
                && self.fits_budget(position, elapsed)
            {
                // The least tuple wins: runs not yet replayed, then the fewest missing passes, then the most failures.
                candidates.push((run.started > 0, least, Reverse(missing.len()), position));
            }
        }
        let (.., position) = candidates.into_iter().min()?;

        let work_limit = self.work_limit(position);
        let run = &mut self.runs[position];
        run.started += 1;
        run.running += 1;
        let original = run.past.folder.clone();
        Some(Replay {
            retested: original.clone(),
            original,
            work_limit,
            fails_fast: false,
            position,
        })
    }

    fn add(&mut self, replay: &Replay, run: &RunFolder, document: &VerdictDocument) -> String {
        let found = &document.failures;
        let system = self.runs[replay.position].past.system.clone();
        self.add_new_failures(&system, run, found);
        let known_ids = self.known_ids(&system, found);

        let replayed = &mut self.runs[replay.position];
        replayed.running -= 1;
        let mut is_undecided = false;
        for failure in self.followed.iter_mut().filter(|failure| failure.system == system) {
            failure.learn_ids(&known_ids);
            is_undecided |= failure.add(replay, replayed, run, document);
        }
        replayed.may_end_early &= !is_undecided;

        let name = replayed.past.folder.name();
        match Vec::from_iter(found.iter().map(Finding::id)).join(", ") {
            ids if !ids.is_empty() => format!("{name} has {ids}"),
            _ if is_undecided => format!("{name} is undecided"),
            _ => format!("{name} passed"),
        }
    }

    fn is_waiting(&self) -> bool {
        self.followed.iter().any(|failure| failure.is_waiting(&self.runs))
    }

    fn results(&self) -> Vec<RetestResult> {
        let also_found = self.also_found.iter().map(|(_, result)| result.clone());
        self.followed.iter().map(FollowedFailure::result).chain(also_found).collect()
    }

    fn exit(&self) -> Exit {
        let mut results = self.results();
        results.retain(|result| !(self.follows_one && result.is_new));
        let is_complete = self.gaps.is_empty() && !results.is_empty();
        let best = if is_complete { Exit::Valid } else { Exit::Unknown };
        results.iter().map(RetestResult::exit).fold(best, Exit::worse)
    }
}

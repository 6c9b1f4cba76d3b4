//! The evidence about one failure of a series: how often it showed before, and which replays count against that.
//!
//! The runs of a series differ in their seeds, and steering gives them different faults. So each replay is compared only
//! with the run that it replays, and the series as a whole with its replays as a whole:
//!
//! - *Before*, every run counts that had the failure or tested for it. A failure in 2 of 100 runs may be rare in
//!   replays of those two as well, so the other 98 must lower its rate. Once enough replays of those two have failed,
//!   only the replays count.
//! - *Now*, the runs that had the failure are replayed in turn. Each must pass at least once, because two bugs can share
//!   an id. A replay of another run counts too, but never more often than each of those. The other run may be unable
//!   to fail, and its passes would then be free.

use super::baseline::{planned_time, time_to_outlast, with_margin};
use super::counts::{MAX_WASTED, RunCounts};
use super::original::Original;
use super::result::Doubt;
use super::{Replay, RetestResult, RetestSettings, states};
use crate::batch::{FailureRate, KeptTrials, Played, TrialLog};
use crate::nights::series::PastRun;
use reader::verdicts::failures::{Finding, Reach};
use reader::verdicts::trials::{SoughtFailure, TrialOutcome};
use reader::verdicts::{VerdictDocument, judging};
use records::RunFolder;
use std::slice;
use std::time::Duration;

/// A run of the series.
pub(super) struct ReplayedRun {
    pub(super) past: PastRun,
    log: TrialLog,
    /// `None` unless the run has failed, and can be replayed.
    original: Option<Original>,
    pub(super) planned_time: Duration,
    pub(super) started: usize,
    pub(super) running: usize,
    /// Whether a replay that ends early can still be expected to pass.
    pub(super) may_end_early: bool,
}

/// A failure of the series.
pub(super) struct FollowedFailure {
    result: RetestResult,
    pub(super) system: String,
    relevant_runs: Vec<RelevantRun>,
    /// Whether the failure has shown on the files that are tested.
    has_same_files: bool,
    /// How long a replay must work to come beyond the failure in all runs and replays that had it.
    pub(super) time_to_outlast: Option<Duration>,
}

/// A failed run, and what its replays say about one failure.
struct RelevantRun {
    /// The position among the runs.
    run: usize,
    has_failure: bool,
    /// Whether the run had the failure or tested for it. Otherwise a pass of its replay says nothing.
    has_tested: bool,
    sought: SoughtFailure,
    failures: usize,
    passes: usize,
    undecided: usize,
}

/// Returns whether a series lists `failure` as the `known` one. Its runs have one build, so two ids are two failures.
pub(super) fn is_listed_as(failure: &Finding, known: &Finding) -> bool {
    failure.signature == known.signature || failure.neighbours().contains(&known.signature.kind)
}

/// Returns whether `failure` may be the `known` one of another build, or has it as its neighbour.
pub(super) fn counts_under(failure: &Finding, known: &Finding) -> bool {
    failure.among(slice::from_ref(known)).is_some()
}

impl ReplayedRun {
    pub(super) fn new(past: PastRun, settings: &RetestSettings) -> Self {
        let can_replay = settings.can_replay(&past);
        Self {
            log: settings.log_of(&past.folder).clone(),
            original: can_replay.then(|| Original::read(&past.folder)),
            planned_time: if can_replay { planned_time(&past.folder) } else { Duration::ZERO },
            past,
            started: 0,
            running: 0,
            may_end_early: true,
        }
    }
}

impl FollowedFailure {
    pub(super) fn new(
        runs: &[PastRun],
        system: &str,
        failure: &Finding,
        settings: &RetestSettings,
    ) -> Self {
        let of_system = || runs.iter().enumerate().filter(|(_, run)| run.system == system);
        let all_failures = || of_system().flat_map(|(_, run)| run.reach.failures());
        let first = of_system().find(|(_, run)| run.reach.failures().contains(failure));
        let beside = first.map(|(_, run)| run.reach.failures().to_vec()).unwrap_or_default();
        let mut sought = SoughtFailure::new(failure.clone(), beside);
        sought.known_ids = all_failures().map(Finding::id).collect();

        let mut before = FailureRate::default();
        let mut relevant_runs = Vec::new();
        for (position, run) in of_system() {
            let is_in_run = run.reach.failures().iter().any(|seen| is_listed_as(failure, seen));
            let outcome = match sought.outcome(&run.reach, None) {
                // The run has only a similar failure, with another id.
                TrialOutcome::Failed if !is_in_run => TrialOutcome::Passed,
                outcome => outcome,
            };
            before = before + FailureRate::of([outcome].into_iter());
            relevant_runs.extend(RelevantRun::new(position, run, &sought, outcome));
        }

        // Earlier retests of code with the failure have measured its rate too.
        let own = relevant_runs.iter().filter(|relevant| relevant.has_failure);
        let folders = Vec::from_iter(own.clone().map(|relevant| &runs[relevant.run].folder));
        let trials = KeptTrials::read_all(&folders, failure);
        // The fix of another bug may have taken the trigger from these runs, but not from the others.
        let all_folders = Vec::from_iter(of_system().map(|(_, run)| &run.folder));
        let all_trials = KeptTrials::read_all(&all_folders, failure);
        let has_same_files =
            folders.iter().any(|run| all_trials.has_failed_on(settings.log_of(run)));
        sought.known_ids.extend(trials.other_ids());
        let retests = trials.of_retests();
        let of_replays = retests.rate(&Played::default());
        let counts = RunCounts {
            before: if of_replays.replaces(before) { of_replays } else { before + of_replays },
            latest: retests.latest_failing_rate(&Played::default()),
            attempts: retests.attempts(),
            is_of_old_code: settings.is_of_old_code,
            count: settings.count,
            states: states::counts_of(&settings.states, failure),
            ..RunCounts::default()
        };

        let times = own.map(|relevant| relevant.time_to_outlast(&runs[relevant.run].folder));
        let time_to_outlast =
            times.collect::<Option<Vec<_>>>().and_then(|all| all.into_iter().max());
        let mut result = RetestResult::new(sought, counts);
        result.doubt = has_same_files.then_some(Doubt::SameFiles);
        Self { result, system: system.to_owned(), relevant_runs, has_same_files, time_to_outlast }
    }

    /// Returns the runs that had the failure.
    fn own(&self) -> impl Iterator<Item = &RelevantRun> {
        self.relevant_runs.iter().filter(|relevant| relevant.has_failure)
    }

    pub(super) fn is_waiting(&self, runs: &[ReplayedRun]) -> bool {
        let is_open = self.result.counts.failures == 0 || self.has_same_files;
        is_open && self.relevant_runs.iter().any(|relevant| runs[relevant.run].running > 0)
    }

    /// Notes that the series had the failures with these `ids`, if only in another form.
    pub(super) fn learn_ids(&mut self, ids: &[String]) {
        self.result.sought.known_ids.extend(ids.iter().cloned());
        for relevant in &mut self.relevant_runs {
            relevant.sought.known_ids.clone_from(&self.result.sought.known_ids);
        }
    }

    /// Counts and keeps a replay. Returns whether its original had the failure, and it has not tested for it.
    pub(super) fn add(
        &mut self,
        replay: &Replay,
        replayed: &ReplayedRun,
        run: &RunFolder,
        document: &VerdictDocument,
    ) -> bool {
        let is_limited = replay.work_limit.is_some();
        let reach = Reach::of(document);
        let reach = if is_limited { reach.cut_short() } else { reach };
        let result = &mut self.result;
        let relevant =
            self.relevant_runs.iter_mut().find(|relevant| relevant.run == replay.position);

        let mut outcome = match &relevant {
            Some(relevant) => relevant.sought.outcome(&reach, Some(run)),
            None => TrialOutcome::Untested,
        };
        if result.sought.outcome(&reach, None) == TrialOutcome::Failed {
            outcome = TrialOutcome::Failed;
        }
        if outcome == TrialOutcome::Failed {
            result.counts.failures += 1;
            result.example = Some(run.clone());
        }
        let (Some(relevant), Some(original)) = (relevant, &replayed.original) else { return false };
        result.watch_for_successor(reach.failures());
        if !relevant.has_tested && outcome != TrialOutcome::Failed {
            return false;
        }

        // A replay that was cut for another failure may end before this one was due in some run. Its pass does not
        // count, so its failure must not raise the rate either. It is kept only to mark a new version as failing.
        let needed_time = self.time_to_outlast.unwrap_or(Duration::MAX);
        let is_too_short = replay.work_limit.is_some_and(|limit| limit < needed_time);
        if is_too_short && (outcome != TrialOutcome::Failed || self.has_same_files) {
            return false;
        }
        if outcome == TrialOutcome::Passed
            && let Some(shortfall) = original.shortfall(&relevant.sought.failure, run, document)
        {
            result.shortfall = Some(shortfall);
            outcome = TrialOutcome::Untested;
        }
        relevant.failures += usize::from(outcome == TrialOutcome::Failed);
        relevant.passes += usize::from(outcome == TrialOutcome::Passed);
        relevant.undecided += usize::from(outcome == TrialOutcome::Untested && !is_limited);

        if relevant.has_failure || outcome == TrialOutcome::Failed {
            let trial = (run, reach.failures());
            let failure = &result.sought.failure;
            replayed.log.keep(&replayed.past.folder, failure, &Played::default(), trial, outcome);
        }
        relevant.has_failure && outcome == TrialOutcome::Untested
    }

    /// Returns how many passes count, if each run has so many `passes`.
    fn counted(&self, passes: impl Fn(&RelevantRun) -> usize) -> usize {
        let level = self.own().map(&passes).min().unwrap_or(0);
        let most = |relevant: &RelevantRun| level + usize::from(relevant.has_failure);
        self.relevant_runs.iter().map(|relevant| passes(relevant).min(most(relevant))).sum()
    }

    /// Returns how many passes a fix still needs, if the replays in progress pass.
    pub(super) fn missing_passes(&self, runs: &[ReplayedRun]) -> usize {
        let expected = self.counted(|relevant| relevant.expected_passes(runs));
        match self.result.counts.needed_passes() {
            Some(needed) => needed.saturating_sub(expected),
            None => usize::MAX,
        }
    }

    /// Returns whether a further replay of code with the failure would make a fix cheaper to show. Only the runs that had
    /// the failure give its rate.
    pub(super) fn wants_measurement(&self, runs: &[ReplayedRun]) -> bool {
        let sum = |count: &dyn Fn(&RelevantRun) -> usize| self.own().map(count).sum();
        let counts = RunCounts {
            failures: sum(&|relevant| relevant.failures),
            passes: sum(&|relevant| relevant.passes),
            undecided: sum(&|relevant| relevant.undecided),
            ..self.result.counts
        };
        counts.wants_measurement(sum(&|relevant| runs[relevant.run].running))
    }

    /// Returns how long a replay of the run at `position` must work. `None` if it must play the whole plan, because the
    /// failure may lie in a part that the run never reached.
    pub(super) fn needed_work(&self, position: usize) -> Option<Duration> {
        let relevant = self.relevant_runs.iter().find(|relevant| relevant.run == position)?;
        if relevant.has_tested { self.time_to_outlast } else { None }
    }

    /// Returns whether it is the turn of the run at `position` to test for this failure.
    pub(super) fn wants(&self, position: usize, runs: &[ReplayedRun]) -> bool {
        let relevant = self.relevant_runs.iter().find(|relevant| relevant.run == position);
        let Some(relevant) = relevant.filter(|relevant| !relevant.is_given_up(runs)) else {
            return false;
        };

        let counts = &self.result.counts;
        if !relevant.has_failure {
            // Another bug may have hidden the failure in this run, so it gets one replay.
            return runs[position].started == 0 && counts.failures == 0 && !counts.is_of_old_code;
        }
        if counts.failures > 0 || counts.is_of_old_code {
            // The answer is known. But code without the fix can give the rate.
            let mut others = self.own().filter(|other| !other.is_given_up(runs));
            let has_turn = others.all(|other| runs[position].started <= runs[other.run].started);
            return self.has_same_files && has_turn && self.wants_measurement(runs);
        }

        // Every run must pass once. Further passes come from the run that has the fewest.
        let expected = |relevant: &RelevantRun| relevant.expected_passes(runs);
        let has_turn = self.own().all(|other| expected(relevant) <= expected(other));
        let lacks_passes = self.counted(expected) < counts.planned_passes();
        expected(relevant) == 0 || (has_turn && lacks_passes)
    }

    pub(super) fn result(&self) -> RetestResult {
        let mut result = self.result.clone();
        result.counts.passes = self.counted(|relevant| relevant.passes);
        result.counts.undecided = self.own().map(|relevant| relevant.undecided).sum();
        let unreplayed = self.own().filter(|relevant| relevant.passes == 0).count();
        result.doubt = result.doubt.or((unreplayed > 0).then_some(Doubt::Unreplayed(unreplayed)));
        result
    }
}

impl RelevantRun {
    /// Returns `None` unless the run has failed. `outcome` is what it says about the `followed` failure.
    fn new(
        position: usize,
        run: &PastRun,
        followed: &SoughtFailure,
        outcome: TrialOutcome,
    ) -> Option<Self> {
        let found = run.reach.failures();
        let mut sought = SoughtFailure { beside: found.to_vec(), ..followed.clone() };
        let own = found.iter().find(|seen| is_listed_as(&followed.failure, seen));
        let own = own.filter(|_| outcome == TrialOutcome::Failed);
        if let Some(own) = own {
            sought.failure = own.clone();
            sought.example = Some(run.folder.clone());
        }

        // A missed write may have been this failure, so its run is replayed too.
        let has_failure =
            own.is_some() || found.iter().any(|seen| is_listed_as(seen, &followed.failure));
        run.has_failed().then_some(Self {
            run: position,
            has_failure,
            has_tested: has_failure || outcome == TrialOutcome::Passed,
            sought,
            failures: 0,
            passes: 0,
            undecided: 0,
        })
    }

    /// Returns how long a replay of the run in `folder` must work. The rate counts the failures of earlier replays
    /// however late they showed, so it must come beyond those too.
    fn time_to_outlast(&self, folder: &RunFolder) -> Option<Duration> {
        let mut needed = time_to_outlast(&self.sought)?;
        let failure = &self.sought.failure;
        let replays = KeptTrials::read(folder, failure, Vec::new()).of_retests();
        for replay in replays.failed_runs(&Played::default()) {
            // If the folder of a replay is gone, its failure may have come at the very end.
            let shown = failure.among(&judging::read_failures(&replay))?.time?;
            needed = needed.max(with_margin(Duration::from_nanos(shown.0), failure));
        }
        Some(needed)
    }

    fn expected_passes(&self, runs: &[ReplayedRun]) -> usize {
        if self.has_tested { self.passes + runs[self.run].running } else { 0 }
    }

    fn is_given_up(&self, runs: &[ReplayedRun]) -> bool {
        runs[self.run].original.is_none() || self.undecided >= self.passes + MAX_WASTED
    }
}

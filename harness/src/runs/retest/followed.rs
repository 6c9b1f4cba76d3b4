//! The evidence about one failure of a series: how often it showed before, and which replays count against that.
//!
//! The runs of a series differ in their seeds, and steering gives them different faults. So each replay is compared only
//! with the run that it replays, and the series as a whole with its replays as a whole:
//!
//! - *Before*, every run counts that had the failure or tested for it. A failure in 2 of 100 runs may be rare in
//!   replays of those two as well, so the other 98 must lower its rate.
//! - *Now*, the runs that had the failure are replayed in turn. Each must pass at least once, because two bugs can share
//!   an id. A replay of another run counts too, but never more often than each of those. The other run may be unable
//!   to fail, and its passes would then be free.

use super::baseline::{planned_time, time_to_outlast};
use super::counts::{MAX_WASTED, RunCounts};
use super::original::Original;
use super::result::Doubt;
use super::{Replay, RetestResult, RetestSettings, states};
use crate::batch::{FailureRate, KeptTrials, Played, TrialLog};
use crate::nights::series::PastRun;
use reader::verdicts::VerdictDocument;
use reader::verdicts::failures::{DistinctFailure, Reach};
use reader::verdicts::trials::{SoughtFailure, TrialOutcome};
use records::RunFolder;
use std::slice;
use std::time::Duration;

/// A run of the series.
pub(super) struct ReplayedRun {
    pub(super) past: PastRun,
    log: TrialLog,
    /// `None` unless the run has failed, and its folder is still there.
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
    witnesses: Vec<Witness>,
    /// How long a replay must work to come beyond the failure in all runs that had it.
    pub(super) time_to_outlast: Option<Duration>,
}

/// A failed run that had a failure or tested for it, and what its replays say about that failure.
struct Witness {
    /// The position among the runs.
    run: usize,
    has_failure: bool,
    sought: SoughtFailure,
    passes: usize,
    undecided: usize,
}

/// Returns whether `failure` is the `known` one, or has it as its neighbour.
pub(super) fn counts_under(failure: &DistinctFailure, known: &DistinctFailure) -> bool {
    failure.among(slice::from_ref(known)).is_some()
}

impl ReplayedRun {
    pub(super) fn new(past: PastRun, settings: &RetestSettings) -> Self {
        let can_replay = past.can_replay();
        Self {
            log: settings.log_of(&past.system).clone(),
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
        failure: &DistinctFailure,
        settings: &RetestSettings,
    ) -> Self {
        let of_system = || runs.iter().enumerate().filter(|(_, run)| run.system == system);
        let all_failures = || of_system().flat_map(|(_, run)| run.reach.failures());
        let first = of_system().find(|(_, run)| run.reach.failures().contains(failure));
        let beside = first.map(|(_, run)| run.reach.failures().to_vec()).unwrap_or_default();
        let mut sought = SoughtFailure::new(failure.clone(), beside);
        sought.known_ids = all_failures().map(DistinctFailure::id).collect();

        let mut before = FailureRate::default();
        let mut witnesses = Vec::new();
        for (position, run) in of_system() {
            let outcome = sought.outcome(&run.reach, None);
            before = before + FailureRate::of([outcome].into_iter());
            witnesses.extend(Witness::new(position, run, &sought, outcome));
        }

        // Earlier retests of code with the failure have measured its rate too.
        let own = witnesses.iter().filter(|witness| witness.has_failure);
        let folders = Vec::from_iter(own.clone().map(|witness| &runs[witness.run].folder));
        let trials = KeptTrials::read_all(&folders, failure);
        let has_same_files = trials.has_failed_on(settings.log_of(system));
        sought.known_ids.extend(trials.other_ids());
        let retests = trials.of_retests();
        let counts = RunCounts {
            before: before + retests.rate(&Played::default()),
            latest: retests.latest_failing_rate(&Played::default()),
            count: settings.count,
            states: states::counts_of(&settings.states, failure),
            ..RunCounts::default()
        };

        let times = own.map(|witness| time_to_outlast(&witness.sought));
        let time_to_outlast =
            times.collect::<Option<Vec<_>>>().and_then(|all| all.into_iter().max());
        let mut result = RetestResult::new(sought, counts);
        result.doubt = has_same_files.then_some(Doubt::SameFiles);
        Self { result, system: system.to_owned(), witnesses, time_to_outlast }
    }

    /// Returns the runs that had the failure.
    fn own(&self) -> impl Iterator<Item = &Witness> {
        self.witnesses.iter().filter(|witness| witness.has_failure)
    }

    /// Returns the position of the first run that had the failure.
    pub(super) fn first_run(&self) -> usize {
        self.own().next().expect("a run has had the failure").run
    }

    pub(super) fn is_waiting(&self, runs: &[ReplayedRun]) -> bool {
        self.result.counts.failures == 0
            && self.witnesses.iter().any(|witness| runs[witness.run].running > 0)
    }

    /// Notes that the series had the failures with these `ids`, if only in another form.
    pub(super) fn learn_ids(&mut self, ids: &[String]) {
        self.result.sought.known_ids.extend(ids.iter().cloned());
        for witness in &mut self.witnesses {
            witness.sought.known_ids.clone_from(&self.result.sought.known_ids);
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
        let witness = self.witnesses.iter_mut().find(|witness| witness.run == replay.position);

        let mut outcome = match &witness {
            Some(witness) => witness.sought.outcome(&reach, Some(run)),
            None => TrialOutcome::Untested,
        };
        if result.sought.outcome(&reach, None) == TrialOutcome::Failed {
            outcome = TrialOutcome::Failed;
        }
        if outcome == TrialOutcome::Failed {
            result.counts.failures += 1;
            result.example = Some(run.clone());
        }
        let (Some(witness), Some(original)) = (witness, &replayed.original) else { return false };
        result.watch_for_successor(reach.failures());

        if outcome == TrialOutcome::Passed {
            let shortfall = original.shortfall(&witness.sought.failure, run, document);
            result.shortfall = shortfall.or(result.shortfall);
            // A replay that was cut for another failure may end before this one was due in some run.
            let needed_time = self.time_to_outlast.unwrap_or(Duration::MAX);
            let is_too_short = replay.work_limit.is_some_and(|limit| limit < needed_time);
            if shortfall.is_some() || is_too_short {
                outcome = TrialOutcome::Untested;
            }
        }
        witness.passes += usize::from(outcome == TrialOutcome::Passed);
        witness.undecided += usize::from(outcome == TrialOutcome::Untested && !is_limited);

        if witness.has_failure || outcome == TrialOutcome::Failed {
            let trial = (run, reach.failures());
            let failure = &result.sought.failure;
            replayed.log.keep(&replayed.past.folder, failure, &Played::default(), trial, outcome);
        }
        witness.has_failure && outcome == TrialOutcome::Untested
    }

    /// Returns how many passes count, if each witness has so many `passes`.
    fn counted(&self, passes: impl Fn(&Witness) -> usize) -> usize {
        let level = self.own().map(&passes).min().unwrap_or(0);
        let most = |witness: &Witness| level + usize::from(witness.has_failure);
        self.witnesses.iter().map(|witness| passes(witness).min(most(witness))).sum()
    }

    /// Returns how many passes a fix still needs, if the replays in progress pass.
    pub(super) fn missing_passes(&self, runs: &[ReplayedRun]) -> usize {
        let expected = self.counted(|witness| witness.expected_passes(runs));
        match self.result.counts.needed_passes() {
            Some(needed) => needed.saturating_sub(expected),
            None => usize::MAX,
        }
    }

    /// Returns whether it is the turn of the run at `position` to test for this failure.
    pub(super) fn wants(&self, position: usize, runs: &[ReplayedRun]) -> bool {
        let Some(witness) = self.own().find(|witness| witness.run == position) else {
            return false;
        };
        if self.result.counts.failures > 0 || witness.is_given_up(runs) {
            return false;
        }

        let expected = |witness: &Witness| witness.expected_passes(runs);
        let has_turn = self.own().all(|other| expected(witness) <= expected(other));
        let lacks_passes = self.counted(expected) < self.result.counts.planned_passes();
        expected(witness) == 0 || (has_turn && lacks_passes)
    }

    pub(super) fn result(&self) -> RetestResult {
        let mut result = self.result.clone();
        result.counts.passes = self.counted(|witness| witness.passes);
        result.counts.undecided = self.own().map(|witness| witness.undecided).sum();
        let unreplayed = self.own().filter(|witness| witness.passes == 0).count();
        result.doubt = result.doubt.or((unreplayed > 0).then_some(Doubt::Unreplayed(unreplayed)));
        result
    }
}

impl Witness {
    /// Returns the run as a witness of the `followed` failure, about which it had this `outcome`.
    fn new(
        position: usize,
        run: &PastRun,
        followed: &SoughtFailure,
        outcome: TrialOutcome,
    ) -> Option<Self> {
        let found = run.reach.failures();
        let mut sought = SoughtFailure { beside: found.to_vec(), ..followed.clone() };
        let own = followed.failure.among(found).filter(|_| outcome == TrialOutcome::Failed);
        let own = own.or_else(|| found.iter().find(|seen| counts_under(seen, &followed.failure)));
        match own {
            Some(own) => {
                sought.failure = own.clone();
                sought.example = Some(run.folder.clone());
            }
            None if outcome == TrialOutcome::Passed && !found.is_empty() => {}
            None => return None,
        }
        Some(Self { run: position, has_failure: own.is_some(), sought, passes: 0, undecided: 0 })
    }

    fn expected_passes(&self, runs: &[ReplayedRun]) -> usize {
        self.passes + runs[self.run].running
    }

    fn is_given_up(&self, runs: &[ReplayedRun]) -> bool {
        runs[self.run].original.is_none() || self.undecided >= self.passes + MAX_WASTED
    }
}

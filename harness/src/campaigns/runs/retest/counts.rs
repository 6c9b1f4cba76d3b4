//! Counts the runs of a retest, and decides when they are enough and what they show.

use crate::campaigns::batch::FailureRate;
use records::values::exit::Exit;
use serde::Serialize;
use verdict::trials::TrialOutcome;

/// The accepted chance of calling a failure fixed that is still there.
const RISK: f64 = 0.01;
/// The fewest passes for a fix. Even a failure of every run may be rarer under another load.
pub(super) const MIN_PASSES: usize = 6;
/// How many passes a fix needs beside those on crash states, which may stand for only one of several bugs with one id.
const ORIGINAL_RUNS: usize = 2;
/// The most runs without `--count`.
const MAX_RUNS: usize = 100;
/// How many runs it takes to measure the old code and then to show a fix, if two of three replays fail.
const MEASURED_FIX_RUNS: usize = 16;
/// By how many the runs that say nothing may outnumber the others.
pub(super) const MAX_WASTED: usize = 3;

#[derive(Clone, Copy, Default)]
pub(super) struct RunCounts {
    /// The rate on all versions that have the failure.
    pub(super) before: FailureRate,
    /// The rate on the latest edit that still had the failure.
    pub(super) latest: FailureRate,
    /// The earlier replays of the old code, also on a copy that never had the failure.
    pub(super) attempts: FailureRate,
    /// Whether the runs are of the old code, and only measure its rate.
    pub(super) is_of_old_code: bool,
    /// The value of `--count`.
    pub(super) count: Option<usize>,
    pub(super) failures: usize,
    pub(super) passes: usize,
    pub(super) undecided: usize,
    pub(super) states: Option<StateCounts>,
}

/// How often a server has ended on the crash states that were kept for a failure.
#[derive(Clone, Copy, Debug, Serialize)]
pub(super) struct StateCounts {
    pub(super) before: FailureRate,
    pub(super) now: FailureRate,
    /// Whether the server has started on each state, and too often for luck.
    #[serde(skip)]
    pub(super) shows_fix: bool,
}

impl RunCounts {
    pub(super) fn add(&mut self, outcome: TrialOutcome) {
        match outcome {
            TrialOutcome::Failed => self.failures += 1,
            TrialOutcome::Passed => self.passes += 1,
            TrialOutcome::Untested => self.undecided += 1,
        }
    }

    pub(super) fn now(&self) -> FailureRate {
        FailureRate { failures: self.failures, runs: self.failures + self.passes }
    }

    /// Returns how many passes show a fix, at the rate before and at the latest rate.
    pub(super) fn needed_passes(&self) -> Option<usize> {
        // If an edit has failed in a replay, the states may not stand for the failure.
        if self.states.is_some_and(|states| states.shows_fix) && self.latest.runs == 0 {
            return Some(ORIGINAL_RUNS);
        }
        if !self.before.is_known() {
            return None;
        }
        let FailureRate { failures, runs } = self.latest;
        let latest_pass_chance = (runs - failures) as f64 / runs.max(1) as f64;
        let is_lowered = self.latest.is_known() && failures < runs;
        (MIN_PASSES..=100_000).find(|passes| {
            latest_pass_chance.powf(*passes as f64) <= RISK
                && (!is_lowered || self.latest.chance_of_passes(*passes) <= RISK)
                && self.before.chance_of_passes(*passes) <= RISK
        })
    }

    /// Returns whether a further replay of code with the failure, beside those that are `running`, would make a fix
    /// cheaper to show.
    pub(super) fn wants_measurement(&self, running: usize) -> bool {
        let is_cheap = self.needed_passes().is_some_and(|passes| passes <= MEASURED_FIX_RUNS);
        if is_cheap || self.undecided >= self.now().runs + MAX_WASTED {
            return false;
        }

        let failures = self.attempts.failures + self.failures;
        let ended = self.attempts.runs + self.now().runs + self.undecided;
        // Laplace's rule of succession gives the chance that a replay in progress fails.
        let chance = (failures + 1) as f64 / (ended + 2) as f64;
        let expected_failures = failures as f64 + running as f64 * chance;
        // If the failure is rarer than this allows, a fix takes too many passes anyway.
        let most_runs = self.count.unwrap_or(MIN_PASSES * (failures + 1));
        let counted = if self.count.is_some() { ended - self.attempts.runs } else { ended };
        expected_failures < FailureRate::ENOUGH_FAILURES as f64 && counted + running < most_runs
    }

    /// Returns whether to start a further replay of code that has just failed. A partial fix may have lowered the rate,
    /// so this code needs a rate of its own.
    pub(super) fn wants_rate(&self, running: usize) -> bool {
        let started = self.now().runs + self.undecided + running;
        let lacks_rate =
            self.failures + running < 2 && started < self.count.unwrap_or(2 * MIN_PASSES);
        lacks_rate || self.wants_measurement(running)
    }

    /// Returns how many runs look for the failure. If a fix cannot be shown, a few may still show that there is none.
    pub(super) fn planned_passes(&self) -> usize {
        let affordable = self.needed_passes().filter(|passes| *passes <= MAX_RUNS);
        self.count.or(affordable).unwrap_or(MIN_PASSES)
    }

    pub(super) fn exit(&self) -> Exit {
        let has_enough = self.needed_passes().is_some_and(|needed| self.passes >= needed);
        match self.failures {
            1.. => Exit::Invalid,
            0 if has_enough => Exit::Valid,
            _ => Exit::Unknown,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_less_sure_the_earlier_rate_is_the_more_passes_a_fix_needs() {
        // A fix needs so many passes that luck explains them with at most 1 % (Fisher's exact test), and at least six.
        // After 2 of 2, the chance of 12 passes is 1.1 %, and that of 13 is 0.95 %. A single failure gives no rate.
        for (failures, runs, expected) in
            [(5, 5, Some(6)), (2, 2, Some(13)), (5, 10, Some(12)), (1, 1, None), (2, 50, Some(446))]
        {
            let counts =
                RunCounts { before: FailureRate { failures, runs }, ..RunCounts::default() };
            assert_eq!(counts.needed_passes(), expected, "{failures} of {runs}");
        }
    }

    #[test]
    fn a_fix_that_made_the_failure_rare_raises_the_bar_for_the_next() {
        let needed = |failures, runs| {
            let latest = FailureRate { failures, runs };
            let before = FailureRate { failures: 10, runs: 10 } + latest;
            RunCounts { before, latest, ..RunCounts::default() }.needed_passes()
        };
        // Ten of ten runs failed before the latest version, whose own rate is given here.
        let passes = [needed(2, 2), needed(1, 10), needed(2, 10), needed(0, 6)];

        // 2 of 2: the rate has not fallen, so the minimum of six passes is enough.
        // 1 of 10: each run passes with 90 %, and 0.9 to the power of 44 is the first below 1 %.
        // 2 of 10: two failures give a rate of their own, for which Fisher's exact test demands more.
        // 0 of 6: that version always passes, so no number of passes tells a fix from it.
        assert_eq!(passes, [Some(6), Some(44), Some(86), None]);
    }
}

//! Chooses what a retest replays: the shortest evidence that there is for a failure.

use super::counts::RunCounts;
use crate::batch::{FailureRate, KeptTrials, Played, RunCommand};
use reader::verdicts::failures::Finding;
use reader::verdicts::judging;
use reader::verdicts::trials::SoughtFailure;
use records::{RunFolder, causes, list_runs};
use std::time::Duration;

/// A replay that ends early lasts so many times as long as the failure took to show, and [`MARGIN`] more.
const MARGIN_FACTOR: f64 = 1.5;
const MARGIN: Duration = Duration::from_secs(3);
/// A crash state fails only some time after it was taken, when servers have started on it and on its controls.
const CRASH_STATE_MARGIN: Duration = Duration::from_secs(8);

/// The least `--count` that is advised for measuring a rare failure.
const LEAST_COUNT: usize = 20;

/// A run to replay, and what is known about one failure in such runs.
pub(super) struct Baseline {
    /// The failed run itself, or a failed trial of `shrink`.
    pub(super) folder: RunFolder,
    pub(super) setup: Played,
    pub(super) sought: SoughtFailure,
    /// Holds the rates before the fix.
    pub(super) counts: RunCounts,
    /// How long clients work, if a replay need not play the whole plan.
    pub(super) work_limit: Option<Duration>,
}

/// A failure of a run, with its trials.
pub(super) struct Evidence<'a> {
    run: &'a RunFolder,
    sought: SoughtFailure,
    pub(super) trials: KeptTrials,
}

impl<'a> Evidence<'a> {
    /// `all` are the failures of the `run`.
    pub(super) fn read(run: &'a RunFolder, all: &[Finding], failure: &Finding) -> Self {
        let mut sought = SoughtFailure::new(failure.clone(), all.to_vec());
        let of_nights = crate::nights::trials(run, &sought).unwrap_or_default();
        let trials = KeptTrials::read(run, failure, of_nights);
        sought.known_ids = trials.other_ids();
        Self { run, sought, trials }
    }

    /// Returns the command that measures the rate in a way that has not been tried. `is_alone` says that the run has no
    /// other failure.
    pub(super) fn measuring_command(&self, is_alone: bool) -> String {
        let KeptTrials { replay_count, has_schedules, .. } = self.trials;
        let failure = &self.sought.failure;
        // For a crash state, `shrink` only replays the run.
        let was_shrunk = has_schedules || failure.is_of_crash_state() && replay_count > 0;
        let mut command = match was_shrunk {
            true => format!("harness retest --count {}", count_after(replay_count)),
            false => "harness shrink".to_owned(),
        };
        if !is_alone {
            command += &format!(" --failure {}", failure.id());
        }
        command
    }

    /// Returns the baseline that shows a fix in the least time. If none can, returns the one that failed most often.
    pub(super) fn shortest(&self) -> Baseline {
        let setups = self.trials.setups().into_iter().filter(|setup| !setup.is_own_plan());
        let mut examples = Vec::from_iter(
            setups.filter_map(|setup| Some((self.trials.slowest(setup)?, setup.clone()))),
        );
        examples.extend(self.example_of_cause());
        // A run that was shrunk from elsewhere names the original files, which a replay would not move to this checkout.
        let directory = judging::original_directory(self.run);
        examples.retain(|(folder, _)| judging::original_directory(folder) == directory);
        let mut best = self.whole();
        for (folder, setup) in examples {
            let shrunk = self.baseline(&folder, setup, Some(folder.clone()));
            if shrunk.cost() < best.cost() {
                best = shrunk;
            }
        }
        best
    }

    /// Returns the example of the measured cause, if its folder has a rate of its own.
    fn example_of_cause(&self) -> Option<(RunFolder, Played)> {
        let mut causes = causes::read(self.run).into_iter();
        let cause = causes.find(|cause| cause.id == self.sought.failure.id())?;
        let mut trials = list_runs(&self.run.shrink_trials()).ok()?.into_iter();
        let folder = trials.find(|trial| trial.name() == cause.example)?;
        let command = RunCommand::default().with("replay", &cause.example);
        let has_rate = FailureRate::read(&folder, &self.sought.failure).runs > 0;
        has_rate.then(|| (folder, Played::of_schedule(&command, "")))
    }

    /// Returns the run's own plan. A replay may pass before its end only if it is known when all counted runs failed.
    pub(super) fn whole(&self) -> Baseline {
        let setup = Played::default();
        let failure = &self.sought.failure;
        let mut failed = self.trials.failed_runs(&setup);
        let knows_times = FailureRate::read(self.run, failure).failures == 0
            && failed.iter().all(|run| run.root().exists());
        failed.push(self.run.clone());
        let example = if knows_times { self.trials.failure_shown_last(failed) } else { None };
        let baseline = self.baseline(self.run, setup, example);
        if failure.is_of_crash_state() { baseline.ending_early() } else { baseline }
    }

    /// Returns the run's own plan, up to some time after its failure.
    pub(super) fn up_to_failure(&self) -> Baseline {
        self.baseline(self.run, Played::default(), Some(self.run.clone())).ending_early()
    }

    fn baseline(&self, folder: &RunFolder, setup: Played, example: Option<RunFolder>) -> Baseline {
        let mut sought = self.sought.clone();
        let found = example.as_ref().map(judging::read_failures).unwrap_or_default();
        if let Some(seen) = sought.failure.among(&found).cloned() {
            let Finding { check, time, violation, faults_before, .. } = seen;
            sought.failure = Finding { check, time, violation, faults_before, ..sought.failure };
            sought.example = example;
        }
        let before = self.trials.rate(&setup) + FailureRate::read(folder, &sought.failure);
        let latest = self.trials.latest_rate(&setup);
        let counts =
            RunCounts { before, latest, attempts: self.trials.attempts(), ..RunCounts::default() };
        Baseline { folder: folder.clone(), setup, sought, counts, work_limit: None }
    }
}

/// Returns the `--count` that is advised for measuring a failure, if so many `replays` have not given its rate.
pub(super) fn count_after(replays: usize) -> usize {
    LEAST_COUNT + 3 * replays
}

pub(super) fn planned_time(run: &RunFolder) -> Duration {
    judging::read_plan(run).map_or(Duration::ZERO, |plan| plan.time)
}

/// Returns how long the clients of a replay must work to come well beyond the failure of the example.
pub(super) fn time_to_outlast(sought: &SoughtFailure) -> Option<Duration> {
    Some(with_margin(sought.due()?.mul_f64(MARGIN_FACTOR), &sought.failure))
}

/// Returns how long clients must work, in whole seconds, for a `failure` to show that has its first sign at `time`.
pub(super) fn with_margin(time: Duration, failure: &Finding) -> Duration {
    let margin = if failure.is_of_crash_state() { CRASH_STATE_MARGIN } else { MARGIN };
    Duration::from_secs((time + margin).as_secs())
}

/// Returns whether a replay of `run` ends sooner with this `limit`. An exact run cannot have one.
pub(super) fn saves_time(run: &RunFolder, limit: Duration) -> bool {
    limit < planned_time(run) && !run.exact_json().exists()
}

impl Baseline {
    /// Limits the work, if the failure showed early enough for that to save time.
    fn ending_early(self) -> Self {
        let work_limit =
            time_to_outlast(&self.sought).filter(|limit| saves_time(&self.folder, *limit));
        Self { work_limit, ..self }
    }

    /// Returns how long the passes for a fix take. Ties go to the baseline with more failures.
    fn cost(&self) -> (Duration, std::cmp::Reverse<usize>) {
        let length = self.work_limit.unwrap_or_else(|| planned_time(&self.folder)) + MARGIN;
        let time = self.counts.needed_passes().map_or(Duration::MAX, |runs| length * runs as u32);
        (time, std::cmp::Reverse(self.counts.before.failures))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::batch::TrialLog;
    use reader::verdicts::failures::{FailureKind, Gravity, Signature};
    use reader::verdicts::trials::TrialOutcome;

    #[test]
    fn the_remedy_has_not_been_tried() {
        let top = tempfile::tempdir().unwrap();
        let run = RunFolder::at(top.path());
        let [tried, other] = ["tried", "other"].map(|error| {
            Finding::new(Signature::new(FailureKind::Crash, error), Gravity::Crash, "")
        });
        let log = TrialLog::of_version("old");
        for setup in [Played::default(), Played::of_schedule(&RunCommand::default(), "kill")] {
            log.keep(&run, &tried, &setup, (&run, &[]), TrialOutcome::Passed);
        }
        let remedy =
            |failure, is_alone| Evidence::read(&run, &[], failure).measuring_command(is_alone);
        assert_eq!(remedy(&tried, true), "harness retest --count 23");
        assert_eq!(remedy(&other, false), format!("harness shrink --failure {}", other.id()));
    }
}

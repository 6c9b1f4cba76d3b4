//! The plans that a retest replays. A replay does not count as a pass if it has done less work than its original.

use super::scope::FailedRun;
use faults::class_name;
use records::limits::{self, Limit, LimitNote};
use records::{LineFile, RunFolder};
use std::collections::BTreeMap;
use std::time::Duration;
use verdict::failures::Finding;
use verdict::trials::RunRow;
use verdict::{VerdictDocument, judging};

/// A replay may have so many times fewer successes than its original, because a fix can cost speed.
const TOLERANCE: f64 = 4.0;
/// The same for one function. A bug may have let it succeed too often, as a lock that everyone gets does.
const FUNCTION_TOLERANCE: f64 = 20.0;

/// A plan to replay, and its replays so far.
pub(super) struct Original {
    /// The run that is retested. Its folder gets the replays and their rows.
    pub(super) failed: RunFolder,
    pub(super) system: String,
    /// The folder with the plan.
    pub(super) played: RunFolder,
    /// The name of the plan in the trials.
    pub(super) setup: String,
    /// A hash of the files that the replays test. `None` if the plan cannot be replayed.
    pub(super) code: Option<String>,
    pub(super) planned_time: Duration,
    pub(super) work: Work,
    pub(super) started: usize,
    pub(super) running: usize,
    /// How many of the running replays play the whole plan.
    pub(super) running_whole: usize,
    /// Whether a replay that ends early can still be expected to decide.
    pub(super) may_end_early: bool,
}

impl Original {
    pub(super) fn of_run(run: &FailedRun) -> Self {
        let played = run.played();
        Self {
            failed: run.past.folder.clone(),
            system: run.past.system.clone(),
            planned_time: judging::read_plan(&played).map_or(Duration::ZERO, |plan| plan.time),
            played,
            setup: run.setup(),
            code: run.code.clone(),
            work: Work::read(&run.past.folder),
            started: 0,
            running: 0,
            running_whole: 0,
            may_end_early: true,
        }
    }

    /// Returns the shrunk schedule of `run`. The `example` is a run that has failed with that schedule.
    pub(super) fn of_shrunk(run: &FailedRun, example: &RunRow) -> Self {
        let played = RunFolder::at(&run.past.folder.root().join(&example.folder));
        Self {
            planned_time: judging::read_plan(&played).map_or(Duration::ZERO, |plan| plan.time),
            work: Work::read(&played),
            setup: example.setup.clone(),
            played,
            ..Self::of_run(run)
        }
    }

    /// Returns whether a replay ends sooner with this `limit`. An exact run cannot have one.
    pub(super) fn can_end_after(&self, limit: Duration) -> bool {
        self.may_end_early && limit < self.planned_time && !self.played.exact_json().exists()
    }
}

/// What a run has done.
pub(super) struct Work {
    /// How many operations of each function succeeded.
    successes: BTreeMap<String, u64>,
    length: Duration,
    /// The limits of the simulation that the run has met.
    limits: Vec<Limit>,
}

impl Work {
    pub(super) fn read(folder: &RunFolder) -> Self {
        let document = judging::read_verdict(folder);
        Self::of(folder, &document.unwrap_or_else(|| VerdictDocument::of("", Vec::new())))
    }

    fn of(folder: &RunFolder, document: &VerdictDocument) -> Self {
        Self {
            successes: document.counts.iter().map(|(f, count)| (f.clone(), count.ok)).collect(),
            length: Duration::try_from_secs_f64(document.seconds.run).unwrap_or_default(),
            limits: limits_met(folder),
        }
    }

    /// Says what the replay in `run` has done less than this run had when the `failure` showed.
    pub(super) fn shortfall(
        &self,
        failure: &Finding,
        run: &RunFolder,
        document: &VerdictDocument,
    ) -> Option<&'static str> {
        let replay = Self::of(run, document);
        // For example, an edit may have moved the server's log off the simulated disk.
        if replay.limits.iter().any(|limit| !self.limits.contains(limit)) {
            return Some(
                "the replays met a limit of the simulation that the original did not; their reports name it",
            );
        }
        // A run notes only the first such file, so an edit may have moved a further one there.
        if replay.limits.contains(&Limit::OutsideData)
            && failure.faults_before.contains(class_name::POWER_LOSS)
        {
            return Some(
                "the power losses of the replays spared a file outside {data}; their reports name it",
            );
        }

        // The replay needs only the share of the work that the original had done when it failed.
        let shown = failure.time.map(|time| Duration::from_nanos(time.0));
        let share = match shown {
            Some(shown) if shown < self.length => shown.div_duration_f64(self.length),
            _ => 1.0,
        };
        let is_far_less = |now: u64, then: u64, tolerance: f64| {
            // Adding one keeps a function that was rare in the original from deciding.
            (now + 1) as f64 * tolerance < then as f64 * share
        };

        let lacks_function = self.successes.iter().any(|(f, then)| {
            is_far_less(replay.successes.get(f).copied().unwrap_or(0), *then, FUNCTION_TOLERANCE)
        });
        let [now, then] = [&replay, self].map(|run| run.successes.values().sum());
        (lacks_function || is_far_less(now, then, TOLERANCE))
            .then_some("far fewer operations succeeded than in the original")
    }
}

fn limits_met(run: &RunFolder) -> Vec<Limit> {
    let file = LineFile::new(run.limits(), "limits", limits::FORMAT);
    let Some((notes, _)) = file.read::<LimitNote>().present() else { return Vec::new() };
    notes.into_iter().map(|note| note.limit).collect()
}

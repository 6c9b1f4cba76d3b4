//! Plays the replays of a retest in child processes, in the current checkout or in copies of the old code.

use super::baseline::planned_time;
use super::{Replay, Retest, RetestSettings};
use crate::args::RetestArgs;
use crate::batch::{Jobs, RunCommand, RunPool, Throttle, TrialLog, failed_code};
use crate::engine::crash_states::KeptStateTrials;
use crate::engine::{self, Signals};
use crate::nights::series::PastRun;
use crate::runs::planning::replay_plan;
use reader::output::terminal::announce;
use reader::verdicts::explanation;
use records::RunFolder;
use records::event::NullSink;
use records::values::duration;
use records::values::exit::{Exit, Failure};
use runner::plans::Plan;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The most replays for each processor. All of them count, so a retest takes what the machine bears.
const RUNS_PER_PROCESSOR: usize = 4;

/// How replays are executed.
#[derive(Clone, Copy)]
pub(crate) struct PlaySettings {
    /// The value of `--jobs`.
    pub(crate) jobs: u16,
    pub(crate) budget: Duration,
    pub(crate) is_quiet: bool,
}

impl PlaySettings {
    pub(super) fn of(args: &RetestArgs) -> Self {
        Self { jobs: args.jobs, budget: Duration::MAX, is_quiet: false }
    }
}

/// Executes the runs of one command.
pub(super) struct Player {
    settings: PlaySettings,
    signals: Signals,
    began: Instant,
    /// The name of the folders that get the runs.
    stamp: String,
    /// The plans of the replayed runs, with the files that the replays test.
    plans: BTreeMap<PathBuf, Plan>,
    /// The directory with the old code of each run. Empty if the replays test the current checkout.
    copies: BTreeMap<PathBuf, PathBuf>,
}

impl Player {
    pub(super) fn new(settings: PlaySettings) -> Result<Self, Failure> {
        let stamp = jiff::Timestamp::now().strftime("%Y%m%d-%H%M%S").to_string();
        let signals = Signals::listen()?;
        let began = Instant::now();
        Ok(Self {
            settings,
            signals,
            began,
            stamp,
            plans: BTreeMap::new(),
            copies: BTreeMap::new(),
        })
    }

    /// Returns a player for the old code, which shares the time of this one. [`Self::add_copy`] gives it its runs.
    pub(super) fn for_old_code(&self) -> Self {
        Self {
            settings: self.settings,
            signals: self.signals.clone(),
            began: self.began,
            stamp: format!("{}-old", self.stamp),
            plans: BTreeMap::new(),
            copies: BTreeMap::new(),
        }
    }

    /// Has the replays of `run` start in `directory`, where they have this `plan`.
    pub(super) fn add_copy(&mut self, run: &RunFolder, directory: PathBuf, plan: Plan) {
        self.plans.insert(run.root().to_owned(), plan);
        self.copies.insert(run.root().to_owned(), directory);
    }

    pub(super) fn elapsed(&self) -> Duration {
        self.began.elapsed()
    }

    pub(super) fn is_interrupted(&self) -> bool {
        self.signals.any()
    }

    pub(super) fn results_of(&self, retested: &RunFolder) -> PathBuf {
        retested.retests().join(&self.stamp)
    }

    pub(super) fn exit(&self, retest: &dyn Retest) -> Exit {
        if self.signals.any() { Exit::Interrupted } else { retest.exit() }
    }

    /// Returns the plan of a run in the current checkout. The first plan says which files it tests.
    fn plan(&mut self, run: &RunFolder) -> Result<&Plan, Failure> {
        let root = run.root();
        if !self.plans.contains_key(root) {
            let is_quiet = self.settings.is_quiet || !self.plans.is_empty();
            let here = std::env::current_dir().unwrap_or_default();
            // A checkout without the system's files says nothing about the fix, so the result is unknown.
            let plan = plan_in(&here, run, is_quiet)
                .map_err(|failure| Failure { exit: Exit::Unknown, ..failure })?;
            self.plans.insert(root.to_owned(), plan);
        }
        Ok(&self.plans[root])
    }

    pub(super) fn settings_for(&mut self, run: &RunFolder) -> Result<RetestSettings, Failure> {
        Ok(RetestSettings::of_version(TrialLog::new(self.plan(run)?).version()))
    }

    /// Returns the settings for the systems of all failed `runs`, and the first run that can be replayed. Warns of those
    /// that cannot, and fails if none can.
    pub(super) fn settings_for_series(
        &mut self,
        runs: &[PastRun],
    ) -> Result<(RetestSettings, RunFolder), Failure> {
        let mut settings = RetestSettings::of_version("");
        let mut first = None;
        let mut refusals = Vec::new();
        // Runs that tested the same files then test the same files now, so these are hashed once.
        let mut logs = BTreeMap::new();
        for run in runs.iter().filter(|run| run.has_failed()) {
            match self.plan(&run.folder) {
                Ok(plan) => {
                    let files = (&run.system, failed_code::version(&run.folder));
                    let log = logs.entry(files).or_insert_with(|| TrialLog::new(plan));
                    settings.logs_of_runs.insert(run.folder.root().to_owned(), log.clone());
                    first.get_or_insert_with(|| run.folder.clone());
                }
                Err(failure) => {
                    settings.refused.push(run.folder.clone());
                    refusals.push(Failure { exit: Exit::Unknown, ..failure });
                }
            }
        }

        let Some(first) = first else { return Err(refusals.swap_remove(0)) };
        for refusal in refusals {
            announce(false, "Warning", &refusal.message);
        }
        Ok((settings, first))
    }

    /// Executes the `trials` of a crash state beside the nodes of the run that has kept it. Returns the new folder.
    pub(super) fn try_state(
        &mut self,
        run: &RunFolder,
        trials: Arc<KeptStateTrials>,
    ) -> Result<RunFolder, Failure> {
        let plan = self.plan(run)?.clone();
        let folder =
            RunFolder::create(&self.results_of(run), "crash-state", &plan.workload, plan.seed)?;
        let options = engine::Options { kept_states: Some(trials), ..engine::Options::default() };
        engine::execute(&plan, &folder, &options, Arc::new(NullSink), &self.signals)?;
        Ok(folder)
    }

    /// Executes replays until the `retest` wants no more. They run in turn if any of their systems needs that.
    pub(super) fn play(
        &mut self,
        retest: &mut dyn Retest,
        first: &RunFolder,
    ) -> Result<(), Failure> {
        let PlaySettings { jobs, budget, is_quiet } = self.settings;
        let all_jobs =
            self.plans.values().map(|plan| Jobs::for_repeats(jobs, RUNS_PER_PROCESSOR, plan));
        let mut jobs = all_jobs
            .min_by_key(|jobs| matches!(jobs, Jobs::Measured { .. }))
            .unwrap_or(Jobs::Fixed(1));
        let mut pool = RunPool::new(&self.results_of(first), &self.signals)?;
        let noun = if self.copies.is_empty() { "Run" } else { "Old run" };
        let mut ended = 0;

        while !self.signals.any() && self.began.elapsed() < budget {
            while pool.running() < jobs.limit()
                && let Some(replay) = retest.next(self.began.elapsed())
            {
                self.start(&mut pool, replay);
            }
            if !retest.is_waiting() {
                break;
            }

            jobs.adjust(pool.running(), is_quiet);
            let Some((replay, document)) = pool.wait_within(Throttle::INTERVAL) else { continue };
            ended += 1;
            let run = RunFolder::at(&self.results_of(&replay.retested).join(&document.run));
            let outcome = retest.add(&replay, &run, &document);
            let line = format!("{outcome}: {}", explanation::headline(&document));
            announce(is_quiet, &format!("{noun} {ended}"), &line);
        }
        Ok(())
    }

    fn start(&self, pool: &mut RunPool<Replay>, replay: Replay) {
        let mut command = command(&replay.original).with_switch("fail-fast", replay.fails_fast);
        if let Some(limit) = replay.work_limit {
            command = command.with("time", duration::text(limit));
        }
        let time = planned_time(&replay.original);
        let directory = self.copies.get(replay.original.root()).cloned();
        let results = absolute(&self.results_of(&replay.retested));
        pool.add_in(&results, directory, replay, command, time);
    }
}

/// Returns the plan of a replay of `run` that is started in the directory `checkout`.
pub(super) fn plan_in(checkout: &Path, run: &RunFolder, is_quiet: bool) -> Result<Plan, Failure> {
    let args = command(run).with_switch("quiet", is_quiet).parse()?.completed()?;
    replay_plan(&args, run.root(), Some(checkout))
}

/// A replay of the old code starts in another directory.
fn absolute(path: &Path) -> PathBuf {
    std::path::absolute(path).unwrap_or_else(|_| path.to_owned())
}

/// Returns the command that replays a run. An exact run gets a new timing, because its old one proves nothing.
fn command(run: &RunFolder) -> RunCommand {
    let is_exact = run.exact_json().exists();
    let command = RunCommand::default().with("replay", absolute(run.root()).display());
    command.with_switch("exact", is_exact).with_switch("new-timing", is_exact)
}

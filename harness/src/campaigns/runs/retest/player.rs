//! Plays the replays of a retest in child processes, in the current checkout or in copies of the old code.

use super::campaign::{Replay, Retest};
use super::scope::{FailedRun, Scope};
use crate::args::RunArgs;
use crate::campaigns::batch::{
    Campaign, Demand, Jobs, RunCommand, RunEnd, RunOrder, drive, failed_code,
};
use crate::campaigns::runs::planning::{recorded_plan, replay_plan};
use engine::Signals;
use engine::crash_states::KeptStateTrials;
use plans::Plan;
use records::event::NullSink;
use records::values::duration;
use records::values::exit::{Exit, Failure};
use records::{ResultsError, RunFolder};
use report::terminal::announce;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use verdict::{explanation, judging};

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

/// Executes the runs of one command.
pub(super) struct Player {
    settings: PlaySettings,
    pub(super) signals: Signals,
    pub(super) began: Instant,
    /// The name of the folders that get the runs.
    stamp: String,
    /// The plan of each failed run in the current checkout.
    plans: BTreeMap<PathBuf, Plan>,
    /// It keeps what it has learned about the machine from the old code to the new.
    jobs: Jobs,
}

impl Player {
    /// Finds out what the replays of each failed run would test here. Warns of the runs that cannot be replayed, and
    /// fails if none can.
    pub(super) fn new(settings: PlaySettings, scope: &mut Scope) -> Result<Self, Failure> {
        let mut plans = BTreeMap::new();
        let mut refusals = Vec::new();
        // Runs that tested the same files then test the same files now, so these are hashed once.
        let mut codes = BTreeMap::new();
        for run in &mut scope.failed {
            // The first plan says which files it tests.
            match plan_here(run, settings.is_quiet || !plans.is_empty()) {
                Ok(plan) => {
                    let files = (run.past.system.clone(), failed_code::version(&run.past.folder));
                    let code =
                        codes.entry(files).or_insert_with(|| failed_code::current_version(&plan));
                    run.code = Some(code.clone());
                    plans.insert(run.past.folder.root().to_owned(), plan);
                }
                // A checkout without the system's files says nothing about the fix.
                Err(failure) => refusals.push(Failure { exit: Exit::Unknown, ..failure }),
            }
        }
        if plans.is_empty() {
            return Err(refusals.swap_remove(0));
        }
        refusals.iter().for_each(|refusal| announce(false, "Warning", &refusal.message));

        // The replays run in turn if any of their systems needs that.
        let jobs =
            plans.values().map(|plan| Jobs::for_repeats(settings.jobs, RUNS_PER_PROCESSOR, plan));
        let jobs = jobs.min_by_key(|jobs| matches!(jobs, Jobs::Measured { .. }));
        Ok(Self {
            settings,
            signals: Signals::listen()?,
            began: Instant::now(),
            stamp: jiff::Timestamp::now().strftime("%Y%m%d-%H%M%S").to_string(),
            jobs: jobs.unwrap_or(Jobs::Fixed(1)),
            plans,
        })
    }

    pub(super) fn results_of(&self, failed: &RunFolder) -> PathBuf {
        failed.retests().join(&self.stamp)
    }

    /// Executes the `trials` of a crash state beside the nodes of the run that has kept it.
    pub(super) fn try_state(
        &self,
        run: &RunFolder,
        trials: Arc<KeptStateTrials>,
    ) -> Result<(), Failure> {
        let plan = &self.plans[run.root()];
        let folder =
            RunFolder::create(&self.results_of(run), "crash-state", &plan.workload, plan.seed)?;
        let options =
            engine::RunOptions { kept_states: Some(trials), ..engine::RunOptions::default() };
        engine::execute(plan, &folder, &options, Arc::new(NullSink), &self.signals).map(drop)
    }

    /// Executes replays until the `retest` wants no more. `copies` has the directory with the old code of each failed
    /// run, and is empty if the replays test the current checkout.
    pub(super) fn play(
        &mut self,
        retest: &mut Retest,
        copies: &BTreeMap<PathBuf, PathBuf>,
    ) -> Result<(), Failure> {
        let PlaySettings { budget, is_quiet, .. } = self.settings;
        let stamp =
            if copies.is_empty() { self.stamp.clone() } else { format!("{}-old", self.stamp) };
        let left = budget.saturating_sub(self.began.elapsed());
        let deadline = Instant::now().checked_add(left);
        let mut replays = Replays { retest, copies, stamp, deadline, is_quiet, ended: 0 };
        drive(&mut replays, &mut self.jobs, &self.signals, is_quiet)
    }
}

/// The campaign of a retest.
struct Replays<'a> {
    retest: &'a mut Retest,
    copies: &'a BTreeMap<PathBuf, PathBuf>,
    stamp: String,
    deadline: Option<Instant>,
    is_quiet: bool,
    ended: usize,
}

impl Campaign for Replays<'_> {
    type Tag = Replay;

    fn next(&mut self) -> Result<Option<RunOrder<Replay>>, Failure> {
        let Some(replay) = self.retest.next() else { return Ok(None) };
        let mut command = command(&replay.played).with_switch("fail-fast", replay.fails_fast);
        if let Some(limit) = replay.work_limit {
            command = command.with("time", duration::text(limit));
        }
        Ok(Some(RunOrder {
            command,
            time: self.retest.originals[replay.position].planned_time,
            results: absolute(&replay.failed.retests().join(&self.stamp)),
            directory: self.copies.get(replay.failed.root()).cloned(),
            tag: replay,
        }))
    }

    fn add(&mut self, replay: Replay, end: RunEnd) -> Result<(), Failure> {
        if end.is_void() {
            self.retest.cancel(&replay);
            return Ok(());
        }

        let run = RunFolder::at(&replay.failed.retests().join(&self.stamp).join(&end.document.run));
        let outcome = self.retest.add(&replay, &run, &end.document);
        // The replays of a copy count only as a whole.
        if self.copies.is_empty() {
            self.retest.save();
        }

        self.ended += 1;
        let noun = if self.copies.is_empty() { "Run" } else { "Old run" };
        let line = format!("{outcome}: {}", explanation::headline(&end.document));
        announce(self.is_quiet, &format!("{noun} {}", self.ended), &line);
        Ok(())
    }

    fn demand(&self) -> Demand {
        let is_late = self.deadline.is_some_and(|deadline| Instant::now() >= deadline);
        if is_late { Demand::Kill } else { Demand::Runs }
    }
}

/// Returns the plan that the replays of `run` have in the current directory. If the system's file now excludes classes
/// of that plan, they are noted in `run`, and its folder gets a plan without them.
fn plan_here(run: &mut FailedRun, is_quiet: bool) -> Result<Plan, Failure> {
    let here = std::env::current_dir().unwrap_or_default();
    let folder = run.past.folder.clone();
    let recorded = recorded_plan(&arguments(&folder, is_quiet)?, folder.root(), Some(&here))?;
    run.excluded = recorded.excluded_classes()?;

    if !run.excluded.is_empty() {
        let text = format!(
            "{} from {}, as the system excludes it",
            run.excluded.join(", "),
            folder.name()
        );
        announce(is_quiet, "Omitting", &text);
        let mut plan = Plan::from(judging::read_plan(&folder)?);
        plan.remove_classes(&run.excluded);

        let reduced = run.played();
        fs::create_dir_all(reduced.root()).map_err(ResultsError::io("create", reduced.root()))?;
        plan.write_to(&reduced)?;
        // This record says where the relative paths of the plan begin.
        if let Ok(deployment) = fs::read_to_string(folder.deployment_json()) {
            records::write_text(&reduced.deployment_json(), &deployment)?;
        }
    }
    plan_in(&here, &run.played(), is_quiet)
}

/// Returns the plan of a replay of `run` that is started in the directory `checkout`.
pub(super) fn plan_in(checkout: &Path, run: &RunFolder, is_quiet: bool) -> Result<Plan, Failure> {
    replay_plan(&arguments(run, is_quiet)?, run.root(), Some(checkout))
}

fn arguments(run: &RunFolder, is_quiet: bool) -> Result<RunArgs, Failure> {
    command(run).with_switch("quiet", is_quiet).parse()?.completed()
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

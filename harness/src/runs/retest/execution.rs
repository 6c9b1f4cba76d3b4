//! Plays the replays of a retest in child processes, and prints its answers.

use super::baseline::{Evidence, planned_time};
use super::run::RunRetest;
use super::series::{SeriesRetest, distinct_failures};
use super::states::try_states;
use super::{Replay, Retest, RetestSettings, summary};
use crate::args::RetestArgs;
use crate::batch::{FailureRate, Jobs, RunCommand, RunPool, Throttle, TrialLog, choose_failure};
use crate::engine::crash_states::KeptStateTrials;
use crate::engine::{self, Signals};
use crate::exact::TestedFiles;
use crate::nights::series::{PastRun, PastSeries};
use crate::runs::planning::replay_plan;
use reader::output::terminal::style::Style;
use reader::output::terminal::{self, announce, status::count};
use reader::verdicts::failures::DistinctFailure;
use reader::verdicts::{explanation, judging};
use records::RunFolder;
use records::event::NullSink;
use records::values::duration;
use records::values::exit::{Exit, Failure};
use runner::plans::Plan;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Replays the run in `folder` until the counts suffice for the `wanted` failure, and prints which of the run's failures
/// are fixed. `path` is the folder as it is shown.
pub(crate) fn retest_run(
    folder: &RunFolder,
    path: &Path,
    all: &[DistinctFailure],
    wanted: &DistinctFailure,
    args: &RetestArgs,
) -> Result<Exit, Failure> {
    let mut player = Player::new(PlaySettings::of(args))?;
    let mut settings = player.settings_for(folder)?;
    settings.count = args.count.map(|count| count as usize);
    let states = try_states(&mut player, &[folder], wanted, &settings.log);
    settings.states.extend(states);

    let mut retest = RunRetest::new(folder, all, wanted, &settings);
    let measuring = || Evidence::read(folder, all, wanted).measuring_command(all.len() == 1);
    announce(false, "Looking for", &format!("{}, with {}", wanted.id(), retest.describe()));
    if !retest.counts().can_show_fix() {
        let remedy = summary::remedy(retest.counts(), &measuring());
        announce(false, "Warning", &format!("FIXED is out of reach: {remedy}"));
    }
    player.play(&mut retest, folder)?;

    let runs = player.results_of(&RunFolder::at(path));
    let text = match args.json {
        true => summary::run_json(&retest, &runs),
        false => summary::run_text(&retest, &measuring(), &runs, &Style::stdout()),
    };
    Ok(terminal::print(&text, player.exit(&retest)))
}

/// Replays the failed ones among the runs of a series or a night, and prints which of their failures are fixed.
pub(crate) fn retest_series(series: PastSeries, args: &RetestArgs) -> Result<Exit, Failure> {
    let PastSeries { runs, gaps } = series;
    let distinct = distinct_failures(&runs);
    let mut all = Vec::from_iter(distinct.iter().map(|(_, failure)| (*failure).clone()));
    all.sort_by_key(DistinctFailure::id);
    all.dedup_by_key(|failure| failure.id());
    let chosen = choose_failure(&all, args.failure.as_deref())
        .map_err(|failure| failure.within(&format!("cannot retest {}", args.run.display())))?;
    let wanted = args.failure.is_some().then_some(chosen);

    let mut player = Player::new(PlaySettings::of(args))?;
    let (mut settings, first) = player.settings_for_series(&runs)?;
    settings.count = args.count.map(|count| count as usize);
    for (system, failure) in &distinct {
        // Two systems may share a signature, and the states of one say nothing about the other.
        let is_shared =
            distinct.iter().any(|(its, other)| its != system && other.shares_id(failure));
        if !is_shared && wanted.is_none_or(|wanted| wanted.shares_id(failure)) {
            let failed =
                runs.iter().filter(|run| run.system == *system && settings.can_replay(run));
            let folders = Vec::from_iter(failed.map(|run| &run.folder));
            let states = try_states(&mut player, &folders, failure, settings.log_of(system));
            settings.states.extend(states);
        }
    }

    let amount = count(runs.len() as u64, "run");
    let mut retest = SeriesRetest::new(runs, wanted, &settings);
    retest.gaps = gaps;
    let failures = count(retest.results().len() as u64, "failure");
    let budget = retest.budget().map(|budget| format!(", for at most {}", duration::short(budget)));
    let text = format!("{failures} of {amount}{}", budget.unwrap_or_default());
    announce(false, "Looking for", &text);
    for result in retest.results() {
        announce(false, "", &summary::forecast(&result));
    }
    player.play(&mut retest, &first)?;

    let took = player.began.elapsed();
    let text = match args.json {
        true => summary::series_json(&retest, took),
        false => summary::series_text(&retest, &args.run, took, &Style::stdout()),
    };
    Ok(terminal::print(&text, player.exit(&retest)))
}

/// Replays the run in `folder` until it is known how often `wanted` recurs, and returns the rate of all its replays.
pub(crate) fn measure_rate(
    folder: &RunFolder,
    wanted: &DistinctFailure,
    settings: PlaySettings,
) -> Result<FailureRate, Failure> {
    let mut player = Player::new(settings)?;
    let all = judging::read_failures(folder);
    let mut retest = RunRetest::of_own_plan(folder, &all, wanted, &player.settings_for(folder)?);
    announce(settings.is_quiet, "Replaying", &retest.describe());
    player.play(&mut retest, folder)?;

    if player.signals.any() {
        let failure = Failure::usage("interrupted before the replays had ended");
        return Err(Failure { exit: Exit::Interrupted, ..failure });
    }
    Ok(retest.counts().before + retest.counts().now())
}

/// How replays are executed.
#[derive(Clone, Copy)]
pub(crate) struct PlaySettings {
    /// The value of `--jobs`.
    pub(crate) jobs: u16,
    pub(crate) budget: Duration,
    pub(crate) is_quiet: bool,
}

impl PlaySettings {
    fn of(args: &RetestArgs) -> Self {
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
    /// The plans of the replayed runs in the current checkout.
    plans: BTreeMap<PathBuf, Plan>,
}

impl Player {
    fn new(settings: PlaySettings) -> Result<Self, Failure> {
        let stamp = jiff::Timestamp::now().strftime("%Y%m%d-%H%M%S").to_string();
        let signals = Signals::listen()?;
        Ok(Self { settings, signals, began: Instant::now(), stamp, plans: BTreeMap::new() })
    }

    fn results_of(&self, retested: &RunFolder) -> PathBuf {
        retested.retests().join(&self.stamp)
    }

    fn exit(&self, retest: &dyn Retest) -> Exit {
        if self.signals.any() { Exit::Interrupted } else { retest.exit() }
    }

    /// Returns the plan of a run in the current checkout. The first plan says which files it tests.
    fn plan(&mut self, run: &RunFolder) -> Result<&Plan, Failure> {
        let root = run.root();
        if !self.plans.contains_key(root) {
            let is_quiet = self.settings.is_quiet || !self.plans.is_empty();
            let args = command(run).with_switch("quiet", is_quiet).parse()?.completed()?;
            // A checkout without the system's files says nothing about the fix, so the result is unknown.
            let needs_checkout = true;
            let plan = replay_plan(&args, root, needs_checkout)
                .map_err(|failure| Failure { exit: Exit::Unknown, ..failure })?;
            self.plans.insert(root.to_owned(), plan);
        }
        Ok(&self.plans[root])
    }

    fn settings_for(&mut self, run: &RunFolder) -> Result<RetestSettings, Failure> {
        Ok(RetestSettings::of_version(&TestedFiles::version(self.plan(run)?)))
    }

    /// Returns the settings for the systems of all failed `runs`, and the first run that can be replayed. Warns of those
    /// that cannot, and fails if none can.
    fn settings_for_series(
        &mut self,
        runs: &[PastRun],
    ) -> Result<(RetestSettings, RunFolder), Failure> {
        let mut settings = RetestSettings::of_version("");
        let mut first = None;
        let mut refusals = Vec::new();
        for run in runs.iter().filter(|run| run.has_failed()) {
            match self.plan(&run.folder) {
                Ok(plan) => {
                    let log = settings.logs_of_systems.entry(run.system.clone());
                    log.or_insert_with(|| TrialLog::new(plan));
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
        engine::execute_plan(&plan, &folder, &options, Arc::new(NullSink), &self.signals)?;
        Ok(folder)
    }

    /// Executes replays until the `retest` wants no more. They run in turn if any of their systems needs that.
    fn play(&mut self, retest: &mut dyn Retest, first: &RunFolder) -> Result<(), Failure> {
        let PlaySettings { jobs, budget, is_quiet } = self.settings;
        let all_jobs = self.plans.values().map(|plan| Jobs::for_repeats(jobs, plan));
        let mut jobs = all_jobs
            .min_by_key(|jobs| matches!(jobs, Jobs::Measured { .. }))
            .unwrap_or(Jobs::Fixed(1));
        let mut pool = RunPool::new(&self.results_of(first), &self.signals)?;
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
            announce(is_quiet, &format!("Run {ended}"), &line);
        }
        Ok(())
    }

    fn start(&self, pool: &mut RunPool<Replay>, replay: Replay) {
        let mut command = command(&replay.original).with_switch("fail-fast", replay.fails_fast);
        if let Some(limit) = replay.work_limit {
            command = command.with("time", duration::text(limit));
        }
        let time = planned_time(&replay.original);
        pool.add_in(&self.results_of(&replay.retested), replay, command, time);
    }
}

/// Returns the command that replays a run. An exact run gets a new timing, because its old one proves nothing.
fn command(run: &RunFolder) -> RunCommand {
    let is_exact = run.exact_json().exists();
    let command = RunCommand::default().with("replay", run.root().display());
    command.with_switch("exact", is_exact).with_switch("new-timing", is_exact)
}

//! Runs candidates on real nodes with different seeds, and counts how often the wanted failure recurs.

use super::race::Race;
use super::requests;
use super::trial::{CONFIRMATIONS, Goal, Trial, Trials, is_over};
use crate::args::ShrinkArgs;
use crate::campaigns::batch::{Jobs, RunOrder, drive, trials};
use engine::Signals;
use faults::disk::Confined;
use plans::TestSubject;
use records::values::duration;
use records::values::exit::{Exit, Failure};
use records::{RunFolder, causes, list_runs, write_unmasked};
use report::terminal::announce;
use std::path::PathBuf;
use std::time::{Duration, Instant};
use verdict::failures::{Finding, Reach};
use verdict::trials::{RunRow, SoughtFailure, TrialOutcome};
use verdict::{Verdict, VerdictDocument, explanation, judging};

/// After this many consecutive runs that could not be judged, the environment is considered broken.
const MAX_ERRORS: usize = 6;

/// A trial that is still undecided shows its runs after this long a silence.
const LONGEST_SILENCE: Duration = Duration::from_secs(15);

/// Why no further run was started.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ending {
    /// Further runs would have shown nothing new.
    Finished,
    OutOfBudget,
    Interrupted,
}

impl Ending {
    pub(super) const BUDGET_HINT: &str = "the `--budget` ran out; a larger one allows more runs";

    /// Returns the exit code, which is `otherwise` unless a signal has arrived.
    pub(super) fn exit(self, otherwise: Exit) -> Exit {
        if self == Self::Interrupted { Exit::Interrupted } else { otherwise }
    }

    /// Returns the error of a search that has no result to write.
    pub(super) fn failure(self, message: impl Into<String>) -> Failure {
        let failure = Failure { exit: self.exit(Exit::Unknown), ..Failure::usage(message) };
        if self == Self::OutOfBudget { failure.hint(Self::BUDGET_HINT) } else { failure }
    }
}

/// The slowest run of the last trial that reproduced the failure. It predicts the confirmation.
#[derive(Clone, Copy, Default)]
pub(super) struct MeasuredRun {
    /// How long the whole run took.
    pub(super) length: Duration,
    /// How long its work phase was allowed to take.
    pub(super) time: Duration,
}

impl MeasuredRun {
    /// Returns the time to keep for the confirmation, with a margin for slower runs.
    pub(super) fn reserve(self, jobs: usize) -> Duration {
        self.length.mul_f64(1.5) * rounds(jobs)
    }

    /// Returns the longest work phase with which the confirmation fits into `left`, with a run to spare. A run that
    /// failed early sets no limit, because a longer one would end just as early.
    pub(super) fn longest_time(self, left: Duration, jobs: usize) -> Duration {
        self.length.checked_sub(self.time).map_or(Duration::MAX, |overhead| {
            Duration::from_secs((left / (rounds(jobs) + 1)).saturating_sub(overhead).as_secs())
        })
    }
}

/// Returns how many runs of the confirmation follow each other.
fn rounds(jobs: usize) -> u32 {
    CONFIRMATIONS.div_ceil(jobs) as u32
}

/// A run in progress.
pub(super) struct StartedRun {
    /// The position of its trial in the race.
    pub(super) trial: usize,
    began: Instant,
    fails_fast: bool,
}

pub(super) struct RealTrials<'a> {
    run: &'a RunFolder,
    folder: PathBuf,
    wanted: &'a Finding,
    /// All failures of the `run`.
    beside: Vec<Finding>,
    original_time: Duration,
    args: &'a ShrinkArgs,
    jobs: Jobs,
    signals: Signals,
    start: Instant,
    /// When the last outcome was shown.
    shown: Instant,
    last_seed: u64,
    errors: usize,
    /// Whether some run without faults has had the failure.
    has_failed_without_faults: bool,
    /// The names of the examples of all confirmations.
    examples: Vec<String>,
    measured: MeasuredRun,
    known: TestSubject,
    /// A hash of the tested files.
    code: String,
}

impl<'a> RealTrials<'a> {
    pub(super) fn new(
        run: &'a RunFolder,
        wanted: &'a Finding,
        original_time: Duration,
        jobs: Jobs,
        code: String,
        args: &'a ShrinkArgs,
    ) -> Result<Self, Failure> {
        let folder = run.shrink_trials();
        let signals = Signals::listen()?;
        records::create_results(&folder).map_err(|e| {
            Failure::environment(format!("cannot create {}: {e}", folder.display()))
        })?;
        Ok(Self {
            run,
            folder,
            wanted,
            beside: judging::read_failures(run),
            original_time,
            args,
            jobs,
            signals,
            start: Instant::now(),
            shown: Instant::now(),
            last_seed: 0,
            errors: 0,
            has_failed_without_faults: false,
            examples: Vec::new(),
            measured: MeasuredRun::default(),
            known: TestSubject::default(),
            code,
        })
    }

    pub(super) fn ending(&self) -> Ending {
        if self.signals.any() {
            Ending::Interrupted
        } else if self.time_left(Goal::Confirm).is_zero() {
            Ending::OutOfBudget
        } else {
            Ending::Finished
        }
    }

    fn schedule(&self, trial: usize) -> PathBuf {
        self.folder.join(format!("trial-{trial}.toml"))
    }

    /// Returns the time that is left for trials with this goal. The search leaves some to the confirmation, and a signal
    /// leaves none, so that the best result so far is written.
    pub(super) fn time_left(&self, goal: Goal) -> Duration {
        if self.signals.any() {
            return Duration::ZERO;
        }
        let reserve = match goal {
            Goal::Search => self.measured.reserve(self.jobs.limit()),
            Goal::Scripts | Goal::Confirm | Goal::Control => Duration::ZERO,
        };
        self.args.budget.saturating_sub(self.start.elapsed() + reserve)
    }

    /// Executes the runs of a race. Those still in progress at its end are killed.
    fn execute(&mut self, trials: &mut [Trial], goal: Goal) -> Result<(), Failure> {
        let signals = self.signals.clone();
        let is_quiet = self.args.output.quiet;
        while !is_over(trials) && !self.time_left(goal).is_zero() {
            // The loop adjusts the limit, and the budget of this race reckons with the limit at its start.
            let limit = Jobs::Fixed(self.jobs.limit());
            let mut jobs = std::mem::replace(&mut self.jobs, limit);
            let mut race = Race::new(self, trials, goal);
            let result = drive(&mut race, &mut jobs, &signals, is_quiet);
            race.count_killed_runs();
            self.jobs = jobs;
            result?;
        }
        Ok(())
    }

    /// Shows the outcome of a trial that is decided, or its runs so far after a long silence.
    pub(super) fn show(&mut self, trial: &Trial) {
        let is_decided = trial.missing_runs() == 0;
        if is_decided || self.shown.elapsed() > LONGEST_SILENCE {
            self.shown = Instant::now();
            let left = duration::short(self.time_left(Goal::Confirm));
            let text = format!("{}: {} · {left} left", trial.name(), trial.outcome());
            announce(self.args.output.quiet, if is_decided { "Tried" } else { "Trying" }, &text);
        }
    }

    /// Returns whether to give up on a run. A variant that never starts or recovers would wait for minutes.
    pub(super) fn is_overdue(&self, trial: &Trial, waited: Duration) -> bool {
        trial.is_reduction() && waited > trial.candidate.time + self.measured.length
    }

    /// Writes the schedule of a trial, and checks that it can run.
    pub(super) fn prepare(&mut self, trial: &mut Trial, position: usize) -> Result<(), Failure> {
        let quiet = self.args.output.quiet;
        let schedule = self.schedule(position);
        write_unmasked(&schedule, &trial.candidate.schedule_text())?;
        let candidate = &trial.candidate;
        if let Err(failure) = candidate.command(&schedule).resolve(&mut self.known) {
            trial.is_refused = true;
            announce(quiet, "Skipping", &format!("{}: {failure}", trial.name()));
        } else if trial.goal == Goal::Confirm {
            let text =
                format!("{}, rate {}, in {CONFIRMATIONS} runs", candidate.size(), candidate.rate);
            announce(quiet, "Confirming", &text);
        }
        Ok(())
    }

    /// Returns the next run of the trial at `position`.
    pub(super) fn order(&mut self, trial: &Trial, position: usize) -> RunOrder<StartedRun> {
        self.last_seed += 1;
        let command =
            trial.candidate.command(&self.schedule(position)).with("seed", self.last_seed);
        let fails_fast = command.flags.contains_key("fail-fast");
        let tag = StartedRun { trial: position, began: Instant::now(), fails_fast };
        let results = self.folder.clone();
        RunOrder { tag, command, time: trial.candidate.time, results, directory: None }
    }

    /// Keeps a run for `retest`, if it is one of a confirmation. A search keeps the schedules that were lucky, so its
    /// runs give no rate.
    pub(super) fn keep(&self, trial: &Trial, document: &VerdictDocument) {
        if trial.goal != Goal::Confirm {
            return;
        }
        let candidate = &trial.candidate;
        let setup = candidate.command("schedule".as_ref()).setup(&candidate.schedule_text());
        let folder = RunFolder::at(&self.folder.join(&document.run));
        trials::append(self.run, &RunRow::new(self.run, &folder, document, &setup, &self.code));
    }

    /// Adds the outcome of a run to its trial.
    pub(super) fn count(&mut self, trial: &mut Trial, run: &StartedRun, document: VerdictDocument) {
        let found = &document.failures;
        let folder = RunFolder::at(&self.folder.join(&document.run));
        // The time of the original run says nothing about when this schedule fails.
        let faults_before = trial.candidate.classes();
        let expected = Finding { faults_before, time: None, ..self.wanted.clone() };
        let sought = SoughtFailure::new(expected, self.beside.clone());
        let outcome = sought.outcome(&Reach::of(&document), None);
        let seen = self.wanted.among(found).filter(|_| outcome == TrialOutcome::Failed);

        self.keep(trial, &document);
        trial.has_halted |= found.iter().any(|other| other.halts_faults() && Some(other) != seen);
        let is_cut_short = run.fails_fast && !found.is_empty() && outcome == TrialOutcome::Untested;

        if let Some(seen) = seen {
            trial.hits += 1;
            if !trial.has_faults() && !self.has_failed_without_faults {
                self.has_failed_without_faults = true;
                announce(self.args.output.quiet, "Found", "the failure needs no fault");
            }
            if !trial.candidate.scripts.is_empty() {
                trial.difference = requests::difference(&folder, seen);
            }

            let (mut receipts, _) = judging::read_cluster_events(&folder);
            receipts.retain(|receipt| seen.time.is_none_or(|sign| receipt.injected <= sign));
            trial.most_faults = trial.most_faults.max(receipts.len());

            // The time of a sign includes the start of the cluster, so both values are upper bounds.
            let work = Duration::from_secs_f64(document.seconds.work);
            let delay = seen.time.map_or(work, |time| work.min(Duration::from_nanos(time.0)));
            if delay >= trial.slowest {
                let length = run.began.elapsed();
                self.measured = MeasuredRun { length, time: trial.candidate.time };
                trial.slowest = delay;
                trial.example = Some(document);
            }
        } else if is_cut_short && !trial.is_reduction() {
            // Another failure has ended the run before the wanted one had all its chances.
            trial.cut_short += 1;
            trial.other_failures.extend(found.iter().map(Finding::id));
            // Further short runs are cheaper than full ones, unless the other failure mostly comes first.
            if trial.cut_short > 2 * trial.hits + 1 {
                trial.candidate.fixed.flags.remove("fail-fast");
            }
        } else {
            trial.misses += 1;
            trial.passes += usize::from(outcome == TrialOutcome::Passed);
        }
    }

    /// Counts the consecutive runs that could not be judged, and fails at [`MAX_ERRORS`].
    pub(super) fn track_errors(&mut self, document: &VerdictDocument) -> Result<(), Failure> {
        self.errors = if document.verdict == Verdict::Error { self.errors + 1 } else { 0 };
        if self.errors == MAX_ERRORS {
            let failure =
                Failure::environment(format!("{MAX_ERRORS} runs in a row could not be judged"));
            return Err(failure.details([explanation::headline(document)]));
        }
        Ok(())
    }
}

/// Removes the trials of `run`, except the `examples` and those of measured causes and rates. A folder that is still in
/// use is removed next time.
pub(super) fn tidy(run: &RunFolder, examples: &[String]) {
    let folder = run.shrink_trials();
    let causes = causes::read(run);
    let of_rates = Vec::from_iter(trials::shrunk_examples(run).iter().map(RunFolder::name));
    let examples = [examples, &of_rates].concat();
    for name in list_runs(&folder).unwrap_or_default().iter().map(RunFolder::name) {
        if !examples.contains(&name) && causes.iter().all(|cause| cause.example != name) {
            let _ = Confined::entry(&folder).join(name).remove();
        }
    }
}

impl Trials for RealTrials<'_> {
    fn race(&mut self, trials: &mut [Trial]) -> Result<(), Failure> {
        let Some(goal) = trials.first().map(|trial| trial.goal) else { return Ok(()) };
        let result = self.execute(trials, goal);
        if let [Trial { goal: Goal::Confirm, example: Some(example), .. }] = trials {
            self.examples.push(example.run.clone());
        }
        tidy(self.run, &self.examples);
        for position in 0..trials.len() {
            let _ = Confined::entry(&self.schedule(position)).remove();
        }
        if !is_over(trials) && self.ending() == Ending::Finished && result.is_ok() {
            let text = "the search, to keep the rest of the `--budget` for the confirmation";
            announce(self.args.output.quiet, "Ending", text);
        }
        result
    }

    fn longest_confirmation(&self) -> Duration {
        self.measured.longest_time(self.time_left(Goal::Confirm), self.jobs.limit())
    }

    fn original_time(&self) -> Duration {
        self.original_time
    }

    fn has_most_of_budget(&self) -> bool {
        // A search that may not start a run would return at once, again and again.
        self.time_left(Goal::Confirm) > self.args.budget / 2
            && !self.time_left(Goal::Search).is_zero()
    }
}

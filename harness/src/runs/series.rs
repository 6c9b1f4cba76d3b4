//! Executes a series of runs. With `--jobs`, the runs of a series are child processes.
//!
//! Each run has its own folder and the next seed. The worst exit code wins, so a violation is never hidden by a later
//! run. An interruption ends the series, even if it arrives between two runs. With `--until-failure`, the first run
//! that is invalid or could not be judged ends the series too. After a failure, some runs leave out classes of faults
//! ([`Steering`]), and the series ends with the failures and the page of a night ([`SeriesJournal`]).

use super::single::{FinishedRun, announce, announce_settings, context, execute_adapting};
use crate::args::RunArgs;
use crate::batch::{Jobs, RunCommand, RunEnd, RunPool, SeriesTrials, Steering, failed_code};
use crate::engine::{RunResult, Signals};
use crate::exact;
use crate::nights::series::{SeriesCounts, SeriesJournal};
use history::shell_word;
use reader::output::terminal::style::Style;
use reader::output::terminal::{self, Terminal, status, summary};
use reader::verdicts::VerdictDocument;
use reader::verdicts::judging;
use records::values::exit::{Exit, Failure};
use records::values::seed::Seed;
use records::{RunFolder, point_latest};
use runner::plans::Plan;
use serde::Serialize;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

/// How soon a series passes a signal on to its child processes.
const SIGNAL_DELAY: Duration = Duration::from_millis(200);

/// Runs until `--count` is reached or, with `--until-failure`, until a run fails.
pub(crate) fn run_series(args: &RunArgs, first: &Plan, signals: &Signals) -> Result<Exit, Failure> {
    // Open the replayed run now, because its path may be the link `latest`, which the first run changes.
    let original = args.replay.as_deref().map(RunFolder::open).transpose()?;
    let steering =
        if original.is_some() { Steering::default() } else { Steering::new(&args.request, first) };
    // The page only shows the command, so arguments that a child process could not get are no error.
    let command = RunCommand::of_series(std::env::args_os()).unwrap_or_default();

    let mut series = Series {
        args,
        first,
        signals,
        worst: Exit::Valid,
        screen: Arc::new(Terminal::for_series(args.output.quiet)),
        steering,
        has_steered: false,
        journal: SeriesJournal::new(first.system().name(), &command, first.seed, &args.results),
        trials: SeriesTrials::new(original.as_ref(), args.work_limit().is_some()),
        original,
    };

    announce(first, &series.screen);
    series.announce_first_settings();
    series.screen.release_warnings(true);
    if args.jobs > 1 {
        series.run_in_parallel()?
    } else {
        series.run_in_turn()?
    }

    let Series { mut worst, mut journal, .. } = series;
    if signals.any() {
        worst = worst.worse(Exit::Interrupted);
        journal.interrupt(args.count);
    }
    let text = journal.publish(&Style::stdout());
    Ok(if args.output.json { worst } else { terminal::print(&text, worst) })
}

/// One run of a series.
struct SeriesRun {
    /// Counts from 0.
    number: u64,
    /// The value of `--faults`, if the run leaves out classes.
    faults: Option<String>,
    /// The words that come first after `--`, in place of drawn ones.
    settings: Vec<String>,
}

/// A line of `--json`. Readers expect a verdict in every line, so the counts have no line of their own.
#[derive(Serialize)]
struct JsonLine<'a> {
    #[serde(flatten)]
    document: &'a VerdictDocument,
    series: SeriesCounts,
}

/// A series in progress.
struct Series<'a> {
    args: &'a RunArgs,
    first: &'a Plan,
    signals: &'a Signals,
    worst: Exit,
    screen: Arc<Terminal>,
    steering: Steering,
    has_steered: bool,
    journal: SeriesJournal,
    trials: SeriesTrials,
    /// The run that the series replays.
    original: Option<RunFolder>,
}

impl Series<'_> {
    fn seed(&self, number: u64) -> Seed {
        self.first.seed.nth(if self.args.replay.is_some() { 0 } else { number })
    }

    fn label(&self, number: u64) -> String {
        let shown = number + 1;
        self.args.count.map_or(format!("{shown}"), |count| format!("{shown}/{count}"))
    }

    /// Shows the settings of the first run, unless each run will show its own.
    fn announce_first_settings(&self) {
        let args = self.args;
        let Some(mut text) = self.first.chosen_settings(&args.request) else { return };
        if Terminal::is_verbose() && args.jobs <= 1 {
            return;
        }
        if args.replay.is_none() {
            text += " (for run 1; each seed chooses again)";
        }
        terminal::announce(args.output.quiet, "Choosing", &text);
    }

    /// Counts a run, and returns whether it ends the series.
    fn count(&mut self, exit: Exit) -> bool {
        self.worst = self.worst.worse(exit);
        exit == Exit::Usage
            || self.args.until_failure && matches!(exit, Exit::Invalid | Exit::Error)
    }

    /// Chooses the faults and settings of run `number`, and announces the first run that is steered.
    fn steer(&mut self, number: u64) -> SeriesRun {
        let detour = self.steering.next_run();
        let others =
            detour.avoided_settings.iter().filter_map(|word| self.first.setting_instead_of(word));
        let mut settings = Vec::from_iter(others);
        settings.sort();
        // Keep one value for each name. The words have the form `name=value`.
        settings.dedup_by(|a, b| a.split('=').next() == b.split('=').next());
        let mut words =
            Vec::from_iter(detour.faults.iter().map(|faults| format!("--faults {faults}")));
        words.extend((!settings.is_empty()).then(|| "--".to_owned()));
        words.extend(settings.iter().map(|word| shell_word(word)));
        if !words.is_empty() && (!self.has_steered || Terminal::is_verbose()) {
            self.has_steered = true;
            let text = format!(
                "run {} has `{}`, to find other failures",
                self.label(number),
                words.join(" ")
            );
            terminal::announce(self.args.output.quiet, "Steering", &text);
        }
        SeriesRun { number, faults: detour.faults, settings }
    }

    /// Notes the failures of a judged run, and shows the run.
    fn add(&mut self, run: SeriesRun, document: &VerdictDocument, plan: &Plan, folder: &RunFolder) {
        let found = &document.failures;
        self.steering.add(folder, found);
        self.journal.add(run.number, self.seed(run.number), run.faults.clone(), document);
        self.show_line(&run, document, folder);
        // A warning may limit a pass. Beside a failure, it mostly tells of a consequence.
        self.screen.release_warnings(found.is_empty());
        let steering = run.faults.into_iter().chain(run.settings).collect();
        self.trials.add(plan, steering, folder, document);
        if !found.is_empty() && Terminal::is_verbose() && !self.args.output.json {
            let proof = summary::first_failure(document, &context(plan, folder), &Style::stdout());
            terminal::print(&proof, Exit::Invalid);
        }
    }

    fn show_line(&self, run: &SeriesRun, document: &VerdictDocument, folder: &RunFolder) {
        exact::show_comparison(folder, self.args.output.quiet);
        let line = if self.args.output.json {
            serde_json::to_string(&JsonLine { document, series: self.journal.counts() })
                .map(|text| text + "\n")
                .map_err(|error| Failure::environment(format!("cannot write the verdict: {error}")))
        } else {
            let mut label = self.label(run.number);
            if run.faults.is_some() || !run.settings.is_empty() {
                label += " · adjusted";
            }
            // The warnings about a lowered rate and slower timers are not shown beside a failure.
            if let Ok(played) = judging::read_plan(folder) {
                if played.rate_per_second < self.first.rate_per_second {
                    label += &format!(" · rate lowered to {}", played.rate_per_second);
                }
                if played.pacing.has_slower_timers {
                    label += " · slower timers";
                }
            }

            let seed = self.seed(run.number).to_string();
            let place = folder.root().to_string_lossy();
            Ok(summary::one_line(document, &label, &seed, &place, &Style::stdout()))
        };

        // A violation counts even if its line cannot be printed.
        if let Err(failure) = line.and_then(|line| terminal::to_stdout(&line)) {
            terminal::failure(&failure);
        }
    }

    fn run_in_turn(&mut self) -> Result<(), Failure> {
        for number in 0..self.args.count.unwrap_or(u64::MAX) {
            let is_last = match self.run_here(number) {
                Ok(RunResult { exit, .. }) => self.count(exit),
                // The first run had invalid arguments, so every run would fail.
                Err(failure) if number == 0 && failure.exit == Exit::Usage => return Err(failure),
                Err(failure) => {
                    self.screen.release_warnings(true);
                    terminal::failure(&failure);
                    let document = judging::error_document("", &failure);
                    self.journal.add(number, self.seed(number), None, &document);
                    self.count(failure.exit)
                }
            };
            if is_last || self.signals.any() {
                break;
            }
        }
        Ok(())
    }

    /// Executes and shows one run of the series in this process.
    fn run_here(&mut self, number: u64) -> Result<RunResult, Failure> {
        let args = self.args;
        let first = self.first;
        let seed = self.seed(number);
        let run = self.steer(number);
        let mut request = args.request.clone();

        // A later run gets a new seed. Unless its schedule is written, its plan is resolved again for the steering.
        let plan = if number == 0 || args.replay.is_some() {
            first.clone()
        } else if args.request.schedule.is_some() {
            first.with_seed(seed)
        } else {
            request.faults = run.faults.clone().or(request.faults);
            request.arguments.splice(..0, run.settings.clone());
            Plan::resolve_for(&request, seed, first.subject.clone())?
        };

        if Terminal::is_verbose() {
            if number > 0 {
                announce(&plan, &self.screen);
            }
            announce_settings(&plan, &args.request, args.output.quiet);
        }

        let original = self.original.as_ref();
        let started = SystemTime::now();
        let FinishedRun { result, folder, plan } =
            execute_adapting(args, &request, &plan, original, &self.screen, self.signals)?;
        self.add(run, &result.verdict, &plan, &folder);
        failed_code::keep(&plan, &folder, &result.verdict, started);
        Ok(result)
    }

    /// Executes the series in child processes, as many at a time as the throttle allows.
    fn run_in_parallel(&mut self) -> Result<(), Failure> {
        let args = self.args;
        let quiet = self.args.output.quiet;
        let command = child_command(self.args)?;
        let mut pool = RunPool::new(&args.results, self.signals)?;
        let mut jobs = Jobs::at_most(args.jobs.into());

        // The numbers of the runs that have not started yet.
        let mut waiting = 0..args.count.unwrap_or(u64::MAX);
        // The name of the run that has ended the series.
        let mut decisive = None::<String>;
        let mut is_stopping = false;

        loop {
            if !is_stopping && (decisive.is_some() || self.signals.any()) {
                is_stopping = true;
                waiting = 0..0;
                pool.stop();
                if pool.running() > 0 {
                    let runs = status::count(pool.running() as u64, "run");
                    terminal::announce(quiet, "Stopping", &runs);
                }
            }

            while pool.running() < jobs.limit()
                && let Some(number) = waiting.next()
            {
                self.start_child(&mut pool, number, command.clone());
            }
            if pool.running() == 0 {
                break;
            }

            if !waiting.is_empty() {
                jobs.adjust(pool.running(), quiet);
            }

            let Some((run, end)) = pool.wait_for(SIGNAL_DELAY) else { continue };
            // A run that another run has cut short counts only if it found a violation.
            if decisive.is_some() && end.exit == Exit::Interrupted {
                continue;
            }
            let ends_series = self.add_child(run, &end);
            if ends_series {
                decisive.get_or_insert(end.document.run);
            }
        }

        // As without `--jobs`, the run that ended the series is the latest.
        if let Some(name) = decisive.filter(|name| !name.is_empty())
            && let Err(error) = point_latest(&args.results, &name)
        {
            terminal::failure(&Failure::environment(error.to_string()));
        }
        Ok(())
    }

    /// Starts run `number`. A replay takes its seed from the original run.
    fn start_child(&mut self, pool: &mut RunPool<SeriesRun>, number: u64, mut command: RunCommand) {
        let seed = self.seed(number);
        let text = format!("run {} with seed {seed}", self.label(number));
        terminal::announce(self.args.output.quiet || !Terminal::is_verbose(), "Starting", &text);
        if self.args.replay.is_none() {
            command = command.with("seed", seed);
        }
        let run = self.steer(number);
        if let Some(faults) = &run.faults {
            command = command.with("faults", faults);
        }
        command.arguments.splice(..0, run.settings.clone());
        pool.add(run, command, self.first.time);
    }

    /// Prints and counts the run of a child process. Returns whether it ends the series.
    fn add_child(&mut self, run: SeriesRun, end: &RunEnd) -> bool {
        let RunEnd { document, exit, errors } = end;
        if *exit == Exit::Interrupted && document.run.is_empty() {
            self.worst = self.worst.worse(*exit);
            return false;
        }
        self.add(run, document, self.first, &RunFolder::at(&self.args.results.join(&document.run)));
        if matches!(exit, Exit::Usage | Exit::Error) {
            terminal::to_stderr(errors);
        }
        self.count(*exit)
    }
}

/// Returns the command of each child process, apart from its seed.
fn child_command(args: &RunArgs) -> Result<RunCommand, Failure> {
    let mut command = RunCommand::of_series(std::env::args_os())?;
    if let Some(path) = args.moments_file() {
        command = command.with("moments", path.display());
    }
    command = command.with_switch("exact", args.exact.is_on);
    command = command.with_switch("new-timing", args.exact.new_timing);
    // The first child would change where the link `latest` leads.
    if let Some(path) = &args.replay {
        command = command.with("replay", RunFolder::open(path)?.root().display());
    }
    Ok(command)
}

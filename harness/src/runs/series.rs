//! Executes a series of runs. With `--jobs`, the runs of a series are child processes.
//!
//! Each run has its own folder and the next seed. The worst exit code wins, so a violation is never hidden by a later
//! run. An interruption ends the series, even if it arrives between two runs. With `--until-failure`, the first run
//! that is invalid or could not be judged ends the series too.

use super::planning::moments_file;
use super::single::{announce, context, execute_one};
use crate::args::RunArgs;
use crate::batch::{FailureRate, RunCommand, RunEnd, RunPool, Throttle, failure_of};
use crate::engine::{RunResult, Signals};
use crate::exact;
use reader::output::terminal::style::Style;
use reader::output::terminal::{self, Terminal, status, summary};
use reader::verdicts::judging;
use reader::verdicts::{Verdict, VerdictDocument};
use records::values::exit::{Exit, Failure};
use records::values::seed::Seed;
use records::{RunFolder, point_latest};
use runner::plans::Plan;
use runner::recording::stall::{Stalls, WaitMeter};
use std::time::{Duration, Instant};

/// How soon a series passes a signal on to its child processes.
const SIGNAL_DELAY: Duration = Duration::from_millis(200);

/// Runs until `--count` is reached or, with `--until-failure`, until a run fails.
pub(crate) fn run_series(args: &RunArgs, first: &Plan, signals: &Signals) -> Result<Exit, Failure> {
    // Open the replayed run now, because its path may be the link `latest`, which the first run changes.
    let original = args.replay.as_deref().map(RunFolder::open).transpose()?;
    let mut series = Series {
        args,
        first,
        signals,
        worst: Exit::Valid,
        verdicts: Vec::new(),
        failed: Vec::new(),
        conclusion: None,
    };
    if args.jobs > 1 {
        series.run_in_parallel()?
    } else {
        series.run_in_turn()?
    }
    let Series { worst, verdicts, failed, conclusion, .. } = series;
    record_rate(original.as_ref(), failed, verdicts.len());
    let worst = if signals.any() { worst.worse(Exit::Interrupted) } else { worst };
    if args.output.json {
        return Ok(worst);
    }
    let mut text = summary::series_totals(&verdicts, args.count, &Style::stdout());
    if args.replay.is_some() {
        text.push_str(&summary::recurrence(&verdicts, &Style::stdout()));
    }
    text.extend(conclusion);
    Ok(terminal::print(&text, worst))
}

/// Records for `retest` how many runs failed like the `original`, or else like the first one that `failed`.
fn record_rate(original: Option<&RunFolder>, mut failed: Vec<RunFolder>, runs: usize) {
    let Some(wanted) = original.or(failed.first()).and_then(failure_of) else { return };
    failed.retain(|folder| failure_of(folder).is_some_and(|seen| seen.is_same(&wanted)));
    let rate = FailureRate { failures: failed.len(), runs };
    failed.iter().chain(original).for_each(|folder| rate.record(folder));
}

/// A series in progress. Its runs are numbered from 0.
struct Series<'a> {
    args: &'a RunArgs,
    first: &'a Plan,
    signals: &'a Signals,
    worst: Exit,
    verdicts: Vec<Verdict>,
    failed: Vec<RunFolder>,
    /// What is printed at the end about the first invalid run.
    conclusion: Option<String>,
}

impl Series<'_> {
    fn seed(&self, number: u64) -> Seed {
        self.first.seed.nth(if self.args.replay.is_some() { 0 } else { number })
    }

    fn label(&self, number: u64) -> String {
        let shown = number + 1;
        self.args.count.map_or(format!("{shown}"), |count| format!("{shown}/{count}"))
    }

    /// Counts a run, and returns whether it ends the series.
    fn count(&mut self, verdict: Verdict, exit: Exit) -> bool {
        self.worst = self.worst.worse(exit);
        self.verdicts.push(verdict);
        exit == Exit::Usage
            || self.args.until_failure && matches!(exit, Exit::Invalid | Exit::Error)
    }

    /// Prints the line of a judged run, and the first violation of the series.
    fn show(&mut self, number: u64, document: &VerdictDocument, plan: &Plan, folder: &RunFolder) {
        let style = Style::stdout();
        let is_json = self.args.output.json;
        let seed = self.seed(number).to_string();
        let place = folder.root().display().to_string();
        exact::show_comparison(folder, self.args.output.quiet);
        let line = match is_json {
            true => summary::json_line(document),
            false => Ok(summary::one_line(document, &self.label(number), &seed, &place, &style)),
        };
        // A violation counts even if its line cannot be printed.
        if let Err(failure) = line.and_then(|line| terminal::to_stdout(&line)) {
            terminal::failure(&failure);
        }
        if document.verdict == Verdict::Invalid {
            self.failed.push(folder.clone());
        }
        if document.verdict == Verdict::Invalid && self.conclusion.is_none() && !is_json {
            let context = summary::Context { seed: Some(seed), ..context(plan, folder) };
            terminal::print(&summary::first_failure(document, &context, &style), Exit::Invalid);
            self.conclusion = Some(summary::series_conclusion(document, &context, &style));
        }
    }

    fn run_in_turn(&mut self) -> Result<(), Failure> {
        for number in 0..self.args.count.unwrap_or(u64::MAX) {
            let is_last = match self.run_here(number) {
                Ok(RunResult { verdict, exit }) => self.count(verdict.verdict, exit),
                // The first run had invalid arguments, so every run would fail.
                Err(failure) if number == 0 && failure.exit == Exit::Usage => return Err(failure),
                Err(failure) => {
                    terminal::failure(&failure);
                    self.count(Verdict::Error, failure.exit)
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
        let plan = if number == 0 || args.replay.is_some() {
            first.clone()
        } else if args.request.schedule.is_some() {
            first.with_seed(seed)
        } else {
            Plan::resolve_for(&args.request, seed, first.subject.clone())?
        };
        let (finished, folder) = execute_one(args, &plan, self.signals)?;
        self.show(number, &finished.verdict, &plan, &folder);
        Ok(finished)
    }

    /// Executes the series in child processes, as many at a time as the throttle allows.
    fn run_in_parallel(&mut self) -> Result<(), Failure> {
        let args = self.args;
        let quiet = self.args.output.quiet;
        let command = child_command(self.args)?;
        announce(self.first, &Terminal::new(quiet));
        let mut pool = RunPool::new(&args.results, args.jobs, self.signals)?;
        let mut throttle = Throttle::new(args.jobs.into(), judging::threads());
        let mut meter = WaitMeter::start();
        let mut last_sample = Instant::now();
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
            while pool.running() < throttle.limit()
                && let Some(number) = waiting.next()
            {
                self.start_child(&mut pool, number, command.clone());
            }
            if pool.running() == 0 {
                break;
            }
            let since_sample = last_sample.elapsed();
            if since_sample >= Throttle::INTERVAL && !waiting.is_empty() {
                last_sample = Instant::now();
                let lost_by_waiting = meter.sample(&[], &Stalls::default()).lost;
                let has_limit_fallen =
                    throttle.measure(lost_by_waiting, since_sample, pool.running());
                if has_limit_fallen {
                    announce_slowing(throttle.limit(), quiet);
                }
            }
            let Some((number, end)) = pool.wait_for(SIGNAL_DELAY) else { continue };
            // A run that another run has cut short counts only if it found a violation.
            if decisive.is_some() && end.exit == Exit::Interrupted {
                continue;
            }
            let ends_series = self.add_child(number, &end);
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

    /// Announces and starts run `number`. A replay takes its seed from the original run.
    fn start_child(&self, pool: &mut RunPool<u64>, number: u64, mut command: RunCommand) {
        let seed = self.seed(number);
        let text = format!("run {} with seed {seed}", self.label(number));
        terminal::announce(self.args.output.quiet, "Starting", &text);
        if self.args.replay.is_none() {
            command = command.with("seed", seed);
        }
        pool.add(number, command, self.first.time);
    }

    /// Prints and counts the run of a child process. Returns whether it ends the series.
    fn add_child(&mut self, number: u64, end: &RunEnd) -> bool {
        let RunEnd { document, exit, errors } = end;
        if *exit == Exit::Interrupted && document.run.is_empty() {
            self.worst = self.worst.worse(*exit);
            return false;
        }
        self.show(
            number,
            document,
            self.first,
            &RunFolder::at(&self.args.results.join(&document.run)),
        );
        if matches!(exit, Exit::Usage | Exit::Error) {
            terminal::to_stderr(errors);
        }
        self.count(document.verdict, *exit)
    }
}

fn announce_slowing(limit: usize, quiet: bool) {
    let runs = status::count(limit as u64, "run");
    let text = format!("to {runs} at a time, because nodes wait for the machine");
    terminal::announce(quiet, "Slowing", &text);
}

/// Returns the command of each child process, apart from its seed.
fn child_command(args: &RunArgs) -> Result<RunCommand, Failure> {
    let mut command = RunCommand::of_series(std::env::args_os())?;
    if let Some(path) = moments_file(args) {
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

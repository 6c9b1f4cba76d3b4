//! `harness run`: executes one run, or a series. With `--jobs`, the runs of a series are child processes.
//!
//! Each run has its own folder and the next seed. The worst exit code wins, so a violation is never hidden by a later
//! run. An interruption ends the series, even if it arrives between two runs. With `--until-failure`, the first run
//! that is invalid or could not be judged ends the series too.

use crate::commands::batch::{FailureRate, RunCommand, RunEnd, RunPool, Throttle};
use crate::commands::cli::RunArgs;
use crate::commands::{exact, retest};
use crate::engine::{self, RunResult, Signals};
use reader::output::terminal::progress::{Progress, busy};
use reader::output::terminal::style::Style;
use reader::output::terminal::{self, Terminal, status, summary};
use reader::verdicts::judging::{self, read_plan};
use reader::verdicts::{Verdict, VerdictDocument};
use records::deployment::DeploymentRecord;
use records::event::{Event, Sink};
use records::record::read_json;
use records::values::exit::{Exit, Failure};
use records::values::secrets::masked;
use records::values::seed::Seed;
use records::{RunFolder, moments, point_latest};
use runner::plans::{Plan, Subject};
use runner::recording::stall::{Stalls, WaitMeter};
use runner::systems::compose::starts_containers;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How soon a series passes a signal on to its child processes.
const SIGNAL_DELAY: Duration = Duration::from_millis(200);

/// Executes the runs that `args` describes and prints their results.
///
/// # Errors
/// When the arguments do not resolve to a valid plan, or when the only run could not be judged.
pub(crate) fn execute(args: &RunArgs) -> Result<Exit, Failure> {
    args.check_count()?;
    let args = &exact::complete(args)?;
    exact::check_tools(&args.exact)?;
    if args.jobs > 1 && !is_series(args) {
        return Err(Failure::usage("`--jobs` needs a series of runs")
            .hint("add `--count N` or `--until-failure`"));
    }
    let first = first_plan(args)?;
    if let Some(path) = moments_file(args).filter(|path| path.exists()) {
        let hint = "remove the file, or name another with `--moments`";
        moments::read_shared(&path, "")
            .map_err(|error| Failure::usage(error.to_string()).hint(hint))?;
    }
    if args.capture {
        check_capture(&first)?;
    }
    first
        .host_notes()
        .iter()
        .for_each(|note| terminal::announce(args.output.quiet, "Connected", note));
    let signals = Signals::listen()?;
    if is_series(args) { several(args, &first, &signals) } else { single(args, &first, &signals) }
}

/// Refuses `--capture` for a run without a packet network.
fn check_capture(plan: &Plan) -> Result<(), Failure> {
    let refuse =
        |why: &str| Failure::usage(format!("`--capture` needs the packet network, but {why}"));
    if let Some(why) = &plan.shared_network {
        let hint = "`harness help rights` says what the packet network needs";
        return Err(refuse(&format!("the nodes share this machine's network: {why}")).hint(hint));
    }
    if plan.system().profile().nodes.addressing == runner::systems::Addressing::Pairs {
        let why = format!(
            "the nodes of `{}` talk through proxies, which carry no single packets",
            plan.system
        );
        return Err(refuse(&why).hint("leave it out: the report of a failure shows their messages"));
    }
    Ok(())
}

fn is_series(args: &RunArgs) -> bool {
    args.count.is_some() || args.until_failure
}

/// Returns the file that carries moments from run to run. By default, only a series with drawn faults has one.
fn moments_file(args: &RunArgs) -> Option<std::path::PathBuf> {
    // Nothing may enter an emulated machine while it runs.
    if args.exact.is_on {
        return None;
    }
    if let Some(file) = &args.moments {
        return Some(file.clone());
    }
    let learns = is_series(args) && args.replay.is_none() && args.request.schedule.is_none();
    learns.then(|| moments::usual_shared_file(&args.results))
}

fn first_plan(args: &RunArgs) -> Result<Plan, Failure> {
    if let Some(path) = &args.replay {
        return replay_plan(args, path, false);
    }
    if starts_containers(&args.request.system) {
        terminal::announce(args.output.quiet, "Reading", &args.request.system);
    }
    let seed = match args.request.seed {
        Some(seed) => seed,
        None => {
            Seed::draw().map_err(|e| Failure::environment(format!("cannot draw a seed: {e}")))?
        }
    };
    let _connecting = args.request.hosts.as_ref().map(|hosts| connecting(args, hosts));
    let subject = Subject { is_emulated: args.exact.is_on, ..Subject::default() };
    Plan::resolve_for(&args.request, seed, subject)
}

/// Reads the plan of the run at `path`, and says which files it runs. If the current checkout has none of them, they
/// are those of the original run, unless the caller `needs_checkout`.
pub(super) fn replay_plan(
    args: &RunArgs,
    path: &Path,
    needs_checkout: bool,
) -> Result<Plan, Failure> {
    let folder = RunFolder::open(path).map_err(|e| {
        Failure::usage(e.to_string()).hint("`harness list runs` lists the existing runs")
    })?;
    tracing::debug!("reading the plan of {}", folder.root().display());
    let mut plan = Plan::from(read_plan(&folder)?);
    plan.subject.is_emulated = args.exact.is_on;
    if args.exact.is_on {
        exact::check_system(&plan.system, !plan.hosts.is_empty())?;
    }
    if plan.pacing.strikes_moments && !args.exact.is_repetition() {
        let log = moments::read(&folder)?.unwrap_or_default();
        plan.strikes = log.strikes;
        plan.strike_sources = log.sources;
    }
    let time = plan.time;
    plan.strikes
        .iter_mut()
        .flat_map(|round| &mut round.entries)
        .for_each(|entry| entry.limit_wait(time));
    let deployment = read_json::<DeploymentRecord>(&folder.deployment_json(), "deployment", 1);
    if let Some(original) = deployment.present().and_then(|record| record.directory) {
        let here = std::env::current_dir().unwrap_or_default();
        match plan.in_checkout(&original, &here) {
            // Other paths would change an exact run.
            Some(moved) if !args.exact.is_repetition() => plan = moved,
            None if needs_checkout => {
                let text = format!("{} lacks the files of `{}`", here.display(), plan.system);
                let hint = format!("change to your checkout of {}", original.display());
                return Err(Failure::usage(text).hint(hint));
            }
            _ => plan.base_directory = judging::original_directory(&folder),
        }
    }
    args.request.hosts.iter().try_for_each(|hosts| plan.move_to(hosts))?;
    if plan.containers.is_some() {
        terminal::announce(args.output.quiet, "Reading", &plan.system);
    }
    let progress = (!plan.hosts.is_empty()).then(|| connecting(args, &plan.hosts.join(",")));
    plan.check()
        .map_err(|failure| failure.within(&format!("cannot play {} again", path.display())))?;
    drop(progress);
    terminal::announce(args.output.quiet, "Testing", &masked(&tested_files(&plan)));
    Ok(plan)
}

fn tested_files(plan: &Plan) -> String {
    let files = Vec::from_iter(plan.tested_files().iter().map(|file| file.display().to_string()));
    if files.is_empty() {
        let harness = std::env::current_exe().unwrap_or_default();
        return format!("the system `{}` of {}", plan.system, harness.display());
    }
    format!("in {}: {}", plan.directory().unwrap_or_default().display(), files.join(", "))
}

fn connecting(args: &RunArgs, hosts: &str) -> Progress {
    Progress::start(args.output.quiet, busy("Connecting", format!("to {hosts}")))
}

fn single(args: &RunArgs, plan: &Plan, signals: &Signals) -> Result<Exit, Failure> {
    let (finished, folder) = execute_one(args, plan, signals)?;
    exact::show_comparison(&folder, args.output.quiet);
    let style = Style::stdout();
    let text = if args.output.json {
        summary::json(&finished.verdict)?
    } else if let Some(text) = exact::stop_summary(&folder, &style) {
        text
    } else {
        summary::render(&finished.verdict, &context(plan, &folder), &style)
    };
    Ok(terminal::print(&text, finished.exit))
}

fn context(plan: &Plan, folder: &RunFolder) -> summary::Context {
    let if_written = |path: &Path| path.is_file().then(|| path.display().to_string());
    summary::Context {
        workload: summary::subject(&plan.workload, plan.bug.as_deref()),
        counterexample: if_written(&folder.counterexample()),
        report: if_written(&folder.report()),
        replay: Some(folder.root().display().to_string()),
        // The summary says that a seed does not fix the timing.
        seed: (!plan.subject.is_emulated).then(|| plan.seed.to_string()),
        report_arguments: None,
    }
}

/// Runs until `--count` is reached or, with `--until-failure`, until a run fails.
fn several(args: &RunArgs, first: &Plan, signals: &Signals) -> Result<Exit, Failure> {
    // The first run changes where the link `latest` leads.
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
    let Some(wanted) = original.or(failed.first()).and_then(retest::failure_of) else { return };
    failed.retain(|folder| retest::failure_of(folder).is_some_and(|seen| seen.is_same(&wanted)));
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
        let mut measured = Instant::now();
        let mut waiting = 0..args.count.unwrap_or(u64::MAX);
        // The name of the run that has ended the series.
        let mut decisive = None::<String>;
        let mut is_stopping = false;
        loop {
            if !is_stopping && (decisive.is_some() || self.signals.any()) {
                is_stopping = true;
                waiting.end = 0;
                pool.stop();
                if pool.running() > 0 {
                    terminal::announce(
                        quiet,
                        "Stopping",
                        &status::count(pool.running() as u64, "run"),
                    );
                }
            }
            while pool.running() < throttle.limit()
                && let Some(number) = waiting.next()
            {
                let seed = self.seed(number);
                terminal::announce(
                    quiet,
                    "Starting",
                    &format!("run {} with seed {seed}", self.label(number)),
                );
                let own = if args.replay.is_some() {
                    command.clone()
                } else {
                    command.clone().with("seed", seed)
                };
                pool.add(number, own, self.first.time);
            }
            if pool.running() == 0 {
                break;
            }
            let time = measured.elapsed();
            if time >= Throttle::INTERVAL && !waiting.is_empty() {
                measured = Instant::now();
                let lost = meter.sample(&[], &Stalls::default()).lost;
                let has_limit_fallen = throttle.measure(lost, time, pool.running());
                if has_limit_fallen {
                    let runs = status::count(throttle.limit() as u64, "run");
                    terminal::announce(
                        quiet,
                        "Slowing",
                        &format!("to {runs} at a time, because nodes wait for the machine"),
                    );
                }
            }
            if let Some((number, end)) = pool.wait_for(SIGNAL_DELAY)
                // A run that another run has cut short counts only if it found a violation.
                && (decisive.is_none() || end.exit != Exit::Interrupted)
                && self.add_child(number, &end)
            {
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

/// Executes one run in its own folder. With `--json`, a failed run prints a document too.
fn execute_one(
    args: &RunArgs,
    plan: &Plan,
    signals: &Signals,
) -> Result<(RunResult, RunFolder), Failure> {
    let screen = Arc::new(Terminal::new(args.output.quiet));
    announce(plan, screen.as_ref());
    if !plan.drawn_arguments.is_empty() {
        terminal::announce(args.output.quiet, "Choosing", &plan.drawn_arguments.join(" "));
    }
    let folder = create_folder(args, plan).inspect_err(|failure| {
        show_failed(args, &judging::error_document("", failure));
    })?;
    tracing::debug!(
        system = plan.system,
        workload = plan.workload,
        faults = ?plan.faults,
        time = ?plan.time,
        seed = %plan.seed,
        "executing a plan in {}",
        folder.root().display()
    );
    let options = engine::Options {
        fail_fast: args.fail_fast,
        prove: args.prove,
        capture: args.capture,
        moments: moments_file(args),
        ..engine::Options::default()
    };
    let sink: Arc<dyn Sink> = Arc::clone(&screen) as Arc<dyn Sink>;
    let ended = if args.exact.is_on {
        let screen = exact::Screen::new(&screen, args.output.quiet);
        exact::execute(&args.exact, plan, &folder, &screen, signals)
    } else {
        engine::execute_plan(plan, &folder, &options, sink, signals)
    };
    screen.finish();
    match ended {
        Ok(finished) => Ok((finished, folder)),
        Err(failure) => {
            exact::show_comparison(&folder, args.output.quiet);
            let judged = judging::read_verdict(&folder).filter(|document| !document.provisional);
            let document =
                judged.unwrap_or_else(|| judging::error_document(&folder.name(), &failure));
            show_failed(args, &document);
            Err(failure)
        }
    }
}

fn create_folder(args: &RunArgs, plan: &Plan) -> Result<RunFolder, Failure> {
    let stamp = jiff::Timestamp::now().strftime("%Y%m%d-%H%M%S").to_string();
    RunFolder::create(&args.results, &stamp, &plan.workload, plan.seed).map_err(|e| {
        Failure::environment(e.to_string()).hint("`--results DIR` puts run folders elsewhere")
    })
}

/// With `--json`, prints the document of a failed run in the same format as for other runs. The
/// failure itself is printed elsewhere.
fn show_failed(args: &RunArgs, document: &VerdictDocument) {
    if args.output.json {
        let text =
            if is_series(args) { summary::json_line(document) } else { summary::json(document) };
        terminal::print(&text.unwrap_or_default(), Exit::Error);
    }
}

/// Shows what a plan tests, its warnings, and what it leaves out.
fn announce(plan: &Plan, screen: &dyn Sink) {
    let layers = [(plan.shards, "shard"), (plan.relays, "relay")].into_iter();
    let layers = layers
        .filter_map(|(number, noun)| Some(format!(" · {}", status::count(number?.into(), noun))));
    let planned = Event::Planned {
        workload: plan.workload.clone(),
        system: plan.system().name().to_owned() + &layers.collect::<String>(),
        nodes: plan.nodes,
        clients: plan.clients.total(),
        seed: plan.seed.to_string(),
    };
    screen.emit(Duration::ZERO, planned);
    if let Some(bug) = &plan.bug {
        screen.emit(Duration::ZERO, Event::SeededBug(bug.clone()));
    }
    if let Some(why) = &plan.shared_network {
        screen.emit(Duration::ZERO, Event::SharedNetwork(why.clone()));
    }
    if let Some(how) = plan.names_note() {
        screen.emit(Duration::ZERO, Event::NodeNames(how));
    }
    if let Some(warning) = &plan.warning {
        screen.emit(Duration::ZERO, Event::Warning(warning.clone()));
    }
    if let Some(workload) = plan.workload() {
        let asked = plan.functions(workload);
        for f in workload.functions().iter().filter(|f| !asked.contains(f)) {
            let reason = format!("system `{}` has no such operation", plan.system().name());
            screen.emit(Duration::ZERO, Event::Omitted { fault: (*f).to_owned(), reason });
        }
    }
    let mut omitted: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for omission in &plan.omitted {
        omitted.entry(&omission.reason).or_default().push(&omission.fault);
    }
    for (reason, faults) in omitted {
        let omitted = Event::Omitted { fault: faults.join(", "), reason: reason.to_owned() };
        screen.emit(Duration::ZERO, omitted);
    }
}

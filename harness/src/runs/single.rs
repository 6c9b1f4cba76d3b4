//! Executes one run in this process or in an emulated machine, and shows its plan and its result.

use crate::args::RunArgs;
use crate::batch::{RunCommand, Steering, failed_code};
use crate::engine::{self, RunResult, Signals};
use crate::exact;
use reader::output::terminal::style::Style;
use reader::output::terminal::{self, Terminal, status, summary};
use reader::verdicts::VerdictDocument;
use reader::verdicts::judging;
use records::RunFolder;
use records::event::{Event, Sink};
use records::values::exit::{Exit, Failure};
use runner::plans::{Plan, Request};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

/// The `--count` of the command that looks further. A series mends a wrong guess of the classes to leave out.
const FURTHER_RUNS: u32 = 8;

/// Executes the only run of a command, and prints its summary.
pub(crate) fn run_single(args: &RunArgs, plan: &Plan, signals: &Signals) -> Result<Exit, Failure> {
    let screen = Arc::new(Terminal::new(args.output.quiet));
    announce(plan, &screen);
    announce_settings(plan, &args.request, args.output.quiet);
    let original = args.replay.as_deref().map(RunFolder::open).transpose()?;
    let started = SystemTime::now();
    let FinishedRun { result: finished, folder, plan } =
        execute_adapting(args, &args.request, plan, original.as_ref(), &screen, signals)?;
    let plan = &plan;
    exact::show_comparison(&folder, args.output.quiet);
    let style = Style::stdout();
    let text = if args.output.json {
        summary::json(&finished.verdict)?
    } else if let Some(text) = exact::stop_summary(&folder, &style) {
        text
    } else {
        let mut text = screen.summary(&finished.verdict, &context(plan, &folder), &style);
        let further = further_command(args, plan, &folder, &finished.verdict);
        text.extend(further.map(|command| style.command("Find more", &command.to_string()) + "\n"));
        text
    };
    let exit = terminal::print(&text, finished.exit);
    failed_code::keep(plan, &folder, &finished.verdict, started);
    Ok(exit)
}

/// Returns the command that looks for other failures, if a crash or a stall came after a fault.
fn further_command(
    args: &RunArgs,
    plan: &Plan,
    folder: &RunFolder,
    document: &VerdictDocument,
) -> Option<RunCommand> {
    let mut halts = document.failures.clone();
    halts.retain(|failure| failure.halts_faults() && !failure.faults_before.is_empty());
    if halts.is_empty() || args.replay.is_some() || plan.bug.is_some() {
        return None;
    }
    let mut steering = Steering::new(&args.request, plan);
    steering.add(folder, &halts);
    let faults = match steering.faults() {
        Some(faults) => faults,
        None if args.request.drawn_faults().is_some() => return None,
        // A written schedule or a single class leaves nothing to choose from.
        None => format!("all,-{}", plan.faults.join(",-")),
    };
    let mut command = RunCommand::of_series(std::env::args_os()).ok()?;
    command.flags.remove("schedule");
    Some(command.with("faults", faults).with("count", FURTHER_RUNS))
}

/// Returns what the summary of a run shows beside the verdict: its subject, its files and its seed.
pub(super) fn context(plan: &Plan, folder: &RunFolder) -> summary::Context {
    let if_written = |path: &Path| path.is_file().then(|| path.display().to_string());
    summary::Context {
        workload: summary::subject(&plan.workload, plan.bug.as_deref()),
        counterexample: if_written(&folder.counterexample()),
        report: if_written(&folder.report()),
        replay: Some(folder.root().display().to_string()),
        // An exact run shows no seed, because the summary would add that a seed does not fix the timing.
        seed: (!plan.subject.is_emulated).then(|| plan.seed.to_string()),
        report_arguments: None,
    }
}

/// A run that has been judged.
pub(super) struct FinishedRun {
    pub(super) result: RunResult,
    pub(super) folder: RunFolder,
    /// The plan that was played.
    pub(super) plan: Plan,
}

/// Executes the `plan` that was resolved from `request`. If the machine is too busy for the timers that the harness has
/// chosen, a run with slower timers takes its place. `original` is the run that it replays.
pub(super) fn execute_adapting(
    args: &RunArgs,
    request: &Request,
    plan: &Plan,
    original: Option<&RunFolder>,
    screen: &Arc<Terminal>,
    signals: &Signals,
) -> Result<FinishedRun, Failure> {
    let mut first = plan.clone();
    if original.is_none() && !args.exact.is_on && plan.has_shortened_timers(request) {
        first.subject.needs_slower_timers = Some(Arc::default());
    }
    let (result, folder) = execute_one(args, &first, original, screen, signals)?;
    if given_up_after(&first).is_none() || !is_replaceable(&result) {
        return Ok(FinishedRun { result, folder, plan: plan.clone() });
    }

    let plan = plan.with_slower_timers(request)?;
    // A series holds warnings back until a run ends, and these belong to the run that is given up.
    screen.release_warnings(false);
    let text = format!("seed {} with slower timers, as the machine is busy", plan.seed);
    terminal::announce(args.output.quiet, "Restarting", &text);
    announce_settings(&plan, request, args.output.quiet);
    // One run leaves one folder. A folder that cannot be removed only takes space.
    let _ = faults::disk::Confined::entry(folder.root()).remove();
    let (result, folder) = execute_one(args, &plan, None, screen, signals)?;
    Ok(FinishedRun { result, folder, plan })
}

/// Returns how long the clients had worked, if the run of `plan` has ended because it could not keep a leader.
fn given_up_after(plan: &Plan) -> Option<Duration> {
    plan.subject.needs_slower_timers.as_ref()?.get().copied()
}

/// Returns whether a run that ended early may be forgotten: it has found nothing, and nobody has interrupted it.
fn is_replaceable(result: &RunResult) -> bool {
    // Slower timers explain why too little succeeded, but no other suspicion.
    let others = result.verdict.checks.iter().filter(|check| !check.judges_liveness());
    let is_unsuspicious =
        others.flat_map(|check| &check.doubts).all(|doubt| doubt.subject().is_some());
    result.exit == Exit::Unknown && result.verdict.failures.is_empty() && is_unsuspicious
}

/// Executes one run in its own folder. With `--json`, a failed run prints a document too.
fn execute_one(
    args: &RunArgs,
    plan: &Plan,
    original: Option<&RunFolder>,
    screen: &Arc<Terminal>,
    signals: &Signals,
) -> Result<(RunResult, RunFolder), Failure> {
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
        moments: args.moments_file(),
        work_limit: args.work_limit(),
        may_lower_rate: args.request.rate.is_none() && args.replay.is_none(),
        replayed_rates: original.map(engine::rates::read).unwrap_or_default(),
        ..engine::Options::default()
    };
    let sink: Arc<dyn Sink> = Arc::clone(screen) as Arc<dyn Sink>;
    let ended = if args.exact.is_on {
        if original.is_some_and(|run| !engine::rates::lowered(run).is_empty()) {
            let text = "the original began with higher rates, which the emulator does not play";
            terminal::announce(false, "Warning", text);
        }
        let screen = exact::Screen::new(screen, args.output.quiet);
        exact::execute(&args.exact, plan, &folder, &screen, signals)
    } else {
        engine::execute(plan, &folder, &options, sink, signals)
    };
    screen.finish();
    match ended {
        Ok(finished) => Ok((finished, folder)),
        // The first election did not end. A violation would not be an error, so nothing is lost.
        Err(_) if given_up_after(plan) == Some(Duration::ZERO) && !signals.any() => {
            let verdict = VerdictDocument::provisional(&folder.name());
            Ok((RunResult { exit: Exit::Unknown, verdict }, folder))
        }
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
            if args.is_series() { summary::json_line(document) } else { summary::json(document) };
        terminal::print(&text.unwrap_or_default(), Exit::Error);
    }
}

/// Shows what a plan tests, its warnings, and what it leaves out.
pub(super) fn announce(plan: &Plan, screen: &Terminal) {
    let mut system = plan.system().name().to_owned();
    for (number, noun) in [(plan.shards, "shard"), (plan.relays, "relay")] {
        if let Some(number) = number {
            system += &format!(" · {}", status::count(number.into(), noun));
        }
    }
    let planned = Event::Planned {
        workload: plan.workload.clone(),
        system,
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
    announce_omissions(plan, screen);
}

/// Shows the settings that the harness has chosen, where they differ from the defaults.
pub(super) fn announce_settings(plan: &Plan, request: &Request, is_quiet: bool) {
    if let Some(settings) = plan.chosen_settings(request) {
        terminal::announce(is_quiet, "Choosing", &settings);
    }
}

/// Shows the operations that the system lacks, and then the omitted faults.
fn announce_omissions(plan: &Plan, screen: &Terminal) {
    if let Some(workload) = plan.workload() {
        let supported = plan.functions(workload);
        for f in workload.functions().iter().filter(|f| !supported.contains(f)) {
            let reason = format!("system `{}` has no such operation", plan.system().name());
            screen.emit(Duration::ZERO, Event::Omitted { fault: (*f).to_owned(), reason });
        }
    }
    screen.show_omissions(plan);
}

#[cfg(test)]
mod tests {
    use super::*;
    use reader::verdicts::{Check, CheckName, Verdict};

    #[test]
    fn only_a_run_that_has_found_nothing_gives_way_to_slower_timers() {
        for (name, verdict, exit, expected, why) in [
            (CheckName::Coverage, Verdict::Unknown, Exit::Unknown, true, "it only ended early"),
            (CheckName::Crashes, Verdict::Invalid, Exit::Invalid, false, "it has found a bug"),
            (CheckName::Coverage, Verdict::Unknown, Exit::Interrupted, false, "the user left"),
        ] {
            let checks = vec![Check::of(name, verdict, String::new())];
            let result = RunResult { exit, verdict: VerdictDocument::of("run", checks) };
            assert_eq!(is_replaceable(&result), expected, "{why}");
        }
    }
}

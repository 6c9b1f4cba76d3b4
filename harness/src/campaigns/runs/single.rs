//! Executes one run in this process or in an emulated machine, and shows its plan and its result.

use crate::args::RunArgs;
use crate::campaigns::batch::failed_code;
use crate::exact;
use engine::attempts::{self, RunAttempt};
use engine::{RunResult, Signals};
use plans::{Plan, Request};
use records::RunFolder;
use records::event::{Event, Sink};
use records::plan::ClaimPlan;
use records::values::exit::{Exit, Failure};
use records::values::text::counted;
use report::terminal::style::Style;
use report::terminal::{self, Terminal, summary};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use verdict::{VerdictDocument, judging};

/// Executes the only run of a command, and prints its summary.
pub(crate) fn run_single(args: &RunArgs, plan: &Plan, signals: &Signals) -> Result<Exit, Failure> {
    let screen = Arc::new(Terminal::new(args.output.quiet));
    let is_series = false;
    announce(plan, &screen, is_series);
    announce_settings(plan, &args.request, args.output.quiet);

    let RunAttempt { plan, folder, ended } = execute_attempts(args, plan, &screen, signals)?;
    exact::show_comparison(&folder, args.output.quiet);
    let finished = ended.inspect_err(|failure| {
        let judged = judging::read_verdict(&folder).filter(|document| !document.provisional);
        let document = judged.unwrap_or_else(|| judging::error_document(&folder.name(), failure));
        show_failed(args, &document);
    })?;

    let style = Style::stdout();
    let text = if args.output.json {
        summary::json(&finished.verdict)?
    } else if let Some(text) = exact::stop_summary(&folder, &style) {
        text
    } else {
        screen.summary(&finished.verdict, &context(&plan, &folder), &style)
    };
    let exit = terminal::print(&text, finished.exit);
    failed_code::keep(&plan, &folder, &finished.verdict);
    Ok(exit)
}

/// Returns what the summary of a run shows beside the verdict: its subject, its files and its seed.
pub(super) fn context(plan: &Plan, folder: &RunFolder) -> summary::SummaryContext {
    let if_written = |path: &Path| path.is_file().then(|| path.display().to_string());
    summary::SummaryContext {
        workload: summary::subject(&plan.workload, plan.bug.as_deref()),
        counterexample: if_written(&folder.counterexample()),
        report: if_written(&folder.report()),
        replay: Some(folder.root().display().to_string()),
        // An exact run shows no seed, because the summary would add that a seed does not fix the timing.
        seed: (!plan.subject.is_emulated).then(|| plan.seed.to_string()),
        report_arguments: None,
    }
}

/// Executes the plan, and gentler ones if the system is too slow for what the harness has chosen.
fn execute_attempts(
    args: &RunArgs,
    plan: &Plan,
    screen: &Arc<Terminal>,
    signals: &Signals,
) -> Result<RunAttempt, Failure> {
    let mut first = plan.clone();
    let mut options = engine::RunOptions {
        fail_fast: args.fail_fast,
        prove: args.prove,
        capture: args.capture,
        moments: args.moments_file(),
        work_limit: args.work_limit(),
        ..engine::RunOptions::default()
    };
    match &args.replay {
        // The emulator plays only the plan as it stands.
        _ if args.exact.is_on => {}
        Some(original) => attempts::repeat(&RunFolder::open(original)?, &mut first, &mut options),
        None => {
            if args.request.rate.is_none() {
                attempts::allow_lower_rate(&mut first, &mut options);
            }
            if plan.has_shortened_timers(&args.request) {
                first.subject.needs_slower_timers = Some(Arc::default());
            }
        }
    }

    let mut is_restart = false;
    attempts::execute(first, &args.request, |plan| {
        if std::mem::replace(&mut is_restart, true) {
            announce_restart(&plan, args);
        }
        let folder = create_folder(args, &plan).inspect_err(|failure| {
            show_failed(args, &judging::error_document("", failure));
        })?;
        let ended = execute_one(args, &plan, &folder, &options, screen, signals);
        Ok(RunAttempt { plan, folder, ended })
    })
}

fn announce_restart(plan: &Plan, args: &RunArgs) {
    let change = match plan.load.has_lower_rate {
        true => format!("{} operations a second, as the system is slow", plan.rate_per_second),
        false => "slower timers, as the machine is busy".to_owned(),
    };
    let text = format!("seed {} with {change}", plan.seed);
    terminal::announce(args.output.quiet, "Restarting", &text);
    announce_settings(plan, &args.request, args.output.quiet);
}

/// Executes one attempt in its folder.
fn execute_one(
    args: &RunArgs,
    plan: &Plan,
    folder: &RunFolder,
    options: &engine::RunOptions,
    screen: &Arc<Terminal>,
    signals: &Signals,
) -> Result<RunResult, Failure> {
    tracing::debug!(
        system = plan.system,
        workload = plan.workload,
        faults = ?plan.faults,
        time = ?plan.time,
        seed = %plan.seed,
        "executing a plan in {}",
        folder.root().display()
    );

    let ended = if args.exact.is_on {
        let screen = exact::Screen::new(screen, args.output.quiet);
        exact::execute(&args.exact, plan, folder, &screen, signals)
    } else {
        engine::execute(plan, folder, options, Arc::clone(screen) as Arc<dyn Sink>, signals)
    };
    screen.finish();

    // The first election did not end. A violation would not be an error, so nothing is lost.
    let worked = plan.subject.needs_slower_timers.as_ref().and_then(|need| need.get());
    if ended.is_err() && worked == Some(&Duration::ZERO) && !signals.any() {
        let verdict = VerdictDocument::provisional(&folder.name());
        return Ok(RunResult { exit: Exit::Unknown, verdict });
    }
    ended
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
        terminal::print(&summary::json(document).unwrap_or_default(), Exit::Error);
    }
}

/// Shows what a plan tests, its warnings, and what it leaves out.
pub(super) fn announce(plan: &Plan, screen: &Terminal, is_series: bool) {
    let mut system = plan.system().name().to_owned();
    for (noun, count) in plan.layers().counts() {
        system += &format!(" · {}", counted(count.into(), noun));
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
    for why in plan.claims.iter().filter_map(ClaimPlan::why_untestable) {
        screen.emit(Duration::ZERO, Event::Warning(why));
    }
    announce_missing_operations(plan, screen);
    screen.show_omissions(plan, is_series);
}

/// Shows the settings that the harness has chosen, where they differ from the defaults.
fn announce_settings(plan: &Plan, request: &Request, is_quiet: bool) {
    if let Some(settings) = plan.chosen_settings(request) {
        terminal::announce(is_quiet, "Choosing", &settings);
    }
}

fn announce_missing_operations(plan: &Plan, screen: &Terminal) {
    for (f, reason) in plan.omitted_functions() {
        screen.emit(Duration::ZERO, Event::Omitted { fault: f.to_owned(), reason });
    }
}

//! Replays a failed run in the current checkout, until it can say whether one of its failures is fixed.
//!
//! `baseline` chooses what to replay, `replays` counts the runs of one baseline, `counts` decides, and `summary` answers
//! for every failure. The new runs go into the folder of the failed one, so `results/latest` stays put during a bisection.
//!
//! A run counts once, however often it repeats its faults. The repetitions share a cluster, its data and the load of
//! the machine, so they are not independent.

mod baseline;
mod counts;
mod replays;
mod summary;

use crate::args::RetestArgs;
use crate::batch::{FailureRate, Jobs, RunPool, Throttle, TrialLog};
use crate::engine::Signals;
use baseline::Evidence;
use reader::output::terminal::style::Style;
use reader::output::terminal::{self, announce};
use reader::verdicts::explanation;
use reader::verdicts::failures::{DistinctFailure, failures};
use reader::verdicts::trials::TrialOutcome;
use records::RunFolder;
use records::values::exit::{Exit, Failure};
use replays::Replays;
use std::path::Path;
use std::time::{Duration, Instant};
use summary::Answers;

/// How many decided runs the original plan gets beside the shrunk schedule. Shrinking may have slid to another bug with
/// the same signature.
const ORIGINAL_RUNS: usize = 2;

/// Replays the run in `folder` until the counts suffice for the `wanted` failure, and prints which of the run's failures
/// are fixed. `path` is the folder as it is shown.
pub(crate) fn retest(
    folder: &RunFolder,
    path: &Path,
    all: &[DistinctFailure],
    wanted: &DistinctFailure,
    args: &RetestArgs,
) -> Result<Exit, Failure> {
    let is_quiet = false;
    let signals = Signals::listen()?;
    let evidence = Evidence::read(folder, all, wanted);
    let count = args.count.map(|count| count as usize);
    let mut played = vec![Replays::new(folder, all, evidence.shortest(), count, is_quiet)?];
    if played[0].is_shrunk() {
        let original = evidence.up_to_failure();
        let has_named_files = true;
        played.push(Replays::new(folder, all, original, Some(ORIGINAL_RUNS), has_named_files)?);
    }
    let described = Vec::from_iter(played.iter().map(Replays::describe)).join(" and ");
    announce(is_quiet, "Looking for", &format!("{}, with {described}", wanted.id()));
    let counts = played[0].counts();
    let is_alone = all.len() == 1;
    if !counts.can_show_fix() {
        let remedy = summary::remedy(counts, &evidence.measuring_command(is_alone));
        let text = format!("FIXED is out of reach: {remedy}");
        announce(is_quiet, "Warning", &text);
    }
    let stamp = stamp();
    let settings = PlaySettings { jobs: args.jobs, budget: Duration::MAX, is_quiet };
    let log = TrialLog::new(&played[0].plan);
    play(&mut played, &folder.retests().join(&stamp), &settings, &log, &signals)?;
    let measuring = Evidence::read(folder, all, wanted).measuring_command(is_alone);
    let whole_text = played.last().map(Replays::describe).unwrap_or_default();
    let mut lists = played.into_iter().rev().map(|replays| replays.answers);
    let whole = lists.next().unwrap_or_default();
    let answers =
        Answers { shrunk: lists.next().unwrap_or_default(), whole, whole_text, measuring };
    if answers.exit() == Exit::Valid && evidence.trials.has_failed_on(&log) {
        let text = "the tested files are the same as in failed runs; unless the fix lies elsewhere, the machine or luck explains the passes";
        announce(is_quiet, "Warning", text);
    }
    let runs = RunFolder::at(path).retests().join(stamp);
    let text = match args.json {
        true => summary::json(&answers, &runs),
        false => summary::text(&answers, &runs, &Style::stdout()),
    };
    let exit = if signals.any() { Exit::Interrupted } else { answers.exit() };
    Ok(terminal::print(&text, exit))
}

/// Replays the run in `folder` until it is known how often `wanted` recurs, and returns the rate of all its replays.
pub(crate) fn measure_rate(
    folder: &RunFolder,
    wanted: &DistinctFailure,
    settings: &PlaySettings,
) -> Result<FailureRate, Failure> {
    let signals = Signals::listen()?;
    let all = reader::verdicts::judging::read_failures(folder);
    let baseline = Evidence::read(folder, &all, wanted).whole();
    let mut played = [Replays::new(folder, &all, baseline, None, settings.is_quiet)?];
    announce(settings.is_quiet, "Replaying", &played[0].describe());
    let log = TrialLog::new(&played[0].plan);
    play(&mut played, &folder.retests().join(stamp()), settings, &log, &signals)?;
    if signals.any() {
        let failure = Failure::usage("interrupted before the replays had ended");
        return Err(Failure { exit: Exit::Interrupted, ..failure });
    }
    let counts = played[0].counts();
    Ok(counts.before + counts.now())
}

/// How replays are executed.
pub(crate) struct PlaySettings {
    /// The value of `--jobs`.
    pub(crate) jobs: u16,
    pub(crate) budget: Duration,
    pub(crate) is_quiet: bool,
}

fn stamp() -> String {
    jiff::Timestamp::now().strftime("%Y%m%d-%H%M%S").to_string()
}

/// Executes the replays in `results` until their counts suffice. The first decide, and any others confirm.
fn play(
    played: &mut [Replays<'_>],
    results: &Path,
    settings: &PlaySettings,
    log: &TrialLog,
    signals: &Signals,
) -> Result<(), Failure> {
    let start = Instant::now();
    let mut jobs = Jobs::for_repeats(settings.jobs, &played[0].plan);
    let mut pool = RunPool::new(results, signals)?;
    let mut ended = 0;
    while !signals.any() && start.elapsed() < settings.budget {
        while pool.running() < jobs.limit()
            && let Some(position) = next_replays(played)
        {
            let command = played[position].start();
            pool.add((position, command.clone()), command, played[position].plan.time);
        }
        // Failing runs may be faster than the others, so a rate with a failure needs every run that has started.
        let is_refuted = played[0].counts().failures > 0;
        let is_awaited = |replays: &Replays<'_>| !is_refuted || replays.counts().failures > 0;
        if played.iter().all(|replays| replays.running == 0 || !is_awaited(replays)) {
            break;
        }
        jobs.adjust(pool.running(), settings.is_quiet);
        let Some(((position, command), document)) = pool.wait_within(Throttle::INTERVAL) else {
            continue;
        };
        ended += 1;
        let run = RunFolder::at(&results.join(&document.run));
        let has_failure = !failures(&document).is_empty();
        let outcome = match played[position].add(&command, &run, &document, log) {
            TrialOutcome::Failed => "failed",
            TrialOutcome::Passed if has_failure => "passed, apart from another failure",
            TrialOutcome::Passed => "passed",
            TrialOutcome::Untested if has_failure => "undecided, with another failure",
            TrialOutcome::Untested => "undecided",
        };
        let line = format!("{outcome}: {}", explanation::headline(&document));
        announce(settings.is_quiet, &format!("Run {ended}"), &line);
    }
    Ok(())
}

/// Returns the position of the replays that get the next run. Those that confirm take longest, so they start early.
fn next_replays(played: &[Replays<'_>]) -> Option<usize> {
    let [deciding, confirming] = played else { return played[0].wants_run().then_some(0) };
    let has_failed = |replays: &Replays<'_>| replays.counts().failures > 0;
    let is_due = deciding.running > 0 || deciding.counts().exit() == Exit::Valid;
    if has_failed(confirming) {
        None
    } else if is_due && !has_failed(deciding) && confirming.wants_run() {
        Some(1)
    } else {
        deciding.wants_run().then_some(0)
    }
}

//! `harness retest`: replays a failed run in the current checkout, until it can say whether the failure is fixed.
//!
//! `tally` decides. The new runs go into the folder of the failed one, so `results/latest` stays put during a bisection.

mod tally;

use crate::commands::batch::{FailureRate, RunCommand, RunPool, Symptom, failures, symptoms};
use crate::commands::cli::RetestArgs;
use crate::commands::nightly::journal::NightJournal;
use crate::commands::{exact, run};
use crate::engine::Signals;
use reader::output::terminal::style::Style;
use reader::output::terminal::{self, announce, status};
use reader::verdicts::{Verdict, explanation, judging};
use records::RunFolder;
use records::values::exit::{Exit, Failure};
use std::path::Path;
use tally::Tally;

/// The exit code for an unknown answer. `git bisect run` skips such a commit, but would take 2 for a bad one.
pub(super) const SKIP_COMMIT: u8 = 125;

pub(super) fn execute(args: &RetestArgs) -> Result<Exit, Failure> {
    let path = judging::locate(&args.run)?;
    let folder = RunFolder::open(&path).map_err(|e| Failure::usage(e.to_string()))?;
    let wanted = failure_of(&folder).ok_or_else(|| {
        Failure::usage(format!("{} has no violation to look for", args.run.display()))
            .hint("name an invalid run; `harness list runs` shows the verdicts")
    })?;
    let command = RunCommand::default().with("replay", folder.root().display());
    let is_exact = folder.exact_json().exists();
    let command = command.with_switch("exact", is_exact).with_switch("new-timing", is_exact);
    // Another commit may have the files that this one lacks.
    let plan = run::replay_plan(&exact::complete(&command.parse()?)?, folder.root(), true)
        .map_err(|failure| Failure { exit: Exit::Unknown, ..failure })?;
    announce(false, "Looking for", &wanted.kind);
    let in_night = rate_in_night(&folder, &wanted).unwrap_or_default();
    let before = std::cmp::max_by_key(in_night, FailureRate::read(&folder), |rate| rate.failures);
    let count = args.count.map(|count| count as usize);
    let mut tally = Tally { before, count, ..Tally::default() };
    let signals = Signals::listen()?;
    let mut pool = RunPool::new(&folder.retests(), args.jobs, &signals)?;
    // Every run that has started is awaited, because failing runs may be slower or faster than the others.
    for number in 1_u64.. {
        while pool.has_room() && tally.wants_run(pool.running()) {
            // Another failure must not keep ending the runs before the wanted one appears.
            let command = command.clone().with_switch("fail-fast", tally.other_failures == 0);
            pool.add((), command, plan.time);
        }
        let Some(((), document)) = pool.wait() else { break };
        let found = failures(&document, &plan.workload);
        let is_same = found.iter().any(|(seen, _)| seen.is_same(&wanted));
        let (counter, outcome) = match document.verdict {
            Verdict::Valid => (&mut tally.passes, "passed"),
            Verdict::Invalid if is_same => (&mut tally.failures, "failed"),
            Verdict::Invalid => (&mut tally.other_failures, "failed in another way"),
            Verdict::Unknown | Verdict::Error => (&mut tally.undecided, "undecided"),
        };
        *counter += 1;
        let line = format!("{outcome}: {}", explanation::headline(&document));
        announce(false, &format!("Run {number}"), &line);
    }
    tally.now().record(&folder);
    let exit = if signals.any() { Exit::Interrupted } else { tally.exit() };
    let runs = RunFolder::at(&path).retests();
    Ok(terminal::print(&summary(&tally, &runs, &Style::stdout()), exit))
}

/// Returns the first symptom of an invalid run. Its other symptoms may follow from many bugs.
pub(super) fn failure_of(folder: &RunFolder) -> Option<Symptom> {
    let document = judging::read_verdict(folder).filter(|run| run.verdict == Verdict::Invalid)?;
    symptoms(&document, &judging::read_plan(folder).ok()?.workload).into_iter().next()
}

/// Returns how often the failure occurred among the runs with the same flags, if the run belongs to a night.
fn rate_in_night(folder: &RunFolder, wanted: &Symptom) -> Option<FailureRate> {
    let mut runs = NightJournal::read(folder.root().parent()?.parent()?).ok()?.runs;
    let combination = runs.iter().find(|run| run.folder == folder.name())?.id.combination;
    runs.retain(|run| run.id.combination == combination);
    let failed = runs.iter().filter(|run| run.symptoms.iter().any(|seen| seen.is_same(wanted)));
    Some(FailureRate { failures: failed.count(), runs: runs.len() })
}

fn summary(tally: &Tally, folder: &Path, style: &Style) -> String {
    let before = match tally.before {
        FailureRate { failures: 0, .. } => "once".to_owned(),
        FailureRate { failures, runs } => format!("{failures} of {runs}"),
    };
    let mut text =
        format!("failed {before} before, {} of {} now", tally.failures, tally.now().runs);
    let rest = [(tally.other_failures, "failed in another way"), (tally.undecided, "undecided")];
    for (runs, outcome) in rest.into_iter().filter(|(runs, _)| *runs > 0) {
        text += &format!("; {} {outcome}", status::count(runs as u64, "more run"));
    }
    let word = match tally.exit() {
        Exit::Valid => "FIXED",
        Exit::Invalid => "NOT FIXED",
        _ => "UNKNOWN",
    };
    let mut lines = vec![style.labelled(word, &text)];
    lines.push(style.labelled("Runs", &style.path(&folder.to_string_lossy())));
    if tally.exit() == Exit::Unknown && tally.other_failures == 0 && tally.passes > 0 {
        let hint = match tally.needed_passes() {
            Some(runs) => format!("at this rate, a fix takes {runs} passes (`--count {runs}`)"),
            None => "retest the code without the fix first, to measure how often it fails; \
                a rare failure needs a larger `--count`"
                .to_owned(),
        };
        lines.push(style.labelled("hint:", &hint));
    }
    lines.join("\n") + "\n"
}

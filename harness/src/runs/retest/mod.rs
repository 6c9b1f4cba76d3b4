//! Replays a failed run in the current checkout, until it can say whether the failure is fixed.
//!
//! `counts` decides. The new runs go into the folder of the failed one, so `results/latest` stays put during a bisection.

mod counts;

use super::planning::replay_plan;
use crate::args::RetestArgs;
use crate::batch::{FailureRate, RunCommand, RunPool, Symptom, failures};
use crate::engine::Signals;
use crate::nights::journal::NightJournal;
use counts::RunCounts;
use reader::output::terminal::style::Style;
use reader::output::terminal::{self, announce, status};
use reader::verdicts::{Verdict, explanation};
use records::RunFolder;
use records::values::exit::{Exit, Failure};
use std::path::Path;

/// Replays the run in `folder` until the counts suffice, and prints whether the `wanted` failure is fixed. `path` is the
/// folder as it is shown.
pub(crate) fn retest(
    folder: &RunFolder,
    path: &Path,
    wanted: &Symptom,
    args: &RetestArgs,
) -> Result<Exit, Failure> {
    let command = RunCommand::default().with("replay", folder.root().display());
    let is_exact = folder.exact_json().exists();
    let command = command.with_switch("exact", is_exact).with_switch("new-timing", is_exact);
    // A checkout without the system's files says nothing about the fix, so the result is unknown.
    let needs_checkout = true;
    let plan = replay_plan(&command.parse()?.completed()?, folder.root(), needs_checkout)
        .map_err(|failure| Failure { exit: Exit::Unknown, ..failure })?;
    let is_quiet = false;
    announce(is_quiet, "Looking for", &wanted.kind);
    // The earlier failure rate comes from the run's night or from its folder, whichever saw more failures.
    let in_night = rate_in_night(folder, wanted).unwrap_or_default();
    let before = std::cmp::max_by_key(in_night, FailureRate::read(folder), |rate| rate.failures);
    let count = args.count.map(|count| count as usize);
    let mut counts = RunCounts { before, count, ..RunCounts::default() };
    let signals = Signals::listen()?;
    let stamp = jiff::Timestamp::now().strftime("%Y%m%d-%H%M%S").to_string();
    let mut pool = RunPool::new(&folder.retests().join(&stamp), args.jobs, &signals)?;
    // Every run that has started is awaited, because failing runs may be slower or faster than the others.
    for number in 1_u64.. {
        while pool.has_room() && counts.wants_run(pool.running()) {
            // Another failure must not keep ending the runs before the wanted one appears.
            let command = command.clone().with_switch("fail-fast", counts.other_failures == 0);
            pool.add((), command, plan.time);
        }
        let Some(((), document)) = pool.wait() else { break };
        let found = failures(&document, &plan.workload);
        let is_same = found.iter().any(|(seen, _)| seen.is_same(wanted));
        let (counter, outcome) = match document.verdict {
            Verdict::Valid => (&mut counts.passes, "passed"),
            Verdict::Invalid if is_same => (&mut counts.failures, "failed"),
            Verdict::Invalid => (&mut counts.other_failures, "failed in another way"),
            Verdict::Unknown | Verdict::Error => (&mut counts.undecided, "undecided"),
        };
        *counter += 1;
        let line = format!("{outcome}: {}", explanation::headline(&document));
        announce(is_quiet, &format!("Run {number}"), &line);
    }
    counts.now().record(folder);
    let exit = if signals.any() { Exit::Interrupted } else { counts.exit() };
    let runs = RunFolder::at(path).retests().join(stamp);
    Ok(terminal::print(&summary(&counts, &runs, &Style::stdout()), exit))
}

/// Returns how often the failure occurred among the runs with the same flags, if the run belongs to a night.
fn rate_in_night(folder: &RunFolder, wanted: &Symptom) -> Option<FailureRate> {
    let mut runs = NightJournal::read(folder.root().parent()?.parent()?).ok()?.runs;
    let combination = runs.iter().find(|run| run.folder == folder.name())?.id.combination;
    runs.retain(|run| run.id.combination == combination);
    let failed = runs.iter().filter(|run| run.symptoms.iter().any(|seen| seen.is_same(wanted)));
    Some(FailureRate { failures: failed.count(), runs: runs.len() })
}

/// Says whether the failure is fixed, with its rate before and now. `folder` holds the new runs.
fn summary(counts: &RunCounts, folder: &Path, style: &Style) -> String {
    let before = match counts.before {
        FailureRate { failures: 0, .. } => "once".to_owned(),
        FailureRate { failures, runs } => format!("{failures} of {runs}"),
    };
    let mut text =
        format!("failed {before} before, {} of {} now", counts.failures, counts.now().runs);
    let rest = [(counts.other_failures, "failed in another way"), (counts.undecided, "undecided")];
    for (runs, outcome) in rest.into_iter().filter(|(runs, _)| *runs > 0) {
        text += &format!("; {} {outcome}", status::count(runs as u64, "more run"));
    }
    let word = match counts.exit() {
        Exit::Valid => "FIXED",
        Exit::Invalid => "NOT FIXED",
        _ => "UNKNOWN",
    };
    let mut lines = vec![style.labelled(word, &text)];
    lines.push(style.labelled("Runs", &style.path(&folder.to_string_lossy())));
    if counts.exit() == Exit::Unknown && counts.other_failures == 0 && counts.passes > 0 {
        let hint = match counts.needed_passes() {
            Some(runs) => format!("at this rate, a fix takes {runs} passes (`--count {runs}`)"),
            None => "retest the code without the fix first, to measure how often it fails; \
                a rare failure needs a larger `--count`"
                .to_owned(),
        };
        lines.push(style.labelled("hint:", &hint));
    }
    lines.join("\n") + "\n"
}

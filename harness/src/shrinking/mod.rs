//! Reduces an invalid run to a small schedule that fails reliably.
//!
//! A plan does not fix how processes are scheduled, so the faults that caused a failure may not cause it next time. A
//! shrunk schedule makes up for this in two ways. First, its faults are triggered by events and target roles. Second,
//! they are injected again whenever the cluster has recovered, so that one run has many chances.
//!
//! `episodes` extracts the faults that preceded the failure. `search` looks for a subset that reproduces the failure,
//! and then tries the smaller variants that `candidate` offers. `trials` runs each variant several times, with the same
//! command that the user gets. `steps` describes the result in prose.

mod candidate;
mod episodes;
mod search;
mod steps;
mod trials;

#[cfg(test)]
mod tests;

use crate::args::ShrinkArgs;
use crate::batch::{failure_time, symptoms};
use candidate::Candidate;
use reader::output::report::markdown::escape;
use reader::output::terminal::style::Style;
use reader::output::terminal::{self, announce};
use reader::verdicts::judging;
use reader::verdicts::{CheckName, Verdict, VerdictDocument, explanation};
use records::crash_states::StateFolder;
use records::values::exit::{Exit, Failure};
use records::values::text::printable;
use records::values::text::shell_path;
use records::{RunFolder, write_text, write_unmasked};
use runner::plans::{Plan, schedule_text};
use search::Shrunk;
use std::path::Path;
use trials::RealTrials;

/// Shrinks the run in `folder`, and writes the schedule and its steps there.
pub(crate) fn shrink(folder: &RunFolder, args: &ShrinkArgs) -> Result<Exit, Failure> {
    let (plan, document) =
        read_run(folder).map_err(|e| e.within(&format!("cannot shrink {}", args.run.display())))?;
    announce(args.output.quiet, "Shrinking", &explanation::headline(&document));
    if plan.containers.is_some()
        && let Some(warning) = &plan.warning
    {
        announce(args.output.quiet, "Warning", warning);
    }
    let (mut receipts, observations) = judging::read_cluster_events(folder);
    if let Some(failed_at) = failure_time(&document, &observations) {
        receipts.retain(|receipt| receipt.injected <= failed_at);
    }
    let original = Candidate::from_plan(&plan);
    let schedules = episodes::schedules(&plan, receipts, &observations);
    let mut starts: Vec<Candidate> =
        schedules.into_iter().map(|faults| original.with_faults(faults)).collect();
    // The first candidate has no faults. Right after it, try a heavy load without faults, if the plan had such
    // stretches.
    starts.splice(1..1, original.stretch(&plan));
    let mut trials = RealTrials::new(folder, symptoms(&document, &plan.workload), args)?;
    let shrunk = search::shrink(&starts, &mut trials)?.ok_or_else(|| {
        let failure = Failure::usage(
            "none of the schedules that were tried within the `--budget` failed in the same way",
        )
        .hint("a larger `--budget` or more `--jobs` allow more runs");
        Failure { exit: Exit::Unknown, ..failure }
    })?;
    publish(&shrunk, &plan, folder, trials.example.as_ref().unwrap_or(&document), args)
}

/// Reads the plan and the verdict of a run. Fails unless it has a violation that a schedule could repeat.
fn read_run(folder: &RunFolder) -> Result<(Plan, VerdictDocument), Failure> {
    let document = judging::read_verdict(folder).filter(|document| !document.provisional);
    let document = document.ok_or_else(|| {
        let run = shell_path(&folder.root().to_string_lossy());
        Failure::usage("it has no verdict").hint(format!("`harness check {run}` judges it"))
    })?;
    if document.verdict != Verdict::Invalid {
        return Err(Failure::usage(format!(
            "its verdict is {}, so there is no violation to repeat",
            document.verdict
        )));
    }
    let mut failed = document.checks.iter().filter(|check| check.verdict == Verdict::Invalid);
    if failed.all(|check| check.is(CheckName::States)) {
        let state = StateFolder::new(folder.root(), 0).root.path();
        return Err(Failure::usage("only a crash state failed, which needs no schedule")
            .hint(format!("{} has its files and the command of its server", state.display())));
    }
    let mut plan = Plan::from(judging::read_plan(folder)?);
    plan.base_directory = judging::original_directory(folder);
    plan.check()?;
    Ok((plan, document))
}

/// Says how the confirmation went. Fails if an unconfirmed result would replace an earlier `schedule`.
fn result(
    Shrunk { candidate, failures, runs }: &Shrunk,
    schedule: &Path,
) -> Result<String, Failure> {
    let size = candidate.size();
    match runs {
        0 if schedule.exists() => {
            let text = format!(
                "the result was not confirmed, so the earlier {} is kept",
                schedule.display()
            );
            let failure =
                Failure::usage(text).hint("a larger `--budget` or more `--jobs` allow more runs");
            Err(Failure { exit: Exit::Unknown, ..failure })
        }
        0 => Ok(format!("Not confirmed: no run with {size} ended within the budget")),
        _ => Ok(format!("Failed in {failures} of {runs} runs with {size}")),
    }
}

/// Writes the shrunk schedule and its steps into the run folder, and prints them. `example` is the verdict that the
/// steps quote as the observed failure.
fn publish(
    shrunk: &Shrunk,
    plan: &Plan,
    folder: &RunFolder,
    example: &VerdictDocument,
    args: &ShrinkArgs,
) -> Result<Exit, Failure> {
    let Shrunk { candidate, failures, runs } = shrunk;
    let path = folder.shrunk_schedule();
    let here = std::env::current_dir().unwrap_or_default();
    let shown = path.strip_prefix(here).unwrap_or(&path);
    let command = candidate.command(shown).to_string();
    let result = result(shrunk, shown)?;
    let schedule = schedule_text(&candidate.faults);
    write_unmasked(&path, &format!("# {result}:\n# {command}\n{schedule}"))?;
    let steps = plan.system().own_classes().sync_scope(|| steps::steps(candidate, plan, example));
    let mut list = String::new();
    for (number, step) in (1..).zip(&steps) {
        list += &format!("{number}. {}\n", escape(step));
    }
    let page = format!("# Steps to reproduce\n\n{list}\n{result}:\n\n    {command}\n");
    write_text(&folder.shrunk_steps(), &page)?;
    let text = if args.output.json {
        let document = serde_json::json!({
            "format": 1, "runs": runs, "failures": failures, "faults": candidate.faults.len(),
            "schedule": path.to_string_lossy(), "command": command, "steps": steps, "example": example.run,
        });
        format!("{document:#}\n")
    } else {
        terminal_text(shrunk, &steps, &result, &shown.with_extension("md"), &command)
    };
    Ok(terminal::print(&text, if shrunk.is_complete() { Exit::Valid } else { Exit::Unknown }))
}

/// Formats the numbered steps for the terminal, followed by the result and the command that repeats the failure.
fn terminal_text(
    shrunk: &Shrunk,
    steps: &[String],
    result: &str,
    steps_file: &Path,
    command: &str,
) -> String {
    let style = Style::stdout();
    let mut lines = vec![style.plain("────────────")];
    for (number, step) in (1..).zip(steps) {
        lines.push(style.labelled(&format!("{number}."), &printable(step)));
    }
    lines.push(String::new());
    let label = if shrunk.is_complete() { "Shrunk" } else { "Unfinished" };
    lines.push(style.labelled(label, result));
    lines.push(style.labelled("Steps", &style.path(&steps_file.to_string_lossy())));
    lines.push(style.command("Repeat", command));
    if !shrunk.is_complete() {
        lines.push(style.labelled("hint:", "a larger `--budget` allows more trials"));
    }
    lines.join("\n") + "\n"
}

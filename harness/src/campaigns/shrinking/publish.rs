//! Writes the result of shrinking into the run folder, and prints it.

use super::candidate::Candidate;
use super::execution::{Ending, tidy};
use super::search::{FaultlessRuns, Shrunk};
use super::steps::{side_effects, steps};
use super::trial::{CONTROL_RUNS, Trial};
use plans::Plan;
use records::causes::{self, MeasuredCause};
use records::values::duration;
use records::values::exit::{Exit, Failure};
use records::values::text::{counted, printable};
use records::{RunFolder, point_latest, write_text, write_unmasked};
use report::page::markdown::escape;
use report::terminal::style::Style;
use report::{page, terminal};
use std::path::{Path, PathBuf};
use std::time::Duration;
use verdict::VerdictDocument;
use verdict::failures::Finding;

/// The run that is shrunk.
pub(super) struct FailedRun {
    pub(super) folder: RunFolder,
    pub(super) plan: Plan,
    pub(super) document: VerdictDocument,
    pub(super) wanted: Finding,
    /// Where the shrunk schedule goes. Its steps go beside it.
    pub(super) schedule: PathBuf,
}

impl FailedRun {
    /// Returns for how long the clients were allowed to work. A run that had tested too little went on beyond its plan.
    pub(super) fn allowed_time(&self) -> Duration {
        let worked = Duration::try_from_secs_f64(self.document.seconds.work).unwrap_or_default();
        self.plan.time.max(Duration::from_secs(worked.as_secs()))
    }
}

/// Says how the confirmation went. Fails if an unconfirmed result would replace an earlier `schedule`.
pub(super) fn result(
    confirmation: &Trial,
    schedule: &Path,
    ending: Ending,
) -> Result<String, Failure> {
    let size = confirmation.candidate.size();
    let others = match confirmation.cut_short {
        0 => String::new(),
        runs => format!("; {} ended {runs} of them", confirmation.describe_others()),
    };
    match confirmation.runs() {
        0 if schedule.exists() => Err(ending.failure(format!(
            "the result was not confirmed, so the earlier {} is kept",
            schedule.display()
        ))),
        0 => Ok(format!("Not confirmed: no time was left for runs with {size}")),
        decided => {
            let runs = decided + confirmation.cut_short;
            Ok(format!("Failed in {} of {runs} runs with {size}{others}", confirmation.hits))
        }
    }
}

/// Says that the failure has shown without faults, unless the cause says so.
pub(super) fn without_faults(shrunk: &Shrunk) -> Option<String> {
    let Shrunk { confirmation, without_faults: FaultlessRuns { runs, failures }, .. } = shrunk;
    let is_cause = confirmation.is_reliable() && !confirmation.has_faults();
    if *failures == 0 || is_cause {
        return None;
    }
    let runs = counted(*runs as u64, "run");
    Some(format!("The failure needs no fault: it showed in {failures} of {runs} without faults"))
}

/// Keeps the example of the confirmation. If that was reliable, records the cause for the report, nights and `retest`.
fn record_cause(shrunk: &Shrunk, run: &FailedRun) -> Result<Option<MeasuredCause>, Failure> {
    let Shrunk { confirmation, needs, .. } = shrunk;
    let Some(example) = &confirmation.example else { return Ok(None) };
    let trials = run.folder.shrink_trials();
    tidy(&run.folder, std::slice::from_ref(&example.run));
    point_latest(&trials, &example.run)?;
    if !confirmation.is_reliable() {
        return Ok(None);
    }
    let cause = MeasuredCause {
        id: run.wanted.id(),
        classes: Vec::from_iter(confirmation.candidate.classes()),
        needs: needs.clone(),
        side_effects: side_effects(&confirmation.candidate),
        failures: confirmation.hits,
        runs: confirmation.runs() + confirmation.cut_short,
        control_runs: needs.len() * CONTROL_RUNS,
        example: example.run.clone(),
    };
    causes::record(&run.folder, cause.clone())?;
    page::write(&run.folder).map_err(|error| Failure::environment(error.to_string()))?;
    crate::campaigns::nights::refresh_page(&run.folder);
    Ok(Some(cause))
}

/// Returns the steps of `candidate`, which end with the wanted failure as `example` has it.
fn steps_to(example: &VerdictDocument, candidate: &Candidate, run: &FailedRun) -> Vec<String> {
    let FailedRun { plan, wanted, .. } = run;
    let found = &example.failures;
    let seen = wanted.among(found).unwrap_or(wanted);
    plan.system().own_classes().sync_scope(|| steps(candidate, plan, example, seen))
}

/// Writes the shrunk schedule, its steps and the cause into the run folder, and prints them.
pub(super) fn publish(
    shrunk: &Shrunk,
    run: &FailedRun,
    ending: Ending,
    is_json: bool,
) -> Result<Exit, Failure> {
    let offered = shrunk.offered();
    let candidate = &offered.candidate;
    let path = &run.schedule;
    let here = std::env::current_dir().unwrap_or_default();
    let shown = path.trim_prefix(here);
    let command = candidate.command(shown).to_string();
    let result = result(offered, shown, ending)?;

    let schedule = candidate.schedule_text();
    write_unmasked(path, &format!("# {result}:\n# {command}\n{schedule}"))?;

    let example = shrunk.confirmation.example.as_ref().unwrap_or(&run.document);
    let steps = steps_to(example, candidate, run);
    let mut list = String::new();
    for (number, step) in (1..).zip(&steps) {
        list += &format!("{number}. {}\n", escape(step));
    }
    list += &commands_text(candidate);
    list.extend(longer_runs(shrunk).map(|text| format!("\nThe failure is rare: {text}.\n")));
    list.extend(without_faults(shrunk).map(|text| format!("\n{text}.\n")));
    let page = format!("# Steps to reproduce\n\n{list}\n{result}:\n\n    {command}\n");
    write_text(&path.with_extension("md"), &page)?;

    let cause = record_cause(shrunk, run)?;
    let text = if is_json {
        let document = serde_json::json!({
            "format": 1, "runs": offered.runs(), "failures": offered.hits, "faults": candidate.faults.len(),
            "schedule": path.to_string_lossy(), "command": command, "steps": steps, "example": example.run,
            "id": run.wanted.id(), "cause": cause, "commands": candidate.commands.concat(),
            "without_faults": shrunk.without_faults,
            "settings": Vec::from_iter(shrunk.settings.iter().map(|setting| &setting.word)),
        });
        format!("{document:#}\n")
    } else {
        terminal_text(shrunk, cause, &steps, &result, &shown.with_extension("md"), &command)
            + &hint(shrunk, ending)
    };

    let exit = if shrunk.is_complete() { Exit::Valid } else { Exit::Unknown };
    Ok(terminal::print(&text, ending.exit(exit)))
}

/// Says how the result was confirmed, if that took longer runs than the original.
pub(super) fn longer_runs(Shrunk { confirmation, shortened, .. }: &Shrunk) -> Option<String> {
    let time = duration::text(confirmation.candidate.time);
    shortened.as_ref().map(|_| format!("with `--time {time}`, it {}", confirmation.outcome()))
}

/// Says how soon the runs of a trial failed. Their `--time` is only a limit.
fn time_to_failure(trial: &Trial) -> Option<String> {
    (trial.hits > 0).then(|| format!("at most {} to fail", duration::short(trial.slowest)))
}

/// Returns a line with what may improve the result, if anything may.
fn hint(shrunk: &Shrunk, ending: Ending) -> String {
    if let Some(text) = longer_runs(shrunk) {
        return Style::stdout().labelled("hint:", &text) + "\n";
    }

    let is_rare = shrunk.confirmation.hits > 0 && !shrunk.confirmation.is_reliable();
    let hint = match ending {
        Ending::OutOfBudget if !shrunk.is_complete() => Ending::BUDGET_HINT,
        Ending::Finished if is_rare => "a longer `--time` gives the failure more chances in a run",
        _ => return String::new(),
    };
    Style::stdout().labelled("hint:", hint) + "\n"
}

/// Lists the commands of a script. They are not wrapped, so that they can be pasted.
fn commands_text(candidate: &Candidate) -> String {
    if candidate.commands.is_empty() {
        return String::new();
    }
    let commands = candidate.commands.iter().flatten();
    let lines = String::from_iter(commands.map(|command| format!("    {}\n", printable(command))));
    let objects = if candidate.commands.len() == 1 { "one object" } else { "each object" };
    format!("\nThe commands for {objects}:\n\n{lines}")
}

/// Formats the numbered steps for the terminal, followed by the result and the command that repeats the failure.
fn terminal_text(
    shrunk: &Shrunk,
    cause: Option<MeasuredCause>,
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
    lines.push(commands_text(&shrunk.confirmation.candidate));

    let label = if shrunk.is_complete() { "Shrunk" } else { "Unfinished" };
    lines.push(style.labelled(label, result));
    lines.extend(cause.map(|cause| style.labelled("Cause", &printable(&cause.to_string()))));
    lines.extend(time_to_failure(shrunk.offered()).map(|text| style.labelled("Took", &text)));
    lines.extend(without_faults(shrunk).map(|text| style.labelled("No fault", &text)));
    for setting in &shrunk.settings {
        lines.push(style.labelled("Setting", &printable(&setting.describe_need())));
    }

    lines.push(style.labelled("Steps", &style.path(&steps_file.to_string_lossy())));
    lines.push(style.command("Repeat", command));
    lines.join("\n") + "\n"
}

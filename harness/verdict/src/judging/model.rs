//! Judges by a model that the command line names. A model that only a run folder names is never started: the folder
//! may come from anywhere.

use super::{CheckInput, CheckOptions, judge_options, stop};
use crate::{Check, Doubt, Verdict, VerdictDocument};
use history::History;
use records::RunFolder;
use records::values::exit::Failure;
use records::values::text::{printable, shell_path};
use std::time::{Duration, Instant};
use workloads::{ExternalModel, ModelEffects, Workload};

/// The time for the effects of a history that is unfinished or not valid. They cannot make its verdict valid.
const BRIEF_SEARCH: Duration = Duration::from_secs(3);

impl CheckInput {
    /// Lets a model judge the history. The model states what is correct, so nothing is assumed any longer.
    pub fn with_model(mut self, model: Option<&'static ExternalModel>) -> Self {
        if model.is_some() {
            self.history.workload_assumed = false;
            self.history.initial_assumed = false;
        }
        Self { model, ..self }
    }
}

/// Returns the error for a history that needs a model, if the command line names none.
pub(super) fn missing(recorded: &CheckInput) -> Failure {
    let failure = Failure::usage(format!(
        "{} is judged by a model, which is only started if `--model PATH` names it",
        recorded.name
    ));
    match recorded.plan.as_ref().and_then(|plan| plan.programs.model.as_ref()) {
        Some(path) => failure.hint(format!(
            "the run had `--model {}`; pass that if you trust the program",
            printable(&shell_path(&path.to_string_lossy()))
        )),
        None => failure,
    }
}

/// Names the model in its check, and warns if a valid history would also be valid with wrong answers.
pub(super) fn review(check: &mut Check, recorded: &CheckInput, options: &CheckOptions) {
    let Some(model) = recorded.model else { return };
    check.details.model = Some(model.source().to_owned());
    if check.verdict() == Verdict::Valid {
        let stop = stop(options, Instant::now());
        match model.warnings(&recorded.history, &judge_options(options, &stop)) {
            Ok(warnings) => check.warnings.extend(warnings),
            Err(why) => check.add_doubt(Doubt::suspicious(
                why,
                "`harness help own-model` says what a model must do",
            )),
        }
    }
}

/// Returns what the operations of a run with a model did. `search` is the model's check.
pub(super) fn effects(
    recorded: &CheckInput,
    search: Option<&Check>,
    options: &CheckOptions,
) -> Option<ModelEffects> {
    // Only a run has a plan, so a history from a file gets no effects.
    let model = recorded.plan.as_ref().and(recorded.model)?;
    if search?.verdict() != Verdict::Valid {
        return Some(brief_effects(model, &recorded.history, options));
    }
    let stop = stop(options, Instant::now());
    Some(model.effects(&recorded.history, &judge_options(options, &stop)))
}

/// Returns what the operations did, as far as a search finds out within [`BRIEF_SEARCH`].
pub(super) fn brief_effects(
    model: &ExternalModel,
    history: &History,
    options: &CheckOptions,
) -> ModelEffects {
    let began = Instant::now();
    let stop = || began.elapsed() >= BRIEF_SEARCH;
    model.effects(history, &judge_options(options, &stop))
}

/// Returns the flag that names the model of a verdict, after a space. Empty if there is no model.
pub fn model_flag(document: &VerdictDocument) -> String {
    let path = document.checks.first().and_then(|check| check.details.model.as_deref());
    path.map(|path| format!(" --model {}", shell_path(path))).unwrap_or_default()
}

/// Judges what a run has recorded so far.
///
/// # Errors
/// When the model does not accept all of it.
pub fn try_model(model: &ExternalModel, folder: &RunFolder) -> Result<(), Failure> {
    let history = CheckInput::from_folder(folder)?.history;
    let options = CheckOptions::default();
    let stop = stop(&options, Instant::now());
    let why = match model.judge(&history, &judge_options(&options, &stop)) {
        Ok(result) if result.ruling == checker::Verdict::Valid => return Ok(()),
        Ok(result) => result.message,
        Err(error) => error.to_string(),
    };
    Err(Failure::environment(why)
        .hint(format!("the operations are in {}", folder.history().display()))
        .hint("`harness help own-model` says what a model and its client must do"))
}

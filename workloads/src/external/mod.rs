//! A workload whose specification is a program in any language. `docs/test/own-model.md` describes the protocol.
//!
//! The workload knows the program only as a function that exchanges one line with it. Read the modules in this order:
//!
//! | module | question |
//! |---|---|
//! | `description` | which operations does the model have, and how are they drawn? |
//! | `loading`, `process` | how is a file started as that program, and how are its lines exchanged? |
//! | `program` | how are steps asked, and what makes the model unusable? |
//! | `evaluator` | how are steps cached, batched and checked for consistency? |
//! | `spec` | how do the checker's [`Spec`](crate::Spec) and a history map to steps? |
//! | `sweep`, `excerpt` | how does a counterexample get short without knowledge of the operations? |
//! | `planting` | would the model notice a wrong answer? |
//! | `survey` | which operations must succeed, and which may wait? |
//! | `effects` | which answers of a history changed the state, and did any observe it? |
//!
//! Only the checker decides a verdict. Invariant: once the program has failed, every verdict is unknown.

mod description;
mod effects;
mod evaluator;
mod excerpt;
#[cfg(unix)]
mod loading;
mod planting;
#[cfg(unix)]
mod process;
mod program;
mod spec;
mod survey;
mod sweep;

pub use effects::ModelEffects;
#[cfg(unix)]
pub use process::ModelOutput;

use crate::decode::{self, answer};
use crate::{
    AnswerSource, DecodeError, Generator, Invocation, JudgeOptions, PlantedViolation, Properties,
    Settings, Workload,
};
use checker::{CheckResult, Limits, Verdict, Violation};
use description::{Description, ModelGenerator};
use evaluator::Evaluator;
use history::{History, NodeId, Operation, value_text};
use program::Program;
use serde_json::Value;
use spec::Decoder;
use std::collections::BTreeSet;
use std::fmt;
use std::sync::{Arc, OnceLock};
use survey::Survey;

/// The memory for the states of the survey.
const SURVEY_BYTES: u64 = 16 << 20;

/// A workload in which each key holds one object of a model, and every object must be linearizable.
pub struct ExternalModel {
    source: String,
    description: Description,
    program: Arc<Program>,
    survey: OnceLock<Survey>,
}

impl ExternalModel {
    /// The name of the workload, whatever the model is.
    pub const NAME: &str = "model";
    /// The prefix of the keys that a run uses with one client and before any fault. A violation on such a key does not
    /// show whether the system or the model is wrong, so the verdict is unknown.
    pub const SOLO_PREFIX: &str = "solo-";

    /// Creates the workload of a program that has written `first_line`. Messages call the program `source`.
    ///
    /// `ask` sends a line to the program and returns its answer. An error continues the sentence "the model …". After
    /// any failure of the program, `ask` is dropped.
    ///
    /// # Errors
    /// Says why `first_line` does not describe a model.
    pub fn new(
        source: &str,
        first_line: &str,
        ask: impl FnMut(&str) -> Result<String, String> + Send + 'static,
    ) -> Result<Self, String> {
        let description = Description::parse(first_line)?;
        let program = Arc::new(Program::new(Box::new(ask)));
        Ok(Self { source: source.to_owned(), description, program, survey: OnceLock::new() })
    }

    /// Returns the name of the program.
    #[must_use]
    pub fn source(&self) -> &str {
        &self.source
    }

    /// Plants wrong answers into a valid history, and returns a warning for each function whose wrong answers the
    /// model accepts.
    ///
    /// # Errors
    /// Says how the program has failed, or why the history shows nothing. The history must then not count as valid.
    pub fn warnings(
        &self,
        history: &History,
        options: &JudgeOptions<'_>,
    ) -> Result<Vec<String>, String> {
        let evaluator = Evaluator::new(&self.program, options.limits.bytes);
        // Only a run has a seed. A model without state lists all its functions under `reads`.
        let must_change = history.header.seed.is_some()
            && self.functions().iter().any(|f| !self.description.reads.contains(f));
        let warnings = evaluator.watching(options.stop, || {
            let decoder = Decoder::new(&self.description, &evaluator, history);
            match effects::why_nothing_shown(&decoder, must_change) {
                Some(why) => Err(why.to_owned()),
                None => Ok(planting::warnings(&decoder)),
            }
        });
        self.failure().map_or(warnings, Err)
    }

    /// Returns what the operations of a run did. Nothing is known about the keys without a legal order.
    pub fn effects(&self, history: &History, options: &JudgeOptions<'_>) -> ModelEffects {
        let waiting = self.survey().waiting.clone();
        let reads = self.description.reads;
        let mut effects = ModelEffects { reads, waiting, ..ModelEffects::default() };
        if !self.survey().has_change() {
            return effects;
        }
        let options = &JudgeOptions { certify: true, ..search_options(options) };
        let evaluator = Evaluator::new(&self.program, options.limits.bytes);
        evaluator.watching(options.stop, || {
            let orders = self.search(&evaluator, history, options).ok()?.orders;
            let decoder = Decoder::new(&self.description, &evaluator, history);
            effects.follow(&decoder, &orders, self.functions())
        });
        effects
    }

    fn survey(&self) -> &Survey {
        self.survey.get_or_init(|| {
            Survey::new(&self.description, &Evaluator::new(&self.program, SURVEY_BYTES))
        })
    }

    fn failure(&self) -> Option<String> {
        self.program.failure().map(|why| format!("the model {} {why}", self.source))
    }

    /// Judges the history against the model, and shortens the counterexamples.
    fn search(
        &self,
        evaluator: &Arc<Evaluator>,
        history: &History,
        options: &JudgeOptions<'_>,
    ) -> Result<CheckResult, DecodeError> {
        let mut decoder = Decoder::new(&self.description, evaluator, history);
        let mut result = decode::judge(&decoder, &decoder.start(), history, options)?;
        if decoder.has_pure_reads && evaluator.is_ambiguous() {
            // A read rules out some of several possible states, so the search must not assume that it changes nothing.
            decoder.has_pure_reads = false;
            result = decode::judge(&decoder, &decoder.start(), history, options)?;
        }
        evaluator.explain_interruption(&mut result);
        excerpt::shorten(&decoder, &mut result, options);
        Ok(result)
    }
}

impl Workload for ExternalModel {
    fn name(&self) -> &'static str {
        Self::NAME
    }

    fn about(&self) -> &'static str {
        "the operations of your own model"
    }

    fn functions(&self) -> &'static [&'static str] {
        self.description.functions
    }

    fn properties(&self) -> Properties {
        let reads = self.description.reads;
        let observer = reads.first().or(self.functions().first()).unwrap_or(&"read");
        Properties {
            shows_written_values: false,
            // Without reads, a run has no final reads.
            shows_lost_writes: !reads.is_empty(),
            blind_writes: &[],
            without_result: &[],
            reads,
            needed_answers: &[],
            answers: AnswerSource::Whole(observer),
            violations: &[PlantedViolation::StaleRead, PlantedViolation::SwappedAnswers],
            advice_if_slow: Some(
                "a model is checked fastest if it has few states and lists its `reads`",
            ),
            ..Properties::DEFAULT
        }
    }

    fn generator(&self, settings: &Settings) -> Option<Box<dyn Generator>> {
        let generator = ModelGenerator::new(&self.description, settings)?;
        Some(Box::new(generator))
    }

    fn recovery(&self, node: NodeId, attempt: u64) -> Vec<Invocation> {
        self.survey().change_and_read(&format!("recovery-{node}"), attempt)
    }

    fn is_declined(&self, recovery: &Invocation, answer: &Value) -> bool {
        self.survey().is_declined(recovery.f, answer)
    }

    fn waiting_functions(&self) -> Option<BTreeSet<&'static str>> {
        Some(self.survey().waiting.clone())
    }

    /// Searches for a legal order, then asks steps again to check that the model is deterministic. The verdict is
    /// unknown if the model failed, or if it rejects an answer that a client got while it ran alone.
    fn judge(
        &self,
        history: &History,
        options: &JudgeOptions<'_>,
    ) -> Result<CheckResult, DecodeError> {
        let options = &search_options(options);
        let evaluator = Evaluator::new(&self.program, options.limits.bytes);
        let result =
            evaluator.watching(options.stop, || self.search(&evaluator, history, options))?;
        evaluator.ask_again(result.ruling);
        let doubt = self.failure().or_else(|| solo_disagreement(history, &result.violations));
        Ok(match doubt {
            Some(message) => CheckResult {
                ruling: Verdict::Unknown,
                partitions: result.partitions,
                message,
                ..CheckResult::default()
            },
            None => result,
        })
    }

    fn describe(&self, operation: &Operation) -> String {
        let call = spec::call_text(&operation.f, &operation.input);
        spec::describe(&call, answer(operation).map(value_text).as_deref())
    }
}

impl fmt::Debug for ExternalModel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("ExternalModel").field(&self.source).finish()
    }
}

/// The cache and the search share the memory. The program answers one request at a time.
fn search_options<'a>(options: &JudgeOptions<'a>) -> JudgeOptions<'a> {
    let limits = Limits { bytes: options.limits.bytes / 2, ..options.limits };
    JudgeOptions { limits, threads: 1, ..options.clone() }
}

/// Describes the first step in which a run's only client got an answer that the model does not allow.
fn solo_disagreement(history: &History, violations: &[Violation]) -> Option<String> {
    // Only a run has a seed. Its very first operations are the recovery operations of node 0.
    history.header.seed.as_ref()?;
    let is_solo =
        |key: &str| key.starts_with(ExternalModel::SOLO_PREFIX) || key.starts_with("recovery-n0");
    let solo = violations.iter().filter(|violation| violation.key.as_deref().is_some_and(is_solo));
    let first = solo.min_by_key(|violation| violation.operations.last())?;
    let step = first.blocked.last().map(|blocked| {
        format!(": the system answered {}, but the model {}", blocked.text, blocked.why)
    });
    Some(format!(
        "with one client and no faults, the system and the model disagree on key {}, and either may be wrong{}",
        first.key.as_deref()?,
        step.unwrap_or_default()
    ))
}

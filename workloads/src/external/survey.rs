//! Explores the states near the initial one, to learn what a run may demand of a healthy system.

use super::description::Description;
use super::evaluator::{Evaluator, TextId};
use super::spec;
use crate::Invocation;
use history::value_text;
use serde_json::Value;
use std::collections::{BTreeSet, VecDeque};

/// No further state is explored after this many steps.
const MAX_STEPS: usize = 400;

/// What the first steps of a model show.
#[derive(Default)]
pub(super) struct Survey {
    /// The functions that cannot complete in some state.
    pub(super) waiting: BTreeSet<&'static str>,
    /// The operations that can complete in the initial state.
    first_steps: Vec<FirstStep>,
}

struct FirstStep {
    f: &'static str,
    argument: Value,
    is_read: bool,
    /// The results with which the operation may change the state, as compact JSON.
    changing_results: Vec<String>,
}

impl Survey {
    /// Explores breadth first. Stops early if a step cannot be evaluated.
    ///
    /// Notes the functions that have no outcome in some state, and so may wait, and the steps that the initial
    /// state allows.
    pub(super) fn new(description: &Description, evaluator: &Evaluator) -> Self {
        let mut survey = Self::default();
        let initial = evaluator.intern(&value_text(&description.initial));
        let mut pending = VecDeque::from([(initial, 0)]);
        let mut seen = BTreeSet::from([initial]);
        let mut steps = 0;

        while steps < MAX_STEPS
            && let Some((state, depth)) = pending.pop_front()
        {
            for (f, argument) in description.examples(depth) {
                steps += 1;
                let ask_in_advance = false;
                let (input, position) =
                    spec::input(description, evaluator, f, &argument, ask_in_advance);
                let Some(outcomes) = evaluator.outcomes(state, input.id, position) else {
                    return survey;
                };

                for (_, next) in outcomes.iter() {
                    if seen.insert(*next) {
                        pending.push_back((*next, depth + 1));
                    }
                }
                if outcomes.is_empty() {
                    survey.waiting.insert(f);
                } else if state == initial {
                    let changes = outcomes.iter().filter(|(_, next)| *next != state);
                    let text = |(result, _): &(TextId, TextId)| evaluator.text(*result).to_string();
                    let changing_results = changes.map(text).collect();
                    survey.first_steps.push(FirstStep {
                        f,
                        argument,
                        is_read: input.is_read,
                        changing_results,
                    });
                }
            }
        }
        survey
    }

    fn change(&self) -> Option<&FirstStep> {
        self.first_steps.iter().find(|step| !step.changing_results.is_empty())
    }

    /// Returns whether any operation leaves the initial state.
    pub(super) fn has_change(&self) -> bool {
        self.change().is_some()
    }

    /// Returns a change and a read that must succeed, as far as the model has them. Each attempt at the change has a new
    /// key, because an earlier one may have taken effect.
    pub(super) fn change_and_read(&self, key: &str, attempt: u64) -> Vec<Invocation> {
        let change = self.change().or_else(|| self.first_steps.iter().find(|step| !step.is_read));
        let read =
            self.first_steps.iter().find(|step| step.is_read && !self.waiting.contains(step.f));
        let new_key = if attempt == 1 { key.to_owned() } else { format!("{key}-{attempt}") };
        let change = change.map(|step| Invocation::on_key(step.f, new_key, step.argument.clone()));
        let read = read.map(|step| Invocation::on_key(step.f, key, step.argument.clone()));
        change.into_iter().chain(read).collect()
    }

    /// Returns whether `f` is the change of [`Self::change_and_read`], and `answer` says that nothing has changed.
    pub(super) fn is_declined(&self, f: &str, answer: &Value) -> bool {
        self.change()
            .is_some_and(|step| step.f == f && !step.changing_results.contains(&value_text(answer)))
    }
}

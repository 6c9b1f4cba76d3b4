//! Provokes the answers that a workload needs to see, early in a run.
//!
//! Random operations are refused only when clients meet on a key, which is rare in a slow run. So a run has an
//! *opening*: a short script, played step by step on a key of its own, where a correct system has only one answer to each step.
//!
//! In a slow run each worker has few turns, so the next step goes to whichever worker asks first. A worker whose last
//! change ended with an error is passed over, because it may be pinned to a node that refuses changes. After
//! an error, the script starts again on a new key. Each attempt waits for twice as many changes as the one before, so
//! a script that can never finish costs little. A run with bounded keys has no key to spare, and no opening.

use crate::client::is_unsupported;
use crate::{
    Caller, Completion, Emphasis, Generator, Invocation, MISMATCH, OPTIONAL_FUNCTIONS, Properties,
    Settings, WeightFactors,
};
use serde_json::Value;
use std::collections::BTreeSet;

/// Returns the step on a key that follows these answers, or `None` at the end. The answer of a step is null if the step
/// was a mismatch, or if the system lacks its function.
pub(crate) type Script = fn(&str, &[Value]) -> Option<Invocation>;

/// Returns the next step of a script that does not depend on its answers.
pub(crate) fn fixed(
    steps: &[(&'static str, Value)],
    key: &str,
    answers: &[Value],
) -> Option<Invocation> {
    steps.get(answers.len()).map(|(f, value)| Invocation::on_key(f, key, value.clone()))
}

enum OpeningState {
    /// The next attempt begins after this many successful changes.
    Waiting(u64),
    Playing {
        worker: usize,
        answers: Vec<Value>,
    },
    Done,
}

/// A generator that plays a script beside the operations of another generator. The workload must have a `read`.
pub(crate) struct Opening<G> {
    usual: G,
    script: Script,
    state: OpeningState,
    attempts: u32,
    excluded: Vec<String>,
    has_one_player: bool,
    is_step_open: bool,
    /// The workers that have made no change since their last error.
    failing: BTreeSet<usize>,
}

impl<G: Generator> Opening<G> {
    pub(crate) fn new(script: Script, usual: G, settings: &Settings) -> Self {
        // The first attempt begins after one successful change.
        let state =
            if settings.has_bounded_keys() { OpeningState::Done } else { OpeningState::Waiting(1) };
        Self {
            usual,
            script,
            state,
            attempts: 0,
            excluded: Vec::new(),
            has_one_player: false,
            is_step_open: false,
            failing: BTreeSet::new(),
        }
    }

    /// Gives all steps to the worker whose change began the attempt. A lease, for example, may belong to a connection.
    pub(crate) fn with_one_player(self) -> Self {
        Self { has_one_player: true, ..self }
    }

    fn next_attempt(&self) -> OpeningState {
        OpeningState::Waiting(2_u64.saturating_pow(self.attempts))
    }
}

/// Returns the key of an attempt. It has the form of the usual keys, because some clients turn these into numbers.
fn key(attempt: u32) -> String {
    format!("k{}", 900_000 + attempt)
}

impl<G: Generator> Generator for Opening<G> {
    /// Returns the next step of the script if the caller plays it or can take it over, and otherwise a usual
    /// operation. A step whose function is excluded is skipped, with null as its answer.
    fn next(&mut self, caller: &Caller) -> Invocation {
        let is_step_free = !self.has_one_player && !self.is_step_open;
        let can_take_over =
            is_step_free && !caller.reads_only && !self.failing.contains(&caller.worker);
        while let OpeningState::Playing { worker, answers } = &mut self.state
            && (*worker == caller.worker || can_take_over)
        {
            match (self.script)(&key(self.attempts), answers) {
                Some(step) if self.excluded.iter().any(|f| f == step.f) => {
                    answers.push(Value::Null)
                }
                Some(step) => {
                    *worker = caller.worker;
                    self.is_step_open = true;
                    return step;
                }
                None => self.state = OpeningState::Done,
            }
        }
        self.usual.next(caller)
    }

    /// Tracks the failing workers, and advances the script or the countdown to its next attempt. Only operations
    /// outside the script are passed on to the usual generator.
    fn complete(&mut self, caller: &Caller, invocation: &Invocation, completion: &Completion) {
        let lacks_function = OPTIONAL_FUNCTIONS.contains(&invocation.f)
            && matches!(completion, Completion::Fail { error } if is_unsupported(error));
        if lacks_function {
            self.exclude(invocation.f);
        }

        let is_change = matches!(completion, Completion::Ok(_))
            && !Properties::DEFAULT.reads.contains(&invocation.f);
        // A mismatch is a regular answer, and does not show that the worker is failing.
        let is_error = match completion {
            Completion::Ok(_) => false,
            Completion::Fail { error } | Completion::Info { error } => error != MISMATCH,
        };
        if is_change {
            self.failing.remove(&caller.worker);
        } else if is_error {
            self.failing.insert(caller.worker);
        }

        match &mut self.state {
            OpeningState::Playing { worker, answers } if *worker == caller.worker => {
                self.is_step_open = false;
                match completion {
                    Completion::Ok(answer) => answers.push(answer.clone()),
                    Completion::Fail { error } if error == MISMATCH => answers.push(Value::Null),
                    // `next` skips the step, because its function is now excluded.
                    _ if lacks_function => {}
                    _ => self.state = self.next_attempt(),
                }
                return;
            }
            // This was the last change to wait for, and its worker plays the next attempt.
            OpeningState::Waiting(1) if is_change => {
                self.attempts += 1;
                self.state = OpeningState::Playing { worker: caller.worker, answers: Vec::new() };
            }
            OpeningState::Waiting(changes_left) if is_change => *changes_left -= 1,
            _ => {}
        }

        self.usual.complete(caller, invocation, completion);
    }

    fn leave_open(&mut self, invocation: &Invocation) {
        self.usual.leave_open(invocation);
    }

    fn complete_late(&mut self, invocation: &Invocation, completion: &Completion) {
        self.usual.complete_late(invocation, completion);
    }

    fn exclude(&mut self, f: &str) {
        self.excluded.push(f.to_owned());
        self.usual.exclude(f);
    }

    fn follow_writes(&mut self) {
        self.usual.follow_writes();
    }

    fn preserve_writes(&mut self) {
        self.usual.preserve_writes();
    }

    fn note_read_back(&mut self) {
        self.usual.note_read_back();
    }

    fn note_fault(&mut self) {
        self.usual.note_fault();
    }

    fn retire(&mut self, failed: &str) {
        if matches!(self.state, OpeningState::Playing { .. }) && failed == key(self.attempts) {
            self.is_step_open = false;
            self.state = self.next_attempt();
        }
        self.usual.retire(failed);
    }

    fn scale_weights(&mut self, factors: WeightFactors) {
        self.usual.scale_weights(factors);
    }

    fn emphasize(&mut self, emphasis: Emphasis) {
        self.usual.emphasize(emphasis);
    }

    fn final_reads(&self) -> Vec<Invocation> {
        let read = |attempt| Invocation::on_key("read", key(attempt), Value::Null);
        self.usual.final_reads().into_iter().chain((1..=self.attempts).map(read)).collect()
    }
}

//! The model as a [`Spec`], and the operations of a history as its calls.
//!
//! An answer leads a `Spec` to one state, but a model may leave several with the same result. So the state of the spec
//! is the set of the model's states that are still possible.
//!
//! The methods of a `Spec` cannot fail. If a step cannot be evaluated, they unwind, and the checker reports the key as
//! unknown.

use super::description::Description;
use super::evaluator::{Evaluator, Input, TextId};
use super::program::clipped;
use crate::MISMATCH;
use crate::decode::{self, Decode, Decoded, Response, unknown_function};
use checker::{Call, Postcondition, Precondition, SequentialSpec, Shape, Spec};
use history::{History, Operation, Outcome, parse_value, sets, value_text};
use serde_json::{Value, json};
use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

/// The states in which the model may be.
#[derive(Clone)]
pub(super) struct Possible {
    evaluator: Arc<Evaluator>,
    /// Sorted and never empty.
    pub(super) states: Vec<TextId>,
}

/// An operation of the model.
#[derive(Clone, Debug)]
pub(super) struct Op {
    pub(super) input: Arc<Input>,
    /// The position among the decoded operations.
    position: usize,
    /// Whether the operation never changes the possible states.
    pub(super) is_pure: bool,
}

/// A result, as compact JSON.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Ret {
    /// `None` for a description of several results.
    id: Option<TextId>,
    text: Arc<str>,
    /// The answer, if it contains sets. `text` shows them as lists.
    with_sets: Option<Arc<Value>>,
}

impl Ret {
    /// Returns whether this answer is the model's `result`.
    fn matches(&self, result: TextId, evaluator: &Evaluator) -> bool {
        let Some(answer) = &self.with_sets else { return self.id == Some(result) };
        parse_value(&evaluator.text(result)).is_ok_and(|result| sets::matches(answer, &result))
    }
}

impl Possible {
    /// Returns the states after `op` has returned `ret`, or any result if `ret` is `None`. The list is empty if the
    /// model does not allow that. Returns `None` if a step cannot be evaluated.
    pub(super) fn after(&self, op: &Op, ret: Option<&Ret>) -> Option<Vec<TextId>> {
        let mut states = Vec::new();
        for state in &self.states {
            for (result, next) in &*self.evaluator.outcomes(*state, op.input.id, op.position)? {
                if ret.is_none_or(|ret| ret.matches(*result, &self.evaluator)) {
                    states.push(*next);
                }
            }
        }
        if states.len() > 1 {
            states.sort_unstable();
            states.dedup();
        }
        Some(states)
    }

    /// Returns whether `op` may leave another state when it returns `ret`, or any result if `ret` is `None`.
    pub(super) fn can_change(&self, op: &Op, ret: Option<&Ret>) -> Option<bool> {
        for state in &self.states {
            if self.with_states(vec![*state]).after(op, ret)?.iter().any(|next| next != state) {
                return Some(true);
            }
        }
        Some(false)
    }

    /// Returns the possible results of `op`, sorted.
    pub(super) fn results(&self, op: &Op) -> Option<Vec<TextId>> {
        let mut results = Vec::new();
        for state in &self.states {
            let outcomes = self.evaluator.outcomes(*state, op.input.id, op.position)?;
            results.extend(outcomes.iter().map(|(result, _)| *result));
        }
        results.sort_unstable();
        results.dedup();
        Some(results)
    }

    pub(super) fn with_states(&self, states: Vec<TextId>) -> Self {
        Self { evaluator: Arc::clone(&self.evaluator), states }
    }

    /// Returns the states or results with these numbers as JSON, joined by "or".
    pub(super) fn alternatives(&self, ids: &[TextId]) -> String {
        Vec::from_iter(ids.iter().map(|id| self.evaluator.text(*id))).join(" or ")
    }
}

/// Ends the search of a key, without the message of a panic.
fn interrupt<T>() -> T {
    std::panic::resume_unwind(Box::new("a step of the model could not be evaluated"))
}

impl SequentialSpec for Possible {
    type Op = Op;
    type Ret = Ret;

    /// Returns a description of all possible results. Only explanations use it.
    fn invoke(&mut self, op: &Op) -> Ret {
        let results = self.results(op).unwrap_or_else(interrupt);
        if results.is_empty() {
            return Ret { id: None, text: "nothing at all".into(), with_sets: None };
        }
        self.states = self.after(op, None).unwrap_or_else(interrupt);
        Ret { id: None, text: self.alternatives(&results).into(), with_sets: None }
    }

    fn is_valid_step(&mut self, op: &Op, ret: &Ret) -> bool {
        let states = self.after(op, Some(ret)).unwrap_or_else(interrupt);
        let is_valid = !states.is_empty();
        if is_valid {
            self.states = states;
        }
        is_valid
    }
}

impl Spec for Possible {
    fn describe(op: &Op, ret: Option<&Ret>) -> String {
        describe(&op.input.text, ret.map(|ret| &*ret.text))
    }

    fn describe_state(&self) -> String {
        clipped(&self.alternatives(&self.states))
    }

    fn heap_bytes(&self) -> u64 {
        size_of_val(&self.states[..]) as u64
    }

    fn successors(&self, op: &Op) -> Vec<Self> {
        let states = self.after(op, None).unwrap_or_else(interrupt);
        states.into_iter().map(|state| self.with_states(vec![state])).collect()
    }

    fn shape(op: &Op, _: Option<&Ret>) -> Shape<Self> {
        let leaves = if op.is_pure { Postcondition::Unchanged } else { Postcondition::Unclear };
        Shape { needs: Precondition::Unclear, leaves }
    }
}

/// Makes a function with its argument known to the evaluator; see [`Evaluator::input`].
pub(super) fn input(
    description: &Description,
    evaluator: &Evaluator,
    f: &str,
    argument: &Value,
    may_happen: bool,
) -> (Arc<Input>, usize) {
    // The end of a step's JSON object. The evaluator puts `{"state":…` in front of it.
    let fields = [",\"f\":", &value_text(&f.into()), ",\"value\":", &value_text(argument), "}"];
    let describe = || (call_text(f, argument), description.reads.contains(&f));
    evaluator.input(fields.concat(), may_happen, describe)
}

/// Describes a function with its argument: `list`, `cancel 3`.
pub(super) fn call_text(f: &str, argument: &Value) -> String {
    if argument.is_null() {
        f.to_owned()
    } else {
        format!("{f} {}", clipped(&value_text(argument)))
    }
}

/// Describes a call with its result, if that is known.
pub(super) fn describe(call: &str, result: Option<&str>) -> String {
    result.map_or_else(|| call.to_owned(), |result| format!("{call} → {}", clipped(result)))
}

/// Converts the operations of one history.
pub(super) struct Decoder<'a> {
    description: &'a Description,
    evaluator: &'a Arc<Evaluator>,
    pub(super) history: &'a History,
    /// Whether the search may assume that reads leave the possible states as they are.
    pub(super) has_pure_reads: bool,
}

impl<'a> Decoder<'a> {
    pub(super) fn new(
        description: &'a Description,
        evaluator: &'a Arc<Evaluator>,
        history: &'a History,
    ) -> Self {
        Self { description, evaluator, history, has_pure_reads: !description.reads.is_empty() }
    }

    fn state(&self, value: &Value) -> Possible {
        let states = vec![self.evaluator.intern(&value_text(value))];
        Possible { evaluator: Arc::clone(self.evaluator), states }
    }

    /// Returns the initial state of the keys that have none of their own. A history may state one, and a counterexample
    /// without keys that leaves out earlier operations always does, even if it is null.
    pub(super) fn start(&self) -> Possible {
        let header = &self.history.header;
        let is_excerpt = header.earlier_operations > 0 && header.initial_values.is_empty();
        let is_stated = is_excerpt || !header.initial.is_null();
        self.state(if is_stated { &header.initial } else { &self.description.initial })
    }

    pub(super) fn start_of(&self, key: Option<&str>) -> Possible {
        let own = key.and_then(|key| self.history.header.initial_values.get(key));
        own.map_or_else(|| self.start(), |value| self.state(value))
    }

    /// Returns the calls of these operations, sorted by start.
    pub(super) fn calls(&self, operations: &[&Operation]) -> Vec<Call<Possible>> {
        let call = |operation: &&Operation| match decode::call(self, operation) {
            Ok(Decoded::Call(call)) => Some(call),
            _ => None,
        };
        let mut calls = Vec::from_iter(operations.iter().filter_map(call));
        calls.sort_by_key(|call| (call.start, call.index));
        calls
    }

    /// Returns whether an operation neither happened nor observed anything.
    fn is_void(&self, operation: &Operation) -> bool {
        match &operation.outcome {
            Outcome::Ok { value, .. } => {
                self.history.null_reads_are_unknown && operation.f == "read" && value.is_null()
            }
            Outcome::Fail { error, .. } => error.as_deref() != Some(MISMATCH),
            Outcome::Info { .. } => false,
        }
    }
}

impl Decode for Decoder<'_> {
    type Spec = Possible;

    fn op(&self, operation: &Operation) -> Result<Op, String> {
        let f = operation.f.as_str();
        let functions = self.description.functions;
        if !functions.is_empty() && !functions.contains(&f) {
            return Err(unknown_function(operation, functions));
        }
        let may_happen = !self.is_void(operation);
        let (input, position) =
            input(self.description, self.evaluator, f, &operation.input, may_happen);
        Ok(Op { is_pure: input.is_read && self.has_pure_reads, input, position })
    }

    fn response(&self, operation: &Operation, _: &Op) -> Result<Response<Ret>, String> {
        let result = match &operation.outcome {
            _ if self.is_void(operation) => return Ok(Response::DidNotHappen),
            Outcome::Info { .. } => return Ok(Response::Unknown),
            Outcome::Ok { value, .. } => value,
            // Every failure other than a mismatch is void.
            Outcome::Fail { .. } => &json!(MISMATCH),
        };
        // The text shows sets as lists. An answer with sets is also kept whole, for the comparison
        // with the model's results.
        let mut listed = result.clone();
        sets::to_lists(&mut listed);
        let with_sets = (listed != *result).then(|| Arc::new(result.clone()));
        let id = self.evaluator.intern(&value_text(&listed));
        Ok(Response::Answer(Ret { id: Some(id), text: self.evaluator.text(id), with_sets }))
    }

    fn initial_state(&self, value: &Value) -> Result<Possible, String> {
        Ok(self.state(value))
    }
}

impl PartialEq for Possible {
    fn eq(&self, other: &Self) -> bool {
        self.states == other.states
    }
}

impl Eq for Possible {}

impl Hash for Possible {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.states.hash(hasher);
    }
}

impl fmt::Debug for Possible {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.states.fmt(f)
    }
}

impl PartialEq for Op {
    fn eq(&self, other: &Self) -> bool {
        self.input.id == other.input.id
    }
}

impl Eq for Op {}

impl Hash for Op {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.input.id.hash(hasher);
    }
}

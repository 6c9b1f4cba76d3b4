//! An invocation paired with its completion.
//!
//! An operation replaces its two events. The conversion is lossless, because counterexamples are
//! written from operations. A few events carry data that has no field in [`Operation`]. That data
//! is boxed separately, to keep operations small.

use crate::{Event, Kind, Name, Nanos, NodeId, Process};
use serde_json::Value;

/// One operation: its invocation and its outcome.
#[derive(Clone, Debug, PartialEq)]
pub struct Operation {
    /// The index of the invocation, which identifies the operation everywhere.
    pub index: u64,
    /// The process that invoked the operation. A process is sequential.
    pub process: Process,
    /// The function, such as `read`.
    pub f: Name,
    /// The key, in a workload with keys.
    pub key: Option<Name>,
    /// The argument.
    pub input: Value,
    /// The node that received the request, or the node that answered last.
    pub node: Option<NodeId>,
    /// The time of the invocation.
    pub invoked: Nanos,
    /// When the operation started: a timestamp in native histories, and usually a position in
    /// foreign ones (see [`Order`](crate::Order)).
    pub start: u64,
    /// When the operation ended, in the same unit as `start`. `None` if the outcome is unknown.
    pub end: Option<u64>,
    /// How the operation ended.
    pub outcome: Outcome,
    /// Rarely needed event data. `None` for most operations.
    pub unusual: Option<Box<Unusual>>,
}

/// Event data that has no field in [`Operation`]. It does not affect the verdict.
///
/// Most operations do not need this. Usually both events have the node [`Operation::node`], a fail
/// or info repeats the argument, and only a fail or info has an error.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Unusual {
    /// The node in the invocation.
    pub asked: Option<NodeId>,
    /// The node in the completion.
    pub answered: Option<NodeId>,
    /// The value in a fail or info. `None` for an ok, because [`Outcome::Ok`] contains its answer.
    pub value: Option<Value>,
    /// The error in the invocation.
    pub asked_error: Option<Name>,
    /// The error in an ok.
    pub ok_error: Option<Name>,
}

/// How an operation ended.
#[derive(Clone, Debug, PartialEq)]
pub enum Outcome {
    /// The operation happened, with this answer.
    Ok {
        /// The index of the completion.
        index: u64,
        /// When the client received the answer.
        time: Nanos,
        /// The answer.
        value: Value,
    },
    /// The operation certainly did not happen.
    Fail {
        /// The index of the completion.
        index: u64,
        /// When the client received the answer.
        time: Nanos,
        /// The error code. `mismatch` means that a compare-and-set found another value. Other codes
        /// say nothing about the state.
        error: Option<Name>,
    },
    /// The operation may or may not have happened. An operation without a completion has this
    /// outcome too. Then `index` is `None`.
    Info {
        /// The index of the completion. `None` if the history ends without one.
        index: Option<u64>,
        /// The time at which the caller gave up.
        time: Option<Nanos>,
        /// The error code.
        error: Option<Name>,
    },
}

impl Operation {
    /// Returns the answer, if the operation happened.
    pub(crate) fn answer(&self) -> Option<&Value> {
        match &self.outcome {
            Outcome::Ok { value, .. } => Some(value),
            Outcome::Fail { .. } | Outcome::Info { .. } => None,
        }
    }

    pub(crate) fn answer_mut(&mut self) -> Option<&mut Value> {
        match &mut self.outcome {
            Outcome::Ok { value, .. } => Some(value),
            Outcome::Fail { .. } | Outcome::Info { .. } => None,
        }
    }

    /// Returns the invocation as it was recorded.
    pub(crate) fn invocation(&self) -> Event {
        let unusual = self.unusual.as_deref();
        Event {
            index: self.index,
            time: self.invoked,
            process: self.process,
            kind: Kind::Invoke,
            f: self.f.to_string(),
            key: self.key.as_deref().map(str::to_owned),
            value: self.input.clone(),
            // `unusual`, if present, holds the node and the error that the invocation itself had.
            node: unusual.map_or(self.node, |unusual| unusual.asked),
            error: unusual.and_then(|unusual| unusual.asked_error.as_deref()).map(str::to_owned),
        }
    }

    /// Returns the completion as it was recorded, or `None` if there was none.
    pub(crate) fn completion(&self) -> Option<Event> {
        let unusual = self.unusual.as_deref();
        // A fail or an info repeats the input, unless it was recorded with another value.
        let value_or_input =
            || unusual.and_then(|unusual| unusual.value.as_ref()).unwrap_or(&self.input);

        let (kind, index, time, value, error) = match &self.outcome {
            Outcome::Ok { index, time, value } => {
                let error = unusual.and_then(|unusual| unusual.ok_error.as_ref());
                (Kind::Ok, *index, *time, value, error)
            }
            Outcome::Fail { index, time, error } => {
                (Kind::Fail, *index, *time, value_or_input(), error.as_ref())
            }
            Outcome::Info { index, time, error } => {
                // An operation that never completed is an info without an index and a time.
                (Kind::Info, (*index)?, (*time)?, value_or_input(), error.as_ref())
            }
        };

        Some(Event {
            index,
            time,
            kind,
            value: value.clone(),
            node: unusual.map_or(self.node, |unusual| unusual.answered),
            error: error.map(Name::to_string),
            ..self.invocation()
        })
    }
}

//! Judges a history while it is recorded.
//!
//! A workload that supports this provides an [`OnlineJudge`], which receives every event of the run
//! and hides the types of the spec from the caller. Each event is converted to a possibly
//! incomplete operation, so the workload's decoder works as it does for a complete history.

use crate::DecodeError;
use crate::decode::Decoded;
use checker::online::{Checker, Notice, Refusal};
use checker::{Call, Limits, Spec};
use history::{Event, Kind, Name, Nanos, Operation, Outcome, Process};
use std::collections::HashMap;

/// Judges a history while it is recorded. There are no false alarms: once the history is invalid, no later event can
/// make it valid. The judge does not explain violations.
pub trait OnlineJudge: Send {
    /// Processes the next event.
    ///
    /// # Errors
    /// [`OnlineError`] if the event does not belong to the workload, or cannot follow the previous events. The judge
    /// cannot be used after that.
    fn push(&mut self, event: &Event) -> Result<(), OnlineError>;

    /// Advances the judge's clock: all future events will be at `now` or later. This adds nothing
    /// to the history, but lets the judge find violations sooner.
    ///
    /// # Errors
    /// [`OnlineError`] if an earlier event was later than `now`.
    fn wait(&mut self, now: Nanos) -> Result<(), OnlineError>;

    /// Returns whether the history is invalid, regardless of future events.
    fn is_violated(&self) -> bool;
}

/// The reason why a history cannot be judged any further.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OnlineError {
    /// An operation does not belong to the workload.
    #[error(transparent)]
    Decode(#[from] DecodeError),
    /// An event cannot follow the previous events.
    #[error(transparent)]
    Refused(#[from] Refusal),
}

/// Converts an operation to a call.
pub(crate) type Decoder<S> = Box<dyn Fn(&Operation) -> Result<Decoded<S>, DecodeError> + Send>;

/// An online checker with the decoder of a workload.
pub(crate) struct DecodingJudge<S: Spec> {
    checker: Checker<S>,
    decode: Decoder<S>,
    /// The open operations, by process.
    open: HashMap<u64, Operation>,
    /// Whether an impossible answer was seen, which makes the history invalid regardless of future
    /// events.
    has_impossible_answer: bool,
}

impl<S: Spec> DecodingJudge<S> {
    pub(crate) fn new(initial: S, limits: Limits, decode: Decoder<S>) -> Self {
        let checker = Checker::new(initial, limits);
        Self { checker, decode, open: HashMap::new(), has_impossible_answer: false }
    }

    fn start(&mut self, process: u64, event: &Event) -> Result<(), OnlineError> {
        let operation = Operation {
            index: event.index,
            process: event.process,
            f: event.f.as_str().into(),
            key: event.key.as_deref().map(Into::into),
            input: event.value.clone(),
            node: event.node,
            invoked: event.time,
            start: event.time.0,
            end: None,
            outcome: Outcome::Info { index: None, time: None, error: None },
            unusual: None,
        };
        // The decoder converts an open operation to a call without an answer.
        if let Decoded::Call(Call { index, start: time, op, .. }) = (self.decode)(&operation)? {
            self.checker.push(Notice::Invoke { index, process, time, op })?;
            self.open.insert(process, operation);
        }
        Ok(())
    }

    fn end(&mut self, process: u64, event: &Event) -> Result<(), OnlineError> {
        let mut operation = self.open.remove(&process).ok_or(Refusal::Idle { process })?;
        let index = event.index;
        let time = event.time;
        let error = event.error.as_deref().map(Name::from);
        (operation.end, operation.outcome) = match event.kind {
            Kind::Ok => (Some(time.0), Outcome::Ok { index, time, value: event.value.clone() }),
            Kind::Fail => (Some(time.0), Outcome::Fail { index, time, error }),
            Kind::Info | Kind::Invoke => {
                (None, Outcome::Info { index: Some(index), time: Some(time), error })
            }
        };

        let notice = match (self.decode)(&operation)? {
            Decoded::Call(Call { answer: Some(answer), .. }) => {
                Notice::Return { process, time: answer.end, ret: answer.ret }
            }
            Decoded::Call(_) => Notice::Unknown { process },
            Decoded::DidNotHappen => Notice::Fail { process },
            Decoded::Impossible(..) => {
                self.has_impossible_answer = true;
                return Ok(());
            }
        };
        Ok(self.checker.push(notice)?)
    }
}

impl<S: Spec> OnlineJudge for DecodingJudge<S> {
    fn push(&mut self, event: &Event) -> Result<(), OnlineError> {
        if self.has_impossible_answer {
            return Ok(());
        }
        match (event.process, event.kind) {
            (Process::Nemesis, _) => Ok(()),
            (Process::Client(process), Kind::Invoke) => self.start(process, event),
            (Process::Client(process), _) => self.end(process, event),
        }
    }

    fn wait(&mut self, now: Nanos) -> Result<(), OnlineError> {
        Ok(self.checker.push(Notice::Wait { time: now.0 })?)
    }

    fn is_violated(&self) -> bool {
        self.has_impossible_answer || self.checker.violation().is_some()
    }
}

#[cfg(test)]
mod tests;

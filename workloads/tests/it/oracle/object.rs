//! The trait for the reference objects that random histories are recorded from.

use super::random::Random;

/// An operation: a function, the key if the object has keys, and the input as JSON text.
#[derive(Clone, Debug)]
pub(crate) struct Operation {
    pub(crate) f: &'static str,
    pub(crate) key: Option<&'static str>,
    pub(crate) input: String,
    /// The process that invoked the operation. It owns the locks that it acquires.
    pub(crate) process: usize,
}

/// The answer of an operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Answer {
    /// `ok` with this value as JSON text.
    Ok(String),
    /// `fail`, because a compare-and-set found another value.
    Mismatch,
}

/// A simple sequential object.
pub(crate) trait Object: Clone + Default {
    /// Draws the next operation of a process.
    fn draw(process: usize, draw: &mut Random) -> Operation;

    /// Performs an operation and returns its answer. Returns `None` if the operation would block,
    /// for example for a lock that is held.
    fn call(&mut self, operation: &Operation) -> Option<Answer>;

    /// Performs an operation if `answer` is a possible answer to it. Returns whether it is.
    fn accepts(&mut self, operation: &Operation, answer: &Answer) -> bool {
        self.call(operation).as_ref() == Some(answer)
    }

    /// Performs an operation with an unknown outcome. Returns false if the operation is not
    /// possible now.
    fn carries_out(&mut self, operation: &Operation) -> bool {
        self.call(operation).is_some()
    }

    /// Draws an answer that would be plausible in another state.
    fn wrong_answer(operation: &Operation, draw: &mut Random) -> Option<Answer>;
}

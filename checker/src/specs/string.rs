//! A string that can be written, appended to and read, like one key in Porcupine's key-value logs.
//!
//! The result of an append depends on the string before it. If each part of a string can be traced
//! to one call, the reads reveal that earlier string, and the history can be checked without a
//! search (`fast::string`). Other histories are checked by the general search, which stays small
//! because each read shows the whole string.

use crate::fast::string::string;
use crate::{Budget, Call, Finding, Halt, Postcondition, Precondition, Shape, Spec};
use stateright::semantics::SequentialSpec;

/// The string.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Text(pub String);

/// An operation on a string.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Op {
    /// Reads the string.
    Read,
    /// Replaces the string.
    Write(String),
    /// Appends this text.
    Append(String),
}

/// An answer of a string.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Ret {
    /// The answer to a read.
    Value(String),
    /// The answer to a write or an append.
    Done,
}

impl SequentialSpec for Text {
    type Op = Op;
    type Ret = Ret;

    fn invoke(&mut self, op: &Op) -> Ret {
        match op {
            Op::Read => return Ret::Value(self.0.clone()),
            Op::Write(text) => self.0.clone_from(text),
            Op::Append(text) => self.0.push_str(text),
        }
        Ret::Done
    }

    fn is_valid_step(&mut self, op: &Op, ret: &Ret) -> bool {
        match (op, ret) {
            (Op::Read, Ret::Value(value)) => self.0 == *value,
            _ => self.invoke(op) == *ret,
        }
    }
}

impl Spec for Text {
    fn describe(op: &Op, ret: Option<&Ret>) -> String {
        match (op, ret) {
            (Op::Read, Some(Ret::Value(value))) => format!("read → {value:?}"),
            (Op::Read, None) => "read".to_owned(),
            (Op::Write(text), None | Some(Ret::Done)) => format!("write {text:?}"),
            (Op::Append(text), None | Some(Ret::Done)) => format!("append {text:?}"),
            (_, Some(other)) => format!("{} → {other:?}", Self::describe(op, None)),
        }
    }

    fn describe_state(&self) -> String {
        format!("{:?}", self.0)
    }

    fn heap_bytes(&self) -> u64 {
        self.0.len() as u64
    }

    fn specialised(
        &self,
        calls: &[Call<Self>],
        certify: bool,
        budget: &mut Budget<'_>,
    ) -> Result<Finding, Halt> {
        string(self, calls, certify, budget)
    }

    fn shape(op: &Op, ret: Option<&Ret>) -> Shape<Self> {
        let (needs, leaves) = match (op, ret) {
            (Op::Read, Some(Ret::Value(value))) => {
                (Precondition::Exactly(Self(value.clone())), Postcondition::Unchanged)
            }
            (Op::Read, None) => (Precondition::Nothing, Postcondition::Unchanged),
            (Op::Write(text), None | Some(Ret::Done)) => {
                (Precondition::Nothing, Postcondition::Always(Self(text.clone())))
            }
            (Op::Append(_), None | Some(Ret::Done)) => {
                (Precondition::Nothing, Postcondition::Unclear)
            }
            // The answer is of the wrong kind for this operation, which is never legal. The general
            // search finds that when it tries the call.
            _ => (Precondition::Unclear, Postcondition::Unclear),
        };
        Shape { needs, leaves }
    }
}

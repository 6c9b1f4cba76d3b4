//! Registers, one per key: read, write, compare-and-set and delete.

use super::{Decode, Response, acknowledged, answer, response_without_answer, unknown_function};
use crate::promise::shortened;
use crate::{Datum, DecodeError, JudgeOptions, MISMATCH};
use checker::CheckResult;
use checker::specs::register::{Op, Register, Ret};
use history::{History, Operation, Outcome};
use serde_json::Value;

/// Converts operations on registers.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RegisterDecoder {
    /// The functions of the workload.
    pub(crate) functions: &'static [&'static str],
}

impl RegisterDecoder {
    /// Decides whether every key is linearizable.
    pub(crate) fn judge(
        &self,
        history: &History,
        options: &JudgeOptions<'_>,
    ) -> Result<CheckResult, DecodeError> {
        super::judge(self, &Register(Datum::from_json(&history.header.initial)), history, options)
    }
}

impl Decode for RegisterDecoder {
    type Spec = Register<Datum>;

    fn op(&self, operation: &Operation) -> Result<Op<Datum>, String> {
        let input = &operation.input;
        match operation.f.as_str() {
            "read" => Ok(Op::Read),
            // A read of a deleted key returns null, so a write of null deletes the key.
            "write" => Ok(Datum::from_json(input).map_or(Op::Delete, Op::Write)),
            "cas" => match input.as_array().map(Vec::as_slice) {
                Some([from, to]) => match Datum::from_json(to) {
                    Some(to) => Ok(Op::Cas(Datum::from_json(from), to)),
                    None => Err("a cas cannot write null".to_owned()),
                },
                _ => {
                    Err(format!("the value of a cas must be [from, to], not {}", shortened(input)))
                }
            },
            "delete" if self.functions.contains(&"delete") => Ok(Op::Delete),
            _ => Err(unknown_function(operation, self.functions)),
        }
    }

    fn initial_state(&self, value: &Value) -> Result<Register<Datum>, String> {
        Ok(Register(Datum::from_json(value)))
    }

    fn response(
        &self,
        operation: &Operation,
        op: &Op<Datum>,
    ) -> Result<Response<Ret<Datum>>, String> {
        match (op, &operation.outcome) {
            (Op::Read, _) => Ok(match answer(operation) {
                None => response_without_answer(operation),
                Some(value) => Response::Answer(Ret::Value(Datum::from_json(value))),
            }),
            (Op::Write(_) | Op::Delete, _) => acknowledged(operation, Ret::Done),
            (Op::Cas(..), Outcome::Fail { error, .. }) if error.as_deref() == Some(MISMATCH) => {
                Ok(Response::Answer(Ret::Mismatch))
            }
            // An answer of `false` is ambiguous: it may or may not mean that nothing was written.
            // So `acknowledged` refuses it.
            (Op::Cas(..), _) => acknowledged(operation, Ret::Swapped),
        }
    }
}

#[cfg(test)]
#[path = "tests.rs"]
mod tests;

//! Locks: `acquire` returns a fencing token or null, and `release` frees the lock. A lock belongs
//! to the process that acquired it.

use super::{
    Decode, Response, acknowledged, answer, counter::number, response_without_answer,
    unknown_function,
};
use checker::specs::lock::{Lock, Op, Ret};
use history::{Operation, Process};

pub(crate) const FUNCTIONS: &[&str] = &["acquire", "release"];

/// Converts operations on locks, one lock per key.
pub(crate) struct LockDecoder;

impl Decode for LockDecoder {
    type Spec = Lock;

    fn op(&self, operation: &Operation) -> Result<Op, String> {
        let Process::Client(owner) = operation.process else {
            return Err("the nemesis owns no lock".to_owned());
        };
        match operation.f.as_str() {
            "acquire" => Ok(Op::Acquire(owner)),
            "release" => Ok(Op::Release(owner)),
            _ => Err(unknown_function(operation, FUNCTIONS)),
        }
    }

    fn response(&self, operation: &Operation, op: &Op) -> Result<Response<Ret>, String> {
        match (op, answer(operation)) {
            (_, None) => Ok(response_without_answer(operation)),
            (Op::Release(_), Some(_)) => acknowledged(operation, Ret::Done),
            // These answers grant the lock without a fencing token.
            (Op::Acquire(_), Some(value))
                if value.is_null()
                    || *value == operation.input
                    || *value == serde_json::Value::Bool(true) =>
            {
                Ok(Response::Answer(Ret::Token(None)))
            }
            // A decimal or a quoted number is a wrong token. Any other text may name the holder, so the last
            // arm refuses it with an error instead of reporting a violation.
            (Op::Acquire(_), Some(value))
                if value.is_f64()
                    || value.as_str().is_some_and(|text| text.parse::<f64>().is_ok()) =>
            {
                Ok(Response::Impossible("is not a whole number".to_owned()))
            }
            (Op::Acquire(_), Some(value)) => {
                let token = number(value, "the fencing token of an acquire")?;
                Ok(Response::Answer(Ret::Token(Some(token))))
            }
        }
    }
}

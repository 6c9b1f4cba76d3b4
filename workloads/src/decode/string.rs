//! Strings, one per key: `read`, `write` and `append`.

use super::{Decode, Response, acknowledged, answer, response_without_answer, unknown_function};
use checker::specs::string::{Op, Ret, Text};
use history::Operation;
use serde_json::Value;

pub(crate) const FUNCTIONS: &[&str] = &["read", "write", "append"];

/// Converts operations on strings, one string per key.
pub(crate) struct StringDecoder;

impl Decode for StringDecoder {
    type Spec = Text;

    fn op(&self, operation: &Operation) -> Result<Op, String> {
        let input = || text(&operation.input, "the value");
        match operation.f.as_str() {
            "read" => Ok(Op::Read),
            "write" => Ok(Op::Write(input()?)),
            "append" => Ok(Op::Append(input()?)),
            _ => Err(unknown_function(operation, FUNCTIONS)),
        }
    }

    fn initial_state(&self, value: &Value) -> Result<Text, String> {
        text(value, "the initial value").map(Text)
    }

    fn response(&self, operation: &Operation, op: &Op) -> Result<Response<Ret>, String> {
        match (op, answer(operation)) {
            (_, None) => Ok(response_without_answer(operation)),
            (Op::Read, Some(value)) => Ok(match text(value, "the answer of a read") {
                Ok(text) => Response::Answer(Ret::Value(text)),
                Err(_) => Response::Impossible("is not a string".to_owned()),
            }),
            (Op::Write(_) | Op::Append(_), Some(_)) => acknowledged(operation, Ret::Done),
        }
    }
}

/// Converts a string. Null counts as the empty string.
pub(crate) fn text(value: &Value, what: &str) -> Result<String, String> {
    match value {
        Value::Null => Ok(String::new()),
        Value::String(text) => Ok(text.clone()),
        other => Err(format!("{what} must be a string, not {other}")),
    }
}

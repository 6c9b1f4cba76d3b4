//! Counters: `add` adds a number, and `read` returns the sum.

use super::{Decode, Response, acknowledged, answer, response_without_answer, unknown_function};
use crate::promise::shortened;
use checker::specs::counter::{Counter, Op, Ret};
use history::{Operation, value_text};
use serde_json::Value;

pub(crate) const FUNCTIONS: &[&str] = &["add", "read"];

/// The maximum amount of one add. No history is long enough for such adds to overflow a 64-bit
/// counter.
const MOST: u64 = 1 << 31;

/// Converts operations on counters, one counter per key.
pub(crate) struct CounterDecoder;

impl Decode for CounterDecoder {
    type Spec = Counter;

    fn op(&self, operation: &Operation) -> Result<Op, String> {
        match operation.f.as_str() {
            "add" => match number(&operation.input, "the value of an add")? {
                amount if amount.unsigned_abs() > MOST => Err(format!(
                    "sums of amounts such as {amount} may not fit into 64 bits; amounts up to {MOST} are judged"
                )),
                amount => Ok(Op::Add(amount)),
            },
            "read" => Ok(Op::Read),
            _ => Err(unknown_function(operation, FUNCTIONS)),
        }
    }

    fn initial_state(&self, value: &Value) -> Result<Counter, String> {
        Ok(Counter(number(value, "the initial value of a counter")?))
    }

    fn response(&self, operation: &Operation, op: &Op) -> Result<Response<Ret>, String> {
        match (op, answer(operation)) {
            (_, None) => Ok(response_without_answer(operation)),
            (Op::Add(_), Some(_)) => acknowledged(operation, Ret::Done),
            (Op::Read, Some(value)) => Ok(match sum(value).map(i64::try_from) {
                Ok(Ok(sum)) => Response::Answer(Ret::Value(sum)),
                Ok(Err(_)) => {
                    Response::Impossible("is larger than any sum of these adds".to_owned())
                }
                Err(why) => Response::Impossible(why.to_owned()),
            }),
        }
    }
}

/// Converts the initial value in a header. Null is 0.
pub(crate) fn initial_sum(value: &Value) -> Result<i64, String> {
    if value.is_null() { Ok(0) } else { number(value, "the initial value of a counter") }
}

/// Converts an integer.
pub(crate) fn number(value: &Value, what: &str) -> Result<i64, String> {
    value.as_i64().ok_or_else(|| format!("{what} must be a whole number, not {}", shortened(value)))
}

/// Converts the sum that a read shows. The error says why the answer is impossible. A counter that was never written
/// may show null, and 5.0 equals 5.
pub(crate) fn sum(answer: &Value) -> Result<i128, &'static str> {
    /// The bound up to which a double represents every integer exactly.
    const EXACT: f64 = 9_007_199_254_740_992.0;
    let number = match answer {
        Value::Null => return Ok(0),
        Value::Number(number) => number,
        // Numbers that neither a 64-bit integer nor a double can represent are wrapped in objects.
        Value::Object(_) => {
            let text = value_text(answer);
            return Err(match text.trim_start_matches('-').parse::<f64>() {
                Ok(_) if text.contains('.') => "is not a whole number",
                Ok(_) => "is larger than any sum of these adds",
                Err(_) => "is not a number",
            });
        }
        _ => return Err("is not a number"),
    };

    let whole = number.as_i64().map(i128::from).or(number.as_u64().map(i128::from));
    match (whole, number.as_f64()) {
        (Some(sum), _) => Ok(sum),
        (None, Some(sum)) if sum.abs() <= EXACT && sum.fract() == 0.0 => Ok(sum as i128),
        (None, Some(sum)) if sum.abs() > EXACT => Err("is larger than any sum of these adds"),
        _ => Err("is not a whole number"),
    }
}

#[cfg(test)]
mod tests {
    use crate::promise::tests::{Line, read};

    #[test]
    fn sums_that_may_not_fit_are_refused() {
        let largest = "9223372036854775807";
        let refused = read("counter", &[Line::Ok("add", largest, largest)]);
        let error = refused.expect_err("it makes no sense").to_string();
        assert!(error.contains("64 bits"), "{error}");
    }
}

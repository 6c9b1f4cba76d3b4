//! Transactions on lists. A `txn` consists of the micro-operations `["append", key, value]` and `["r", key, null]`, or
//! just `["r", key]`. In the `ok` of the transaction, the reads contain the values that they returned.
//!
//! If every transaction uses a single list, each list is judged separately. Otherwise all lists are judged together,
//! which checks strict serializability. If the operations also have keys, each key is judged in this way.

use super::{Decode, Response, answer, datum, elements, response_without_answer, unknown_function};
use crate::Datum;
use crate::promise::shortened;
use checker::Spec;
use checker::specs::list::{Micro, Reads, Transactions};
use history::{Operation, key_text};
use serde_json::Value;
use std::collections::BTreeMap;

pub(crate) const FUNCTIONS: &[&str] = &["txn"];

/// Converts transactions on lists.
pub(crate) struct ListDecoder {
    /// Whether every transaction uses a single list.
    pub(crate) by_key: bool,
}

impl ListDecoder {
    /// Checks whether each list can be judged separately.
    pub(crate) fn of(operations: &[Operation]) -> Self {
        let one_key = |operation: &Operation| {
            Self { by_key: true }.op(operation).is_ok_and(|op| Transactions::key(&op).is_some())
        };
        Self { by_key: operations.iter().all(one_key) }
    }
}

impl Decode for ListDecoder {
    type Spec = Transactions<Datum>;

    /// Returns the empty state. The caller has already refused lists that do not start empty.
    fn initial_state(&self, _value: &Value) -> Result<Self::Spec, String> {
        Ok(Transactions(BTreeMap::new()))
    }

    fn op(&self, operation: &Operation) -> Result<Vec<Micro<Datum>>, String> {
        if operation.f.as_str() != "txn" {
            return Err(unknown_function(operation, FUNCTIONS));
        }
        micros(&operation.input)?.iter().map(micro).collect()
    }

    fn response(
        &self,
        operation: &Operation,
        op: &Vec<Micro<Datum>>,
    ) -> Result<Response<Reads<Datum>>, String> {
        let Some(value) = answer(operation) else { return Ok(response_without_answer(operation)) };
        let is_read = |micro: &Micro<Datum>| matches!(micro, Micro::Read(_));
        Ok(match (value, op.iter().any(is_read)) {
            // The results of the reads are unknown.
            (Value::Null, true) => Response::Unknown,
            (Value::Null, false) => Response::Answer(Vec::new()),
            _ => reads(value, op).map_or_else(Response::Impossible, Response::Answer),
        })
    }

    fn key(&self, operation: &Operation) -> Option<String> {
        // Lists with the same name under two keys are different lists.
        let own = operation.key.as_ref().map(ToString::to_string);
        if !self.by_key {
            return own;
        }
        let op = self.op(operation).ok();
        match (own, op.and_then(|op| Transactions::key(&op))) {
            (Some(own), Some(list)) => Some(format!("{own}, list {list}")),
            (own, list) => list.or(own),
        }
    }

    fn uses_recorded_key(&self) -> bool {
        false
    }
}

/// Returns the values that the reads of a transaction show. The error says why the answer does not
/// fit the transaction.
fn reads(answer: &Value, op: &[Micro<Datum>]) -> Result<Reads<Datum>, String> {
    let Some(answers) = answer.as_array() else {
        return Err("is not a list of micro-operations".to_owned());
    };
    if answers.len() != op.len() {
        return Err(format!("answers {} micro-operations, not {}", answers.len(), op.len()));
    }

    let mut reads = Vec::new();
    for (number, (answered, asked)) in (1..).zip(answers.iter().zip(op)) {
        let lacks_result = answered.get(2).is_none();
        if lacks_result || micro(answered).ok().as_ref() != Some(asked) {
            return Err(format!(
                "answers {}, which is not its micro-operation {number}",
                shortened(answered)
            ));
        }

        if let Micro::Read(_) = asked {
            // Some systems answer null for a list that was never appended to.
            let list = elements(&answered[2]);
            reads.push(
                list.map_err(|why| format!("reads {}, which {why}", shortened(&answered[2])))?,
            );
        }
    }
    Ok(reads)
}

fn micros(value: &Value) -> Result<&Vec<Value>, String> {
    let expected = || {
        format!("the value of a txn must be a list of micro-operations, not {}", shortened(value))
    };
    value.as_array().ok_or_else(expected)
}

fn micro(value: &Value) -> Result<Micro<Datum>, String> {
    let parts = value.as_array().map(Vec::as_slice);
    match parts {
        Some([Value::String(f), name] | [Value::String(f), name, _]) if f == "r" => {
            Ok(Micro::Read(key_text(name).into()))
        }
        Some([Value::String(f), name, item]) if f == "append" => {
            Ok(Micro::Append(key_text(name).into(), datum(item, "an element of a list")?))
        }
        _ => Err(format!(
            "a micro-operation is [\"r\", key, null] or [\"append\", key, value], not {}",
            shortened(value)
        )),
    }
}

#[cfg(test)]
mod tests {
    use crate::by_name;
    use crate::promise::tests::options;
    use checker::Verdict;
    use history::read_jsonl;

    fn verdict(lines: &[&str]) -> Verdict {
        let text = format!("{{\"history\":1,\"workload\":\"append\"}}\n{}\n", lines.join("\n"));
        let history = read_jsonl(text.as_bytes()).expect("a history");
        let append = by_name("append").expect("it is listed");
        append.judge(&history, &options()).expect("it makes sense").ruling
    }

    #[test]
    fn a_short_read_is_accepted_where_repeated_appends_need_the_search() {
        let lines = [
            r#"{"index":0,"time":0,"process":0,"type":"invoke","f":"txn","value":[["append","x",1]]}"#,
            r#"{"index":1,"time":1,"process":0,"type":"ok","f":"txn","value":[["append","x",1]]}"#,
            r#"{"index":2,"time":2,"process":0,"type":"invoke","f":"txn","value":[["append","x",1]]}"#,
            r#"{"index":3,"time":3,"process":0,"type":"ok","f":"txn","value":[["append","x",1]]}"#,
            r#"{"index":4,"time":4,"process":0,"type":"invoke","f":"txn","value":[["r","x"]]}"#,
            r#"{"index":5,"time":5,"process":0,"type":"ok","f":"txn","value":[["r","x",[1,1]]]}"#,
        ];
        assert_eq!(verdict(&lines), Verdict::Valid);
    }

    #[test]
    fn lists_of_one_name_under_two_keys_are_two_lists() {
        let append = [
            r#"{"index":0,"time":0,"process":0,"type":"invoke","f":"txn","key":"a","value":[["append","x",1]]}"#,
            r#"{"index":1,"time":1,"process":0,"type":"ok","f":"txn","key":"a","value":[["append","x",1]]}"#,
        ];
        let read = |key: &str| {
            let line = |index: u64, kind: &str, list: &str| {
                format!(
                    r#"{{"index":{index},"time":{index},"process":1,"type":"{kind}","f":"txn","key":"{key}","value":[["r","x",{list}]]}}"#
                )
            };
            [line(2, "invoke", "null"), line(3, "ok", "[]")]
        };
        for (key, expected) in [("a", Verdict::Invalid), ("b", Verdict::Valid)] {
            let read = read(key);
            assert_eq!(verdict(&[append[0], append[1], &read[0], &read[1]]), expected, "{key}");
        }
    }
}

//! The form that each workload expects of an answer.
//!
//! A form is coarser than a value: a whole number, a string, a list. An answer of the right form may still be wrong.
//! That is for the workload to judge.

use crate::Workload;
use crate::builtin::{bank, kafka, lock};
use crate::decode::{Response, acknowledged, answer};
use crate::promise::answer_field;
use history::{History, Operation, value_text};
use serde_json::Value;
use std::collections::BTreeSet;

/// The workloads whose initial value lists elements.
const COLLECTIONS: [&str; 6] = ["set", "g-set", "queue", "unordered-queue", "append", "predicate"];

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Form {
    Boolean,
    Integer,
    Decimal,
    Text,
    List,
    Map,
}

impl Form {
    /// Returns the form of a value, or `None` for null.
    fn of(value: &Value) -> Option<Self> {
        Some(match value {
            Value::Null => return None,
            Value::Bool(_) => Self::Boolean,
            Value::Number(number) if number.is_f64() => Self::Decimal,
            Value::Number(_) => Self::Integer,
            Value::String(_) => Self::Text,
            Value::Array(_) => Self::List,
            // A number that fits no machine type is stored as an object.
            Value::Object(_) => match value_text(value) {
                text if text.starts_with('{') => Self::Map,
                number if number.contains('.') => Self::Decimal,
                _ => Self::Integer,
            },
        })
    }
}

/// The forms that a workload expects in one history.
pub(super) struct ExpectedForms {
    workload: &'static str,
    has_transactions: bool,
    has_leases: bool,
    /// The forms of the values that clients wrote, and of the initial value.
    written: BTreeSet<Form>,
}

impl ExpectedForms {
    /// Collects the forms of all written and initial values, which answers are expected to share.
    pub(super) fn new(workload: &dyn Workload, history: &History) -> Self {
        let has_transactions = workload.check() == "isolation";
        let mut written = BTreeSet::new();
        for Operation { f, input, .. } in &history.operations {
            match (f.as_str(), input) {
                (_, Value::Array(steps)) if has_transactions => {
                    // A write ends with its value, and an insert with its row.
                    let writes = steps.iter().filter(|step| step[0] != "r");
                    written.extend(writes.filter_map(|write| Form::of(write.as_array()?.last()?)));
                }
                ("cas", _) => written.extend(Form::of(&input[1])),
                ("write" | "append" | "add" | "broadcast" | "enqueue", _) => {
                    written.extend(Form::of(input));
                }
                _ => {}
            }
        }

        for initial in history.header.initial_values.values().chain([&history.header.initial]) {
            match initial {
                Value::Array(items) if COLLECTIONS.contains(&workload.name()) => {
                    written.extend(items.iter().filter_map(Form::of));
                }
                _ => written.extend(Form::of(initial)),
            }
        }

        // The proof of a violation may lack the writes. Nearly all tests write whole numbers.
        if written.is_empty() {
            written.insert(Form::Integer);
        }

        let has_leases = history.operations.iter().any(|operation| operation.f == "grant");
        Self { workload: workload.name(), has_transactions, has_leases, written }
    }

    pub(super) fn has_transactions(&self) -> bool {
        self.has_transactions
    }

    /// Returns the function of an operation. All transactions count as one function, whatever their names.
    pub(super) fn function<'a>(&self, operation: &'a Operation) -> &'a str {
        if self.has_transactions { "txn" } else { operation.f.as_str() }
    }

    /// Returns whether the answer of an operation has the expected form. Returns `None` if there is no answer, or if it
    /// would look the same in any notation, as null and an empty list do.
    pub(super) fn fits(&self, operation: &Operation) -> Option<bool> {
        let answer = answer(operation)?;
        match (self.workload, self.function(operation)) {
            (_, "txn") if self.has_transactions => self.fits_transaction(answer),
            ("kafka", _) => kafka::has_expected_form(operation),
            ("bank" | "bank-overdraft", "read") => bank::has_expected_form(answer),
            ("set" | "g-set", "read") => self.lists_written(answer_field(answer, "value")),
            ("broadcast" | "ordered-broadcast", "read") => {
                self.lists_written(answer_field(answer, "messages"))
            }
            (_, "drain") => self.lists_written(answer),
            ("register" | "kv" | "porcupine-kv", "read") | (_, "dequeue" | "abandon") => {
                self.is_written(answer)
            }
            ("register" | "kv" | "porcupine-kv", "write" | "cas") => {
                Some(!matches!(acknowledged(operation, ()), Ok(Response::Impossible(_))))
            }
            ("watch", "write") => Some(answer.is_u64()),
            ("watch", "watch") => self.fits_watch(answer),
            ("counter" | "g-counter" | "pn-counter", "read") => {
                let sum = answer_field(answer, "value");
                Form::of(sum).map(|form| matches!(form, Form::Integer | Form::Decimal))
            }
            ("lock", _) if self.has_leases => lock::has_expected_form(operation),
            (_, "contains") => {
                Form::of(answer).map(|form| form == Form::Boolean || *answer == 0 || *answer == 1)
            }
            // An answer that repeats the argument is only an acknowledgement.
            (_, "acquire") if *answer == operation.input => None,
            (_, "acquire") => {
                Form::of(answer).map(|form| matches!(form, Form::Boolean | Form::Integer))
            }
            (_, "generate") => Some(!answer.is_null()),
            (_, "echo") => {
                Some(Form::of(answer_field(answer, "echo")) == Form::of(&operation.input))
            }
            _ => None,
        }
    }

    /// Like [`Self::fits`], for a watch. One change of the form `[revision, key, value]` is enough.
    fn fits_watch(&self, answer: &Value) -> Option<bool> {
        let Some(changes) = answer["changes"].as_array() else { return Some(false) };
        if !answer["through"].is_u64() {
            return Some(false);
        }
        let is_well_formed = |change: &Value| {
            change[0].is_u64()
                && change[1].is_string()
                && self.is_written(&change[2]) != Some(false)
        };
        if changes.is_empty() { None } else { Some(changes.iter().any(is_well_formed)) }
    }

    /// Describes the form that is expected of a function.
    pub(super) fn describe(&self, f: &str) -> &'static str {
        match (self.workload, f) {
            ("kafka", "send") => "an offset",
            ("kafka", "list_committed_offsets") => "a map from logs to offsets",
            ("kafka", _) => "a map from logs to their offsets and messages",
            ("bank" | "bank-overdraft", _) => "a map from accounts to whole numbers",
            ("watch", "write") => "a revision, as a whole number",
            ("watch", _) => r#"{"through": revision, "changes": [[revision, key, value]]}"#,
            ("counter" | "g-counter" | "pn-counter", _) => "a whole number",
            ("lock", "grant") => "the id of a lease",
            ("lock", "read") => r#"{"token": 7, "value": 3}, with whole numbers or null"#,
            ("lock", "renew" | "write" | "release") => "true or false",
            ("append", _) => "its micro-operations with lists of values like those appended",
            ("predicate", _) => "its micro-operations with lists of the rows found",
            (_, "txn") => "its micro-operations with values like those written",
            ("set" | "g-set" | "broadcast" | "ordered-broadcast", "read") | (_, "drain") => {
                "a list of values like those added"
            }
            (_, "write" | "cas" | "echo") => "its own argument",
            (_, "contains") => "true or false",
            (_, "acquire") => "a whole number or null",
            (_, "generate") => "an id",
            _ => "a value like those written",
        }
    }

    /// Returns whether a value has the form of some value that was written, or `None` for null.
    pub(super) fn is_written(&self, value: &Value) -> Option<bool> {
        Form::of(value).map(|form| self.written.contains(&form))
    }

    /// Returns whether a value is a list in which some item has a written form. Returns `None` for null, and for a list
    /// without an item other than null.
    fn lists_written(&self, value: &Value) -> Option<bool> {
        match value {
            Value::Null => None,
            Value::Array(items) => items.iter().filter_map(|item| self.is_written(item)).max(),
            _ => Some(false),
        }
    }

    /// Returns whether some read, `["r", key, result]`, has a result of the expected form. Returns `None` if no result
    /// shows a form.
    fn fits_transaction(&self, answer: &Value) -> Option<bool> {
        let steps = match answer {
            Value::Null => return None,
            Value::Array(steps) if steps.iter().all(|step| step[0].is_string()) => steps,
            _ => return Some(false),
        };
        let results = steps.iter().filter(|step| step[0] == "r").map(|read| &read[2]);
        let fits = |result: &Value| match self.workload {
            "append" | "predicate" => self.lists_written(result),
            _ => self.is_written(result),
        };
        results.filter_map(fits).reduce(|any_fits, next_fits| any_fits || next_fits)
    }
}

#[cfg(test)]
mod tests {
    use super::super::client_notation;
    use crate::promise::tests::{Line, Line::Ok, history};
    use crate::{ExternalModel, all, by_name};

    /// Returns operations with the answers that `docs/reference/workloads.md` gives for a workload.
    fn documented(workload: &str) -> Vec<Line> {
        let same = |f, value| Ok(f, value, value);
        let read = |value| Ok("read", "null", value);
        match workload {
            "kv" | "register" => vec![same("write", "1"), same("cas", "[1,2]"), read("2")],
            "porcupine-kv" => vec![same("append", r#""a""#), read(r#""a""#)],
            "set" => vec![same("add", "1"), Ok("contains", "1", "true"), read("[1]")],
            "g-set" => vec![same("add", "1"), read("[1]")],
            "broadcast" | "ordered-broadcast" => vec![same("broadcast", "1"), read("[1]")],
            "counter" | "g-counter" | "pn-counter" => vec![same("add", "1"), read("1")],
            "queue" | "unordered-queue" => vec![
                same("enqueue", "1"),
                Ok("abandon", "null", "1"),
                Ok("dequeue", "null", "1"),
                Ok("drain", "null", "[1]"),
            ],
            "lock" => vec![
                Ok("grant", r#"{"ttl_ms":9}"#, "4"),
                Ok("renew", r#"{"lease":4}"#, "true"),
                Ok("acquire", r#"{"lease":4}"#, "7"),
                Ok("write", r#"{"token":7,"value":3}"#, "true"),
                read(r#"{"token":7,"value":3}"#),
            ],
            "watch" => vec![
                Ok("write", "1", "5"),
                Ok("watch", r#"{"from":5}"#, r#"{"through":9,"changes":[[5,"k",1]]}"#),
            ],
            "kafka" => vec![
                Ok("send", "1", "0"),
                Ok("poll", r#"{"k":0}"#, r#"{"k":[[0,1]]}"#),
                Ok("list_committed_offsets", r#"["k"]"#, r#"{"k":0}"#),
            ],
            "append" => vec![same("txn", r#"[["append",1,2],["r",1,[2]]]"#)],
            "rw-register" | "long-fork" | "causal" => vec![same("txn", r#"[["w",1,2],["r",1,2]]"#)],
            "predicate" => vec![same("txn", r#"[["insert",2],["delete",3],["r",[0,9],[2]]]"#)],
            "bank" | "bank-overdraft" => vec![read(r#"{"a":10}"#)],
            "unique-ids" => vec![Ok("generate", "null", r#""a""#)],
            "echo" => vec![same("echo", "[1]")],
            _ => panic!("add the answers of `{workload}`"),
        }
    }

    #[test]
    fn the_documented_answers_of_every_workload_have_the_expected_form() {
        // The answers of `api` may have any form.
        for workload in all().iter().filter(|workload| workload.name() != "api") {
            let history = history(workload.name(), &documented(workload.name()));
            let expected = super::ExpectedForms::new(*workload, &history);
            let worst =
                history.operations.iter().filter_map(|operation| expected.fits(operation)).min();
            assert_eq!(worst, Some(true), "{}", workload.name());
        }
    }

    #[test]
    fn the_initial_value_of_a_key_counts_as_written() {
        let mut history = history("kv", &[Ok("write", "1", "1"), Ok("read", "null", r#""a""#)]);
        history.header.initial_values.insert("k".to_owned(), "a".into());
        assert!(client_notation(by_name("kv").unwrap(), &history).is_none());
    }

    #[test]
    fn a_model_chooses_the_forms_of_its_answers() {
        let model = ExternalModel::new("m", r#"{"initial":[]}"#, |_: &str| unreachable!()).unwrap();
        let history = history("model", &[Ok("dequeue", "null", r#"{"item":1}"#)]);
        assert!(client_notation(&model, &history).is_none());
    }
}

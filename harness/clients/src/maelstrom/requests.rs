//! Translates the operations of the harness's workloads to Maelstrom's requests, and reads the
//! answers.
//!
//! Maelstrom's `lin-kv`, `txn-list-append` and `txn-rw-register` are the harness's `register`,
//! `append` and `rw-register`. The other workloads and their operations have
//! the same names as in Maelstrom (`src/maelstrom/workload/`). The bridge checks that an answer has
//! the right fields.

use serde_json::{Map, Value, json};
use workloads::{Invocation, KvOperation};

/// The workloads that Maelstrom nodes can run.
pub(super) const WORKLOADS: &[&str] = &[
    "register",
    "unique-ids",
    "echo",
    "broadcast",
    "g-set",
    "g-counter",
    "pn-counter",
    "append",
    "rw-register",
    "kafka",
];
/// The workload in which nodes must know their neighbours before the first operation.
pub(super) const WITH_TOPOLOGY: &str = "broadcast";

/// The number that represents the first recovery key, `recovery-n0`. Ordinary keys have smaller
/// numbers.
pub(super) const RECOVERY_KEYS: u64 = 1_000_000_000;

/// Returns the body of a `lin-kv` request, or `None` if Maelstrom has no such request.
pub(super) fn register_request(operation: &KvOperation) -> Option<Value> {
    let key = key_number(operation.key())?;
    Some(match operation {
        KvOperation::Read { .. } => json!({"type": "read", "key": key}),
        KvOperation::Write { value, .. } => json!({"type": "write", "key": key, "value": value}),
        KvOperation::Cas { from, to, .. } => {
            json!({"type": "cas", "key": key, "from": from, "to": to})
        }
        KvOperation::Delete { .. } => return None,
    })
}

/// Maps a key to the number that represents it in requests. Different keys map to different
/// numbers.
pub(super) fn key_number(key: &str) -> Option<u64> {
    let (first, digits) = match key.strip_prefix("recovery-n") {
        Some(digits) => (RECOVERY_KEYS, digits),
        None => (0, key.strip_prefix('k')?),
    };
    let number: u64 = digits.parse().ok()?;
    (number < RECOVERY_KEYS && number.to_string() == digits).then_some(first + number)
}

/// The request and the answer of an operation, in workloads other than `register`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct RequestFormat {
    /// The type of the request. The type of the answer is the same with the suffix `_ok`.
    kind: &'static str,
    /// The field that holds the operation's argument.
    argument: Option<&'static str>,
    answer: AnswerField,
}

/// What an answer contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum AnswerField {
    /// The answer only confirms the operation.
    Nothing,
    /// The answer has any value in this field.
    Any(&'static str),
    /// The answer has a list in this field. `null` is an empty list, because Go writes that for a nil slice.
    List(&'static str),
    /// The answer has a map in this field. `null` is an empty map, because Go writes that for a nil map.
    Map(&'static str),
    /// The answer has an integer in this field.
    Whole(&'static str),
}

impl RequestFormat {
    /// Returns the format for the operation `f` of this workload, if Maelstrom has such an
    /// operation.
    pub(super) fn of(workload: &str, f: &str) -> Option<Self> {
        // The request's `type`, its field for the operation's input, and the answer's field for the result.
        let (kind, argument, answer) = match (workload, f) {
            ("unique-ids", "generate") => ("generate", None, AnswerField::Any("id")),
            ("echo", "echo") => ("echo", Some("echo"), AnswerField::Any("echo")),
            ("broadcast", "broadcast") => ("broadcast", Some("message"), AnswerField::Nothing),
            ("broadcast", "read") => ("read", None, AnswerField::List("messages")),
            ("g-set", "add") => ("add", Some("element"), AnswerField::Nothing),
            ("g-set", "read") => ("read", None, AnswerField::List("value")),
            ("g-counter" | "pn-counter", "add") => ("add", Some("delta"), AnswerField::Nothing),
            ("g-counter" | "pn-counter", "read") => ("read", None, AnswerField::Whole("value")),
            ("append" | "rw-register", "txn") => ("txn", Some("txn"), AnswerField::List("txn")),
            ("kafka", "send") => ("send", Some("msg"), AnswerField::Whole("offset")),
            ("kafka", "poll") => ("poll", Some("offsets"), AnswerField::Map("msgs")),
            ("kafka", "commit_offsets") => {
                ("commit_offsets", Some("offsets"), AnswerField::Nothing)
            }
            ("kafka", "list_committed_offsets") => {
                ("list_committed_offsets", Some("keys"), AnswerField::Map("offsets"))
            }
            _ => return None,
        };
        Some(Self { kind, argument, answer })
    }

    /// Returns the body of the request.
    pub(super) fn body(self, invocation: &Invocation) -> Value {
        let mut body = json!({"type": self.kind});
        if let Some(key) = &invocation.key {
            body["key"] = json!(key);
        }
        if let Some(argument) = self.argument {
            body[argument] = invocation.value.clone();
        }
        body
    }

    /// Returns the result in the form of `history.jsonl`, or `None` if `body` does not answer this
    /// request.
    pub(super) fn answer(self, invocation: &Invocation, body: &Value) -> Option<Value> {
        let kind = body.get("type")?.as_str()?;
        if kind.strip_suffix("_ok") != Some(self.kind) {
            return None;
        }
        let or_empty = |field, empty| {
            body.get(field).map(|value: &Value| if value.is_null() { empty } else { value.clone() })
        };
        match self.answer {
            AnswerField::Nothing => Some(invocation.value.clone()),
            AnswerField::Any(field) => body.get(field).cloned(),
            // `null` means "no value" in a history, so it cannot be an element of a list.
            AnswerField::List(field) => or_empty(field, json!([]))
                .filter(|list| list.as_array().is_some_and(|list| !list.contains(&Value::Null))),
            AnswerField::Map(field) => or_empty(field, json!({})).filter(Value::is_object),
            AnswerField::Whole(field) => body.get(field).filter(|value| value.is_i64()).cloned(),
        }
    }
}

/// Returns the `topology` message: each node's neighbours in Maelstrom's default topology, a nearly
/// square grid.
pub(super) fn topology(nodes: &[String]) -> Value {
    let side: usize = (1..).find(|side| side * side >= nodes.len()).unwrap_or(1);
    let mut neighbours = Map::new();
    for (place, node) in nodes.iter().enumerate() {
        let column = place % side;
        let below = Some(place + side);
        let above = place.checked_sub(side);
        let right = if column + 1 < side { Some(place + 1) } else { None };
        let left = if column > 0 { Some(place - 1) } else { None };
        let places = [below, above, right, left].into_iter().flatten();
        let around: Vec<&String> = places.filter_map(|place| nodes.get(place)).collect();
        neighbours.insert(node.clone(), json!(around));
    }
    json!({"type": "topology", "topology": neighbours})
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_numbers_on_the_way_and_no_two_the_same() {
        for (key, number) in [
            ("k0", Some(0)),
            ("k12", Some(12)),
            ("recovery-n3", Some(RECOVERY_KEYS + 3)),
            // This number belongs to the recovery keys.
            ("k1000000000", None),
            // Another spelling would share the number of `k1`.
            ("k01", None),
            ("k+1", None),
            ("12", None),
            ("", None),
        ] {
            assert_eq!(key_number(key), number, "{key}");
        }
    }

    #[test]
    fn requests_are_those_of_lin_kv() {
        let key = || "k2".to_owned();
        for (operation, body) in [
            (KvOperation::Read { key: key() }, Some(json!({"type": "read", "key": 2}))),
            (
                KvOperation::Write { key: key(), value: 3 },
                Some(json!({"type": "write", "key": 2, "value": 3})),
            ),
            (
                KvOperation::Cas { key: key(), from: 3, to: 4 },
                Some(json!({"type": "cas", "key": 2, "from": 3, "to": 4})),
            ),
            // `lin-kv` has no delete.
            (KvOperation::Delete { key: key() }, None),
        ] {
            assert_eq!(register_request(&operation), body);
        }
    }

    #[test]
    fn each_workload_has_words_for_all_that_it_issues() {
        for name in WORKLOADS.iter().filter(|name| **name != "register") {
            let workload = workloads::by_name(name).expect("a workload of ours");
            assert!(workload.runs(), "{name}");
            for f in workload.functions() {
                assert!(RequestFormat::of(name, f).is_some(), "{f} of {name}");
            }
        }
        assert_eq!(RequestFormat::of("register", "read"), None, "that is a matter of keys");
    }

    /// The columns are workload, operation, argument, request, answer, and the expected result. The
    /// result is empty if the answer does not match.
    const EXCHANGES: &str = r#"
        unique-ids | generate | null | {"type":"generate"} | {"type":"generate_ok","id":[1]} | [1]
        echo | echo | "x" | {"type":"echo","echo":"x"} | {"type":"echo_ok","echo":"y"} | "y"
        broadcast | broadcast | 3 | {"type":"broadcast","message":3} | {"type":"broadcast_ok"} | 3
        broadcast | read | "final" | {"type":"read"} | {"type":"read_ok","messages":[1,"a"]} | [1,"a"]
        broadcast | read | null | {"type":"read"} | {"type":"read_ok","value":[1,"a"]} |
        g-set | add | 3 | {"type":"add","element":3} | {"type":"add_ok"} | 3
        g-set | read | null | {"type":"read"} | {"type":"read_ok","value":[1,"a"]} | [1,"a"]
        g-set | read | null | {"type":"read"} | {"type":"read_ok","value":[null]} |
        g-set | add | 3 | {"type":"add","element":3} | {"type":"write_ok"} |
        pn-counter | add | -3 | {"type":"add","delta":-3} | {"type":"add_ok"} | -3
        g-counter | read | null | {"type":"read"} | {"type":"read_ok","value":7} | 7
        g-counter | read | null | {"type":"read"} | {"type":"read_ok","value":7.5} |
        append | txn | [["r",1,null]] | {"type":"txn","txn":[["r",1,null]]} | {"type":"txn_ok","txn":[["r",1,[2]]]} | [["r",1,[2]]]
        broadcast | read | null | {"type":"read"} | {"type":"read_ok","messages":null} | []
        broadcast | read | null | {"type":"read"} | {"type":"read_ok","messages":{}} |
        broadcast | read | null | {"type":"read"} | {"type":"read_ok"} |
        g-set | read | null | {"type":"read"} | {"type":"read_ok","value":null} | []
        g-counter | read | null | {"type":"read"} | {"type":"read_ok","value":null} |
        append | txn | [["r",1,null]] | {"type":"txn","txn":[["r",1,null]]} | {"type":"txn_ok","txn":null} | []
        kafka | poll | {"1":0} | {"type":"poll","offsets":{"1":0}} | {"type":"poll_ok","msgs":null} | {}
        kafka | poll | {"1":0} | {"type":"poll","offsets":{"1":0}} | {"type":"poll_ok","msgs":[]} |
        kafka | list_committed_offsets | ["1"] | {"type":"list_committed_offsets","keys":["1"]} | {"type":"list_committed_offsets_ok","offsets":null} | {}
        kafka | poll | {"1":0} | {"type":"poll","offsets":{"1":0}} | {"type":"poll_ok","msgs":{}} | {}
    "#;

    #[test]
    fn requests_and_answers_are_those_of_maelstrom() {
        let json = |text: &str| -> Value { serde_json::from_str(text).expect(text) };
        for line in EXCHANGES.lines().map(str::trim).filter(|line| !line.is_empty()) {
            let parts: Vec<&str> = line.split('|').map(str::trim).collect();
            let [workload, f, value, body, answer, taken] = parts[..] else { panic!("{line}") };
            let words = RequestFormat::of(workload, f).expect("there is such an operation");
            let invocation = Invocation { f: words.kind, key: None, value: json(value) };
            assert_eq!(words.body(&invocation), json(body), "{line}");
            let expected = (!taken.is_empty()).then(|| json(taken));
            assert_eq!(words.answer(&invocation, &json(answer)), expected, "{line}");
        }
    }

    #[test]
    fn neighbours_are_those_of_maelstroms_grid() {
        let topology = |count: u16| {
            let nodes: Vec<String> = (0..count).map(|node| format!("n{node}")).collect();
            topology(&nodes)["topology"].clone()
        };
        assert_eq!(topology(1), json!({"n0": []}));
        let five = json!({
            "n0": ["n3", "n1"], "n1": ["n4", "n2", "n0"], "n2": ["n1"],
            "n3": ["n0", "n4"], "n4": ["n1", "n3"],
        });
        assert_eq!(topology(5), five);
    }
}

//! The protocol between the harness and a client process: one JSON value per line.
//!
//! ```text
//! harness  {"type":"init","node":"n2","nodes":{"n1":"127.0.0.1:4001","n2":"127.0.0.1:4002"},"attempt_ms":500}
//! harness  {"id":1,"f":"read","key":"k1"}
//! client   {"id":1,"type":"ok","value":3}
//! harness  {"id":2,"f":"write","key":"k1","value":4}
//! client   {"id":2,"type":"info","error":"timeout"}
//! ```
//!
//! `node` is null for a client that follows the leader. The value of a `cas` is `[from, to]`. The
//! `type` of an answer is one of:
//!
//! - `ok`: the operation happened. The answer to a read has the `value`, or null if the key has
//!   none.
//! - `fail`: the operation did not happen and never will. A `cas` whose comparison failed has the
//!   error `mismatch`.
//! - `info`: the outcome is unknown.
//!
//! In workloads other than `kv` and `register`, requests and answers have the `value` that a history
//! records, and the first line also has the `workload` and its `initial` state.
//!
//! An answer may name the `node` that answered. Before its first answer, a process may write
//! `{"type":"ready"}`. With `"reuse":true` in that line or in an answer, the process may go on after an
//! unknown outcome, and for other logical clients. Other fields are ignored.
//!
//! If the file has the key `detects_repeats`, a request also has a `client` id, a `request` number and the flag
//! `repeat`. Only a process that has said `"ids":true` in the line `ready` gets repeats.
//!
//! An answer in any other form proves nothing, even if parts of it can be understood.

use crate::described::request::ClientRequest;
use history::{NodeId, parse_value, value_text};
use parking_lot::Mutex;
use records::values::secrets::{Secrets, masked};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;
use workloads::{ClientError, ErrorClass, MISMATCH, WRONG_ANSWER, wrong_answer};

/// The maximum length of a line from a client, in bytes.
pub(super) const LINE_LIMIT_BYTES: usize = 1024 * 1024;
/// The maximum length of a quoted line, in characters. The rest of the line is cut off.
const QUOTE_LIMIT: usize = 200;
/// The maximum length of an error text that the history keeps as it is, in bytes.
const ERROR_CODE_LIMIT_BYTES: usize = 40;
/// The maximum length of a shortened error text in the history, in characters.
const SHORTENED_ERROR_LIMIT: usize = 80;
/// The maximum number of different error texts in the history. As many shortened ones may follow.
const MAX_ERROR_CODES: usize = 64;

/// Returns the first line that a client receives.
pub(super) fn init(
    node: Option<NodeId>,
    addresses: &BTreeMap<NodeId, SocketAddr>,
    attempt: Duration,
    workload: &str,
) -> String {
    let nodes: BTreeMap<String, String> =
        addresses.iter().map(|(node, address)| (node.to_string(), address.to_string())).collect();
    let node = node.map(|node| node.to_string());
    let attempt_ms = u64::try_from(attempt.as_millis()).unwrap_or(u64::MAX);
    let mut init =
        json!({ "type": "init", "node": node, "nodes": nodes, "attempt_ms": attempt_ms });
    // Key-value workloads omit these fields, because older clients may reject them.
    if let Some(workload) = workloads::by_name(workload).filter(|workload| !workload.is_key_value())
    {
        init["workload"] = json!(workload.name());
        init["initial"] = workload.initial();
    }
    init.to_string()
}

/// Returns the request for an operation with these fields.
pub(super) fn request(id: u64, mut fields: Value) -> String {
    fields["id"] = json!(id);
    value_text(&fields)
}

/// The line by which a process says that it is ready.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Ready {
    /// Whether the process may be reused.
    pub(super) reuse: bool,
    /// Whether the process passes the ids of requests on to the store.
    pub(super) ids: bool,
}

/// Parses the line `ready`. Returns `None` for any other line.
pub(super) fn ready(line: &str) -> Option<Ready> {
    // Every answer passes here, so most lines are not parsed.
    if !line.contains("ready") {
        return None;
    }
    let value: Value = serde_json::from_str(line).ok()?;
    (value["type"] == "ready")
        .then(|| Ready { reuse: value["reuse"] == true, ids: value["ids"] == true })
}

/// What matters in an answer that came after its operation had ended as `info`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct LateAnswer {
    pub(super) is_info: bool,
    pub(super) reuse: Option<bool>,
}

/// Parses a late answer to the request `id`. Returns `None` for any other line.
pub(super) fn late_answer(line: &str, id: u64) -> Option<LateAnswer> {
    let value: Value = serde_json::from_str(line).ok()?;
    let kind = value["type"].as_str().filter(|kind| ["ok", "fail", "info"].contains(kind))?;
    let answer = LateAnswer { is_info: kind == "info", reuse: value["reuse"].as_bool() };
    (value["id"] == id).then_some(answer)
}

/// A well-formed answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ClientAnswer<T> {
    /// The outcome of the operation.
    pub(super) outcome: Result<T, ClientError>,
    /// The node that answered, if the client named one.
    pub(super) node: Option<NodeId>,
    /// Whether the process may be reused, if the answer says so.
    pub(super) reuse: Option<bool>,
}

/// Parses the answer to the request `id` for `operation`.
///
/// # Errors
/// Says why the answer is invalid, as a sentence fragment that follows the quoted line.
pub(super) fn answer<R: ClientRequest>(
    line: &str,
    id: u64,
    operation: &R,
    nodes: &BTreeSet<NodeId>,
) -> Result<ClientAnswer<R::Output>, String> {
    // An id may have more than 64 bits, and must keep all its digits.
    let value = parse_value(line).map_err(|_| "is not JSON".to_owned())?;
    let Value::Object(fields) = value else { return Err("is not a JSON object".to_owned()) };
    match fields.get("id") {
        Some(answered_id) if answered_id.as_u64() == Some(id) => {}
        Some(answered_id) => return Err(format!("answers {answered_id}, and {id} was asked")),
        None => return Err("has no `id`".to_owned()),
    }

    let node = match fields.get("node") {
        None | Some(Value::Null) => None,
        Some(name) => Some(known_node(name, nodes)?),
    };

    let error = || match fields.get("error").and_then(Value::as_str) {
        Some(error) if !error.is_empty() => Ok(error),
        _ => Err("has no `error` string".to_owned()),
    };
    // An `Err` in `outcome` is a valid answer about a failed operation. Each `?` rejects the answer itself.
    let outcome = match fields.get("type").and_then(Value::as_str) {
        Some("ok") => Ok(operation.ok(fields.get("value"))?),
        Some("fail") => match error()? {
            MISMATCH => Ok(operation.mismatch().ok_or("is a mismatch, and no cas was asked")?),
            error => Err(refused(ErrorClass::Definite, error)),
        },
        Some("info") => Err(refused(ErrorClass::Indefinite, error()?)),
        _ => return Err("has no `type` that is \"ok\", \"fail\" or \"info\"".to_owned()),
    };

    Ok(ClientAnswer { outcome, node, reuse: fields.get("reuse").and_then(Value::as_bool) })
}

/// Parses the field `node` of an answer, which must name a member of `nodes`.
fn known_node(name: &Value, nodes: &BTreeSet<NodeId>) -> Result<NodeId, String> {
    match name.as_str().and_then(|name| name.parse::<NodeId>().ok()) {
        Some(node) if nodes.contains(&node) => Ok(node),
        _ => Err(format!("names {name}, which is not a node")),
    }
}

fn refused(class: ErrorClass, error: &str) -> ClientError {
    let mut error = error.to_owned();
    Secrets::known().mask_error(&mut error);
    let code = error_code(&error);
    // Drop the message: it comes from the client, but the history would quote it as a wrong answer of the
    // system.
    let message = if code == WRONG_ANSWER { String::new() } else { error };
    ClientError { class, code, message }
}

/// Converts a client's error text to an error code for the history. Codes are interned for the life
/// of this process, so their number is capped.
fn error_code(error: &str) -> &'static str {
    static CODES: Mutex<ErrorCodes> = Mutex::new(ErrorCodes::new());
    CODES.lock().code(error)
}

struct ErrorCodes {
    exact: BTreeSet<&'static str>,
    shortened: BTreeSet<&'static str>,
}

impl ErrorCodes {
    const fn new() -> Self {
        Self { exact: BTreeSet::new(), shortened: BTreeSet::new() }
    }

    /// Interns a client's error text as its error code. The text is shortened if it is long, or if
    /// the table of exact codes is full. The code is `other` if the table of shortened codes is full
    /// too, or if the text looks like the description of a wrong answer.
    fn code(&mut self, error: &str) -> &'static str {
        if wrong_answer(error).is_some() {
            return "other";
        }
        if error.len() <= ERROR_CODE_LIMIT_BYTES
            && let Some(code) = intern(&mut self.exact, error)
        {
            return code;
        }
        intern(&mut self.shortened, &shortened(error)).unwrap_or("other")
    }
}

fn intern(known: &mut BTreeSet<&'static str>, text: &str) -> Option<&'static str> {
    if !known.contains(text) && known.len() < MAX_ERROR_CODES {
        known.insert(Box::leak(text.to_owned().into_boxed_str()));
    }
    known.get(text).copied()
}

/// Returns the beginning of an error text, with `#` for each number. Drivers put ports, times and IDs into their errors.
fn shortened(error: &str) -> String {
    let mut letters: Vec<char> =
        error.chars().map(|c| if c.is_ascii_digit() { '#' } else { c }).collect();
    letters.dedup_by(|next, last| *next == '#' && *last == '#');
    let rest = (letters.len() > SHORTENED_ERROR_LIMIT).then_some('…');
    letters.into_iter().take(SHORTENED_ERROR_LIMIT).chain(rest).collect()
}

/// Quotes a line for an error message. Control characters are escaped, and a long line is cut off.
pub(crate) fn quoted(line: &str) -> String {
    let line = masked(line);
    let mut text = String::new();
    for c in line.chars().take(QUOTE_LIMIT) {
        match c {
            // Do not escape quotation marks: JSON has many of them, and the text is enclosed in
            // backticks.
            '"' | '\'' => text.push(c),
            _ => text.extend(c.escape_debug()),
        }
    }
    if line.chars().nth(QUOTE_LIMIT).is_some() {
        text.push('…');
    }
    format!("`{text}`")
}

#[cfg(test)]
mod tests {
    use super::*;
    use workloads::{KvAnswer, KvOperation};

    fn read() -> KvOperation {
        KvOperation::Read { key: "k".to_owned() }
    }

    fn write() -> KvOperation {
        KvOperation::Write { key: "k".to_owned(), value: 3 }
    }

    fn cas() -> KvOperation {
        KvOperation::Cas { key: "k".to_owned(), from: 1, to: 2 }
    }

    fn heard(line: &str, operation: &KvOperation) -> Result<ClientAnswer<KvAnswer>, String> {
        answer(line, 7, operation, &BTreeSet::from([NodeId(1), NodeId(2)]))
    }

    fn error(class: ErrorClass, code: &'static str) -> Result<KvAnswer, ClientError> {
        Err(ClientError { class, code, message: code.to_owned() })
    }

    #[test]
    fn questions_are_lines_of_json() {
        let nodes = BTreeMap::from([(NodeId(1), "127.0.0.1:4001".parse().unwrap())]);
        let expected =
            r#"{"attempt_ms":500,"node":null,"nodes":{"n1":"127.0.0.1:4001"},"type":"init"}"#;
        assert_eq!(init(None, &nodes, Duration::from_millis(500), "kv"), expected);
        assert!(init(None, &nodes, Duration::ZERO, "bank").contains(r#""initial":{"a":10,"#));
        assert!(init(Some(NodeId(1)), &nodes, Duration::ZERO, "kv").contains(r#""node":"n1""#));

        let delete = KvOperation::Delete { key: "a\"b".to_owned() };
        for (operation, expected) in [
            (read(), r#"{"f":"read","id":7,"key":"k"}"#),
            (write(), r#"{"f":"write","id":7,"key":"k","value":3}"#),
            (cas(), r#"{"f":"cas","id":7,"key":"k","value":[1,2]}"#),
            (delete, r#"{"f":"delete","id":7,"key":"a\"b"}"#),
        ] {
            assert_eq!(request(7, operation.fields()), expected);
        }
    }

    #[test]
    fn each_type_of_answer_means_what_it_says() {
        use ErrorClass::{Definite, Indefinite};
        for (line, operation, outcome) in [
            (r#"{"id":7,"type":"ok","value":3}"#, read(), Ok(KvAnswer::Value(Some(3)))),
            (r#"{"id":7,"type":"ok","value":null}"#, read(), Ok(KvAnswer::Value(None))),
            (r#"{"id":7,"type":"ok"}"#, write(), Ok(KvAnswer::Done)),
            (r#"{"id":7,"type":"ok","value":"x","f":"cas"}"#, cas(), Ok(KvAnswer::Swapped)),
            (r#"{"id":7,"type":"fail","error":"mismatch"}"#, cas(), Ok(KvAnswer::Mismatch)),
            (r#"{"id":7,"type":"fail","error":"READONLY"}"#, read(), error(Definite, "READONLY")),
            (r#"{"id":7,"type":"info","error":"cut"}"#, write(), error(Indefinite, "cut")),
        ] {
            assert_eq!(
                heard(line, &operation),
                Ok(ClientAnswer { outcome, node: None, reuse: None }),
                "{line}"
            );
        }

        let named = heard(r#"{"id":7,"type":"ok","node":"n2"}"#, &write()).unwrap();
        assert_eq!(named.node, Some(NodeId(2)));
    }

    #[test]
    fn a_long_id_returns_to_the_client_with_all_its_digits() {
        let id = "340282366920938463463374607431768211455";
        let invoke = |f, value| workloads::Invocation { f, key: None, value };
        let line = format!(r#"{{"id":7,"type":"ok","value":{id}}}"#);
        let lease =
            answer(&line, 7, &invoke("grant", Value::Null), &BTreeSet::new()).unwrap().outcome;
        let renewal = request(8, invoke("renew", json!({"lease": lease.unwrap()})).fields());
        assert_eq!(renewal, format!(r#"{{"f":"renew","id":8,"value":{{"lease":{id}}}}}"#));
    }

    /// A wrong answer in the history counts as a violation by the system, so a client must not be
    /// able to forge one.
    #[test]
    fn the_words_of_a_client_are_no_wrong_answer_of_the_system() {
        for (error, code, message) in
            [("protocol", "protocol", ""), ("protocol: x", "other", "protocol: x")]
        {
            let line = format!(r#"{{"id":7,"type":"info","error":"{error}"}}"#);
            let told = heard(&line, &write()).unwrap().outcome.unwrap_err();
            assert_eq!((told.code, told.message.as_str()), (code, message));
        }
    }

    #[test]
    fn what_is_not_of_the_form_says_why() {
        for (line, operation, why) in [
            ("hello", read(), "is not JSON"),
            ("[1]", read(), "is not a JSON object"),
            (r#"{"type":"ok","value":1}"#, read(), "has no `id`"),
            (r#"{"id":6,"type":"ok","value":1}"#, read(), "answers 6, and 7 was asked"),
            (r#"{"id":"7","type":"ok","value":1}"#, read(), "answers \"7\", and 7 was asked"),
            (r#"{"id":7}"#, read(), "has no `type` that is \"ok\", \"fail\" or \"info\""),
            (r#"{"id":7,"type":"okay"}"#, read(), "has no `type` that is"),
            (r#"{"id":7,"type":"ok"}"#, read(), "has no `value`, and a read was asked"),
            (r#"{"id":7,"type":"ok","value":"3"}"#, read(), "has a `value` that is neither"),
            (r#"{"id":7,"type":"ok","value":1.5}"#, read(), "has a `value` that is neither"),
            (r#"{"id":7,"type":"fail"}"#, write(), "has no `error` string"),
            (r#"{"id":7,"type":"info","error":""}"#, write(), "has no `error` string"),
            (r#"{"id":7,"type":"fail","error":"mismatch"}"#, write(), "is a mismatch, and no cas"),
            (r#"{"id":7,"type":"ok","node":"n9"}"#, write(), "names \"n9\", which is not a node"),
        ] {
            let told = heard(line, &operation).unwrap_err();
            assert!(told.starts_with(why), "{line}: {told}");
        }
    }

    #[test]
    fn long_reasons_and_lines_are_cut() {
        let mut codes = ErrorCodes::new();
        // 80 is `SHORTENED_ERROR_LIMIT`.
        assert_eq!(codes.code(&"x".repeat(90)), format!("{}…", "x".repeat(80)));
        assert_eq!(codes.code("E11000"), "E11000");

        // Once many codes are known, numbers are masked. Later, all new codes become `other`.
        // Each table holds 64 codes. These 100 texts fill the exact one, and the 79 below the shortened one.
        let last = (0..100).map(|slot| codes.code(&format!("MOVED {slot}"))).last();
        assert_eq!((last, codes.code("conflict")), (Some("MOVED #"), "conflict"));
        assert_eq!((1..80).map(|length| codes.code(&"y".repeat(length))).last(), Some("other"));

        assert_eq!(quoted("a\t\"b\""), "`a\\t\"b\"`");
        assert_eq!(
            quoted(&"x".repeat(201)).chars().count(),
            203,
            "200 characters, an ellipsis and two quotes"
        );
    }
}

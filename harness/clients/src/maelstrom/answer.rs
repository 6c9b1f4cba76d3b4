//! Classifies a node's errors and missing answers as definite or indefinite, in one table.
//!
//! Maelstrom defines the error codes, and which of them are definite: they guarantee that the
//! operation did not happen. A node that returns a definite error for an operation that did happen
//! is wrong. An error code that Maelstrom does not define may mean anything.

use serde_json::Value;
use workloads::ErrorClass::{self, Definite, Indefinite};
use workloads::{ClientError, KvAnswer, KvOperation};

/// One way in which an operation fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Row {
    /// Maelstrom's error code, if the node reported the error.
    pub number: Option<i64>,
    /// The error's name in the history.
    pub code: &'static str,
    /// Whether the error proves that the operation did not happen.
    pub class: ErrorClass,
    /// Why the error has this class, in one sentence.
    pub about: &'static str,
}

macro_rules! table {
    ($($(#[$doc:meta])* $name:ident = $number:expr, $code:expr, $class:ident, $about:literal;)*) => {
        $($(#[$doc])* pub const $name: Row =
            Row { number: $number, code: $code, class: $class, about: $about };)*
        /// Every way in which an operation can fail.
        pub(crate) const TABLE: &[Row] = &[$($name),*];
    };
}

table! {
    /// A timeout in the node (Maelstrom's error 0).
    NODE_TIMEOUT = Some(0), "node-timeout", Indefinite,
        "the node gave up waiting for something, which may still happen";
    /// The request was forwarded to a node that does not exist (Maelstrom's error 1).
    NODE_NOT_FOUND = Some(1), "node-not-found", Definite,
        "the node had to forward it to a node that does not exist";
    /// The node does not support the operation (Maelstrom's error 10).
    NOT_SUPPORTED = Some(10), "not-supported", Definite,
        "the node does not have this operation";
    /// The node cannot perform the operation now (Maelstrom's error 11).
    UNAVAILABLE = Some(11), "temporarily-unavailable", Definite,
        "the node cannot do it now and has not begun to";
    /// The request is malformed (Maelstrom's error 12).
    MALFORMED = Some(12), "malformed-request", Definite,
        "the node could not make sense of the request";
    /// An internal error of the node (Maelstrom's error 13).
    CRASH = Some(13), "crash", Indefinite,
        "something in the node failed while it worked on it";
    /// The node aborted the operation (Maelstrom's error 14).
    ABORT = Some(14), "abort", Definite,
        "the node aborted it and reports that it had no effect";
    /// The key does not exist (Maelstrom's error 20). This is a valid answer to a read, which then
    /// returns no value, and to a compare-and-set, which is then a mismatch.
    KEY_MISSING = Some(20), "key-does-not-exist", Definite,
        "the operation needs a key that is there, and did nothing without it";
    /// The key already exists (Maelstrom's error 21).
    KEY_EXISTS = Some(21), "key-already-exists", Definite,
        "the operation needs a key that is not there, and did nothing";
    /// A condition of the operation does not hold (Maelstrom's error 22). For a compare-and-set,
    /// this is a valid answer: a mismatch.
    PRECONDITION = Some(22), "precondition-failed", Definite,
        "a precondition failed, and the operation did nothing";
    /// The transaction conflicts with another one (Maelstrom's error 30).
    CONFLICT = Some(30), "txn-conflict", Definite,
        "it conflicted with another transaction and had no effect";
    /// An error code that Maelstrom does not define.
    UNKNOWN = None, records::UNKNOWN_ERROR, Indefinite,
        "an error code that Maelstrom does not define, so the outcome is unknown";
    /// The connection to the bridge was not ready in time, so the operation was not sent.
    UNREACHED = None, "unreached", Definite,
        "the client was not greeted in time, or its node did not get the topology; the operation was not sent";
    /// The workload has no request for this key or operation.
    NOT_EXPRESSIBLE = None, "unspeakable", Definite,
        "it cannot be put into a request of this workload, so nothing was sent";
    /// No answer came in time.
    TIMEOUT = None, "timeout", Indefinite,
        "no answer came in time; the outcome is unknown";
    /// The connection ended after the request was sent.
    CONNECTION = None, "connection", Indefinite,
        "the connection ended after the request was sent, so it may still take effect";
    /// An answer that does not match the request.
    PROTOCOL = None, "protocol", Indefinite,
        "the answer does not fit the operation, which is a violation and says nothing about the outcome";
}

impl Row {
    /// Creates a client error of this kind with a message.
    #[must_use]
    pub fn error(self, message: impl Into<String>) -> ClientError {
        ClientError { class: self.class, code: self.code, message: message.into() }
    }
}

/// Converts a node's answer to the result of `operation`.
///
/// # Errors
/// The row of the node's error, or [`PROTOCOL`] if the answer does not match the operation.
pub(crate) fn of_body(operation: &KvOperation, body: &Value) -> Result<KvAnswer, ClientError> {
    let kind = body.get("type").and_then(Value::as_str).unwrap_or_default();
    match (operation, kind) {
        (_, "error") => of_error(operation, body),
        (KvOperation::Read { .. }, "read_ok") => match body.get("value") {
            Some(Value::Null) => Ok(KvAnswer::Value(None)),
            Some(value) if value.is_i64() => Ok(KvAnswer::Value(value.as_i64())),
            _ => Err(PROTOCOL.error(format!("a value that no client wrote: {body}"))),
        },
        (KvOperation::Write { .. }, "write_ok") => Ok(KvAnswer::Done),
        (KvOperation::Cas { .. }, "cas_ok") => Ok(KvAnswer::Swapped),
        _ => Err(PROTOCOL.error(format!("no answer to this: {body}"))),
    }
}

/// Returns the row for the error code in `body`.
fn row(body: &Value) -> Row {
    // Go leaves out the code 0.
    let number = body.get("code").and_then(Value::as_i64).unwrap_or(0);
    TABLE.iter().find(|row| row.number == Some(number)).copied().unwrap_or(UNKNOWN)
}

/// Converts a node's error to a client error. Use only for operations where an error is never a
/// valid result.
pub(super) fn client_error(body: &Value) -> ClientError {
    row(body).error(body.to_string())
}

fn of_error(operation: &KvOperation, body: &Value) -> Result<KvAnswer, ClientError> {
    match (operation, row(body)) {
        (KvOperation::Read { .. }, KEY_MISSING) => Ok(KvAnswer::Value(None)),
        (KvOperation::Cas { .. }, KEY_MISSING | PRECONDITION) => Ok(KvAnswer::Mismatch),
        (_, row) => Err(row.error(body.to_string())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;
    use systems::samples::{cas, read, write};

    fn error(operation: &KvOperation, number: i64) -> Result<KvAnswer, (ErrorClass, &'static str)> {
        let body = json!({"type": "error", "in_reply_to": 1, "code": number, "text": "why"});
        of_body(operation, &body).map_err(|error| (error.class, error.code))
    }

    #[test]
    fn the_numbers_are_those_of_maelstrom() {
        for (number, class) in [
            (0, Indefinite),
            (1, Definite),
            (10, Definite),
            (11, Definite),
            (12, Definite),
            (13, Indefinite),
            (14, Definite),
            (20, Definite),
            (21, Definite),
            (22, Definite),
            (30, Definite),
            // An unknown code promises nothing.
            (2, Indefinite),
            (40, Indefinite),
            (1000, Indefinite),
            (-1, Indefinite),
        ] {
            assert_eq!(error(&write(), number).map_err(|(class, _)| class), Err(class), "{number}");
        }

        let nothing = of_body(&write(), &json!({"type": "error", "in_reply_to": 1}));
        assert_eq!(nothing.expect_err("an error").class, Indefinite);
    }

    #[test]
    fn a_missing_key_is_an_answer_to_who_looks() {
        assert_eq!(error(&read(), 20), Ok(KvAnswer::Value(None)));
        assert_eq!(error(&cas(), 20), Ok(KvAnswer::Mismatch));
        assert_eq!(error(&cas(), 22), Ok(KvAnswer::Mismatch));
        assert_eq!(error(&read(), 22), Err((Definite, "precondition-failed")));
    }

    #[test]
    fn an_answer_answers_its_own_question_only() {
        let ok = |kind: &str| json!({"type": kind, "in_reply_to": 1});
        let value = |value: Value| json!({"type": "read_ok", "in_reply_to": 1, "value": value});
        assert_eq!(of_body(&read(), &value(json!(-7))), Ok(KvAnswer::Value(Some(-7))));
        assert_eq!(of_body(&read(), &value(json!(null))), Ok(KvAnswer::Value(None)));
        assert_eq!(of_body(&write(), &ok("write_ok")), Ok(KvAnswer::Done));
        assert_eq!(of_body(&cas(), &ok("cas_ok")), Ok(KvAnswer::Swapped));

        for (operation, body) in [
            // The value is no integer, or is missing.
            (read(), value(json!("7"))),
            (read(), value(json!(7.5))),
            (read(), ok("read_ok")),
            // The answer belongs to another kind of request.
            (read(), ok("write_ok")),
            (write(), value(json!(3))),
            (write(), ok("cas_ok")),
            (cas(), ok("write_ok")),
            (cas(), json!(null)),
        ] {
            let error = of_body(&operation, &body).expect_err("no answer");
            assert_eq!((error.class, error.code), (Indefinite, "protocol"), "{body}");
        }
    }

    #[test]
    fn each_row_has_a_code_of_its_own_and_a_sentence() {
        let codes: std::collections::BTreeSet<&str> = TABLE.iter().map(|row| row.code).collect();
        assert_eq!(codes.len(), TABLE.len());
        assert!(
            TABLE.iter().all(|row| row.about.split_whitespace().count() > 4),
            "a sentence has at least five words"
        );
    }
}

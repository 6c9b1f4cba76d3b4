//! The interface between workloads and systems under test.
//!
//! A system provides clients that implement [`KvClient`]. [`perform`](crate::perform) turns one [`Invocation`] into calls,
//! and their answers into one [`Completion`]. Every verdict depends on the distinction between two classes of errors. A
//! *definite* error means that the operation certainly did not happen (`fail`). An *indefinite* error means that it
//! may have happened or may still happen (`info`). A client that is not sure must return an indefinite error: a wrong
//! `info` only weakens a check, but a wrong `fail` makes a correct system look wrong.
//!
//! This module does not open connections, read clocks or retry. The system's client does that; it gets a deadline and
//! must answer by then. `error` defines the classes, `server_fault` the errors in which a server blames itself, and
//! `store` the richer interface of systems such as etcd.

pub(crate) mod error;
pub(crate) mod server_fault;
pub(crate) mod store;

use crate::{Completion, Invocation, Store};
use error::{BoxFuture, ClientError, ErrorClass, WRONG_ANSWER};
use history::NodeId;
use serde_json::{Value, json};
use server_fault::ServerFault;
use std::time::Duration;

/// The operations that a key-value system may lack. Reads and writes are required, because a run without them shows
/// nothing.
pub(crate) const OPTIONAL_FUNCTIONS: [&str; 2] = ["cas", "delete"];

/// The maximum length of a message in the history, in characters.
const MESSAGE_LIMIT: usize = 200;

/// Returns the description in a wrong-answer error, or `None` for any other error.
#[must_use]
pub fn wrong_answer(error: &str) -> Option<&str> {
    error.strip_prefix(WRONG_ANSWER)?.strip_prefix(": ")
}

/// Returns whether an error means that the system does not support the operation. Clients return
/// `unsupported`, and Maelstrom nodes `not-supported`.
#[must_use]
pub(crate) fn is_unsupported(error: &str) -> bool {
    matches!(error, "unsupported" | "not-supported")
}

/// One operation on a key-value system.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum KvOperation {
    /// Reads the current value of `key`.
    Read {
        /// The key read.
        key: String,
    },
    /// Sets `key`, whether or not it exists.
    Write {
        /// The key written.
        key: String,
        /// Its new value.
        value: i64,
    },
    /// Atomically sets `key` to `to` if its current value is `from`.
    Cas {
        /// The key compared and perhaps written.
        key: String,
        /// The expected value.
        from: i64,
        /// Its new value.
        to: i64,
    },
    /// Removes `key`, whether or not it exists.
    Delete {
        /// The key removed.
        key: String,
    },
}

impl KvOperation {
    /// Returns the key of the operation.
    #[must_use]
    pub fn key(&self) -> &str {
        match self {
            Self::Read { key }
            | Self::Write { key, .. }
            | Self::Cas { key, .. }
            | Self::Delete { key } => key,
        }
    }

    /// Returns the key-value operation for an invocation. Returns `None` if the invocation is another operation.
    #[must_use]
    pub fn from_invocation(invocation: &Invocation) -> Option<Self> {
        let key = invocation.key.clone()?;
        match invocation.f {
            "read" => Some(Self::Read { key }),
            "write" => Some(Self::Write { key, value: invocation.value.as_i64()? }),
            "cas" => {
                let [from, to] = invocation.value.as_array()?.as_slice() else { return None };
                Some(Self::Cas { key, from: from.as_i64()?, to: to.as_i64()? })
            }
            "delete" => Some(Self::Delete { key }),
            _ => None,
        }
    }
}

/// The answer of a key-value system. Every answer means that the operation was executed, although a mismatch writes
/// nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum KvAnswer {
    /// A read found this value, or `None` if the key does not exist.
    Value(Option<i64>),
    /// A write or delete succeeded.
    Done,
    /// A compare-and-set found `from` and wrote `to`.
    Swapped,
    /// A compare-and-set found another value. This is an observation, not an error.
    Mismatch,
}

/// A client of a key-value system, with its own connection.
pub trait KvClient: Send {
    /// Performs `operation`. Returns within `deadline`, apart from scheduling delays.
    ///
    /// # Errors
    /// A [`ClientError`]. Its class is definite only if the system itself refused the operation, never for a timeout,
    /// a lost connection or a status of the transport.
    fn call<'a>(
        &'a mut self,
        operation: &'a KvOperation,
        deadline: Duration,
    ) -> BoxFuture<'a, Result<KvAnswer, ClientError>>;

    /// Performs an operation of a workload other than key-value. The answer has the same form as in
    /// `history.jsonl`. The default implementation sends nothing and returns the error
    /// `unsupported`.
    ///
    /// # Errors
    /// As for [`Self::call`].
    fn request<'a>(
        &'a mut self,
        invocation: &'a Invocation,
        deadline: Duration,
    ) -> BoxFuture<'a, Result<Value, ClientError>> {
        let _ = deadline;
        let message = format!("there is no {} here", invocation.f);
        let class = ErrorClass::Definite;
        let code = "unsupported";
        Box::pin(async move { Err(ClientError { class, code, message }) })
    }

    /// Returns the client as a [`Store`], if the system supports that interface. `deadline` covers
    /// all calls to the store together.
    fn store(&mut self, deadline: Duration) -> Option<&mut dyn Store> {
        let _ = deadline;
        None
    }

    /// Waits until the client can begin an operation at once, for example until its program has loaded a driver. The
    /// wait must have a limit, and may be cancelled. If the client does not get ready, its next operation says why.
    fn ready(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async {})
    }

    /// Returns whether the client may go on as another process of the history, even after an unknown outcome. Such a
    /// client never takes a late answer for that of a later operation, and acts the same for readers and writers.
    fn is_reusable(&self) -> bool {
        false
    }

    /// Disables retries for operations that may change the state, because a retry could mask the
    /// system's first answer. Clients that never retry need not implement this.
    fn stop_retrying(&mut self) {}

    /// Undoes [`Self::stop_retrying`] before a reusable client goes to another caller.
    fn resume_retrying(&mut self) {}

    /// Returns the node that will execute `invocation`, if a pinned client sends it to another node than its own. For
    /// example, a client of a read-only replica may send its writes to the primary.
    fn destination(&self, invocation: &Invocation) -> Option<NodeId> {
        let _ = invocation;
        None
    }

    /// Returns the node that answered last, or the node that was asked last if none has answered.
    fn node(&self) -> Option<NodeId>;
}

/// Performs one invocation of a key-value workload through `client` and returns how it ended.
///
/// A mismatch becomes `fail` with the error `mismatch`. An answer of the wrong type, such as a value for a write,
/// does not show what happened, so it becomes `info` with the error [`WRONG_ANSWER`]. Invocations that are not key-value
/// operations go to [`KvClient::request`].
pub fn execute<'a>(
    client: &'a mut dyn KvClient,
    invocation: &'a Invocation,
    deadline: Duration,
) -> BoxFuture<'a, Completion> {
    Box::pin(async move {
        let answer = match KvOperation::from_invocation(invocation) {
            Some(operation) => {
                let answer = client.call(&operation, deadline).await;
                answer.map(|answer| completion_of(&operation, answer))
            }
            None => client.request(invocation, deadline).await.map(Completion::Ok),
        };
        answer.unwrap_or_else(completion_of_error)
    })
}

pub(crate) fn completion_of_error(error: ClientError) -> Completion {
    let text = recorded_text(&error);
    match error.class {
        ErrorClass::Definite => Completion::Fail { error: text },
        ErrorClass::Indefinite => Completion::Info { error: text },
    }
}

/// Returns an error as the history records it. That is its code, and also its message if a check needs it.
fn recorded_text(ClientError { class, code, message }: &ClientError) -> String {
    let is_wrong_answer = *code == WRONG_ANSWER && *class == ErrorClass::Indefinite;
    let is_corruption = matches!(ServerFault::find(code), Some((ServerFault::Corruption, _)));
    let quoted = match ServerFault::find(message) {
        // The message is cut, and must not lose its code by that.
        Some((_, from_code)) if message.len() > MESSAGE_LIMIT && !is_wrong_answer => from_code,
        Some(_) => message,
        None if is_wrong_answer || is_corruption => message,
        None => "",
    };
    if quoted.is_empty() {
        return (*code).to_owned();
    }

    // A client program gives one text, from which its code is made.
    let quoted = String::from_iter(quoted.chars().take(MESSAGE_LIMIT));
    if ServerFault::find(code).is_some() && ServerFault::find(&quoted).is_some() {
        quoted
    } else {
        format!("{code}: {quoted}")
    }
}

fn completion_of(operation: &KvOperation, answer: KvAnswer) -> Completion {
    match (operation, answer) {
        (KvOperation::Read { .. }, KvAnswer::Value(value)) => Completion::Ok(json!(value)),
        (KvOperation::Write { value, .. }, KvAnswer::Done) => Completion::Ok(json!(value)),
        (KvOperation::Delete { .. }, KvAnswer::Done) => Completion::Ok(Value::Null),
        (KvOperation::Cas { from, to, .. }, KvAnswer::Swapped) => Completion::Ok(json!([from, to])),
        (KvOperation::Cas { .. }, KvAnswer::Mismatch) => {
            Completion::Fail { error: crate::MISMATCH.to_owned() }
        }
        _ => Completion::Info { error: WRONG_ANSWER.to_owned() },
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::task::{Context, Poll, Waker};

    struct Scripted(Result<KvAnswer, ClientError>);

    impl KvClient for Scripted {
        fn call<'a>(
            &'a mut self,
            _: &'a KvOperation,
            _: Duration,
        ) -> BoxFuture<'a, Result<KvAnswer, ClientError>> {
            let answer = self.0.clone();
            Box::pin(async move { answer })
        }

        fn node(&self) -> Option<NodeId> {
            None
        }
    }

    fn run(f: &'static str, value: Value, answer: Result<KvAnswer, ClientError>) -> Completion {
        let invocation = Invocation { f, key: Some("k1".to_owned()), value };
        let mut client = Scripted(answer);
        let mut future = execute(&mut client, &invocation, Duration::from_secs(1));
        match future.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(completion) => completion,
            Poll::Pending => panic!("a scripted client never waits"),
        }
    }

    fn fail(error: &str) -> Completion {
        Completion::Fail { error: error.to_owned() }
    }

    fn info(error: &str) -> Completion {
        Completion::Info { error: error.to_owned() }
    }

    #[test]
    fn answers_become_completions() {
        assert_eq!(
            run("read", Value::Null, Ok(KvAnswer::Value(None))),
            Completion::Ok(Value::Null)
        );
        assert_eq!(
            run("read", Value::Null, Ok(KvAnswer::Value(Some(7)))),
            Completion::Ok(json!(7))
        );
        assert_eq!(run("write", json!(3), Ok(KvAnswer::Done)), Completion::Ok(json!(3)));
        assert_eq!(run("delete", Value::Null, Ok(KvAnswer::Done)), Completion::Ok(Value::Null));
        assert_eq!(run("cas", json!([1, 2]), Ok(KvAnswer::Swapped)), Completion::Ok(json!([1, 2])));
        assert_eq!(run("cas", json!([1, 2]), Ok(KvAnswer::Mismatch)), fail("mismatch"));
    }

    #[test]
    fn errors_keep_their_class() {
        let error = |class| Err(ClientError { class, code: "x", message: String::new() });
        assert_eq!(run("write", json!(3), error(ErrorClass::Definite)), fail("x"));
        assert_eq!(run("write", json!(3), error(ErrorClass::Indefinite)), info("x"));
    }

    #[test]
    fn a_wrong_answer_is_described_within_bounds() {
        let error = |code, message: &str| {
            let class = ErrorClass::Indefinite;
            let message = message.to_owned();
            match run("write", json!(3), Err(ClientError { class, code, message })) {
                Completion::Info { error } => error,
                other => panic!("{other:?}"),
            }
        };
        assert_eq!(wrong_answer(&error(WRONG_ANSWER, "a value")), Some("a value"));
        assert_eq!(
            wrong_answer(&error(WRONG_ANSWER, &"é".repeat(900))).unwrap().len(),
            400,
            "a long description is cut"
        );
        // Another code, and a wrong answer without a description.
        for (code, message) in [("timeout", "a value"), (WRONG_ANSWER, "")] {
            assert_eq!(error(code, message), code);
            assert_eq!(wrong_answer(code), None);
        }
    }

    #[test]
    fn nonsense_is_never_an_answer() {
        assert_eq!(run("write", json!(3), Ok(KvAnswer::Mismatch)), info("protocol"));
        assert_eq!(run("read", Value::Null, Ok(KvAnswer::Done)), info("protocol"));
        assert_eq!(run("enqueue", json!(3), Ok(KvAnswer::Done)), fail("unsupported"));
        assert_eq!(run("cas", json!(3), Ok(KvAnswer::Swapped)), fail("unsupported"));
    }

    #[test]
    fn the_history_keeps_the_message_in_which_a_server_blames_itself() {
        for (code, message, expected) in [
            // The message is kept only if it reports corruption, or an internal error of PostgreSQL.
            ("server-error", "XX001: missing chunk", "server-error: XX001: missing chunk"),
            ("server-error", "XX000: no tuple", "server-error: XX000: no tuple"),
            ("server-error", "53100: disk full", "server-error"),
            ("status-500", "bad page (SQLSTATE XX002)", "status-500: bad page (SQLSTATE XX002)"),
            ("status-DATA_LOSS", "bad checksum", "status-DATA_LOSS: bad checksum"),
            // The code already holds the message.
            ("XX001: bad page 5", "XX001: bad page 5", "XX001: bad page 5"),
            ("status-INTERNAL", "no leader", "status-INTERNAL"),
        ] {
            let completion = completion_of_error(ClientError::definite(code, message));
            assert_eq!(completion, Completion::Fail { error: expected.to_owned() });
        }
    }
}

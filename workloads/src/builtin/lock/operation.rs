//! Operations on leased locks: how they are recorded, and how they are performed on a store.

use crate::client::store::{self, Guard, Store, StoreStep};
use crate::decode::{answer, unknown_function};
use crate::promise::{PromiseViolation, process_and_node, shortened};
use crate::{ClientError, DecodeError, FailureEvidence, Invocation, Rule};
use history::{Operation, Outcome, value_text};
use serde_json::{Value, json};
use std::fmt;

pub(super) const FUNCTIONS: &[&str] =
    &["grant", "renew", "revoke", "acquire", "write", "release", "read"];

/// A function with its arguments. The key of an operation is the name of the lock. The system chooses the id of a
/// lease, which may be any value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LockFunction<'a> {
    /// Returns the id of a new lease.
    Grant { ttl_ms: u64 },
    /// Returns whether the lease still existed.
    Renew { lease: &'a Value },
    /// Ends a lease.
    Revoke { lease: &'a Value },
    /// Returns the token, or null if the lock is held.
    Acquire { lease: &'a Value },
    /// Writes the guarded value if the lock is held with the token. Returns whether the write was accepted.
    Write { token: u64, value: u64 },
    /// Frees the lock if it is held with the token. Returns whether the release was accepted.
    Release { token: u64 },
    /// Returns the token of the holder and the guarded value: `{"token":7,"value":3}`.
    Read,
}

impl<'a> LockFunction<'a> {
    fn parse(f: &str, input: &'a Value) -> Result<Self, String> {
        let lease = || {
            let missing = || format!("`{f}` needs {{\"lease\": id}}, not {}", shortened(input));
            let id = &input["lease"];
            if is_lease_id(id) { Ok(id) } else { Err(missing()) }
        };
        let field = |name: &str| {
            let missing =
                || format!("`{f}` needs {{\"{name}\": number}}, not {}", shortened(input));
            input[name].as_u64().ok_or_else(missing)
        };
        Ok(match f {
            "grant" => Self::Grant { ttl_ms: field("ttl_ms")? },
            "renew" => Self::Renew { lease: lease()? },
            "revoke" => Self::Revoke { lease: lease()? },
            "acquire" => Self::Acquire { lease: lease()? },
            "write" => Self::Write { token: field("token")?, value: field("value")? },
            "release" => Self::Release { token: field("token")? },
            _ => Self::Read,
        })
    }
}

/// Returns whether a value can name a lease.
pub(super) fn is_lease_id(value: &Value) -> bool {
    !value.is_null() && !value.is_boolean()
}

/// Returns whether the history uses leased locks. The argument of an acquire is not enough to tell,
/// because other tools may record any value there.
pub(super) fn have_leases(operations: &[Operation]) -> bool {
    let fits = |operation| LockOperation::decode(operation).is_ok();
    operations.iter().any(|operation| operation.f == "grant")
        || !operations.is_empty() && operations.iter().all(fits)
}

/// A recorded operation with its decoded function.
#[derive(Clone, Copy, Debug)]
pub(super) struct LockOperation<'a> {
    pub(super) recorded: &'a Operation,
    pub(super) function: LockFunction<'a>,
    /// `None` unless the operation is `ok`.
    pub(super) answer: Option<&'a Value>,
}

impl<'a> LockOperation<'a> {
    pub(super) fn decode(recorded: &'a Operation) -> Result<Self, DecodeError> {
        let function = match FUNCTIONS.contains(&recorded.f.as_str()) {
            true => LockFunction::parse(&recorded.f, &recorded.input),
            false => Err(unknown_function(recorded, FUNCTIONS)),
        };
        let function = function.map_err(|problem| DecodeError::new(recorded, problem))?;
        Ok(Self { recorded, function, answer: answer(recorded) })
    }

    /// Returns the key of the lock. Empty if the history has only one.
    pub(super) fn lock(&self) -> &'a str {
        self.recorded.key.as_deref().unwrap_or_default()
    }

    /// Returns the token under which the lock was held during this operation, if the answer reveals
    /// it.
    pub(super) fn token_in_force(&self) -> Option<u64> {
        match self.function {
            LockFunction::Acquire { .. } => self.answer?.as_u64(),
            LockFunction::Read => self.answer?["token"].as_u64(),
            LockFunction::Write { token, .. } | LockFunction::Release { token } => {
                self.answered(true).then_some(token)
            }
            _ => None,
        }
    }

    /// Returns whether the answer is this boolean.
    pub(super) fn answered(&self, expected: bool) -> bool {
        self.answer.is_some_and(|answer| *answer == expected)
    }

    /// Returns why the answer is impossible for this function, or `None` if it is well-formed.
    pub(super) fn why_impossible(&self) -> Option<&'static str> {
        let answer = self.answer?;
        let is_token = |value: &Value| value.is_null() || value.is_u64();
        let (fits, why) = match self.function {
            LockFunction::Revoke { .. } => return None,
            LockFunction::Grant { .. } => (is_lease_id(answer), "is not the id of a lease"),
            LockFunction::Acquire { .. } => {
                (is_token(answer) || *answer == false, "is not a token")
            }
            LockFunction::Read => (answer.get("token").is_some_and(is_token), "has no token"),
            _ => (answer.is_boolean(), "is neither true nor false"),
        };
        (!fits).then_some(why)
    }

    /// Returns the operation as a read or write of the guarded value. A refused write is neither.
    pub(super) fn on_register(&self) -> Option<Operation> {
        let (input, output) = match self.function {
            LockFunction::Write { value, .. } if !self.answered(false) => {
                (json!(value), json!(value))
            }
            LockFunction::Read => (Value::Null, self.answer?["value"].clone()),
            _ => return None,
        };
        let mut operation = Operation { input, ..self.recorded.clone() };
        if let Outcome::Ok { value, .. } = &mut operation.outcome {
            *value = output;
        }
        Some(operation)
    }
}

impl fmt::Display for LockOperation<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.function {
            LockFunction::Grant { ttl_ms } => write!(f, "grant {ttl_ms} ms"),
            LockFunction::Renew { lease } => write!(f, "renew lease {}", shortened(lease)),
            LockFunction::Revoke { lease } => write!(f, "revoke lease {}", shortened(lease)),
            LockFunction::Acquire { lease } => write!(f, "acquire with lease {}", shortened(lease)),
            LockFunction::Write { token, value } => write!(f, "write {value} with token {token}"),
            LockFunction::Release { token } => write!(f, "release token {token}"),
            LockFunction::Read => write!(f, "read"),
        }?;
        match (self.function, self.answer) {
            (LockFunction::Revoke { .. }, _) | (_, None | Some(Value::Bool(true))) => Ok(()),
            (_, Some(Value::Null | Value::Bool(false))) => write!(f, " → refused"),
            (LockFunction::Grant { .. }, Some(lease)) => write!(f, " → lease {}", shortened(lease)),
            (LockFunction::Read, Some(answer)) => match answer["token"].as_u64() {
                Some(token) => {
                    write!(f, " → held with token {token}, value {}", shortened(&answer["value"]))
                }
                None => write!(f, " → lock free, value {}", shortened(&answer["value"])),
            },
            (_, Some(token)) => write!(f, " → token {}", shortened(token)),
        }
    }
}

/// Formats the name of a lock for use in a message.
pub(super) fn lock_name(key: &str) -> String {
    if key.is_empty() { "the lock".to_owned() } else { format!("lock {key}") }
}

/// Formats an operation with its process and node, for use in a message.
pub(super) fn named(operation: &LockOperation<'_>) -> String {
    format!("{operation} ({})", process_and_node(operation.recorded))
}

/// Names an operation by its client and its function: `c1's release`. The drawing shows the rest.
pub(super) fn briefly(operation: &LockOperation<'_>) -> String {
    format!("{}'s {}", operation.recorded.process, operation.recorded.f)
}

/// Creates a violation from the operations that prove it. The `message` is its headline too.
pub(super) fn violation(
    rule: Rule,
    message: String,
    proof: &[Option<&LockOperation<'_>>],
    sentences: Vec<String>,
    evidence: FailureEvidence,
) -> PromiseViolation {
    let proof = Vec::from_iter(proof.iter().flatten().map(|operation| operation.recorded));
    let found = PromiseViolation::new(rule, &proof, String::new(), evidence);
    PromiseViolation { sentences, message: message.clone(), ..found }
        .with_headline(capitalized(&message))
}

fn capitalized(text: &str) -> String {
    let mut letters = text.chars();
    letters.next().into_iter().flat_map(char::to_uppercase).chain(letters).collect()
}

/// Performs an operation on a store. The guarded value has a key of its own, so that it outlasts the lock.
pub(super) async fn perform(
    store: &mut dyn Store,
    invocation: &Invocation,
) -> Result<Value, ClientError> {
    let function = LockFunction::parse(invocation.f, &invocation.value);
    let lock = invocation.key_text().to_owned();
    let guarded = format!("{lock}/value");
    let number = |lease: &Value| {
        let problem = || format!("the store gave no lease {}", value_text(lease));
        lease.as_u64().ok_or_else(|| ClientError::definite("malformed", problem()))
    };

    Ok(match function.map_err(|problem| ClientError::definite("malformed", problem))? {
        LockFunction::Grant { ttl_ms } => {
            json!(store.grant(ttl_ms.try_into().unwrap_or(u32::MAX)).await?)
        }
        LockFunction::Renew { lease } => json!(store.renew(number(lease)?).await?),
        LockFunction::Revoke { lease } => {
            store.revoke(number(lease)?).await.map(|()| Value::Null)?
        }
        LockFunction::Acquire { lease } => json!(store.acquire(lock, number(lease)?).await?),
        LockFunction::Release { token } => json!(store.release(lock, token).await?),
        LockFunction::Write { token, value } => {
            let write = StoreStep::Write(guarded, value.to_string());
            // A token is the revision at which the key of the lock was created.
            json!(store.transact(vec![Guard::CreatedAt(lock, token)], vec![write]).await?.is_some())
        }
        LockFunction::Read => {
            let entries = store::read(store, &[lock, guarded]).await?;
            let value: Option<Value> = store::parse(entries[1].as_ref())?;
            json!({"token": entries[0].as_ref().map(|lock| lock.created), "value": value})
        }
    })
}

//! The operations that a client process is asked to perform, and the values with which it may answer.

use serde_json::{Value, json};
use workloads::{Invocation, KvAnswer, KvOperation, MISMATCH};

/// Returns whether the `ok` of a function needs no value.
fn has_no_result(f: &str) -> bool {
    let mut workloads = workloads::all().iter();
    workloads.any(|workload| {
        workload.functions().contains(&f) && workload.properties().without_result.contains(&f)
    })
}

/// An operation in the client protocol.
pub trait ClientRequest: Sync {
    /// The result of the operation.
    type Output: Send;

    /// Returns the fields of the request, except `id`.
    fn fields(&self) -> Value;

    /// Converts the `value` of an `ok` answer. The error is a sentence fragment about the answer.
    fn ok(&self, value: Option<&Value>) -> Result<Self::Output, String>;

    /// Returns the result that the error `mismatch` maps to, or `None` if the operation cannot
    /// mismatch.
    fn mismatch(&self) -> Option<Self::Output> {
        None
    }
}

impl ClientRequest for KvOperation {
    type Output = KvAnswer;

    fn fields(&self) -> Value {
        match self {
            Self::Read { key } => json!({ "f": "read", "key": key }),
            Self::Write { key, value } => {
                json!({ "f": "write", "key": key, "value": value })
            }
            Self::Cas { key, from, to } => {
                json!({ "f": "cas", "key": key, "value": [from, to] })
            }
            Self::Delete { key } => json!({ "f": "delete", "key": key }),
        }
    }

    fn ok(&self, value: Option<&Value>) -> Result<KvAnswer, String> {
        match self {
            Self::Read { .. } => match value {
                None => Err("has no `value`, and a read was asked".to_owned()),
                Some(Value::Null) => Ok(KvAnswer::Value(None)),
                Some(value) => {
                    let number = value.as_i64();
                    let number =
                        number.ok_or("has a `value` that is neither null nor an integer")?;
                    Ok(KvAnswer::Value(Some(number)))
                }
            },
            Self::Write { .. } | Self::Delete { .. } => Ok(KvAnswer::Done),
            Self::Cas { .. } => Ok(KvAnswer::Swapped),
        }
    }

    fn mismatch(&self) -> Option<KvAnswer> {
        matches!(self, Self::Cas { .. }).then_some(KvAnswer::Mismatch)
    }
}

impl ClientRequest for Invocation {
    type Output = Value;

    fn fields(&self) -> Value {
        let mut fields = json!({"f": self.f, "value": self.value});
        if let Some(key) = &self.key {
            fields["key"] = json!(key);
        }
        fields
    }

    fn ok(&self, value: Option<&Value>) -> Result<Value, String> {
        match value {
            _ if has_no_result(self.f) => Ok(self.value.clone()),
            None if self.f == workloads::api::REQUEST => Ok(Value::Null),
            None => Err(format!("has no `value`, and a {} was asked", self.f)),
            // The client builds this list, so a mistake in it says nothing about the system.
            Some(steps) if self.f == "txn" && without_reads(steps) != self.value => {
                Err("does not repeat the steps in `value`, with only the reads filled in"
                    .to_owned())
            }
            Some(value) => Ok(value.clone()),
        }
    }
}

/// An operation of a model. Only the model knows which results fit, whatever the function is called.
pub struct ModelRequest<'a>(pub &'a Invocation);

impl ClientRequest for ModelRequest<'_> {
    type Output = Value;

    fn fields(&self) -> Value {
        self.0.fields()
    }

    fn ok(&self, value: Option<&Value>) -> Result<Value, String> {
        Ok(value.cloned().unwrap_or_default())
    }

    fn mismatch(&self) -> Option<Value> {
        Some(MISMATCH.into())
    }
}

/// The fields of an operation that has ended. Any answer fits, because nothing depends on it.
pub(super) struct EndedRequest<'a>(pub(super) &'a Value);

impl ClientRequest for EndedRequest<'_> {
    type Output = ();

    fn fields(&self) -> Value {
        self.0.clone()
    }

    fn ok(&self, _: Option<&Value>) -> Result<(), String> {
        Ok(())
    }

    fn mismatch(&self) -> Option<()> {
        Some(())
    }
}

/// Returns the steps of a transaction, with each read value replaced by null.
fn without_reads(steps: &Value) -> Value {
    let blank = |step: &Value| match step.as_array().map(Vec::as_slice) {
        Some([f, key, _]) if f == "r" => json!([f, key, null]),
        _ => step.clone(),
    };
    steps.as_array().into_iter().flatten().map(blank).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_must_have_the_result_that_its_function_needs() {
        let invoke = |f, value| Invocation { f, key: None, value };
        assert_eq!(
            invoke("enqueue", json!(3)).ok(None),
            Ok(json!(3)),
            "an enqueue needs no result"
        );
        assert!(invoke("dequeue", Value::Null).ok(None).is_err(), "a dequeue needs a result");

        let txn = invoke("txn", json!([["append", 1, 2], ["r", 1, null]]));
        let filled = json!([["append", 1, 2], ["r", 1, [2]]]);
        assert_eq!(txn.ok(Some(&filled)), Ok(filled));
        // No result, a missing step, and a key of another type.
        for wrong in
            [Value::Null, json!([["r", 1, [2]]]), json!([["append", 1, 2], ["r", "1", [2]]])]
        {
            assert!(txn.ok(Some(&wrong)).is_err(), "{wrong}");
        }
    }
}

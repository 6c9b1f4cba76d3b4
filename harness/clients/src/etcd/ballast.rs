//! Turns the [ballast](crate::ballast) of a write into further steps of its transaction.
//!
//! Ballast thus has no revision of its own, which a watch would wait for in vain.
//!
//! There is no ballast if the user gives `--quota-backend-bytes`, `--max-request-bytes`,
//! `--max-txn-ops` or `--config-file`.

use super::api::{PutRequest, RequestOp};
use crate::ballast::Ballast;

/// Sorts after every key of a workload, because UTF-8 lacks the first byte.
pub(super) const PREFIX: &[u8] = b"\xffballast/";
/// The flags with which a correct member may refuse ballast.
const LIMITS: [&str; 4] =
    ["quota-backend-bytes", "max-request-bytes", "max-txn-ops", "config-file"];

/// Returns whether members with these arguments have room for ballast.
pub(super) fn fits(arguments: &[String]) -> bool {
    !arguments.iter().any(|argument| LIMITS.iter().any(|limit| argument.contains(limit)))
}

/// Returns the writes that store the ballast.
/// A value is stored under its first letter. So values replace each other, and a compaction frees their pages.
pub(super) fn steps(ballast: Ballast) -> Vec<RequestOp> {
    let put = |name: &str, value: &str| {
        let key = [PREFIX, name.as_bytes()].concat();
        RequestOp {
            put: Some(PutRequest { key, value: value.into(), lease: 0 }),
            ..RequestOp::default()
        }
    };
    let cold = ballast.cold_keys.map(|number| put(&number.to_string(), "cold"));
    let value = ballast.value.map(|value| put(value.get(..1).unwrap_or_default(), &value));
    cold.chain(value).collect()
}

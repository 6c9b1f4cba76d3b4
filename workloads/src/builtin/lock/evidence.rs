//! The answers that a history of leased locks needs, and the opening that provokes them.
//!
//! A lock without leases may block instead of refusing, so it needs none of these answers.

use super::generate::read;
use super::operation::is_lease_id;
use crate::Invocation;
use crate::evidence::{CHANGE_READ, NeededAnswer, answers};
use serde_json::{Value, json};

/// The TTL of the opening's leases, which must outlast several operations of a slow client.
const TTL_MS: u64 = 10_000;

pub(super) const NEEDED: &[NeededAnswer] = &[
    NeededAnswer {
        code: "acquire-granted",
        functions: &["grant", "acquire"],
        lack: "no acquire got a token",
        defect: "never gives out a lock",
        is_in: |history| answers(history, "acquire").any(|(_, token)| token.is_u64()),
    },
    NeededAnswer {
        code: "acquire-refused",
        functions: &["grant", "acquire"],
        lack: "no acquire was refused",
        defect: "gives a lock to two clients",
        is_in: |history| answers(history, "acquire").any(|(_, token)| !token.is_u64()),
    },
    NeededAnswer {
        code: "token-refused",
        functions: &["write"],
        lack: "no write was refused for an old token",
        defect: "ignores fencing tokens",
        is_in: |history| answers(history, "write").any(|(_, accepted)| *accepted == false),
    },
    NeededAnswer {
        functions: &["write", "read"],
        is_in: |history| answers(history, "read").any(|(_, lock)| !lock["value"].is_null()),
        ..CHANGE_READ
    },
];

/// Two leases compete for a lock. The first holder writes before and after the lock changes hands.
pub(super) fn opening(lock: &str, answers: &[Value]) -> Option<Invocation> {
    // `answers` has one entry for each finished step. Steps 0 and 1 give the leases, 2 and 6 the tokens.
    let lease = |step: usize| is_lease_id(&answers[step]).then(|| json!({"lease": answers[step]}));
    let token = || answers[2].as_u64();
    Some(match answers.len() {
        0 | 1 => Invocation { f: "grant", key: None, value: json!({"ttl_ms": TTL_MS}) },
        2 => Invocation::on_key("acquire", lock, lease(0)?),
        3 | 6 => Invocation::on_key("acquire", lock, lease(1)?),
        4 => Invocation::on_key("write", lock, json!({"token": token()?, "value": 1})),
        5 => Invocation::on_key("release", lock, json!({"token": token()?})),
        7 => Invocation::on_key("write", lock, json!({"token": token()?, "value": 2})),
        8 => read(lock),
        9 => Invocation::on_key("release", lock, json!({"token": answers[6].as_u64()?})),
        _ => return None,
    })
}

//! Tests histories that the caller has already split by key.

use super::{EMPTY, Plain, call, options};
use crate::specs::register::{Op, Register, Ret};
use crate::{KeyCalls, Part, Verdict, linearizable_keys, linearizable_parts};

/// Returns a history with a read of 3 and no write, which is illegal.
fn read_of_three() -> Vec<crate::Call<Plain>> {
    vec![call(0, 1, Op::Read, Ret::Value(Some(3)))]
}

fn parts() -> Vec<Part<()>> {
    ["a", "b"].into_iter().map(|key| Part { key: Some(key.into()), size: 1, calls: () }).collect()
}

#[test]
fn each_key_begins_with_its_own_state() {
    let load = |key: Option<&str>, ()| KeyCalls {
        initial: if key == Some("a") { Register(Some(3)) } else { EMPTY },
        earlier: 0,
        calls: read_of_three(),
    };
    let judgement = linearizable_keys(parts(), &load, &options());
    assert_eq!(
        (judgement.partitions, judgement.valid),
        (2, 1),
        "only key a begins with the 3 that is read"
    );
    assert_eq!(judgement.violations[0].key.as_deref(), Some("b"));
}

#[test]
fn without_states_of_their_own_all_keys_begin_alike() {
    let load = |()| read_of_three();
    let judgement = linearizable_parts(&Register(Some(3)), parts(), &load, &options());
    assert_eq!(
        (judgement.ruling, judgement.valid),
        (Verdict::Valid, 2),
        "both keys begin with the 3 that is read"
    );
}

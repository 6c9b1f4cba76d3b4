//! Tests how the shrinker chooses its starting set.

use super::shrink_end;
use crate::budget::Budget;
use crate::specs::register::{Op, Ret};
use crate::tests::{EMPTY, Plain, call, key_history};
use crate::{Call, Limits};

/// The violation needs calls from the first half of the longest window. No shorter window has a
/// sound set, because all its reads depend on an earlier write. So the whole window must be tried.
#[test]
fn the_longest_end_is_tried_as_a_whole() {
    let mut calls: Vec<Call<Plain>> = Vec::new();
    let mut push = |op: Op<u8>, ret: Ret<u8>| {
        let start = 10 * calls.len() as u64;
        calls.push(call(start, start + 5, op, ret));
    };

    for _ in 0..150 {
        push(Op::Write(1), Ret::Done);
        push(Op::Read, Ret::Value(Some(1)));
    }
    push(Op::Write(7), Ret::Done);
    push(Op::Write(8), Ret::Done);
    for _ in 0..300 {
        push(Op::Read, Ret::Value(Some(8)));
    }
    push(Op::Read, Ret::Value(Some(7)));

    let last = calls.len() as u32 - 1;
    assert!(last > 512, "or it would be no window");

    let key_history = key_history(&EMPTY, &calls);
    let budget = &mut Budget::new(Limits::default(), &|| false);
    let counterexample = shrink_end(&key_history, last, budget).expect("a window has it");

    assert_eq!(
        counterexample.calls,
        [301, last],
        "the write of 8 that hid the 7, and the read of it"
    );
    assert!(counterexample.exact);
}

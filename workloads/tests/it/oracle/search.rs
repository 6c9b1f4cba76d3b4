//! A brute-force search that tries every order of the operations.

use super::object::Object;
use super::record::{Call, RecordedHistory};

/// Returns whether the history is linearizable. Operations with unknown outcomes may be left out.
pub(crate) fn is_linearizable<O: Object>(recorded: &RecordedHistory) -> Option<bool> {
    let calls: Vec<&Call> = recorded.calls.iter().filter(|call| !call.failed()).collect();
    Some(goes_on(&O::default(), &calls, 0))
}

/// Returns whether the remaining operations can be linearized. `done` is a bitset of the operations
/// already placed.
fn goes_on<O: Object>(object: &O, calls: &[&Call], done: u32) -> bool {
    let left = || calls.iter().enumerate().filter(|(place, _)| done >> place & 1 == 0);
    if left().all(|(_, call)| call.answer().is_none()) {
        return true;
    }
    left().any(|(place, call)| {
        let mut after = object.clone();
        !left().any(|(_, other)| other.precedes(call))
            && match call.answer() {
                Some(answer) => after.accepts(&call.operation, answer),
                None => after.carries_out(&call.operation),
            }
            && goes_on(&after, calls, done | 1 << place)
    })
}

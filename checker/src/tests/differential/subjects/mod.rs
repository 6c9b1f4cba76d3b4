//! The data types under test. Each one has a list of operations and a source of random operations.
//!
//! Most random histories can be decided by the fast algorithms. Some cannot, and the algorithms
//! must decline them.

pub(crate) mod counter;
pub(crate) mod list;
pub(crate) mod lock;
pub(crate) mod member;
pub(crate) mod queue;
pub(crate) mod register;
pub(crate) mod set;
pub(crate) mod stack;
pub(crate) mod string;
pub(crate) mod transactions;
pub(crate) mod unordered_queue;

/// Swaps the values 1 and 2, and leaves other values unchanged.
fn other(value: u8) -> u8 {
    match value {
        1 => 2,
        2 => 1,
        value => value,
    }
}

/// Returns a value that differs for each `count`. It is never 0, and repeats after 255 values.
fn fresh(count: u64) -> u8 {
    1 + (count % 255) as u8
}

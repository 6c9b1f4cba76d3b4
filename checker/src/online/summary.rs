//! The results of the online checker.

use crate::Verdict;

/// A key for which no order of the operations is legal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The key, or `None` if the operations have no keys.
    pub key: Option<String>,
    /// The index of the first operation that cannot be linearized. The operations that returned
    /// before it are legal together.
    pub operation: u64,
}

/// A key that could not be decided.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Undecided {
    /// The key, or `None` if the operations have no keys.
    pub key: Option<String>,
    /// Why the key could not be decided.
    pub reason: String,
}

/// The result for a whole history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Summary {
    /// Invalid if any key is violated, else unknown if any key is undecided.
    pub ruling: Verdict,
    /// The number of keys.
    pub keys: u64,
    /// The number of legal keys.
    pub valid: u64,
    /// The violated keys, in the order in which the violations were found.
    pub violations: Vec<Violation>,
    /// The keys that could not be decided.
    pub undecided: Vec<Undecided>,
}

/// The resources that a checker holds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Held {
    /// The number of keys that are not retired.
    pub keys: usize,
    /// The number of open calls.
    pub open: usize,
    /// The number of configurations of all keys. The [module documentation](super) defines them.
    pub configurations: usize,
    /// The memory of the keys in bytes, without the heap memory of operations and states.
    pub bytes: u64,
}

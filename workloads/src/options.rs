//! The limits and options that the caller passes to every judge.

use checker::Limits;

/// The limits and options for judging a history.
#[derive(Clone)]
pub struct JudgeOptions<'a> {
    /// The limits of the search.
    pub limits: Limits,
    /// A cancellation callback that the judge polls often. Once it returns true, undecided keys
    /// stay unknown. Callers use it to implement time limits.
    pub stop: &'a (dyn Fn() -> bool + Sync),
    /// The number of keys that are searched concurrently; 0 counts as 1.
    pub threads: usize,
    /// Whether to return a legal order of the operations of each valid key.
    pub certify: bool,
}

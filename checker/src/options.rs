//! The options of a check for linearizability.

use crate::budget::Limits;

/// Options of a check.
#[derive(Clone, Copy)]
pub struct Options<'a> {
    /// The limits on steps and memory.
    pub limits: Limits,
    /// How many keys are checked in parallel; 0 counts as 1.
    pub threads: usize,
    /// The unit of [`Call::start`](crate::Call::start) and [`Answer::end`](crate::Answer::end).
    pub coordinates: Coordinates,
    /// Called regularly during the check. Once it returns true, the undecided keys are reported as
    /// unknown. The crate has no clock, so the caller implements time limits here.
    pub stop: &'a (dyn Fn() -> bool + Sync),
    /// Returns the client and the node of an operation, such as `c1 → n3`, for the explanations.
    /// The argument is the index of the invocation.
    pub label: &'a (dyn Fn(u64) -> Option<String> + Sync),
    /// Whether to return a legal order for each valid key, as a certificate.
    pub certify: bool,
}

impl std::fmt::Debug for Options<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Options")
            .field("limits", &self.limits)
            .field("threads", &self.threads)
            .field("coordinates", &self.coordinates)
            .field("certify", &self.certify)
            .finish_non_exhaustive()
    }
}

/// The unit of `Call::start` and `Answer::end`. It affects only the wording of explanations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Coordinates {
    /// Nanoseconds of one clock. Explanations say how long one operation ended before another.
    Nanoseconds,
    /// Positions in a sequence.
    Positions,
}

//! The checker for ordinary tests: a spec with one step function, a recorder, and [`check`].
//!
//! Read `machine`, `operation` and `recorder` for the input, `verdict` for the decision, and
//! `report` and `drawing` for the output. This folder has no algorithm of its own.

mod drawing;
mod machine;
mod operation;
mod recorder;
mod report;
mod text;
mod verdict;

pub use machine::StateMachine;
pub use operation::{Operation, calls};
pub use recorder::{OpenCall, Recorder};
pub use report::Report;
use std::time::Duration;

/// Checks whether a history is linearizable, starting in the state `spec`.
///
/// The check uses all cores, and ends at the first key that fails.
///
/// | [`Verdict`](crate::Verdict) | meaning |
/// |---|---|
/// | `Valid` | some order of the calls respects real time, and gives every recorded answer |
/// | `Invalid` | no order does |
/// | `Unknown` | no call has an answer, the spec panicked, or the search reached a limit |
///
/// The limits are the default [`Limits`](crate::Limits): two billion steps for one key, and 2 GiB.
pub fn check<S: StateMachine>(
    spec: &S,
    history: impl IntoIterator<Item = Operation<S::Op, S::Ret>>,
) -> Report {
    check_within(spec, history, Duration::MAX)
}

/// Like [`check`], but the verdict is also unknown if it takes longer than `time_limit`.
pub fn check_within<S: StateMachine>(
    spec: &S,
    history: impl IntoIterator<Item = Operation<S::Op, S::Ret>>,
    time_limit: Duration,
) -> Report {
    spec.check_operations(history.into_iter().collect(), time_limit)
}

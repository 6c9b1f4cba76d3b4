//! The checker for ordinary tests: a spec with one step function, a recorder, and [`check`].
//!
//! Read `machine` and `recorder` for the input, `decide` for the verdict, and `report` and `proof`
//! for the output. This folder has no algorithm of its own, and no options.

mod decide;
mod machine;
mod proof;
mod recorder;
mod report;
mod text;

pub use machine::StateMachine;
pub use recorder::{OpenCall, Operation, Recorder};
pub use report::Report;

/// Checks whether a history is linearizable, starting in the state `spec`.
///
/// The check ends at the first key that fails. It uses all cores and the default
/// [`Limits`](crate::Limits), beyond which the verdict is unknown.
pub fn check<S: StateMachine>(
    spec: &S,
    history: impl IntoIterator<Item = Operation<S::Op, S::Ret>>,
) -> Report {
    spec.check_operations(history.into_iter().collect())
}

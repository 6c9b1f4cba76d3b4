//! Deprecated names that released versions exported. Nothing in this crate uses them.

/// The former name of [`UnknownKey`](crate::UnknownKey).
#[deprecated(note = "renamed to `UnknownKey`")]
pub type UnknownPartition = crate::UnknownKey;

#[deprecated(note = "renamed to `CheckResult`, `Postcondition`, `Precondition` and `Verdict`")]
pub use crate::{
    CheckResult as Judgement, Postcondition as Leaves, Precondition as Needs, Verdict as Ruling,
};

//! The trait of sequential objects: that of stateright, or an equal one without that feature.
//!
//! Cargo turns the feature on if any crate of a build asks for it. So code that compiles with the
//! trait below must compile with stateright's too.

#[cfg(feature = "stateright")]
pub use stateright::semantics::SequentialSpec;

/// An object that performs one operation at a time.
#[cfg(not(feature = "stateright"))]
pub trait SequentialSpec: Sized {
    /// An operation with its arguments.
    type Op;

    /// The answer to an operation.
    type Ret: PartialEq;

    /// Performs an operation, and returns its answer.
    fn invoke(&mut self, op: &Self::Op) -> Self::Ret;

    /// Performs an operation, and returns whether it may have the answer `ret`.
    fn is_valid_step(&mut self, op: &Self::Op, ret: &Self::Ret) -> bool {
        self.invoke(op) == *ret
    }

    /// Performs some operations, and returns whether each may have its answer.
    fn is_valid_history(&mut self, ops: impl IntoIterator<Item = (Self::Op, Self::Ret)>) -> bool {
        ops.into_iter().all(|(op, ret)| self.is_valid_step(&op, &ret))
    }
}

//! The remaining budget of one key.

use crate::Halt;

/// The steps and memory that one key may still use.
pub(super) struct Allowance {
    /// The steps that the key has left.
    pub(super) steps: u64,
    /// The unused part of the shared memory limit, in bytes.
    pub(super) bytes: u64,
}

impl Allowance {
    /// Charges `steps` to the budget.
    pub(super) fn spend(&mut self, steps: u64) -> Result<(), Halt> {
        self.steps = self.steps.checked_sub(steps).ok_or(Halt::Steps)?;
        Ok(())
    }

    /// Fails if `bytes` exceeds the remaining memory.
    pub(super) fn hold(&self, bytes: u64) -> Result<(), Halt> {
        if bytes > self.bytes { Err(Halt::Bytes) } else { Ok(()) }
    }
}

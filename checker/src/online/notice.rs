//! The input events of the online checker.

use crate::SequentialSpec;

/// An event of the history.
///
/// All times come from one clock and never decrease. Events with equal times are concurrent, except
/// that the calls of one process are sequential.
pub enum Notice<S: SequentialSpec> {
    /// A call starts.
    Invoke {
        /// Identifies the operation in a violation.
        index: u64,
        /// The calling process. It must have no other open call.
        process: u64,
        /// When the call starts.
        time: u64,
        /// The operation.
        op: S::Op,
    },
    /// The open call of a process ends with an answer.
    Return {
        /// The calling process.
        process: u64,
        /// When the call ends.
        time: u64,
        /// The return value.
        ret: S::Ret,
    },
    /// The open call of a process definitely did not take effect, and its answer reveals nothing
    /// about the state.
    Fail {
        /// The calling process.
        process: u64,
    },
    /// The outcome of the open call of a process is unknown: the call may have taken effect, or may
    /// still do so. The process must not call again.
    Unknown {
        /// The calling process.
        process: u64,
    },
    /// Time advances without an event, and no later event has an earlier time. This lets the
    /// checker decide every idle key up to `time`. The cost is linear in the number of keys.
    Wait {
        /// The current time.
        time: u64,
    },
    /// No further call on this key will start. The key is decided and dropped when its open calls
    /// have ended.
    Retire {
        /// The key.
        key: String,
    },
}

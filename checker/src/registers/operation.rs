//! An operation on a register.

/// A read, a write, or a successful compare-and-set, which is both. A refused compare-and-set is a
/// read of any value but one.
///
/// Sessions and keys are numbered from 0, because their numbers index arrays.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Operation {
    /// The session. An operation of unknown outcome must be the last of its session.
    pub session: u32,
    /// The register.
    pub key: u32,
    /// The value that the operation found.
    pub read: Option<u32>,
    /// The value that a refused compare-and-set did not find. It has neither `read` nor `write`.
    pub refused: Option<u32>,
    /// The value that the operation stored.
    pub write: Option<u32>,
    /// When the operation began.
    pub start: u64,
    /// When the operation ended, or `u64::MAX` if its outcome is unknown.
    pub end: u64,
    /// Whether this is a read after the system had time to converge.
    pub is_final: bool,
    pub(super) is_unknown: bool,
}

impl Operation {
    /// The value that every key holds at first.
    pub const INITIAL: u32 = 0;

    /// Creates an operation that neither reads nor writes yet. It has no `end` if its outcome is
    /// unknown.
    pub fn new(session: u32, key: u32, start: u64, end: Option<u64>) -> Self {
        let is_unknown = end.is_none();
        let end = end.unwrap_or(u64::MAX);
        let read = None;
        let refused = None;
        let write = None;
        Self { session, key, read, refused, write, start, end, is_final: false, is_unknown }
    }

    /// Sets the value that the operation found.
    #[must_use]
    pub fn reading(self, value: u32) -> Self {
        Self { read: Some(value), ..self }
    }

    /// Sets the value that the operation stored.
    #[must_use]
    pub fn writing(self, value: u32) -> Self {
        Self { write: Some(value), ..self }
    }
}

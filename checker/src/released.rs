//! Deprecated names that released versions exported. Nothing in this crate uses them.

/// The former name of [`UnknownKey`](crate::UnknownKey).
#[doc(hidden)]
#[deprecated(note = "renamed to `UnknownKey`")]
pub type UnknownPartition = crate::UnknownKey;

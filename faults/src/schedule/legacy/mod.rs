//! Schedules with fixed times, which only callers of the released library and the plans of earlier releases reach.
//!
//! `fixed` lays drawn rounds end to end, for [`crate::schedule()`]. `repeat` adds attempts at faults that had no effect,
//! where the `timeline` has room for them. New plans play rounds instead, so nothing new belongs here.

pub(crate) mod fixed;
pub(crate) mod repeat;
mod timeline;

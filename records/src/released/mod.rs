//! Reads a log as 0.7.0 did.

pub mod crash;

pub use crate::migrate::lowered_rate;

//! What `nightly`, `hunt` and `shrink` share: they start many runs and compare how these failed.
//!
//! `command` is the command line of one run, `pool` executes such commands in child processes, and `symptom` describes
//! a failure without the details that differ between two runs.

mod command;
mod pool;
mod symptom;

pub(crate) use command::RunCommand;
pub(crate) use pool::RunPool;
pub(crate) use symptom::{Symptom, failure_time, symptoms};

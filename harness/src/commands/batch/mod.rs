//! Shared code of `nightly`, `hunt` and `shrink`, which all start many runs and compare their failures.
//!
//! `command` is the command line of one run, `pool` executes such commands in child processes, and `symptom` describes
//! a failure without the details that differ between two runs.

mod command;
mod pool;
mod symptom;

pub(crate) use command::RunCommand;
pub(crate) use pool::RunPool;
pub(crate) use symptom::{Symptom, failure_time, symptoms};

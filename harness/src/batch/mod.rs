//! Starts many runs and compares their failures, for `nights`, `runs` and `shrinking`.
//!
//! `command` is the command line of one run, and `pool` executes such commands in child processes.
//! `jobs` says how many run at a time, for which `throttle` finds out how many the machine bears.
//! `rate` says how many passes show that a failure has stopped. For `shrink` and `retest`, `choice` finds the failure.
//! For series and nights, `steering` chooses the faults, spellings and settings that a run leaves out.

mod choice;
mod command;
mod jobs;
mod pool;
mod rate;
mod steering;
mod throttle;

pub(crate) use choice::choose_failure;
pub(crate) use command::RunCommand;
pub(crate) use jobs::Jobs;
pub(crate) use pool::{RunEnd, RunPool};
pub(crate) use rate::{FailureRate, undecided_note};
pub(crate) use steering::Steering;
pub(crate) use throttle::Throttle;

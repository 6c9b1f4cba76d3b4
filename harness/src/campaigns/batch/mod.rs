//! Starts many runs and compares their failures, for `nights`, `runs` and `shrinking`.
//!
//! Read `campaign` first. It has the one loop over runs, which a night, a series, `hunt`, `shrink` and `retest` share.
//! `command` is the command line of one run, and `pool` executes such commands in child processes.
//! `jobs` says how many run at a time, for which `throttle` finds out how many the machine bears.
//! `trials` keeps the runs that repeat a failed run, and `rate` says how many passes show that a failure has stopped.
//! `failed_code` notes which files a failed run has tested.
//! For `shrink` and `retest`, `choice` finds the failure.
//! For series and nights, `steering` chooses the classes of faults that a run leaves out.

mod campaign;
mod choice;
mod command;
pub(crate) mod failed_code;
mod jobs;
mod pool;
mod rate;
mod steering;
mod throttle;
pub(crate) mod trials;

pub(crate) use campaign::{Campaign, Demand, drive};
pub(crate) use choice::choose_failure;
pub(crate) use command::RunCommand;
pub(crate) use jobs::Jobs;
pub(crate) use pool::{RunEnd, RunOrder};
pub(crate) use rate::{FailureRate, undecided_note};
pub(crate) use steering::{Steering, suspect_classes};

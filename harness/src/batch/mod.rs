//! Starts many runs and compares their failures, for `nights`, `runs` and `shrinking`.
//!
//! `command` is the command line of one run, and `pool` executes such commands in child processes.
//! `jobs` says how many run at a time, for which `throttle` finds out how many the machine bears.
//! `played` says which runs are alike.
//! `trials` keeps what each run says about a failure, and `rate` says how many passes show that it has stopped.
//! `failed_code` notes which files a failed run has tested, and `copy_trials` holds the trials on a copy of them.
//! For `shrink` and `retest`, `choice` finds the failure.
//! For series and nights, `steering` chooses the faults, spellings and settings that a run leaves out.

mod choice;
mod command;
mod copy_trials;
pub(crate) mod failed_code;
mod jobs;
mod played;
mod pool;
mod rate;
mod steering;
mod throttle;
mod trials;

pub(crate) use choice::choose_failure;
pub(crate) use command::RunCommand;
pub(crate) use copy_trials::CopyTrials;
pub(crate) use jobs::Jobs;
pub(crate) use played::{Likeness, Played};
pub(crate) use pool::{RunEnd, RunPool};
pub(crate) use rate::{FailureRate, undecided_note};
pub(crate) use steering::Steering;
pub(crate) use throttle::Throttle;
pub(crate) use trials::{KeptTrial, KeptTrials, SeriesTrials, TrialLog};

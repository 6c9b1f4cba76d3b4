//! Replays failed runs in the current checkout, until it can say whether their failures are fixed.
//!
//! The `scope` is a list of failed runs. `campaign` decides what to play next and counts each replay; it starts no
//! process and reads no clock. Each failure has an `answer`, which rests on a `sample` of its own runs, and perhaps on
//! one of a shrunk schedule. `evidence` has the earlier runs of both. An `original` is a run that is replayed, and
//! `counts` says whether the passes suffice.
//!
//! `execution` has the command. `states` first tries the crash states that failed, and `old_code` measures how often the
//! code without the fix fails. `player` hands the replays to the loop over runs, and `summary` prints the answers. The
//! new runs go into the folders of their originals, so `results/latest` stays put during a bisection.
//!
//! A run counts once, however often it repeats its faults. The repetitions share a cluster, its data and the load of
//! the machine, so they are not independent.

mod answer;
mod campaign;
mod counts;
mod evidence;
mod execution;
mod old_code;
mod original;
mod player;
mod sample;
mod scope;
mod states;
mod summary;
#[cfg(test)]
mod tests;

pub(crate) use execution::{execute, measure_rate};
pub(crate) use player::PlaySettings;
pub(crate) use scope::Scope;
#[cfg(test)]
pub(crate) use {
    answer::Status,
    campaign::{Replay, Retest},
};

//! Small values that all other parts use: verdicts, exit codes and failures, seeds, durations, text and
//! the limits on memory.
//!
//! Nothing here knows what a run is.

pub mod characters;
pub mod duration;
pub mod exit;
pub mod exit_status;
pub mod hash;
pub mod histogram;
pub mod memory;
pub mod secrets;
pub mod seed;
pub mod settings_file;
pub mod shard_keys;
pub mod text;
pub mod verdict;

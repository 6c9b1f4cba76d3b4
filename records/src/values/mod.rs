//! Small values that all other parts use: verdicts, exit codes and failures, seeds, durations and text.
//!
//! Nothing here knows what a run is.

#[doc(hidden)]
pub mod characters;
pub mod duration;
pub mod exit;
#[doc(hidden)]
pub mod exit_status;
#[doc(hidden)]
pub mod hash;
#[doc(hidden)]
pub mod histogram;
#[doc(hidden)]
pub mod secrets;
pub mod seed;
#[doc(hidden)]
pub mod settings_file;
#[doc(hidden)]
pub mod shard_keys;
#[doc(hidden)]
pub mod text;
#[doc(hidden)]
pub mod verdict;

//! Why a run proved less than it should have. The checks use these modules for their messages and verdicts.
//!
//! | module | question |
//! |---|---|
//! | `advice` | which change to the run would help |
//! | `busy_machine` | did the load of the machine keep the cluster in elections |
//! | `errors` | what did the clients say when operations did not succeed |

pub(super) mod advice;
pub(super) mod busy_machine;
pub(super) mod errors;

#[cfg(test)]
mod tests;

//! Why a run proved less than it should have. The checks use these modules for their messages and verdicts.
//!
//! | module | question |
//! |---|---|
//! | `advice` | which change to the run would help |
//! | `errors` | what did the clients say when operations did not succeed |

pub(super) mod advice;
pub(super) mod errors;

#[cfg(test)]
mod tests;

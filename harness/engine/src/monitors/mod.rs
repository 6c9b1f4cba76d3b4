//! Watches a run for reasons to end it early, or to doubt its verdict.
//!
//! `fail_fast` looks for a violation, `audits` for connections that bypass the proxies, and `client_notes` for client
//! programs that misbehave. `limits` records the limits of the harness that the run touches, for which `memory` finds
//! the kills of the kernel. `sampler` records how busy the machine is. `standstill` sees when nothing more can be
//! learned, and `cure` then restarts a stuck cluster. `leadership` sees when the timers are too short for the machine.
//! The roles of the nodes are the subject of `observer`.

pub(super) mod audits;
pub(super) mod client_notes;
pub(super) mod cure;
pub(super) mod fail_fast;
pub(super) mod leadership;
pub(super) mod limits;
pub(super) mod memory;
pub(super) mod sampler;
pub(super) mod standstill;

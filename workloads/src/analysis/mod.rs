//! What a history shows, for any [`Workload`](crate::Workload). Read the modules in this order:
//!
//! | module | question |
//! |---|---|
//! | `judge` | is the history valid, even if its final reads are not marked? |
//! | `online` | is the history of a run invalid already? |
//! | `observations`, `coverage`, `planting` | could a valid history have revealed a bug? |
//! | `alternatives` | would an invalid history be valid with another initial value or a weaker promise? |
//! | `notation` | is a violation only the way in which another tool records its answers? |
//! | `mistakes` | is a violation a common mistake of a client or recorder? |
//!
//! These modules ask a workload for its [`Properties`](crate::Properties). Only `notation` knows workloads by name,
//! because it concerns only those that the reader of a foreign file can guess.

pub(crate) mod alternatives;
pub(crate) mod coverage;
pub(crate) mod judge;
pub(crate) mod mistakes;
pub(crate) mod notation;
pub(crate) mod observations;
pub(crate) mod online;
pub(crate) mod planting;

//! Process faults: nodes are killed, paused, or starved of CPU time.

pub(crate) mod control;
pub(crate) mod crash;
pub(crate) mod kill;
pub(crate) mod pause;
pub(crate) mod starve;

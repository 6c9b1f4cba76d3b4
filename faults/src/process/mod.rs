//! Faults of node processes: they are killed, stopped, or get too little processor time.

pub(crate) mod control;
pub(crate) mod crash;
pub(crate) mod kill;
pub(crate) mod pause;
pub(crate) mod starve;

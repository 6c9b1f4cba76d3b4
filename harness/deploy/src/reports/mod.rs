//! What a deployment reports for the run folder and the verdict. Nothing here judges.
//!
//! `crashes` and `wrappers` have what the logs show, `kills` the processes that died within a running node, `limits`
//! where nodes were beyond the reach of faults, and `record` the addresses and paths of the nodes.

pub(super) mod crashes;
pub(super) mod kills;
pub(super) mod limits;
pub(super) mod record;
mod wrappers;

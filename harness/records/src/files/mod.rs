//! What the files of a run folder contain. Most modules hold the types of one file, and name it in their first line.
//!
//! Read `observation` first: it is a line of `cluster.jsonl`, which most checks use. `lost_output` and `stall` are values
//! within other records. The plan and the logs have folders of their own, and `folder` knows where each file lies.

pub mod calls;
pub mod causes;
pub mod crash_states;
pub mod deployment;
pub mod disks;
pub mod growth;
pub mod inventory;
pub mod limits;
pub mod lost_output;
pub mod messages;
pub mod moments;
pub(crate) mod observation;
pub(crate) mod revision;
pub mod shards;
pub mod stall;
pub(crate) mod statement;

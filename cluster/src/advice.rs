//! What a node advises its operator to do, where several messages give the same advice.
//!
//! Advice names the command, in backticks, with placeholders in capitals. A test of the harness
//! checks that its command line accepts every command that this crate names.

use crate::raft::NodeId;

/// For a node whose own data is unusable.
pub(crate) const REPLACE_THIS: &str = "replace this node with \
    `harness client members replace ID NEW_ID`. Without a majority of other nodes, see \
    `harness help operations`";

/// For a node that has acknowledged writes as a cluster of its own, by mistake.
pub(crate) const SAVE_WRITES: &str = "copy out what clients wrote to it with \
    `harness client --nodes ADDRESS list`, and start it with an empty data directory";

/// For a node that has run without `--shards` in a cluster with shards.
pub(crate) const REJOIN_WITH_SHARDS: &str = "replace this node with \
    `harness client members replace ID NEW_ID`, and start the new one with `--shards`";

/// For a full disk.
pub(crate) const MAKE_SPACE: &str = "Free some space, but delete nothing in the data directory. If \
    this node leads, `harness client transfer` lets another one accept writes";

/// Returns the advice for a member that has lost its data.
pub(crate) fn replace(id: NodeId) -> String {
    format!("replace the node with `harness client members replace {id} NEW_ID`")
}

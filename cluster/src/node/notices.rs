//! Notices that tell a node why its messages are ignored.
//!
//! Raft does not need notices: a node whose messages are ignored does no harm. But neither the node
//! nor its operator would learn the reason. There are four cases:
//!
//! * The node's ID is registered with a different data directory (`identity`). The node stops if a
//!   leader says so, because a leader has every membership change in its log and cannot be outdated.
//!   A node that has data keeps running and refuses the caller, which may belong to another cluster.
//!   Older versions send no greeting, so they exchange this as a notice of its own.
//! * The node is about to found a cluster alone, but another cluster calls it as a member. Its
//!   peers were probably forgotten, so it stops before it acknowledges a write.
//! * The node disagrees with its leader on `--shards`. It stops, and says how to start it.
//! * A node requests votes although it was removed from the cluster while it was away. The receiver
//!   of the request answers with the index of an applied entry at which the sender is not a member.
//!   The sender then stops, unless it hears from a leader or its own configuration is at least as
//!   recent as that entry. A node that a shard still lists gets no such answer.
//!
//! A node whose log contains its own removal gets no notice. It keeps running and does not
//! campaign.

use crate::raft::{Index, NodeId};

/// A notice that is sent to another node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NoticeKind {
    /// The first message of each stream, repeated when the members change. It only identifies the
    /// sender.
    Hello,
    /// The receiver's ID is registered with a different data directory. `identity` is the rejected
    /// identity, so that the receiver can check that the notice is about its current directory.
    Stranger { identity: u64 },
    /// As of the committed entry at `index`, the receiver is not a member of the cluster.
    NotMember { index: Index },
}

/// A notice for the driver to handle or send.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Notice {
    /// Another node has sent this notice.
    Received { from: NodeId, kind: NoticeKind },
    /// The first message of a member has arrived. This node's own `Hello` may have come too early,
    /// before that member counted this node as one.
    FirstContact { from: NodeId },
    /// A message came from a node whose ID is registered with a different data directory.
    IdentityMismatch { from: NodeId, identity: u64 },
    /// This node has refused a call for its ID (`admission`). `is_leader` is set if the caller leads.
    Refused { from: NodeId, is_leader: bool, mismatch: Mismatch },
}

/// How the caller of a refused call differs from this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mismatch {
    /// The caller belongs to another cluster.
    Cluster,
    /// The caller knows this node's ID with another data directory.
    Directory,
    /// Only one of the two nodes runs with `--shards`.
    Shards,
}

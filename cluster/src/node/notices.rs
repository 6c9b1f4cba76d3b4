//! Notices that tell a node why its messages are ignored.
//!
//! Raft does not need notices: a node whose messages are ignored does no harm. But neither the node
//! nor its operator would learn the reason. There are three cases:
//!
//! * The node's ID is registered with a different data directory (`identity`). The node stops if a
//!   leader says so, because a leader has every membership change in its log and cannot be outdated.
//!   A node that has data keeps running and refuses the caller, which may belong to another cluster.
//!   Older versions send no greeting, so they exchange this as a notice of its own.
//! * The node is about to found a cluster alone, but another cluster calls it as a member. Its
//!   peers were probably forgotten, so it stops before it acknowledges a write.
//! * A node requests votes although it was removed from the cluster while it was away. The receiver
//!   of the request answers with the index of an applied entry at which the sender is not a member.
//!   The sender then stops, unless it hears from a leader or its own configuration is at least as
//!   recent as that entry.
//!
//! A node whose log contains its own removal gets no notice. It keeps running and does not
//! campaign.

use super::NodeError;
use super::driver::Driver;
use crate::raft::{Index, NodeId};

/// For how many of the shortest election timeouts a blank node ignores a leader that knows it with
/// another directory. If a new cluster has taken the addresses of an old one, a leader that is left
/// of the old cluster steps down within that time.
const LEADER_PATIENCE: u32 = 4;

/// A notice that is sent to another node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NoticeKind {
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
pub(super) enum Notice {
    /// Another node has sent this notice.
    Received { from: NodeId, kind: NoticeKind },
    /// The first message of a member has arrived. This node's own `Hello` may have come too early,
    /// before that member counted this node as one.
    FirstContact { from: NodeId },
    /// A message came from a node whose ID is registered with a different data directory.
    IdentityMismatch { from: NodeId, identity: u64 },
    /// This node has refused a call for its ID from another cluster (`admission`).
    /// `replaced_says_leader` is set if the caller leads, and knows this ID with another directory.
    Refused { from: NodeId, replaced_says_leader: bool },
}

impl Driver {
    /// Sends a notice to another node, or reacts to a received one.
    pub(super) fn handle_notice(&mut self, notice: Notice) -> Result<(), NodeError> {
        let (raft, id) = (&self.raft, self.raft.id());
        match notice {
            Notice::IdentityMismatch { from, identity } => {
                self.transport.send_notice(from, NoticeKind::Stranger { identity });
                Ok(())
            }
            Notice::FirstContact { from } => {
                self.transport.send_notice(from, NoticeKind::Hello);
                Ok(())
            }
            Notice::Refused { from, replaced_says_leader } => {
                self.refused(from, replaced_says_leader)
            }
            Notice::Received { kind: NoticeKind::Hello, .. } => Ok(()),
            Notice::Received { from, kind: NoticeKind::Stranger { identity } } => {
                let is_leader = raft.leader() == Some(from) && from != id;
                if is_leader && identity == self.admission.identities().own() {
                    return Err(NodeError::Stranger { id, leader: from });
                }
                Ok(())
            }
            Notice::Received { from, kind: NoticeKind::NotMember { index } } => {
                let believes = raft.configuration().contains(id);
                if believes && raft.leader().is_none() && index > raft.configured_at() {
                    return Err(NodeError::Removed { id, by: from, index });
                }
                Ok(())
            }
        }
    }

    /// Stops this node if it is blank, and the refused call shows that it was started by mistake.
    fn refused(&self, from: NodeId, replaced_says_leader: bool) -> Result<(), NodeError> {
        let id = self.raft.id();
        if self.raft.term() > 0 {
            return Ok(());
        }
        if self.raft.configuration().members() == [id].into() {
            return Err(NodeError::Config(format!(
                "node {id} would found a new cluster alone, but node {from} calls it as a member of \
                 another cluster: start it with the data directory and the `--peer` flags of that \
                 member, or on another address. Delete the new data directory: it holds no data"
            )));
        }
        if replaced_says_leader && self.started.elapsed() > self.election * LEADER_PATIENCE {
            return Err(NodeError::Stranger { id, leader: from });
        }
        Ok(())
    }

    /// Notifies the sender of a vote request if it is no longer a member.
    pub(super) fn notify_if_removed(&mut self, from: NodeId) {
        let applied = self.raft.snapshot_at_applied();
        let configuration = applied.configuration;
        // Without a configuration, this node does not know who the members are.
        if !configuration.voters.is_empty() && !configuration.contains(from) {
            self.transport.send_notice(from, NoticeKind::NotMember { index: applied.last.index });
        }
    }
}

//! Sends notices, and reacts to those of other nodes. `node::notices` describes the cases.

use super::Driver;
use crate::node::NodeError;
use crate::node::notices::{Mismatch, Notice, NoticeKind};
use crate::raft::NodeId;

/// For how many of the shortest election timeouts a blank node ignores a leader that knows it with
/// another directory. If a new cluster has taken the addresses of an old one, a leader that is left
/// of the old cluster steps down within that time.
const LEADER_PATIENCE: u32 = 4;

impl Driver {
    /// Sends a notice to another node, or reacts to a received one.
    ///
    /// Returns an error if this node must stop: its leader knows it by another data directory
    /// (`Stranger`), a newer configuration has removed it (`NotMember`), or a refused call shows
    /// that it was started by mistake.
    pub(super) fn handle_notice(&mut self, notice: Notice) -> Result<(), NodeError> {
        let raft = &self.raft;
        let id = self.raft.id();
        match notice {
            Notice::IdentityMismatch { from, identity } => {
                self.transport.send_notice(from, NoticeKind::Stranger { identity });
                Ok(())
            }
            Notice::FirstContact { from } => {
                self.transport.send_notice(from, NoticeKind::Hello);
                Ok(())
            }
            Notice::Refused { from, is_leader, mismatch } => {
                self.refused(from, is_leader, mismatch)
            }
            Notice::Received { kind: NoticeKind::Hello, .. } => Ok(()),
            Notice::Received { from, kind: NoticeKind::Stranger { identity } } => {
                // Any sender but the leader may be outdated. The notice must be about the current directory.
                let is_leader = raft.leader() == Some(from) && from != id;
                if is_leader && identity == self.admission.identities().own() {
                    return Err(NodeError::Stranger { id, leader: from });
                }
                Ok(())
            }
            Notice::Received { from, kind: NoticeKind::NotMember { index } } => {
                let considers_itself_member = raft.configuration().contains(id);
                // The sender may be outdated if this node has a leader, or a configuration that is as recent.
                if considers_itself_member
                    && raft.leader().is_none()
                    && index > raft.configured_at()
                {
                    return Err(NodeError::Removed { id, by: from, index });
                }
                Ok(())
            }
        }
    }

    /// Returns an error, which stops this node, if a call that it refused shows that it was started
    /// by mistake. A wrong `--shards` can stop any node. Other mismatches stop only a *blank* node,
    /// which has not seen a term yet.
    fn refused(
        &self,
        from: NodeId,
        caller_leads: bool,
        mismatch: Mismatch,
    ) -> Result<(), NodeError> {
        let id = self.raft.id();
        // A caller's claim to lead counts only after this node has run for a while.
        let trusts_caller =
            caller_leads && self.started.elapsed() > self.election * LEADER_PATIENCE;
        if mismatch == Mismatch::Shards && trusts_caller && self.raft.leader().is_none() {
            let (theirs, ours) =
                if self.shards.is_some() { ("without", "with") } else { ("with", "without") };
            return Err(NodeError::Config(format!(
                "node {from}, which leads, runs {theirs} shards: start node {id} {theirs} `--shards`, \
                 on the same data directory. For a cluster {ours} shards, stop all nodes and found \
                 a new one on empty directories"
            )));
        }

        let is_blank = self.raft.term() == 0;
        if !is_blank {
            return Ok(());
        }

        if self.raft.configuration().members() == [id].into() {
            return Err(NodeError::Config(format!(
                "node {id} would found a new cluster alone, but node {from} calls it as a member of \
                 another cluster: start it with the data directory and the `--peer` flags of that \
                 member, or on another address. Delete the new data directory: it holds no data"
            )));
        }

        if mismatch == Mismatch::Directory && trusts_caller {
            return Err(NodeError::Stranger { id, leader: from });
        }
        Ok(())
    }

    /// Notifies the sender of a vote request if it is no longer a member, and holds no shard.
    pub(super) fn notify_if_removed(&mut self, from: NodeId) {
        let applied = self.raft.snapshot_at_applied();
        let configuration = applied.configuration;
        // Without a configuration, this node does not know who the members are.
        if !configuration.voters.is_empty()
            && !configuration.contains(from)
            && !self.is_in_shard(from)
        {
            self.transport.send_notice(from, NoticeKind::NotMember { index: applied.last.index });
        }
    }
}

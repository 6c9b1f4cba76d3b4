//! Hands the requests of clients to the core, or answers them at once.

use super::{Driver, Shutdown, WAL_BACKLOG_MAX};
use crate::bug::{Bug, LayerBug};
use crate::kv::{Action, Answer};
use crate::node::NodeError;
use crate::node::reply::{
    PendingRequest, Query, Reply, ReplyBody, RequestKind, STOPPING, not_applied,
};
use crate::proto::{Error, ReadKind, Reason};
use crate::raft::{Event, Proposal, Role};

impl Driver {
    /// Returns the error for a request that this node cannot take now. On a full disk, a leader
    /// rejects requests that append a log entry, because it might never be able to write the entry.
    fn refusal(&self, kind: &RequestKind) -> Option<Error> {
        let is_written = matches!(kind, RequestKind::Command(_) | RequestKind::Change(_));
        if self.responder.is_full() || self.wal.waiting() > WAL_BACKLOG_MAX {
            Some(not_applied(Reason::Overloaded, "too many requests are waiting"))
        } else if self.shutdown != Shutdown::NotRequested {
            Some(not_applied(Reason::Stopping, STOPPING))
        } else if self.disk_full && is_written && self.role == Role::Leader {
            Some(not_applied(Reason::DiskFull, "the disk of this node is full"))
        } else {
            None
        }
    }

    /// Answers the requests that are refused or served locally, and passes the others to the Raft
    /// core. Proposals, reads and lease reads each go in one batch. `responder` keeps a waiting
    /// request under a tag.
    pub(super) fn submit_requests(
        &mut self,
        requests: &mut Vec<PendingRequest>,
    ) -> Result<(), NodeError> {
        let mut reads = Vec::new();
        let mut lease_reads = Vec::new();
        let mut proposals = Vec::new();

        for mut request in requests.drain(..) {
            let term = self.raft.term();
            let refusal = self.refusal(&request.kind);
            if let Some(error) = refusal.or_else(|| self.refusal_for_shards(&request.kind)) {
                request.reply.send(Reply::error(term, error));
                continue;
            }

            // `decide_early`, `reads_range_locally` and `skips_write` act only for deliberate
            // bugs.
            self.decide_early(&mut request.kind);
            match &request.kind {
                RequestKind::StaleRead(query) => {
                    request.reply.send(self.responder.read(query, ReadKind::Stale, term));
                }
                RequestKind::Read(query @ Query::Range(_)) if self.reads_range_locally() => {
                    request.reply.send(self.responder.read(query, ReadKind::Index, term));
                }
                RequestKind::Change(change) => {
                    let change = change.clone();
                    let tag = self.responder.add(request);
                    self.step(Event::Change { tag, change })?;
                }
                RequestKind::Transfer(to) => {
                    let to = *to;
                    let tag = self.responder.add(request);
                    self.step(Event::Transfer { tag, to })?;
                }
                RequestKind::Read(_) => reads.push(self.responder.add(request)),
                RequestKind::LeaseRead(_) => lease_reads.push(self.responder.add(request)),
                RequestKind::Command(command) if self.skips_write(&command.action) => {
                    request.reply.send(Reply::new(term, ReplyBody::Answer(Answer::Done)));
                }
                RequestKind::Command(command) => {
                    let command = command.encode();
                    proposals.push(Proposal { tag: self.responder.add(request), command });
                }
            }
        }

        if !proposals.is_empty() {
            self.step(Event::Propose(proposals))?;
        }
        self.submit_reads(reads, lease_reads)
    }

    /// Passes the tags of waiting reads to the Raft core, unless this node serves them as a learner.
    fn submit_reads(&mut self, reads: Vec<u64>, lease_reads: Vec<u64>) -> Result<(), NodeError> {
        if reads.len() + lease_reads.len() > 0
            && let Some(leader) = self.leader_of_learner()
        {
            self.read_on_learner([reads, lease_reads].concat(), leader);
            return Ok(());
        }
        if !reads.is_empty() {
            self.step(Event::Read(reads))?;
        }
        if !lease_reads.is_empty() {
            self.step(Event::ReadByLease(lease_reads))?;
        }
        Ok(())
    }

    /// Implements the bugs `cas-at-leader` and `transaction-at-leader`: the leader checks the
    /// conditions of a command when the request arrives, and not when the entry is applied.
    fn decide_early(&mut self, kind: &mut RequestKind) {
        let bugs = self.responder.bugs;
        if bugs.is_empty() || self.role != Role::Leader {
            return;
        }
        let RequestKind::Command(command) = kind else { return };
        match &mut command.action {
            Action::Cas { key, from, decided, .. } if bugs.has(Bug::CasAtLeader) => {
                *decided = self.responder.store.matches(key, from.as_ref());
                self.reach(Bug::CasAtLeader, /* is_triggered */ false);
            }
            Action::Transaction { transaction, decided }
                if bugs.has(Bug::TransactionAtLeader) && !transaction.conditions.is_empty() =>
            {
                *decided = Some(self.responder.store.satisfies(&transaction.conditions));
            }
            _ => {}
        }
    }

    /// Implements the bug `range-from-any-node`: ranges are read locally, bypassing Raft.
    fn reads_range_locally(&mut self) -> bool {
        if !self.responder.bugs.has(Bug::RangeFromAnyNode) {
            return false;
        }
        self.reach(Bug::RangeFromAnyNode, self.role != Role::Leader);
        true
    }

    /// Implements the bug `skip-unchanged-write`: a leader does not log a write of the value that
    /// it has applied. The leader cannot know whether that value is stale, so every skipped write
    /// counts as triggered.
    fn skips_write(&mut self, action: &Action) -> bool {
        let bug = LayerBug::SkipUnchangedWrite;
        if !self.responder.bugs.has_layer(bug) || self.role != Role::Leader {
            return false;
        }
        let Action::Write { key, value } = action else { return false };
        let stored = self.responder.store.get(key);
        let is_unchanged = stored.is_some_and(|old| old.value == *value && old.lease == 0);
        self.reach_layer(bug, is_unchanged);
        is_unchanged
    }
}

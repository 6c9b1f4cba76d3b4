//! Makes one read through every node that serves.

use crate::worker::{Session, WorkerContext};
use history::NodeId;
use recording::recorder::RecordError;
use std::collections::BTreeMap;
use tokio::task::JoinSet;
use workloads::{Completion, Invocation};

/// A node that leaves this many reads in a row unanswered does not serve. The first may only find a dead connection.
const UNANSWERED_LIMIT: u32 = 2;

/// A session for each node. They are kept from one read-back to the next, because a client may be expensive to start.
pub(super) struct EveryNode {
    context: WorkerContext,
    sessions: BTreeMap<NodeId, Session>,
    /// The nodes to ask, each with the number of reads since its last answer.
    unanswered: BTreeMap<NodeId, u32>,
}

impl EveryNode {
    pub(super) fn new(context: WorkerContext) -> Self {
        Self { context, sessions: BTreeMap::new(), unanswered: BTreeMap::new() }
    }

    /// Sets the nodes to ask, and forgets which of them did not serve.
    pub(super) fn begin(&mut self, nodes: &[NodeId]) {
        self.unanswered = nodes.iter().map(|node| (*node, 0)).collect();
    }

    /// Reads through the nodes that serve. If none of them answers, the others may be in charge of this key.
    pub(super) async fn read(&mut self, read: &Invocation) -> Result<(), RecordError> {
        let nodes = self.unanswered.keys().copied();
        let (serving, others): (Vec<NodeId>, Vec<NodeId>) =
            nodes.partition(|node| self.unanswered[node] < UNANSWERED_LIMIT);
        if !self.read_through(serving, read).await? {
            self.read_through(others, read).await?;
        }
        Ok(())
    }

    /// Returns whether any of the `nodes` has answered.
    async fn read_through(
        &mut self,
        nodes: Vec<NodeId>,
        read: &Invocation,
    ) -> Result<bool, RecordError> {
        let mut reads = JoinSet::new();
        for node in nodes {
            let open = || Session::open(self.context.clone(), Some(node));
            let mut session = self.sessions.remove(&node).unwrap_or_else(open);
            let read = read.clone();
            reads.spawn(async move { (node, session.perform(&read).await, session) });
        }
        let mut is_answered = false;
        for (node, completion, session) in reads.join_all().await {
            self.sessions.insert(node, session);
            let is_ok = matches!(completion?, Completion::Ok(_));
            let unanswered = self.unanswered.entry(node).or_default();
            *unanswered = if is_ok { 0 } else { *unanswered + 1 };
            is_answered |= is_ok;
        }
        Ok(is_answered)
    }
}

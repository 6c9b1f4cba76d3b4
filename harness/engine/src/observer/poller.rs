//! Asks one node for its status again and again, and records what has changed.

use super::{ClusterView, Nodes, WRITE_EVERY};
use history::NodeId;
use recording::recorder::Journal;
use records::Observed;
use records::recovery::NodeProgress;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use systems::{NodeStatus, Probe, Role};
use tokio::time::Instant;

/// The timeout of a status request.
const LIMIT: Duration = Duration::from_millis(250);
/// If the status of a node looks stuck for this long, the poller reconnects. This is also the longest timeout of a poll.
const PATIENCE: Duration = Duration::from_secs(2);

/// Polls the status of one node.
pub(super) struct NodePoller {
    node: NodeId,
    nodes: Arc<dyn Nodes>,
    view: Arc<ClusterView>,
    journal: Arc<Journal>,
    probe: Option<(SocketAddr, Box<dyn Probe>)>,
    /// The last sample that was written, and when.
    written: Option<(Observed, Instant)>,
    /// When the answer last changed, or the node was last down.
    changed: Instant,
    /// When the probe was created.
    connected: Instant,
}

impl NodePoller {
    pub(crate) fn new(
        node: NodeId,
        nodes: &Arc<dyn Nodes>,
        view: &Arc<ClusterView>,
        journal: &Arc<Journal>,
    ) -> Self {
        Self {
            node,
            nodes: Arc::clone(nodes),
            view: Arc::clone(view),
            journal: Arc::clone(journal),
            probe: None,
            written: None,
            changed: Instant::now(),
            connected: Instant::now(),
        }
    }

    pub(super) async fn run(mut self) {
        loop {
            let asked = Instant::now();
            let status = self.poll().await;
            let progress = |&NodeStatus { role, commit, applied, last, .. }: &NodeStatus| {
                NodeProgress { role, commit, applied, last }
            };
            self.journal.note_progress(self.node, status.as_ref().map(progress));
            self.write(status);
            self.view.await_turn(asked).await;
        }
    }

    /// Asks the node, and updates the view. If the answer has looked stuck for long, drops the probe, so that the next
    /// poll uses a new connection.
    pub(super) async fn poll(&mut self) -> Option<NodeStatus> {
        let status = self.ask().await;
        if status != self.view.status(self.node) {
            self.changed = Instant::now();
        } else if status.as_ref().is_some_and(may_be_stuck)
            && self.changed.max(self.connected).elapsed() >= PATIENCE
        {
            self.probe = None;
        }
        self.view.update(self.node, status.as_ref());
        status
    }

    /// Returns the node's status, or `None` if it is down or does not answer in time. Also checks the answer against
    /// Raft's invariants, and records the first violation of the run.
    async fn ask(&mut self) -> Option<NodeStatus> {
        let Some(address) = self.nodes.address(self.node) else {
            self.changed = Instant::now();
            return None;
        };

        let mut limit = LIMIT;
        if self.probe.as_ref().is_none_or(|(known, _)| *known != address) {
            self.probe = Some((address, self.nodes.probe(address)));
            self.connected = Instant::now();
            // A node that is slow to accept connections must not look silent for good.
            limit = (self.changed.elapsed() / 4).clamp(LIMIT, PATIENCE);
        }

        let (_, probe) = self.probe.as_mut()?;
        let answers_before = self.view.safety.lock().answers();
        let limit = limit + self.nodes.travel_time();
        let answer = tokio::time::timeout(2 * limit, probe.status(limit)).await;

        match answer.unwrap_or_else(|_| Err(format!("no answer in {:?}", 2 * limit))) {
            Ok(status) => {
                let violation = probe
                    .raft_state()
                    .and_then(|state| self.view.safety.lock().add(state, answers_before))
                    .or_else(|| {
                        self.view.elections.lock().add(self.node, &status, probe.has_voted()?)
                    });
                if let Some(text) = violation
                    && self.view.record_violation()
                {
                    self.journal.record(Observed::Unsafe { text });
                }
                Some(status)
            }
            Err(why) => {
                *self.view.last_error.lock() = Some(format!("{}: {why}", self.node));
                // Reconnect next time: a connection that fell silent may stay silent after the node has recovered.
                self.probe = None;
                None
            }
        }
    }

    /// Records a sample if more than its log indexes has changed, or if [`WRITE_EVERY`] has passed.
    pub(super) fn write(&mut self, status: Option<NodeStatus>) {
        let node = self.node;
        let seen = match status {
            None => Observed::Silent { node },
            Some(status) => Observed::Status {
                node,
                role: status.role,
                term: status.term,
                leader: status.leader,
                // Some probes know only the applied index, which is committed too.
                commit: status.commit.max(status.applied),
                last: status.last,
                counters: status.counters,
            },
        };
        let due = self
            .written
            .as_ref()
            .is_none_or(|(written, at)| changed(written, &seen) || at.elapsed() >= WRITE_EVERY);
        if due {
            self.journal.record(seen.clone());
            self.written = Some((seen, Instant::now()));
        }
    }
}

/// Returns whether `recovery` might accuse a node that keeps giving this answer to a built-in probe.
fn may_be_stuck(status: &NodeStatus) -> bool {
    status.role == Role::Candidate || status.role == Role::Follower && status.applied > 0
}

/// Returns whether two samples differ in more than their log indexes.
pub(super) fn changed(from: &Observed, to: &Observed) -> bool {
    match (from, to) {
        (
            Observed::Status { role, term, leader, counters, .. },
            Observed::Status {
                role: new_role,
                term: new_term,
                leader: new_leader,
                counters: new_counters,
                ..
            },
        ) => (role, term, leader, counters) != (new_role, new_term, new_leader, new_counters),
        (from, to) => from != to,
    }
}

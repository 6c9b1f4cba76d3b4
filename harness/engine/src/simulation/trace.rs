//! What really happened to the simulated nodes, and the bugs that one such event sets off.

use super::cluster::ClusterState;
use history::NodeId;
use std::sync::Arc;

/// Something that is wrong with a node or a link.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Condition {
    Down(NodeId),
    Paused(NodeId),
    /// A link of the node is slow.
    Slow(NodeId),
    /// A link of the node is held.
    CutOff(NodeId),
    Held(NodeId, NodeId),
}

/// A defect that the first fitting fault sets off.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Bug {
    /// A node answers reads from its own copy while it is cut off from the leader.
    StaleWhileCutOff,
    LosesDataWithLeader,
    NeverRestarts,
    DivergesInRestart,
    StuckAfterPause,
}

impl Bug {
    pub const ALL: [Self; 5] = [
        Self::StaleWhileCutOff,
        Self::LosesDataWithLeader,
        Self::NeverRestarts,
        Self::DivergesInRestart,
        Self::StuckAfterPause,
    ];
}

/// Times are seconds since the start of the run.
#[derive(Default)]
pub struct Trace {
    changes: Vec<(f64, Vec<Condition>)>,
    pub(super) bug: Option<Bug>,
    pub(super) has_stale_read: bool,
    /// What has set the bug off.
    pub cause: Option<(f64, Condition)>,
}

impl Trace {
    /// Returns each state that the cluster had between two times.
    pub fn during(&self, from: f64, to: f64) -> Vec<Vec<Condition>> {
        let first = self.changes.partition_point(|(time, _)| *time <= from).saturating_sub(1);
        let states = self.changes[first..].iter().take_while(|(time, _)| *time <= to);
        states.map(|(_, state)| state.clone()).collect()
    }

    pub(super) fn has(&self, bug: Bug, cause: Condition) -> bool {
        self.bug == Some(bug) && self.cause.is_some_and(|(_, actual)| actual == cause)
    }
}

impl ClusterState {
    pub(super) fn extend_trace(&mut self) {
        let mut state = Vec::new();
        for (id, node) in &self.nodes {
            if !node.is_listening() {
                state.push(Condition::Down(*id));
            } else if node.is_paused {
                state.push(Condition::Paused(*id));
            }
        }

        for (link, rule) in &self.network.rules {
            if rule.holds() {
                state.push(Condition::Held(link.from, link.to));
                state.extend([link.from, link.to].map(Condition::CutOff));
            }
            if rule.is_slow() {
                state.extend([link.from, link.to].map(Condition::Slow));
            }
        }

        // The first new condition that sets off the planted bug is the cause.
        let now = self.started.elapsed().as_secs_f64();
        let before = self.trace.during(now, now).concat();
        for condition in state.iter().filter(|condition| !before.contains(condition)) {
            if self.trace.cause.is_none() {
                self.trace.cause = self.set_off(*condition).map(|cause| (now, cause));
            }
        }

        // A cut that has ended is the cause only if it led to a stale read. Otherwise the bug waits for the next cut.
        if let Some((_, Condition::CutOff(node))) = self.trace.cause
            && !state.contains(&Condition::CutOff(node))
        {
            if self.trace.has_stale_read {
                self.trace.bug = None;
            } else {
                self.trace.cause = None;
            }
        }

        self.trace.changes.push((now, state));
    }

    /// Returns the cause, if a new condition sets the bug off.
    fn set_off(&mut self, condition: Condition) -> Option<Condition> {
        match (self.trace.bug?, condition) {
            (Bug::StaleWhileCutOff, Condition::Held(node, _)) if !self.has_quorum(node) => {
                return Some(Condition::CutOff(node));
            }
            (Bug::LosesDataWithLeader, Condition::Down(node)) if node == self.leader => {
                Arc::make_mut(&mut self.data).values.clear();
            }
            (Bug::DivergesInRestart, Condition::Down(node)) => self.node(node).has_diverged = true,
            (Bug::NeverRestarts, Condition::Down(_))
            | (Bug::StuckAfterPause, Condition::Paused(_)) => {}
            _ => return None,
        }
        Some(condition)
    }
}

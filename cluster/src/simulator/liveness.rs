//! The liveness phase: what the healthy nodes must achieve when no further faults occur.
//!
//! Some nodes stay broken, but the remaining nodes always form a quorum of every configuration in
//! effect on any node. The healthy nodes must then acknowledge writes continuously under one
//! leader, complete a pending membership change, and have all committed entries in the end. Removed
//! nodes keep running and must not disturb the others.
//!
//! A slow cluster is not a stuck one. Catching up therefore counts as progress too: a healthy node
//! advances its commit index, or receives entries that the leader already had when it was elected.
//! (None of these inherited entries can be committed before a majority has the first entry of the
//! leader's term.) Neither kind of progress can continue forever, because entries appended later do
//! not count. Once no node learns anything new, writes must be acknowledged.

use super::event_queue::SimulationEvent;
use super::quorums::quorum;
use super::random::{Purpose, Random};
use super::story::Subject;
use super::world::World;
use super::{Direction, Promise, SECOND, Target, Time, place, words};
use crate::raft::{Configuration, Index, NodeId, Raft, Term};

/// The maximum time without progress while nodes catch up, a membership change completes, or
/// clients look for the leader.
const STALL_MAX: Time = 10 * SECOND;
/// The timeout for all healthy nodes to catch up and for a pending membership change to complete.
/// It is long because a slow disk may receive entries one at a time.
const DRAIN_MAX: Time = 600 * SECOND;
/// The maximum time between two acknowledged writes.
const WRITE_GAP_MAX: Time = 2 * SECOND;

/// The newest leader's term, and its last log index when it was first seen as leader.
#[derive(Clone, Copy, Default)]
struct InheritedLog {
    term: Term,
    last: Index,
}

impl World {
    /// Ends the safety phase: all faults stop, except for the nodes that stay broken.
    pub(super) fn end_safety_phase(&mut self) {
        self.record_fault(|| "all faults end".to_owned());
        self.clear_event_faults();
        self.network.heal();
        self.network.is_reliable = true;
        for id in 1..=self.nodes.len() as NodeId {
            let node = &mut self.nodes[place(id)];
            node.stalled_until = 0;
            node.slowed_by = 0;
            node.slowed_until = 0;
            node.failing = None;
            let pause = node.pause;
            self.resume(id, pause);
            self.queue.add(self.now, SimulationEvent::Start(id));
        }
        // Handle the starts that were just scheduled.
        self.run_until(self.now);
        self.break_random_nodes();
    }

    /// Draws the nodes that stay broken, and breaks each one that the cluster can do without.
    fn break_random_nodes(&mut self) {
        let random = &mut Random::new(self.plan.seed, self.plan.episode, Purpose::Breakage);
        let mut candidates: Vec<NodeId> = (1..=self.nodes.len() as NodeId).collect();
        let mut broken = Vec::new();
        for _ in 0..self.settings.broken {
            let id = candidates.remove(random.below(candidates.len() as u64) as usize);
            let how = random.below(5);
            broken.push(id);
            if self.tolerates_failure_of(&broken) {
                self.break_node(id, how);
            } else {
                broken.pop();
            }
        }
    }

    /// Checks whether the nodes that are not `broken` form a quorum in every node's active
    /// configuration.
    fn tolerates_failure_of(&self, broken: &[NodeId]) -> bool {
        let cores = self.nodes.iter().filter_map(|node| node.raft.as_ref());
        let everywhere = cores.map(Raft::configuration).chain([&*self.oracle.configuration]);
        let works = |configuration: &Configuration| {
            configuration.voters.is_empty() || quorum(configuration, |id| !broken.contains(&id))
        };
        everywhere.into_iter().all(works)
    }

    /// Breaks a node for the rest of the episode. `how` is a random number below 5.
    fn break_node(&mut self, id: NodeId, how: u64) {
        let direction = match how {
            0 => {
                // The downtime does not matter, because a broken node is never started again.
                self.crash(id, 0);
                self.nodes[place(id)].broken = true;
                self.record_fault(|| format!("n{id} stays down"));
                self.broken.push(format!("n{id} is dead"));
                return;
            }
            1 => {
                self.nodes[place(id)].broken = true;
                self.nodes[place(id)].stalled_until = Time::MAX;
                self.record_fault(|| format!("the disk of n{id} stops for good"));
                self.broken.push(format!("the disk of n{id} has stopped"));
                return;
            }
            2 => Direction::Both,
            3 => Direction::Out,
            _ => Direction::In,
        };
        self.cut(direction, Time::MAX, |node| node == id);
        self.nodes[place(id)].broken = true;
        self.broken.push(format!("n{id} is cut off {direction}"));
    }

    /// Runs the liveness phase: writes are acknowledged continuously, one node leads, and the logs
    /// are equal in the end.
    pub(super) fn liveness_phase(&mut self) {
        let start = self.now;
        let end = self.plan.length;
        let phase_length = end.saturating_sub(start);

        // The cluster has the first half of the phase to settle on a leader.
        self.run_until(start + phase_length / 2);
        let terms_at_half_time = self.oracle.facts.terms_led;
        let members_at_half_time = self.leader_configuration().cloned();

        let mut inherited = InheritedLog::default();
        while self.now < end && self.oracle.violation.is_none() {
            let progress_before = self.healthy_progress(&mut inherited);
            self.run_until((self.now + SECOND).min(end));
            let last_acknowledged = self.clients.last_change;
            let now = self.now;
            // With one entry per append and slow disks, a quorum may have to catch up before a
            // write can be acknowledged.
            let catches_up = self.healthy_progress(&mut inherited) > progress_before;
            self.check_progress(
                now.saturating_sub(last_acknowledged) <= WRITE_GAP_MAX || catches_up,
                None,
                || {
                    format!(
                        "no write was acknowledged for {} s",
                        (now - last_acknowledged) / SECOND
                    )
                },
            );
        }

        let leader_changes = self.oracle.facts.terms_led - terms_at_half_time;
        // A late membership change may remove the leader, so the leader may also change if the
        // configuration has changed.
        let is_leadership_stable =
            leader_changes == 0 || self.leader_configuration() != members_at_half_time.as_ref();
        self.check_progress(is_leadership_stable, None, || {
            format!("the leader did not stay the same without faults: {leader_changes} more were elected")
        });

        self.drain(end);
        self.resume_clients();
    }

    /// Stops new operations, and waits until all healthy nodes have caught up and a pending
    /// membership change is complete. The wait can be long, but there must always be progress.
    fn drain(&mut self, end: Time) {
        self.clients.stopped = true;
        let mut inherited = InheritedLog::default();
        let mut best_progress = self.healthy_progress(&mut inherited);
        let mut last_advance = end;

        while self.unfinished().is_some()
            && self.oracle.violation.is_none()
            && self.now < (last_advance + STALL_MAX).min(end + DRAIN_MAX)
        {
            self.run_until(self.now + SECOND / 2);
            let progress = self.healthy_progress(&mut inherited);
            if progress > best_progress {
                best_progress = progress;
                last_advance = self.now;
            }
        }
        if let Some((lagging, text)) = self.unfinished() {
            self.check_progress(false, lagging, || text);
        }
    }

    /// Restarts the clients. All nodes are up-to-date now, so new entries must be committed as soon
    /// as the clients have found the leader. The clients need not get answers: with slow disks,
    /// every answer may come too late, and the retries alone can keep the log busy.
    fn resume_clients(&mut self) {
        let begun = self.now;
        let known = self.healthy_commit_sum();
        self.clients.resume(begun, &mut self.queue);
        self.run_until(begun + STALL_MAX);
        let commits = self.healthy_commit_sum() > known;
        self.check_progress(commits, None, || "no node lags, but nothing is committed".to_owned());
    }

    /// Checks a promise of progress. Unless a node is `lagging`, the story is about the leader, or
    /// else about a healthy node.
    fn check_progress(
        &mut self,
        holds: bool,
        lagging: Option<NodeId>,
        text: impl FnOnce() -> String,
    ) {
        let healthy = (1..=self.plan.nodes).find(|id| !self.nodes[place(*id)].broken);
        let node = lagging.or(self.resolve(Target::Leader)).or(healthy).unwrap_or(1);
        if !holds && let Some(raft) = &self.nodes[place(node)].raft {
            self.oracle.tell(|story| story.evidence(node, &words::status(raft)));
        }
        self.oracle.check(holds, Promise::Progress, Subject::Progress { node }, text);
    }

    /// Returns the leader's configuration.
    fn leader_configuration(&self) -> Option<&Configuration> {
        let leader = self.resolve(Target::Leader)?;
        self.nodes[place(leader)].raft.as_ref().map(Raft::configuration)
    }

    /// Returns the sum of the commit indexes of all healthy nodes.
    fn healthy_commit_sum(&self) -> u64 {
        let healthy = self.nodes.iter().filter(|node| !node.broken);
        healthy.filter_map(|node| node.raft.as_ref()).map(Raft::commit).sum()
    }

    /// Returns a measure of progress: the sum of the commit indexes of all healthy nodes, plus the
    /// number of the leader's inherited entries in their logs. It can decrease, because the log of
    /// a new leader may be shorter than that of its predecessor.
    fn healthy_progress(&self, inherited: &mut InheritedLog) -> u64 {
        if let Some(raft) =
            self.resolve(Target::Leader).and_then(|id| self.nodes[place(id)].raft.as_ref())
            && raft.term() > inherited.term
        {
            *inherited = InheritedLog { term: raft.term(), last: raft.last().index };
        }
        let healthy = self.nodes.iter().filter(|node| !node.broken);
        let logs = healthy.filter_map(|node| node.raft.as_ref()).map(|raft| raft.last().index);
        self.healthy_commit_sum() + logs.map(|last| last.min(inherited.last)).sum::<u64>()
    }

    /// Describes why the cluster has not converged: there is no leader, the configuration is joint,
    /// or a healthy member lags behind the commit index. That member is returned too. Returns `None`
    /// if the cluster has converged.
    fn unfinished(&self) -> Option<(Option<NodeId>, String)> {
        let Some(configuration) = self.leader_configuration() else {
            return Some((None, "no node leads".to_owned()));
        };
        if configuration.is_joint() {
            return Some((None, "a membership change is not complete".to_owned()));
        }
        let committed = self.oracle.committed();
        configuration.members().into_iter().find_map(|id| {
            let node = &self.nodes[place(id)];
            let has = node.raft.as_ref().map_or(0, Raft::commit);
            (!node.broken && has != committed)
                .then(|| (Some(id), format!("n{id} is stuck at commit index {has} of {committed}")))
        })
    }
}

//! The duty of every node to take its place in the cluster again: it has a role, and it follows the leader's log.
//!
//! Clients cannot see this, because a node that has dropped out may still redirect them or serve old data. So this
//! duty is judged from the recorded answers of the probes. Each kind of node is compared with how it looked before the
//! first fault. Nodes may swap their roles, and a node that never had a role or a moving index owes none. Such a
//! node is an *outsider*: it is not late, but the run has not tested it as a replica.
//!
//! The recovery limit begins after 4 s, or 12 s for a silent probe. An index is not judged if it is
//! 0, lacks only the leader's last two changes, or belongs to a former PostgreSQL primary with
//! neither `primary_conninfo` nor `restore_command`.

#[cfg(test)]
mod tests;

use super::{Delay, Duty, Wait};
use crate::event::Phase;
use crate::{Absence, Observed, Role};
use history::{Nanos, NodeId};
use std::collections::BTreeMap;
use std::time::Duration;

/// The limit begins this much later, because an answer may be old, and the probe must first connect anew.
const ANSWER_DELAY: Duration = Duration::from_secs(4);
/// The same for a probe without an answer, whose program may take long to start.
pub const PROBE_START_DELAY: Duration = Duration::from_secs(12);
/// A replica owes the oldest of so many latest indexes of the leader. It may learn of the newer ones only with the
/// next write.
const RECENT_INDEXES: usize = 3;

/// How a node falls short of the cluster before the faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Deficit {
    /// The probe reports no role.
    Silent,
    /// The node neither leads nor follows.
    Role(Role),
    /// The node is one of several leaders, where there was only one.
    RivalLeader,
    /// The node is behind, and its index stands still.
    Stalled { index: u64, target: u64 },
    /// The node is behind although the clients have stopped writing.
    Slow { index: u64, target: u64 },
}

impl Deficit {
    /// Returns whether a correct system may look like this.
    pub fn is_doubtful(self) -> bool {
        matches!(self, Self::RivalLeader | Self::Slow { .. })
    }

    fn is_of_index(self) -> bool {
        matches!(self, Self::Stalled { .. } | Self::Slow { .. })
    }

    fn is_like(self, other: Self) -> bool {
        std::mem::discriminant(&self) == std::mem::discriminant(&other)
    }
}

#[derive(Debug, Default)]
struct Node {
    /// The last role that the node reported.
    role: Option<Role>,
    /// The role before the first fault.
    usual: Option<Role>,
    is_silent: bool,
    /// The last index that the node reported.
    index: u64,
    /// Whether the last answer had an index. The records have 0 in place of a missing one.
    has_index: bool,
    /// Whether the last answer changed the index.
    is_moving: bool,
    /// Whether the index ever changed. That of a witness does not.
    has_moved: bool,
    has_led: bool,
    /// Whether the node has reported another role than `candidate` since the work began.
    has_joined: bool,
    /// Whether this is a former leader that keeps its log, but is set up to follow no other node.
    is_retired: bool,
    open: Vec<(Deficit, Wait)>,
}

impl Node {
    fn current_role(&self) -> Option<Role> {
        if self.is_silent { None } else { self.role }
    }

    fn leads_or_follows(&self) -> bool {
        matches!(self.current_role(), Some(Role::Leader | Role::Follower))
    }

    /// Takes a status answer. The node's index is its commit index, or else the last index of its log.
    fn report(&mut self, role: Role, commit: u64, last: u64) {
        let index = if commit > 0 { commit } else { last };
        self.has_index = index > 0;
        self.is_moving = self.has_index && self.index > 0 && index != self.index;
        self.has_moved |= self.is_moving;
        self.has_led |= role == Role::Leader;
        self.is_retired = self.has_led && commit == 0 && last > 0;
        self.is_silent = false;
        if self.has_index {
            self.index = index;
        }
        self.role = Some(role);
    }

    /// Extends or begins a wait for each of `deficits`. Returns the waits that have ended.
    ///
    /// `deficits` are the ways in which the node falls short now. A new wait begins only after a grace period.
    fn track(&mut self, now: Nanos, deficits: &[Deficit]) -> Vec<(Deficit, Wait)> {
        let mut unmatched = std::mem::take(&mut self.open);
        for &deficit in deficits {
            let grace = if deficit == Deficit::Silent { PROBE_START_DELAY } else { ANSWER_DELAY };
            let from = match unmatched.iter().position(|(other, _)| other.is_like(deficit)) {
                Some(place) => {
                    let (_, wait) = unmatched.remove(place);
                    wait.from
                }
                None => Nanos(now.0.saturating_add(grace.as_nanos() as u64)),
            };
            self.open.push((deficit, Wait { from, to: now, has_ended: false }));
        }
        // Silence neither ends nor extends what the node last reported.
        if deficits.contains(&Deficit::Silent) {
            self.open.append(&mut unmatched);
        }
        // The same holds for an answer without an index.
        if !self.has_index {
            self.open.extend(unmatched.iter().filter(|(deficit, _)| deficit.is_of_index()));
            unmatched.retain(|(deficit, _)| !deficit.is_of_index());
        }
        unmatched
    }
}

/// The nodes of one kind.
#[derive(Debug, Default)]
struct Group {
    nodes: BTreeMap<NodeId, Node>,
    /// The latest indexes of the leader, in ascending order.
    recent: Vec<u64>,
}

impl Group {
    fn count(&self, role: Option<Role>) -> usize {
        self.nodes.values().filter(|node| node.current_role() == role).count()
    }

    fn usual_count(&self, role: Option<Role>) -> usize {
        self.nodes.values().filter(|node| node.usual == role).count()
    }

    /// Notes the usual roles. A cluster that was still forming at the first fault shows them later, and a node that
    /// drops out during the work does not make that usual.
    fn learn_roles(&mut self, stage: Stage) {
        let is_formed = self.nodes.values().all(Node::leads_or_follows)
            && self.count(Some(Role::Leader)) == self.usual_count(Some(Role::Leader));
        let candidate = Some(Role::Candidate);
        let is_usual = match stage {
            Stage::Forming => true,
            Stage::Working => {
                self.count(candidate) <= self.usual_count(candidate) + self.usual_count(None)
            }
            Stage::Faulted => is_formed,
        };
        if is_usual {
            self.nodes.values_mut().for_each(|node| node.usual = node.role);
        }
    }

    /// Returns the index of the only leader, or the highest index of a system without leaders. Several leaders may each
    /// have a log of their own.
    fn front(&self) -> Option<u64> {
        let with = |role| self.nodes.values().filter(move |node| node.role == Some(role));
        let role = match (with(Role::Leader).count(), self.usual_count(Some(Role::Leader))) {
            (0, 0) => Role::Running,
            (1, 0 | 1) => Role::Leader,
            _ => return None,
        };
        with(role).map(|node| node.index).max()
    }

    /// Keeps in `recent` the latest values of the leading index ([`Self::front`]), oldest first.
    /// No index is added once the writes have ended.
    fn follow_front(&mut self, have_writes_ended: bool) {
        let Some(front) = self.front() else { return self.recent.clear() };
        // A failover or a restore may set the index back.
        self.recent.retain(|index| *index <= front);
        if !have_writes_ended && self.recent.last() != Some(&front) {
            self.recent.push(front);
        }
        if self.recent.len() > RECENT_INDEXES {
            self.recent.remove(0);
        }
    }

    /// Returns what is wrong with the node's role. Nodes may swap roles, so only a role that more nodes have than
    /// before the faults can be wrong.
    fn role_deficit(&self, node: &Node) -> Option<Deficit> {
        // `usual` means before the first fault. A silent node has no current role.
        let role = node.current_role();
        if node.usual.is_none() || self.count(role) <= self.usual_count(role) {
            return None;
        }
        match role {
            None => Some(Deficit::Silent),
            Some(Role::Follower) => None,
            Some(Role::Leader) => {
                let had_one_leader = self.usual_count(role) == 1 && self.usual_count(None) == 0;
                had_one_leader.then_some(Deficit::RivalLeader)
            }
            Some(Role::Running) if node.usual == Some(Role::Candidate) => None,
            Some(other) => (role != node.usual).then_some(Deficit::Role(other)),
        }
    }

    /// Returns how the node falls short, by its role and by its index.
    fn deficits(&self, node: &Node, have_writes_ended: bool) -> Vec<Deficit> {
        let mut deficits = Vec::from_iter(self.role_deficit(node));
        let index = node.index;
        let target = self.owed_index();
        let has_index = !node.is_silent && node.has_index;
        // The index of a witness never moves, and a retired leader follows no other node.
        let must_follow = node.has_moved && !node.is_retired;
        if must_follow && has_index && index < target {
            if !node.is_moving {
                deficits.push(Deficit::Stalled { index, target });
            }
            // While clients write, a node that moves may rightly stay behind.
            if have_writes_ended {
                deficits.push(Deficit::Slow { index, target });
            }
        }
        deficits
    }

    /// Returns the oldest of the leader's recent indexes, or 0 until enough of them are known.
    fn owed_index(&self) -> u64 {
        if self.recent.len() == RECENT_INDEXES { self.recent[0] } else { 0 }
    }

    /// Returns what shows that the node has never followed.
    fn absence(&self, node: &Node) -> Option<Absence> {
        if !node.has_joined && node.role == Some(Role::Candidate) {
            return Some(Absence::Candidate);
        }
        let is_behind = (1..self.owed_index()).contains(&node.index);
        (is_behind && !node.has_moved && !node.has_led).then_some(Absence::Index(node.index))
    }
}

/// How far a run has come.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Stage {
    #[default]
    Forming,
    Working,
    /// The first fault has begun.
    Faulted,
}

/// What the probes have shown of all nodes.
#[derive(Debug, Default)]
pub(super) struct ReplicaDuties {
    limit: Duration,
    groups: Vec<Group>,
    stage: Stage,
    have_writes_ended: bool,
    /// The waits of this period that took the limit, and have ended.
    late: Vec<Delay>,
}

impl ReplicaDuties {
    pub(super) fn new(kinds: &[Vec<NodeId>], limit: Duration) -> Self {
        let group = |nodes: &Vec<NodeId>| Group {
            nodes: nodes.iter().map(|id| (*id, Node::default())).collect(),
            recent: Vec::new(),
        };
        Self { limit, groups: kinds.iter().map(group).collect(), ..Self::default() }
    }

    /// The first period begins with the work.
    pub(super) fn begin_period(&mut self, follows_fault: bool) {
        self.stage = if follows_fault { Stage::Faulted } else { Stage::Working };
        self.late.clear();
        for group in &mut self.groups {
            group.nodes.values_mut().for_each(|node| node.open.clear());
        }
    }

    /// Records a node's answer to a probe, or its silence, and updates the waits of all nodes of its group. A wait
    /// that ends after the limit is recorded as late, unless its deficit is doubtful.
    ///
    /// `is_undisturbed` says that all faults are healed and all nodes run. Otherwise every open wait of the group ends.
    pub(super) fn observe(&mut self, time: Nanos, what: &Observed, is_undisturbed: bool) {
        self.have_writes_ended |= *what == Observed::Phase { phase: Phase::FinalReads };
        let (Observed::Status { node: id, .. } | Observed::Silent { node: id }) = what else {
            return;
        };

        for group in &mut self.groups {
            let Some(node) = group.nodes.get_mut(id) else { continue };
            match what {
                Observed::Status { role, commit, last, .. } => {
                    node.report(*role, *commit, *last);
                }
                _ => node.is_silent = true,
            }

            let has_place = node.role.is_some_and(|role| role != Role::Candidate);
            node.has_joined = has_place || (node.has_joined && self.stage != Stage::Forming);
            group.learn_roles(self.stage);
            group.follow_front(self.have_writes_ended);

            let deficits = |node| group.deficits(node, self.have_writes_ended);
            let deficits = Vec::from_iter(group.nodes.values().map(deficits));
            for ((id, node), deficits) in group.nodes.iter_mut().zip(deficits) {
                let ended = if is_undisturbed {
                    node.track(time, &deficits)
                } else {
                    std::mem::take(&mut node.open)
                };
                for (deficit, wait) in ended {
                    if wait.length() >= self.limit && !deficit.is_doubtful() {
                        self.late.push(delay(*id, deficit, Wait { has_ended: true, ..wait }));
                    }
                }
            }
        }
    }

    pub(super) fn absence(&self, node: NodeId) -> Option<Absence> {
        self.groups.iter().find_map(|group| group.absence(group.nodes.get(&node)?))
    }

    /// Returns the waits that go on, however short.
    pub(super) fn open(&self) -> impl Iterator<Item = Delay> {
        let nodes = self.groups.iter().flat_map(|group| &group.nodes);
        nodes.flat_map(|(id, node)| {
            node.open.iter().map(|(deficit, wait)| delay(*id, *deficit, *wait))
        })
    }

    pub(super) fn delays(&self) -> impl Iterator<Item = Delay> {
        let open = self.open().filter(|delay| delay.wait.length() >= self.limit);
        open.chain(self.late.iter().cloned())
    }
}

fn delay(node: NodeId, deficit: Deficit, wait: Wait) -> Delay {
    Delay { duty: Duty::Rejoin(node, deficit), wait, attempts: None }
}

//! Decides when a cluster is ready for the next round of faults.
//!
//! Clients must have been served since the heal. Nodes that report log indexes must then apply what was committed by
//! that time. Any other system must look as it did before the first round. `locks` also waits for keys that seem
//! locked, and `indexes` for a follower that stands still.

mod indexes;
mod locks;

use super::service::ServiceDuties;
use super::{Access, Attempt, RecoveryClaim, time_between};
use crate::Role;
use history::{Nanos, NodeId};
use indexes::Indexes;
use locks::Locks;
use std::collections::BTreeMap;
use std::time::Duration;

/// How long to wait for the usual roles once clients are served. The number of leaders may change for good.
const ROLES_LIMIT: Duration = Duration::from_secs(10);
/// How long to wait while the index of a follower stands still. After this time, the module `replicas` has noticed
/// the stall, and delays the next round itself.
const STANDSTILL_LIMIT: Duration = Duration::from_secs(5);

/// A node's role and log indexes. The indexes are zero if the system reports none.
#[derive(Clone, Copy, Debug)]
pub struct NodeProgress {
    pub role: Role,
    pub commit: u64,
    pub applied: u64,
    pub last: u64,
}

/// How a cluster without log indexes looked before the first fault.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Baseline {
    /// The nodes that must serve their own clients. Empty if some nodes only refuse, as followers may.
    pub serving: Vec<NodeId>,
    /// What pinned clients keep asking of their nodes.
    pub pinned: Vec<(NodeId, Access)>,
    /// The nodes of each kind that reports roles, and how many of them claimed to lead.
    pub leaders: Vec<(Vec<NodeId>, usize)>,
}

#[derive(Debug, Default)]
pub(super) struct Health {
    pub(super) baseline: Baseline,
    /// `None` without shards.
    pub(super) are_shards_settled: Option<bool>,
    pub(super) is_restored: bool,
    statuses: BTreeMap<NodeId, NodeProgress>,
    /// For reads and other operations, if they ever succeeded: whether they have done so in this period.
    served: BTreeMap<Access, bool>,
    /// `None` until clients are served again.
    target: Option<CatchUpTarget>,
    locks: Locks,
    indexes: Indexes,
}

/// What the replicas must apply before the next round.
#[derive(Clone, Copy, Debug)]
struct CatchUpTarget {
    /// When clients were served again.
    since: Nanos,
    /// The highest commit index at that time. Zero if the system reports no indexes.
    index: u64,
}

impl Health {
    pub(super) fn begin_period(&mut self) {
        self.served.values_mut().for_each(|is_served| *is_served = false);
        self.target = None;
    }

    pub(super) fn set_status(
        &mut self,
        node: NodeId,
        progress: Option<NodeProgress>,
        claim: &RecoveryClaim,
    ) {
        if let Some(progress) = progress
            && let Some(peers) = claim.kinds.iter().find(|nodes| nodes.contains(&node))
        {
            self.indexes.report(node, progress, peers);
        }
        self.statuses.remove(&node);
        self.statuses.extend(progress.map(|progress| (node, progress)));
    }

    pub(super) fn add(&mut self, attempt: &Attempt<'_>, is_in_period: bool, claim: &RecoveryClaim) {
        self.locks.add(attempt, is_in_period, claim);
        if attempt.is_ok() {
            *self.served.entry(Access::new(attempt.f == "read")).or_default() |= is_in_period;
        }
    }

    /// Sets the index that replicas must reach once clients are served again, and recomputes `is_restored`.
    pub(super) fn update(&mut self, now: Nanos, claim: &RecoveryClaim, service: &ServiceDuties) {
        let replica_statuses = || claim.replicas.iter().map(|node| self.statuses.get(node));
        let commit = replica_statuses().flatten().map(|status| status.commit).max().unwrap_or(0);
        // After all nodes have restarted, their last status may be older than the first commit.
        let is_stale = commit == 0 && replica_statuses().flatten().any(|status| status.last > 0);
        if self.target.is_none() && !is_stale && self.serves_again(claim, service) {
            self.target = Some(CatchUpTarget { since: now, index: commit });
        }
        // A restore from a backup sets the indexes back.
        if let Some(target) = &mut self.target
            && commit > 0
        {
            target.index = commit.min(target.index);
        }
        let are_shards_settled = self.are_shards_settled.unwrap_or(true);
        let seems_locked = claim.is_stated && self.locks.has_suspect(now, claim.limit);
        self.is_restored = self.has_caught_up(now, claim) && are_shards_settled && !seems_locked;
    }

    /// Returns whether every replica has applied the target. A system without indexes needs its usual roles instead.
    fn has_caught_up(&self, now: Nanos, claim: &RecoveryClaim) -> bool {
        let Some(target) = self.target else { return false };
        if target.index == 0 {
            let waited = time_between(target.since, now);
            // Several leaders may each have a log of their own.
            let has_one_log = self.baseline.leaders.iter().all(|(_, leaders)| *leaders <= 1);
            if has_one_log && waited < STANDSTILL_LIMIT && self.indexes.has_standing_follower() {
                return false;
            }
            return self.has_its_roles() || waited >= ROLES_LIMIT;
        }
        claim.replicas.iter().all(|node| {
            self.statuses.get(node).is_some_and(|status| status.applied >= target.index)
        })
    }

    /// Returns whether clients are served as they were before the faults.
    fn serves_again(&self, claim: &RecoveryClaim, service: &ServiceDuties) -> bool {
        // `served` has reads and writes, if they ever succeeded, and says whether they did so in this period.
        let count = self.served.values().filter(|is_served| **is_served).count();
        // With shards, either kind is enough, because writes may queue behind the locks of reads for long.
        let needed = if self.are_shards_settled.is_some() { 1 } else { self.served.len().max(1) };
        let serves = |node: &NodeId| {
            [Access::Write, Access::Read]
                .iter()
                .any(|access| service.has_served(*node, *access) == Some(true))
        };
        // The next fault must not repair a node that is about to miss its limit.
        let fails =
            |(node, access): &(NodeId, Access)| service.has_served(*node, *access) == Some(false);
        let may_miss_limit = || claim.is_stated && self.baseline.pinned.iter().any(fails);
        count >= needed && self.baseline.serving.iter().all(serves) && !may_miss_limit()
    }

    /// Returns whether every node has a settled role, and every deposed leader has stepped down.
    fn has_its_roles(&self) -> bool {
        for (nodes, usual_leaders) in &self.baseline.leaders {
            let mut leaders = 0;
            for node in nodes {
                match self.statuses.get(node).map(|status| status.role) {
                    None | Some(Role::Candidate) => return false,
                    Some(Role::Leader) => leaders += 1,
                    Some(_) => {}
                }
            }
            // A kind that had no leader in the baseline need not have one now.
            let allowed_leaders = if *usual_leaders == 0 { 0..=1 } else { 1..=*usual_leaders };
            if !allowed_leaders.contains(&leaders) {
                return false;
            }
        }
        true
    }

    /// Returns since when `node` should catch up, its index, and the index that it lacks.
    pub(super) fn lag(&self, node: NodeId) -> Option<(Nanos, u64, u64)> {
        let CatchUpTarget { since, index: target } = self.target?;
        let applied = self.statuses.get(&node)?.applied;
        (applied < target).then_some((since, applied, target))
    }
}

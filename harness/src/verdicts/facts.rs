//! The recorded facts that the checks read.

use super::document::Overlap;
use crate::records::event::Phase;
use crate::records::{Observation, Observed, Role};
use history::{History, Nanos, NodeId, Operation, Outcome};
use std::collections::BTreeSet;
use std::time::Duration;
use workloads::{Properties, Workload};

/// The input of all checks.
#[derive(Clone, Copy, Debug)]
pub struct Facts<'a> {
    /// The requested classes of faults.
    pub requested: &'a [String],
    /// The number of nodes.
    pub nodes: u16,
    /// Whether the harness's own clients wrote the history. If so, its errors describe the answers of the system.
    pub own_clients: bool,
    /// How long the system may take to recover after the last heal.
    pub recovery_limit: Duration,
    /// Whether the system itself states its recovery limit.
    pub recovery_claimed: bool,
    /// The functions of the workload, except those that the system is known to lack.
    pub functions: &'a [&'static str],
    /// The history.
    pub history: &'a History,
    /// The injected faults, sorted by start time.
    pub injections: &'a [Injection],
    /// Observations of the nodes and the harness, sorted by time.
    pub observations: &'a [Observation],
}

/// A fault that was injected, with the facts from its receipt and its events.
#[derive(Clone, Debug, PartialEq)]
pub struct Injection {
    /// The id that pairs the fault's start and end events.
    pub id: u64,
    /// The class of the fault.
    pub fault: String,
    /// The affected nodes: `n2`, or for a partition its sides, such as `n1 n3 | n2 n4 n5`.
    pub detail: String,
    /// When the fault took effect.
    pub start: Nanos,
    /// When the fault was healed; `None` if it never was.
    pub end: Option<Nanos>,
    /// The reason why the fault had no effect; `None` if it had one.
    pub ineffective: Option<String>,
}

impl Injection {
    /// Returns whether the fault was in effect at any time from `from` to `to`, inclusive.
    #[must_use]
    pub fn overlaps(&self, from: Nanos, to: Nanos) -> bool {
        self.start <= to && self.end.is_none_or(|end| end >= from)
    }
}

impl From<&Injection> for Overlap {
    fn from(Injection { fault, detail, start, end, .. }: &Injection) -> Self {
        Self { fault: fault.clone(), detail: detail.clone(), start: *start, end: *end }
    }
}

impl Facts<'_> {
    /// Returns the time of the last recorded event.
    #[must_use]
    pub fn end(&self) -> Nanos {
        let observed = self.observations.last().map(|observation| observation.time);
        let seen =
            self.history.operations.iter().map(|op| completed(op).unwrap_or(op.invoked)).max();
        observed.into_iter().chain(seen).max().unwrap_or_default()
    }

    /// Returns when the last fault was healed. `None` if there were no faults, or if one was never
    /// healed.
    #[must_use]
    pub fn last_heal(&self) -> Option<Nanos> {
        let ends: Option<Vec<Nanos>> = self.injections.iter().map(|one| one.end).collect();
        ends?.into_iter().max()
    }

    /// Like [`Self::last_heal`], but a handover that has not ended counts from its start, because it disables nothing.
    pub(super) fn calm_since(&self) -> Option<Nanos> {
        let end = |one: &Injection| one.end.or(is_handover(&one.fault).then_some(one.start));
        self.injections.iter().map(end).collect::<Option<Vec<Nanos>>>()?.into_iter().max()
    }

    /// Returns when a phase began, or `None` if it was not reached.
    #[must_use]
    pub fn phase(&self, wanted: Phase) -> Option<Nanos> {
        self.observations.iter().find_map(|observation| match observation.what {
            Observed::Phase { phase } if phase == wanted => Some(observation.time),
            _ => None,
        })
    }

    /// Returns whether a run of a system file was recorded by a release that made no first write before the work. Such
    /// a release named the node of the previous answer in an invocation, and gave a restart only the usual limit.
    pub(super) fn lacks_opening(&self) -> bool {
        let work = self.phase(Phase::Deploy).and(self.phase(Phase::Work));
        work.is_some_and(|work| self.history.operations.iter().all(|one| one.invoked >= work))
    }

    /// Returns whether a node ever claimed to lead. If not, changes of leader cannot be counted.
    pub(super) fn has_leaders(&self) -> bool {
        self.observations.iter().any(|one| matches!(one.status(), Some((_, Role::Leader, _))))
    }

    /// Returns the observed changes of leader as (time, node, term). Leaders that appear before the work, and the first
    /// leader, do not count. In a system without terms, a change is a node that begins to claim the role.
    #[must_use]
    pub fn leader_changes(&self) -> Vec<(Nanos, NodeId, u64)> {
        let work = self.phase(Phase::Work).unwrap_or_default();
        let (mut highest, mut claims) = (None, BTreeSet::new());
        let mut changes = Vec::new();
        for observation in self.observations {
            let Some((node, role, term)) = &observation.status() else { continue };
            if *role != Role::Leader {
                claims.remove(node);
                continue;
            }
            let is_new_claim = claims.insert(*node);
            if highest.is_some_and(|(seen, _)| *term <= seen && (seen > 0 || !is_new_claim)) {
                continue;
            }
            if highest.is_some_and(|(_, leader)| leader != *node) && observation.time >= work {
                changes.push((observation.time, *node, *term));
            }
            highest = Some((*term, *node));
        }
        changes
    }
}

/// Returns whether faults of this class hand keys over to another shard.
pub(crate) fn is_handover(class: &str) -> bool {
    faults::registry::by_name(class).is_some_and(faults::Fault::needs_shards)
}

/// Returns when the client got an answer or gave up.
#[must_use]
pub(crate) fn completed(operation: &Operation) -> Option<Nanos> {
    match operation.outcome {
        Outcome::Ok { time, .. } | Outcome::Fail { time, .. } => Some(time),
        Outcome::Info { time, .. } => time,
    }
}

/// Returns the ok operations with the times of their answers.
pub(crate) fn ok_operations(operations: &[Operation]) -> impl Iterator<Item = (&Operation, Nanos)> {
    operations.iter().filter_map(|operation| match operation.outcome {
        Outcome::Ok { time, .. } => Some((operation, time)),
        _ => None,
    })
}

impl Facts<'_> {
    /// Returns the properties of the history's workload, or the defaults if it is not a built-in one.
    pub(super) fn properties(&self) -> Properties {
        workloads::by_name(&self.history.header.workload)
            .map_or(Properties::DEFAULT, Workload::properties)
    }
}

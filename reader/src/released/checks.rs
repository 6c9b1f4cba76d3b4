//! The checks as `harness::verdicts` exports them. Their `Injection` has its nodes and its cause only as text.

use crate::verdicts::evidence::facts;
use crate::verdicts::{self, Check, Coverage, OutcomeCounts, Overlap};
use faults::{Cause, Receipt};
use history::{Event, History, Nanos, NodeId};
use records::Revision;
use records::event::Phase;
use records::released::{Observation, converted};
use std::collections::BTreeMap;
use std::time::Duration;
use workloads::{DecodeError, IsolationResult, JudgeOptions, Workload};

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

    fn successor(&self) -> facts::Injection {
        facts::Injection {
            id: self.id,
            cause: self.ineffective.as_deref().map(Cause::from_released_reason),
            ineffective: self.ineffective.clone(),
            ..Overlap::from(self).released_injection()
        }
    }
}

impl From<&Injection> for Overlap {
    fn from(Injection { fault, detail, start, end, .. }: &Injection) -> Self {
        Self { fault: fault.clone(), detail: detail.clone(), start: *start, end: *end }
    }
}

impl Facts<'_> {
    /// Converts these facts to the type that the checks now use, and calls `read` with the result.
    fn with<T>(&self, read: impl FnOnce(&facts::Facts<'_>) -> T) -> T {
        read(&facts::Facts {
            requested: self.requested,
            nodes: self.nodes,
            own_clients: self.own_clients,
            recovery_limit: self.recovery_limit,
            recovery_claimed: self.recovery_claimed,
            functions: self.functions,
            injections: &Vec::from_iter(self.injections.iter().map(Injection::successor)),
            observations: &converted(self.observations),
            ..facts::Facts::of(self.history)
        })
    }

    /// Returns the time of the last recorded event.
    #[must_use]
    pub fn end(&self) -> Nanos {
        self.with(|facts| facts.end())
    }

    /// Returns when the last fault was healed. `None` if there were no faults, or if one was never healed.
    #[must_use]
    pub fn last_heal(&self) -> Option<Nanos> {
        self.with(|facts| facts.last_heal())
    }

    /// Returns when a phase began, or `None` if it was not reached.
    #[must_use]
    pub fn phase(&self, wanted: Phase) -> Option<Nanos> {
        self.with(|facts| facts.phase(wanted))
    }

    /// Returns the observed changes of leader as (time, node, term).
    #[must_use]
    pub fn leader_changes(&self) -> Vec<(Nanos, NodeId, u64)> {
        self.with(|facts| facts.leader_changes())
    }
}

/// Combines receipts and nemesis events by id. A fault that never took effect is included as ineffective.
#[must_use]
pub fn injections(receipts: &[Receipt], nemesis: &[Event]) -> Vec<Injection> {
    let released = |injection| {
        let facts::Injection { id, fault, detail, start, end, ineffective, .. } = injection;
        Injection { id, fault, detail, start, end, ineffective }
    };
    verdicts::evidence::injection::injections(receipts, nemesis).into_iter().map(released).collect()
}

/// Judges the findings about client programs.
#[must_use]
pub fn clients(facts: &Facts<'_>) -> Check {
    facts.with(verdicts::checks::clients::clients)
}

/// Judges how much a run tested.
#[must_use]
pub fn coverage(facts: &Facts<'_>) -> (Check, Coverage) {
    facts.with(verdicts::checks::coverage::coverage)
}

/// Judges the exits and panics of nodes.
#[must_use]
pub fn crashes(facts: &Facts<'_>) -> Check {
    facts.with(verdicts::checks::crashes::crashes)
}

/// Checks that every invoked function succeeded, and that every node answered clients.
#[must_use]
pub fn power(facts: &Facts<'_>, reads_across_leader_change: u64) -> Check {
    facts.with(|facts| verdicts::checks::power::power(facts, reads_across_leader_change))
}

/// Returns a warning if functions were invoked but never succeeded.
#[must_use]
pub fn unsuccessful(facts: &Facts<'_>, counts: &BTreeMap<String, OutcomeCounts>) -> Vec<String> {
    facts.with(|facts| verdicts::checks::power::unsuccessful(facts, counts))
}

/// Judges the messages of the nodes. This must only be called if the harness reads them.
#[must_use]
pub fn protocol(facts: &Facts<'_>) -> Check {
    facts.with(verdicts::checks::protocol::protocol)
}

/// Checks that the system recovered within its limit.
#[must_use]
pub fn recovery(facts: &Facts<'_>) -> Check {
    facts.with(verdicts::checks::recovery::recovery)
}

/// Compares the states of the nodes. Returns `None` if no node was asked.
#[must_use]
pub fn replicas(facts: &Facts<'_>) -> Option<Check> {
    facts.with(verdicts::checks::replicas::replicas)
}

/// Attributes the invalid checks to `bug`, if stale reads after a pause explain the violations.
pub fn name_known_bug(
    checks: &mut [Check],
    revisions: &[Revision],
    injections: &[Injection],
    bug: &str,
) {
    let injections = Vec::from_iter(injections.iter().map(Injection::successor));
    verdicts::checks::revisions::name_known_bug(checks, revisions, &injections, bug);
}

/// Checks a history against the specification of its workload. `stopped` says why a search was stopped.
///
/// # Errors
/// When an operation does not belong to the workload.
pub fn workload(
    workload: &dyn Workload,
    facts: &Facts<'_>,
    options: &JudgeOptions<'_>,
    stopped: &dyn Fn() -> String,
) -> Result<(Check, Vec<checker::Order>), DecodeError> {
    facts.with(|facts| verdicts::checks::workload::workload(workload, facts, options, stopped))
}

/// Converts the result of the isolation checker to a [`Check`].
pub fn isolation(
    workload: &dyn Workload,
    facts: &Facts<'_>,
    judged: IsolationResult,
    stopped: &dyn Fn() -> String,
) -> (Check, Vec<checker::Order>) {
    facts.with(|facts| verdicts::checks::workload::isolation(workload, facts, judged, stopped))
}

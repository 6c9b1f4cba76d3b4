//! The recorded facts that the checks read.

use crate::document::Overlap;
use faults::{Capability, Cause, Link, OwnClass, PartitionShape, registry};
use history::{History, Nanos, NodeId, Operation, Outcome};
use records::event::Phase;
use records::recovery::{LostTime, Timeout, WaitRecord};
use records::{Observation, Observed};
use std::collections::BTreeSet;
use std::time::Duration;
use workloads::{ModelEffects, Properties, Workload};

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
    /// Whether nodes report the revision of their store in place of an index of their log.
    pub has_revisions: bool,
    /// The functions of the workload, except those that the system is known to lack.
    pub functions: &'a [&'static str],
    /// The history.
    pub history: &'a History,
    /// The injected faults, sorted by start time.
    pub injections: &'a [Injection],
    /// Observations of the nodes and the harness, sorted by time.
    pub observations: &'a [Observation],
    /// The lines of `waits.jsonl`. `None` if the run has no such file.
    pub waits: Option<&'a [WaitRecord]>,
    /// The timeouts of the operations that stayed open after them, sorted by invocation.
    pub timeouts: &'a [Timeout],
    /// What the operations did, in a run with a model.
    pub effects: Option<&'a ModelEffects>,
}

/// A fault that was injected, with the facts from its receipt and its events.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Injection {
    /// The id that pairs the fault's start and end events.
    pub(crate) id: u64,
    /// The class of the fault.
    pub fault: String,
    /// The nodes that the fault hit.
    pub(crate) nodes: Vec<NodeId>,
    /// The links that the fault held.
    pub(crate) cut: Vec<Link>,
    /// The shape of a partition.
    pub(crate) shape: Option<PartitionShape>,
    /// The form, if the fault did less than its class usually does.
    pub(crate) form: Option<faults::SmallForm>,
    /// Which way a clock fault moved the clocks, and how far, in words. Empty if unknown.
    pub(crate) clock_change: String,
    /// The nodes or the sides in words, only for display.
    pub detail: String,
    /// When the injection began.
    pub(crate) began: Nanos,
    /// When the fault took effect.
    pub start: Nanos,
    /// When the fault was healed; `None` if it never was.
    pub end: Option<Nanos>,
    /// Why the fault had no effect; `None` if it had one.
    pub(crate) cause: Option<Cause>,
    /// The cause in words, which are only for display.
    pub(crate) ineffective: Option<String>,
    /// The error and the output of a command of the fault that failed.
    pub(crate) command_failure: Option<String>,
    /// The nodes with timers that could not follow the drift of this fault.
    pub(crate) fixed_timers: Vec<NodeId>,
    /// Only explanations use this.
    pub(crate) course: Course,
}

/// How a fault went between its injection and its heal.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) enum Course {
    #[default]
    Steady,
    /// The fault was skipped, or its injection failed.
    NotInjected,
    /// The fault has no receipt.
    Unrecorded,
    /// Each node was back before the next one was killed.
    Rolling,
    SlowSyncsFirst,
    PausedUntil(Nanos),
}

impl Injection {
    /// Returns whether the fault was in effect at any time from `from` to `to`, inclusive.
    #[must_use]
    pub(crate) fn overlaps(&self, from: Nanos, to: Nanos) -> bool {
        self.start <= to && self.end.is_none_or(|end| end >= from)
    }

    /// Returns whether the fault ends the processes of its nodes, so that they keep only what is in their files.
    pub(crate) fn is_crash(&self) -> bool {
        self.fault == OwnClass::WIPE
            || registry::by_name(&self.fault).is_some_and(|fault| fault.class().tests_crashes)
    }

    /// Like [`Self::is_crash`], but includes the faults that restart their nodes on other files or programs.
    pub(crate) fn ends_processes(&self) -> bool {
        self.is_crash()
            || self.fault == faults::class_name::UPGRADE
            || registry::by_name(&self.fault).is_some_and(|fault| fault.class().damages_files)
    }

    /// Returns whether the fault ends the processes of its nodes without a warning.
    pub(crate) fn tests_crashes(&self) -> bool {
        self.form.is_none()
            && registry::by_name(&self.fault).is_some_and(|fault| fault.class().tests_crashes)
    }
}

impl From<&Injection> for Overlap {
    fn from(Injection { fault, detail, start, end, .. }: &Injection) -> Self {
        Self { fault: fault.clone(), detail: detail.clone(), start: *start, end: *end }
    }
}

impl<'a> Facts<'a> {
    /// Returns the facts of a history about whose run nothing is known.
    pub fn of(history: &'a History) -> Self {
        Self {
            requested: &[],
            nodes: 0,
            own_clients: false,
            recovery_limit: Duration::ZERO,
            recovery_claimed: true,
            has_revisions: false,
            functions: &[],
            history,
            injections: &[],
            observations: &[],
            waits: None,
            timeouts: &[],
            effects: None,
        }
    }

    /// Returns whether the model says that `f` cannot complete in some state.
    pub(crate) fn may_wait(&self, f: &str) -> bool {
        self.effects.is_some_and(|effects| effects.waiting.contains(f))
    }

    /// Returns whether the model says that this answered change has left the state as it was.
    pub(crate) fn changed_nothing(&self, operation: &Operation) -> bool {
        self.effects.is_some_and(|effects| effects.unchanged.contains(&operation.index))
    }

    /// Returns the name of the number that says how far a replica has come.
    pub(crate) fn position(&self) -> &'static str {
        if self.has_revisions { "revision" } else { "index" }
    }

    /// Returns the time of the last recorded event.
    #[must_use]
    pub(crate) fn end(&self) -> Nanos {
        let observed = self.observations.last().map(|observation| observation.time);
        let seen =
            self.history.operations.iter().map(|op| completed(op).unwrap_or(op.invoked)).max();
        observed.into_iter().chain(seen).max().unwrap_or_default()
    }

    /// Returns when the last fault was healed. `None` if there were no faults, or if one was never
    /// healed.
    #[must_use]
    pub(crate) fn last_heal(&self) -> Option<Nanos> {
        let ends: Option<Vec<Nanos>> = self.injections.iter().map(|fault| fault.end).collect();
        ends?.into_iter().max()
    }

    /// Returns the time that the nodes lost to a busy machine.
    pub(crate) fn lost_time(&self) -> LostTime {
        let Some(waits) = self.waits else { return LostTime::estimated(self.observations) };
        let losses = waits.iter().filter_map(|wait| match wait {
            WaitRecord::Machine(loss) => Some(*loss),
            WaitRecord::Round { .. } | WaitRecord::Timeout(_) => None,
        });
        LostTime::measured(losses.collect())
    }

    /// Returns the timeout of an operation that stayed open after it.
    pub(crate) fn timeout(&self, operation: &Operation) -> Option<Timeout> {
        let place = self.timeouts.binary_search_by_key(&operation.invoked, |late| late.invoked);
        Some(self.timeouts[place.ok()?])
    }

    /// Returns when an operation completed or timed out, whichever came first.
    pub(crate) fn awaited_until(&self, operation: &Operation) -> Option<Nanos> {
        self.timeout(operation).map(|timeout| timeout.at).or(completed(operation))
    }

    /// Returns when a phase began, or `None` if it was not reached.
    #[must_use]
    pub(crate) fn phase(&self, wanted: Phase) -> Option<Nanos> {
        self.observations.iter().find_map(|observation| match observation.what {
            Observed::Phase { phase } if phase == wanted => Some(observation.time),
            _ => None,
        })
    }

    /// Returns the nodes that have crashed, and were not ready again.
    pub(crate) fn crashed_nodes(&self) -> BTreeSet<NodeId> {
        let mut down = BTreeSet::new();
        for seen in self.observations {
            if let Some(crash) = seen.crash() {
                down.insert(crash.node);
            } else if let Observed::Ready { node } = seen.what {
                down.remove(&node);
            }
        }
        down
    }

    /// Returns whether this is a run that ended before its work began.
    pub(crate) fn has_no_work(&self) -> bool {
        self.phase(Phase::Deploy).is_some() && self.phase(Phase::Work).is_none()
    }

    /// Returns whether a run of a system file was recorded by a release that made no first write before the work. Such
    /// a release named the node of the previous answer in an invocation, and gave a restart only the usual limit.
    pub(crate) fn lacks_opening(&self) -> bool {
        let work = self.phase(Phase::Deploy).and(self.phase(Phase::Work));
        work.is_some_and(|work| {
            self.history.operations.iter().all(|operation| operation.invoked >= work)
        })
    }
}

/// Returns whether faults of this class hand keys over to another shard.
pub fn is_handover(class: &str) -> bool {
    registry::needs(class, Capability::Shards)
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
    pub(crate) fn properties(&self) -> Properties {
        workloads::by_name(&self.history.header.workload)
            .map_or(Properties::DEFAULT, Workload::properties)
    }
}

//! The input of every check.
//!
//! `facts` has the history and the observations, `injection` reads the faults from their receipts, `leaders` counts
//! the changes of leader, `failed_calls` the errors between nodes, and `damage` describes the records that are not whole.

pub(super) mod damage;
pub mod facts;
pub(super) mod failed_calls;
pub mod injection;
mod leaders;

use super::Check;
use damage::Damage;
use facts::Facts;
use failed_calls::FailedCalls;
use faults::{MomentLog, Receipt};
use records::crash_states::StateRecord;
use records::inventory::Inventory;
use records::limits::LimitNote;
use records::plan::PlanRecord;
use records::shards::ShardRecord;
use records::{Revision, RunFolder, Statement};
use std::sync::LazyLock;
use workloads::{Properties, Workload};

/// Everything that is known about a run, or about a history from a file.
///
/// A record that is absent or unreadable is empty here. A check need not tell the two apart, because `checks::damage`
/// withdraws the results that rest on an unreadable record.
#[derive(Clone, Copy)]
pub(crate) struct RunEvidence<'a> {
    pub(crate) facts: Facts<'a>,
    /// Like `facts`, but with the roles and indexes of only the kind of node that faults aim at.
    pub(crate) watched: Facts<'a>,
    /// `None` for a history from a file.
    pub(crate) plan: Option<&'a PlanRecord>,
    pub(crate) folder: Option<&'a RunFolder>,
    pub(crate) workload: Option<&'a dyn Workload>,
    /// What the checker found in the history. `None` if only the user's programs worked.
    pub(crate) search: Option<&'a Check>,
    /// What the checker found in copies of the history with planted violations.
    pub(crate) planted: Option<&'a Check>,
    pub(crate) receipts: &'a [Receipt],
    pub(crate) statements: &'a [Statement],
    /// `None` if the system has no revisions.
    pub(crate) revisions: Option<&'a [Revision]>,
    pub(crate) further: &'a FurtherRecords,
    /// Whether an earlier check has found a crash or a stall, which explains why little succeeded afterwards.
    pub(crate) is_halted: bool,
}

/// The records that only the checks read. The default is a run without any of them.
#[derive(Clone, Debug, Default)]
pub struct FurtherRecords {
    /// `None` in a run without shards.
    pub(crate) shards: Option<Vec<ShardRecord>>,
    /// `None` if the run did not mean to try crash states.
    pub(crate) states: Option<Vec<StateRecord>>,
    pub(crate) moments: Option<MomentLog>,
    /// How many messages the nodes sent each other, if they were counted.
    pub(crate) messages: Option<u64>,
    /// The result of the check `raft`, which is made while its records are read. `None` without that claim.
    pub(crate) raft: Option<Check>,
    pub(crate) failed_calls: FailedCalls,
    pub(crate) limits: Vec<LimitNote>,
    pub(crate) has_simulated_disks: bool,
    /// The failures of the harness or its environment that the run has stored.
    pub(crate) run_errors: Vec<Check>,
    pub(crate) inventory: Inventory,
    pub damage: Vec<Damage>,
}

impl<'a> RunEvidence<'a> {
    /// Returns evidence without any further records.
    pub(crate) fn of(facts: Facts<'a>) -> Self {
        static NO_RECORDS: LazyLock<FurtherRecords> = LazyLock::new(FurtherRecords::default);
        Self {
            facts,
            watched: facts,
            plan: None,
            folder: None,
            workload: None,
            search: None,
            planted: None,
            receipts: &[],
            statements: &[],
            revisions: None,
            further: &NO_RECORDS,
            is_halted: false,
        }
    }

    /// Returns the plan, if this is a run in which clients worked.
    pub(super) fn plan_with_clients(&self) -> Option<&'a PlanRecord> {
        self.plan.filter(|plan| !plan.has_only_programs())
    }

    pub(super) fn properties(&self) -> Properties {
        self.workload.map_or_else(|| self.facts.properties(), Workload::properties)
    }
}

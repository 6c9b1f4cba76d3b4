//! A class of faults or a claim counts as tested only if a wrong system could have failed. This file says when.
//!
//! The table in `docs/test/claims.md` has the same conditions. Most claims only allow classes, and are tested when these
//! are: `survives`, `survives_damage`, and the bounds for clocks. `durable` and `survives_downgrade` need more.
//! `consistency` and `recovery_limit` do not depend on a class, and the checks `power` and `recovery` ask for their evidence.

use super::writes::WriteTrace;
use crate::causes::advice::MORE_WORK;
use crate::evidence::facts::{Facts, Injection, completed};
use crate::{Doubt, Subject, Turn};
use checker::registers::Model;
use faults::{Capability, OwnClass, Receipt, Upgrade, registry};
use history::{Nanos, Operation};
use records::plan::PlanRecord;
use workloads::{Properties, api};

/// What clients must have done around a fault with an effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Condition {
    /// A write was acknowledged before the fault ended. Until then, every answer is right that shows nothing.
    Write,
    /// Besides that, an operation was open during the fault, which leaves nothing behind for a later one to find.
    Overlap,
    /// A write was acknowledged before the fault began, and was read after that.
    Survivor,
}

impl Condition {
    /// Returns what clients must have done around a fault of this class. The caller handles a crash of all nodes,
    /// which always needs a [`Self::Survivor`].
    pub(super) fn of(class: &str) -> Self {
        match registry::by_name(class).map(|fault| (fault, fault.class().power)) {
            _ if class == OwnClass::WIPE || class == faults::class_name::UPGRADE => Self::Survivor,
            Some((fault, _)) if fault.class().damages_files => Self::Survivor,
            Some((_, Capability::Membership)) => Self::Survivor,
            Some((_, Capability::Cut | Capability::Message | Capability::Clock)) => Self::Overlap,
            _ => Self::Write,
        }
    }
}

/// Decides which faults of a run with operations have tested something.
pub(crate) struct Conditions<'a> {
    pub(super) facts: &'a Facts<'a>,
    pub(super) receipts: &'a [Receipt],
    pub(super) properties: Properties,
    pub(super) plan: Option<&'a PlanRecord>,
    writes: WriteTrace<'a>,
    pub(super) is_refuted: bool,
}

impl<'a> Conditions<'a> {
    /// Collects what decides whether a fault was tested. `is_refuted` says that the workload's check is invalid.
    pub(crate) fn new(
        facts: &'a Facts<'a>,
        receipts: &'a [Receipt],
        plan: Option<&'a PlanRecord>,
        mut properties: Properties,
        is_refuted: bool,
    ) -> Self {
        let model = plan.and_then(|plan| Model::from_name(plan.consistency.as_deref()?));
        // Under other consistency models, a read may miss an acknowledged write, so a loss would not show.
        properties.shows_lost_writes &= model
            .is_none_or(|model| model == Model::ReadAfterWrite || model.implies(Model::Causal));
        let writes = WriteTrace::new(facts, &properties, is_refuted);
        Self { facts, receipts, properties, plan, writes, is_refuted }
    }

    /// Says what the last fault of a class lacks, unless one with an effect meets its condition.
    ///
    /// A schedule with an outage asks for a test of durability. Crashes of single nodes cannot stand in for it.
    pub(super) fn untested(&self, class: &str) -> Option<String> {
        let is_written = self.plan.is_some_and(|plan| !plan.draws_rounds());
        let effective = self
            .facts
            .injections
            .iter()
            .filter(|fault| fault.fault == class && fault.ineffective.is_none());
        let outages = self.outages().filter(|outage| is_written && outage.fault == class);
        self.last_unmet(effective).or_else(|| self.last_unmet(outages))
    }

    /// Returns the doubts that no single fault can clear.
    pub(super) fn doubts(&self) -> impl Iterator<Item = Doubt> {
        let doubts = self.without_faults().into_iter().chain(self.untested_downgrade());
        doubts.map(|doubt| doubt.with_turn(Turn::Patience))
    }

    /// Returns the crashes of all nodes at once. One that lost no bytes counts too, because all data may have been synced.
    pub(super) fn outages(&self) -> impl Iterator<Item = &'a Injection> {
        self.facts.injections.iter().filter(|fault| self.is_outage(fault))
    }

    /// The claim `durable`: returns whether this outage would have shown a lost write.
    pub(super) fn tests_durability(&self, outage: &Injection) -> bool {
        self.properties.shows_lost_writes && self.unmet(outage).is_none()
    }

    /// Returns how many nodes the fault had dead at once.
    pub(super) fn crashed_at_once(&self, fault: &Injection) -> usize {
        match self.receipts.iter().find(|receipt| receipt.id == fault.id) {
            _ if !fault.tests_crashes() => 0,
            Some(receipt) if receipt.in_effect.is_none() => 0,
            Some(receipt) if faults::Crash::is_rolling(&receipt.how) => fault.nodes.len().min(1),
            _ => fault.nodes.len(),
        }
    }

    /// Returns whether the writes survived a power loss of all nodes although no disk was ever synced. The system then
    /// keeps them elsewhere, or has kept them by chance.
    pub(super) fn has_missed_data(&self, fault: &Injection) -> bool {
        let receipt = self.receipts.iter().find(|receipt| receipt.id == fault.id);
        self.properties.shows_lost_writes
            && !self.is_refuted
            && self.is_outage(fault)
            && receipt.is_some_and(has_no_syncs)
    }

    fn is_outage(&self, fault: &Injection) -> bool {
        let nodes = usize::from(self.facts.nodes);
        fault.nodes.len() == nodes && self.crashed_at_once(fault) == nodes
    }

    /// Says why a wrong system could have passed this fault unnoticed. Returns `None` if the fault counts as tested.
    fn unmet(&self, fault: &Injection) -> Option<String> {
        let Injection { fault: class, start, end, .. } = fault;
        let writes = &self.writes;
        let is_outage = self.is_outage(fault);
        let extent = if is_outage && self.facts.nodes > 1 { " of all nodes" } else { "" };
        let condition = if is_outage { Condition::Survivor } else { Condition::of(class) };
        let forever = Nanos(u64::MAX);

        if self.facts.history.header.workload == api::NAME && !writes.is_exposed_at(*start) {
            return Some(format!("no object was compared across the last {class}{extent}"));
        }

        // Data can be seen to survive only if it was written before the fault and read after it.
        if condition == Condition::Survivor {
            if !writes.has_write(Nanos(0), *start) {
                return Some(format!(
                    "no write of the workload was acknowledged before the last {class}{extent}"
                ));
            }
            if !writes.is_exposed_at(*start) {
                return Some(format!(
                    "no write from before the last {class}{extent} was read after it"
                ));
            }
        }
        if self.has_missed_data(fault) {
            return Some(format!(
                "no node synced a file in {{data}} before the last {class}, so the writes lie elsewhere or survived by chance"
            ));
        }

        if !writes.has_write(Nanos(0), end.unwrap_or(forever)) {
            return Some(format!(
                "no write of the workload was acknowledged before the last {class} ended"
            ));
        }

        let overlaps = |operation: &Operation| {
            fault.overlaps(operation.invoked, completed(operation).unwrap_or(forever))
        };
        if condition == Condition::Overlap && !self.facts.history.operations.iter().any(overlaps) {
            return Some(format!("no operation was tried during the last {class}"));
        }
        None
    }

    /// Returns what the last of these faults lacks, unless one of them meets its condition.
    fn last_unmet(&self, faults: impl Iterator<Item = &'a Injection>) -> Option<String> {
        Option::<Vec<_>>::from_iter(faults.map(|fault| self.unmet(fault)))?.pop()
    }

    /// Returns a doubt if nothing was written between the upgrade and the downgrade. The claim `survives_downgrade`
    /// is tested only if the old variant meets data that the new variant has written.
    fn untested_downgrade(&self) -> Option<Doubt> {
        let steps = self
            .receipts
            .iter()
            .filter(|receipt| receipt.fault == faults::class_name::UPGRADE && receipt.effective);
        let (back, forth): (Vec<_>, Vec<_>) =
            steps.partition(|step| Upgrade::is_downgrade(&step.how));
        let upgraded = forth.iter().filter_map(|step| step.healed).min()?;
        let downgraded = back.iter().filter_map(|step| step.in_effect).max()?;
        let text = "no write was acknowledged between the upgrade and the downgrade";
        (!self.writes.has_write(upgraded, downgraded)).then(|| {
            Doubt::untested(Subject::Fault(faults::class_name::UPGRADE.to_owned()), text, MORE_WORK)
        })
    }

    /// A replayed plan may have left out every class of `--faults all`.
    fn without_faults(&self) -> Option<Doubt> {
        let text = "faults were asked for, but none was injected";
        (self.facts.injections.is_empty() && !self.plan?.omitted.is_empty()).then(|| {
            Doubt::untested(
                Subject::Work,
                text,
                "name classes that the system allows in `--faults`",
            )
        })
    }
}

/// Returns whether this is a power loss before which none of its nodes had made a sync.
fn has_no_syncs(receipt: &Receipt) -> bool {
    let reports = faults::PowerLoss::disk_replies(receipt);
    !reports.is_empty() && reports.iter().all(|report| report.syncs() == 0)
}

//! The parts of the check `coverage` about moments: those that a schedule names, and how many were struck.

use crate::{Doubt, Subject, Turn, VerdictDocument};
use faults::{Aim, CatalogGrowth, Entry, Moment, MomentLog, Receipt};
use records::plan::PlanRecord;
use serde::{Deserialize, Serialize};

/// How many of the moments that were never struck the verdict names. The run's own file has all.
const NAMED_LIMIT: usize = 50;

/// How much was tried, by this run and the earlier ones that it knew of.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct MomentCoverage {
    /// How many moments the nodes reached.
    pub seen: usize,
    /// How many of them a fault or a crash state has tested.
    pub struck: usize,
    /// Up to 50 of the others.
    #[cfg_attr(test, schemars(with = "Vec<String>"))]
    pub never_struck: Vec<Moment>,
    /// The counts `seen` and `struck` after various `seconds`.
    #[cfg_attr(test, schemars(with = "Vec<serde_json::Value>"))]
    pub growth: Vec<CatalogGrowth>,
}

impl VerdictDocument {
    pub fn moments(&self) -> Option<MomentCoverage> {
        self.checks.iter().find_map(|check| check.details.crash_points.clone())
    }
}

fn name(wanted: &Aim) -> String {
    Vec::from_iter(wanted.any_of.iter().map(Moment::to_string)).join("` or `")
}

/// Returns the moments that the schedule names.
pub(super) fn named(plan: &PlanRecord) -> Vec<Subject> {
    plan.written_moments().iter().map(|(_, wanted)| Subject::Case(name(wanted))).collect()
}

/// Returns a doubt for each moment that the schedule names, and that never came.
pub(super) fn missed(plan: &PlanRecord, receipts: &[Receipt]) -> Vec<Doubt> {
    // A moment has come if a receipt of the entry's fault and target records an aim at it.
    let has_come = |(entry, wanted): &(&Entry, Aim)| {
        let is_alike = |receipt: &&Receipt| {
            (&receipt.fault, receipt.target, receipt.kind())
                == (&entry.fault, entry.target, entry.kind())
        };
        let mut aims = receipts.iter().filter(is_alike).filter_map(Receipt::aim);
        aims.any(|aim| {
            aim.in_restart == wanted.in_restart
                && aim.any_of.iter().any(|moment| wanted.any_of.contains(moment))
        })
    };
    let doubt = |(entry, wanted): (&Entry, Aim)| {
        let wanted = name(&wanted);
        let text =
            format!("no node reached the moment `{wanted}` while the {} waited", entry.fault);
        let remedy = "moments.json in the run's folder lists the moments that came; `within` sets how long a fault waits";
        Doubt::untested(Subject::Case(wanted), text, remedy).with_turn(Turn::Round(None))
    };
    plan.written_moments().into_iter().filter(|written| !has_come(written)).map(doubt).collect()
}

/// Counts the moments that were seen and struck. A crash state counts as a strike.
pub(super) fn struck(log: &MomentLog) -> MomentCoverage {
    // The argument only dates the counts, and that time is not used here.
    let CatalogGrowth { seen, struck, .. } = log.catalog.size(0);
    let never = log.catalog.iter().filter(|(_, record)| !record.is_tried());
    let never_struck = never.map(|(moment, _)| moment.clone()).take(NAMED_LIMIT).collect();
    MomentCoverage { seen, struck, never_struck, growth: log.growth.clone() }
}

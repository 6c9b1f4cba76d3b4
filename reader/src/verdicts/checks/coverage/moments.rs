//! The parts of the check `coverage` about moments: those that a schedule names, and how many were struck.

use super::parts::{lack, summary};
use crate::verdicts::fact::FactKey;
use crate::verdicts::{Check, CheckName, VerdictDocument};
use faults::{Aim, Entry, Growth, Moment, MomentLog, Receipt};
use records::plan::PlanRecord;
use serde::{Deserialize, Serialize};

/// The fact of the check `coverage` that holds a [`MomentCoverage`].
const MOMENTS: FactKey<MomentCoverage> = FactKey::new("moments");
/// How many of the moments that were never struck the verdict names. The run's own file has all.
const NAMED_LIMIT: usize = 50;

/// How much was tried, by this run and the earlier ones that it knew of.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct MomentCoverage {
    pub seen: usize,
    pub struck: usize,
    pub(crate) never_struck: Vec<Moment>,
    pub(crate) growth: Vec<Growth>,
}

impl VerdictDocument {
    pub fn moments(&self) -> Option<MomentCoverage> {
        let coverage = self.checks.iter().find(|check| check.is(CheckName::Coverage))?;
        coverage.get(MOMENTS)
    }
}

/// Returns an unknown part if a moment that the schedule names never came.
pub(in crate::verdicts) fn missed(plan: &PlanRecord, receipts: &[Receipt]) -> Option<Check> {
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
    let (entry, wanted) = plan.written_moments().into_iter().find(|written| !has_come(written))?;
    let wanted = Vec::from_iter(wanted.any_of.iter().map(Moment::to_string)).join("` or `");
    let mut part =
        lack(format!("no node reached the moment `{wanted}` while the {} waited", entry.fault));
    part.hints.push("moments.json in the run's folder lists the moments that came; `within` sets how long a fault waits".to_owned());
    Some(part)
}

/// Counts the moments that were seen and struck. A crash state counts as a strike.
pub(super) fn struck(log: &MomentLog) -> Check {
    // The argument only dates the counts, and that time is not used here.
    let Growth { seen, struck, .. } = log.catalog.size(0);
    let never = log.catalog.iter().filter(|(_, record)| !record.is_tried());
    let never_struck = never.map(|(moment, _)| moment.clone()).take(NAMED_LIMIT).collect();
    let coverage = MomentCoverage { seen, struck, never_struck, growth: log.growth.clone() };
    summary("").with(MOMENTS, coverage)
}

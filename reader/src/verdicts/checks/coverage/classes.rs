//! Counts the classes that `--faults all` has tested. Names those that it omits, and those for which a run without
//! `--time` goes on.

use super::Conditions;
use super::optional::{are_awaited, is_of_all};
use super::parts::summary;
use crate::verdicts::causes::advice::cannot_matter;
use crate::verdicts::checks::shortfall::{Remedy, Shortfall};
use crate::verdicts::fact::FactKey;
use crate::verdicts::{Check, Verdict, VerdictDocument};
use faults::class_name;
use records::plan::{Omission, OmissionCause, PlanRecord};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The fact of the check `coverage` with the counts.
const CLASSES: FactKey<ClassCounts> = FactKey::new("classes");
/// The fact of the check `coverage` that repeats its warnings about classes that the machine cannot inject.
const UNAVAILABLE: FactKey<Vec<String>> = FactKey::new("unavailable");
/// The fact of the check `coverage` by which a night adds up its runs. Absent if the check lacks more than classes.
pub(in crate::verdicts) const CLASS_TESTS: FactKey<ClassTests> = FactKey::new("class_tests");

/// Which of its classes a run has tested.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClassTests {
    pub tested: Vec<String>,
    /// The other classes of the plan, and those that it leaves to other seeds.
    pub untested: Vec<String>,
    /// The untested classes that were requested.
    pub missing: Vec<String>,
}

impl ClassTests {
    pub(super) fn new(plan: &PlanRecord, conditions: &Conditions<'_>, has_failover: bool) -> Self {
        let (tested, mut untested): (Vec<_>, Vec<_>) =
            plan.faults.iter().cloned().partition(|class| {
                is_tested(class, plan, conditions)
                    && (has_failover || class != class_name::PARTITION)
            });
        let mut missing = conditions.facts.requested.to_vec();
        missing.retain(|class| !tested.contains(class));
        let undrawn = plan.omitted.iter().filter(|class| class.is_left_to_other_seeds());
        untested.extend(undrawn.map(|class| class.fault.clone()));
        Self { tested, untested, missing }
    }
}

#[derive(Serialize, Deserialize)]
struct ClassCounts {
    tested: usize,
    available: usize,
}

impl VerdictDocument {
    /// Says how many classes a pass with `--faults all` has tested.
    pub(crate) fn tested_classes(&self) -> Option<String> {
        let counts = self.checks.iter().find_map(|check| check.get(CLASSES))?;
        let text = format!("{} of {} fault classes tested", counts.tested, counts.available);
        (self.verdict == Verdict::Valid).then_some(text)
    }

    /// Says which classes the run has tested. Returns `None` if anything else is undecided.
    pub fn class_tests(&self) -> Option<ClassTests> {
        let is_decided = |check: &Check| matches!(check.verdict, Verdict::Valid | Verdict::Invalid);
        let tests = self.checks.iter().find_map(|check| check.get(CLASS_TESTS))?;
        self.checks.iter().all(|check| is_decided(check) || check.has(CLASS_TESTS)).then_some(tests)
    }

    /// Says which classes the machine could not inject, and why.
    pub fn unavailable_classes(&self) -> Vec<String> {
        self.checks.iter().find_map(|check| check.get(UNAVAILABLE)).unwrap_or_default()
    }
}

/// Returns the omitted classes, with one entry for all that share a reason.
pub(crate) fn omitted_by_reason(plan: &PlanRecord) -> Vec<Omission> {
    let mut groups: BTreeMap<&str, Omission> = BTreeMap::new();
    for omitted in &plan.omitted {
        groups
            .entry(&omitted.reason)
            .and_modify(|group| group.fault += &format!(", {}", omitted.fault))
            .or_insert_with(|| omitted.clone());
    }
    groups.into_values().collect()
}

/// Returns a warning if the machine is the only reason for the omission.
pub(crate) fn machine_warning(omitted: &Omission) -> Option<String> {
    let OmissionCause::Unavailable(why) = &omitted.cause else { return None };
    Some(format!("{} cannot be tested: {why}", omitted.fault))
}

fn is_tested(class: &str, plan: &PlanRecord, conditions: &Conditions<'_>) -> bool {
    let faults = conditions.facts.injections.iter();
    let mut effective = faults.filter(|fault| fault.fault == class && fault.ineffective.is_none());
    effective.any(|fault| plan.has_only_programs() || conditions.unmet(fault).is_none())
}

pub(super) fn part(plan: &PlanRecord, conditions: &Conditions<'_>) -> Check {
    let mut check = summary("");
    for warning in omitted_by_reason(plan).iter().filter_map(machine_warning) {
        check.push(UNAVAILABLE, warning.clone());
        check.warnings.push(warning);
    }
    if is_of_all(plan) {
        let tested = plan.faults.iter().filter(|class| is_tested(class, plan, conditions)).count();
        let missed = plan.omitted.iter().filter(|class| class.fits_system()).count();
        check.set(CLASSES, ClassCounts { tested, available: plan.faults.len() + missed });
    }
    check
}

/// Returns a shortfall for each untested class for which the run goes on.
pub(in crate::verdicts) fn awaited(
    plan: &PlanRecord,
    conditions: &Conditions<'_>,
) -> Vec<Shortfall> {
    if !are_awaited(plan) {
        return Vec::new();
    }
    let facts = conditions.facts;
    let open = Vec::from_iter(plan.faults.iter().map(String::as_str).filter(|class| {
        !is_tested(class, plan, conditions)
            && !cannot_matter(class, facts.injections, facts.observations)
    }));
    let text = format!("there was no test of {}", open.join(", "));
    let shortfall = |class: &str| Shortfall {
        remedy: Remedy::OptionalRound(class.to_owned()),
        text: text.clone(),
    };
    open.into_iter().map(shortfall).collect()
}

//! Says which classes of faults a run has tested. Each class that the user named or the run chose must be tested.

use super::{Conditions, claims};
use crate::causes::advice::{self, cannot_matter};
use crate::checks::replicas::listed;
use crate::evidence::facts::{Facts, Injection};
use crate::{Check, ClassCounts, Doubt, Subject, Turn, Verdict, VerdictDocument};
use records::Observation;
use records::plan::{Omission, OmissionCause, PlanRecord};
use std::collections::BTreeMap;

impl VerdictDocument {
    /// Says how many classes a pass with `--faults all` has tested.
    pub fn tested_classes(&self) -> Option<String> {
        let counts = self.checks.iter().find_map(|check| check.details.classes)?;
        let text = format!("{} of {} fault classes tested", counts.tested, counts.available);
        (self.verdict == Verdict::Valid).then_some(text)
    }

    /// Says which classes the machine could not inject, and why.
    pub fn unavailable_classes(&self) -> Vec<String> {
        self.checks.iter().flat_map(|check| check.details.unavailable.clone()).collect()
    }

    /// Returns the classes of `--faults all` that the run did not choose.
    pub fn unchosen_classes(&self) -> Vec<String> {
        self.checks.iter().flat_map(|check| check.details.left_to_other_seeds.clone()).collect()
    }
}

/// Returns the classes of faults that the run had to test.
pub(crate) fn requested_classes(
    plan: Option<&PlanRecord>,
    injections: &[Injection],
    observations: &[Observation],
) -> Vec<String> {
    let Some(plan) = plan else { return Vec::new() };
    let mut can_matter = plan.faults.clone();
    can_matter.retain(|class| !cannot_matter(class, injections, observations));
    // The run takes back its own choice. But nodes that fail over must talk to each other, so their silence is no excuse.
    let is_taken_back =
        plan.pacing.may_omit && plan.pacing.failover.is_none() && !can_matter.is_empty();
    if is_taken_back { can_matter } else { plan.faults.clone() }
}

/// Notes each requested class as tested, or adds a doubt. A run without operations has no `conditions`.
pub(super) fn judge(check: &mut Check, facts: &Facts<'_>, conditions: Option<&Conditions<'_>>) {
    let of_class =
        |class: &str| Vec::from_iter(facts.injections.iter().filter(|fault| fault.fault == class));
    let unplayed = facts.requested.iter().filter(|class| of_class(class).is_empty());
    let unplayed = listed(unplayed.cloned()).replace(" and ", " or ");

    for class in facts.requested {
        let faults = of_class(class);
        let subject = Subject::Fault(class.clone());
        let (text, remedy) = if faults.is_empty() {
            (format!("no {unplayed} was injected"), Doubt::MORE_TIME.to_owned())
        } else if conditions.is_some_and(|conditions| claims::is_proven_by(conditions, class)) {
            check.tested.insert(subject);
            continue;
        } else if let Some(whys) =
            Option::<Vec<_>>::from_iter(faults.iter().map(|it| it.ineffective.as_ref()))
        {
            let no_effect = || format!("no {class} had an effect ({})", whys[0]);
            (
                failed_command(facts, class).unwrap_or_else(no_effect),
                advice::for_class(facts, class),
            )
        } else if let Some(text) = conditions.and_then(|conditions| conditions.untested(class)) {
            (text, advice::MORE_WORK.to_owned())
        } else {
            check.tested.insert(subject);
            continue;
        };
        check.add_doubt(
            Doubt::untested(subject, text, remedy).with_turn(Turn::Round(Some(class.clone()))),
        );
    }
    check.add_doubts(conditions.into_iter().flat_map(Conditions::doubts));
}

/// Quotes the first command of a class that failed.
pub(super) fn failed_command(facts: &Facts<'_>, class: &str) -> Option<String> {
    let mut faults = facts.injections.iter().filter(|fault| fault.fault == class);
    let failure = faults.find_map(|fault| fault.command_failure.as_ref())?;
    Some(format!("a command of {class} failed: {failure}"))
}

/// Counts the tested classes, and names those that the plan leaves out.
pub(super) fn count(check: &mut Check, plan: &PlanRecord) {
    let unavailable = Vec::from_iter(omitted_by_reason(plan).iter().filter_map(machine_warning));
    check.warnings.extend_from_slice(&unavailable);
    check.details.unavailable = unavailable;
    let unchosen = plan.omitted.iter().filter(|class| class.is_left_to_other_seeds());
    check.details.left_to_other_seeds = unchosen.map(|class| class.fault.clone()).collect();

    let is_of_all = plan.pacing.may_omit && plan.swarm.is_empty();
    if is_of_all {
        let is_tested = |subject: &&Subject| {
            matches!(subject, Subject::Fault(_))
                && check.doubts.iter().all(|doubt| doubt.subject() != Some(subject))
        };
        let tested = check.tested.iter().filter(is_tested).count();
        let missed = plan.omitted.iter().filter(|class| class.fits_system()).count();
        check.details.classes = Some(ClassCounts { tested, available: plan.faults.len() + missed });
    }
}

/// Returns the omitted classes, with one entry for all that share a reason.
pub fn omitted_by_reason(plan: &PlanRecord) -> Vec<Omission> {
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
pub fn machine_warning(omitted: &Omission) -> Option<String> {
    let OmissionCause::Unavailable(why) = &omitted.cause else { return None };
    Some(format!("{} cannot be tested: {why}", omitted.fault))
}

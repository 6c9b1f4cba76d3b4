//! Puts the check `coverage` together. Each part has a result of its own: what was tested, or what is lacking.

use super::{Conditions, coverage_of, failover, moments, outages, stalled_rounds, upgrades};
use crate::verdicts::evidence::Evidence;
use crate::verdicts::judging::crash_states;
use crate::verdicts::{Check, CheckName, Verdict, promises};
use records::plan::PlanRecord;

pub(in crate::verdicts) fn check(evidence: &Evidence<'_>) -> Option<Check> {
    let plan = evidence.plan?;
    let Evidence { facts, watched, receipts, statements, .. } = evidence;
    let is_refuted = evidence.search.is_some_and(|search| search.verdict == Verdict::Invalid);
    let conditions =
        Conditions::new(watched, receipts, Some(plan), evidence.properties(), is_refuted);
    let (mut classes, _) = if plan.has_only_programs() {
        promises::coverage(statements, watched)
    } else {
        coverage_of(&conditions)
    };
    if classes.verdict == Verdict::Unknown && promises::quiet_until(statements).is_some() {
        classes.hints.insert(0, promises::QUIET_HINT.to_owned());
    }
    // A lack that explains others comes before them.
    let mut parts = Vec::from_iter(moments::missed(plan, receipts));
    parts.extend(stall(evidence, plan));
    parts.push(classes);
    parts.extend(super::classes::part(plan, &conditions));
    parts.push(failover::part(watched, plan, receipts));
    parts.push(upgrades::part(facts, plan, receipts));
    if plan.pacing.strikes_moments {
        parts.extend(evidence.moments.map(moments::struck));
    }
    let mut check = combine(parts);
    if !plan.has_only_programs() {
        outages::note_durability(&mut check, &conditions, &plan.fault_budget);
    }
    check.warnings.extend(crash_states::unjudged(evidence));
    Some(check)
}

/// Returns an unknown part if the rounds waited for a recovery in vain. After a quiet period that a program has asked
/// for, the lack of further faults says nothing about the system.
pub(in crate::verdicts) fn stall(evidence: &Evidence<'_>, plan: &PlanRecord) -> Option<Check> {
    let follows_all_faults =
        |end| evidence.facts.injections.iter().all(|fault| fault.start.as_seconds() <= end);
    if promises::quiet_until(evidence.statements).is_some_and(follows_all_faults) {
        return None;
    }
    stalled_rounds(&evidence.facts, &plan.rounds, plan.time)
}

/// Returns a part that says what was tested. The text may be empty.
pub(super) fn summary(text: impl Into<String>) -> Check {
    Check::of(CheckName::Coverage, Verdict::Valid, text)
}

/// Returns a part that says why the run has not tested enough.
pub(super) fn lack(text: impl Into<String>) -> Check {
    Check::of(CheckName::Coverage, Verdict::Unknown, text)
}

/// Returns the first lack, or else all summaries, with the warnings and facts of all parts.
pub(super) fn combine(parts: impl Into<Vec<Check>>) -> Check {
    let parts: Vec<Check> = parts.into();
    let first_lack = parts.iter().find(|part| part.verdict != Verdict::Valid);
    let reason = first_lack.and_then(Check::reason);
    let mut check = match first_lack {
        Some(part) => Check { hints: part.hints.clone(), ..lack(&part.message) },
        None => {
            let texts =
                parts.iter().map(|part| part.message.as_str()).filter(|text| !text.is_empty());
            summary(Vec::from_iter(texts).join(" · "))
        }
    };
    parts.into_iter().for_each(|part| check.absorb(part));
    check.set_reason(reason);
    check
}

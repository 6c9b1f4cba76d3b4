//! The check `coverage`: a run has tested only what could have failed.
//!
//! `assembly` puts the check together. `classes` says which classes of faults were tested, `conditions` what clients
//! must have done around them, and `writes` reads the history for that. `outages` reports on durability, and
//! `claims` on what the system's file states. This file counts the faults, and judges the work. `files` has the whole check for a history without a run.

mod assembly;
mod claims;
pub mod classes;
mod conditions;
mod failover;
pub(crate) mod files;
mod moments;
pub(super) mod outages;
pub(super) mod programs;
mod repeats;
#[cfg(test)]
mod tests;
pub mod upgrades;
mod writes;

pub(crate) use assembly::check;
pub(crate) use classes::requested_classes;
use conditions::Conditions;
pub use moments::MomentCoverage;
use records::values::text::counted;

use crate::causes::advice::READ_LOGS;
use crate::evidence::RunEvidence;
use crate::evidence::facts::{Facts, Injection, completed, ok_operations};
use crate::{
    Check, CheckName, Coverage, Doubt, FaultCoverage, Mark, Overlap, Reason, Subject, Turn, Verdict,
};
use faults::class_name;
use history::{Nanos, NodeId};
use records::event::Phase;
use records::recovery::{WaitRecord, time_between};
use records::{Counters, Observed};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// A round may wait this long for the cluster, however short the run is.
pub(super) const USUAL_WAIT: Duration = Duration::from_secs(5);

/// Judges the classes and the work of a run without a plan.
#[cfg(test)]
pub(crate) fn coverage(facts: &Facts<'_>) -> (Check, Coverage) {
    let conditions = Conditions::new(facts, &[], None, facts.properties(), false);
    (coverage_of(&conditions, Vec::new(), false), measure(facts, conditions.properties.reads))
}

/// Judges the classes of faults, and the work of the clients around them. The `causes` explain other doubts.
fn coverage_of(conditions: &Conditions<'_>, causes: Vec<Doubt>, is_halted: bool) -> Check {
    let facts = conditions.facts;
    let coverage = measure(facts, &[]);
    let work = counted(coverage.ok_during_faults, "operation") + " succeeded during faults";
    let mut check = coverage_of_faults(facts, Some(conditions), &work, causes, is_halted);

    let mut effective = facts.injections.iter().filter(|fault| fault.ineffective.is_none());
    // A single node serves nothing while it is down, and a cluster nothing while a majority is.
    let must_serve = effective.any(|fault| {
        let is_claimed =
            conditions.plan.is_none_or(|plan| plan.serves_during_fault_of(&fault.nodes));
        is_claimed && conditions.crashed_at_once(fault) * 2 <= usize::from(facts.nodes)
    });
    if must_serve && facts.nodes != 1 && coverage.ok_during_faults == 0 {
        let doubt = Doubt::untested(
            Subject::Work,
            "no operation succeeded during a fault",
            Doubt::MORE_TIME,
        );
        check.add_doubt(doubt.with_turn(Turn::Round(None)));
    }
    if facts.last_heal().is_some() && coverage.ok_after_heal == 0 && !has_ended_in_work(facts) {
        check.add_doubt(Doubt::of_outage(
            is_halted,
            "no operation succeeded after the last heal",
            READ_LOGS,
        ));
    }
    check.add_doubts(missing_part(facts, is_halted));

    let has_ended_early =
        !facts.observations.is_empty() && facts.phase(Phase::FinalReads).is_none();
    check.set_reason(has_ended_early.then_some(Reason::EndedEarly));
    check
}

/// Judges the classes of faults. `work` describes the work, and a run without operations has no `conditions`.
fn coverage_of_faults(
    facts: &Facts<'_>,
    conditions: Option<&Conditions<'_>>,
    work: &str,
    causes: Vec<Doubt>,
    is_halted: bool,
) -> Check {
    let mut check = Check::passed(CheckName::Coverage, describe(facts, work));
    check.add_doubts(causes);
    check.add_doubts(unhealed(facts).map(|text| Doubt::of_outage(is_halted, text, READ_LOGS)));
    classes::judge(&mut check, facts, conditions);
    check.details.longest_fault_seconds = longest_fault(facts).map(|length| length.as_secs_f64());

    let notes = facts.observations.iter().filter_map(|observation| observation.what.warning());
    let effective = facts.injections.iter().filter(|fault| fault.ineffective.is_none());
    let classes = BTreeSet::from_iter(effective.map(|fault| fault.fault.as_str()));
    let failed_commands =
        classes.into_iter().filter_map(|class| classes::failed_command(facts, class));
    notes.chain(failed_commands).for_each(|warning| check.warn_of_cause(warning));
    check
}

fn longest_fault(facts: &Facts<'_>) -> Option<Duration> {
    let effective = facts.injections.iter().filter(|fault| fault.ineffective.is_none());
    effective.filter_map(|fault| Some(time_between(fault.start, fault.end?))).max()
}

/// Adds to the message of a pass what else was tested.
fn add_summary(check: &mut Check, text: &str) {
    if check.verdict() == Verdict::Valid {
        check.message += &format!(" · {text}");
    }
}

/// Names a fault that could not be healed. No further fault follows it.
fn unhealed(facts: &Facts<'_>) -> Option<String> {
    let Injection { fault, ineffective, .. } =
        facts.injections.iter().find(|fault| fault.end.is_none())?;
    let article = if fault.starts_with(['a', 'e', 'i', 'o', 'u']) { "an" } else { "a" };
    let why = ineffective.as_deref().and_then(|why| why.lines().next());
    let why = why.map_or(String::new(), |why| format!(" ({why})"));
    Some(format!("the faults ended with {article} {fault} that was not healed{why}"))
}

/// Returns the doubt of a run that was stopped before its end.
fn cut_short(text: &str) -> Doubt {
    Doubt::untested(Subject::Work, text, "let the run come to its end")
}

/// Returns whether the run was stopped while clients worked, so that it never waited for a recovery.
pub(super) fn has_ended_in_work(facts: &Facts<'_>) -> bool {
    let later = facts.phase(Phase::Settle).or(facts.phase(Phase::FinalReads));
    facts.phase(Phase::Work).is_some() && later.is_none()
}

/// Says what is missing from the final reads: the run ended before or during them, or some key got no answer.
/// Returns `None` if nothing is missing, and for a history from a file, which has no phases.
fn missing_part(facts: &Facts<'_>, is_halted: bool) -> Option<Doubt> {
    if facts.observations.is_empty() {
        return None;
    }
    let Some(reads_began) = facts.phase(Phase::FinalReads) else {
        return Some(cut_short("the run ended before its final reads"));
    };
    if facts.phase(Phase::Stop).is_none() {
        return Some(cut_short("the run ended in its final reads"));
    }

    let text = if !ok_operations(&facts.history.operations).any(|(op, _)| op.invoked >= reads_began)
    {
        "no final read was answered"
    } else if !unanswered_final_reads(facts).is_empty() {
        // A system that has lost a whole key may answer only with errors.
        "no node answered the final reads of some key, so its data may be lost"
    } else {
        return None;
    };
    Some(Doubt::of_outage(is_halted, text, READ_LOGS))
}

/// Returns the final reads of the keys that no node answered.
pub(super) fn unanswered_final_reads<'a>(facts: &Facts<'a>) -> Vec<&'a history::Operation> {
    let Some(began) = facts.phase(Phase::FinalReads) else { return Vec::new() };
    let operations = &facts.history.operations;
    let answered = ok_operations(operations).filter(|(op, _)| op.invoked >= began);
    let answered = BTreeSet::from_iter(answered.map(|(op, _)| &op.key));
    operations.iter().filter(|op| op.invoked >= began && !answered.contains(&op.key)).collect()
}

/// Says so if the next round kept waiting for the cluster to recover, so that most of
/// the work phase had no faults, or `--fail-fast` ended the work before the `planned` time.
pub(super) fn stalled_rounds(
    facts: &Facts<'_>,
    rounds: &[faults::Round],
    planned: Duration,
    recovery_limit: Duration,
) -> Option<String> {
    let last_heal = facts.last_heal()?;
    let (waiting_since, usual_wait) = match facts.waits {
        Some(waits) => {
            let from = waits.iter().find_map(|wait| match wait {
                WaitRecord::Round { from } => Some(*from),
                WaitRecord::Machine(_) | WaitRecord::Timeout(_) => None,
            })?;
            (from, USUAL_WAIT)
        }
        // Without a record of the wait, the last round may only have been too long to fit.
        None => {
            let longest_round = rounds.iter().map(faults::Round::length).max()?;
            (last_heal, longest_round + USUAL_WAIT)
        }
    };

    let work_start = facts.phase(Phase::Work)?;
    let work_end = facts.phase(Phase::Heal)?;
    let active_time = time_between(work_start, waiting_since);
    let idle_time = time_between(waiting_since, work_end);
    let is_mostly_idle = idle_time > active_time.max(usual_wait);

    // A violation or a signal also ends the work early, but then the run does not settle.
    let has_ended_early =
        facts.phase(Phase::Settle).is_some() && time_between(work_start, work_end) < planned;
    // `retest` may also end the work early, and by chance just after a heal. A stall takes time to notice.
    let has_given_up = has_ended_early && idle_time >= recovery_limit.min(USUAL_WAIT);

    let healed = waiting_since.as_seconds();
    let text = format!(
        "the cluster was not seen to recover after {healed:.1} s, so no further fault was injected"
    );
    (is_mostly_idle || has_given_up).then_some(text)
}

/// Returns the message of the check: `4 partitions, 2 kills · 3 leader changes · 812 operations succeeded during faults`.
fn describe(facts: &Facts<'_>, work: &str) -> String {
    if facts.injections.is_empty() {
        return "no faults were asked for".to_owned();
    }
    let mut parts = vec![describe_faults(facts)];
    if facts.has_leaders() && facts.nodes != 1 {
        parts.push(counted(facts.count_leader_changes().unwrap_or(0), "leader change"));
    }
    parts.push(work.to_owned());
    parts.join(" · ")
}

/// Counts the faults in words: `2 kills (including 1 orderly stop), 4 partitions, 1 more fault that had no visible effect`.
fn describe_faults(facts: &Facts<'_>) -> String {
    let mut texts = Vec::new();
    for (class, counts) in by_class(facts).iter().filter(|(_, counts)| counts.effective > 0) {
        // Other names are no nouns, or would mislead, as in `3 messages`.
        let is_noun = [
            class_name::CRASH,
            class_name::KILL,
            class_name::PARTITION,
            class_name::PAUSE,
            class_name::POWER_LOSS,
        ]
        .contains(&class.as_str());
        let count = counts.effective;
        let text = if is_noun { counted(count, class) } else { format!("{count} × {class}") };
        texts.push(text + &describe_forms(facts, class));
    }
    let ineffective = facts.injections.iter().filter(|fault| fault.ineffective.is_some()).count();
    if ineffective > 0 {
        texts.push(counted(ineffective as u64, "more fault") + " that had no visible effect");
    }
    texts.join(", ")
}

/// Counts the effective faults of a class that had a small form. The text is empty if there were none.
fn describe_forms(facts: &Facts<'_>, class: &str) -> String {
    let is_counted = |fault: &&Injection| fault.fault == class && fault.ineffective.is_none();
    let mut counts = BTreeMap::new();
    for form in facts.injections.iter().filter(is_counted).filter_map(|fault| fault.form) {
        *counts.entry(form.name().replace('-', " ")).or_default() += 1;
    }
    let texts = Vec::from_iter(counts.iter().map(|(form, count)| counted(*count, form)));
    if texts.is_empty() { String::new() } else { format!(" (including {})", texts.join(", ")) }
}

/// Returns the figures of the verdict document. A history from a file has none.
pub(crate) fn figures(evidence: &RunEvidence<'_>) -> Coverage {
    match evidence.plan {
        Some(_) => measure(&evidence.watched, evidence.properties().reads),
        None => Coverage::default(),
    }
}

pub(super) fn reads_across_leader_change(facts: &Facts<'_>, reads: &[&str]) -> u64 {
    let changes = facts.leader_changes();
    let across = ok_operations(&facts.history.operations).filter(|(op, time)| {
        reads.contains(&op.f.as_str())
            && changes.iter().any(|(at, ..)| op.invoked <= *at && *at <= *time)
    });
    across.count() as u64
}

/// Computes the coverage figures. `reads` names the functions that count as reads.
fn measure(facts: &Facts<'_>, reads: &[&str]) -> Coverage {
    let operations = &facts.history.operations;
    let ok_during_faults = ok_operations(operations).filter(|(operation, answered)| {
        let mut effective = facts.injections.iter().filter(|fault| fault.ineffective.is_none());
        // A late answer may have needed the heal.
        facts.timeout(operation).is_none()
            && effective.any(|fault| fault.overlaps(operation.invoked, *answered))
    });
    let ok_after_heal = facts.last_heal().map_or(0, |healed| {
        ok_operations(operations).filter(|(operation, _)| operation.invoked >= healed).count()
    });
    let totals = counter_totals(facts);
    Coverage {
        faults: by_class(facts),
        log_truncations: totals.map(|totals| totals.truncations),
        snapshots_installed: totals.map(|totals| totals.snapshots_installed),
        elections_without_winner: totals.map(|totals| totals.leaderless_elections),
        ok_during_faults: ok_during_faults.count() as u64,
        ok_after_heal: ok_after_heal as u64,
        leader_changes: facts.count_leader_changes().unwrap_or(0),
        reads_across_leader_change: reads_across_leader_change(facts, reads),
        marks: marks(facts),
    }
}

/// Counts the faults of each class, and the ok operations that overlapped the effective ones.
fn by_class(facts: &Facts<'_>) -> BTreeMap<String, FaultCoverage> {
    let mut classes: BTreeMap<String, FaultCoverage> =
        facts.requested.iter().map(|class| (class.clone(), FaultCoverage::default())).collect();
    for fault in facts.injections {
        let class = classes.entry(fault.fault.clone()).or_default();
        class.injected += 1;
        class.healed += u64::from(fault.end.is_some());
        match &fault.ineffective {
            None => class.effective += 1,
            Some(why) if !class.ineffective.contains(why) => class.ineffective.push(why.clone()),
            Some(_) => {}
        }
    }
    for (name, class) in &mut classes {
        let is_effective = |fault: &&Injection| fault.fault == *name && fault.ineffective.is_none();
        let spans = merged_spans(facts.injections.iter().filter(is_effective));
        let overlapped = ok_operations(&facts.history.operations)
            .filter(|(op, time)| overlaps_any(&spans, op.invoked, *time));
        class.overlapped = overlapped.count() as u64;
    }
    classes
}

/// Merges the active periods of the injections into sorted, disjoint intervals.
fn merged_spans<'a>(injections: impl Iterator<Item = &'a Injection>) -> Vec<(Nanos, Nanos)> {
    let mut all: Vec<(Nanos, Nanos)> =
        injections.map(|fault| (fault.start, fault.end.unwrap_or(Nanos(u64::MAX)))).collect();
    all.sort_unstable();
    let mut apart: Vec<(Nanos, Nanos)> = Vec::new();
    for (start, end) in all {
        match apart.last_mut() {
            Some((_, last_end)) if start <= *last_end => *last_end = end.max(*last_end),
            _ => apart.push((start, end)),
        }
    }
    apart
}

/// Returns whether any of the spans overlaps the time from `from` to `to`.
fn overlaps_any(spans: &[(Nanos, Nanos)], from: Nanos, to: Nanos) -> bool {
    let first = spans.partition_point(|(_, end)| *end < from);
    spans.get(first).is_some_and(|(start, _)| *start <= to)
}

/// Returns the sums of the counters that the nodes reported, or `None` if no node reports counters. A node's counters
/// reset when it restarts.
fn counter_totals(facts: &Facts<'_>) -> Option<Counters> {
    let mut nodes: BTreeMap<NodeId, Counters> = BTreeMap::new();
    let mut sum = Counters::default();
    let mut any = false;
    let mut add = |counters: Counters| {
        sum.truncations += counters.truncations;
        sum.snapshots_installed += counters.snapshots_installed;
        sum.leaderless_elections += counters.leaderless_elections;
    };

    for observation in facts.observations {
        match &observation.what {
            Observed::Status { node, counters: Some(counters), .. } => {
                any = true;
                nodes.insert(*node, *counters);
            }
            // The process is gone, so its last counters are final.
            Observed::Ready { node } | Observed::Exit { node, .. } => {
                if let Some(counters) = nodes.remove(node) {
                    add(counters);
                }
            }
            _ => {}
        }
    }

    nodes.into_values().for_each(add);
    any.then_some(sum)
}

/// Returns the last counters of each seeded bug, summed over all nodes.
fn marks(facts: &Facts<'_>) -> BTreeMap<String, Mark> {
    let mut last = BTreeMap::new();
    for observation in facts.observations {
        if let Observed::Mark { node, bug, reached, triggered } = &observation.what {
            last.insert((bug.clone(), *node), Mark { reached: *reached, triggered: *triggered });
        }
    }
    let mut sums: BTreeMap<String, Mark> = BTreeMap::new();
    for ((bug, _), mark) in last {
        let sum = sums.entry(bug).or_default();
        sum.reached += mark.reached;
        sum.triggered += mark.triggered;
    }
    sums
}

/// Returns the faults that were in effect during these operations.
#[must_use]
pub(super) fn overlapping(facts: &Facts<'_>, operations: &[u64]) -> Vec<Overlap> {
    let among = || facts.history.operations.iter().filter(|op| operations.contains(&op.index));
    let Some(from) = among().map(|op| op.invoked).min() else { return Vec::new() };
    let to = among().map(|op| completed(op).unwrap_or(op.invoked)).max().unwrap_or(from);
    facts.injections.iter().filter(|fault| fault.overlaps(from, to)).map(Overlap::from).collect()
}

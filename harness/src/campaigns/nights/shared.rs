//! Says what the runs of one failure have in common.
//!
//! These are observations. Runs differ in more than their faults, so only `shrink` can measure a cause.

use super::counts::{has_passed, sought};
use super::groups::{FailureGroup, Occurrence, one_per_run};
use super::plan::subject;
use records::values::text::counted;
use std::collections::BTreeSet;

/// Names the faults that came before the failure in all runs of its latest night, and counts the passes without them.
pub(super) fn faults(group: &FailureGroup<'_>) -> String {
    let all = one_per_run(group.latest());
    let each = if all.len() == 1 { "" } else { "each time " };
    if all.iter().all(|seen| seen.failure.is_of_crash_state()) {
        return format!("{each}on a copy of the files after a simulated power loss");
    }

    let early = all.iter().filter(|seen| earlier_classes(seen).is_empty()).count();
    if early == all.len() {
        return format!("{each}before any fault had an effect");
    } else if early > 0 {
        return format!("in {early} of these runs before any fault had an effect");
    }

    // Prefer the classes that every run suspects. Otherwise take those that came earlier in every run.
    let mut shared = intersection(all.iter().map(|seen| seen.recorded.suspect_classes.clone()));
    if shared.is_empty() {
        shared = intersection(all.iter().map(earlier_classes));
    }
    if shared.is_empty() {
        return "after different faults".to_owned();
    }

    let mut passes = Vec::new();
    for class in &shared {
        let runs = passes_without(class, group);
        passes.extend((runs > 0).then(|| format!("{} without {class}", counted(runs, "run"))));
    }

    let mut text = format!("{each}after {}", Vec::from_iter(shared).join(", "));
    if !passes.is_empty() {
        text += &format!("; not in {}", passes.join(", or in "));
    }
    text
}

/// Counts the runs of the latest night that tested for the failure without a fault of this `class`, and did not have it.
fn passes_without(class: &str, group: &FailureGroup<'_>) -> u64 {
    let night = group.example().night;
    let sought = sought(group);
    let passes = night.runs.iter().filter(|run| {
        let lacks_class = !run.reach.classes.contains(class);
        let is_alike = subject(night.command(run), &group.failure.check) == group.scope.subject;
        lacks_class && is_alike && has_passed(run, &sought)
    });
    passes.count() as u64
}

/// Names the combination of the failed runs. `None` if the plan has only one.
pub(super) fn combination(group: &FailureGroup<'_>) -> Option<String> {
    let Occurrence { night, run, .. } = group.example();
    let planned = night.header.plan.combinations.len();
    let failed = BTreeSet::from_iter(group.latest().iter().map(|seen| seen.run.id.combination));
    let command = night.command(run);
    match failed.len() {
        _ if planned == 1 => None,
        1 => Some(format!("only with `{command}`")),
        failed => Some(format!("with {failed} of {planned} combinations, such as `{command}`")),
    }
}

/// Returns the classes that came before the failure. The power loss of a crash state is not among a run's faults.
fn earlier_classes(seen: &Occurrence<'_>) -> BTreeSet<String> {
    if seen.failure.is_of_crash_state() {
        return [faults::class_name::POWER_LOSS.to_owned()].into();
    }
    seen.failure.faults_before.clone()
}

fn intersection(sets: impl Iterator<Item = BTreeSet<String>>) -> BTreeSet<String> {
    sets.reduce(|shared, set| &shared & &set).unwrap_or_default()
}

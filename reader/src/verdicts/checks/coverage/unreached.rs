//! Names the rare states that a run with drawn faults was never seen to reach.
//!
//! Most bugs of mature systems hide in such states, so a pass without them says less than it seems to. A state is
//! named only if the harness would have seen it.

use crate::verdicts::fact::{FactKey, Remark};
use crate::verdicts::{Check, CheckName, Coverage, Mark, Verdict, VerdictDocument};
use faults::class_name;
use faults::{Fault, Membership, Moment, MomentLog, OwnClass, Round};
use records::plan::PlanRecord;

/// The fact of the check `coverage` that lists the states.
const NOT_REACHED: FactKey<Vec<Remark>> = FactKey::new("not_reached");
/// The code of the only state whose remedy is known.
const CATCH_UP: &str = "catch-up";

impl Check {
    /// Returns a line for each state that a pass has not reached. Unless `is_verbose`, a state needs a remedy.
    pub(crate) fn unreached(&self, is_verbose: bool) -> impl Iterator<Item = String> {
        let gaps = self.get(NOT_REACHED).into_iter().flatten();
        gaps.filter(move |gap| is_verbose || gap.code == CATCH_UP).map(|gap| gap.text)
    }
}

/// Adds the states to a valid verdict, the most valuable first. A written schedule aims at states of its own.
/// Also warns if the run has missed its seeded bug.
pub(in crate::verdicts) fn note(
    document: &mut VerdictDocument,
    plan: &PlanRecord,
    moments: Option<&MomentLog>,
) {
    if document.verdict != Verdict::Valid {
        return;
    }
    let log = moments.cloned().unwrap_or_default();
    for check in document.checks.iter_mut().filter(|check| check.is(CheckName::Coverage)) {
        if let Some(bug) = &plan.bug {
            check.warnings.push(missed_bug(plan, bug, document.coverage.marks.get(bug)));
        }
        if plan.rounds.iter().all(|round| round.name == Round::WRITTEN) {
            continue;
        }
        for (code, text) in find(plan, &document.coverage, &log) {
            check.push(NOT_REACHED, Remark { code: code.to_owned(), text: text.to_owned() });
        }
    }
}

/// Says how close a pass came to its seeded bug. `mark` is `None` if the nodes reported no counts.
fn missed_bug(plan: &PlanRecord, bug: &str, mark: Option<&Mark>) -> String {
    let why = match mark {
        None | Some(Mark { reached: 0, triggered: 0 }) => "its code was not seen to run",
        Some(Mark { triggered: 0, .. }) => "its code ran, but never changed what a node did",
        Some(_) => "it changed what a node did, but no check saw harm",
    };
    let faults = if super::optional::is_of_all(plan) { "" } else { "--faults all " };
    format!("the bug {bug} was not caught: {why}; `{faults}--until-failure` keeps looking")
}

/// Returns the code and the text of each state that was not reached, the most valuable first.
pub(super) fn find(
    plan: &PlanRecord,
    coverage: &Coverage,
    log: &MomentLog,
) -> Vec<(&'static str, &'static str)> {
    let mut gaps = Vec::new();
    if lacks_catch_up(plan, coverage) {
        gaps.push((CATCH_UP, "a catch-up by snapshot: lower `--snapshot-every`"));
    }
    if lacks_crash_in_maintenance(log) {
        gaps.push(("maintenance", "a crash aimed at an admin task"));
    }
    if lacks_rotation(log) {
        gaps.push(("rotation", "a running node that creates, renames or removes a data file"));
    }
    if lacks_replacement(plan, coverage) {
        gaps.push(("membership", "a node replaced by the fault `wipe` or `membership`"));
    }
    if log.catalog.iter().any(|(moment, record)| moment.is_on_disk() && !record.is_tried()) {
        gaps.push(("moments", "a crash at every kind of disk operation"));
    }
    gaps
}

fn had_effect(coverage: &Coverage, class: &str) -> bool {
    coverage.faults.get(class).is_some_and(|counts| counts.effective > 0)
}

/// Returns whether nodes were absent, and yet counted no installed snapshot.
fn lacks_catch_up(plan: &PlanRecord, coverage: &Coverage) -> bool {
    // A smaller cluster makes no progress while a node is absent.
    plan.nodes > 2
        && (had_effect(coverage, class_name::PARTITION) || had_effect(coverage, class_name::KILL))
        && coverage.snapshots_installed == Some(0)
        && plan.snapshot_every.is_some_and(|entries| entries > 1)
}

/// Returns whether the run explored admin tasks (snapshots and the user's own faults), but crashed no node during one.
fn lacks_crash_in_maintenance(log: &MomentLog) -> bool {
    let Some(exploration) = &log.exploration else { return false };
    let tasks = &exploration.maintenance;
    !tasks.is_empty() && tasks.values().all(|strikes| *strikes == 0)
}

/// Returns whether the nodes used their disks, but never created, renamed or removed a file.
fn lacks_rotation(log: &MomentLog) -> bool {
    let seen_moments =
        || log.catalog.iter().filter(|(_, record)| record.seen > 0).map(|(moment, _)| moment);
    let changes_names = |moment: &Moment| {
        let Moment::Between(_, operation) = moment else { return false };
        matches!(operation.split_once(' '), Some(("create" | "rename" | "remove", _)))
    };
    seen_moments().any(Moment::is_on_disk) && !seen_moments().any(changes_names)
}

fn lacks_replacement(plan: &PlanRecord, coverage: &Coverage) -> bool {
    let is_possible = plan.nodes > 2 && plan.has_client_program() && plan.containers.is_none();
    is_possible && !had_effect(coverage, Membership.name()) && !had_effect(coverage, OwnClass::WIPE)
}

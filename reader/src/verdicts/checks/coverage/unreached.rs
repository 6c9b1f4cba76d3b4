//! Names the rare states that a run with drawn faults was never seen to reach, each with what would reach it.
//!
//! Most bugs of mature systems hide in such states, so a pass without them says less than it seems to.

use crate::verdicts::fact::{FactKey, Remark};
use crate::verdicts::{Check, CheckName, Coverage, Mark, Verdict, VerdictDocument};
use faults::{Fault, Membership, Moment, MomentLog, OwnClass, Round, Snapshot, registry};
use records::plan::PlanRecord;

/// The fact of the check `coverage` that lists the states.
const NOT_REACHED: FactKey<Vec<Remark>> = FactKey::new("not_reached");
/// How many states people are shown.
const SHOWN_LIMIT: usize = 3;

/// A state and its remedy. Together they fit one line of a terminal.
type Gap = Option<(&'static str, &'static str)>;

impl Check {
    /// Returns a line for each of the most valuable states that a pass has not reached.
    pub(crate) fn unreached(&self) -> impl Iterator<Item = String> {
        self.get(NOT_REACHED).into_iter().flatten().map(|gap| gap.text).take(SHOWN_LIMIT)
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
            check.warnings.push(missed_bug(bug, document.coverage.marks.get(bug)));
        }
        if plan.rounds.iter().all(|round| round.name == Round::WRITTEN) {
            continue;
        }
        for (code, text) in find(plan, &document.coverage, &log) {
            check.push(NOT_REACHED, Remark { code: code.to_owned(), text });
        }
    }
}

/// Says how close a pass came to its seeded bug. `mark` is `None` if the nodes reported no counts.
fn missed_bug(bug: &str, mark: Option<&Mark>) -> String {
    let why = match mark {
        None | Some(Mark { reached: 0, triggered: 0 }) => "its code was not seen to run",
        Some(Mark { triggered: 0, .. }) => "its code ran, but never changed what a node did",
        Some(_) => "it changed what a node did, but no check saw harm",
    };
    format!("the bug {bug} was not caught: {why}; try `--faults all --until-failure`")
}

/// Returns the code and the text of each state that was not reached, the most valuable first.
pub(super) fn find(
    plan: &PlanRecord,
    coverage: &Coverage,
    log: &MomentLog,
) -> Vec<(&'static str, String)> {
    let gaps = [
        ("catch-up", catch_up(plan, coverage, log)),
        ("maintenance", maintenance(plan, coverage, log)),
        ("rotation", rotation(log)),
        ("membership", membership(plan, coverage)),
        ("moments", disk_moments(log)),
    ];
    let line = |(code, gap): (&'static str, Gap)| {
        gap.map(|(state, remedy)| (code, format!("{state}: {remedy}")))
    };
    gaps.into_iter().filter_map(line).collect()
}

/// Returns a gap if no follower was seen to fall far behind, or to catch up by a snapshot.
fn catch_up(plan: &PlanRecord, coverage: &Coverage, log: &MomentLog) -> Gap {
    let lagged = log.exploration.as_ref().filter(|exploration| exploration.lags > 0);
    let has_snapshot = match coverage.snapshots_installed {
        Some(count) => count > 0,
        None => has_logged_catch_up(log),
    };
    // A follower that returns differently after a long absence has caught up in another way.
    let has_returned_differently =
        lagged.is_some_and(|exploration| exploration.different_returns > 0);
    if has_snapshot || has_returned_differently || plan.nodes < 2 {
        return None;
    }
    let counts_snapshots = coverage.snapshots_installed.is_some();
    if lagged.is_none() && !counts_snapshots {
        return Some(("a follower far behind", more_time(log)));
    }
    let remedy = if plan.snapshot_every.is_some() {
        "lower `--snapshot-every`"
    } else if plan.has_client_program() || counts_snapshots {
        "if the server has them, shorten its log"
    } else {
        // A built-in system without that setting sends no snapshots.
        return None;
    };
    Some(("a catch-up by snapshot", remedy))
}

/// Returns whether a node has logged that it got a snapshot. Any fault can cause that, not only a planned absence.
fn has_logged_catch_up(log: &MomentLog) -> bool {
    log.catalog.iter().any(|(moment, _)| {
        let Moment::Log(words) = moment else { return false };
        let words = words.to_lowercase();
        let verbs = ["installed", "installing", "received", "receiving", "getting"];
        words.contains("snapshot") && verbs.iter().any(|verb| words.contains(verb))
    })
}

/// Returns what the run missed about admin tasks (snapshots and the user's own faults), and how to reach it.
///
/// A run that explored such tasks has a gap if it crashed no node during one. Any other run has a gap if no such task had
/// an effect, provided that there is a remedy to suggest.
fn maintenance(plan: &PlanRecord, coverage: &Coverage, log: &MomentLog) -> Gap {
    if let Some(exploration) = &log.exploration
        && !exploration.maintenance.is_empty()
    {
        let is_unstruck = exploration.maintenance.values().all(|strikes| *strikes == 0);
        return is_unstruck.then_some(("a crash during maintenance", more_time(log)));
    }
    let has_run =
        coverage.faults.iter().any(|(class, counts)| is_maintenance(class) && counts.effective > 0);
    if has_run {
        return None;
    }
    let remedy = if plan.faults.iter().any(|class| is_maintenance(class)) {
        "try a longer `--time`"
    } else if plan.has_client_program() {
        "see `harness help own-faults`"
    } else if plan.pacing.fits_classes && !plan.pacing.may_omit {
        "try `--faults all`"
    } else {
        return None;
    };
    Some(("an admin task, such as a snapshot", remedy))
}

/// Returns whether a class of faults is an admin task: a snapshot, or a class of the user other than a wipe.
fn is_maintenance(class: &str) -> bool {
    let is_own_class = registry::all().iter().all(|fault| fault.name() != class);
    class == Snapshot.name() || (is_own_class && class != OwnClass::WIPE)
}

/// Returns a gap if the nodes used their disks, but never created, renamed or removed a file.
fn rotation(log: &MomentLog) -> Gap {
    let seen_moments =
        || log.catalog.iter().filter(|(_, record)| record.seen > 0).map(|(moment, _)| moment);
    let changes_names = |moment: &Moment| {
        let Moment::Between(_, operation) = moment else { return false };
        matches!(operation.split_once(' '), Some(("create" | "rename" | "remove", _)))
    };
    if !seen_moments().any(Moment::is_on_disk) || seen_moments().any(changes_names) {
        return None;
    }
    Some(("a new or removed data file", "let the server use smaller files"))
}

fn membership(plan: &PlanRecord, coverage: &Coverage) -> Gap {
    let has_run =
        |class: &str| coverage.faults.get(class).is_some_and(|counts| counts.effective > 0);
    let is_possible = plan.nodes > 2 && plan.has_client_program() && plan.containers.is_none();
    if !is_possible || has_run(Membership.name()) || has_run(OwnClass::WIPE) {
        return None;
    }
    Some(("a replaced node", "see `wipe` in `harness help own-faults`"))
}

fn disk_moments(log: &MomentLog) -> Gap {
    let is_left =
        log.catalog.iter().any(|(moment, record)| moment.is_on_disk() && record.struck.is_empty());
    is_left.then_some(("a crash at every disk operation", "`--count 10` tries more"))
}

fn more_time(log: &MomentLog) -> &'static str {
    if log.exploration.is_some() {
        "try `--faults all`, a longer `--time`"
    } else {
        "try `--faults all --time 3m`"
    }
}

//! The check `restores`: every restored backup holds a state that the cluster had while the backup was taken.
//!
//! Such a state includes every write that was acknowledged before the backup began, and is the same instant for all
//! keys. The check uses the history and the keys that were read from the new cluster. It trusts no revision or digest
//! in a backup.
//!
//! | read | for |
//! |---|---|
//! | `accesses` | what each operation did to each key |
//! | `windows` | when a key can have had its restored value |
//! | `comparison` | whether one instant fits all keys, and whether transactions are whole |
//!
//! Each rule is necessary for a linearizable store, so a correct system is never accused. The rules are not
//! sufficient: they order operations only by their times and their values, and do not search for a whole order. A
//! backup that is torn between two overlapping operations on different keys can therefore pass.

mod accesses;
mod comparison;
#[cfg(test)]
mod tests;
mod windows;

use crate::evidence::facts::Facts;
use crate::explanation::{EXPLAINED, fault_sentence, promise};
use crate::failures::Finding;
use crate::{Check, CheckName, Doubt, Explanation, Overlap, Subject, Verdict, Violation};
use accesses::Accesses;
use comparison::Comparison;
use faults::{Receipt, Restore, RestoreOutcome};
use history::Nanos;
use records::plan::workload::why_not_compared;
use records::values::text::{and_more, capitalized, label, printable};
use std::collections::BTreeMap;

/// The maximum length of a headline or a quoted reason.
const MAX_CHARACTERS: usize = 200;

/// The ways in which a backup can be wrong. Each is a failure of its own.
#[derive(Clone, Copy, Debug)]
enum Defect {
    Unusable,
    Torn,
    Mixed,
    TooOld,
    TooNew,
    ContradictsRead,
    Duplicated,
    Misordered,
    Unwritten,
}

impl Defect {
    fn failure(self, check: &Check) -> Finding {
        let (code, title) = match self {
            Self::Unusable => ("unusable", "a complete backup cannot be restored"),
            Self::Torn => ("torn", "a backup holds only a part of a transaction"),
            Self::Mixed => ("mixed", "a backup holds values that did not stand together"),
            Self::TooOld => ("too-old", "a backup lacks an acknowledged write"),
            Self::TooNew => ("too-new", "a backup holds a value that came only later"),
            Self::ContradictsRead => ("contradicts-read", "a list in a backup contradicts a read"),
            Self::Duplicated => ("duplicated", "a backup holds an element twice"),
            Self::Misordered => ("misordered", "a backup holds elements in a wrong order"),
            Self::Unwritten => ("unwritten", "a backup holds a value that no operation left"),
        };
        Finding::of_check(check, code, title)
    }
}

/// Why a restored state cannot be right.
#[derive(Debug)]
struct Objection {
    defect: Defect,
    key: Option<String>,
    /// Continues a sentence that begins with the backup, as in "lacks …".
    claim: String,
    reasons: Vec<String>,
}

/// The interval in which the cluster must have had a restored state.
#[derive(Clone, Copy)]
struct Interval {
    from: Nanos,
    until: Nanos,
    /// The revision that the restore asked for.
    revision: Option<u64>,
}

/// The state of a cluster that was restored from a backup.
struct RestoredChanges {
    interval: Interval,
    /// The keys that differ from the previous restored state. `None` for a key that is gone.
    changes: BTreeMap<String, Option<String>>,
}

/// The results of all backups of a run.
#[derive(Default)]
struct RestoreSummary {
    compared: usize,
    at_revision: usize,
    not_taken: Vec<String>,
    undecided: Vec<String>,
    objections: Vec<(Interval, Objection)>,
}

/// Compares the restored states with the history. Returns `None` if the run neither had nor needed the fault `restore`.
pub(crate) fn restores(facts: &Facts<'_>, receipts: &[Receipt]) -> Option<Check> {
    let restore_receipts: Vec<&Receipt> =
        receipts.iter().filter(|receipt| receipt.fault == faults::class_name::RESTORE).collect();
    if restore_receipts.is_empty()
        && !facts.requested.iter().any(|class| class == faults::class_name::RESTORE)
    {
        return None;
    }

    let outcomes = restore_receipts.iter().copied().flat_map(Restore::outcomes);
    let mut summary = RestoreSummary::default();
    let mut states = BTreeMap::new();
    for outcome in outcomes {
        match outcome {
            Some(RestoreOutcome::Restored { number, from, until, revision, changes }) => {
                let interval = Interval { from, until, revision };
                states.insert(number, RestoredChanges { interval, changes });
            }
            Some(RestoreOutcome::Unusable { at, reason }) => {
                let claim = format!("was reported complete, but cannot be restored: {reason}");
                let objection =
                    Objection { defect: Defect::Unusable, key: None, claim, reasons: Vec::new() };
                let interval = Interval { from: at, until: at, revision: None };
                summary.objections.push((interval, objection));
            }
            Some(RestoreOutcome::NotTaken { reason }) => summary.not_taken.push(reason),
            Some(RestoreOutcome::Undecided { reason }) => summary.undecided.push(reason),
            _ => summary.undecided.push("its record cannot be read".to_owned()),
        }
    }

    match why_not_compared(&facts.history.header.workload) {
        Some(obstacle) => summary.undecided.extend(vec![obstacle; states.len()]),
        None => summary.compare(states, &Accesses::new(facts.history)),
    }
    summary.objections.sort_by_key(|(interval, _)| interval.until);
    Some(summary.check(facts))
}

impl RestoreSummary {
    /// Compares each restored state with the history, and adds the result. The states are numbered from 1.
    fn compare(&mut self, states: BTreeMap<u64, RestoredChanges>, accesses: &Accesses<'_>) {
        let mut comparison = Comparison::new(accesses);
        for (expected_number, (number, state)) in (1_u64..).zip(states) {
            // The changes of a state mean nothing without all earlier states.
            if number != expected_number {
                self.undecided.push("the record of an earlier backup is missing".to_owned());
                continue;
            }
            self.compared += 1;
            self.at_revision += usize::from(state.interval.revision.is_some());
            if let Err(objection) = comparison.next(&state.changes, state.interval) {
                self.objections.push((state.interval, objection));
            }
        }
    }

    /// Returns the check: invalid if a backup was wrong, unknown if none was compared, and otherwise valid. It warns
    /// of backups that failed or went unchecked.
    fn check(&self, facts: &Facts<'_>) -> Check {
        let (verdict, message) = match (&self.objections[..], self.compared) {
            ([(interval, first), more @ ..], _) => {
                (Verdict::Invalid, and_more(&headline(*interval, first), more.len()))
            }
            ([], 1) => {
                (Verdict::Valid, "1 backup restored a state that the cluster had".to_owned())
            }
            ([], count) => {
                (Verdict::Valid, format!("{count} backups restored states that the cluster had"))
            }
        };

        let mut check = Check::of(CheckName::Restores, verdict, message)
            .at_nodes(&[])
            .figure("compared", self.compared)
            .figure("at_revision", self.at_revision)
            .figure("wrong", self.objections.len())
            .figure("not_taken", self.not_taken.len())
            .figure("undecided", self.undecided.len());

        if self.compared == 0 {
            let obstacle = self.undecided.last().or(self.not_taken.last());
            let why = label(obstacle.map_or("none was begun", String::as_str), MAX_CHARACTERS);
            let subject = Subject::of_check(CheckName::Restores);
            check.add_doubt(Doubt::untested(
                subject,
                format!("no backup was checked: {why}"),
                Doubt::MORE_TIME,
            ));
        }
        if self.compared > 0
            && let Some(why) = self.undecided.last()
        {
            let count = self.undecided.len();
            let why = label(why, MAX_CHARACTERS);
            check.warnings.push(format!("{count} of the complete backups went unchecked: {why}"));
        }

        // An outage explains some failed backups. Many may mean that the nodes send something unusable.
        let is_mostly_failing = self.compared > 0 && self.not_taken.len() > self.compared;
        if is_mostly_failing && let Some(why) = self.not_taken.last() {
            let count = self.not_taken.len();
            let why = label(why, MAX_CHARACTERS);
            check.warnings.push(format!("{count} backups failed, more than were checked: {why}"));
        }

        for (interval, objection) in self.objections.iter().take(EXPLAINED) {
            let violation = violation(&check, *interval, objection, facts);
            check.add_violation_at(interval.until, violation);
        }
        let findings =
            self.objections.iter().enumerate().map(|(position, (at, objection))| Finding {
                headline: capitalized(&headline(*at, objection)),
                time: Some(at.until),
                violation: (position < EXPLAINED).then_some(position),
                ..objection.defect.failure(&check)
            });
        check.set_findings(Vec::from_iter(findings));
        check
    }
}

fn headline(interval: Interval, objection: &Objection) -> String {
    label(
        &format!("the backup of {:.1} s {}", interval.from.as_seconds(), objection.claim),
        MAX_CHARACTERS,
    )
}

fn violation(check: &Check, interval: Interval, found: &Objection, facts: &Facts<'_>) -> Violation {
    let Interval { from, until, revision } = interval;
    let span = format!("between {} and {}", seconds(from), seconds(until));
    let opening = match revision {
        // A backup that cannot be restored has only a moment.
        _ if from == until => format!("The backup {}.", found.claim),
        Some(revision) => {
            format!("The backup was restored at revision {revision}, which a read returned {span}.")
        }
        None => format!("The backup was taken {span}."),
    };

    let sentences: Vec<String> =
        [&opening].into_iter().chain(&found.reasons).map(|sentence| printable(sentence)).collect();
    let explanation = Explanation {
        headline: capitalized(&headline(interval, found)),
        promise: promise(check, None),
        reasons: sentences.clone(),
        circumstances: Vec::from_iter(fault_sentence(check, until, facts)),
        ..Explanation::default()
    };

    let faults = facts.injections.iter().filter(|fault| fault.overlaps(from, until));
    Violation {
        key: found.key.clone(),
        exact: true,
        sentences,
        faults: faults.map(Overlap::from).collect(),
        explanation: Some(explanation),
        ..Violation::default()
    }
}

fn seconds(time: Nanos) -> String {
    format!("{:.6} s", time.as_seconds())
}

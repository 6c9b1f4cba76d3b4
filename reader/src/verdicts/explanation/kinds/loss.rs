//! Tells a lost write from a stale read.
//!
//! Both have the same counterexample: a change, and then a read of an older value. Only later answers tell them apart.
//! The change is lost if it stayed away when the healed cluster was asked, and the read was stale if the change showed
//! again. If neither was seen, as when the key was overwritten, the change is only known to have been missed.

use super::super::proof::has_failed;
use super::super::{Recording, effects};
use super::scan::{Miss, MissedChange, Scan, end};
use super::{AnswerKind, WrongAnswer};
use history::Operation;
use records::event::Phase;
use records::{Observation, Observed};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

/// While clients work, an inquiry goes on asking for a missing change. A shorter absence was not followed up.
const SHORTEST_ABSENCE_NANOS: u64 = 500_000_000;

/// A time in which the healed cluster was asked for keys, through every node that serves.
struct Inquiry {
    period: RangeInclusive<u64>,
    /// Whether the clients had stopped.
    is_final: bool,
}

impl Inquiry {
    /// Returns the `operations` that lie within the inquiry. They are sorted by their starts.
    fn within<'a>(&self, operations: &[&'a Operation]) -> Vec<&'a Operation> {
        let first = operations.partition_point(|operation| operation.start < *self.period.start());
        let begun = operations[first..].iter().take_while(|read| self.period.contains(&read.start));
        begun.copied().filter(|read| self.period.contains(&end(read))).collect()
    }
}

/// Returns each miss of the `scan` with its kind.
pub(super) fn classify<'a>(scan: &Scan<'a>, recording: &Recording<'_>) -> Vec<WrongAnswer<'a>> {
    let inquiries = inquiries(recording);
    let faults = effects(recording.injections, recording.observations);
    let absences = Vec::from_iter(scan.missed.iter().map(|change| absence(change, &inquiries)));
    let mut absent = scan.missed.iter().zip(&absences).filter(|(_, reads)| !reads.is_empty());
    let has_loss = absent.any(|(change, _)| !change.may_be_undone_by_repeat);
    let has_all_resting_keys = !has_loss && has_asked_for_all(recording, &inquiries);
    let mut answers = Vec::new();
    for (change, absence) in scan.missed.iter().zip(&absences) {
        let until_miss = change.made..=end(change.misses[0].operation);
        let mut between = faults.iter().filter(|fault| until_miss.contains(&fault.start.0));
        let follows_crash = between.any(|fault| fault.ends_processes());
        let is_right_at_end = is_right_at_end(change, &inquiries);
        for &Miss { operation, last_seen, has_returned } in &change.misses {
            let stays_away = !absence.is_empty() && !change.shows_again_at_node(operation);
            let kind = match stays_away {
                true if has_loss => AnswerKind::LostWrite,
                true => AnswerKind::AppliedTwice,
                false if has_returned || is_shown_beside(change, operation, &inquiries) => {
                    AnswerKind::StaleRead { is_proven: true }
                }
                false => AnswerKind::MissedWrite,
            };
            let is_lost = kind == AnswerKind::LostWrite;
            // A change that succeeded on an older value is more than a read.
            let is_read = operation.f != "cas" || has_failed(operation);
            answers.push(WrongAnswer {
                operation,
                kind,
                missed: Some(last_seen),
                shows_loss: is_lost && absence.iter().any(|read| read.index == operation.index),
                has_all_resting_keys: has_all_resting_keys && is_read && is_right_at_end,
                follows_crash: is_lost.then_some(follows_crash),
            });
        }
    }
    excuse_misses(&mut answers);
    answers
}

/// Beside a stale read, and if no resting key is lost, the reads whose keys were overwritten count as stale too.
fn excuse_misses(answers: &mut [WrongAnswer<'_>]) {
    if !answers.iter().any(|answer| matches!(answer.kind, AnswerKind::StaleRead { .. })) {
        return;
    }
    for answer in answers {
        if answer.kind == AnswerKind::MissedWrite && answer.has_all_resting_keys {
            answer.kind = AnswerKind::StaleRead { is_proven: false };
        }
    }
}

/// Returns the reads of the first inquiry in which the change stayed away: all missed it, and their nodes never showed
/// it again. Another node may show it after a further fault, if only some copies have lost it. Empty if there is none.
fn absence<'a>(change: &MissedChange<'a>, inquiries: &[Inquiry]) -> Vec<&'a Operation> {
    let mut misses = Vec::from_iter(change.misses.iter().map(|miss| miss.operation));
    misses.retain(|miss| miss.f == "read" && !change.is_ambiguous);
    for inquiry in inquiries {
        let asked = inquiry.within(&misses);
        let (Some(first), Some(last)) = (asked.first(), asked.last()) else { continue };
        let has_lasted = last.start.saturating_sub(end(first)) >= SHORTEST_ABSENCE_NANOS;
        if (inquiry.is_final || has_lasted)
            && inquiry.within(&change.reads).len() == asked.len()
            && !asked.iter().any(|miss| change.shows_again_at_node(miss))
        {
            return asked;
        }
    }
    Vec::new()
}

/// Returns whether some read of the last inquiry did not miss the change, as when the key was overwritten.
fn is_right_at_end(change: &MissedChange<'_>, inquiries: &[Inquiry]) -> bool {
    let is_miss =
        |read: &&Operation| change.misses.iter().any(|miss| miss.operation.index == read.index);
    inquiries.last().is_some_and(|last| !last.within(&change.reads).iter().all(is_miss))
}

/// Returns whether the inquiry in which one node missed the change has found it on another.
fn is_shown_beside(change: &MissedChange<'_>, miss: &Operation, inquiries: &[Inquiry]) -> bool {
    let mut later = inquiries.iter().filter(|inquiry| *inquiry.period.end() >= end(miss));
    let mut showings = change.last_showings.iter().filter(|(node, _)| **node != miss.node);
    !change.is_ambiguous
        && later.next().is_some_and(|next| showings.any(|(_, start)| next.period.contains(start)))
}

/// Returns the inquiries during which no node was down for good. Such a node may hold a change that the others lack.
fn inquiries(recording: &Recording<'_>) -> Vec<Inquiry> {
    let observations = recording.observations;
    let mut inquiries = Vec::from_iter(observations.iter().filter_map(|seen| match seen.what {
        Observed::Asked { from, is_final } => {
            Some(Inquiry { period: from.0..=seen.time.0, is_final })
        }
        _ => None,
    }));
    if inquiries.is_empty() && recording.injections.iter().all(|fault| fault.end.is_some()) {
        inquiries.extend(final_reads(observations));
    }
    let whole_until = first_lasting_crash(observations).unwrap_or(u64::MAX);
    inquiries.retain(|inquiry| *inquiry.period.end() <= whole_until);
    inquiries
}

/// Returns the final reads, which are the only inquiry in a run of an earlier release.
fn final_reads(observations: &[Observation]) -> Option<Inquiry> {
    let start_of = |phase| {
        let seen = observations.iter().find(|seen| seen.what == Observed::Phase { phase })?;
        Some(seen.time.0)
    };
    let period = start_of(Phase::FinalReads)?..=start_of(Phase::Stop)?;
    Some(Inquiry { period, is_final: true })
}

/// Returns whether the whole cluster was asked for all resting keys at the end of the run.
fn has_asked_for_all(recording: &Recording<'_>, inquiries: &[Inquiry]) -> bool {
    let is_final = |seen: &Observation| matches!(seen.what, Observed::Asked { is_final: true, .. });
    recording.observations.iter().any(is_final) && inquiries.iter().any(|inquiry| inquiry.is_final)
}

/// Returns the time of the first crash after which a node stayed down.
fn first_lasting_crash(observations: &[Observation]) -> Option<u64> {
    let mut down = BTreeMap::new();
    for seen in observations {
        match seen.what {
            Observed::Exit { node, .. } if seen.crash().is_some() => {
                down.entry(node).or_insert(seen.time.0);
            }
            Observed::Ready { node } => {
                down.remove(&node);
            }
            _ => {}
        }
    }
    down.into_values().min()
}

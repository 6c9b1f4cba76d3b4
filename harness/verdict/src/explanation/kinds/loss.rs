//! Tells a lost write from a stale read.
//!
//! Both have the same counterexample: a change, and then a read of an older value. Only later answers tell them apart.
//! The change is lost if it stayed away when the healed cluster was asked, or if one node lacked it to the end. The read
//! was stale if the same node showed the change again. If neither was seen, as when the key was overwritten, the change is
//! only known to have been missed.

use super::super::Recording;
use super::super::proof::has_failed;
use super::repeats::Repeat;
use super::scan::{Miss, MissedChange, Returned, Scan, end};
use super::{AnswerKind, WrongAnswer};
use history::{History, NodeId, Operation};
use records::event::Phase;
use records::{Observation, Observed};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

/// A read-back goes on asking for a missing change. A shorter absence was not followed up.
const SHORTEST_ABSENCE_NANOS: u64 = 500_000_000;

/// A time in which the healed cluster was asked for keys, through every node that serves.
struct ReadBack {
    period: RangeInclusive<u64>,
    /// Whether the clients had stopped.
    is_final: bool,
}

impl ReadBack {
    /// Returns the `operations` that lie within the read-back. They are sorted by their starts.
    fn within<'a>(&self, operations: &[&'a Operation]) -> Vec<&'a Operation> {
        let first = operations.partition_point(|operation| operation.start < *self.period.start());
        let begun = operations[first..].iter().take_while(|read| self.period.contains(&read.start));
        begun.copied().filter(|read| self.period.contains(&end(read))).collect()
    }
}

/// What the nodes answered for the key of a change in the last read-back.
struct LastAnswers<'a> {
    /// The nodes that answered a read.
    answering: BTreeSet<Option<NodeId>>,
    /// The wrong reads of each node since its last right answer. A node that ended with a right answer is absent.
    lacking: BTreeMap<Option<NodeId>, Vec<&'a Operation>>,
    /// When the read-back ended.
    end: u64,
}

impl<'a> LastAnswers<'a> {
    /// `wrong` has the indexes of all answers that lack any change.
    fn new(change: &MissedChange<'a>, last: Option<&ReadBack>, wrong: &BTreeSet<u64>) -> Self {
        let reads = last.map_or(Vec::new(), |last| last.within(&change.reads));
        let answering = BTreeSet::from_iter(reads.iter().map(|read| read.node));
        let end = last.map_or(0, |last| *last.period.end());

        let mut lacking: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for &read in change.reads.iter().take_while(|read| read.start <= end) {
            if wrong.contains(&read.index) && answering.contains(&read.node) {
                lacking.entry(read.node).or_default().push(read);
            } else {
                lacking.remove(&read.node);
            }
        }
        Self { answering, lacking, end }
    }

    /// Returns whether the key was read after `miss`, and every node that answered was right in the end.
    fn are_right_after(&self, miss: &Operation) -> bool {
        end(miss) <= self.end && !self.answering.is_empty() && self.lacking.is_empty()
    }
}

/// What the read-backs have shown of one change.
struct Fate<'a> {
    /// The reads that prove a loss. Empty if there is none.
    absence: Vec<&'a Operation>,
    last_answers: LastAnswers<'a>,
}

/// Returns each miss of the `scan` with its kind.
pub(super) fn classify<'a>(
    scan: &Scan<'a>,
    history: &'a History,
    recording: &Recording<'_>,
) -> Vec<WrongAnswer<'a>> {
    let read_backs = read_backs(recording);
    let fates = fates(scan, &read_backs);
    let mut absent = scan.missed.iter().zip(&fates).filter(|(_, fate)| !fate.absence.is_empty());
    let repeat = |change: &MissedChange<'a>, miss: &Miss<'a>| {
        Repeat::find(miss.old_write?, change.made, miss.operation, recording.observations)
    };
    let has_loss = absent.any(|(change, _)| {
        !change.may_be_undone_by_repeat && repeat(change, &change.misses[0]).is_none()
    });

    // A repeated write explains why a change is absent, so that change is no sign of a loss.
    let is_settled =
        |fate: &Fate<'_>| !fate.absence.is_empty() || fate.last_answers.lacking.is_empty();
    let has_all_resting_keys =
        !has_loss && fates.iter().all(is_settled) && has_asked_for_all(recording, &read_backs);

    // A node that has lost its own copies also misses changes that the others still show.
    let mut forgetful = BTreeSet::new();
    for (change, fate) in scan.missed.iter().zip(&fates) {
        if change.misses.iter().any(|miss| miss.returned == Returned::AtOtherNode) {
            forgetful.extend(fate.absence.iter().map(|read| read.node));
        }
    }

    let mut answers = Vec::new();
    for (change, Fate { absence, last_answers }) in scan.missed.iter().zip(&fates) {
        for miss in &change.misses {
            let Miss { operation, last_seen, returned, is_return_certain, .. } = *miss;
            let stays_away = !absence.is_empty() && !change.shows_again_at_node(operation);
            let is_back = match returned {
                // The value that showed again may be the older one.
                _ if change.is_ambiguous => false,
                Returned::AtSameNode => true,
                Returned::AtOtherNode => {
                    defers_to_others(change, operation, last_answers, &read_backs)
                }
                Returned::Nowhere => false,
            };
            let repeat = repeat(change, miss).filter(|_| !is_back);
            let kind = match stays_away {
                _ if repeat.is_some() => AnswerKind::AppliedTwice,
                true if has_loss => AnswerKind::LostWrite,
                true => AnswerKind::AppliedTwice,
                false if is_back => AnswerKind::StaleRead,
                false => AnswerKind::MissedWrite,
            };

            let is_copy_kept = is_back || !forgetful.contains(&operation.node);
            let outlives_miss = is_return_certain && is_copy_kept;
            let is_lost = kind == AnswerKind::LostWrite;
            // A change that succeeded on an older value is more than a read.
            let is_read = operation.f != "cas" || has_failed(operation);
            let is_right_at_end = is_read && last_answers.are_right_after(operation);
            // What the other nodes have shown says nothing about the copy of a node that has lost its own.
            let is_of_other_copy = !is_copy_kept && last_seen.node != operation.node;
            let origin = is_of_other_copy.then(|| origin(change, operation, history)).flatten();
            answers.push(WrongAnswer {
                missed: Some(origin.unwrap_or(last_seen)),
                shows_loss: is_lost && absence.iter().any(|read| read.index == operation.index),
                may_be_lost: !outlives_miss && repeat.is_none(),
                has_all_resting_keys: has_all_resting_keys && is_right_at_end,
                repeat,
                ..WrongAnswer::new(operation, kind)
            });
        }
    }
    answers
}

/// Returns the operation that can first have made the change which `miss` lacks.
fn origin<'a>(
    change: &MissedChange<'_>,
    miss: &Operation,
    history: &'a History,
) -> Option<&'a Operation> {
    let first = history.operations.partition_point(|operation| operation.invoked.0 < change.made);
    let later = history.operations[first..].iter();
    later
        .take_while(|operation| operation.invoked.0 == change.made)
        .find(|operation| operation.key == miss.key)
}

/// Returns the fate of each missed change of the `scan`.
fn fates<'a>(scan: &Scan<'a>, read_backs: &[ReadBack]) -> Vec<Fate<'a>> {
    let misses = scan.missed.iter().flat_map(|change| &change.misses);
    let wrong = BTreeSet::from_iter(misses.map(|miss| miss.operation.index));
    let fate = |change| {
        let last_answers = LastAnswers::new(change, read_backs.last(), &wrong);
        let mut absence = absence_from_cluster(change, read_backs);
        if absence.is_empty()
            && let Some(last) = read_backs.last().filter(|last| last.is_final)
        {
            absence = absence_from_node(change, last, &last_answers);
        }
        Fate { absence, last_answers }
    };
    scan.missed.iter().map(fate).collect()
}

/// Returns the reads that certainly lack a change, sorted by their starts.
fn missing_reads<'a>(change: &MissedChange<'a>) -> Vec<&'a Operation> {
    let misses = change.misses.iter().map(|miss| miss.operation);
    misses.filter(|miss| miss.f == "read" && !change.is_ambiguous).collect()
}

/// Returns whether these reads, which are sorted by their starts, span more time than a brief lag.
fn have_lasted(reads: &[&Operation]) -> bool {
    let [first, .., last] = reads else { return false };
    last.start.saturating_sub(end(first)) >= SHORTEST_ABSENCE_NANOS
}

/// Returns the reads of the first read-back in which the change stayed away: all missed it, and their nodes never showed
/// it again. Another node may show it after a further fault, if only some copies have lost it. Empty if there is none.
fn absence_from_cluster<'a>(
    change: &MissedChange<'a>,
    read_backs: &[ReadBack],
) -> Vec<&'a Operation> {
    let misses = missing_reads(change);
    for read_back in read_backs {
        // `asked` holds the misses within this read-back. They must be all of its reads of the key.
        let asked = read_back.within(&misses);
        if !asked.is_empty()
            && (read_back.is_final || have_lasted(&asked))
            && read_back.within(&change.reads).len() == asked.len()
            && !asked.iter().any(|miss| change.shows_again_at_node(miss))
        {
            return asked;
        }
    }
    Vec::new()
}

/// Returns the reads of the `last` read-back through a node that lacked the change to the end. Empty if there is none.
fn absence_from_node<'a>(
    change: &MissedChange<'a>,
    last: &ReadBack,
    answers: &LastAnswers<'_>,
) -> Vec<&'a Operation> {
    for (node, wrong_reads) in &answers.lacking {
        let mut misses = last.within(&missing_reads(change));
        misses.retain(|miss| miss.node == *node && !change.shows_again_at_node(miss));
        // A node may not have been asked again once another had shown the change.
        if !misses.is_empty() && have_lasted(wrong_reads) {
            return misses;
        }
    }
    Vec::new()
}

/// Returns whether the node of `miss` serves no reads in the healed cluster, like a deposed leader that redirects its
/// clients. It can never show the change again, so the answers of the other nodes stand for its own.
fn defers_to_others(
    change: &MissedChange<'_>,
    miss: &Operation,
    last_answers: &LastAnswers<'_>,
    read_backs: &[ReadBack],
) -> bool {
    if !last_answers.are_right_after(miss) || last_answers.answering.contains(&miss.node) {
        return false;
    }

    // A node that lacked the change for long in a healed cluster did serve, and may have left the cluster since.
    let mut misses = missing_reads(change);
    misses.retain(|other| other.node == miss.node);
    let asked = Vec::from_iter(read_backs.iter().flat_map(|read_back| read_back.within(&misses)));
    !have_lasted(&asked)
}

/// Returns the read-backs during which no node was down for good. Such a node may hold a change that the others lack.
fn read_backs(recording: &Recording<'_>) -> Vec<ReadBack> {
    let observations = recording.observations;
    let mut read_backs = Vec::from_iter(observations.iter().filter_map(|seen| match seen.what {
        Observed::Asked { from, is_final } => {
            Some(ReadBack { period: from.0..=seen.time.0, is_final })
        }
        _ => None,
    }));
    if read_backs.is_empty() && recording.injections.iter().all(|fault| fault.end.is_some()) {
        read_backs.extend(final_reads(observations));
    }
    let whole_until = first_lasting_crash(observations).unwrap_or(u64::MAX);
    read_backs.retain(|read_back| *read_back.period.end() <= whole_until);
    read_backs
}

/// Returns the final reads, which stand in for the read-backs of a run that has recorded none.
fn final_reads(observations: &[Observation]) -> Option<ReadBack> {
    let start_of = |phase| {
        let seen = observations.iter().find(|seen| seen.what == Observed::Phase { phase })?;
        Some(seen.time.0)
    };
    let period = start_of(Phase::FinalReads)?..=start_of(Phase::Stop)?;
    Some(ReadBack { period, is_final: true })
}

/// Returns whether the whole cluster was asked for all resting keys at the end of the run.
fn has_asked_for_all(recording: &Recording<'_>, read_backs: &[ReadBack]) -> bool {
    let is_final = |seen: &Observation| matches!(seen.what, Observed::Asked { is_final: true, .. });
    recording.observations.iter().any(is_final)
        && read_backs.iter().any(|read_back| read_back.is_final)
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

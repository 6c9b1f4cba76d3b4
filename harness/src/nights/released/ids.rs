//! Decides whether the ids of releases up to 0.6 accept a failure.
//!
//! Such an id, as in `3fa2c1-partition`, stands for a symptom after a class of faults. One symptom may be a stale read
//! or a lost write, so the id accepts a loss only if the journals show that it stood for one.

use super::is_loss;
use super::symptom::Symptom;
use crate::nights::entry::KnownEntry;
use crate::nights::groups::{FailureGroup, Occurrence};
use crate::nights::journal::NightJournal;
use crate::nights::plan::NightPlan;
use reader::verdicts::failures::{DistinctFailure, FailureKind};

/// Returns the old ids in `plan` that have a symptom of the failure, and why they do not accept it.
pub(in crate::nights) fn listed_ids<'a>(
    group: &FailureGroup<'_>,
    plan: &'a NightPlan,
    journals: &[&NightJournal],
) -> (Vec<&'a KnownEntry>, Option<&'static str>) {
    let mut entries = Vec::from_iter(group.fitting_entries(plan));
    entries.retain(|entry| group.latest().iter().any(|seen| has_id(seen, &entry.id)));
    let ids = Vec::from_iter(entries.iter().map(|entry| entry.id.as_str()));
    let objection = objection(group, &ids, journals);
    (entries, objection)
}

/// Returns whether an old id is of a symptom of the occurrence.
pub(in crate::nights) fn has_id(occurrence: &Occurrence<'_>, id: &str) -> bool {
    fault_of(id, occurrence).is_some()
}

/// Returns whether this is a loss, or a missing write of which that cannot be told.
fn may_be_loss(failure: &DistinctFailure) -> bool {
    is_loss(failure) || failure.signature.kind == FailureKind::MissedWrite
}

/// Returns the fault in an old id, if the id is of this symptom.
fn fault_in<'i>(id: &'i str, occurrence: &Occurrence<'_>, symptom: &Symptom) -> Option<&'i str> {
    let (hash, fault) = id.split_once('-')?;
    (hash == occurrence.old_hash(symptom)).then_some(fault)
}

/// Returns the fault in an old id, if the id is of any symptom of the occurrence.
fn fault_of<'i>(id: &'i str, occurrence: &Occurrence<'_>) -> Option<&'i str> {
    occurrence.symptoms().iter().find_map(|symptom| fault_in(id, occurrence, symptom))
}

/// Says why these old ids do not accept the failure.
fn objection(
    group: &FailureGroup<'_>,
    ids: &[&str],
    journals: &[&NightJournal],
) -> Option<&'static str> {
    let example = group.example();
    if !group.lacked.is_empty() {
        return Some("stands for a failure that needs other faults");
    }
    if !covers_all(ids, group.latest()) {
        return Some("does not cover all of these runs");
    }
    let is_hidden_loss = !example.is_converted()
        && may_be_loss(&group.failure)
        && example.symptoms().iter().all(Symptom::may_hide_loss);
    if !is_hidden_loss {
        return None;
    }
    let of_losses = Vec::from_iter(ids.iter().copied().filter(|id| stood_for_loss(id, journals)));
    (!covers_all(&of_losses, group.latest())).then_some("is too broad to cover a loss of data")
}

/// Returns whether `ids` cover every symptom. An id covers its symptom if its fault came before the failure.
///
/// A lag needs no fault, so by chance the first stale read of a run comes before the fault of its id.
fn covers_all(ids: &[&str], occurrences: &[Occurrence<'_>]) -> bool {
    let needs_no_fault = occurrences.iter().any(|seen| seen.run.released.suspects.is_empty());
    let is_covered = |seen: &Occurrence<'_>, symptom| {
        ids.iter().filter_map(|id| fault_in(id, seen, symptom)).any(|fault| match fault {
            _ if *seen.counted_as == FailureKind::StaleRead => true,
            "none" => needs_no_fault,
            // Earlier releases did not steer, so their plans have no entries for runs without the fault.
            _ => {
                seen.run.faults.is_some()
                    || seen.run.released.suspects.iter().any(|class| class == fault)
            }
        })
    };
    occurrences.iter().all(|seen| seen.symptoms().iter().all(|symptom| is_covered(seen, symptom)))
}

/// Returns whether most runs with an old id lost data, in each night of an earlier release. Without such a night, the
/// first night with the id must have had nothing but losses, one of them directly after the id's fault.
fn stood_for_loss(id: &str, journals: &[&NightJournal]) -> bool {
    let mut nights = Vec::from_iter(journals.iter().map(|night| Occurrence::all_in(night)));
    for occurrences in &mut nights {
        occurrences.retain(|seen| fault_of(id, seen).is_some());
    }
    nights.retain(|occurrences| !occurrences.is_empty());
    let (old, new): (Vec<_>, Vec<_>) = nights.iter().partition(|night| night[0].is_converted());
    let losses =
        |night: &[Occurrence<'_>]| night.iter().filter(|seen| may_be_loss(seen.failure)).count();
    if !old.is_empty() {
        return old.iter().all(|night| losses(night) * 2 > night.len());
    }
    let is_direct =
        |seen: &Occurrence<'_>| fault_of(id, seen) == Some(seen.run.released.last_suspect());
    new.first().is_some_and(|night| losses(night) == night.len() && night.iter().any(is_direct))
}

//! Decides whether the `[[known]]` entries of a plan accept a failure.
//!
//! An id of an earlier release, such as `3fa2c1-partition`, stands for a symptom after a class of faults. One symptom
//! may be a stale read or a lost write, so such an id accepts a loss only if the journals show that it stood for one.

use super::groups::{FailureGroup, Occurrence};
use super::journal::NightJournal;
use super::plan::NightPlan;
use super::symptom::Symptom;
use reader::verdicts::failures::FailureKind;

/// The entries of a plan that refer to one failure.
#[derive(Debug, Default)]
pub(super) struct Listing<'a> {
    pub(super) ids: Vec<&'a str>,
    /// The reason of the first entry, if the entries accept the failure.
    pub(super) reason: Option<&'a String>,
    /// What to change in the plan.
    pub(super) advice: Option<String>,
}

impl<'a> Listing<'a> {
    /// Looks a failure up in `plan`. The `journals` are sorted oldest first.
    pub(super) fn new(
        group: &FailureGroup<'_>,
        plan: &'a NightPlan,
        journals: &[&NightJournal],
    ) -> Self {
        let entry = |id: &str| plan.known.get_key_value(id);
        let own_id = group.id_in(plan);
        let has_signature = group.example().failure.is_some();
        if has_signature && let Some((id, reason)) = entry(&own_id).or(entry(&group.full_id())) {
            return Self { ids: vec![id], reason: Some(reason), advice: None };
        }
        let (ids, objection) = match entry(&group.name) {
            Some((id, _)) => (vec![id.as_str()], Some("does not say which system or workload")),
            None => {
                let ids = old_ids(group, plan);
                let objection = objection(group, &ids, journals);
                (ids, objection)
            }
        };
        let Some(&first) = ids.first() else { return Self::default() };
        let listed = ids.join(", ");
        let advice = match objection {
            Some(why) => format!("{listed} {why}; to accept this failure, list {own_id}"),
            None => format!("replace {listed} with the narrower id {own_id}"),
        };
        let reason = if objection.is_none() { plan.known.get(first) } else { None };
        Self { ids, reason, advice: has_signature.then_some(advice) }
    }
}

/// Returns the fault in an old id, if the id is of this symptom.
fn fault_in<'i>(id: &'i str, occurrence: &Occurrence<'_>, symptom: &Symptom) -> Option<&'i str> {
    let (hash, fault) = id.split_once('-')?;
    (hash == occurrence.old_hash(symptom)).then_some(fault)
}

/// Returns the fault in an old id, if the id is of any symptom of the occurrence.
fn fault_of<'i>(id: &'i str, occurrence: &Occurrence<'_>) -> Option<&'i str> {
    occurrence.symptoms.iter().find_map(|symptom| fault_in(id, occurrence, symptom))
}

/// Returns the old ids in `plan` that have a symptom of the failure.
fn old_ids<'a>(group: &FailureGroup<'_>, plan: &'a NightPlan) -> Vec<&'a str> {
    let ids = plan.known.keys().map(String::as_str);
    ids.filter(|id| group.latest().iter().any(|seen| fault_of(id, seen).is_some())).collect()
}

/// Says why these old ids do not accept the failure.
fn objection(
    group: &FailureGroup<'_>,
    ids: &[&str],
    journals: &[&NightJournal],
) -> Option<&'static str> {
    let example = group.example();
    if example.failure.is_some_and(|failure| failure.id() != group.name) {
        return Some("stands for a failure that needs other faults");
    }
    if !covers_all(ids, group.latest()) {
        return Some("does not cover all of these runs");
    }
    let is_hidden_loss = example.failure.is_some()
        && example.may_be_loss()
        && example.symptoms.iter().all(Symptom::may_hide_loss);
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
    let needs_no_fault = occurrences.iter().any(|seen| seen.run.suspects.is_empty());
    let is_covered = |seen: &Occurrence<'_>, symptom| {
        ids.iter().filter_map(|id| fault_in(id, seen, symptom)).any(|fault| match fault {
            _ if seen.has_kind(&FailureKind::StaleRead) => true,
            "none" => needs_no_fault,
            // Earlier releases did not steer, so their plans have no entries for runs without the fault.
            _ => seen.run.faults.is_some() || seen.run.suspects.iter().any(|class| class == fault),
        })
    };
    occurrences.iter().all(|seen| seen.symptoms.iter().all(|symptom| is_covered(seen, symptom)))
}

/// Returns whether most runs with an old id lost data, in each night of an earlier release. Without such a night, the
/// first night with the id must have had nothing but losses, one of them directly after the id's fault.
fn stood_for_loss(id: &str, journals: &[&NightJournal]) -> bool {
    let mut nights = Vec::from_iter(journals.iter().map(|night| Occurrence::all_in(night)));
    for occurrences in &mut nights {
        occurrences.retain(|seen| fault_of(id, seen).is_some());
    }
    nights.retain(|occurrences| !occurrences.is_empty());
    let (old, new): (Vec<_>, Vec<_>) = nights.iter().partition(|night| night[0].failure.is_none());
    let losses = |night: &[Occurrence<'_>]| night.iter().filter(|seen| seen.may_be_loss()).count();
    if !old.is_empty() {
        return old.iter().all(|night| losses(night) * 2 > night.len());
    }
    let is_direct = |seen: &Occurrence<'_>| fault_of(id, seen) == Some(seen.run.last_suspect());
    new.first().is_some_and(|night| losses(night) == night.len() && night.iter().any(is_direct))
}

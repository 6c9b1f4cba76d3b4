//! Decides whether the `[[known]]` entries of a plan accept a failure.

use super::groups::FailureGroup;
use super::journal::NightJournal;
use super::plan::NightPlan;
use super::released;
use std::collections::BTreeSet;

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
        let own_id = group.id_in(plan);
        if let Some(id) = group.entry_in(plan, &group.id) {
            return Self { ids: vec![id], reason: plan.known.get(id), advice: None };
        }
        let (ids, objection) = match plan.known.get_key_value(&group.name()) {
            Some((id, _)) => (vec![id.as_str()], Some("does not say which system or workload")),
            None => former_ids(group, plan, journals),
        };
        let Some(&first) = ids.first() else { return Self::default() };
        let listed = ids.join(", ");
        let advice = match objection {
            Some(why) => format!("{listed} {why}; to accept this failure, list {own_id}"),
            None => format!("replace {listed} with the id {own_id}"),
        };
        let reason = if objection.is_none() { plan.known.get(first) } else { None };
        Self { ids, reason, advice: (!group.example().is_converted()).then_some(advice) }
    }
}

/// Returns the entries of `plan` that list the failure by an id of an earlier release, and why they do not accept it.
fn former_ids<'a>(
    group: &FailureGroup<'_>,
    plan: &'a NightPlan,
    journals: &[&NightJournal],
) -> (Vec<&'a str>, Option<&'static str>) {
    let entries = Vec::from_iter(group.latest().iter().map(|seen| {
        let mut former = seen.failure.former_ids.iter();
        former.find_map(|id| group.entry_in(plan, id))
    }));
    let ids = BTreeSet::from_iter(entries.iter().flatten().copied());
    if ids.is_empty() {
        return released::listed_ids(group, plan, journals);
    }
    (Vec::from_iter(ids), entries.contains(&None).then_some("does not cover all of these runs"))
}

//! Decides whether the `[[known]]` entries of a plan accept a failure.
//!
//! The conditions of an entry are judged for each occurrence, and `groups` keeps those that fit apart from the others.
//! The ids are then judged for each group.

use super::entry::KnownEntry;
use super::groups::FailureGroup;
use super::plan::NightPlan;

/// The entries of a plan that refer to one failure.
#[derive(Debug, Default)]
pub(super) struct Listing<'a> {
    pub(super) entries: Vec<&'a KnownEntry>,
    /// The reason of the first entry, if the entries accept the failure.
    pub(super) reason: Option<&'a String>,
    /// What to change in the plan.
    pub(super) advice: Option<String>,
}

impl<'a> Listing<'a> {
    /// Looks a failure up in `plan`.
    pub(super) fn new(group: &FailureGroup<'_>, plan: &'a NightPlan) -> Self {
        let listing = Self::of_ids(group, plan);
        let has_pattern = listing.entries.iter().any(|entry| entry.has_crash_pattern());
        if listing.reason.is_none() || has_pattern || !group.has_several_places() {
            return listing;
        }

        let id = &listing.entries[0].id;
        let advice = format!(
            "{id} fits crashes in different source lines, which may be different bugs; \
             give the entry a `log` that fits those that you accept"
        );
        Self { reason: None, advice: Some(advice), ..listing }
    }

    fn of_ids(group: &FailureGroup<'_>, plan: &'a NightPlan) -> Self {
        // The ids of crashes may vary, so an entry whose pattern fits takes precedence over the id.
        let by_pattern = group.entry.filter(|entry| entry.has_crash_pattern());
        let by_pattern = by_pattern.and_then(|entry| Some(plan.known.get_key_value(entry)?.0));
        if let Some(entry) = by_pattern.or_else(|| group.entry_in(plan)) {
            return Self { entries: vec![entry], reason: plan.known.get(entry), advice: None };
        }

        let without_subject = plan.known.keys().find(|entry| entry.id == group.name());
        let Some(entry) = without_subject.filter(|_| !group.is_only_subject_of(plan)) else {
            return Self::of_unmet_conditions(group, plan);
        };
        let advice = format!(
            "{} does not say which system or workload; to accept this failure, list {}",
            entry.id,
            group.id_in(plan)
        );
        Self { entries: vec![entry], reason: None, advice: Some(advice) }
    }

    /// Says why the entries with the failure's id do not accept it, if there are any.
    fn of_unmet_conditions(group: &FailureGroup<'_>, plan: &'a NightPlan) -> Self {
        let example = group.example();
        let entries =
            Vec::from_iter(plan.known.keys().filter(|entry| group.is_named_by(entry, plan)));
        let unmet = entries.iter().map(|entry| match &entry.fault {
            Some(class) if example.has_fault(class) != Some(true) => {
                format!(
                    "{} is listed with the fault {class}, which this failure's window lacks",
                    entry.id
                )
            }
            Some(class) if !example.recurs_only_with(&entry.listed_faults(&plan.known)) => {
                format!(
                    "{} is listed with the fault {class}, but occurred again in the same run without it",
                    entry.id
                )
            }
            _ => format!("{} is listed with a `log` that this failure does not fit", entry.id),
        });
        let advice = (!entries.is_empty()).then(|| Vec::from_iter(unmet).join("; "));
        Self { entries, reason: None, advice }
    }
}

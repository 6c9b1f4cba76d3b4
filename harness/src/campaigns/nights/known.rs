//! Decides whether an entry of `[[known]]` accepts a finding. No other finding and no other run has a say in that.

use super::entry::KnownEntry;
use super::groups::Occurrence;
use super::plan::{NightPlan, short_hash, subject};
use crate::campaigns::batch::RunCommand;
use verdict::failures::{FailureKind, Signature};

/// The system, or the system and workload, that an id refers to.
#[derive(Clone, Debug)]
pub(super) struct Scope {
    pub(super) subject: String,
    /// Whether the plan has no other subject, so that an id need not name it.
    is_only: bool,
}

impl Scope {
    /// Returns the scope in `plan` of what `check` finds in the runs of `command`.
    pub(super) fn new(command: &RunCommand, check: &str, plan: &NightPlan) -> Self {
        let own = subject(command, check);
        let is_only = plan.combinations.iter().all(|other| subject(&other.command, check) == own);
        Self { subject: own, is_only }
    }

    /// Returns the form of an id with which the plan lists it.
    pub(super) fn qualify(&self, id: &str) -> String {
        if self.is_only { id.to_owned() } else { format!("{id}@{}", short_hash(&self.subject)) }
    }

    /// Returns the id of an entry without its subject, or `None` if the entry has another scope.
    pub(super) fn id_of<'e>(&self, entry: &'e KnownEntry) -> Option<&'e str> {
        match entry.id.split_once('@') {
            Some((id, hash)) => (hash == short_hash(&self.subject)).then_some(id),
            None => self.is_only.then_some(&entry.id),
        }
    }
}

/// Returns whether an entry accepts a finding. `None` if its run has not recorded what a condition asks for.
pub(super) fn accepts(entry: &KnownEntry, seen: &Occurrence<'_>, scope: &Scope) -> Option<bool> {
    let Some(id) = scope.id_of(entry) else { return Some(false) };
    let finding = seen.failure;
    let has_own_id = id == finding.id();
    let is_named = if finding.is_untraced_crash() {
        entry.has_crash_pattern()
    } else {
        let neighbour = finding.gravest_neighbour().map(|kind| Signature::new(kind.clone(), ""));
        has_own_id || neighbour.is_some_and(|signature| signature.id() == id)
    };
    if !is_named {
        return Some(false);
    }

    let has_fault = match (&entry.fault, &finding.faults_in_window) {
        (None, _) => Some(true),
        (Some(class), Some(window)) => Some(window.contains(class)),
        (Some(class), None) => (!finding.faults_before.contains(class)).then_some(false),
    };
    let fits_log = match &entry.log {
        None => Some(true),
        Some(log) if finding.signature.kind != FailureKind::Crash => {
            seen.run.logged.get(log.text()).copied()
        }
        Some(_) if finding.outputs.is_empty() => None,
        // Under another label, the earlier lines may be those of an error that the process has survived.
        Some(log) => Some(finding.outputs.iter().all(|output| match has_own_id {
            true => output.fits_with_earlier_lines(&log.regex()),
            false => output.fits(&log.regex()),
        })),
    };
    if has_fault == Some(false) {
        Some(false)
    } else {
        fits_log.filter(|fits| !fits).or(has_fault.and(fits_log))
    }
}

/// Says why an entry with the id of a finding does not accept it. Returns `None` for an entry with another id.
pub(super) fn objection(
    entry: &KnownEntry,
    seen: &Occurrence<'_>,
    scope: &Scope,
) -> Option<String> {
    let (id, finding) = (&entry.id, seen.failure);
    if scope.id_of(entry) != Some(&finding.id()) {
        let full = scope.qualify(id);
        return (*id == finding.id()).then(|| {
            format!(
                "{id} does not say which system or workload; to accept this failure, list {full}"
            )
        });
    }

    let window = finding.faults_in_window.as_ref();
    Some(match &entry.fault {
        Some(class) if !window.is_some_and(|classes| classes.contains(class)) => {
            format!("{id} is listed with the fault {class}, which this failure's window lacks")
        }
        _ if entry.log.is_none() => {
            format!("{id} has no trace, so only an entry with a `log` accepts it")
        }
        _ => format!("{id} is listed with a `log` that this failure does not fit"),
    })
}

/// Says in one line which further bugs the entries of a plan can hide. Returns `None` if it has no entry.
pub(super) fn excused(plan: &NightPlan) -> Option<String> {
    let mut forms = Vec::new();
    for entry in plan.known.keys() {
        let (kind, _hash) = entry.id.rsplit_once('-').unwrap_or((&entry.id, ""));
        let mut form = if entry.is_doubt() { entry.id.clone() } else { kind.to_owned() };
        form.extend(entry.log.iter().map(|_| " with its `log`"));
        form.extend(entry.fault.iter().map(|class| format!(" after {class}")));
        if !forms.contains(&form) {
            forms.push(form);
        }
    }
    (!forms.is_empty())
        .then(|| format!("{}; a second bug of such a form would pass", forms.join(", ")))
}

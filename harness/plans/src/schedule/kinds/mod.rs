//! Fits faults to several kinds of node.
//!
//! Each kind counts as a cluster of its own, with its own budget. Each round is drawn for one kind, as for
//! such a cluster. A schedule is checked in the same way, kind by kind.

use crate::{Plan, Request};
use faults::{Entry, Fault, NodeKind, PartitionShape, Schedule};
use records::values::exit::Failure;
use systems::{KindProfile, System};

/// Returns the kinds that drawn faults may hit. Without `--faults-on`, a kind that can spare no node, such as a single
/// proxy, is left alone if another kind can spare one.
pub(crate) fn drawn(
    request: &Request,
    system: &dyn System,
    nodes: u16,
) -> Result<Vec<NodeKind>, Failure> {
    let mut kinds = chosen(request, system, nodes)?;
    let can_spare_node = |kind: &NodeKind| kind.budget.down > 0;
    if request.faults_on.is_empty() && kinds.iter().any(can_spare_node) {
        kinds.retain(can_spare_node);
    }
    Ok(kinds)
}

/// Returns the kinds of `--faults-on`, or else all.
pub(crate) fn chosen(
    request: &Request,
    system: &dyn System,
    nodes: u16,
) -> Result<Vec<NodeKind>, Failure> {
    let mut kinds = system.kinds(nodes);
    let wanted = &request.faults_on;
    let known: Vec<&str> = kinds.iter().map(|kind| kind.name.as_str()).collect();
    if let Some(name) = wanted.iter().find(|name| !known.contains(&name.as_str())) {
        return Err(Failure::unknown_name("kind", name, "--faults-on", &known));
    }
    kinds.retain(|kind| wanted.is_empty() || wanted.contains(&kind.name));
    Ok(kinds)
}

/// Checks whether faults of this class can hit a kind within its budget. The error says why not.
pub(crate) fn admit(fault: &dyn Fault, kind: &NodeKind) -> Result<(), String> {
    check_only_kind(fault, kind)?;
    match fault.class().why_unfit(kind.nodes.len(), &kind.budget) {
        Some(reason) => Err(reason.to_owned()),
        None => Ok(()),
    }
}

/// Checks whether faults of this class can hit one of these kinds. The error says why they cannot hit the first.
pub(crate) fn admit_any(
    fault: &dyn Fault,
    kinds: &[NodeKind],
    all: &[KindProfile],
) -> Result<(), String> {
    let mut first_refusal = None;
    for kind in kinds {
        match admit(fault, kind).and(check_clients(fault.name(), kind, all)) {
            Ok(()) => return Ok(()),
            Err(why) => first_refusal = first_refusal.or(Some(why)),
        }
    }
    first_refusal.map_or(Ok(()), Err)
}

/// Checks that a class that cuts off clients is aimed at a kind that has some.
fn check_clients(class: &str, kind: &NodeKind, all: &[KindProfile]) -> Result<(), String> {
    let has_none =
        |profile: &KindProfile| profile.kind.name == kind.name && profile.ports.client.is_none();
    match class == faults::class_name::CLIENT_CUT && all.iter().any(has_none) {
        true => Err(format!("the kind `{}` has no clients to cut off", kind.name)),
        false => Ok(()),
    }
}

/// Checks that a class is not limited to another kind.
pub(crate) fn check_only_kind(fault: &dyn Fault, kind: &NodeKind) -> Result<(), String> {
    match fault.class().only_kind.filter(|only| *only != kind.name) {
        Some(only) => Err(format!("`{}` is only for the kind `{only}`", fault.name())),
        None => Ok(()),
    }
}

/// Calls `check` for each kind, with the entries that hit it, as they are for a cluster of only that kind.
pub(crate) fn check_each(
    schedule: &Schedule,
    kinds: &[NodeKind],
    check: impl Fn(&Schedule, &NodeKind) -> Result<(), String>,
) -> Result<(), String> {
    let names = || Vec::from_iter(kinds.iter().map(|kind| kind.name.as_str())).join(", ");
    for entry in &schedule.entries {
        if let Some(name) = entry.kind()
            && NodeKind::of(entry, kinds).is_none()
        {
            return Err(format!("entry {}: there is no kind `{name}`, only {}", entry.id, names()));
        }
    }
    if let [only] = kinds {
        return check(schedule, only);
    }
    for kind in kinds {
        let checked = schedule_of_kind(schedule, kind, kinds).and_then(|part| check(&part, kind));
        checked.map_err(|why| format!("among the nodes of kind `{}`: {why}", kind.name))?;
    }
    Ok(())
}

/// Returns the entries that hit `kind`, as a schedule for the nodes of that kind alone.
fn schedule_of_kind(
    schedule: &Schedule,
    kind: &NodeKind,
    kinds: &[NodeKind],
) -> Result<Schedule, String> {
    let mut entries = Vec::new();
    for entry in &schedule.entries {
        let hit_kind = NodeKind::of(entry, kinds);
        if hit_kind.is_some_and(|hit| hit != kind) {
            continue;
        }
        if let Some(id) = entry.same_as
            && let Some(earlier) = schedule.entries.iter().find(|other| other.id == id)
            && NodeKind::of(earlier, kinds) != hit_kind
        {
            return Err(format!("entry {}: `same_as = {id}` is aimed at another kind", entry.id));
        }
        entries.push(localize(entry, kind).map_err(|why| format!("entry {}: {why}", entry.id))?);
    }
    Ok(Schedule { entries })
}

/// Rewrites an entry for a cluster of only this kind. Refuses to isolate a majority beyond the kind's budget.
fn localize(entry: &Entry, kind: &NodeKind) -> Result<Entry, String> {
    let chosen = entry.target.size(kind.nodes.len());
    let nodes = kind.nodes.len();
    // In a cluster of one kind, an isolated majority keeps working. Here it is also cut off from
    // the other kinds, so its nodes count as down.
    if entry.shape == Some(PartitionShape::Isolate)
        && chosen > kind.budget.most_away()
        && chosen * 2 > nodes
    {
        return Err(format!(
            "{chosen} nodes are isolated, at most {} can be",
            kind.budget.most_away()
        ));
    }
    kind.localize(entry).map_err(|node| format!("{node} is not of this kind"))
}

impl Plan {
    /// Refuses a plan whose faults have nothing to hit: every class was left out, or a cut of clients meets none.
    pub(crate) fn check_targets(&self) -> Result<(), Failure> {
        if self.faults.is_empty() && !self.omitted.is_empty() {
            let core = self.omitted.iter().filter(|omission| {
                faults::registry::by_name(&omission.fault)
                    .is_some_and(|fault| fault.class().is_core)
            });
            return Err(Failure::usage(
                "`--faults` would inject no fault: no class fits this system",
            )
            .details(core.map(|omission| format!("{}: {}", omission.fault, omission.reason)))
            .hint(
                "more `--nodes` or wider claims allow some; `--faults none` runs without faults",
            ));
        }
        let kinds = Vec::from_iter(self.kinds.iter().map(|profile| profile.kind.clone()));
        self.schedules().flat_map(|schedule| &schedule.entries).try_for_each(|entry| {
            let Some(kind) = NodeKind::of(entry, &kinds) else { return Ok(()) };
            check_clients(&entry.fault, kind, &self.kinds)
                .map_err(|why| Failure::usage(format!("entry {} of the schedule: {why}", entry.id)))
        })
    }

    /// Notes the kinds that drawn faults may hit, if a class of the run fits them.
    pub(super) fn choose_kinds(
        &mut self,
        request: &Request,
        system: &dyn System,
    ) -> Result<(), Failure> {
        if self.kinds.is_empty() {
            return Ok(());
        }
        let mut kinds = drawn(request, system, self.nodes)?;
        kinds.retain(|kind| !self.classes_of(kind).is_empty());
        self.hit_kinds = kinds.into_iter().map(|kind| kind.name).collect();
        self.spares_kinds = !request.faults_on.is_empty();
        Ok(())
    }

    /// Returns each of several kinds, with the classes that are drawn for it.
    pub fn classes_by_kind(&self) -> Vec<(NodeKind, Vec<String>)> {
        let with_classes = |KindProfile { kind, .. }: &KindProfile| {
            let is_hit = self.hit_kinds.contains(&kind.name);
            (kind.clone(), if is_hit { self.classes_of(kind) } else { Vec::new() })
        };
        self.kinds.iter().map(with_classes).collect()
    }

    fn classes_of(&self, kind: &NodeKind) -> Vec<String> {
        let fits = |class: &&str| {
            faults::registry::by_name(class).is_some_and(|fault| admit(fault, kind).is_ok())
                && check_clients(class, kind, &self.kinds).is_ok()
        };
        self.drawn_classes().filter(fits).map(str::to_owned).collect()
    }
}

#[cfg(test)]
mod tests;

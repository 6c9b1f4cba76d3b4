//! Decides whether a system claims to survive the faults of a round, which begins in a healthy cluster.

use crate::classes::registry;
use crate::entry::Entry;
use crate::fault::{Fault, Load};
use crate::schedule::budget::{Counting, restarts_nodes};
use crate::schedule::settings::ScheduleSettings;

/// Returns whether the system claims to survive these entries.
///
/// A system that survives an outage may lose any number of nodes, unless one of them loses files. Any other system never
/// loses more nodes than its budget allows, however long a restart takes.
pub(super) fn allow(entries: &[Entry], settings: &ScheduleSettings) -> bool {
    let ScheduleSettings { nodes, budget, .. } = settings;
    let faults = Vec::from_iter(
        entries.iter().filter_map(|entry| Some((entry, registry::by_name(&entry.fault)?))),
    );
    if budget.survives_outage(*nodes) && !any_loses_files(entries) {
        return true;
    }

    // A node that was hit earlier may have missed writes, which a restart of another node could then lose.
    let restarts = faults.iter().filter(|(_, fault)| restarts_nodes(*fault));
    let last_restart = restarts.map(|(entry, _)| entry.trigger.latest()).max();
    let before_restart = faults
        .iter()
        .filter(|(entry, _)| last_restart.is_some_and(|time| entry.trigger.earliest() <= time));
    let loads = before_restart.map(|(entry, fault)| match fault.load(entry, *nodes, budget) {
        Load::Nodes(_) if shares_nodes(entry, &faults) => 0,
        Load::Nodes(lost) => lost,
        Load::Outage if entries.len() == 1 => 0,
        Load::Outage => *nodes,
    });

    loads.sum::<usize>() <= budget.most_away()
        && budget.check(entries, *nodes, Counting::Cautious).is_ok()
}

/// Returns whether an entry hits the nodes of an earlier fault that cuts off or stops them, and so counts already.
fn shares_nodes(entry: &Entry, faults: &[(&Entry, &dyn Fault)]) -> bool {
    faults.iter().any(|(earlier, fault)| {
        entry.same_as == Some(earlier.id) && (earlier.shape.is_some() || fault.class().takes_down)
    })
}

pub(super) fn any_loses_files(entries: &[Entry]) -> bool {
    entries.iter().filter_map(|entry| registry::by_name(&entry.fault)).any(loses_files)
}

/// Returns whether a node may return from a fault of this class without all that it had synced. The built-in change of
/// members brings a new member instead, which must be safe at any moment.
pub(super) fn loses_files(fault: &dyn Fault) -> bool {
    fault.class().damages_files || (fault.class().is_own && restarts_nodes(fault))
}

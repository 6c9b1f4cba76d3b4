//! The rule that keeps faults within what a system claims to survive. It serves drawn rounds, files and replays.
//!
//! Each fault counts from the earliest moment at which it can strike until the latest moment at which it can still be in
//! effect. Nodes that several entries affect through `same_as`, or by name, count once.

use crate::classes::registry;
use crate::entry::Entry;
use crate::fault::{Budget, Fault, Load, excludes};
use crate::network::shape::PartitionShape;
use crate::target::Target;
use history::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The tail of a partition that does not count towards the fault budget. Faults of other classes may begin during it.
pub const UNCOUNTED_END: Duration = Duration::from_millis(400);
/// The maximum number of entries that may be in effect together. Each entry is compared with all of them.
const MAX_ACTIVE: usize = 64;

/// How long a fault counts against the budget.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Counting {
    /// A restart may take any time, so its node counts until the end. Random faults are drawn by this rule.
    Cautious,
    /// Each heal takes its usual time. The last moments of a partition do not count, because it heals at once.
    Usual,
    /// Like `Usual`, but a system that [survives an outage](Budget::survives_outage) may lose any number of nodes. The
    /// faults must begin in a healthy cluster.
    WithOutages,
}

impl Counting {
    /// Returns when an entry stops counting.
    pub(crate) fn end(self, entry: &Entry, fault: &dyn Fault) -> Duration {
        let healed = entry.latest_end() + fault.class().heal_time;
        match self {
            // A restart may take any time.
            Self::Cautious if restarts_nodes(fault) => Duration::MAX,
            // An entry with a shape is a partition. It heals at once, so its last moments do not
            // count.
            Self::Usual | Self::WithOutages if entry.shape.is_some() => {
                healed - UNCOUNTED_END.min(entry.duration / 2)
            }
            _ => healed,
        }
    }
}

/// Returns whether the heal of this fault starts processes, which may take any time.
pub(crate) fn restarts_nodes(fault: &dyn Fault) -> bool {
    fault.class().takes_down && !fault.class().only_stops
}

/// An entry that is in effect.
struct Active<'a> {
    entry: &'a Entry,
    fault: &'a dyn Fault,
    load: Load,
    group: Group,
    end: Duration,
}

/// Entries that share their nodes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Group {
    /// The entry with this id chose the nodes, and the others follow it through `same_as`.
    Chain(u64),
    /// The entries disable only this node.
    Node(NodeId),
}

impl Budget {
    /// Checks that these faults stay within the budget at every moment. Entries of unknown classes do not count.
    ///
    /// # Errors
    /// Names the offending entries.
    pub fn check(&self, entries: &[Entry], nodes: usize, counting: Counting) -> Result<(), String> {
        // The load only grows when a fault starts, so checking the start times is enough.
        let mut by_start = Vec::from_iter(entries);
        by_start.sort_by_key(|entry| entry.trigger.earliest());
        let roots = roots(entries);
        let followed = BTreeSet::from_iter(entries.iter().filter_map(|entry| entry.same_as));

        let mut active: Vec<Active<'_>> = Vec::new();
        for entry in by_start {
            let Some(fault) = registry::by_name(&entry.fault) else { continue };
            active.retain(|other| other.end > entry.trigger.earliest());

            if active.len() >= MAX_ACTIVE {
                return Err(format!(
                    "entry {}: more entries may be in effect at once than the limit of {MAX_ACTIVE}",
                    entry.id
                ));
            }
            if let Some(twin) = active.iter().rfind(|other| other.entry.fault == entry.fault)
                && !fault.class().several_at_once
            {
                return Err(format!(
                    "only one {} may be in effect at a time (entries {}, {})",
                    entry.fault, twin.entry.id, entry.id
                ));
            }

            let group = match only_node(entry, nodes) {
                _ if counting == Counting::Cautious => Group::Chain(certain_root(entry, entries)),
                // The rest of a chain chooses other nodes if this one is down.
                Some(node) if !followed.contains(&entry.id) => Group::Node(node),
                _ => Group::Chain(roots[&entry.id]),
            };
            // An entry that cannot share its node counts separately. If that exceeds the budget, the
            // clash is the better explanation.
            let clash = describe_clash(entry, fault, group, &active);
            active.push(Active {
                entry,
                fault,
                load: fault.load(entry, nodes, self),
                group: if clash.is_some() { Group::Chain(roots[&entry.id]) } else { group },
                end: counting.end(entry, fault),
            });

            let may_lose_all = counting == Counting::WithOutages && self.survives_outage(nodes);
            if !may_lose_all {
                self.check_load(&active, nodes).map_err(|excess| clash.unwrap_or(excess))?;
            }
        }
        Ok(())
    }

    /// Checks the faults of one moment. Of several faults that share their nodes, only the largest counts.
    fn check_load(&self, active: &[Active<'_>], nodes: usize) -> Result<(), String> {
        let ids =
            || Vec::from_iter(active.iter().map(|fault| fault.entry.id.to_string())).join(", ");
        if active.len() > 1 && active.iter().any(|fault| fault.load == Load::Outage) {
            return Err(format!(
                "an outage of the whole cluster allows no other fault beside it (entries {})",
                ids()
            ));
        }

        let mut groups: BTreeMap<Group, usize> = BTreeMap::new();
        for fault in active {
            let largest = groups.entry(fault.group).or_default();
            *largest = fault.load.nodes().max(*largest);
        }

        let lost: usize = groups.values().sum();
        let are_admitted = active.iter().all(|fault| self.admits(fault.fault.class(), nodes));
        let most = if are_admitted { self.most_away() } else { self.down };
        if lost > most {
            return Err(format!(
                "{} of {nodes} nodes may be lost at once, at most {most} can be (entries {})",
                lost.min(nodes),
                ids()
            ));
        }
        Ok(())
    }
}

/// Says why an entry cannot share its node with an active fault, in which case the nemesis would skip it.
fn describe_clash(
    entry: &Entry,
    fault: &dyn Fault,
    group: Group,
    active: &[Active<'_>],
) -> Option<String> {
    let Group::Node(node) = group else { return None };
    if fault.class().can_target_down_node {
        return None;
    }
    let other = active.iter().find(|other| other.group == group && excludes(other.fault, fault))?;
    Some(format!(
        "the {} of entry {} cannot hit {node} before the {} of entry {} is over",
        entry.fault, entry.id, other.entry.fault, other.entry.id
    ))
}

/// Returns the node that an entry must hit, if the entry can disable no other.
fn only_node(entry: &Entry, nodes: usize) -> Option<NodeId> {
    let node = match entry.target {
        Target::Node(node) => node,
        _ if nodes == 1 => NodeId(1),
        _ => return None,
    };
    let spares_others = entry.shape.is_none_or(|shape| shape == PartitionShape::Isolate);
    (entry.same_as.is_none() && spares_others).then_some(node)
}

/// Returns the root of each entry's `same_as` chain: the id of the entry that chose the nodes.
fn roots(entries: &[Entry]) -> BTreeMap<u64, u64> {
    let mut links: BTreeMap<u64, u64> =
        entries.iter().filter_map(|entry| Some((entry.id, entry.same_as?))).collect();
    let mut roots = BTreeMap::new();
    for entry in entries {
        // Each link is followed once, so a long chain costs little, and a circle ends.
        let mut chain = vec![entry.id];
        let mut id = entry.id;
        while let Some(earlier) = links.remove(&id) {
            id = earlier;
            chain.push(id);
        }
        let root = roots.get(&id).copied().unwrap_or(id);
        roots.extend(chain.into_iter().map(|id| (id, root)));
    }
    roots
}

/// Returns the id of the entry that is sure to choose the nodes of `entry`. An entry cannot be sure to reuse nodes that
/// another fault takes down: if they are still down, it chooses others.
fn certain_root(entry: &Entry, entries: &[Entry]) -> u64 {
    let Some(root) = entry.same_as else { return entry.id };
    let mut sharing = entries
        .iter()
        .filter(|other| other.id != entry.id && (other.id == root || other.same_as == Some(root)));
    let may_be_down = sharing
        .any(|other| registry::by_name(&other.fault).is_some_and(|fault| fault.class().takes_down));
    if may_be_down { entry.id } else { root }
}

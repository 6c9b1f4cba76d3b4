//! Checks that a schedule never affects more nodes than the system claims to survive.
//!
//! Random schedules always pass. A schedule from a file or an edited plan may exceed the budget, and then the cluster
//! may fail without having a bug. Each fault counts from the earliest moment at which it can strike until the latest
//! moment at which it can still be in effect. The last moments of a partition do not count, because a partition heals
//! at once. Nodes that several entries affect through `same_as` count once.

use faults::{Budget, Entry, Load, NodeKind, Schedule, UNCOUNTED_END, registry};
use std::collections::BTreeMap;
use std::time::Duration;

/// The maximum number of entries that may be in effect together. Each entry is compared with all of them.
const MAX_ACTIVE: usize = 64;

/// Checks that the schedule stays within `budget` at every moment. The error names the offending entries.
pub(super) fn check(schedule: &Schedule, nodes: usize, budget: &Budget) -> Result<(), String> {
    check_overlaps(schedule, nodes, budget, false)
}

/// Checks the options of each entry, and that the schedule stays within the claim of a kind of node. The overlaps of a
/// round are free if the kind survives an outage.
pub(super) fn check_claim(
    schedule: &Schedule,
    kind: &NodeKind,
    is_round: bool,
) -> Result<(), String> {
    let (nodes, budget) = (kind.nodes.len(), &kind.budget);
    for entry in &schedule.entries {
        let checked = registry::by_name(&entry.fault).map(|fault| {
            super::kinds::check_only_kind(fault, kind)
                .and_then(|()| fault.check(entry, nodes, budget))
        });
        checked.transpose().map_err(|why| format!("entry {}: {why}", entry.id))?;
    }
    if is_round && budget.survives_outage(nodes) { Ok(()) } else { check(schedule, nodes, budget) }
}

/// Checks a schedule that starts from a healthy cluster. Such a schedule may take down a majority if the system
/// survives that.
pub(super) fn check_round(
    schedule: &Schedule,
    nodes: usize,
    budget: &Budget,
) -> Result<(), String> {
    check_overlaps(schedule, nodes, budget, budget.survives_outage(nodes))
}

fn check_overlaps(
    schedule: &Schedule,
    nodes: usize,
    budget: &Budget,
    allows_outage: bool,
) -> Result<(), String> {
    // Budget usage only grows when a fault starts, so checking the start times is enough.
    let mut entries: Vec<&Entry> = schedule.entries.iter().collect();
    entries.sort_by_key(|entry| entry.trigger.earliest());
    let roots = roots(schedule);
    // Each active entry with its load, the root of its group, and the time until which it counts.
    let mut active: Vec<(&Entry, Load, u64, Duration)> = Vec::new();
    for entry in entries {
        let start = entry.trigger.earliest();
        active.retain(|(.., until)| *until > start);
        active.push((entry, load(entry, nodes, budget), roots[&entry.id], counted_until(entry)));
        if active.len() > MAX_ACTIVE {
            return Err(format!(
                "entry {}: more entries may be in effect at once than the limit of {MAX_ACTIVE}",
                entry.id
            ));
        }
        let alone = |name: &str| registry::by_name(name).is_some_and(|f| !f.several_at_once());
        let twin = active
            .iter()
            .rev()
            .skip(1)
            .map(|(other, ..)| other)
            .find(|other| other.fault == entry.fault);
        if let Some(twin) = twin.filter(|twin| alone(&twin.fault)) {
            let (class, first, second) = (&entry.fault, twin.id, entry.id);
            return Err(format!(
                "only one {class} may be in effect at a time (entries {first}, {second})"
            ));
        }
        if allows_outage {
            continue;
        }
        let ids =
            || Vec::from_iter(active.iter().map(|(entry, ..)| entry.id.to_string())).join(", ");
        if active.len() > 1 && active.iter().any(|(_, load, ..)| *load == Load::Outage) {
            return Err(format!(
                "an outage of the whole cluster allows no other fault beside it (entries {})",
                ids()
            ));
        }
        // Entries that target the same nodes form a group, which counts with its largest node count.
        let mut groups: BTreeMap<u64, usize> = BTreeMap::new();
        for (_, load, root, _) in &active {
            let group = groups.entry(*root).or_default();
            *group = load.nodes().max(*group);
        }
        let (load, most) = (groups.values().sum::<usize>(), budget.down);
        if load > most {
            return Err(format!(
                "{load} of {nodes} nodes may be lost at once, at most {most} can be (entries {})",
                ids()
            ));
        }
    }
    Ok(())
}

/// Returns how much of the budget an entry uses. An unknown class counts as zero, because another check rejects it.
fn load(entry: &Entry, nodes: usize, budget: &Budget) -> Load {
    let fault = registry::by_name(&entry.fault);
    fault.map_or(Load::Nodes(0), |fault| fault.load(entry, nodes, budget))
}

/// Returns the root of each entry's `same_as` chain: the id of the entry that chose the nodes.
fn roots(schedule: &Schedule) -> BTreeMap<u64, u64> {
    let mut links: BTreeMap<u64, u64> =
        schedule.entries.iter().filter_map(|entry| Some((entry.id, entry.same_as?))).collect();
    let mut roots = BTreeMap::new();
    for entry in &schedule.entries {
        // Each link is followed once, so a long chain costs little, and a circle ends.
        let (mut chain, mut id) = (vec![entry.id], entry.id);
        while let Some(earlier) = links.remove(&id) {
            id = earlier;
            chain.push(id);
        }
        let root = roots.get(&id).copied().unwrap_or(id);
        roots.extend(chain.into_iter().map(|id| (id, root)));
    }
    roots
}

fn counted_until(entry: &Entry) -> Duration {
    let edge =
        if entry.shape.is_some() { UNCOUNTED_END.min(entry.duration / 2) } else { Duration::ZERO };
    let heal = registry::by_name(&entry.fault).map_or(Duration::ZERO, |fault| fault.heal_time());
    (entry.latest_end() + heal).saturating_sub(edge)
}

#[cfg(test)]
mod tests {
    use super::check;
    use faults::{Budget, Schedule, Settings, schedule};
    use serde_json::json;
    use std::time::Duration;

    const FIVE: Budget = Budget::majority(5);

    fn written(second: serde_json::Value) -> Schedule {
        let first = json!({"id": 1, "fault": "kill", "trigger": {"at": {"ms": 1000}},
            "duration_ms": 2000, "target": "minority", "seed": 1});
        serde_json::from_value(json!({"entries": [first, second]})).unwrap()
    }

    #[test]
    fn drawn_schedules_keep_the_budget() {
        let every: Vec<&str> = faults::registry::all().iter().map(|fault| fault.name()).collect();
        let few = ["kill", "partition", "pause"];
        for (nodes, classes) in [(3, &few[..]), (9, &few), (3, &every), (5, &every), (7, &every)] {
            for (seed, seconds) in (0..10).zip([60, 120].into_iter().cycle()) {
                let work = Duration::from_secs(seconds);
                let settings = Settings::new(classes, nodes, work, seed);
                let drawn = schedule(&settings).unwrap();
                let checked = check(&drawn, nodes, &settings.budget);
                assert_eq!(checked, Ok(()), "{nodes} nodes, {seconds} s, seed {seed}");
            }
        }
    }

    #[test]
    fn what_takes_a_majority_together_is_refused() {
        let second = |from: u64, target: &str| {
            written(json!({"id": 2, "fault": "pause", "trigger": {"at": {"ms": from}},
                "duration_ms": 2000, "target": target, "seed": 2}))
        };
        let error = check(&second(2000, "one"), 5, &FIVE).unwrap_err();
        assert_eq!(error, "3 of 5 nodes may be lost at once, at most 2 can be (entries 1, 2)");
        assert_eq!(
            check(&second(3600, "one"), 5, &FIVE),
            Ok(()),
            "one after the other, which has come back"
        );
        assert!(check(&second(3500, "one"), 5, &FIVE).is_err(), "it may still be coming back");
        assert!(check(&second(5000, "majority"), 5, &FIVE).is_err(), "alone it is too much");
    }

    #[test]
    fn nodes_that_are_hit_again_count_once() {
        let again = json!({"id": 2, "fault": "pause", "trigger": {"at": {"ms": 1500}},
            "duration_ms": 1000, "target": "minority", "seed": 2});
        assert!(check(&written(again.clone()), 5, &FIVE).is_err());
        let mut same = again;
        same["same_as"] = json!(1);
        assert_eq!(check(&written(same), 5, &FIVE), Ok(()));
    }

    #[test]
    fn a_fault_that_waits_counts_from_when_it_may_strike() {
        let waits =
            json!({"on-leader-change": {"armed_ms": 2500, "after_ms": 10, "latest_ms": 8000}});
        let schedule = written(json!({"id": 2, "fault": "partition", "trigger": waits,
            "duration_ms": 1000, "target": "leader", "shape": "isolate", "seed": 2}));
        assert!(check(&schedule, 5, &FIVE).is_err());
        assert_eq!(check(&schedule, 7, &Budget { down: 4, ..Budget::majority(7) }), Ok(()));
    }
}

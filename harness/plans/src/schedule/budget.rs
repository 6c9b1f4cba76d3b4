//! Checks that a schedule never affects more nodes than the system claims to survive.
//!
//! Random schedules always pass. A schedule from a file or an edited plan may exceed the budget, and then the cluster
//! may fail without having a bug.

use faults::{Budget, Counting, NodeKind, Schedule, registry};

/// Checks that the schedule stays within `budget` at every moment. The error names the offending entries.
pub(crate) fn check(schedule: &Schedule, nodes: usize, budget: &Budget) -> Result<(), String> {
    budget.check(&schedule.entries, nodes, Counting::Usual)
}

/// Checks the options of each entry, and that the schedule stays within the claim of a kind of node. The faults of a
/// round may overlap without limit if the kind survives the loss of all its nodes.
pub(crate) fn check_claim(
    schedule: &Schedule,
    kind: &NodeKind,
    is_round: bool,
) -> Result<(), String> {
    let nodes = kind.nodes.len();
    let budget = &kind.budget;
    for entry in &schedule.entries {
        let Some(fault) = registry::by_name(&entry.fault) else { continue };
        super::kinds::check_only_kind(fault, kind)
            .and_then(|()| fault.check(entry, nodes, budget))
            .map_err(|why| format!("entry {}: {why}", entry.id))?;
    }
    if is_round && budget.survives_outage(nodes) { Ok(()) } else { check(schedule, nodes, budget) }
}

/// Checks a schedule that starts from a healthy cluster. Such a schedule may take down a majority if the system
/// survives that.
pub(crate) fn check_round(
    schedule: &Schedule,
    nodes: usize,
    budget: &Budget,
) -> Result<(), String> {
    budget.check(&schedule.entries, nodes, Counting::WithOutages)
}

#[cfg(test)]
mod tests {
    use super::check;
    use faults::{Budget, Schedule};
    use serde_json::json;

    const FIVE: Budget = Budget::majority(5);

    fn written(second: serde_json::Value) -> Schedule {
        let first = json!({"id": 1, "fault": "kill", "trigger": {"at": {"ms": 1000}},
            "duration_ms": 2000, "target": "minority", "seed": 1});
        serde_json::from_value(json!({"entries": [first, second]})).unwrap()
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
        assert!(
            check(&written(again.clone()), 5, &FIVE).is_err(),
            "two separate minorities may be too many nodes"
        );

        let mut same = again;
        same["same_as"] = json!(1);
        assert_eq!(check(&written(same), 5, &FIVE), Ok(()));
    }

    #[test]
    fn a_node_that_two_entries_must_hit_counts_once() {
        let checked = |class: &str, nodes: usize, first: &str, second: &str| {
            let mut schedule =
                written(json!({"id": 2, "fault": class, "trigger": {"at": {"ms": 500}},
                "duration_ms": 1000, "target": second, "seed": 2}));
            schedule.entries[0].target = serde_json::from_value(json!(first)).unwrap();
            check(&schedule, nodes, &Budget { down: 1, ..Budget::majority(nodes) })
        };
        assert_eq!(
            checked("pause", 1, "n1", "n1").unwrap_err(),
            "the kill of entry 1 cannot hit n1 before the pause of entry 2 is over"
        );
        let fits = |nodes, first, second| checked("client-cut", nodes, first, second).is_ok();
        assert!(fits(1, "n1", "n1"));
        assert!(fits(1, "n1", "one"));
        assert!(fits(3, "n2", "n2"));
        assert!(!fits(3, "n2", "n3"));
        assert!(!fits(3, "n2", "one"));
    }

    #[test]
    fn a_fault_that_waits_counts_from_when_it_may_strike() {
        let waits =
            json!({"on-leader-change": {"armed_ms": 2500, "after_ms": 10, "latest_ms": 8000}});
        let schedule = written(json!({"id": 2, "fault": "partition", "trigger": waits,
            "duration_ms": 1000, "target": "leader", "shape": "isolate", "seed": 2}));
        assert!(
            check(&schedule, 5, &FIVE).is_err(),
            "with five nodes, the two faults together may exceed the budget"
        );
        assert_eq!(check(&schedule, 7, &Budget { down: 4, ..Budget::majority(7) }), Ok(()));
    }
}

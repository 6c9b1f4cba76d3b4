//! Tests properties of drawn rounds over many seeds.

use crate::entries::{draw_entries, draw_rounds, plain_entry};
use faults::{
    Budget, Entry, Intensity, Link, Load, PartitionShape, Random, Schedule, ScheduleError,
    ScheduleSettings, Target, Trigger, UNCOUNTED_END, registry,
};
use history::NodeId;
use serde_json::json;
use std::assert_matches;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

const ALL: [&str; 3] = ["partition", "kill", "pause"];
const EVERY: [&str; 10] = [
    "partition",
    "kill",
    "pause",
    "slow",
    "flap",
    "unreachable",
    "client-cut",
    "membership",
    "transfer",
    "snapshot",
];

fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

fn drawn(classes: &[&str], nodes: usize, work: u64, seed: u64) -> (ScheduleSettings, Vec<Entry>) {
    let settings = ScheduleSettings::new(classes, nodes, seconds(work), seed);
    let entries = draw_entries(&settings);
    (settings, entries)
}

/// Checks the rounds of many seeds for each relevant combination of settings.
fn each(mut check: impl FnMut(&ScheduleSettings, &Schedule)) {
    let sets: [&[&str]; 7] = [
        &EVERY,
        &ALL,
        &["partition"],
        &["kill"],
        &["pause"],
        &["kill", "pause"],
        &["pause", "partition"],
    ];
    for (classes, nodes) in
        sets.into_iter().flat_map(|set| [2, 3, 4, 5, 7].map(|nodes| (set, nodes)))
    {
        for (seed, work) in (0..5).zip([5, 10, 20, 30, 60].into_iter().cycle()) {
            // Two nodes are too few for some classes.
            let nodes = if classes == EVERY { nodes.max(3) } else { nodes };
            let mut settings = ScheduleSettings::new(classes, nodes, seconds(work), seed);
            // A system that survives an outage also gets rounds without a majority.
            settings.budget.crash = settings.budget.down;
            for round in draw_rounds(&settings) {
                check(&settings, &round.schedule);
            }
        }
    }
}

/// Returns how much of the system an entry disables.
fn load(entry: &Entry, settings: &ScheduleSettings) -> Load {
    let fault = registry::by_name(&entry.fault).expect("drawn from the registry");
    fault.load(entry, settings.nodes, &settings.budget)
}

/// Returns the id of the entry that originally chose the nodes of `entry`, by following `same_as`.
fn chooser(entry: &Entry, schedule: &Schedule) -> u64 {
    match entry.same_as {
        Some(earlier) => chooser(&schedule.entries[earlier as usize - 1], schedule),
        None => entry.id,
    }
}

fn is_alone(class: &str) -> bool {
    !registry::by_name(class).expect("drawn from the registry").class().several_at_once
}

#[test]
fn the_budget_is_kept_at_every_moment() {
    each(|settings, schedule| {
        for at in schedule.entries.iter().map(|entry| entry.trigger.earliest()) {
            let active: Vec<&Entry> = schedule
                .entries
                .iter()
                .filter(|entry| entry.trigger.earliest() <= at && at < entry.latest_end())
                .collect();

            // The last moments of a partition do not count towards the budget.
            let counted = active.iter().filter(|entry| {
                let edge = UNCOUNTED_END.min(entry.duration / 2);
                entry.shape.is_none() || at < entry.latest_end() - edge
            });
            let is_outage = |entry: &&Entry| load(entry, settings) == Load::Outage;
            let outage = active.iter().any(is_outage);
            assert!(!outage || active.len() == 1, "{settings:?}\n{active:#?}");

            // Nodes shared by several faults count only once.
            let mut groups: BTreeMap<u64, usize> = BTreeMap::new();
            for entry in counted {
                let group = groups.entry(chooser(entry, schedule)).or_default();
                *group = load(entry, settings).nodes().max(*group);
            }
            let total: usize = groups.values().sum();
            assert!(total <= settings.budget.down, "{total} at {at:?}: {settings:?}\n{active:#?}");

            let alone = active.iter().map(|e| e.fault.as_str()).filter(|class| is_alone(class));
            let classes: BTreeSet<&str> = alone.clone().collect();
            assert_eq!(classes.len(), alone.count(), "{settings:?}\n{active:#?}");
        }
    });
}

#[test]
fn entries_are_numbered_and_last_as_long_as_they_should() {
    each(|settings, schedule| {
        for (entry, id) in schedule.entries.iter().zip(1..) {
            assert_eq!(entry.id, id);
            // Times are whole milliseconds, so they round-trip through JSON exactly.
            let text = serde_json::to_string(entry).unwrap();
            assert_eq!(entry, &serde_json::from_str(&text).unwrap());
            let longest = (settings.work / 2).max(seconds(3));
            assert!((Duration::from_millis(1)..=longest).contains(&entry.duration), "{entry:?}");
            assert_eq!(entry.fault == "partition", entry.shape.is_some() && entry.heal.is_some());
            if let Trigger::OnLeaderChange { armed, after, latest } = entry.trigger {
                assert!(armed + after < latest);
            }
        }
    });
}

/// Every network fault that is drawn can be played.
#[test]
fn what_is_drawn_is_accepted() {
    let classes = ["partition", "slow", "flap", "unreachable", "client-cut"];
    for (nodes, seed) in [2, 3, 4, 5, 7].into_iter().flat_map(|n| (0..5).map(move |s| (n, s))) {
        let (settings, entries) = drawn(&classes, nodes, 60, seed);
        for entry in &entries {
            let fault = registry::by_name(&entry.fault).unwrap();
            assert_eq!(fault.check(entry, nodes, &settings.budget), Ok(()), "{entry:?}");
        }
    }
}

#[test]
fn what_makes_no_sense_is_refused_by_its_class() {
    let entry = |fault: &str, shape: Option<PartitionShape>, how: serde_json::Value| Entry {
        shape,
        how,
        ..plain_entry(fault, Target::One, 0, 1000)
    };
    let check = |entry: &Entry| {
        registry::by_name(&entry.fault).unwrap().check(entry, 5, &Budget::majority(5))
    };
    let split =
        |side: &[&str]| entry("partition", Some(PartitionShape::Split), json!({ "side": side }));

    assert_eq!(check(&split(&["n1", "n4"])), Ok(()));
    assert_eq!(check(&split(&["n1", "n2", "n4"])), Ok(()), "the other side is the smaller one");
    assert!(check(&split(&["n6"])).unwrap_err().contains("no n6 among 5 nodes"));
    assert!(check(&split(&[])).unwrap_err().contains("names one `side`"));
    let all = split(&["n1", "n2", "n3", "n4", "n5"]);
    assert!(check(&all).unwrap_err().contains("1 to 2 nodes"));

    for (fault, how) in [
        ("partition", json!({"accept": "refuse"})),
        ("partition", json!({"hang": true})),
        ("pause", json!({"alone_percent": 91})),
        ("pause", json!({"alone": 10})),
        ("slow", json!(null)),
        ("flap", json!({"held_ms": 1, "free_ms": 100})),
        ("unreachable", json!({"accept": "serve"})),
        ("client-cut", json!({"whom": "some"})),
    ] {
        assert!(check(&entry(fault, None, how.clone())).is_err(), "{fault} {how}");
    }
}

/// In a majorities ring, a node may hear a majority without being heard by it. Such a node cannot lead.
#[test]
fn drawn_rings_leave_a_node_that_can_lead() {
    let mut rings = 0;
    for (nodes, seed) in (3..=7).flat_map(|nodes| (0..10).map(move |seed| (nodes, seed))) {
        let names: Vec<NodeId> = (1..=nodes).map(NodeId).collect();
        let (_, entries) = drawn(&["partition"], names.len(), 60, seed);
        let is_ring = |entry: &&Entry| entry.shape == Some(PartitionShape::MajoritiesRing);
        for entry in entries.iter().filter(is_ring) {
            let cut = PartitionShape::MajoritiesRing.links(&names, &[], &mut Random::new(seed, 1));
            let reach = |origin: &NodeId| {
                let both = |other: &&NodeId| {
                    !cut.contains(&Link::new(*origin, **other))
                        && !cut.contains(&Link::new(**other, *origin))
                };
                names.iter().filter(both).count()
            };
            assert!(
                names.iter().any(|origin| reach(origin) > names.len() / 2),
                "{nodes}: {entry:?}"
            );
            rings += 1;
        }
    }
    assert!(rings > 10, "{rings}");
}

#[test]
fn intensities_say_how_dense_a_class_is() {
    let share = |intensity: Intensity| {
        let mut settings = ScheduleSettings::new(&ALL, 5, seconds(1800), 7);
        settings.intensities.insert("kill".to_owned(), intensity);
        let rounds = draw_rounds(&settings);
        1000 * rounds.iter().filter(|round| round.name == "kill").count() / rounds.len()
    };
    let [rare, usual, dense] = Intensity::ALL.map(share);
    assert!(rare < usual && usual < dense, "{rare} {usual} {dense}");
}

#[test]
fn one_seed_gives_the_same_rounds_if_the_system_does_the_same() {
    let (settings, first) = drawn(&ALL, 5, 30, 7);
    assert_eq!(first, draw_entries(&settings));
    assert_ne!(first, drawn(&ALL, 5, 30, 8).1);
    let (_, other_order) = drawn(&["pause", "partition", "kill", "kill"], 5, 30, 7);
    assert_eq!(first, other_order, "the order in which classes are named means nothing");
    let text = serde_json::to_string(&first).unwrap();
    assert_eq!(
        first,
        serde_json::from_str::<Vec<Entry>>(&text).unwrap(),
        "and it survives its file"
    );
}

#[test]
fn what_cannot_bite_is_refused() {
    let error = |classes: &[&str], nodes, work| {
        ScheduleSettings::new(classes, nodes, Duration::from_millis(work), 1).check().unwrap_err()
    };

    assert_eq!(
        error(&["partition"], 1, 30_000).to_string(),
        "`partition` would have no effect: a cluster of one node has no link to cut"
    );
    assert_eq!(error(&["partitoin"], 5, 30_000).to_string(), "unknown fault `partitoin`");

    let none = ScheduleSettings {
        budget: Budget::default(),
        ..ScheduleSettings::new(&["kill"], 5, seconds(30), 1)
    };
    assert_matches!(none.check().unwrap_err(), ScheduleError::CannotBite { .. });
    assert_eq!(draw_rounds(&ScheduleSettings::new(&[], 5, seconds(30), 1)), []);
    assert_eq!(drawn(&["kill"], 1, 5, 1).1[0].fault, "kill", "one node can be killed");
}

#[test]
fn classes_keep_their_places_and_are_found_by_name() {
    let names: Vec<&str> = registry::all().iter().map(|fault| fault.name()).collect();
    assert!(names.starts_with(&EVERY), "they keep their places: {names:?}");
    assert!(registry::by_name("kill").unwrap().class().about.contains("does not test fsync"));
    assert!(registry::by_name("latency").is_none());
}

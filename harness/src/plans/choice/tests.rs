//! Tests which classes and sizes the seeds choose, and the resulting schedules.

use super::{deal, nodes, some_of_all};
use crate::plans::budget;
use crate::values::seed::Seed;
use faults::{Entry, PartitionShape, Schedule, Settings, Target, Trigger};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Twice the longest election timeout of the reference cluster.
const TWO_ELECTIONS: Duration = Duration::from_millis(1200);

/// Returns the classes that the reference cluster can be given.
fn all() -> Vec<String> {
    let classes = faults::registry::all().iter();
    let classes = classes.filter(|fault| {
        !fault.needs_packets() && !fault.needs_shards() && fault.name() != "truncate"
    });
    classes.map(|fault| fault.name().to_owned()).collect()
}

#[test]
fn consecutive_seeds_share_out_all_values() {
    for (length, count) in [(1, 1), (6, 1), (13, 4), (13, 5), (4, 9), (0, 3)] {
        let values: Vec<usize> = (0..length).collect();
        let seeds = length.div_ceil(count.min(length).max(1)) as u64;
        for round in 0..20 {
            let seeds = round * seeds..(round + 1) * seeds;
            let dealt = seeds.flat_map(|seed| deal(&values, count, Seed(seed), 0));
            assert_eq!(dealt.collect::<BTreeSet<_>>().len(), length, "{length} {count}");
        }
    }
    assert_eq!(deal(&[1, 2, 3], 1, Seed(u64::MAX), 0).len(), 1);
}

#[test]
fn a_run_of_all_has_the_core_classes_and_as_many_others_as_fit() {
    let mut played = BTreeSet::new();
    for seed in 0..(all().len() as u64 - 7).div_ceil(3) {
        let (chosen, left) = some_of_all(all(), Duration::from_secs(30), Seed(seed));
        assert_eq!((chosen.len(), left.len()), (10, all().len() - 10));
        for core in ["partition", "kill", "pause", "power-loss", "slow", "transfer", "snapshot"] {
            assert!(chosen.contains(&core.to_owned()), "{core}");
        }
        assert_eq!(left[0].reason, "30s is enough for 10 classes; other seeds play these");
        played.extend(chosen);
    }
    assert_eq!(played.len(), all().len(), "consecutive runs play every class");
    let (chosen, left) =
        some_of_all(all(), super::TIME_PER_CLASS * u32::try_from(all().len()).unwrap(), Seed(1));
    assert_eq!((chosen.len(), left.len()), (all().len(), 0));
}

#[test]
fn half_of_all_clusters_have_five_nodes() {
    let sizes: Vec<u16> = (0..60).filter_map(|seed| nodes(Seed(seed), |_| true)).collect();
    let count = |size| sizes.iter().filter(|one| **one == size).count();
    assert_eq!([3, 4, 5, 6].map(count), [10, 10, 30, 10]);
    assert!((0..60).all(|seed| nodes(Seed(seed), |size| size < 4) == Some(3)));
    assert_eq!(nodes(Seed(1), |_| false), None);
}

/// Draws the schedule of `harness run --faults all --time 30s`, for a system and a machine that allow every class.
fn drawn(seed: u64) -> (Settings, Schedule) {
    let (time, seed) = (Duration::from_secs(30), Seed(seed));
    let nodes = usize::from(nodes(seed, |_| true).unwrap());
    let every = all().into_iter().filter(|class| class != "message").collect();
    let (classes, _) = some_of_all(every, time, seed);
    let classes: Vec<&str> = classes.iter().map(String::as_str).collect();
    let settings = Settings::new(&classes, nodes, time, seed.derive("schedule"));
    let schedule = faults::schedule(&settings).unwrap();
    (settings, schedule)
}

/// Returns whether the entry separates the leader from a majority in both directions.
fn cuts_leader_off(entry: &Entry) -> bool {
    let shapes = [PartitionShape::Isolate, PartitionShape::Halves, PartitionShape::MinorityThird];
    entry.target == Target::Leader && entry.shape.is_some_and(|shape| shapes.contains(&shape))
}

#[test]
fn schedules_of_all_classes_cut_the_leader_off_for_long_enough() {
    const RUNS: usize = 300;
    let mut lengths = Vec::new();
    for seed in 0..RUNS as u64 {
        let (settings, schedule) = drawn(seed);
        let checked = budget::check(&schedule, settings.nodes, &settings.budget);
        assert_eq!(checked, Ok(()), "seed {seed}");
        let cuts = schedule.entries.iter().filter(|entry| cuts_leader_off(entry));
        let cuts: Vec<Duration> = cuts.map(|entry| entry.duration).collect();
        assert!(cuts.iter().any(|length| *length > TWO_ELECTIONS), "seed {seed}: {schedule:#?}");
        lengths.extend(cuts);
    }
    lengths.sort_unstable();
    let (cuts, length) = (lengths.len(), lengths[lengths.len() / 2]);
    let found = format!("{cuts} cuts of the leader in {RUNS} runs, median length {length:?}");
    assert!(cuts >= RUNS * 5 / 2 && length >= Duration::from_millis(1500), "{found}");
}

#[test]
fn fifty_schedules_play_each_class_and_combine_faults() {
    let mut count: BTreeMap<String, usize> = BTreeMap::new();
    let mut add = |name: &str| *count.entry(name.to_owned()).or_default() += 1;
    for seed in 0..50 {
        let (_, schedule) = drawn(seed);
        for entry in &schedule.entries {
            add(&entry.fault);
            let facts = [
                (matches!(entry.trigger, Trigger::OnLeaderChange { .. }), "(after a change)"),
                (entry.same_as.is_some(), "(the same node again)"),
                (entry.shape == Some(PartitionShape::NoMajority), "(no majority)"),
                (entry.how.get("together").is_some(), "(paused together)"),
            ];
            facts.iter().filter(|(holds, _)| *holds).for_each(|(_, name)| add(name));
        }
    }
    let others = all().into_iter().filter(|class| class != "message").map(|class| (class, 10));
    let more = [
        ("partition", 150),
        ("kill", 75),
        ("pause", 75),
        ("(after a change)", 75),
        ("(the same node again)", 45),
        ("(no majority)", 15),
        ("(paused together)", 4),
    ];
    let more = more.map(|(name, least)| (name.to_owned(), least));
    for (name, least) in others.chain(more) {
        assert!(count.get(&name).is_some_and(|count| *count >= least), "{name}: {count:#?}");
    }
}

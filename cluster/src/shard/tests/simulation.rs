//! Whole clusters in the simulator: correct ones keep their promises, and every bug breaks one.

use std::collections::BTreeMap;

use crate::bug::{Bugs, LayerBug};
use crate::shard::simulator::{episodes, simulate};

#[test]
fn correct_clusters_keep_their_promises_under_every_fault() {
    let mut counts = BTreeMap::<_, u64>::new();
    for (nodes, shards, seconds) in [(5, 4, 900), (3, 2, 240), (1, 3, 120)] {
        for plan in episodes(1, nodes, shards, seconds, Bugs::NONE) {
            let outcome = simulate(&plan);
            assert_eq!(outcome.violation, None, "{plan:?}");
            outcome.counts.into_iter().for_each(|(what, n)| *counts.entry(what).or_default() += n);
        }
    }

    for what in [
        "transactions",
        "answers replayed",
        "refusals",
        "unknown outcomes",
        "splits and moves",
        "changes of voters",
        "snapshots received",
        "writes lost in crashes",
    ] {
        assert!(counts.get(what).is_some_and(|count| *count >= 10), "too few {what}: {counts:?}");
    }
}

#[test]
fn a_seed_determines_an_episode() {
    let run = |seed| episodes(seed, 5, 4, 15, Bugs::NONE).map(|p| simulate(&p)).collect::<Vec<_>>();
    assert_eq!(run(7), run(7));
    assert_ne!(run(7), run(8));
}

#[test]
fn every_bug_of_the_shards_is_found() {
    use LayerBug::*;
    for bug in [
        LockReleasedEarly,
        ReadPassesPrepare,
        PrepareNotDurable,
        ShardAbortsAlone,
        MovedRangeServes,
        SplitDropsSessions,
        HandoverSkipsLocks,
        HandoverMissesChanges,
        PreparedStaysLocked,
    ] {
        let mut outcomes =
            episodes(1, 5, 4, 6000, Bugs::NONE.with_layer(bug)).map(|p| simulate(&p));
        let found = (0..).zip(&mut outcomes).find(|(_, outcome)| outcome.violation.is_some());
        let (episode, found) = found.unwrap_or_else(|| panic!("{bug} is not found"));
        println!("{bug}: episode {episode}");

        assert!(found.triggered > 0, "{bug}: {found:?}");
        let is_stuck = found.violation.unwrap().promise == "recovery";
        assert_eq!(is_stuck, bug == PreparedStaysLocked, "{bug}");
    }
}

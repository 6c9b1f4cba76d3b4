//! Tests which classes and sizes the seeds choose.

use super::{deal, nodes, some_of_all};
use records::values::seed::Seed;
use std::collections::BTreeSet;
use std::time::Duration;

/// Returns the classes that the reference cluster can be given outside fast rounds.
fn all() -> Vec<String> {
    let classes = faults::registry::all().iter();
    let classes = classes.filter(|fault| {
        !fault.class().needs_packets
            && fault.class().power != faults::Capability::Shards
            && !["message", "truncate", "upgrade"].contains(&fault.name())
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

    assert_eq!(
        deal(&[1, 2, 3], 1, Seed(u64::MAX), 0).len(),
        1,
        "the largest seed does not overflow"
    );
}

#[test]
fn a_run_of_all_has_the_core_classes_and_as_many_others_as_fit() {
    let mut played = BTreeSet::new();
    for seed in 0..(all().len() as u64 - 7).div_ceil(3) {
        let (chosen, left) = some_of_all(all(), &[], false, Duration::from_secs(60), Seed(seed));
        assert_eq!(
            (chosen.len(), left.len()),
            (10, all().len() - 10),
            "60 s fit ten classes: the seven core classes and three others"
        );
        for core in ["partition", "kill", "pause", "power-loss", "slow", "transfer", "snapshot"] {
            assert!(chosen.contains(&core.to_owned()), "{core}");
        }
        assert_eq!(
            left[0].reason,
            "1m has room for only 10 of the classes; a longer `--time` tests more"
        );
        played.extend(chosen);
    }

    assert_eq!(played.len(), all().len(), "consecutive runs play every class");

    let (chosen, left) = some_of_all(
        all(),
        &[],
        false,
        super::TIME_PER_CLASS * u32::try_from(all().len()).unwrap(),
        Seed(1),
    );
    assert_eq!(
        (chosen.len(), left.len()),
        (all().len(), 0),
        "with enough time, no class is left out"
    );
}

#[test]
fn a_short_run_keeps_all_core_classes() {
    // 30 s would fit only five classes.
    let (chosen, _) = some_of_all(all(), &[], false, Duration::from_secs(30), Seed(1));
    assert_eq!(
        chosen,
        ["kill", "partition", "pause", "power-loss", "slow", "snapshot", "transfer"]
    );
}

#[test]
fn half_of_all_clusters_have_five_nodes() {
    let sizes: Vec<u16> =
        (0..60).filter_map(|seed| nodes(super::SIZES, Seed(seed), |_| true)).collect();
    let count = |size| sizes.iter().filter(|drawn| **drawn == size).count();
    assert_eq!(
        [3, 4, 5, 6].map(count),
        [10, 10, 30, 10],
        "the sizes come up as often as `SIZES` lists them"
    );
    assert!(
        (0..60).all(|seed| nodes(super::SIZES, Seed(seed), |size| size < 4) == Some(3)),
        "3 is the only size that is allowed"
    );
    assert_eq!(nodes(super::SIZES, Seed(1), |_| false), None, "no size is allowed");
}

#[test]
fn nodes_that_use_udp_always_get_the_faults_of_packets() {
    let available = [all(), vec!["packet-loss".to_owned()]].concat();
    let seeds_with_loss = |uses_udp| {
        let time = Duration::from_secs(40);
        let chosen =
            (0..20).map(|seed| some_of_all(available.clone(), &[], uses_udp, time, Seed(seed)));
        chosen.filter(|(classes, _)| classes.iter().any(|class| class == "packet-loss")).count()
    };
    // Without UDP, `packet-loss` competes with the other classes, and only a few of the 20 seeds draw it.
    assert!(seeds_with_loss(true) == 20 && seeds_with_loss(false) < 5);
}

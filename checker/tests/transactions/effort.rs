//! Tests that large histories of a store with snapshot isolation are decided in few steps.

#[path = "../../examples/snapshots/store.rs"]
mod store;

use checker::transactions::{AnomalyKind, Level, check};
use checker::{Limits, Verdict};
use store::{Settings, simulate, with_times, without_times};

const SETTINGS: Settings =
    Settings { transactions: 1_500, sessions: 25, keys: 1_000, operations: 8, lag: 0, seed: 1 };
const LIMITS: Limits = Limits { steps: 2_000_000, bytes: 1 << 30 };

#[test]
fn a_named_level_is_decided_with_and_without_times() {
    for is_hot in [false, true] {
        let transactions = simulate(&SETTINGS, is_hot);
        for history in [with_times(&transactions), without_times(&transactions)] {
            for level in [Level::SnapshotIsolation, Level::Causal, Level::ReadAtomic] {
                let report = check(&history, &[level], LIMITS, &|| false);
                assert_eq!(report.levels[0].ruling, Verdict::Valid, "{level}, hot: {is_hot}");
            }
        }
    }
}

/// Snapshots of a replica may lack the earlier commits of their own session.
#[test]
fn old_snapshots_are_decided_with_and_without_times() {
    let transactions = simulate(&Settings { lag: 200, ..SETTINGS }, false);
    for history in [with_times(&transactions), without_times(&transactions)] {
        let levels = [Level::SnapshotIsolation, Level::StrongSessionSnapshotIsolation];
        let report = check(&history, &levels, Limits { steps: 5_000_000, ..LIMITS }, &|| false);
        assert_eq!(
            [0, 1].map(|level| report.levels[level].ruling),
            [Verdict::Valid, Verdict::Invalid]
        );
    }
}

/// One read of the hottest key returns the value that its session read long before.
#[test]
fn a_stale_read_has_a_short_proof_without_times() {
    let mut transactions = simulate(&SETTINGS, true);
    let own = transactions.iter_mut().filter(|transaction| transaction.session == 0);
    let ops = own.flat_map(|transaction| &mut transaction.ops);
    let mut reads: Vec<_> = ops.filter(|op| !op.is_write && op.key == 0).collect();
    reads.last_mut().expect("a read").value = reads[2].value;
    let level = Level::StrongSessionSnapshotIsolation;
    let report = check(&without_times(&transactions), &[level], LIMITS, &|| false);
    assert_eq!(report.levels[0].ruling, Verdict::Invalid);
    let anomaly = &report.anomalies[0];
    assert_ne!(anomaly.kind, AnomalyKind::CyclicVersions);
    assert!(anomaly.transactions.len() <= 8, "{anomaly:?}");
}

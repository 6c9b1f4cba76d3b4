//! Tests the checker for transactions.

mod api;
mod effort;
mod explanations;
mod files;
mod models;
mod oracle;
mod published;
mod random;
mod recorded;
mod sentences;

use checker::transactions::{Anomaly, AnomalyKind, DataType, Level, Report, check};
use checker::{Limits, Verdict};
use random::Random;
use recorded::Recorded;

/// Returns the number in an environment variable.
fn setting(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |text| text.parse().expect("a whole number"))
}

/// Compares the verdicts on random histories with those of the brute-force oracle.
///
/// Returns how many histories violate each level. `ORACLE_HISTORIES` is the number of histories,
/// and `ORACLE_SEED` the first seed.
fn compare(data_type: DataType) -> String {
    let first = setting("ORACLE_SEED", 0);
    let mut broken = [0; Level::ALL.len()];
    for seed in first..first + setting("ORACLE_HISTORIES", 1_000) {
        let recorded = random::record(&mut Random(seed), data_type);
        let report = check(&recorded.history(), &Level::ALL, Limits::default(), &|| false);
        for (found, broken) in report.levels.iter().zip(&mut broken) {
            let expected = match oracle::satisfies(&recorded, found.level) {
                Some(true) => Verdict::Valid,
                Some(false) => Verdict::Invalid,
                None => continue,
            };
            let level = found.level;
            assert_eq!(found.ruling, expected, "seed {seed}, {level}: {recorded:?}\n{report:?}");
            *broken += u32::from(found.ruling == Verdict::Invalid);
        }
        proofs_stand_alone(&recorded, &report, seed);
    }
    assert!(broken.iter().skip(1).any(|count| *count > 0), "all histories were valid");
    format!("violations by level: {broken:?}")
}

/// Checks that each anomaly is still found when the history is restricted to the transactions of
/// its proof.
fn proofs_stand_alone(recorded: &Recorded, report: &Report, seed: u64) {
    let contradict = |anomaly: &Anomaly| anomaly.kind == AnomalyKind::IncompatibleOrder;
    // If reads contradict each other, a different read may be the longest in the smaller history.
    let has_order = !report.anomalies.iter().any(contradict);
    for anomaly in &report.anomalies {
        let part = recorded.only(&anomaly.transactions);
        let level = if has_order { anomaly.rules_out } else { Level::StrictSerializable };
        let again = check(&part.history(), &[level], Limits::default(), &|| false);
        let verdict = again.levels[0].ruling;
        assert_eq!(
            verdict,
            Verdict::Invalid,
            "seed {seed}: {anomaly:?} is not in {part:?}\nof {recorded:?}"
        );
    }
}

#[test]
fn lists_agree_with_the_oracle() {
    println!("{}", compare(DataType::List));
}

#[test]
fn registers_agree_with_the_oracle() {
    println!("{}", compare(DataType::Register));
}

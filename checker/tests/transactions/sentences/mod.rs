//! Tests on random histories that every sentence of a proof follows from its counterexample, and
//! that the names of the anomalies agree with the levels.
//!
//! The test reads the sentences as a user would, and looks up each claim in the recorded
//! transactions. It uses nothing of the checker's proof except the set of transactions.
//! `PROOF_HISTORIES` is the number of histories of each data type, and `PROOF_SEED` the first seed.

mod cycles;
mod facts;
mod operations;

use crate::random::{self, Random};
use crate::recorded::Recorded;
use checker::transactions::{Anomaly, DataType, Level, Names, Report, check_with_cases};
use checker::{Limits, Verdict};
use facts::Counterexample;
use std::collections::BTreeMap;

/// Returns whether a level forbids all anomalies with this name, as Adya and Elle define them.
fn forbids(level: Level, name: &str) -> bool {
    let (kind, order) = match name.rsplit_once('-') {
        Some((kind, "process")) => (kind, Level::StrongSessionReadUncommitted),
        Some((kind, "realtime")) => (kind, Level::StrongReadUncommitted),
        _ => (name, Level::ReadUncommitted),
    };
    let isolation = match kind {
        "G0" | "duplicate-elements" | "unwritten-value" | "cyclic-versions" => {
            Level::ReadUncommitted
        }
        "G1a" | "G1b" | "G1c" | "dirty-update" | "incompatible-order" | "future-read" => {
            Level::ReadCommitted
        }
        "internal" => Level::ReadAtomic,
        "lost-update" | "G-single-item" | "G-nonadjacent-item" => Level::SnapshotIsolation,
        "G2-item" => Level::Serializable,
        _ => panic!("no level forbids {name}"),
    };
    level.implies(isolation) && level.implies(order)
}

fn check_names(report: &Report) -> Result<(), String> {
    for found in &report.levels {
        let level = found.level;
        if let Some(anomaly) = found.anomaly.map(|place| &report.anomalies[place]) {
            // These two levels forbid only some cycles with one `rw` step. `cycles` checks which.
            let is_special = matches!(anomaly.rules_out, Level::ReadAtomic | Level::Causal)
                && level.implies(anomaly.rules_out)
                && anomaly.name().starts_with("G-single-item");
            if !forbids(level, &anomaly.name()) && !is_special {
                return Err(format!("{level} does not forbid {}", anomaly.name()));
            }
        }
        let mut names = report.anomalies.iter().map(Anomaly::name);
        if let Some(name) =
            names.find(|name| found.ruling != Verdict::Invalid && forbids(level, name))
        {
            return Err(format!("{level} is not violated, although it forbids {name}"));
        }
    }
    Ok(())
}

/// Checks the report on `levels`, and counts its proofs by their number of cases.
fn check_proofs(
    recorded: &Recorded,
    levels: &[Level],
    counts: &mut BTreeMap<usize, u32>,
) -> Result<Report, String> {
    let (report, cases) =
        check_with_cases(&recorded.history(), levels, Limits::default(), &|| false);
    check_names(&report)?;

    let names = Names {
        data_type: recorded.data_type,
        transaction: &|txn| format!("T{txn}"),
        key: &|key| format!("k{key}"),
        value: &|_, value| value.to_string(),
    };

    for anomaly in &report.anomalies {
        let text = cases.explain(anomaly, &names).join(" ");
        let sentences: Vec<_> = text.trim_end_matches('.').split(". ").collect();
        let part = Counterexample { recorded, transactions: &anomaly.transactions };
        let checked = match sentences[..] {
            [only] => operations::check(&part, only).map(|()| 0),
            _ => cycles::check(&part, &sentences, &anomaly.name(), anomaly.rules_out),
        };
        let context = |why| format!("{why}\n{} of {:?}: {text}", anomaly.name(), part.transactions);
        *counts.entry(checked.map_err(context)?).or_default() += 1;
    }

    Ok(report)
}

fn check_random(data_type: DataType) -> BTreeMap<usize, u32> {
    let first = crate::setting("PROOF_SEED", 0);
    let mut counts = BTreeMap::new();
    let mut failures = Vec::new();
    for seed in first..first + crate::setting("PROOF_HISTORIES", 3_000) {
        let random = &mut Random(seed);
        let record = if seed % 2 == 0 { random::record } else { random::record_tangled };
        let recorded = record(random, data_type);
        let named = random.below(Level::ALL.len());
        let checked = check_proofs(&recorded, &Level::ALL, &mut counts).and_then(|table| {
            let alone = check_proofs(&recorded, &Level::ALL[named..=named], &mut counts)?;
            let agrees = alone.levels[0].ruling == table.levels[named].ruling;
            agrees.then_some(()).ok_or(format!("{alone:?} disagrees with {table:?}"))
        });
        failures.extend(checked.err().map(|why| format!("seed {seed}: {why}{recorded:?}")));
    }
    let count = failures.len();
    failures.sort_by_key(String::len);
    assert!(count == 0, "{count} histories fail:\n{}", failures[..count.min(6)].join("\n\n"));
    counts
}

#[test]
fn proofs_about_lists_are_true() {
    let counts = check_random(DataType::List);
    println!("proofs by their number of cycles: {counts:?}");
    assert!(counts.contains_key(&1), "no proof had a cycle");
}

#[test]
fn proofs_about_registers_are_true() {
    let counts = check_random(DataType::Register);
    println!("proofs by their number of cycles: {counts:?}");
    assert!(counts.contains_key(&2), "no proof had two cases");
}

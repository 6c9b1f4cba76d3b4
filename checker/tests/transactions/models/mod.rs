//! Tests the models between the levels: beside brute-force oracles, and on stores that keep exactly one model.

mod isolation;
mod sessions;
mod stores;

use crate::random::{self, Random};
use crate::recorded::{Op, Recorded};
use crate::setting;
use checker::transactions::{
    DataType, History, Level, Model, Outcome, Proof, Undecided, check, check_model,
};
use checker::{Halt, Limits, Verdict};
use std::collections::BTreeMap;
use std::time::Instant;
use stores::{Design, Size};

/// In each row, a name implies the next, and allows fewer histories.
const IMPLICATIONS: [&[&str]; 10] = [
    &["serializable", "update-serializable", "forward-consistent-view"],
    &[
        "snapshot-isolation",
        "consistent-view",
        "monotonic-view",
        "monotonic-atomic-view",
        "read-committed",
    ],
    &["snapshot-isolation", "monotonic-snapshot-read", "monotonic-view"],
    &["snapshot-isolation", "prefix", "causal-cerone", "read-atomic", "monotonic-atomic-view"],
    &["parallel-snapshot-isolation", "update-atomic", "cursor-stability", "read-committed"],
    &["parallel-snapshot-isolation", "causal-cerone"],
    &["causal", "pram", "read-your-writes"],
    &["pram", "monotonic-reads"],
    &["pram", "monotonic-writes"],
    &["causal", "writes-follow-reads"],
];

/// Returns whether a level or a model holds. For a model, also checks that each proof stands alone.
fn holds(recorded: &Recorded, history: &History, name: &str) -> bool {
    let Some(model) = Model::from_name(name) else {
        let level = Level::from_name(name).expect("a level");
        return check(history, &[level], Limits::default(), &|| false).levels[0].ruling
            != Verdict::Invalid;
    };

    let report = check_model(history, model, Limits::default(), &|| false);
    assert_ne!(report.ruling, Verdict::Unknown, "{name}: {:?}", report.undecided);

    for anomaly in
        report.anomalies.iter().filter(|anomaly| anomaly.rules_out == model.stronger_level())
    {
        let part = recorded.only(&anomaly.transactions);
        let again = check_model(&part.history(), model, Limits::default(), &|| false);
        // If lists disagree, another one may be the longest in the smaller history.
        assert!(
            again.ruling == Verdict::Invalid || report.anomalies.len() > 1,
            "{name}: {anomaly:?} is not in {part:?}"
        );
        assert!(
            anomaly.transactions.len() <= 30,
            "{name}: {} transactions",
            anomaly.transactions.len()
        );
        if let Proof::Cycle(steps) = &anomaly.proof {
            let mut pairs = steps.iter().zip(steps.iter().cycle().skip(1));
            assert!(
                pairs.all(|(step, next)| step.to == next.from && step.from != step.to),
                "{name}: {steps:?}"
            );
        }
    }

    report.ruling == Verdict::Valid
}

/// Records transactions that each see some of the earlier ones, so that their views may fork.
fn record_forked(random: &mut Random, data_type: DataType) -> Recorded {
    let keys = 2 + random.below(2) as u32;
    let mut recorded = random::timeline(random, data_type, keys, 4..7);
    recorded.transactions.truncate(6);
    recorded.events.truncate(12);

    let has_gaps = random.percent(15);
    let has_roles = random.percent(50);
    let mut order = Vec::from_iter(0..recorded.transactions.len());
    order.sort_by_cached_key(|txn| txn + random.below(4));

    let mut writes = Vec::<(usize, u32, u32)>::new();
    for (place, txn) in order.into_iter().enumerate() {
        let transaction = &mut recorded.transactions[txn];
        let visible = random.below(64) | 1 << txn;
        if has_roles && place < 2 {
            transaction.ops = vec![Op::Write(place as u32, 100 + place as u32)];
        } else if has_roles && random.percent(60) {
            let first = random.below(2) as u32;
            transaction.ops = vec![Op::Read(first, Vec::new()), Op::Read(1 - first, Vec::new())];
        }

        if transaction.outcome == Outcome::Fail {
            continue;
        }
        for op in &mut transaction.ops {
            match op {
                Op::Write(key, value) => writes.push((txn, *key, *value)),
                Op::Read(key, read) => {
                    let mut seen = Vec::from_iter(writes.iter().filter(|write| write.1 == *key));
                    let is_visible = |write: &&(usize, u32, u32)| visible >> write.0 & 1 == 1;
                    seen.truncate(seen.iter().rposition(is_visible).map_or(0, |last| last + 1));
                    if has_gaps {
                        seen.retain(is_visible);
                        seen.sort_by_cached_key(|_| random.percent(20));
                    }
                    let hidden =
                        if data_type == DataType::List { 0 } else { seen.len().saturating_sub(1) };
                    *read = seen[hidden..].iter().map(|write| write.2).collect();
                }
            }
        }
    }
    recorded
}

fn compare(data_type: DataType) {
    let pairs = IMPLICATIONS.iter().flat_map(|row| row.windows(2));
    let mut between = BTreeMap::from_iter(pairs.map(|pair| (pair, 0)));
    let mut found =
        BTreeMap::from_iter(IMPLICATIONS.concat().into_iter().map(|name| (name, false)));

    let first = setting("ORACLE_SEED", 0);
    for seed in first..first + setting("ORACLE_HISTORIES", 1_500) {
        let record = if seed % 3 == 0 { random::record } else { record_forked };
        let recorded = record(&mut Random(seed), data_type);
        let history = recorded.history();
        let executions = isolation::executions(&recorded);
        let is_internal = isolation::is_internally_consistent(&recorded);

        for (name, found) in &mut found {
            *found = holds(&recorded, &history, name);
            let expected = match Model::from_name(name).map(Model::weaker_level) {
                None => continue,
                Some(None) => sessions::satisfies(&recorded, name),
                Some(_) => {
                    executions.iter().any(|execution| execution.satisfies(name, is_internal))
                }
            };
            assert_eq!(*found, expected, "seed {seed}, {name}: {recorded:?}");
        }

        for (pair, count) in &mut between {
            let stronger_holds = found[pair[0]];
            let weaker_holds = found[pair[1]];
            assert!(!stronger_holds || weaker_holds, "seed {seed}, {pair:?}: {recorded:?}");
            *count += u32::from(weaker_holds && !stronger_holds);
        }
    }

    assert!(between.values().all(|count| *count > 0), "some models never differ: {between:?}");
}

#[test]
fn lists_agree_with_the_oracles() {
    compare(DataType::List);
}

#[test]
fn registers_agree_with_the_oracles() {
    compare(DataType::Register);
}

/// Each store, with models that it keeps and the next stronger ones.
const STORES: [(Design, &[&str], &[&str]); 6] = [
    (
        Design::LateStatements,
        &["monotonic-atomic-view", "monotonic-reads"],
        &["read-atomic", "monotonic-view", "cursor-stability", "pram"],
    ),
    (Design::Statements, &["monotonic-snapshot-read", "monotonic-view"], &["consistent-view"]),
    (
        Design::Log,
        &["prefix", "causal-cerone", "writes-follow-reads", "monotonic-writes"],
        &["snapshot-isolation", "update-atomic", "read-your-writes"],
    ),
    (
        Design::Certified,
        &["parallel-snapshot-isolation", "consistent-view", "update-atomic", "cursor-stability"],
        &["snapshot-isolation", "prefix", "update-serializable", "monotonic-snapshot-read"],
    ),
    (Design::SerialUpdates, &["update-serializable"], &["serializable"]),
    (Design::Pipelines, &["pram", "read-your-writes"], &["causal"]),
];

fn size() -> Size {
    let setting = |name, default| setting(name, default) as usize;
    let keys = (setting("STORE_KEYS", 6), setting("STORE_KEY_LIFE", 20));
    Size {
        transactions: setting("STORE_TRANSACTIONS", 1_500),
        partition: setting("STORE_PARTITION", 100),
        keys,
    }
}

#[test]
fn a_store_keeps_its_own_models_and_not_the_next() {
    let mut wrong = Vec::new();
    for (design, kept, broken) in STORES {
        for data_type in [DataType::List, DataType::Register] {
            for seed in 0..setting("STORE_SEEDS", 5) {
                let recorded = stores::record(design, data_type, size(), &mut Random(seed));
                let history = recorded.history();
                for name in kept.iter().chain(broken) {
                    let run = format!("{design:?}, {data_type:?}, seed {seed}, {name}");
                    let start = Instant::now();
                    let is_wrong = holds(&recorded, &history, name) != kept.contains(name);
                    println!("{run}: {:.2} s", start.elapsed().as_secs_f64());
                    wrong.extend(is_wrong.then_some(run));
                }
            }
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

/// The isolation models ignore times. But misleading times make the search withdraw assumptions.
#[test]
fn the_order_of_the_history_does_not_change_a_verdict() {
    for seed in 0..setting("ORACLE_HISTORIES", 1_500) / 15 {
        let random = &mut Random(seed);
        let size = Size { transactions: 30, partition: 5, keys: (3, 100) };
        let recorded =
            stores::record(STORES[seed as usize % 5].0, DataType::Register, size, random);
        let mut shuffled = recorded.clone();
        shuffled.transactions.sort_by_cached_key(|_| random.below(1_000));

        for name in [
            "cursor-stability",
            "monotonic-snapshot-read",
            "prefix",
            "consistent-view",
            "update-serializable",
        ] {
            let [as_recorded, as_shuffled] =
                [&recorded, &shuffled].map(|recorded| holds(recorded, &recorded.history(), name));
            assert_eq!(as_recorded, as_shuffled, "seed {seed}, {name}");
        }
    }
}

#[test]
fn a_limit_leaves_a_model_unknown() {
    let history = stores::record(Design::Log, DataType::List, size(), &mut Random(0)).history();
    let count = history.len() as u64;
    for model in [Model::Prefix, Model::MonotonicWrites] {
        for (limits, halt) in [
            (Limits { steps: 2 * count, ..Limits::default() }, Halt::Steps),
            (Limits { bytes: 200 * count, ..Limits::default() }, Halt::Bytes),
        ] {
            let report = check_model(&history, model, limits, &|| false);
            assert_eq!(
                (report.ruling, report.undecided),
                (Verdict::Unknown, Some(Undecided::Halted(halt)))
            );
        }
    }
}

//! Tests how anomalies in small histories are explained to users.

use crate::recorded::{Event, Op, Recorded, Transaction};
use checker::transactions::{
    Cases, DataType, Level, Names, Outcome, Proof, Reason, Report, Step, check_with_cases,
};
use checker::{Limits, Verdict};

const X: u32 = 0;
const Y: u32 = 1;
const Z: u32 = 2;

fn write(key: u32, value: u32) -> Op {
    Op::Write(key, value)
}

fn read<const N: usize>(key: u32, values: [u32; N]) -> Op {
    Op::Read(key, values.to_vec())
}

/// Checks transactions that are all concurrent.
fn check_concurrent(data_type: DataType, transactions: &[&[Op]]) -> (Report, Cases) {
    let places = 0..transactions.len();
    let recorded = Recorded {
        data_type,
        transactions: (0..)
            .zip(transactions)
            .map(|(process, ops)| Transaction { process, outcome: Outcome::Ok, ops: ops.to_vec() })
            .collect(),
        events: places.clone().map(Event::Invoke).chain(places.map(Event::Complete)).collect(),
    };
    check_with_cases(&recorded.history(), &Level::ALL, Limits::default(), &|| false)
}

/// Returns each anomaly as `name: explanation`.
fn explain(data_type: DataType, (report, cases): &(Report, Cases)) -> Vec<String> {
    let names = Names {
        data_type,
        transaction: &|txn| format!("T{}", txn + 1),
        key: &|key| ["x", "y", "z"][key as usize].to_owned(),
        value: &|_, value| value.to_string(),
    };
    let anomalies = report.anomalies.iter();
    anomalies
        .map(|anomaly| format!("{}: {}", anomaly.name(), cases.explain(anomaly, &names).join(" ")))
        .collect()
}

fn explain_lists(transactions: &[&[Op]]) -> Vec<String> {
    explain(DataType::List, &check_concurrent(DataType::List, transactions))
}

fn explain_registers(transactions: &[&[Op]]) -> Vec<String> {
    explain(DataType::Register, &check_concurrent(DataType::Register, transactions))
}

#[test]
fn wrong_lists_are_named() {
    for (transactions, expected) in [
        (
            &[&[write(X, 1)][..], &[read(X, [1, 1])]][..],
            "duplicate-elements: T2 read x with 1 in it twice.",
        ),
        (
            &[&[write(X, 1)], &[read(X, [1, 2])]],
            "unwritten-value: T2 read 2 from x, but no transaction appended it.",
        ),
        (
            &[&[write(X, 1), read(X, [])], &[read(X, [1])]],
            "internal: T1 appended 1 to x, and then read x as [].",
        ),
        (&[&[write(X, 1), read(X, [])]], "internal: T1 appended 1 to x, and then read x as []."),
        (
            &[&[write(X, 1)], &[read(X, []), read(X, [1])]],
            "internal: T2 read x as [], and then read x as [1].",
        ),
        (
            &[&[write(X, 1)], &[read(X, []), write(X, 2), read(X, [1, 2])]],
            "internal: T2 read x as [], and then read x as [1, 2].",
        ),
        (
            &[&[write(X, 1), write(X, 2)], &[read(X, [2, 1])]],
            "incompatible-order: T1 appended 2 to x after other elements, but T2 read it before them.",
        ),
        (
            &[
                &[write(X, 1)],
                &[write(X, 2)],
                &[write(X, 3)],
                &[read(X, [1, 2, 3])],
                &[read(X, [1, 3])],
            ],
            "incompatible-order: T5 read x as [1, 3], but T4 read it as [1, 2, …].",
        ),
        (&[&[read(X, [1]), write(X, 1)]], "future-read: T1 read 1 from x before it appended it."),
    ] {
        let found = explain_lists(transactions);
        assert!(found.iter().any(|text| text == expected), "{expected}\nis not in {found:#?}");
    }
}

#[test]
fn wrong_registers_are_named() {
    for (transactions, expected) in [
        (
            &[&[write(X, 1)][..], &[read(X, [2])]][..],
            "unwritten-value: T2 read 2 from x, but no transaction wrote it.",
        ),
        (
            &[&[write(X, 1), read(X, [])]],
            "internal: T1 wrote 1 to x, and then read x as its initial value.",
        ),
        (
            &[&[write(X, 1)], &[read(X, []), read(X, [1])]],
            "internal: T2 read x as its initial value, and then read x as 1.",
        ),
        (
            &[&[read(X, []), write(X, 1)], &[read(X, []), write(X, 2)]],
            "lost-update: T1 and T2 read the same version of x, and both wrote to it.",
        ),
    ] {
        let found = explain_registers(transactions);
        assert!(found.iter().any(|text| text == expected), "{expected}\nis not in {found:#?}");
    }
}

/// Each reader saw both writers, and the readers disagree on which wrote `x` last.
#[test]
fn both_orders_of_two_writes_are_refuted() {
    let found = explain_registers(&[
        &[write(X, 1), write(Y, 1)],
        &[write(X, 2), write(Z, 2)],
        &[read(X, [2]), read(Y, [1])],
        &[read(X, [1]), read(Z, [2])],
    ]);
    assert_eq!(
        found,
        [
            "G-single-item: If 1 took effect on x before 2: T4 read x as 1, so it must be ordered before T2, which wrote 2. \
          T2 wrote 2 to z, and T4 read it, so T2 must be ordered before T4. \
          In that case, no order of the transactions fits. \
          If 2 took effect on x before 1: T3 read x as 2, so it must be ordered before T1, which wrote 1. \
          T1 wrote 1 to y, and T3 read it. In that case, no order of the transactions fits. \
          There is no other case: whichever write took effect last, a read contradicts it."
        ]
    );
}

/// No read shows the order of the appends to `x`, and each order has a cycle.
#[test]
fn the_order_of_unread_appends_is_only_supposed() {
    let found = explain_lists(&[
        &[read(Y, []), write(X, 1), write(Z, 1)],
        &[read(Z, []), write(X, 2), write(Y, 2)],
    ]);
    assert!(
        found[0].starts_with("G-single-item: If T1 appended 1 to x before T2 appended 2,"),
        "{found:?}"
    );
    assert!(found[0].contains("If T2 appended 2 to x before T1 appended 1,"), "{found:?}");
}

#[test]
fn a_read_before_a_write_orders_two_versions() {
    let cycle =
        |first: &[Op]| explain_registers(&[first, &[write(Y, 2), read(X, [1]), write(X, 2)]]);
    let found = cycle(&[write(X, 1), read(Y, [2]), write(Y, 1)]);
    let step = "T1 wrote 1 to x before T2 wrote 2, because T2 read 1 before its own write,";
    assert!(found[0].starts_with("G0: ") && found[0].contains(step), "{found:?}");
    // Here T1 may have written `y` first, and then have read what T2 wrote over it.
    let found = cycle(&[write(X, 1), write(Y, 1), read(Y, [2])]);
    assert!(found[0].starts_with("G1c: "), "{found:?}");
}

#[test]
fn the_steps_of_a_cycle_are_data() {
    let transactions =
        [&[read(X, []), write(Y, 1)][..], &[read(Y, []), write(Z, 1)], &[read(Z, []), write(X, 1)]];
    let (report, _) = check_concurrent(DataType::List, &transactions);
    let Proof::Cycle(steps) = &report.anomalies[0].proof else { panic!("{report:?}") };
    let step = |from, to, key| {
        let reason = Reason::Overwrite { key, read: Vec::new(), written: 1 };
        Step { from, to, reason }
    };
    let mut steps = steps.clone();
    steps.sort_by_key(|step| step.from);
    assert_eq!(steps, [step(0, 2, X), step(1, 0, Y), step(2, 1, Z)]);
}

/// The history has a cycle of three transactions and a cycle of two.
#[test]
fn the_shortest_cycle_is_the_proof() {
    let found = explain_lists(&[
        &[read(Z, []), read(X, []), write(Y, 1)],
        &[read(Y, []), write(Z, 1)],
        &[read(Z, []), write(X, 1)],
    ]);
    assert_eq!(
        found,
        ["G2-item: T1 read z as [], so it must be ordered before T2, which appended 1. \
          T2 read y as [], so it must be ordered before T1, which appended 1. \
          No order of these transactions fits all of this."]
    );
}

/// If a value was appended twice, nothing is known about its key, but the other keys are checked.
#[test]
fn a_repeated_value_hides_only_its_key() {
    for data_type in [DataType::List, DataType::Register] {
        let (report, _) = check_concurrent(
            data_type,
            &[
                &[write(X, 7), read(Y, []), write(Z, 1)],
                &[write(X, 7), read(Z, []), write(Y, 1)],
                &[read(X, [7])],
            ],
        );
        for found in &report.levels {
            let is_broken = found.level.implies(Level::Serializable)
                || found.level.implies(Level::RepeatableRead);
            let expected = if is_broken { Verdict::Invalid } else { Verdict::Unknown };
            assert_eq!(found.ruling, expected, "{data_type:?}, {}", found.level);
        }
    }
}

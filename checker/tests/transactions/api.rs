//! Tests what callers rely on: reading lists from text, explanations, and limits.

use checker::transactions::{
    DataType, History, Level, Names, Outcome, Report, TxnId, Undecided, ValueId, check,
};
use checker::{Halt, Limits, Verdict};

fn check_all(history: &History) -> Report {
    check(history, &Level::ALL, Limits::default(), &|| false)
}

/// Parses the next number of a list.
fn next(text: &[u8]) -> Option<(ValueId, usize)> {
    let start = text.iter().position(u8::is_ascii_digit)?;
    let length = text[start..].iter().take_while(|byte| byte.is_ascii_digit()).count();
    let digits = std::str::from_utf8(&text[start..start + length]).ok()?;
    Some((digits.parse().ok()?, start + length))
}

/// Appends 1, 2 and 23 to a key, and reads the key as these texts.
fn read_texts(texts: &[&str]) -> Report {
    let mut history = History::new(DataType::List);
    let writers = [1, 2, 23].map(|value| (history.invoke(value), value as ValueId));
    let readers =
        Vec::from_iter(texts.iter().map(|text| (history.invoke(100 + text.len() as u64), text)));
    for (txn, value) in writers {
        history.complete(txn, Outcome::Ok).write(0, value);
    }
    for (txn, text) in readers {
        history.complete(txn, Outcome::Ok).read_text(0, text.as_bytes(), next);
    }
    check_all(&history)
}

#[test]
fn lists_are_read_from_text() {
    let names =
        |report: &Report| Vec::from_iter(report.anomalies.iter().map(|anomaly| anomaly.name()));

    for valid in [
        &["1, 2, 23", "1, 2", "1", "", "1, 2, 23"][..],
        &["", "1", "1, 2", "1, 2, 23", "1"],
        &["1", "1,2", "1 2", "1, 2, 23"],
        &["1, 23", "1", "1, 23, 2"],
    ] {
        assert_eq!(names(&read_texts(valid)), [""; 0], "{valid:?}");
    }

    // The text of one list may be a prefix of another's although the lists diverge, as in `1, 2`
    // and `1, 23`.
    for wrong in [["1, 2", "1, 23"], ["1, 23", "1, 2"], ["1 2 23", "1 23"]] {
        assert_eq!(names(&read_texts(&wrong)), ["incompatible-order"], "{wrong:?}");
    }
}

#[test]
fn a_violation_is_explained() {
    let mut history = History::new(DataType::List);
    let first = history.invoke(0);
    let second = history.invoke(1);
    history.complete(first, Outcome::Ok).read_list(0, &[]).write(1, 10);
    history.complete(second, Outcome::Ok).read_list(1, &[]).write(0, 20);

    let report = check_all(&history);
    let names = Names {
        data_type: DataType::List,
        transaction: &|txn| format!("T{txn}"),
        key: &|key| ["x", "y"][key as usize].to_owned(),
        value: &|_, value| value.to_string(),
    };

    assert_eq!(report.anomalies.len(), 1);
    assert_eq!(report.anomalies[0].name(), "G2-item");
    assert_eq!(
        report.anomalies[0].explain(&names),
        [
            "T0 read x as [], so it must be ordered before T1, which appended 20.",
            "T1 read y as [], so it must be ordered before T0, which appended 10.",
            "No order of these transactions fits all of this.",
        ]
    );
}

#[test]
fn what_is_not_decided_is_unknown() {
    let mut history = History::new(DataType::List);
    for process in 0..3_000 {
        let txn = history.invoke(process);
        history.complete(txn, Outcome::Ok).write(0, process as ValueId);
    }

    for (limits, stop, halt) in [
        (Limits { steps: 10, ..Limits::default() }, false, Halt::Steps),
        (Limits { bytes: 10, ..Limits::default() }, false, Halt::Bytes),
        (Limits::default(), true, Halt::Stopped),
    ] {
        let report = check(&history, &[Level::Serializable], limits, &|| stop);
        assert_eq!(report.levels[0].ruling, Verdict::Unknown);
        assert_eq!(report.levels[0].undecided, Some(Undecided::Halted(halt)));
    }

    assert_eq!(
        check_all(&history).levels[0].ruling,
        Verdict::Valid,
        "the history is legal, so only the limits left it unknown"
    );
}

/// Completes a transaction that read `value` as the only value of key 0.
fn read(history: &mut History, txn: TxnId, value: ValueId) {
    let data_type = history.data_type();
    let mut operations = history.complete(txn, Outcome::Ok);
    match data_type {
        DataType::List => operations.read_list(0, &[value]),
        DataType::Register => operations.read_register(0, Some(value)),
    };
}

#[test]
fn values_that_were_written_twice_are_not_judged() {
    for data_type in [DataType::List, DataType::Register] {
        let mut history = History::new(data_type);
        for process in 0..2 {
            let txn = history.invoke(process);
            history.complete(txn, Outcome::Ok).write(0, 7);
        }
        let reader = history.invoke(2);
        read(&mut history, reader, 7);

        let found = &check_all(&history).levels[0];
        let undecided = Undecided::WrittenTwice { key: 0, value: 7, writers: [0, 1] };
        assert_eq!(found.undecided, Some(undecided));
    }
}

/// A client that retries a failed transaction often writes the same values.
#[test]
fn a_failed_transaction_may_be_repeated() {
    for data_type in [DataType::List, DataType::Register] {
        for outcomes in [[Outcome::Fail, Outcome::Ok], [Outcome::Ok, Outcome::Fail]] {
            let mut history = History::new(data_type);
            for (process, outcome) in (0..).zip(outcomes) {
                let txn = history.invoke(process);
                history.complete(txn, outcome).write(0, 7);
            }
            let reader = history.invoke(2);
            read(&mut history, reader, 7);

            let report = check_all(&history);
            let is_valid = report.levels.iter().all(|found| found.ruling == Verdict::Valid);
            assert!(is_valid, "{data_type:?}, {outcomes:?}: {report:?}");
        }
    }
}

#[test]
fn levels_have_names() {
    for level in Level::ALL {
        assert_eq!(Level::from_name(level.name()), Some(level));
        assert!(Level::StrictSerializable.implies(level));
    }
    assert!(
        !Level::SnapshotIsolation.implies(Level::Serializable),
        "snapshot isolation allows write skew"
    );
}

/// Fifty transactions append to a list. The last of them misses an append that the first made to
/// another key.
#[test]
fn a_cycle_skips_the_appends_in_between() {
    let mut history = History::new(DataType::List);
    let all: Vec<u32> = (0..50).collect();
    for value in 0..=50 {
        let txn = history.invoke(u64::from(value));
        let mut operations = history.complete(txn, Outcome::Ok);
        match value {
            0 => operations.write(0, value).write(1, 0),
            49 => operations.write(0, value).read_list(1, &[]),
            50 => operations.read_list(0, &all),
            _ => operations.write(0, value),
        };
    }

    let report = check(&history, &[Level::Serializable], Limits::default(), &|| false);
    assert_eq!(
        report.anomalies[0].transactions,
        [0, 49, 50],
        "the two ends of the cycle, and the read that shows their order"
    );
}

/// The step limit is enough to find the stale read, but not to check the weaker levels afterwards.
#[test]
fn a_violation_is_kept_if_weaker_levels_reach_the_limit() {
    let mut history = History::new(DataType::Register);
    let writer = history.invoke(0);
    history.complete(writer, Outcome::Ok).write(0, 1);
    let reader = history.invoke(1);
    history.complete(reader, Outcome::Ok).read_register(0, None);

    let is_kept = (1..200).any(|steps| {
        let levels = [Level::StrictSerializable, Level::Serializable];
        let report = check(&history, &levels, Limits { steps, ..Limits::default() }, &|| false);
        [0, 1].map(|place| report.levels[place].ruling) == [Verdict::Invalid, Verdict::Unknown]
    });
    assert!(is_kept, "some limit must suffice for the strict level alone");
}

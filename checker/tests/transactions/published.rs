//! Compares the checker with the published verdicts on histories of other projects.
//!
//! The histories are read from `$HISTORIES/transactions`, which CONTRIBUTING.md describes. In that
//! folder, `expected.csv` has one row for each file.

use crate::files;
use crate::recorded::Recorded;
use checker::transactions::{DataType, Level, Report, check};
use checker::{Limits, Verdict};
use std::io::Write;
use std::path::PathBuf;

/// Anomalies for which this checker reports a more severe class. Each entry holds the file, the
/// published name and this checker's name.
const NAMED_DIFFERENTLY: [(&str, &str, &str); 2] = [
    // Two transactions prove the violation, so no search of several minutes is needed: one
    // transaction missed a write that had already ended.
    ("elle/huge-scc.edn", "G2-item-realtime", "G-single-item-realtime"),
    // The two transactions belong to one process.
    ("elle-cli/rw-register-keys-sequential-anomaly.json", "G1c-realtime", "G1c-process"),
];

/// Entries in Elle's reports that are not anomalies.
const NO_ANOMALIES: [&str; 3] =
    ["empty-transaction-graph", "cycle-search-timeout", "strong-snapshot-isolation-cycle-exists"];

#[test]
fn published_histories_get_their_verdicts() {
    let Some(folder) = std::env::var_os("HISTORIES").filter(|folder| !folder.is_empty()) else {
        // `println` does not work here, because its output is hidden if the test passes.
        return writeln!(std::io::stderr(), "skipped [histories]: HISTORIES is not set").unwrap();
    };
    let folder = PathBuf::from(folder).join("transactions");
    let rows = std::fs::read_to_string(folder.join("expected.csv")).expect("the list of files");
    let mut count = 0;
    for row in rows.lines().skip(1).map(fields) {
        let text = std::fs::read_to_string(folder.join(&row[0])).expect("the file of the row");
        let recorded = match row[0].split('/').next() {
            Some("awdit") => files::awdit(&text),
            Some("isovista") => files::isovista(&text),
            _ if row[1] == "list-append" => files::elle(&text, DataType::List),
            _ => files::elle(&text, DataType::Register),
        };
        let report = report(&recorded);
        compare_levels(&row, &report);
        compare_anomalies(&row, &report);
        compare_notes(&row, &report);
        count += 1;
    }
    println!("{count} histories");
}

fn report(recorded: &Recorded) -> Report {
    let limits = Limits { steps: 100_000_000, ..Limits::default() };
    check(&recorded.history(), &Level::ALL, limits, &|| false)
}

/// Splits a line of a CSV file. Quotes within quotes are not supported.
fn fields(row: &str) -> Vec<String> {
    let mut fields = vec![String::new()];
    for (number, part) in row.split('"').enumerate() {
        for (place, field) in part.split(if number % 2 == 0 { ',' } else { '\0' }).enumerate() {
            if place > 0 {
                fields.push(String::new());
            }
            fields.last_mut().expect("a field").push_str(field);
        }
    }
    fields
}

fn holds(report: &Report, level: Level) -> bool {
    let found = report.levels.iter().find(|found| found.level == level).expect("all were asked");
    assert_ne!(found.ruling, Verdict::Unknown, "{found:?}");
    found.ruling == Verdict::Valid
}

/// Compares with the verdicts of a brute-force search.
fn compare_levels(row: &[String], report: &Report) {
    let levels = [
        Level::Serializable,
        Level::StrictSerializable,
        Level::SnapshotIsolation,
        Level::StrongSessionSnapshotIsolation,
        Level::StrongSnapshotIsolation,
    ];
    for (expected, level) in row[5..10].iter().zip(levels) {
        if !expected.is_empty() {
            assert_eq!(holds(report, level), expected == "yes", "{}: {level}", row[0]);
        }
    }
}

fn compare_anomalies(row: &[String], report: &Report) {
    let found: Vec<_> = report.anomalies.iter().map(|anomaly| anomaly.name()).collect();
    for stated in row[3].split_whitespace().filter(|name| !NO_ANOMALIES.contains(name)) {
        let other =
            NAMED_DIFFERENTLY.iter().find(|(file, name, _)| (*file, *name) == (&row[0], stated));
        let expected = other.map_or(stated, |(_, _, name)| name);
        assert!(found.iter().any(|name| name == expected), "{}: {stated} not in {found:?}", row[0]);
    }
}

/// Compares with the verdicts that are written as notes.
fn compare_notes(row: &[String], report: &Report) {
    let file = &row[0];
    let note = &row[13];
    for (violated, level) in [
        ("snapshot isolation violated", Level::SnapshotIsolation),
        ("serializable violated", Level::Serializable),
        ("causal consistency violated", Level::Causal),
    ] {
        assert!(!note.starts_with(violated) || !holds(report, level), "{file}: {note}");
    }

    if file.starts_with("awdit") {
        // AWDIT's causal level is the same as this checker's. AWDIT's other two levels include the
        // order of each process. So they imply this checker's levels of the same name, but not the
        // other way round.
        assert_eq!(holds(report, Level::Causal), note.starts_with("RC RA CC hold"), "{file}");

        let is_atomic = note.starts_with("RC RA");
        assert!(
            !is_atomic || note.starts_with("RC RA CC violated") || holds(report, Level::ReadAtomic),
            "{file}"
        );
        assert!(
            note.starts_with("RC RA CC violated") || holds(report, Level::ReadCommitted),
            "{file}"
        );
    }
}

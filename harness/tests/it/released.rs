//! Deprecated items that have behaviour of their own.

#![allow(deprecated, reason = "these tests hold the released interface")]

use harness::recorder::Service;
use harness::records::RunFolder;
use harness::verdict::judging::{CheckInput, CheckOptions, judge, judge_folder};
use harness::verdicts::Verdict;
use history::{Kind, Nanos, NodeId};
use std::fs;
use tempfile::TempDir;

#[test]
fn a_deprecated_input_shows_a_damaged_record() {
    let copy = TempDir::new().unwrap();
    let stored = concat!(env!("CARGO_MANIFEST_DIR"), "/../reader/testdata/report/valid");
    for file in fs::read_dir(stored).unwrap().flatten() {
        fs::copy(file.path(), copy.path().join(file.file_name())).unwrap();
    }
    let folder = RunFolder::open(copy.path()).unwrap();
    let options = CheckOptions::default();
    let assertions_of = |input: CheckInput| {
        let (document, _) = judge(&input, &options).unwrap();
        document.checks.iter().find(|check| check.name == "assertions").map(|check| check.verdict)
    };
    assert_eq!(
        assertions_of(CheckInput::from_folder(&folder).unwrap()),
        None,
        "the stored run has no assertions"
    );

    fs::write(copy.path().join("assertions.jsonl"), "{\"assertions\":99}\n").unwrap();
    assert_eq!(assertions_of(CheckInput::from_folder(&folder).unwrap()), Some(Verdict::Unknown));
    assert_eq!(
        assertions_of(judge_folder(&folder, &options).unwrap().recorded),
        Some(Verdict::Unknown)
    );

    // The oldest input has no statements, and can only warn.
    let notes = harness::check::CheckInput::from_folder(&folder).unwrap().notes;
    assert!(notes.concat().contains("assertions.jsonl cannot be read"), "{notes:?}");
}

#[test]
fn a_sole_writer_needs_a_recent_write_and_a_refusal_by_another_node() {
    let at = |millis: u64| Nanos(millis * 1_000_000);
    let is_write = true;
    let mut service = Service::default();
    service.add(Some(NodeId(1)), is_write, Kind::Ok, at(4500));
    assert_eq!(service.sole_writer(at(4600)), None, "no node has refused a write");
    service.add(Some(NodeId(2)), is_write, Kind::Ok, at(5000));
    service.add(Some(NodeId(1)), is_write, Kind::Fail, at(5200));
    assert_eq!(service.sole_writer(at(5300)), None, "both nodes have written lately");
    assert_eq!(
        service.sole_writer(at(5700)),
        Some(NodeId(2)),
        "n1 has refused, and its last write is no longer recent"
    );
    assert_eq!(service.sole_writer(at(6100)), None, "the last write is too old");
}

//! The deprecated inputs of the checks, which have no field for damaged records.

#![allow(deprecated, reason = "these tests hold the released interface")]

use harness::records::RunFolder;
use harness::verdict::judging::{CheckInput, CheckOptions, judge, judge_folder};
use harness::verdicts::Verdict;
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
    assert_eq!(assertions_of(CheckInput::from_folder(&folder).unwrap()), None);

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

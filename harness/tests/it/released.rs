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
    let verdict_of = |input: CheckInput| judge(&input, &options).unwrap().0.verdict;
    assert_eq!(verdict_of(CheckInput::from_folder(&folder).unwrap()), Verdict::Valid);

    fs::write(copy.path().join("assertions.jsonl"), "{\"assertions\":99}\n").unwrap();
    assert_eq!(verdict_of(CheckInput::from_folder(&folder).unwrap()), Verdict::Unknown);
    assert_eq!(verdict_of(judge_folder(&folder, &options).unwrap().recorded), Verdict::Unknown);

    // The oldest input has no statements, and can only warn.
    let notes = harness::check::CheckInput::from_folder(&folder).unwrap().notes;
    assert!(notes.concat().contains("assertions.jsonl cannot be read"), "{notes:?}");
}

//! Tests how run folders are created, found and filled.

use super::{RunFolder, list_runs};
use crate::values::secrets::finder::Finder;
use crate::values::seed::Seed;
use crate::{JsonLines, write_json};

#[test]
fn two_runs_of_one_second_get_two_folders() {
    let results = tempfile::tempdir().unwrap();
    let make = || RunFolder::create(results.path(), "20261120-152419", "kv", Seed(7)).unwrap();
    let (first, second) = (make(), make());
    assert_eq!(first.name(), "20261120-152419-kv-7");
    assert_eq!(second.name(), "20261120-152419-kv-7-2");
    write_json(&second.plan_json(), &1).unwrap();
    let latest = RunFolder::open(&results.path().join("latest")).unwrap();
    assert_eq!(latest.name(), second.name());
    write_json(&first.plan_json(), &1).unwrap();
    let names: Vec<String> =
        list_runs(results.path()).unwrap().iter().map(RunFolder::name).collect();
    assert_eq!(names, [first.name(), second.name()]);
}

#[test]
fn a_folder_without_a_run_is_refused() {
    let empty = tempfile::tempdir().unwrap();
    let error = RunFolder::open(empty.path()).unwrap_err().to_string();
    assert!(error.ends_with("is not a run folder: it has neither plan.json nor history.jsonl"));
}

#[test]
fn a_writer_masks_without_being_told_the_secrets() {
    Finder::of_variables([("TOKEN", "k6-heron")]).make_known();
    let folder = tempfile::tempdir().unwrap();
    let paths = ["document", "lines"].map(|name| folder.path().join(name));
    write_json(&paths[0], &"k6-heron").unwrap();
    JsonLines::create(&paths[1], &1).unwrap().append(&"k6-heron");
    for path in paths {
        assert!(std::fs::read_to_string(path).unwrap().contains("[masked TOKEN]"));
    }
}

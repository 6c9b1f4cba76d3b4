//! Tests how run folders are created, found and filled.

use super::{ResultsError, RunFolder, list_runs, point_latest};
use crate::values::secrets::finder::Finder;
use crate::values::seed::Seed;
use crate::{JsonLines, write_json};
use history::NodeId;
use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};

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
        assert!(fs::read_to_string(path).unwrap().contains("[masked TOKEN]"));
    }
}

#[test]
fn latest_is_replaced_only_if_the_harness_wrote_it() {
    for (target, is_replaced, why) in [
        (Some("run"), true, "it leads to a run"),
        (Some("gone"), true, "its run was deleted"),
        (Some("build"), false, "it leads to a folder of the user"),
        (Some("notes"), false, "it leads to a file of the user"),
        (Some("../elsewhere"), false, "the harness links only to folders beside it"),
        (None, false, "it is a file"),
    ] {
        let results = tempfile::tempdir().unwrap();
        for file in ["run/plan.json", "build/server", "notes"].map(|name| results.path().join(name))
        {
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, "").unwrap();
        }
        let latest = results.path().join("latest");
        target
            .map_or_else(|| fs::write(&latest, "notes"), |target| symlink(target, &latest))
            .unwrap();

        let is_refused =
            matches!(point_latest(results.path(), "new"), Err(ResultsError::Foreign(_)));
        assert_eq!(is_refused, !is_replaced, "{why}");
        assert_eq!(
            fs::read_link(&latest).is_ok_and(|to| to.ends_with("new")),
            is_replaced,
            "{why}"
        );
    }
}

#[test]
fn only_the_masked_files_of_a_node_stay_open_to_other_users() {
    let top = tempfile::tempdir().unwrap();
    let folder = RunFolder::at(top.path());
    let node = folder.node(NodeId(1));
    let mode = |name: &str| fs::metadata(node.join(name)).unwrap().permissions().mode() & 0o777;
    folder.create_node(NodeId(1)).unwrap();
    assert_eq!(mode("data"), 0o700);

    for name in ["log", "log.times", "data.conf", "../../outside"] {
        fs::write(node.join(name), "").unwrap();
        fs::set_permissions(node.join(name), PermissionsExt::from_mode(0o644)).unwrap();
    }
    symlink("../../outside", node.join("link")).unwrap();
    folder.close_nodes();
    for (name, expected) in
        [("log", 0o644), ("log.times", 0o644), ("data.conf", 0o600), ("link", 0o644)]
    {
        assert_eq!(mode(name), expected, "{name}");
    }
}

#[test]
fn only_the_folders_that_the_harness_creates_ignore_themselves() {
    let top = tempfile::tempdir().unwrap();
    fs::create_dir(top.path().join("mine")).unwrap();
    for results in ["mine", "build/runs", "results/nights"] {
        RunFolder::create(&top.path().join(results), "now", "kv", Seed(7)).unwrap();
    }

    for (folder, is_ignored, why) in [
        ("mine", false, "the user had it before"),
        ("mine/now-kv-7", true, "a run is new in any folder"),
        ("build/runs", true, "it was created for results"),
        ("build", false, "it may get other files later"),
        ("results", true, "later runs use it by default"),
    ] {
        let rules = fs::read_to_string(top.path().join(folder).join(".gitignore"));
        assert_eq!(
            rules.is_ok_and(|rules| rules.ends_with("\n*\n")),
            is_ignored,
            "{folder}: {why}"
        );
    }
}

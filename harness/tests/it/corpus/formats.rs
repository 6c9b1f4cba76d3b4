//! Demands a sample of each format version, and opens the samples that no verdict, night or retest shows.

use super::{assert_expected, items, names, repository, select, unpack, unpack_runs};
use crate::command::{Place, single_node};
use regex::Regex;
use serde_json::{Deserializer, Value, json};
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

/// Returns the name and the format version of each JSON file below `folder` that states a version.
fn versions_in(folder: &Path) -> BTreeSet<(String, u64)> {
    let mut versions = BTreeSet::new();
    for name in names(folder) {
        let path = folder.join(&name);
        if path.is_dir() {
            versions.extend(versions_in(&path));
        } else if let Some((stem, _)) = name.split_once(".json") {
            let text = fs::read(path).unwrap();
            let header: Value =
                Deserializer::from_slice(&text).into_iter().next().unwrap().unwrap();
            let version = [stem, "format", "night"].iter().find_map(|key| header[key].as_u64());
            versions.extend(version.map(|version| (name, version)));
        }
    }
    versions
}

/// Returns the versions of JSON files that the table in CONTRIBUTING.md promises to read.
fn promised_versions() -> BTreeSet<(String, u64)> {
    let page = fs::read_to_string(repository().join("CONTRIBUTING.md")).unwrap();
    let table_row = Regex::new(r"(?m)^\| (.*) \| ([0-9][^.|]*)").unwrap();
    let file_name = Regex::new(r"[a-z]+\.jsonl?").unwrap();

    let mut versions = BTreeSet::new();
    for (_, [files, numbers]) in table_row.captures_iter(&page).map(|row| row.extract()) {
        for file in file_name.find_iter(files) {
            let numbers = numbers.split([' ', ',']).flat_map(str::parse);
            versions.extend(numbers.map(|number| (file.as_str().to_owned(), number)));
        }
    }
    assert!(!versions.is_empty(), "the table of files is gone");
    versions
}

#[test]
fn each_version_that_is_promised_or_written_has_a_sample() {
    let stored = Place::new();
    unpack_runs(&stored);
    for archive in ["nights", "earlier-nights", "night-with-doubts", "series", "retested"] {
        unpack(&stored, archive);
    }
    let mut samples = versions_in(stored.directory.path());
    samples.extend(versions_in(&repository().join("harness/testdata/runs")));

    // A short night shows which versions this build writes. Its run may be too short to be valid, and exit with 2.
    let fresh = Place::new();
    fresh.file(
        "plan.toml",
        "[[runs]]\nnodes = 1\nrate = 10\nfaults = 'none'\ntime = '1s'\nseeds = 1",
    );
    let left = fresh.harness("nightly plan.toml");
    assert!([0, 2].contains(&left.code), "{left:?}");

    let needed = &promised_versions() | &versions_in(fresh.directory.path());
    assert_eq!(&needed - &samples, BTreeSet::new(), "add samples to testdata/corpus");
}

#[test]
fn stored_verdicts_are_listed() {
    let place = Place::new();
    unpack_runs(&place);
    assert_expected("stored-verdicts", &place.harness("list runs --results runs").stdout);
}

#[test]
fn stored_messages_and_times_of_logs_are_shown() {
    let place = Place::new();
    unpack(&place, "runs/stale-read");

    let page = place.harness("report runs/stale-read -o -").stdout;
    let (_, script) = page.split_once(r#"id="messages-data">"#).unwrap();
    let data: Value = serde_json::from_str(script.split_once("</script>").unwrap().0).unwrap();
    // The stored `messages.jsonl` has 68 lines after its header.
    assert_eq!(items(&data["messages"]).len(), 68);

    let logs = place.harness("logs runs/stale-read --around violation");
    assert_expected("logs-sentences", &logs.stdout);
}

#[test]
fn an_exact_replay_knows_the_stored_options() {
    let place = Place::new();
    unpack(&place, "runs/written-exact");

    // The run had only the first of these flags, so only the second is refused.
    let left = place.harness("run --replay runs/written-exact --fail-fast --capture");
    assert_eq!(left.code, 254, "{left:?}");
    assert!(left.stderr.contains("`--capture`"), "{left:?}");
}

#[test]
fn a_stored_node_and_its_backups_hold_their_keys() {
    let place = Place::new();
    unpack(&place, "store");
    for words in ["store/backup --data from-backup", "store/archive --data from-archive"] {
        let left = place.harness(&format!("backup restore {words}"));
        assert_eq!(left.code, 0, "{left:?}");
    }

    for (data, values, why) in [
        ("from-backup/node-1", json!(["1", "2"]), "the backup was taken after a=1 and b=2"),
        ("from-archive/node-1", json!(["4", "2"]), "the archive has followed a=4"),
        ("store/data", json!(["4", "2", "5"]), "the log has c=5 after the snapshot"),
    ] {
        let (_node, client) = single_node(&place, &format!("--data {data}"));
        let list = place.harness(&format!("{client} list --json")).json();
        assert_eq!(select(&list, "entries/*/value"), values, "{why}");
    }
}

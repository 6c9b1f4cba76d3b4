//! Runs membership changes, leader transfers and snapshots on a real cluster under load, and
//! replays the run.

use crate::command::Place;
use serde_json::Value;

/// A schedule with one fault of each administrative class. The snapshot waits for the
/// change of leader that the transfer causes.
const SCHEDULE: &str = r#"
    [[entry]]
    at = "300ms"
    fault = "transfer"
    target = "follower"
    for = "100ms"

    [[entry]]
    on = "leader-change"
    from = "200ms"
    until = "4s"
    fault = "snapshot"
    target = "leader"
    for = "100ms"

    [[entry]]
    at = "4s"
    fault = "membership"
    target = "leader"
    for = "300ms"
"#;

fn receipts(place: &Place) -> Vec<Value> {
    let text = place.read("results/latest/faults.jsonl");
    let lines = text.lines().skip(1);
    let mut receipts = Vec::<Value>::from_iter(lines.map(|line| line.parse().unwrap()));
    // The file has the order in which the faults ended.
    receipts.sort_by_key(|receipt| receipt["id"].as_u64());
    receipts
}

#[test]
fn a_cluster_is_administered_under_load_and_again_by_a_replay() {
    let place = Place::new();
    place.file("my.toml", SCHEDULE);
    // The faults of the run, and then those of its replay.
    let mut told = Vec::new();
    for words in [
        // A brief stall must neither start an election nor abort the transfer.
        "--schedule my.toml --nodes 3 --election 1s --min-time 1s --clients 6 --rate 200",
        "--replay results/latest",
    ] {
        let left = place.valid(&format!("run --quiet --json {words}"));
        let document: Value = serde_json::from_str(&left.stdout).unwrap();

        let receipts = receipts(&place);
        // One receipt for each entry of `SCHEDULE`.
        assert_eq!(receipts.len(), 3, "{receipts:?}");
        for receipt in &receipts {
            assert_eq!(receipt["effective"], true, "{receipt}");
            let class = &document["coverage"]["faults"][receipt["fault"].as_str().unwrap()];
            assert_eq!(class["effective"], 1, "{class}");
        }

        let snapshot = &receipts[1];
        assert_eq!(snapshot["fault"], "snapshot");
        // The snapshot waits for the change of leader that the transfer causes.
        assert!(snapshot["event_seen"].as_u64() >= receipts[0]["injected"].as_u64(), "{snapshot}");
        assert!(document["coverage"]["log_truncations"].is_u64(), "{document}");

        told.push(
            receipts
                .iter()
                .map(|receipt| {
                    [&receipt["id"], &receipt["fault"], &receipt["target"], &receipt["planned"]]
                        .map(Value::clone)
                })
                .collect::<Vec<_>>(),
        );
    }
    assert_eq!(told[0], told[1], "the same faults, targets and order");
}

#[test]
fn backups_are_restored_beside_a_run_and_judged_again_from_its_folder() {
    let place = Place::new();
    let entry = |(at, mode)| {
        format!(
            "[[entry]]\nat = '{at}'\nfault = 'restore'\ntarget = 'all'\nfor = '1s'\nhow.mode = '{mode}'\n"
        )
    };
    place.file("my.toml", [("300ms", "copy"), ("1800ms", "at-revision")].map(entry).concat());
    let restores = |words: &str| {
        let left = place.valid(words);
        let document: Value = serde_json::from_str(&left.stdout).unwrap();
        let mut checks = document["checks"].as_array().unwrap().iter();
        checks.find(|check| check["name"] == "restores").unwrap().clone()
    };

    let check = restores(
        "run --quiet --json --workload append --schedule my.toml --nodes 3 --min-time 1s --clients 6 --rate 200",
    );
    assert_eq!(check["verdict"], "valid", "{check}");
    assert_eq!(restores("check --json results/latest"), check);

    // The restored clusters leave no files in the run folder.
    let files = std::fs::read_dir(place.directory.path().join("results/latest")).unwrap().flatten();
    assert!(
        !files.into_iter().any(|file| file.file_name().to_string_lossy().starts_with("restore"))
    );
}

#[test]
fn a_restore_is_refused_if_its_state_cannot_be_compared() {
    // `restore` cannot compare the state of `bank`, so the error lists the workloads that it supports.
    let left = Place::new().harness("run --faults restore --workload bank");
    assert!(left.code != 0 && left.stderr.contains("`rw-register`"), "{left:?}");
}

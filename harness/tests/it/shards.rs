//! Tests `harness client shards` and `harness run --shards` with real nodes.

use crate::command::{Place, single_node};
use serde_json::{Value, json};

#[test]
fn an_operator_splits_a_shard_and_adds_a_node() {
    let place = Place::new();
    let (_node, client) = single_node(&place, "--data data --shards 2");
    let run = |words: &str| place.harness(&format!("{client} {words}"));
    assert_eq!(run("shards").code, 0, "it waits for the first leaders");

    let watch = run("watch");
    assert!(watch.code == 254 && watch.stderr.contains("has no watches"), "{watch:?}");
    let backup = run("backup copy.bak");
    assert!(backup.code == 254 && backup.stderr.contains("has no backups"), "{backup:?}");
    assert!(!place.directory.path().join("copy.bak").exists());
    let snapshot = run("snapshot");
    assert!(snapshot.stderr.contains("only the ordinary group"), "{snapshot:?}");

    assert_eq!(run("txn put apple 1 put zebra 2").code, 0);
    // `t` is the first key of the new shard, and n1 its node.
    assert_eq!(
        run("shards split t n1").stdout,
        "group 3 on nodes 1 serves the keys from \"t\" until the end\n"
    );
    assert_eq!(run("get zebra").stdout, "2\n");

    let list = run("shards --json");
    let list: Value = serde_json::from_str(&list.stdout).unwrap();
    let row =
        |shard: &Value| json!([shard["group"], shard["start"], shard["leader"], shard["keys"]]);
    let rows: Value = list["shards"].as_array().unwrap().iter().map(row).collect();
    // The first two shards meet at `na`. `apple` is in the first, and `zebra` has moved from the second to the third.
    assert_eq!(rows, json!([[1, "", 1, 1], [2, "na", 1, 0], [3, "t", 1, 1]]));

    // A shard already begins at `t`, and there is no node 7.
    for refused in ["shards split t", "shards move t 7"] {
        let left = run(refused);
        assert!(left.code == 1 && left.stderr.contains("refused"), "{refused}: {left:?}");
    }

    let added = run("members add 2 127.0.0.1:1");
    // The command that starts the new node has the number of shards after the split.
    assert!(added.stdout.contains(" --shards 3"), "{added:?}");
}

#[test]
fn a_run_with_shards_is_recorded_judged_again_and_reported() {
    let place = Place::new();
    place.file("split.toml", "[[entry]]\nat = '1s'\nfault = 'split'\nfor = '100ms'\n");
    let words =
        "--workload append --shards 2 --nodes 3 --clients 4 --min-time 1s --schedule split.toml";
    let left = place.valid(&format!("run {words} --election 1s"));
    assert!(left.stderr.contains("append on reference · 2 shards · 3 nodes"), "{left:?}");
    assert!(place.read("results/latest/report.html").contains("keys na..</td>"));

    // A forged map with a high version shortens group 1, and leaves out the other groups.
    let file = "results/latest/shards.jsonl";
    let shard = json!({"group": 1, "start": "", "end": "bb", "nodes": ["n1"]});
    let map = json!({"version": 99, "shards": [shard]});
    let line = json!({"time": 1, "type": "map", "node": "n1", "map": map});
    place.file(file, format!("{}{line}\n", place.read(file)));
    place.harness("report results/latest");
    let page = place.read("results/latest/report.html");
    assert!(page.contains("<td>keys ..na</td><td>keys ..bb</td>"), "the last map counts");
    assert!(page.contains("<td>keys na..</td><td>no keys</td>"));

    // Two leaders in one term are a violation.
    let replica = |node: &str| {
        let replica = json!({"group": 1, "leads": true, "term": 999, "leader": node, "applied": 0,
            "phase": "serving", "keys": 0, "prepared": 0, "undelivered": 0});
        format!("{}\n", json!({"time": 1, "type": "replica", "node": node, "replica": replica}))
    };
    place.file(file, place.read(file) + &replica("n1") + &replica("n2"));
    let left = place.harness("check results/latest --json");
    assert!(left.code == 1 && left.stdout.contains("n1 and n2 both led term 999"), "{left:?}");
}

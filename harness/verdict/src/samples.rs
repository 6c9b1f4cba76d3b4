//! Small histories, faults and logs for the tests of this crate and of `report`.

#![allow(clippy::unwrap_used, clippy::disallowed_methods, reason = "only tests call this")]

use crate::VerdictDocument;
use crate::evidence::facts::Injection;
use crate::judging::{CheckInput, CheckOptions, judge};
use history::{Nanos, NodeId};
use records::RunFolder;
use serde_json::{Value, json};
use std::fs;

/// Judges a sequential history. Each operation is written as `function[@key] argument answer`, and operation `i` is
/// invoked at `10 * i` ms. Reads go to n2, and other operations to n1, as does `n1:read`.
/// Each poll is (time in ms, node, role, term),
/// and followers follow n3.
pub fn judged(
    workload: &str,
    operations: &str,
    polls: &[(u64, &str, &str, u64)],
) -> VerdictDocument {
    judge(&input(workload, operations, polls), &CheckOptions::default()).unwrap().0
}

/// Builds the input of [`judged`]. Each operation takes 5 ms, and its key is `k7` unless it names another.
/// Without an answer, it returns its argument. `mismatch` before the answer makes it fail, and `timeout` unknown.
pub fn input(workload: &str, operations: &str, polls: &[(u64, &str, &str, u64)]) -> CheckInput {
    let mut text = format!("{}\n", json!({"history": 1, "workload": workload, "initial": null}));
    for (process, operation) in operations.split("; ").enumerate() {
        let words: Vec<&str> = operation.split(' ').collect();
        let (f, key) = words[0].split_once('@').unwrap_or((words[0], "k7"));
        let (node, f) = f.split_once(':').unwrap_or((if f == "read" { "n2" } else { "n1" }, f));
        let end = match words.get(2) {
            Some(&"mismatch") => "fail",
            Some(&"timeout") => "info",
            _ => "ok",
        };
        for (index, (kind, value)) in
            (2 * process..).zip([("invoke", words[1]), (end, words[words.len() - 1])])
        {
            let value = serde_json::from_str::<Value>(value).unwrap();
            let time = index * 5_000_000;
            let mut event = json!({"index": index, "time": time, "process": process, "type": kind, "f": f, "value": value, "node": node});
            if kind == "fail" {
                event["error"] = "mismatch".into();
            }
            if !matches!(workload, "broadcast" | "append" | "rw-register") {
                event["key"] = key.into();
            }
            text += &format!("{event}\n");
        }
    }

    let poll = |(ms, node, role, term): &(u64, &str, &str, u64)| {
        let status = json!({"time": ms * 1_000_000, "type": if *role == "silent" { "silent" } else { "status" }, "node": node, "role": role, "term": term, "leader": "n3", "commit": 0, "last": 0});
        serde_json::from_value(status).unwrap()
    };

    let file = tempfile::NamedTempFile::new().unwrap();
    let options = CheckOptions::default();
    fs::write(&file, text).unwrap();
    let mut input = CheckInput::from_file(file.path(), &options).unwrap();
    input.observations = polls.iter().map(poll).collect();
    input
}

/// Returns a partition that cuts n5 off from n1, n2 and n4, and is never healed.
pub fn partition(start_ms: u64) -> Injection {
    let links = |other| [faults::Link::new(NodeId(5), other), faults::Link::new(other, NodeId(5))];
    Injection {
        id: start_ms,
        fault: "partition".to_owned(),
        cut: [1, 2, 4].map(NodeId).into_iter().flat_map(links).collect(),
        // No explanation may take its nodes from this text.
        detail: "n8 ┃ n9".to_owned(),
        began: Nanos(start_ms * 1_000_000),
        start: Nanos(start_ms * 1_000_000),
        ..Injection::default()
    }
}

/// Returns a kill of one node.
pub fn kill(node: u16, start_ms: u64, end_ms: u64) -> Injection {
    let fault = "kill".to_owned();
    let nodes = vec![NodeId(node)];
    Injection {
        fault,
        nodes,
        cut: Vec::new(),
        end: Some(Nanos(end_ms * 1_000_000)),
        ..partition(start_ms)
    }
}

/// Writes the log of a node and its index. Times are in milliseconds.
pub fn write_log(run: &RunFolder, node: &str, lines: impl IntoIterator<Item = (u64, String)>) {
    let mut log = String::new();
    let mut index = "{\"times\":1}\n".to_owned();
    for (ms, line) in lines {
        log += &(line + "\n");
        index += &format!("[{},{}]\n", ms * 1_000_000, log.len());
    }
    let folder = run.root().join("nodes").join(node);
    fs::create_dir_all(&folder).unwrap();
    fs::write(folder.join("log"), log).unwrap();
    fs::write(folder.join("log.times"), index).unwrap();
}

//! What each check requires of a system, in one sentence.

use crate::verdicts::document::Check;

/// Returns the promise that an invalid verdict of this check shows to be broken.
pub(crate) fn promise(check: &Check, workload: &str) -> String {
    let sentence = match (check.name.as_str(), workload) {
        ("isolation", _) if check.facts.contains_key("lost_writes") => {
            "A commit that was acknowledged is never lost, whatever the isolation level."
        }
        ("isolation", _) => {
            let level = check.facts.get("promise").and_then(|level| level.as_str());
            return isolation(level.unwrap_or("strict-serializable"));
        }
        ("linearizable", "lock") => {
            "A lock has one holder until it is released or its lease ends, and only the newest, highest token is valid."
        }
        ("linearizable", "queue") => {
            "Every enqueued item stays in the queue until it is dequeued, once and in order."
        }
        ("linearizable", "unordered-queue") => "Every enqueued item comes out exactly once.",
        ("linearizable", _) => {
            "Operations take effect one at a time, and each sees every change acknowledged before it began (linearizability)."
        }
        ("watches", _) => "A watch delivers every change once, in order and without gaps.",
        ("balances", "bank") => {
            "Transfers are atomic: every read shows all accounts with the same total, and none below zero."
        }
        ("balances", _) => {
            "Transfers are atomic: every read shows all accounts with the same total."
        }
        ("complete", "broadcast") => {
            "Every acknowledged message reaches every node in the end, and no message is made up."
        }
        ("complete", _) => {
            "Every acknowledged element reaches every node in the end, and no element is made up."
        }
        ("sum", _) => "In the end, every node counts every acknowledged addition once.",
        ("logs", _) => "Each offset of a log holds one message, and polls skip none.",
        ("unique", _) => "No id is handed out twice.",
        ("echoed", _) => "The answer repeats the request.",
        ("crashes", _) => "A node keeps running unless a fault stops it.",
        ("recovery", _) => "Every node serves clients again after the last fault has ended.",
        ("replicas", _) => "Nodes agree on their log and on the state that it leads to.",
        ("revisions", _) => "The revision of the store never goes back.",
        (name, _) => return format!("The system passes the check `{name}`."),
    };
    sentence.to_owned()
}

fn isolation(level: &str) -> String {
    let meaning = match level {
        "strict-serializable" => {
            "appear to run one at a time, in an order that agrees with real time"
        }
        "causal" => "see everything that they depend on",
        "read-atomic" => "see all writes of another transaction or none",
        _ if level.ends_with("serializable") => "appear to run one at a time",
        _ if level.ends_with("snapshot-isolation") => {
            "read from one snapshot and do not overwrite concurrent writes"
        }
        _ if level.ends_with("read-committed") => "see only committed writes",
        _ => "are isolated from each other",
    };
    format!("Transactions {meaning} ({level}).")
}

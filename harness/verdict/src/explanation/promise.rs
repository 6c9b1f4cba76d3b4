//! What each check requires of a system, in one sentence.

use crate::document::{Check, CheckName, Reason};
use records::values::text::capitalized;
use workloads::Workload;

impl Check {
    /// Records the rule that was broken first, as a sentence. The check has several rules.
    pub fn set_broken_rule(&mut self, sentence: &str) {
        self.details.broken_rule = Some(sentence.to_owned());
    }
}

/// Returns the promise that an invalid verdict of this check shows to be broken.
pub fn promise(check: &Check, workload: Option<&dyn Workload>) -> String {
    use CheckName::*;
    let model = check.details.promise.as_deref();
    let workload = workload.map(|workload| workloads::under_model(workload, model));
    let own = workload.filter(|workload| workload.check() == check.name);
    if let Some(sentence) = own.and_then(|workload| workload.properties().promise) {
        return sentence.to_owned();
    }

    if check.reason() == Some(Reason::Broken(workloads::Rule::LostWrite)) {
        return "A write that was acknowledged is never lost.".to_owned();
    }
    if let Some(model) = check.weaker_promise() {
        return registers(model);
    }

    let sentence = match check.known_name() {
        Some(Isolation) if check.details.lost_writes > 0 => {
            "A commit that was acknowledged is never lost, whatever the isolation level."
        }
        Some(Isolation) => return isolation(model.unwrap_or("strict-serializable")),
        Some(Linearizable) => {
            "Operations take effect one at a time, and each sees every change acknowledged before it began (linearizability)."
        }
        Some(Assertions) => "Every `always` holds, and no `unreachable` is reached.",
        Some(Programs) => "Your check passes once all faults have ended.",
        Some(Crashes) if check.details.sanitizer => {
            "A node has no data race, memory error or other defect that its sanitizer finds."
        }
        Some(Crashes) => "A node keeps running unless a fault stops it.",
        Some(Recovery) => match check.reason() {
            Some(Reason::StuckKey) => "Every key is served again whenever all faults have ended.",
            Some(Reason::StuckTransaction | Reason::StuckHandover | Reason::StuckShard) => {
                "Shards finish their transactions and handovers whenever all faults have ended."
            }
            Some(Reason::NoFailover) => {
                "While a minority is cut off, killed or paused, the other nodes serve clients."
            }
            Some(Reason::NodeBehind) => {
                "Every node rejoins and catches up whenever all faults have ended."
            }
            _ => "Every node serves clients again whenever all faults have ended.",
        },
        Some(Replicas) => "Nodes agree on their log and on the state that it leads to.",
        Some(Raft | Promises) => {
            check.details.broken_rule.as_deref().unwrap_or("The nodes keep the rules of Raft.")
        }
        Some(Shards) => "Each group has one leader per term, and its replicas agree on its state.",
        Some(Restores) => {
            "A backup restores a state that the cluster had while the backup was taken."
        }
        Some(States) => "After a power loss, a node starts again and keeps what it acknowledged.",
        Some(Revisions) => "The revision of the store never goes back.",
        Some(Corruption) => "The data of a node stays intact unless a fault damages its files.",
        _ => return format!("The system passes the check `{}`.", check.name),
    };
    sentence.to_owned()
}

/// Returns what a consistency model of registers promises. Any other name is taken for an isolation level.
fn registers(model: &str) -> String {
    let meaning = match model {
        "ordered-sequential" => {
            "All clients see one order of the writes, which agrees with real time"
        }
        "sequential" => {
            "All clients see one order of the operations, which keeps the order of each client"
        }
        "read-after-write" => "A read sees every write that was acknowledged before it began",
        "causal" => "A client sees everything that its earlier operations depend on",
        "pram" => "A client sees its own writes, and those of each other client in their order",
        "writes-follow-reads" => {
            "A client that sees a write also sees what the writer had read before"
        }
        "monotonic-writes" => {
            "A client that sees a write also sees what the writer had written before"
        }
        "monotonic-reads" => "A client never reads an older value after a newer one",
        "read-your-writes" => "A client sees its own writes",
        "eventual" => "In the end, all nodes show the same written value",
        level => return isolation(level),
    };
    format!("{meaning} ({model}).")
}

fn isolation(level: &str) -> String {
    if let Some(model) = checker::transactions::Model::from_name(level) {
        return format!("{} ({level}).", capitalized(model.promise()));
    }
    let meaning = match level {
        "eventual" => "leave all nodes with the same values in the end",
        "strict-serializable" => {
            "appear to run one at a time, in an order that agrees with real time"
        }
        "causal" => "see everything that they depend on",
        "read-atomic" => {
            "see all writes of another transaction or none, and the same on every read"
        }
        _ if level.ends_with("serializable") => "appear to run one at a time",
        _ if level.ends_with("snapshot-isolation") => {
            "read from one snapshot and do not overwrite concurrent writes"
        }
        _ if level.ends_with("read-committed") => "see only committed writes",
        _ => "are isolated from each other",
    };
    format!("Transactions {meaning} ({level}).")
}

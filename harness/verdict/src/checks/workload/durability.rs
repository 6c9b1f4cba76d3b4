//! Adds what is known about lost commits to the check of a transactional history.

use super::failures::Occurrence;
use crate::evidence::facts::Facts;
use crate::{Check, Doubt, Reason};
use checker::transactions::Level;
use history::{Nanos, NodeId, Operation, Outcome, value_text};
use records::values::text::label;
use serde_json::Value;
use std::collections::BTreeMap;
use workloads::{Rule, TransactionVerdict};

/// The argument of a read that follows the last fault, and was sent through every node.
const FINAL: &str = "final";
/// The maximum length of a key or a value in a headline, in characters.
const LABEL_LIMIT: usize = 36;

/// Adds the warnings and the number of lost writes. A run does not pass if a commit seems lost and the final reads
/// could not settle that.
pub(super) fn add(mut check: Check, verdict: &TransactionVerdict, facts: &Facts<'_>) -> Check {
    check.warnings.extend(verdict.warnings.iter().cloned());
    // A history from a file has no nodes.
    let is_run = facts.nodes > 0;
    if is_run && verdict.is_durability_in_doubt && verdict.lost_writes == 0 {
        check.add_doubt(Doubt::suspicious(
            "a commit seems lost, and the final reads could not settle that",
            "final reads prove a loss only if all faults were healed, every node answered them, and a node showed \
             a new write at once",
        ));
    }
    check.details.lost_writes = verdict.lost_writes as u64;
    check
}

/// Returns a lost commit if the last final read through some node lacks an acknowledged write.
///
/// The anomaly of such a read is the same as that of a brief lag, so a known lag would hide the loss. Below the levels
/// with fresh reads, a node may lag for ever.
pub(super) fn loss_on_node(promise: &str, operations: &[Operation]) -> Option<Occurrence> {
    if !Level::from_name(promise)?.implies(Level::StrongSnapshotIsolation) {
        return None;
    }

    let reads = last_final_reads(operations);
    for operation in operations {
        let Outcome::Ok { time: acknowledged, .. } = operation.outcome else { continue };
        for write in steps(&operation.input).iter().filter(|step| step[0] != "r") {
            let key = value_text(&write[1]);
            let mut of_key = reads.get(&key).into_iter().flatten();
            let Some((node, read)) = of_key.find(|(_, read)| read.lacks(write, acknowledged))
            else {
                continue;
            };

            let mut loss = Occurrence::of_reason(Some(Reason::Broken(Rule::LostCommit)));
            loss.failure.seen_right = Some(operation.invoked);
            loss.failure.time = Some(read.ended);
            loss.failure.headline = format!(
                "{node} still lacked the acknowledged write of {} to key {} at the end of the run",
                label(&value_text(&write[2]), LABEL_LIMIT),
                label(&key, LABEL_LIMIT)
            );
            return Some(loss);
        }
    }
    None
}

/// A final read of one key.
struct FinalRead<'a> {
    invoked: Nanos,
    ended: Nanos,
    found: &'a Value,
}

impl FinalRead<'_> {
    /// Returns whether the read certainly lacks a step that was `acknowledged` at that time.
    fn lacks(&self, write: &Value, acknowledged: Nanos) -> bool {
        let is_missing = match write[0].as_str() {
            Some("append") => !steps(self.found).contains(&write[2]),
            // Any other value of a register may have replaced the write.
            Some("w") => self.found.is_null() && !write[2].is_null(),
            _ => false,
        };
        is_missing && acknowledged < self.invoked
    }
}

/// Returns the last final read of each key through each node.
fn last_final_reads(operations: &[Operation]) -> BTreeMap<String, BTreeMap<NodeId, FinalRead<'_>>> {
    let mut reads: BTreeMap<String, BTreeMap<_, _>> = BTreeMap::new();
    for operation in operations {
        let (Outcome::Ok { value, time, .. }, Some(node)) = (&operation.outcome, operation.node)
        else {
            continue;
        };
        for (asked, answer) in steps(&operation.input).iter().zip(steps(value)) {
            if asked[0] == "r" && asked[2] == FINAL && asked[1] == answer[1] {
                let read =
                    FinalRead { invoked: operation.invoked, ended: *time, found: &answer[2] };
                reads.entry(value_text(&asked[1])).or_default().insert(node, read);
            }
        }
    }
    reads
}

/// Returns the items of a list. Null stands for an empty one.
fn steps(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

#[cfg(test)]
mod tests {
    use super::*;
    use history::{Header, History, Order};
    use serde_json::json;

    /// Returns a history in which n1 acknowledges `write` of key 1, and n2 then finds each of `answers` in a final read.
    fn history(write: &str, answers: &[Value]) -> History {
        let written = json!([[write, 1, 7]]);
        let mut calls = vec![("n1", written.clone(), written)];
        for answer in answers {
            calls.push(("n2", json!([["r", 1, FINAL]]), json!([["r", 1, answer]])));
        }

        let mut events = Vec::new();
        for (node, input, answer) in calls {
            for (kind, value) in [("invoke", input), ("ok", answer)] {
                let index = events.len();
                let event = json!({"index": index, "time": index, "process": 0, "type": kind, "f": "txn",
                    "value": value, "node": node});
                events.push(serde_json::from_value(event).unwrap());
            }
        }
        History::from_events(Header::new("append"), events, Order::Time).unwrap()
    }

    #[test]
    fn a_node_that_lacks_a_commit_in_its_last_final_read_has_lost_it() {
        let strict = "strict-serializable";
        // The acknowledged write has the value 7.
        for (promise, write, answers, is_lost, why) in [
            (strict, "append", vec![json!([])], true, "the list lacks the append"),
            (strict, "append", vec![json!([]), json!([7])], false, "the node showed it again"),
            (strict, "w", vec![json!(null)], true, "the register is empty"),
            (strict, "w", vec![json!(8)], false, "8 may be the later value"),
            ("serializable", "append", vec![json!([])], false, "a replica may lag"),
        ] {
            let loss = loss_on_node(promise, &history(write, &answers).operations);
            assert_eq!(loss.is_some(), is_lost, "{why}");
        }
    }

    #[test]
    fn the_window_of_a_loss_begins_with_its_write() {
        let operations = history("append", &[json!([])]).operations;
        let loss = loss_on_node("strict-serializable", &operations).unwrap();
        assert_eq!(loss.failure.seen_right, Some(operations[0].invoked));
    }
}

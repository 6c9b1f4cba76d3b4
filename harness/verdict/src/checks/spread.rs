//! The figures by which exercises in gossip are graded: messages per operation, and stable latencies.
//!
//! An element is *known* once its add is acknowledged or a read has returned it. Its stable latency is the time from
//! then until the invocation of the last read that lacks it, as in Jepsen's `set-full` checker. Only reads can show that
//! a node lacks an element, so the figure is a lower bound. The figures never change a verdict.

use crate::evidence::RunEvidence;
use crate::evidence::facts::{completed, ok_operations};
use crate::{Check, CheckName};
use history::{Nanos, NodeId, Operation, Outcome};
use records::values::text::duration;
use serde_json::{Value, json};
use std::collections::{BTreeSet, HashMap};

/// The workloads whose elements spread to every node.
const SPREADING: [&str; 2] = ["broadcast", "g-set"];

/// Returns the check `messages`, if the run has counted its messages.
pub(super) fn check(evidence: &RunEvidence<'_>) -> Option<Check> {
    let messages = evidence.further.messages?;
    let history = evidence.facts.history;
    if history.operations.is_empty() {
        return None;
    }

    let per_operation = messages as f64 / history.operations.len() as f64;
    let text = format!("{per_operation:.2} between nodes per operation");
    let mut check = Check::passed(CheckName::Messages, text)
        .figure("messages", messages)
        .figure("messages_per_operation", per_operation);
    if !SPREADING.contains(&history.header.workload.as_str()) {
        return Some(check);
    }

    let (latencies, unstable) = stable_latencies(&history.operations);
    if let Some(&max) = latencies.last() {
        let percentile = |percent: usize| latencies[latencies.len() * percent / 100];
        let median = percentile(50);
        let p99 = percentile(99);
        check.message += &format!(
            " · stable latency: median {}, p99 {}, maximum {}",
            duration(median),
            duration(p99),
            duration(max)
        );
        let millis = |nanos: u64| nanos as f64 / 1e6;
        let figures = json!({"median": millis(median), "p99": millis(p99), "max": millis(max)});
        check = check.figure("stable_latency_ms", figures);
    }

    if unstable > 0 {
        let were = if unstable == 1 { "value was" } else { "values were" };
        check.message += &format!(" · {unstable} {were} not seen on every node");
    }
    Some(check.figure("stable_values", latencies.len()).figure("unstable_values", unstable))
}

/// What the reads have shown of an element. Reads are numbered from the last invocation backwards.
struct Element {
    /// When the element was first acknowledged or read, in nanoseconds.
    known: Option<u64>,
    /// How many of the last reads all have the element.
    streak: usize,
    /// The nodes whose last read has the element.
    holders: BTreeSet<NodeId>,
}

/// Returns the sorted stable latencies in nanoseconds, and how many known elements are not in the last read of every node.
fn stable_latencies(operations: &[Operation]) -> (Vec<u64>, usize) {
    let mut reads: Vec<_> =
        ok_operations(operations).filter(|(operation, _)| operation.f.as_str() == "read").collect();
    // From the last read backwards, so that `streak` counts how many final reads in a row contain an element.
    reads.reverse();
    let nodes: BTreeSet<NodeId> =
        operations.iter().filter_map(|operation| operation.node).collect();
    let mut elements = added_elements(operations);
    note_reads(&mut elements, &reads, &nodes);

    let mut latencies = Vec::new();
    let mut unstable = 0;
    for Element { known, streak, holders } in elements.into_values() {
        let Some(known) = known else { continue };
        // The read just before the streak is the last that lacked the element.
        let last_absent = reads.get(streak).map_or(0, |(read, _)| read.invoked.0);
        if streak > 0 && holders == nodes {
            latencies.push(last_absent.saturating_sub(known));
        } else {
            unstable += 1;
        }
    }
    latencies.sort_unstable();
    (latencies, unstable)
}

/// Returns each element that a client tried to add, by its value.
fn added_elements(operations: &[Operation]) -> HashMap<i64, Element> {
    let mut elements = HashMap::new();
    for add in operations.iter().filter(|operation| operation.f.as_str() != "read") {
        let Some(value) = add.input.as_i64() else { continue };
        let is_acknowledged = matches!(add.outcome, Outcome::Ok { .. });
        let known = if is_acknowledged { completed(add).map(|time| time.0) } else { None };
        elements.insert(value, Element { known, streak: 0, holders: BTreeSet::new() });
    }
    elements
}

/// Records in each element what the reads show. `reads` begins with the last read, and has the time of each answer.
fn note_reads(
    elements: &mut HashMap<i64, Element>,
    reads: &[(&Operation, Nanos)],
    nodes: &BTreeSet<NodeId>,
) {
    let mut nodes_without_read = nodes.clone();
    for (later_reads, (read, answered)) in reads.iter().enumerate() {
        let Outcome::Ok { value: Value::Array(values), .. } = &read.outcome else { continue };
        // Only the last read of a node makes that node a holder.
        let is_last_of_node = read.node.is_some_and(|node| nodes_without_read.remove(&node));
        let holder = if is_last_of_node { read.node } else { None };
        for value in values.iter().filter_map(Value::as_i64) {
            let Some(element) = elements.get_mut(&value) else { continue };
            element.known = Some(element.known.map_or(answered.0, |known| known.min(answered.0)));
            let is_in_all_later_reads = element.streak == later_reads;
            if is_in_all_later_reads {
                element.streak += 1;
            }
            element.holders.extend(holder);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stable_latency_lasts_until_the_last_read_that_lacks_the_value() {
        let steps = [
            ("broadcast", json!(1)),
            ("broadcast", json!(2)),
            ("broadcast", json!(3)),
            ("read", json!([1, 2, 3])),
            ("read", json!([1, 3])),
            ("read", json!([1, 2])),
        ];

        let mut text = json!({"history": 1, "workload": "broadcast", "initial": null}).to_string();
        for (at, (f, value)) in steps.into_iter().enumerate() {
            for (index, kind) in [(2 * at, "invoke"), (2 * at + 1, "ok")] {
                let event = json!({"index": index, "time": index * 10, "process": 0, "type": kind, "f": f, "value": value});
                text += &format!("\n{event}");
            }
        }
        let history = history::read_jsonl((text + "\n").as_bytes()).unwrap();

        // The result is the sorted latencies, and the number of unstable elements. Event `n` has the time `10 * n`.
        // 2 is acknowledged at 30, and the read that is invoked at 80 lacks it.
        // No read lacks 1, and the last read lacks 3, which is therefore unstable.
        assert_eq!(stable_latencies(&history.operations), (vec![0, 50], 1));
        assert_eq!(stable_latencies(&history.operations[..3]), (vec![], 3), "nothing was read");

        let mut operations = history.operations;
        operations[0].node = Some(NodeId(2));
        assert_eq!(stable_latencies(&operations), (vec![], 3), "n2 has answered no read");
    }
}

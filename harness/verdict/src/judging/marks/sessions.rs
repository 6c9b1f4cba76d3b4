//! Separates the sessions of a client that was pinned to one node and followed redirects to others.
//!
//! Some promises hold only between one client and one node. The invocation is recorded before the client knows which
//! node will answer, so the process in `history.jsonl` may span several nodes.

use history::{History, Process};
use std::collections::BTreeMap;

/// Moves the operations that another node answered than the one that was asked to a process of their own, one for each
/// process and answering node.
pub(super) fn separate(history: &mut History) {
    let numbers = history.operations.iter().filter_map(|operation| match operation.process {
        Process::Client(number) => Some(number),
        Process::Nemesis => None,
    });
    let first = numbers.max().map_or(0, |last| last.saturating_add(1));
    let mut processes = BTreeMap::new();
    for operation in &mut history.operations {
        let asked = operation.unusual.as_ref().and_then(|unusual| unusual.asked);
        if asked.is_some() && asked != operation.node {
            let next = Process::Client(first.saturating_add(processes.len() as u64));
            operation.process =
                *processes.entry((operation.process, operation.node)).or_insert(next);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::separate;
    use history::{Event, Header, History, Order};
    use serde_json::json;

    #[test]
    fn a_process_keeps_only_the_operations_of_its_own_node() {
        // Process 4 asks n2 five times, and these nodes answer.
        let nodes = ["n2", "n1", "n2", "n3", "n1"].into_iter();
        let events = nodes.flat_map(|node| [("invoke", "n2"), ("ok", node)]).enumerate();
        let events = events.map(|(at, (kind, node))| {
            let event = json!({"index": at, "time": at, "process": 4, "type": kind, "f": "txn",
                "value": [], "node": node});
            serde_json::from_value::<Event>(event).unwrap()
        });
        let events: Vec<Event> = events.collect();
        let mut history = History::from_events(Header::new("append"), events, Order::Time).unwrap();

        separate(&mut history);

        // The answers of n1 move to the new process 5, and that of n3 to process 6.
        let processes: Vec<String> =
            history.operations.iter().map(|operation| operation.process.to_string()).collect();
        assert_eq!(processes, ["c4", "c5", "c4", "c6", "c5"]);
    }
}

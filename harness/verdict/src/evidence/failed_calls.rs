//! Counts the calls between nodes that failed in their receiver. That is no violation, but often the only sign of a bug.

use crate::Check;
use faults::message::calls::{CallEvent, CallRecord};
use history::{Nanos, NodeId};
use percent_encoding::percent_decode_str;
use records::values::text::{label, thousands};
use serde::Serialize;
use std::collections::BTreeSet;

/// The statuses that a server gives if its handler throws an exception or is missing. A handler chooses the others itself,
/// for example to say that it does not lead.
const UNPLANNED: [(u16, &str); 3] = [(2, "UNKNOWN"), (12, "UNIMPLEMENTED"), (13, "INTERNAL")];
/// The status that the check `corruption` judges.
const DATA_LOSS: u16 = 15;
/// How many pairs of a method and a status are counted.
const GROUP_LIMIT: usize = 100;
const WARNING_LIMIT: usize = 3;
/// The maximum length of a quoted status message, in characters.
const QUOTE_LIMIT: usize = 160;

#[derive(Clone, Debug, Default)]
pub(crate) struct FailedCalls(Vec<FailedMethod>);

/// The calls of one method that ended with one status.
#[derive(Clone, Debug, Serialize)]
struct FailedMethod {
    method: String,
    status: u16,
    count: u64,
    nodes: BTreeSet<NodeId>,
    #[serde(skip)]
    first_node: NodeId,
    first_time: Nanos,
    first_text: String,
}

impl FailedCalls {
    pub(crate) fn push(&mut self, record: &CallRecord) {
        let CallEvent::Failure { node, method, status, text } = &record.event else { return };
        let groups = &mut self.0;
        let is_same =
            |group: &&mut FailedMethod| (&group.method, group.status) == (method, *status);
        if let Some(group) = groups.iter_mut().find(is_same) {
            group.count += 1;
            group.nodes.insert(*node);
        } else if groups.len() < GROUP_LIMIT {
            groups.push(FailedMethod {
                method: method.clone(),
                status: *status,
                count: 1,
                nodes: [*node].into(),
                first_node: *node,
                first_time: record.time,
                first_text: percent_decode_str(text).decode_utf8_lossy().into_owned(),
            });
        }
    }

    /// Returns the time, the node and the error of the first `DATA_LOSS` of each method.
    pub(crate) fn data_losses(&self) -> impl Iterator<Item = (Nanos, NodeId, String)> {
        let losses = self.0.iter().filter(|group| group.status == DATA_LOSS);
        losses.map(|group| {
            (group.first_time, group.first_node, format!("DATA_LOSS: {}", group.first_text))
        })
    }

    /// Lists all failures as a fact of `check`, and warns of those that no handler has planned.
    pub(crate) fn add_to(&self, mut check: Check) -> Check {
        if self.0.is_empty() {
            return check;
        }
        check.warnings.extend(self.0.iter().filter_map(FailedMethod::warning).take(WARNING_LIMIT));
        check.figure("failed_calls", serde_json::json!(self.0))
    }
}

impl FailedMethod {
    fn warning(&self) -> Option<String> {
        let (_, status) = UNPLANNED.iter().find(|(code, _)| *code == self.status)?;
        let calls = if self.count == 1 { "call" } else { "calls" };
        let method = self.method.rsplit('/').next()?;
        let nodes = Vec::from_iter(self.nodes.iter().map(NodeId::to_string)).join(", ");
        let mut text = format!(
            "{} {calls} of {method} by peers failed in {nodes} with {status}",
            thousands(self.count)
        );
        if !self.first_text.is_empty() {
            text += &format!(": {}", label(&self.first_text, QUOTE_LIMIT));
        }
        Some(text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Verdict;

    #[test]
    fn all_failures_are_counted_and_only_unplanned_ones_warn() {
        let mut calls = FailedCalls::default();
        // In gRPC, 2 is UNKNOWN, and 14 is UNAVAILABLE, which a node returns on purpose.
        for (node, status) in [(3, 2), (1, 14), (1, 2)] {
            let method = "/raft.Raft/AppendEntries".to_owned();
            let text = format!("no%20key%20{node}");
            let event = CallEvent::Failure { node: NodeId(node), method, status, text };
            calls.push(&CallRecord { time: Nanos(0), event });
        }

        let check = calls.add_to(Check::new("crashes", Verdict::Valid, ""));
        let warning = "2 calls of AppendEntries by peers failed in n1, n3 with UNKNOWN: no key 3";
        assert_eq!(check.warnings, [warning]);
        assert_eq!(
            serde_json::json!(check)["failed_calls"][1]["count"],
            1,
            "the call with UNAVAILABLE is counted, although it gives no warning"
        );
    }
}

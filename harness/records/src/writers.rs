//! Tells the leader from the nodes that acknowledge writes, for systems without a useful probe.
//!
//! If only the leader accepts writes, they come in long streaks from one node. If the nodes forward writes, divide the
//! keys or have no leader, they take turns all the time. The rule counts writes instead of time, so neither the rate nor
//! a pause of the clients matters. It aims faults and clients, and counts leader changes. No verdict rests on it.

use history::NodeId;
use serde_json::Value;

/// The writes of a shorter streak are strays, which speak against a single leader.
const SHORTEST_STREAK: u64 = 5;
/// A system with a single leader has at most one stray in this many writes, such as a late answer of a deposed leader.
const WRITES_PER_STRAY: u64 = 10;
/// A streak of this length shows the present leader, even if several nodes accepted writes earlier.
const CONVINCING_STREAK: u64 = 30;

/// Returns whether an operation may change the state. The functions `reads` do not, nor does a transaction that only
/// reads.
pub fn is_write(reads: &[&str], f: &str, value: &Value) -> bool {
    if reads.contains(&f) {
        return false;
    }
    if f == "txn" {
        return value.as_array().is_some_and(|steps| steps.iter().any(|step| step[0] != "r"));
    }
    true
}

/// Which nodes have acknowledged the writes so far.
#[derive(Clone, Copy, Debug, Default)]
pub struct Writers {
    last: Option<NodeId>,
    /// How many writes in a row `last` has acknowledged.
    streak: u64,
    /// The node of the latest streak that reached [`SHORTEST_STREAK`].
    established: Option<NodeId>,
    /// The writes with a known node.
    named: u64,
    unnamed: u64,
    strays: u64,
    changes: u64,
}

impl Writers {
    /// Adds an acknowledged write. `node` is `None` if the client did not say which node answered.
    pub fn add(&mut self, node: Option<NodeId>) {
        let Some(node) = node else {
            self.unnamed += 1;
            return;
        };
        if self.last.replace(node) != Some(node) {
            // A streak that ends this early shows no leader, so its writes count as strays.
            if self.streak < SHORTEST_STREAK {
                self.strays += self.streak;
            }
            self.streak = 0;
        }
        self.named += 1;
        self.streak += 1;
        if self.streak >= SHORTEST_STREAK && self.has_few_strays() {
            let previous = self.established.replace(node);
            self.changes += u64::from(previous.is_some_and(|previous| previous != node));
        }
    }

    fn has_few_strays(&self) -> bool {
        self.strays * WRITES_PER_STRAY <= self.named
    }

    /// Returns the node that acknowledged the last write, unless the nodes take turns.
    pub fn leader(&self) -> Option<NodeId> {
        if self.has_few_strays() || self.streak >= CONVINCING_STREAK { self.last } else { None }
    }

    /// Returns how often the writes have moved to another node. A leader with very few writes is missed.
    pub fn changes(&self) -> u64 {
        self.changes
    }

    /// Returns whether nearly all writes are known to have come from one node at a time.
    pub fn is_conclusive(&self) -> bool {
        let doubtful = self.strays + self.unnamed;
        self.established.is_some() && doubtful * WRITES_PER_STRAY <= self.named
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_leads_if_it_alone_acknowledges_writes() {
        let after_turns = "123123".to_owned() + &"2".repeat(30);
        for (nodes, leader, changes) in [
            // Each digit is the node that acknowledged a write. One write is too few to count changes.
            ("1", Some(1), None),
            ("111112", Some(2), Some(0)),
            // The lead moves to n2 and back.
            ("111112222211111", Some(1), Some(2)),
            // A single write by n1 is no change.
            ("1111122222122222", Some(2), Some(1)),
            // The nodes take turns, so none leads.
            ("121311111322222", None, None),
            // Writes by unknown nodes are ignored.
            ("11111????", Some(1), None),
            (&after_turns, Some(2), None),
        ] {
            let mut writers = Writers::default();
            for node in nodes.chars() {
                writers.add(node.to_digit(10).map(|number| NodeId(number as u16)));
            }
            assert_eq!(writers.leader(), leader.map(NodeId), "{nodes}");
            assert_eq!(writers.is_conclusive().then(|| writers.changes()), changes, "{nodes}");
        }
    }
}

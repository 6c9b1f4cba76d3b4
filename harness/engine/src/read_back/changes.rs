//! The keys that have changed, and the leaders under which they were read since.
//!
//! A leader answers from its own copy of the data. So a key shows the state of every node only if it is read again
//! whenever another node leads.

use history::{Nanos, NodeId};
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// The most keys that are remembered. The oldest changes are forgotten.
const MOST_KEYS: usize = 256;

struct Change {
    time: Nanos,
    /// The leader during each read since then. `None` stands for an unknown one.
    read_under: Vec<Option<NodeId>>,
}

#[derive(Default)]
pub(super) struct Changes(BTreeMap<String, Change>);

impl Changes {
    pub(super) fn add(&mut self, key: &str, time: Nanos) {
        self.0.insert(key.to_owned(), Change { time, read_under: Vec::new() });
    }

    /// Returns the keys to read under `leader`, in a cluster of so many `nodes`. Those that were never read come first,
    /// and then the latest changes.
    pub(super) fn due(&mut self, leader: Option<NodeId>, nodes: usize) -> Vec<String> {
        self.0.retain(|_, change| change.read_under.len() < nodes);
        let mut changes = Vec::from_iter(std::mem::take(&mut self.0));
        changes.sort_by_key(|(_, change)| Reverse(change.time));
        changes.truncate(MOST_KEYS);
        changes.sort_by_key(|(_, change)| !change.read_under.is_empty());

        // An unknown leader may be another one each time.
        let is_due = |change: &Change| leader.is_none() || !change.read_under.contains(&leader);
        let due = changes.iter().filter(|(_, change)| is_due(change));
        let due = due.map(|(key, _)| key.clone()).collect();
        self.0.extend(changes);
        due
    }

    /// Notes a read of `key` that began at `time`.
    pub(super) fn note_read(&mut self, key: &str, time: Nanos, leader: Option<NodeId>) {
        if let Some(change) = self.0.get_mut(key)
            && change.time < time
            && (leader.is_none() || !change.read_under.contains(&leader))
        {
            change.read_under.push(leader);
        }
    }

    /// Returns whether each of the latest changes before `time` was read at least once.
    pub(super) fn are_read_until(&self, time: Nanos) -> bool {
        self.0.values().all(|change| change.time >= time || !change.read_under.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_is_read_once_under_each_leader() {
        let n1 = Some(NodeId(1));
        let n2 = Some(NodeId(2));
        let mut changes = Changes::default();
        changes.add("a", Nanos(1));
        changes.add("b", Nanos(2));
        assert_eq!(changes.due(n1, 3), ["b", "a"], "the latest change comes first");

        changes.note_read("b", Nanos(3), n1);
        assert_eq!(changes.due(n1, 3), ["a"], "n1 has shown b");
        assert_eq!(changes.due(n2, 3), ["a", "b"], "n2 has not, but no node has shown a");
        assert_eq!(changes.due(n2, 1), ["a"], "a single node has only one copy of b");

        changes.note_read("a", Nanos(0), n1);
        assert!(!changes.are_read_until(Nanos(4)), "that read began before the change");
    }
}

//! Draws a node's snapshot interval each time the node starts.
//!
//! Some bugs need frequent snapshots. Others need a long log, because a snapshot from the leader repairs a wrong one.
//! A few need both at once, on different nodes. No single interval finds them all.

use faults::Random;
use history::NodeId;
use std::collections::BTreeMap;
use systems::NodeSettings;

/// The intervals to choose from, in percent of the planned one.
const PERCENTS: [u64; 6] = [6, 15, 40, 100, 1000, 1000];

/// The random stream of each node that has started.
#[derive(Default)]
pub(crate) struct SnapshotIntervals(BTreeMap<NodeId, Random>);

impl SnapshotIntervals {
    /// Returns the interval for the node's next start. It depends only on the settings and on the number of that
    /// node's earlier starts.
    pub(super) fn next(&mut self, node: NodeId, settings: &NodeSettings) -> Option<u64> {
        let planned = settings.snapshot_every?;
        let Some(seed) = settings.snapshot_seed else { return Some(planned) };
        let random = self.0.entry(node).or_insert_with(|| Random::new(seed, node.0.into()));
        let percent = random.weighted(&PERCENTS.map(|percent| (1, percent)))?;
        Some((planned.saturating_mul(percent) / 100).max(1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn intervals_differ_between_starts_and_nodes_but_not_between_runs() {
        let fixed = NodeSettings { snapshot_every: Some(10), ..NodeSettings::default() };
        let varied = NodeSettings { snapshot_seed: Some(7), ..fixed.clone() };
        let starts = |intervals: &mut SnapshotIntervals, node, settings| -> Vec<u64> {
            (0..50).filter_map(|_| intervals.next(NodeId(node), settings)).collect()
        };
        let mut run = SnapshotIntervals::default();
        assert_eq!(starts(&mut run, 1, &fixed), [10; 50]);
        let first = starts(&mut run, 1, &varied);
        let second = starts(&mut run, 2, &varied);
        assert_ne!(first, second);
        assert_eq!(second, starts(&mut SnapshotIntervals::default(), 2, &varied));
        assert_eq!(BTreeSet::from_iter(first), [1, 4, 10, 100].into());
    }
}

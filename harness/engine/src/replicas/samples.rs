//! Chooses which states can be compared while clients work, if a node reports only its current one.
//!
//! Equal indexes mean equal entries only within one log. Some systems apply an entry before it is committed, and undo it
//! under a new leader. Others begin again at a lower index after a restart. So samples are compared only within an
//! *epoch*: a time without faults, with one leader and term, in which no index falls. A node must also have applied
//! entries in that epoch, because until then it may hold those of an old leader.

use crate::observer::Leader;
use history::{Nanos, NodeId};
use std::collections::BTreeMap;

/// How often the index of a node must have grown. The first growth may precede the epoch, because a probe program's
/// answer is up to a second old.
const LEAST_ADVANCES: u32 = 2;

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Epoch {
    /// When the last fault was healed.
    pub(super) calm_since: Nanos,
    pub(super) leader: Option<Leader>,
}

/// What a sample is good for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Sample {
    /// It begins an epoch, so the earlier samples must be forgotten.
    First,
    Unusable,
    Comparable,
}

/// The progress of the nodes in the current epoch.
#[derive(Default)]
pub(super) struct Samples {
    epoch: Epoch,
    /// The last index of each node, and how often it has grown.
    progress: BTreeMap<NodeId, (u64, u32)>,
}

impl Samples {
    /// Notes that `node` has reported `index`.
    pub(super) fn add(&mut self, epoch: Epoch, node: NodeId, index: u64) -> Sample {
        let (last, advances) = self.progress.entry(node).or_insert((index, 0));
        if epoch != self.epoch || index < *last {
            *self = Self { epoch, progress: BTreeMap::from([(node, (index, 0))]) };
            return Sample::First;
        }
        if index == *last {
            return Sample::Unusable;
        }

        *last = index;
        *advances = advances.saturating_add(1);
        if *advances >= LEAST_ADVANCES { Sample::Comparable } else { Sample::Unusable }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_node_that_advances_within_an_epoch_is_compared() {
        let mut samples = Samples::default();
        for (term, index, expected, why) in [
            (1, 5, Sample::First, "the first leader begins an epoch"),
            (1, 6, Sample::Unusable, "this answer may be older than the epoch"),
            (1, 7, Sample::Comparable, "the node follows this leader"),
            (1, 7, Sample::Unusable, "this state was compared already"),
            (1, 3, Sample::First, "the log may have begun again"),
            (2, 9, Sample::First, "a new leader may have replaced entries"),
            (2, 9, Sample::Unusable, "the node may still hold the old leader's entries"),
        ] {
            let leader = Some(Leader { node: NodeId(1), term });
            let epoch = Epoch { calm_since: Nanos(0), leader };
            assert_eq!(samples.add(epoch, NodeId(2), index), expected, "{why}");
        }
    }
}

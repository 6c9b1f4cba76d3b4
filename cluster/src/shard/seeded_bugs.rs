//! Tells the code of the shards which deliberate bugs are enabled, and records when they run.

use crate::bug::{Bugs, LayerBug, Mark};

/// The enabled bugs, and their marks.
#[derive(Debug, Default)]
pub(super) struct SeededBugs {
    pub(super) enabled: Bugs,
    pub(super) marks: Vec<(LayerBug, Mark)>,
}

impl SeededBugs {
    pub(super) fn has(&self, bug: LayerBug) -> bool {
        self.enabled.has_layer(bug)
    }

    /// Checks whether a bug is enabled. If so, counts that its code ran, and whether that matters.
    pub(super) fn apply(&mut self, bug: LayerBug, is_triggered: bool) -> bool {
        if self.has(bug) {
            self.marks.push((bug, Mark::Reached));
            self.marks.extend(is_triggered.then_some((bug, Mark::Triggered)));
        }
        self.has(bug)
    }
}

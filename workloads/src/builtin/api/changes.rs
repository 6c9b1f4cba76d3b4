//! Tells a field that shows a request late from one that changes by itself.
//!
//! Both kinds of field change after the object's last request. A late field stops changing, and is compared once it has
//! settled. A field that keeps changing is left out. A change counts only if every node shows it, because otherwise a
//! lagging replica may explain it.

use history::NodeId;
use std::collections::BTreeMap;
use std::time::Duration;

/// A field keeps changing if it has changed so often, and over at least so long a time.
const LEAST_CHANGES: u32 = 4;
const LEAST_SPAN: Duration = Duration::from_secs(2);

/// Two reads at one node, with no fault between them, that differ in a field. Times count from the last request.
#[derive(Clone, Copy, Debug)]
pub(super) struct Change {
    /// When the old value was last seen.
    pub(super) after: Duration,
    pub(super) before: Duration,
    /// Whether the last request was answered, and no fault has come since.
    pub(super) follows_request: bool,
    /// Whether the node had already shown a later object, so that no backlog explains the change.
    pub(super) is_caught_up: bool,
}

#[derive(Debug, Default)]
struct FieldAtNode {
    lateness: Option<Duration>,
    count: u32,
    /// The counted changes began before the first time, and went on after the second.
    span: Option<(Duration, Duration)>,
}

/// The changes of one object since its last request, by the patterns of their paths.
#[derive(Debug, Default)]
pub(super) struct Changes(BTreeMap<String, BTreeMap<NodeId, FieldAtNode>>);

impl Changes {
    pub(super) fn add(&mut self, pattern: String, node: NodeId, change: Change) {
        let field = self.0.entry(pattern).or_default().entry(node).or_default();
        if change.follows_request {
            field.lateness = Some(change.after);
        }
        if change.is_caught_up {
            field.count += 1;
            field.span = Some((field.span.map_or(change.before, |span| span.0), change.after));
        }
    }

    pub(super) fn patterns(&self) -> impl Iterator<Item = &String> {
        self.0.keys()
    }

    /// Returns the patterns that showed late on all `nodes`, each with the time for which they had all been behind.
    pub(super) fn late(&self, nodes: usize) -> Vec<(String, Duration)> {
        let mut late = Vec::new();
        for (pattern, fields) in &self.0 {
            let times = Vec::from_iter(fields.values().filter_map(|field| field.lateness));
            if times.len() >= nodes {
                late.extend(times.into_iter().min().map(|time| (pattern.clone(), time)));
            }
        }
        late
    }

    /// Returns the patterns that keep changing on all `nodes`. A delay alone spreads changes over as long as the
    /// requests took, which is `busy_for`.
    pub(super) fn self_changing(&self, nodes: usize, busy_for: Duration) -> Vec<String> {
        let keeps_changing = |field: &&FieldAtNode| {
            let span = field.span.map(|(first, last)| last.saturating_sub(first));
            field.count >= LEAST_CHANGES && span >= Some(busy_for.max(LEAST_SPAN))
        };
        let changing = self
            .0
            .iter()
            .filter(|(_, fields)| fields.values().filter(keeps_changing).count() >= nodes);
        changing.map(|(pattern, _)| pattern.clone()).collect()
    }
}

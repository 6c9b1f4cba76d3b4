//! Compares the replicas of a system file in *breaks*: between two rounds, while the clients are held back.
//!
//! Probes print digests at different times, so their indexes are equal only while no client writes. One comparison at the
//! end of the run is not enough, because the next snapshot or write repairs most differences.
//!
//! Breaks take about a thirteenth of the run. They come by the clock, so a replay may take them
//! elsewhere.

use super::{DigestAnswer, LIMIT, PAUSE, are_comparable, ask, compared, states};
use crate::observer::{ClusterView, KindView, Nodes};
use crate::worker::ClientPace;
use history::NodeId;
use parking_lot::Mutex;
use recording::recorder::Journal;
use records::Observed;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// How long the nodes may take to report the same index. A probe may run only once a second.
const MEETING_LIMIT: Duration = Duration::from_millis(2500);
/// After a break, the work goes on for so many times its length.
const WORK_PARTS: u32 = 12;

pub(crate) struct Breaks {
    nodes: Arc<dyn Nodes>,
    ids: Vec<NodeId>,
    view: Arc<ClusterView>,
    journal: Arc<Journal>,
    due: Mutex<Instant>,
}

impl Breaks {
    /// Returns `None` if the kind has no nodes to compare.
    pub(crate) fn new(
        kind: &KindView,
        nodes: Arc<dyn Nodes>,
        journal: Arc<Journal>,
    ) -> Option<Self> {
        let KindView { nodes: ids, is_polled, view } = kind.clone();
        let due = Mutex::new(Instant::now() + MEETING_LIMIT);
        (is_polled && ids.len() > 1).then_some(Self { nodes, ids, view, journal, due })
    }

    /// Takes a break if one is due, and if the probes print digests. Returns whether it did.
    pub(crate) async fn take(&self, pace: &ClientPace) -> bool {
        let began = Instant::now();
        let is_due = began >= *self.due.lock() && !self.view.has_violation();
        if !is_due || states(&ask(&self.nodes, &self.ids).await).next().is_none() {
            return false;
        }
        let _held = pace.hold().await;
        self.compare().await.into_iter().for_each(|observed| self.journal.record(observed));
        *self.due.lock() = Instant::now() + began.elapsed() * WORK_PARTS;
        true
    }

    /// Compares the nodes that reach the same index. A difference is a violation only if it lasts for [`LIMIT`].
    async fn compare(&self) -> Vec<Observed> {
        let mut answers = self.meet(&self.ids).await;
        let met = Vec::from_iter(answers.keys().copied());
        let since = Instant::now();
        // A digest may have been read during the last writes, or before its node undid what an old leader had sent it.
        loop {
            let observed = compared(&answers);
            if answers.len() < met.len() {
                let text =
                    "the digests of the nodes differed in mid-run, and could not be compared again";
                return vec![Observed::Note { text: text.to_owned() }];
            }
            let has_difference = matches!(observed[..], [Observed::Replica { .. }, ..]);
            if !has_difference {
                return observed;
            }
            if since.elapsed() >= LIMIT {
                self.view.record_violation();
                return observed;
            }
            answers = self.meet(&met).await;
        }
    }

    /// Waits for these nodes to report the same index. Returns the states of the most nodes that did.
    async fn meet(&self, ids: &[NodeId]) -> BTreeMap<NodeId, DigestAnswer> {
        let began = Instant::now();
        loop {
            tokio::time::sleep(PAUSE).await;
            let mut answers = ask(&self.nodes, ids).await;
            if are_comparable(&answers) || began.elapsed() >= MEETING_LIMIT {
                // Keep the largest group of nodes with the same index, because only equal indexes can be compared.
                let count = |index: &u64| {
                    states(&answers).filter(|(_, state)| state.index == *index).count()
                };
                let common = states(&answers).map(|(_, state)| state.index).max_by_key(count);
                answers.retain(
                    |_, answer| matches!(answer, Ok(Some(state)) if Some(state.index) == common),
                );
                return answers;
            }
        }
    }
}

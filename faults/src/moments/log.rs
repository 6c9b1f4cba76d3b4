//! The record of a run's moments and rounds.

use super::catalog::{CatalogGrowth, MomentCatalog};
use crate::schedule::Round;
use history::NodeId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The most rounds that are kept. A run ends soon after its failure, so these are the latest.
const MOST_ROUNDS: usize = 2000;

/// What a run has learned and played.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MomentLog {
    /// The moments of this run, and of the earlier runs that it knew of.
    pub catalog: MomentCatalog,
    /// The size of the catalog in each second in which it changed.
    pub growth: Vec<CatalogGrowth>,
    /// The rounds that the run has played, for a replay. A strike waits only for the one moment that came.
    pub rounds: Vec<Round>,
    /// How many connections each node had opened and accepted when it was last watched.
    #[serde(skip)]
    pub(crate) connections: BTreeMap<NodeId, [u64; 2]>,
}

impl MomentLog {
    pub(crate) fn record(&mut self, round: Round) {
        if self.rounds.len() == MOST_ROUNDS {
            self.rounds.remove(0);
        }
        self.rounds.push(round);
    }

    /// Records the size of the catalog if it has changed. Each second keeps only its last size.
    pub(crate) fn note_growth(&mut self, now: history::Nanos) {
        let size = self.catalog.size(now.0 / 1_000_000_000);
        self.growth.pop_if(|last| last.seconds == size.seconds);
        if self
            .growth
            .last()
            .is_none_or(|last| (last.seen, last.struck) != (size.seen, size.struck))
        {
            self.growth.push(size);
        }
    }
}

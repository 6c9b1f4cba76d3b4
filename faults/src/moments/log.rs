//! The record of a run's moments, and of the rounds that struck them.

use super::catalog::{Catalog, Growth};
use super::moment::Moment;
use super::played::PlayMemory;
use crate::schedule::Schedule;
use history::NodeId;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// How far a run has driven the system into its rare states.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Exploration {
    /// How often followers were kept behind.
    pub lags: u64,
    /// The most writes that were acknowledged in such a round.
    pub most_missed_writes: u64,
    /// How often an undisturbed return after a long absence looked different from those after short ones.
    pub different_returns: u64,
    /// How often a crash followed a return.
    pub struck_returns: u64,
    /// The classes of maintenance that ran under load, each with the number of crashes that were aimed into it.
    pub maintenance: BTreeMap<String, u64>,
    /// How many stretches of contention without faults there were.
    pub stretches: u64,
}

/// What a run has learned and struck.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MomentLog {
    /// The moments of this run, and of the earlier runs that it knew of.
    pub catalog: Catalog,
    /// The size of the catalog in each second in which it changed.
    pub growth: Vec<Growth>,
    /// The latest strikes, each as a round that waits for the one moment that came. An exploring run keeps all its
    /// rounds here, and a stretch without faults as an empty one.
    pub strikes: Vec<Schedule>,
    /// The source of each of these rounds, such as `strike`. That of a theme goes on with its number and its actions.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sources: Vec<String>,
    /// `None` unless the run has chosen rounds to [explore](crate::Playback::explores).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exploration: Option<Exploration>,
    /// The strikes of an earlier run, which this run repeats instead of choosing its own.
    #[serde(skip)]
    pub replayed: Vec<Schedule>,
    /// The source of each of these strikes.
    #[serde(skip)]
    pub replayed_sources: Vec<String>,
    /// The themes and the pairs of actions that this run and earlier ones have played.
    #[serde(skip)]
    pub played: PlayMemory,
    /// How many connections each node had opened and accepted when it was last watched.
    #[serde(skip)]
    pub(crate) connections: BTreeMap<NodeId, [u64; 2]>,
    /// The steps that each running node has made in the current round.
    #[serde(skip)]
    pub(crate) recent_steps: BTreeMap<NodeId, BTreeSet<String>>,
}

impl MomentLog {
    /// Notes the step of a moment. The catalog bounds their number.
    pub(crate) fn note_step(&mut self, node: NodeId, moment: &Moment) {
        if self.catalog.contains(moment) {
            self.recent_steps.entry(node).or_default().insert(moment.step());
        }
    }

    /// Removes the strike of the last recorded round, whose moment did not come.
    pub(crate) fn forget_aim(&mut self) {
        self.strikes.pop_if(|round| {
            let strike = round.entries.pop_if(|entry| entry.aim().is_some());
            strike.is_some() && round.entries.is_empty()
        });
        self.sources.truncate(self.strikes.len());
    }

    /// Keeps a round for a replay.
    pub(crate) fn record(&mut self, round: Schedule, source: String) {
        const RECORD_LIMIT: usize = 2000;
        if self.strikes.len() == RECORD_LIMIT {
            self.strikes.remove(0);
            self.sources.remove(0);
        }
        self.strikes.push(round);
        self.sources.push(source);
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

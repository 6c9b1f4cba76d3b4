//! A schedule of faults, as a plain value that is drawn by the nemesis or written by hand. It contains no ports,
//! process ids or clock readings.
//!
//! Times are measured from the start of the schedule. Targets are symbolic: [`crate::nemesis`] resolves
//! them to nodes at each injection, and a replay resolves them again.
//!
//! `settings` says what may be drawn, and `budget` keeps a schedule within what the system claims to survive.

pub(crate) mod budget;
pub(crate) mod settings;

use crate::entry::Entry;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// A short schedule of related faults, which begins when the cluster has recovered from the previous one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Round {
    /// The name of its recipe or of its class.
    pub name: String,
    /// The faults. Their times count from the start of the round, and their ids from 1.
    pub schedule: Schedule,
}

impl Round {
    /// The name of a round that the user has written.
    pub const WRITTEN: &str = "schedule";
    /// The name of a round with a single fault that lasts until another node has taken over from the leader.
    pub const FAILOVER: &str = "failover";
    /// The name of a round of a roll call. Its single fault lasts until the other nodes serve. The space keeps the
    /// name apart from those of classes.
    pub const ROLL_CALL: &str = "roll call";
    /// The name of the round that tests durability by a crash of all nodes.
    pub const OUTAGE: &str = "all-nodes";

    /// Returns the latest time at which the last heal begins, if nothing is delayed.
    #[must_use]
    pub fn length(&self) -> Duration {
        self.schedule.entries.iter().map(Entry::latest_end).max().unwrap_or_default()
    }
}

/// The faults of a run or of a round.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Schedule {
    /// The faults.
    pub entries: Vec<Entry>,
}

impl Schedule {
    /// Returns the fault classes in the schedule, in the order of their first appearance and without duplicates.
    #[must_use]
    pub fn classes(&self) -> Vec<&str> {
        let mut classes: Vec<&str> = Vec::new();
        for entry in &self.entries {
            if !classes.contains(&entry.fault.as_str()) {
                classes.push(&entry.fault);
            }
        }
        classes
    }

    /// Adds `last_id` to every id. Returns the highest resulting id.
    pub(crate) fn renumber(&mut self, last_id: u64) -> u64 {
        for entry in &mut self.entries {
            entry.id = entry.id.saturating_add(last_id);
            entry.same_as = entry.same_as.map(|id| id.saturating_add(last_id));
        }
        self.entries.iter().map(|entry| entry.id).max().unwrap_or(last_id)
    }
}

//! A schedule of faults, as a plain value that is drawn from a seed ([`crate::Round::draw`]) or written by hand.
//! It contains no ports, process ids or clock readings, so a seed always gives the same schedule. The
//! schedule is part of `plan.json`.
//!
//! Times are measured from the start of the schedule. Targets are symbolic: [`crate::nemesis`] resolves
//! them to nodes at each injection, and a replay resolves them again.
//!
//! Read `settings`, `budget` and `rounds` first. `rounds` draws the faults of a plan, many of them from `recipes`.

pub(crate) mod budget;
pub(crate) mod recipes;
pub(crate) mod rounds;
pub(crate) mod settings;

use crate::entry::Entry;
use serde::{Deserialize, Serialize};

/// All faults of a run, ordered by their earliest injection.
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

//! A schedule of faults, as a plain value that is drawn from a seed ([`crate::schedule::draw`]) or written by hand.
//! It contains no ports, process ids or clock readings, so a seed always gives the same schedule. The
//! schedule is part of `plan.json`.
//!
//! Times are measured from the start of the work phase. Targets are symbolic: [`crate::nemesis`] resolves
//! them to nodes at each injection, and a replay resolves them again.
//!
//! Read `settings` and `draw` first. `draw` fills one `lane` for each class, and adds `recipes` through `combine`.
//! `place` and `timeline` keep the faults within the budget. `repeat` plans new attempts for faults that had no effect.
//! `rounds` draws short schedules that have no fixed start.

mod combine;
pub(crate) mod draw;
mod lane;
mod place;
pub(crate) mod recipes;
pub(crate) mod repeat;
pub(crate) mod rounds;
pub(crate) mod settings;
pub(crate) mod timeline;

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
}

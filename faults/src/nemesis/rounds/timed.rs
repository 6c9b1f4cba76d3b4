//! Plays the faults that belong to a certain time of the run ([`Environment::timed_faults`]) between the rounds.
//!
//! Each is a round of its own, so it begins only when the cluster has recovered, however late that makes it.

use crate::entry::{Entry, Trigger};
use crate::environment::Environment;
use crate::schedule::Schedule;
use std::time::Duration;

/// The timed faults that have not been played.
pub(super) struct TimedFaults<'a>(&'a [Entry]);

impl<'a> TimedFaults<'a> {
    pub(super) fn of(environment: &'a dyn Environment) -> Self {
        Self(environment.timed_faults())
    }

    /// Takes the next fault if it is due at `elapsed`.
    pub(super) fn due(&mut self, elapsed: Duration) -> Option<Schedule> {
        self.0.first().filter(|entry| entry.trigger.earliest() <= elapsed)?;
        self.upcoming(elapsed)
    }

    /// Takes the next fault, as a round that begins at `elapsed` and waits until the fault is due.
    pub(super) fn upcoming(&mut self, elapsed: Duration) -> Option<Schedule> {
        let entry = self.0.split_off_first()?;
        let time = entry.trigger.earliest().saturating_sub(elapsed);
        Some(Schedule {
            entries: vec![Entry { id: 1, trigger: Trigger::At { time }, ..entry.clone() }],
        })
    }
}

//! The interface between the scheduler and the sources of rounds.

use super::composer::Composer;
use super::outcome::RoundOutcome;
use super::pacer::Pacer;
use crate::entry::Entry;
use crate::moments::MomentLog;
use crate::schedule::Schedule;
use std::time::Duration;

/// Proposes rounds of one sort.
pub(super) trait RoundSource: Send {
    /// Returns whether the source has an obligation, so that it comes next whatever its share is.
    fn is_due(&self, _run: &RunState<'_>, _log: &MomentLog) -> bool {
        false
    }

    /// Returns the next round, or `None` if the source has none that is possible now.
    fn propose(&mut self, run: &mut RunState<'_>, log: &mut MomentLog) -> Option<Proposal>;

    /// Takes note of how the last proposal went.
    fn learn(&mut self, _outcome: &RoundOutcome, _run: &RunState<'_>, _log: &mut MomentLog) {}
}

/// What all sources know about the run.
pub(super) struct RunState<'a> {
    pub(super) composer: Composer<'a>,
    pub(super) pacer: Pacer<'a>,
    pub(super) elapsed: Duration,
    pub(super) left: Duration,
    /// The crash of all nodes and its time, until it is played. Only an exploring run delays it.
    pub(super) outage: Option<(&'a Schedule, Duration)>,
    /// The shortest time that a killed node was down.
    pub(super) restart: Option<Duration>,
}

impl RunState<'_> {
    /// Proposes these entries, if they leave time for the classes that are untested.
    pub(super) fn fit(&self, mut entries: Vec<Entry>) -> Option<Proposal> {
        let room = self.left.saturating_sub(self.pacer.reserve());
        entries.iter_mut().for_each(|entry| entry.limit_wait(room));
        let fits = !room.is_zero() && entries.iter().all(|entry| entry.latest_end() <= room);
        fits.then(|| Proposal::of(Schedule { entries }))
    }
}

/// A round that is to be played. One without entries is a stretch of contention without faults.
pub(super) struct Proposal {
    pub(super) schedule: Schedule,
    /// Whether the first fault ends when other nodes have taken over.
    pub(super) measures_failover: bool,
    /// Whether the source has a further round that should follow without a recovery.
    pub(super) has_sequel: bool,
    /// What is recorded as the source, if not its name.
    pub(super) label: Option<String>,
}

impl Proposal {
    pub(super) fn of(schedule: Schedule) -> Self {
        Self { schedule, measures_failover: false, has_sequel: false, label: None }
    }
}

impl From<(Schedule, bool)> for Proposal {
    fn from((schedule, measures_failover): (Schedule, bool)) -> Self {
        Self { measures_failover, ..Self::of(schedule) }
    }
}

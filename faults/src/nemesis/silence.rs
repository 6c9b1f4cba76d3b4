//! Keeps a leader away until the other nodes serve, and decides a silence.
//!
//! A correct system serves soon, so this costs it little. A silence for the whole limit is a violation only if the
//! cluster was whole: after an earlier fault, the nodes have that same limit to recover. So a fault that closely
//! follows another is held only briefly. If it meets silence, it is repeated once, after a rest. The run waits for
//! that, even beyond its planned time.

use super::Playback;
use super::failover::SHORTEST_MARGIN;
use crate::entry::whole_milliseconds;
use crate::environment::{Environment, Receipt};
use crate::schedule::{Round, Schedule};
use crate::target::Target;
use std::pin::pin;
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until};

/// A brief hold takes one of so many parts of the limit, and leaves at least one part.
const PARTS_OF_LIMIT: u32 = 4;
/// A brief hold lasts for at least so many failovers, because an election may take several tries.
const FAILOVERS_PER_HOLD: u32 = 3;
/// A brief hold lasts at least this long. The verdict takes a much shorter silence for an election.
const SHORTEST_HOLD: Duration = Duration::from_secs(3);
/// However busy the machine is, a hold ends after so many times its length.
const PATIENCE: u32 = 4;
/// How long after its start a fault is surely in effect. Earlier writes say nothing about it.
const INJECTION_TIME: Duration = Duration::from_millis(200);
/// A cluster serves if it has acknowledged a write within this time.
const RECENT: Duration = Duration::from_millis(500);
const POLL: Duration = Duration::from_millis(10);

/// Decides which faults are held, and for how long.
pub(super) struct SilenceWatch<'a> {
    environment: &'a Environment<'a>,
    /// `None` if the system claims no limit, or once a silence has lasted for the whole limit.
    limit: Option<Duration>,
    deadline: Duration,
    /// When the last fault ended. `None` while the cluster is whole from its start.
    disturbed: Option<Instant>,
    /// A round that met silence, and was too brief to prove anything.
    suspect: Option<Round>,
    has_repeated: bool,
}

/// A fault that lasts until the other nodes serve.
pub(super) struct Hold {
    start: Instant,
    /// When the fault ends if the cluster serves, counted from its start.
    planned: Duration,
    /// How long it lasts at least if the cluster does not serve.
    longest: Duration,
    /// Whether a silence until the fault's end is a violation.
    is_proof: bool,
    pub(super) is_served: bool,
}

impl<'a> SilenceWatch<'a> {
    pub(super) fn new(playback: &Playback, environment: &'a Environment<'a>) -> Self {
        Self {
            environment,
            limit: playback.failover_limit,
            deadline: playback.deadline,
            disturbed: (!playback.is_whole_at_start).then(Instant::now),
            suspect: None,
            has_repeated: false,
        }
    }

    /// Lengthens the fault of the round `name`, which is about to be played. Returns `None` if the round keeps its times.
    pub(super) fn hold(
        &self,
        name: &str,
        schedule: &mut Schedule,
        failover: Duration,
    ) -> Option<Hold> {
        // Without a limit, only a roll call needs to know whether the other nodes serve.
        let is_held = name == Round::ROLL_CALL || (name == Round::FAILOVER && self.limit.is_some());
        let [entry] = &mut schedule.entries[..] else { return None };
        if !is_held {
            return None;
        }

        let mut planned = entry.duration;
        let mut longest = SHORTEST_HOLD.max(failover * FAILOVERS_PER_HOLD);
        let mut is_proof = false;
        if let Some(limit) = self.limit {
            // An operation that begins after the limit must have the time to fail.
            let whole_wait = limit + INJECTION_TIME + self.deadline * 2;
            // A longer measurement of the failover would show nothing more.
            planned = planned.min(whole_milliseconds(whole_wait));
            is_proof = self.is_whole(limit);

            let part = limit / PARTS_OF_LIMIT;
            // An election that needs every remaining node takes more tries.
            let least = if entry.target == Target::LeaderMinority { part * 2 } else { part };
            longest = if is_proof { whole_wait } else { longest.clamp(least, limit - part) };
            self.environment.run.prolong(true);
        }

        let longest = longest.max(planned);
        entry.duration = whole_milliseconds(longest * PATIENCE + SHORTEST_MARGIN);
        let start = Instant::now() + entry.trigger.latest();
        Some(Hold { start, planned, longest, is_proof, is_served: false })
    }

    /// Returns whether the nodes have had their `limit` since the last fault.
    fn is_whole(&self, limit: Duration) -> bool {
        self.disturbed.is_none_or(|time| self.environment.run.has_waited(time.elapsed(), limit))
    }

    /// Takes note of a round that has ended.
    pub(super) fn learn(&mut self, hold: Option<Hold>, mut round: Round, receipts: &[Receipt]) {
        self.disturbed = Some(Instant::now());
        let Some(hold) = hold else { return };

        let is_silent = !hold.is_served && receipts.iter().any(|receipt| receipt.effective);
        if is_silent && hold.is_proof {
            // The violation is proven, so no further silence needs to be decided.
            self.limit = None;
        } else if is_silent && self.limit.is_some() && !self.has_repeated {
            round.schedule.entries.iter_mut().for_each(|entry| entry.duration = hold.planned);
            self.suspect = Some(round);
        }
        self.environment.run.prolong(self.suspect.is_some());
    }

    /// Rests until the cluster must be whole, and returns the round that met silence. Returns `None` at once if there
    /// is none.
    pub(super) async fn await_repetition(&mut self) -> Option<Round> {
        let limit = self.limit?;
        let suspect = self.suspect.take()?;
        self.has_repeated = true;
        while !self.is_whole(limit) {
            sleep(POLL).await;
        }
        Some(suspect)
    }
}

impl Hold {
    /// Completes when the cluster serves, but not before `measured` has completed or the planned time has passed. Also
    /// completes when the cluster has been silent for long enough.
    pub(super) async fn await_service(
        &mut self,
        measured: impl Future<Output = ()>,
        environment: &Environment<'_>,
    ) {
        let mut measured = pin!(measured);
        let mut is_measured = false;
        let mut writes = environment.run.acknowledged_writes();
        let mut first_write = None;
        let mut last_write: Option<Instant> = None;
        let planned_end = self.start + self.planned;

        loop {
            // A fault under which the cluster serves ends exactly as planned.
            let now = Instant::now();
            let next_look =
                if now < planned_end { planned_end.min(now + POLL) } else { now + POLL };
            tokio::select! {
                biased;
                () = &mut measured, if !is_measured => is_measured = true,
                () = sleep_until(next_look) => {}
            }

            let earlier = std::mem::replace(&mut writes, environment.run.acknowledged_writes());
            if writes > earlier && self.start.elapsed() > INJECTION_TIME {
                first_write.get_or_insert_with(Instant::now);
                last_write = Some(Instant::now());
            }

            // The margin shows that the first write did not need the heal.
            self.is_served = first_write.is_some_and(|time| time.elapsed() >= SHORTEST_MARGIN);
            let is_serving = last_write.is_some_and(|time| time.elapsed() < RECENT);
            let is_due = is_measured || Instant::now() >= planned_end;
            if is_due && self.is_served && is_serving {
                return;
            }

            let is_within_margin = first_write.is_some() && !self.is_served;
            if self.has_expired(environment) && !is_within_margin {
                // On a busy machine, an early write may have come before the fault.
                let half = self.start + self.start.elapsed() / 2;
                self.is_served = last_write.is_some_and(|time| time >= half);
                return;
            }
        }
    }

    /// Returns whether the fault has lasted for long enough. A proof does not count the time lost to a busy machine.
    fn has_expired(&self, environment: &Environment<'_>) -> bool {
        let waited = self.start.elapsed();
        if self.is_proof {
            environment.run.has_waited(waited, self.longest)
        } else {
            waited >= self.longest
        }
    }
}

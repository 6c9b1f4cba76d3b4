//! The rule for every limit on recovery: time counts unless the nodes lost it to a busy machine.

use crate::stall::STARVED_P99;
use crate::{Observation, Observed};
use history::Nanos;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// However busy the machine is, a wait ends after so many times its limit.
const PATIENCE: u32 = 4;
/// If a wait was given up, the machine must have taken more than one of so many parts of the limit to explain that.
const LEAST_PARTS: u32 = 10;

pub fn time_between(from: Nanos, to: Nanos) -> Duration {
    Duration::from_nanos(to.0.saturating_sub(from.0))
}

fn nanos(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)
}

/// A wait for the system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Wait {
    pub from: Nanos,
    pub to: Nanos,
    /// Whether the system delivered at `to`. Otherwise it was last seen to fail then.
    pub has_ended: bool,
}

impl Wait {
    /// Returns a wait of this length that the harness gave up at `to`.
    pub fn until(to: Nanos, length: Duration) -> Self {
        Self { from: Nanos(to.0.saturating_sub(nanos(length))), to, has_ended: false }
    }

    pub fn length(self) -> Duration {
        time_between(self.from, self.to)
    }
}

/// One measurement: between two times, the nodes waited for the machine for `lost`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Loss {
    pub from: Nanos,
    pub to: Nanos,
    pub lost: Nanos,
}

/// The time that the nodes of a run have lost.
#[derive(Clone, Debug, Default)]
pub struct LostTime {
    /// Sorted by their ends.
    losses: Vec<Loss>,
    /// Whether the run measured nothing, so that it gave up each wait after exactly its limit.
    is_estimated: bool,
}

impl LostTime {
    pub fn measured(losses: Vec<Loss>) -> Self {
        Self { losses, is_estimated: false }
    }

    /// Estimates the losses of a run without `waits.jsonl` from its late timers, as the release that recorded it did.
    ///
    /// Each starved interval loses its longest stall and a share of its length. The share grows with the lateness of
    /// the timers and with stolen CPU time.
    pub fn estimated(observations: &[Observation]) -> Self {
        const SHARE_PER_MS: f64 = 0.005;

        let mut losses = Vec::new();
        let mut from = Nanos(0);
        let mut was_late = false;
        for Observation { time: to, what } in observations {
            let Observed::Harness { stall_p99_ms, stall_max_ms, cpu_steal, starved, .. } = *what
            else {
                continue;
            };

            let is_late = starved && stall_p99_ms / 1000.0 >= STARVED_P99.as_secs_f64();
            let lost_share = stall_p99_ms * SHARE_PER_MS + cpu_steal.unwrap_or(0.0);
            // The whole interval between two late observations is lost.
            let lost_share = if was_late && is_late { 1.0 } else { lost_share };
            if starved {
                let interval_ns = to.0.saturating_sub(from.0) as f64;
                let longest_stall_ns = stall_max_ms * 1e6;
                let lost_ns = lost_share * interval_ns + longest_stall_ns;
                losses.push(Loss { from, to: *to, lost: Nanos(lost_ns as u64) });
            }

            from = *to;
            was_late = is_late;
        }

        Self { losses, is_estimated: true }
    }

    pub(super) fn add(&mut self, loss: Loss) {
        self.losses.push(loss);
    }

    /// Returns the most that the nodes can have lost between two times.
    pub(crate) fn between(&self, from: Nanos, to: Nanos) -> Duration {
        let later = &self.losses[self.losses.partition_point(|loss| loss.to <= from)..];
        let part = |loss: &Loss| {
            time_between(loss.from.max(from), loss.to.min(to))
                .min(Duration::from_nanos(loss.lost.0))
        };
        later.iter().map(part).sum::<Duration>().min(time_between(from, to))
    }

    /// Returns whether the wait might have stayed within `limit` on an idle machine.
    pub fn explains(&self, wait: Wait, limit: Duration) -> bool {
        let length = wait.length().max(limit);
        let lost = self.between(wait.from, Nanos(wait.from.0.saturating_add(nanos(length))));
        let least = if wait.has_ended { Duration::ZERO } else { limit / LEAST_PARTS };
        lost > least && length.saturating_sub(lost) < limit
    }

    /// Returns whether a wait may be given up at `now`. The time after the last measurement does not count yet.
    pub fn has_expired(&self, from: Nanos, now: Nanos, limit: Duration) -> bool {
        let measured = self.losses.last().map_or(now, |last| last.to.min(now));
        time_between(from, measured).saturating_sub(self.between(from, measured)) >= limit
            || time_between(from, now) >= limit.saturating_mul(PATIENCE)
    }

    /// Returns a wait that expired at `to`, and began no earlier than `earliest`.
    ///
    /// Its start need not be recorded. If it ended before it had used all its patience, the nodes had their whole
    /// limit in it, and so also in the longer wait that this returns.
    pub fn given_up(&self, earliest: Nanos, to: Nanos, limit: Duration) -> Wait {
        let wait =
            Wait::until(to, limit.saturating_mul(if self.is_estimated { 1 } else { PATIENCE }));
        Wait { from: wait.from.max(earliest), ..wait }
    }
}

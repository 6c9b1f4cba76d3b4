//! Decides whether a busy machine explains a missed time limit.
//!
//! The harness samples its own delays. A sample in which it was starved gives an estimate of how much of that time the
//! nodes may have lost. Only that time is forgiven, so a short stall does not excuse a node that stays stuck.

use crate::records::Observed;
use crate::records::stall::STARVED_P99;
use crate::verdicts::facts::Facts;
use history::Nanos;
use std::time::Duration;

/// Unless two samples in a row reach [`STARVED_P99`], each millisecond of the p99 of timer delays costs this share of the time.
const SHARE_PER_MS: f64 = 0.005;
/// If a wait was given up, the machine must have taken at least this share of the limit to explain that.
const LEAST_SHARE: f64 = 0.1;

/// A wait for the system that took longer than its limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::verdicts) struct Wait {
    pub(in crate::verdicts) from: Nanos,
    pub(in crate::verdicts) to: Nanos,
    /// Whether the system delivered at `to`. Otherwise the harness gave up then.
    pub(in crate::verdicts) has_ended: bool,
}

impl Wait {
    /// Returns a wait that the harness gave up at `to`, after `limit`.
    pub(in crate::verdicts) fn given_up(to: Nanos, limit: Duration) -> Self {
        let waited = u64::try_from(limit.as_nanos()).unwrap_or(u64::MAX);
        Self { from: Nanos(to.0.saturating_sub(waited)), to, has_ended: false }
    }
}

/// Returns whether the wait might have stayed within `limit` on an idle machine.
pub(in crate::verdicts) fn explains(facts: &Facts<'_>, wait: Wait, limit: Duration) -> bool {
    let (from, limit) = (wait.from.as_seconds(), limit.as_secs_f64());
    let to = wait.to.as_seconds().max(from + limit);
    let lost = lost_seconds(facts, from, to);
    let least = if wait.has_ended { 0.0 } else { LEAST_SHARE * limit };
    lost > least && to - from - lost <= limit
}

/// Estimates how many seconds between `from` and `to` were lost to a busy machine.
fn lost_seconds(facts: &Facts<'_>, from: f64, to: f64) -> f64 {
    let (mut lost, mut previous, mut was_late) = (0.0, 0.0_f64, false);
    for observation in facts.observations {
        let Observed::Harness { stall_p99_ms, stall_max_ms, cpu_steal, starved, .. } =
            observation.what
        else {
            continue;
        };
        // A sample covers the time since the previous one.
        let time = observation.time.as_seconds();
        let overlap = time.min(to) - previous.max(from);
        let is_late = starved && stall_p99_ms / 1000.0 >= STARVED_P99.as_secs_f64();
        if starved && overlap > 0.0 {
            // Lasting delays add up over the steps of a request. If each attempt then times out, a correct system
            // makes no progress at all, however long it gets.
            let share = if was_late && is_late {
                1.0
            } else {
                stall_p99_ms * SHARE_PER_MS + cpu_steal.unwrap_or(0.0)
            };
            lost += overlap.min(share * overlap + stall_max_ms / 1000.0);
        }
        (previous, was_late) = (time, is_late);
    }
    lost
}

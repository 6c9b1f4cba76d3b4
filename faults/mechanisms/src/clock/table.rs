//! The offsets of the clocks of one node.
//!
//! Each clock has a [`Line`] that is a function of that clock alone, and a new line starts where the old one stands.
//! So a steady clock never jumps or goes back. After a drift, it runs at the opposite rate until it agrees with the
//! machine again, because only then can the node run untraced.

use faults::clock::Skew;
use nix::libc;
use nix::time::{ClockId, clock_gettime};

/// A time or a duration in nanoseconds. Programs wait "for ever" with deadlines that 64 bits cannot hold.
pub(super) type Nanos = i128;
pub(super) const SECOND: Nanos = 1_000_000_000;
pub(super) const MILLION: Nanos = 1_000_000;

/// The ID of a clock that can be off. Other clocks, such as those of processor time, never are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Clock(libc::clockid_t);

impl Clock {
    pub(super) const WALL: Self = Self(libc::CLOCK_REALTIME);
    pub(super) const STEADY: Self = Self(libc::CLOCK_MONOTONIC);
    const IDS: usize = 12;

    /// Returns the clock with this `clockid_t`, or `None` for a clock that is never skewed, such as
    /// CPU time. An alarm clock counts as the clock that it is based on.
    pub(super) fn new(id: u64) -> Option<Self> {
        match id as libc::clockid_t {
            libc::CLOCK_REALTIME_ALARM => Some(Self::WALL),
            libc::CLOCK_BOOTTIME_ALARM => Some(Self(libc::CLOCK_BOOTTIME)),
            id @ (libc::CLOCK_REALTIME
            | libc::CLOCK_MONOTONIC
            | libc::CLOCK_MONOTONIC_RAW
            | libc::CLOCK_REALTIME_COARSE
            | libc::CLOCK_MONOTONIC_COARSE
            | libc::CLOCK_BOOTTIME
            | libc::CLOCK_TAI) => Some(Self(id)),
            _ => None,
        }
    }

    fn all() -> impl Iterator<Item = Self> {
        (0..Self::IDS as u64).filter_map(Self::new)
    }

    pub(super) fn is_wall(self) -> bool {
        matches!(self.0, libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE | libc::CLOCK_TAI)
    }

    /// Reads the clock of the machine. Linux has had all these clocks since 3.10.
    pub(super) fn now(self) -> Nanos {
        let time = clock_gettime(ClockId::from_raw(self.0)).map(std::time::Duration::from);
        time.unwrap_or_default().as_nanos().cast_signed()
    }
}

/// The offset of one clock over time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Line {
    /// The offset at the anchor.
    ahead: Nanos,
    /// A time of the machine's clock.
    anchor: Nanos,
    rate_ppm: Nanos,
    /// Whether the line ends where the offset reaches 0.
    is_returning: bool,
}

impl Line {
    fn offset_at(self, now: Nanos) -> Nanos {
        let offset = self.ahead + ((now - self.anchor).max(0) * self.rate_ppm).div_euclid(MILLION);
        if self.is_returning && offset.signum() != self.ahead.signum() { 0 } else { offset }
    }

    /// Returns the first time of the machine at which this clock has reached `time`.
    fn machine_time(self, time: Nanos) -> Nanos {
        let reached = self.anchor + self.machine_duration(time - self.anchor - self.ahead);
        if self.is_returning && self.offset_at(reached) == 0 { time } else { reached }
    }

    /// Rounds up, so that no wait ends early.
    fn machine_duration(self, duration: Nanos) -> Nanos {
        -(-duration * MILLION).div_euclid(MILLION + self.rate_ppm)
    }

    /// Returns the line that continues this one. With a rate of 0, it leads back to the machine's clock as steeply.
    fn continued(self, now: Nanos, rate_ppm: Nanos) -> Self {
        let ahead = self.offset_at(now);
        let is_returning = rate_ppm == 0;
        let rate_ppm = if is_returning { -ahead.signum() * self.rate_ppm.abs() } else { rate_ppm };
        Self { ahead, anchor: now, rate_ppm, is_returning }
    }
}

/// Converts between the times of the machine and those of a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Table {
    pub(super) skew: Skew,
    lines: [Line; Clock::IDS],
}

impl Table {
    /// Returns the table that follows this one from now on.
    pub(super) fn changed_to(mut self, skew: Skew) -> Self {
        // A clock that stands still would never reach a deadline.
        let rate_ppm = Nanos::from(skew.rate_ppm).clamp(1 - MILLION, MILLION - 1);
        if skew.rate_ppm != self.skew.rate_ppm {
            for clock in Clock::all() {
                let line = &mut self.lines[clock.0 as usize];
                // A wall clock may jump, so it drops what it has gained in an earlier drift.
                let last = if clock.is_wall() { Line::default() } else { *line };
                *line = last.continued(clock.now(), rate_ppm);
            }
        }
        Self { skew, ..self }
    }

    fn line(&self, clock: Clock) -> Line {
        self.lines[clock.0 as usize]
    }

    fn step(&self, clock: Clock) -> Nanos {
        if clock.is_wall() { Nanos::from(self.skew.step_ms) * MILLION } else { 0 }
    }

    /// Returns what the node's clock shows at a time of the machine's.
    pub(super) fn node_time(&self, clock: Clock, time: Nanos) -> Nanos {
        time + self.step(clock) + self.line(clock).offset_at(time)
    }

    /// The inverse of [`Self::node_time`]. The result is positive, because the kernel gives other meanings to the rest.
    pub(super) fn machine_time(&self, clock: Clock, time: Nanos) -> Nanos {
        self.line(clock).machine_time(time - self.step(clock)).max(1)
    }

    /// Returns how far a clock is ahead now.
    pub(super) fn ahead(&self, clock: Clock) -> Nanos {
        let now = clock.now();
        self.node_time(clock, now) - now
    }

    /// Returns a duration of the machine in which at least `duration` passes on the node's clock.
    pub(super) fn stretch(&self, clock: Clock, duration: Nanos) -> Nanos {
        self.line(clock).machine_duration(duration).max(duration)
    }

    /// The inverse of [`Self::stretch`].
    pub(super) fn unstretch(&self, clock: Clock, duration: Nanos) -> Nanos {
        duration * (MILLION + self.line(clock).rate_ppm.min(0)) / MILLION
    }

    /// Returns whether all clocks agree with the machine's, and will go on doing so.
    pub(super) fn is_settled(&self) -> bool {
        self.skew == Skew::default() && Clock::all().all(|clock| self.ahead(clock) == 0)
    }
}

#[cfg(test)]
mod tests {
    use super::{Line, MILLION, Nanos};
    use faults::Random;

    #[test]
    fn a_drift_is_given_back_exactly_and_the_clock_never_goes_back() {
        let mut random = Random::new(1, 0);
        let mut below = |limit: u64| Nanos::from(random.below(limit));
        for _ in 0..2000 {
            let rate = below(1_000_000) - 500_000;
            let end = below(1 << 40);
            let drift = Line::default().continued(0, rate);
            let back = drift.continued(end, 0);

            // The drift has built up the offset that its rate gives, apart from rounding.
            assert!((drift.offset_at(end) - end * rate / MILLION).abs() <= 1, "{drift:?}");
            // The clock does not jump when the drift ends.
            assert_eq!(back.offset_at(end), drift.offset_at(end), "{back:?}");
            // In the end, the whole offset is given back.
            assert_eq!(back.offset_at(2 * end + MILLION + below(1 << 40)), 0, "{back:?}");

            // One nanosecond later, the node's clock shows at least the same time.
            let now = end + below(1 << 40);
            assert!(1 + back.offset_at(now + 1) >= back.offset_at(now), "{back:?}");

            // `machine_time` is the inverse, and errs by at most a nanosecond on the late side.
            for line in [drift, back] {
                let reached = line.machine_time(now + end);
                let excess = reached + line.offset_at(reached) - (now + end);
                assert!((0..=1).contains(&excess), "{line:?} passes {now} + {end} by {excess}");
            }
        }
    }
}

//! Converts the steady clock of a host to that of this machine, and knows the error. Reads no clock itself.
//!
//! The harness asks for the host's time several times a second. The host has read its clock at some moment between
//! question and answer, so the middle of the two is wrong by at most half the round trip. That error grows with the age
//! of a sample, because clocks drift. A sample is kept only if it is better than the aged one before it.

use std::time::Duration;

/// The drift between two steady clocks is at most one part in so many: 500 ppm, the limit of NTP's corrections.
const DRIFT_DIVISOR: u64 = 2_000;
/// Beyond this many samples, every second one is dropped.
const MAX_SAMPLES: usize = 1 << 18;

/// Two readings of the same moment. All times are in nanoseconds.
#[derive(Clone, Copy, Debug)]
struct Sample {
    host: u64,
    own: u64,
    error: u64,
}

impl Sample {
    fn error_at(&self, host: u64) -> u64 {
        self.error + host.abs_diff(self.host) / DRIFT_DIVISOR
    }
}

/// The clock of one host. See the [module](self).
#[derive(Debug, Default)]
pub(super) struct HostClock {
    /// In the order of their times.
    samples: Vec<Sample>,
    /// The largest error of any conversion so far.
    largest_error: u64,
    /// The error of the best sample.
    smallest_error: Option<u64>,
    /// How far the host's wall clock was ahead of this machine's, at the last sample.
    pub(super) wall_ahead: i64,
}

impl HostClock {
    /// Notes that the host's clock read `host` between `asked` and `answered`. `wall_ahead` is by
    /// how much its wall clock is ahead of this machine's. All are in nanoseconds.
    pub(super) fn add(&mut self, asked: u64, host: u64, answered: u64, wall_ahead: i64) {
        let error = answered.saturating_sub(asked).div_ceil(2);
        self.smallest_error = Some(error.min(self.smallest_error.unwrap_or(error)));
        if self.samples.last().is_some_and(|last| host < last.host || last.error_at(host) < error) {
            return;
        }
        if self.samples.len() == MAX_SAMPLES {
            self.samples = self.samples.iter().copied().step_by(2).collect();
        }
        // `error` is half the round trip, so `own` is the middle between question and answer.
        self.samples.push(Sample { host, own: asked + error, error });
        self.wall_ahead = wall_ahead;
    }

    /// Returns what this machine's clock read when the host's read `host`. Without any sample, that is `host`.
    pub(super) fn convert(&mut self, host: u64) -> u64 {
        let later = self.samples.partition_point(|sample| sample.host <= host);
        let around = self.samples.iter().skip(later.saturating_sub(1)).take(2);
        let Some(best) = around.min_by_key(|sample| sample.error_at(host)) else { return host };
        self.largest_error = self.largest_error.max(best.error_at(host));
        (best.own.saturating_add(host)).saturating_sub(best.host)
    }

    /// Returns the shortest round trip so far.
    pub(super) fn round_trip(&self) -> Duration {
        Duration::from_nanos(2 * self.smallest_error.unwrap_or(0))
    }

    /// Returns how far the host's steady clock is ahead, and the largest error of that figure and of all conversions.
    pub(super) fn offset(&self) -> (i64, u64) {
        self.samples.last().map_or((0, 0), |last| {
            (last.host.wrapping_sub(last.own).cast_signed(), self.largest_error.max(last.error))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand_chacha::rand_core::Rng;
    use records::values::seed::Seed;

    const SECOND: u64 = 1_000_000_000;

    #[test]
    fn every_conversion_is_within_the_stated_error_despite_drift_and_uneven_delays() {
        for (seed, ahead, ppm) in [(1, 5, 0), (2, -5, 400), (3, 86_400, -400)] {
            let mut random = Seed(seed).stream("delays");
            let host_at = |own: u64| {
                let own = own.cast_signed();
                (own + ahead * SECOND.cast_signed() + own / 1_000_000 * ppm).cast_unsigned()
            };

            let mut clock = HostClock::default();
            let times = (50..3_000).map(|ask| ask * SECOND / 5);
            for asked in times.clone() {
                // Questions take up to 1 ms. Answers wait behind logs, for up to 50 ms in two of three cases.
                let read = asked + random.next_u64() % 1_000_000;
                let longest = [100_000, 50_000_000, 50_000_000][random.next_u32() as usize % 3];
                clock.add(asked, host_at(read), read + random.next_u64() % longest, 0);
            }

            let errors = times.skip(20).map(|own| clock.convert(host_at(own)).abs_diff(own));
            let worst = errors.max().unwrap();
            let stated = clock.offset().1;
            assert!(worst <= stated && stated < 3_000_000, "seed {seed}: {worst}, stated {stated}");
        }
    }
}

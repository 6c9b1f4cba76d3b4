//! Decides how many runs may be in progress. Nodes that wait for the machine miss their timeouts, so their run ends as
//! unknown. Busy processors alone are no reason to hold back, so the measure is that of `waits.jsonl`.

use std::time::Duration;

/// Above this share of lost time, the limit falls.
const STARVED: f64 = 0.6;
/// Below this share, the limit rises.
const CALM: f64 = 0.3;
/// The time over which the share is averaged, so that the start of a node or a check does not count as starving.
const MEMORY: Duration = Duration::from_secs(8);

/// A limit that falls by a quarter while processes starve, and otherwise rises by one.
pub(crate) struct Throttle {
    jobs: usize,
    limit: usize,
    lost_share: f64,
}

impl Throttle {
    /// The time between two measurements.
    pub(crate) const INTERVAL: Duration = Duration::from_secs(2);

    /// Begins with one run for each processor, and never allows more than `jobs`.
    pub(crate) fn new(jobs: usize, processors: usize) -> Self {
        Self { jobs, limit: jobs.min(processors), lost_share: 0.0 }
    }

    pub(crate) fn limit(&self) -> usize {
        self.limit
    }

    /// Adjusts the limit to a measurement: with `running` runs in progress, a process has waited for the machine for
    /// `lost` out of `time`. Returns whether the limit fell.
    pub(crate) fn measure(&mut self, lost: Duration, time: Duration, running: usize) -> bool {
        let share = lost.div_duration_f64(time).min(1.0);
        let before = self.limit;
        let weight = time.div_duration_f64(MEMORY).min(1.0);
        self.lost_share += (share - self.lost_share) * weight;
        // The moving average and the latest measurement must agree.
        let is_starved = self.lost_share.min(share) > STARVED;
        let is_calm = self.lost_share.max(share) < CALM;
        if is_starved {
            self.limit = (running * 3 / 4).clamp(1, before);
        } else if is_calm && running >= before {
            self.limit = self.jobs.min(before + 1);
        }
        self.limit < before
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_follows_the_time_that_processes_lose() {
        // With 8 jobs on 4 processors, the limit begins at 4.
        let mut throttle = Throttle::new(8, 4);
        // Returns the limit after so many measurements, in which `running` runs lose this `share` of their time.
        // The limit rises by one below a share of 0.3, and falls to three quarters of `running` above 0.6.
        let mut after = |samples: u32, share: f64, running: usize| {
            for _ in 0..samples {
                throttle.measure(Throttle::INTERVAL.mul_f64(share), Throttle::INTERVAL, running);
            }
            throttle.limit()
        };

        assert_eq!(after(9, 0.1, 4), 5, "the next run must show its load first");
        assert_eq!(after(9, 0.1, 8), 8, "the limit grows to its maximum");
        assert_eq!(after(1, 5.0, 8), 8, "one bad moment changes nothing");
        assert_eq!(after(9, 0.9, 8), 6, "the limit waits for runs to end");
        assert_eq!(after(9, 0.9, 1), 1, "one run is always allowed");
        assert_eq!(after(9, 0.0, 1), 2, "the limit grows only while the runs use it up");
    }
}

//! A histogram of durations with logarithmic buckets. It uses constant memory, and quantiles are accurate to 7 %.

use std::time::Duration;

/// The number of buckets per power of two.
const STEPS: usize = 16;
/// The number of powers of two, in microseconds. The last bucket ends at about 71 minutes.
const POWERS: usize = 32;

/// A histogram of durations.
#[derive(Debug)]
pub struct Histogram {
    buckets: Vec<u64>,
    count: u64,
    max: Duration,
}

impl Default for Histogram {
    fn default() -> Self {
        Self { buckets: vec![0; STEPS * POWERS], count: 0, max: Duration::ZERO }
    }
}

impl Histogram {
    pub fn add(&mut self, duration: Duration) {
        self.buckets[bucket(duration)] += 1;
        self.count += 1;
        self.max = self.max.max(duration);
    }

    /// Returns the `q` quantile as the upper bound of its bucket, capped at the maximum. Returns zero if the histogram
    /// is empty.
    pub fn quantile(&self, q: f64) -> Duration {
        let wanted = (self.count as f64 * q).ceil() as u64;
        let mut seen = 0;
        for (place, count) in self.buckets.iter().enumerate() {
            seen += count;
            if *count > 0 && seen >= wanted {
                return upper(place).min(self.max);
            }
        }
        self.max
    }

    pub fn count(&self) -> u64 {
        self.count
    }

    pub fn max(&self) -> Duration {
        self.max
    }
}

/// Returns the bucket of a duration: its power of two in microseconds, then a linear step within it.
fn bucket(duration: Duration) -> usize {
    let micros = u64::try_from(duration.as_micros()).unwrap_or(u64::MAX).max(1);
    let power = micros.ilog2() as usize;
    let step = ((u128::from(micros) * STEPS as u128) >> power) as usize - STEPS;
    (power * STEPS + step).min(STEPS * POWERS - 1)
}

/// Returns the upper bound of a bucket.
fn upper(place: usize) -> Duration {
    let power = place / STEPS;
    let step = place % STEPS;
    Duration::from_micros((((STEPS + step + 1) as u64) << power).div_ceil(STEPS as u64))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_are_within_a_step_and_never_above_the_maximum() {
        let mut histogram = Histogram::default();
        assert_eq!(histogram.quantile(0.99), Duration::ZERO);

        for micros in 1..=10_000_u64 {
            histogram.add(Duration::from_micros(micros));
        }
        for q in [0.5, 0.9, 0.99] {
            let seen = histogram.quantile(q).as_micros() as f64;
            // The exact quantile is `q * 10_000`. The histogram may round it up by its accuracy of 7 %.
            assert!(seen >= q * 10_000.0 && seen <= q * 10_000.0 * 1.07, "{q}: {seen}");
        }
        assert_eq!(histogram.max(), Duration::from_millis(10));

        histogram.add(Duration::from_secs(1_000_000));
        assert_eq!(
            histogram.quantile(1.0),
            Duration::from_secs(1_000_000).min(upper(511)),
            "a duration beyond the range counts in the last bucket"
        );
    }
}

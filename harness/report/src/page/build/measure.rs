//! Computes rate and latency over time from all operations of the history.

use crate::page::clock::AxisClock;
use crate::page::content::Rate;
use history::{Operation, Outcome};

/// The maximum number of time buckets in the chart.
const BUCKETS_LIMIT: u64 = 300;

/// Counts outcomes and computes latency quantiles for each bucket, by completion time. Operations
/// that never completed are left out.
pub(super) fn rate(operations: &[Operation], clock: AxisClock, end: u64) -> Rate {
    // Adding 1 keeps the width above zero, and the number of buckets within the limit.
    let bucket_width = end / BUCKETS_LIMIT + 1;
    let buckets = usize::try_from(end / bucket_width + 1).unwrap_or(usize::MAX);
    let mut ok = vec![0; buckets];
    let mut fail = vec![0; buckets];
    let mut info = vec![0; buckets];
    let mut latencies: Vec<Vec<u64>> = vec![Vec::new(); buckets];

    for operation in operations {
        let (start, Some(completed)) = clock.span(operation) else { continue };
        let place = (completed.min(end) / bucket_width) as usize;
        match operation.outcome {
            Outcome::Ok { .. } => {
                ok[place] += 1;
                latencies[place].push(completed - start);
            }
            Outcome::Fail { .. } => fail[place] += 1,
            Outcome::Info { .. } => info[place] += 1,
        }
    }

    let mut p50 = Vec::with_capacity(buckets);
    let mut p99 = Vec::with_capacity(buckets);
    for latencies in &mut latencies {
        latencies.sort_unstable();
        p50.push(quantile(latencies, 50));
        p99.push(quantile(latencies, 99));
    }
    Rate { bucket: bucket_width, ok, fail, info, p50, p99 }
}

/// Returns the idle periods that are longer than both a quarter of the run and two seconds.
pub(super) fn gaps(operations: &[Operation], clock: AxisClock, end: u64) -> Vec<(u64, u64)> {
    const TWO_SECONDS_MICROS: u64 = 2_000_000;
    let shortest = (end / 4).max(TWO_SECONDS_MICROS);
    let mut gaps = Vec::new();
    let mut busy_until = 0;
    for (start, completed) in operations.iter().map(|operation| clock.span(operation)) {
        if start.saturating_sub(busy_until) > shortest {
            gaps.push((busy_until, start));
        }
        busy_until = busy_until.max(completed.unwrap_or(start));
    }
    gaps
}

/// Returns a nearest-rank percentile of `sorted`: the smallest value that is at least as large as `percent` percent of
/// the values.
pub(super) fn quantile(sorted: &[u64], percent: usize) -> Option<u64> {
    let rank = (sorted.len() * percent).div_ceil(100);
    sorted.get(rank.saturating_sub(1)).copied()
}

#[cfg(test)]
mod tests {
    use super::quantile;

    #[test]
    fn quantiles_are_observed_values() {
        let hundred: Vec<u64> = (1..=100).collect();
        assert_eq!(quantile(&hundred, 50), Some(50));
        assert_eq!(quantile(&hundred, 99), Some(99));
        assert_eq!(quantile(&[7], 99), Some(7), "a single value is every quantile");
        assert_eq!(quantile(&[], 50), None);
    }
}

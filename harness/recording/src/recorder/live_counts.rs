//! Counts the recorded operations: per function for the verdict, and since the last progress update for the live line.

use history::{Kind, Nanos};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

/// How many operations of one function ended as ok, fail and info.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Count {
    /// Operations that happened.
    pub ok: u64,
    /// Operations that certainly did not happen.
    pub fail: u64,
    /// Operations that may or may not have happened.
    pub info: u64,
}

impl Count {
    /// Returns the total number of completions.
    #[must_use]
    pub fn total(&self) -> u64 {
        self.ok + self.fail + self.info
    }
}

/// Completions per function.
pub type Counts = BTreeMap<&'static str, Count>;

/// Rate and latency since the last progress update of the live line.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Throughput {
    /// Completions per second since the last progress update.
    pub rate_per_second: f64,
    /// The p99 latency of ok operations since the last progress update; `None` if there were none.
    pub p99: Option<Duration>,
    /// Completions since the start.
    pub operations: u64,
}

/// The counts so far, and the latencies since the last progress update. The latency buffer is bounded, in case no
/// update drains it.
#[derive(Debug)]
pub(crate) struct LiveCounts {
    counts: Counts,
    latencies: Vec<Nanos>,
    since: Instant,
    completed_since: u64,
}

/// How many latencies are stored between two progress updates. Updates are expected at least once a
/// second.
const MAX_LATENCIES: usize = 16_384;

impl Default for LiveCounts {
    fn default() -> Self {
        Self {
            counts: Counts::new(),
            latencies: Vec::new(),
            since: Instant::now(),
            completed_since: 0,
        }
    }
}

impl LiveCounts {
    /// Counts one completion.
    pub(super) fn completed(&mut self, f: &'static str, kind: Kind, latency: Nanos) {
        let count = self.counts.entry(f).or_default();
        match kind {
            Kind::Ok => count.ok += 1,
            Kind::Fail => count.fail += 1,
            Kind::Info | Kind::Invoke => count.info += 1,
        }
        self.completed_since += 1;
        if kind == Kind::Ok && self.latencies.len() < MAX_LATENCIES {
            self.latencies.push(latency);
        }
    }

    pub(super) fn counts(&self) -> Counts {
        self.counts.clone()
    }

    pub(super) fn take_throughput(&mut self) -> Throughput {
        let seconds = self.since.elapsed().as_secs_f64();
        self.latencies.sort_unstable();
        let p99_index = self.latencies.len().saturating_sub(1) * 99 / 100;
        let p99 = self.latencies.get(p99_index).map(|nanos| Duration::from_nanos(nanos.0));
        let rate = if seconds > 0.0 { self.completed_since as f64 / seconds } else { 0.0 };
        self.latencies.clear();
        self.completed_since = 0;
        self.since = Instant::now();
        let operations = self.counts.values().map(Count::total).sum();
        Throughput { rate_per_second: rate, p99, operations }
    }
}

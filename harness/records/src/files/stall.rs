//! What a run has measured of the harness's scheduling delays and of the machine's load.

use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The harness counts as starved if the p99 wake-up delay reaches this value, half the reference cluster's heartbeat
/// interval.
pub const STARVED_P99: Duration = Duration::from_millis(50);

/// A run counts as starved after a host has been silent for this long.
const STARVED_HOST: Duration = Duration::from_millis(500);

/// Measurements over one part of a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Stalls {
    /// The median wake-up delay, in milliseconds.
    pub stall_p50_ms: f64,
    /// The p99 wake-up delay, in milliseconds.
    pub stall_p99_ms: f64,
    /// The maximum wake-up delay, in milliseconds.
    pub stall_max_ms: f64,
    /// The fraction of CPU time that was idle, 0 to 1; `None` if `/proc/stat` cannot be read.
    pub cpu_idle: Option<f64>,
    /// The fraction of CPU time stolen by the hypervisor, 0 to 1.
    pub cpu_steal: Option<f64>,
    /// Whether the machine was so overloaded that the nodes may have lost some of this time.
    pub starved: bool,
}

impl Stalls {
    /// Describes a host, or the way to it, that has stood still for this long.
    pub fn from_silence(silence: Duration) -> Self {
        Self { stall_max_ms: millis(silence), starved: silence >= STARVED_HOST, ..Self::default() }
    }

    /// Takes an agent's sample. One stall of a host starves the run as soon as a silence of that length does.
    pub fn from_host(sample: Self) -> Self {
        Self { starved: sample.starved || sample.stall_max_ms >= millis(STARVED_HOST), ..sample }
    }

    /// Returns the longest delay.
    pub fn longest(&self) -> Duration {
        Duration::try_from_secs_f64(self.stall_max_ms / 1000.0).unwrap_or_default()
    }

    /// Returns the worse of the two for each figure.
    pub fn worst(self, other: Self) -> Self {
        let both = |a: Option<f64>, b| a.into_iter().chain(b);
        Self {
            stall_p50_ms: self.stall_p50_ms.max(other.stall_p50_ms),
            stall_p99_ms: self.stall_p99_ms.max(other.stall_p99_ms),
            stall_max_ms: self.stall_max_ms.max(other.stall_max_ms),
            cpu_idle: both(self.cpu_idle, other.cpu_idle).reduce(f64::min),
            cpu_steal: both(self.cpu_steal, other.cpu_steal).reduce(f64::max),
            starved: self.starved || other.starved,
        }
    }
}

pub fn millis(duration: Duration) -> f64 {
    round_to_thousandth(duration.as_secs_f64() * 1000.0)
}

pub fn round_to_thousandth(value: f64) -> f64 {
    (value * 1000.0).round() / 1000.0
}

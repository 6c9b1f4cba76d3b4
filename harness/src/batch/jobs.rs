//! How many runs `shrink` and `retest` execute at a time.

use super::Throttle;
use reader::verdicts::judging;
use runner::plans::Plan;
use runner::recording::stall::{Stalls, WaitMeter};
use std::time::Instant;

/// The most runs for each processor. A light run mostly waits for its timers.
const RUNS_PER_PROCESSOR: usize = 2;
/// The most runs on any machine. Neither command has a use for more.
const MOST_RUNS: usize = 10;

/// The limit that the user has set, or one that follows the load of the machine.
pub(crate) enum Jobs {
    Fixed(usize),
    Measured { throttle: Throttle, meter: WaitMeter, sampled: Instant },
}

impl Jobs {
    /// `flag` is the value of `--jobs`, in which 0 asks for the idle processors.
    pub(crate) fn new(flag: u16, plan: &Plan) -> Self {
        // The load of containers and hosts is not measured, and runs in one network could reach each other's nodes.
        let is_contained =
            plan.hosts.is_empty() && plan.containers.is_none() && plan.shared_network.is_none();
        if flag > 0 || !is_contained {
            return Self::Fixed(flag.max(1).into());
        }
        let processors = judging::threads();
        let throttle = Throttle::new(MOST_RUNS.min(processors * RUNS_PER_PROCESSOR), processors);
        Self::Measured { throttle, meter: WaitMeter::start(), sampled: Instant::now() }
    }

    pub(crate) fn limit(&self) -> usize {
        match self {
            Self::Fixed(limit) => *limit,
            Self::Measured { throttle, .. } => throttle.limit(),
        }
    }

    /// Measures the load of the `running` runs. Call this at least once in [`Throttle::INTERVAL`].
    pub(crate) fn adjust(&mut self, running: usize) {
        if let Self::Measured { throttle, meter, sampled } = self
            && sampled.elapsed() >= Throttle::INTERVAL
        {
            let lost = meter.sample(&[], &Stalls::default()).lost;
            throttle.measure(lost, sampled.elapsed(), running);
            *sampled = Instant::now();
        }
    }
}

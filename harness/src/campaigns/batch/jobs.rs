//! How many runs a series, a night, `shrink` or `retest` executes at a time.

use super::throttle::Throttle;
use plans::Plan;
use recording::stall::{Stalls, WaitMeter};
use records::values::text::counted;
use report::terminal::{Terminal, announce};
use std::time::Instant;
use verdict::judging;

/// The most runs on any machine. Neither `shrink` nor `retest` has a use for more.
const MOST_RUNS: usize = 10;

/// The limit that the user has set, or one that follows the load of the machine.
pub(crate) enum Jobs {
    Fixed(usize),
    Measured { throttle: Throttle, meter: WaitMeter, sampled: Instant },
}

impl Jobs {
    /// Allows up to `most` runs, and fewer while their nodes starve.
    pub(crate) fn at_most(most: usize) -> Self {
        if most <= 1 {
            return Self::Fixed(1);
        }
        let throttle = Throttle::new(most, judging::threads());
        Self::Measured { throttle, meter: WaitMeter::start(), sampled: Instant::now() }
    }

    /// `flag` is the `--jobs` of `shrink` or `retest`, in which 0 asks for the idle processors. A light run mostly
    /// waits for its timers, so a processor can have several.
    pub(crate) fn for_repeats(flag: u16, runs_per_processor: usize, plan: &Plan) -> Self {
        // The load of containers and hosts is not measured, and runs in one network could reach each other's nodes.
        let is_contained =
            plan.hosts.is_empty() && plan.containers.is_none() && plan.shared_network.is_none();
        if flag > 0 || !is_contained {
            return Self::Fixed(flag.max(1).into());
        }
        Self::at_most(MOST_RUNS.min(judging::threads() * runs_per_processor))
    }

    pub(crate) fn limit(&self) -> usize {
        match self {
            Self::Fixed(limit) => *limit,
            Self::Measured { throttle, .. } => throttle.limit(),
        }
    }

    /// Measures the load of the `running` runs, and with `--verbose` says so if the limit falls. Call this at least
    /// once in [`Throttle::INTERVAL`].
    pub(super) fn adjust(&mut self, running: usize, is_quiet: bool) {
        let Self::Measured { throttle, meter, sampled } = self else { return };
        if sampled.elapsed() < Throttle::INTERVAL {
            return;
        }
        let lost = meter.sample(&[], &Stalls::default()).lost;
        if throttle.measure(lost, sampled.elapsed(), running) {
            let runs = counted(throttle.limit() as u64, "run");
            let text = format!("to {runs} at a time, because nodes wait for the machine");
            announce(is_quiet || !Terminal::is_verbose(), "Slowing", &text);
        }
        *sampled = Instant::now();
    }
}

//! Throttles a process's CPU by alternately stopping and resuming it.
//!
//! This module only computes times. The supervisor's loop asks when the next phase (running or
//! stopped) begins and which signal to send. If the loop is late, the next phase begins late but
//! keeps its full length. A busy machine therefore makes phases longer but never skips one, so the
//! process always makes progress.

use faults::CpuShare;
use nix::sys::signal::Signal;
use std::time::{Duration, Instant};

/// When to stop and resume a throttled process.
#[derive(Clone, Copy, Debug)]
pub(super) struct StopSchedule {
    run: Duration,
    stop: Duration,
    running: bool,
    until: Instant,
}

impl StopSchedule {
    /// Creates a schedule that begins with the process running.
    pub(super) fn start(share: CpuShare, now: Instant) -> Self {
        let time = |ms: u64| Duration::from_millis(ms.max(1));
        let run = time(share.run_ms);
        let stop = time(share.stop_ms);
        Self { run, stop, running: true, until: now + run }
    }

    /// Returns the signal that begins the next phase, if the current phase is over.
    pub(super) fn next_signal(&mut self, now: Instant) -> Option<Signal> {
        if now < self.until {
            return None;
        }
        self.running = !self.running;
        let (signal, time) =
            if self.running { (Signal::SIGCONT, self.run) } else { (Signal::SIGSTOP, self.stop) };
        self.until = now + time;
        Some(signal)
    }

    /// Returns how many milliseconds are left in the current phase, rounded up so that the loop
    /// does not wake too early.
    pub(super) fn left_ms(&self, now: Instant) -> u16 {
        let left = self.until.saturating_duration_since(now);
        u16::try_from(left.as_micros().div_ceil(1000)).unwrap_or(u16::MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_runs_and_stops_by_turns() {
        let start = Instant::now();
        let at = |ms: u64| start + Duration::from_millis(ms);
        let mut stop_schedule = StopSchedule::start(CpuShare { run_ms: 20, stop_ms: 80 }, start);

        assert_eq!(stop_schedule.left_ms(at(1)), 19);
        assert_eq!(stop_schedule.next_signal(at(19)), None, "the process runs for 20 ms");
        assert_eq!(stop_schedule.next_signal(at(20)), Some(Signal::SIGSTOP));
        assert_eq!(stop_schedule.next_signal(at(99)), None, "the stop lasts 80 ms");
        assert_eq!(stop_schedule.next_signal(at(150)), Some(Signal::SIGCONT), "late");
        assert_eq!(stop_schedule.next_signal(at(169)), None, "and yet a whole turn");
        assert_eq!(stop_schedule.next_signal(at(170)), Some(Signal::SIGSTOP));
        assert_eq!(
            (stop_schedule.left_ms(at(170)), stop_schedule.left_ms(at(300))),
            (80, 0),
            "a whole stop is left at its start, and nothing after its end"
        );
    }
}

//! Measures the harness's scheduling delays and the machine's CPU load.
//!
//! `waits` measures the time that the nodes lose, which no recovery limit counts. This file measures the harness: one
//! thread and one task of the async runtime repeatedly sleep and record how late they wake up. The thread sees that the
//! machine stood still, and the task that the clients did. `/proc/stat` adds how busy the processors were. The agent on
//! each host of the nodes runs such a thread too.
//!
//! Delays never change a safety verdict, because late timestamps are still correct.

mod waits;

pub use waits::WaitMeter;

use super::OwnedThread;
use parking_lot::Mutex;
pub use records::stall::Stalls;
use records::stall::{STARVED_P99, millis, round_to_thousandth};
use records::values::histogram::Histogram;
use std::fs;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

/// How long the measuring thread and the measuring task sleep at a time.
const PERIOD: Duration = Duration::from_millis(100);

/// The p99 of a shorter sample is ignored, because it rests on too few delays. The number of wake-ups cannot decide
/// that: the busier the machine is, the fewer there are.
const MIN_LENGTH: Duration = Duration::from_millis(500);

/// The minimum number of clock ticks for computing the idle and steal fractions. The ticks of all processors are
/// summed, and a tick usually takes 10 ms.
const MIN_TICKS: u64 = 50;

/// The harness counts as starved after a single delay this long. An election can take about as long.
const STARVED_MAX: Duration = Duration::from_secs(2);

/// The machine counts as starved if CPU steal reaches this fraction.
const STARVED_STEAL: f64 = 0.25;

/// Measures delays until it is dropped.
pub struct StallMonitor {
    shared: Arc<Shared>,
    last: Option<CpuTicks>,
    sampled: Instant,
    _alive: mpsc::Sender<()>,
    _thread: OwnedThread,
}

#[derive(Default)]
struct Shared {
    stop: AtomicBool,
    lateness: Mutex<Histogram>,
}

impl Shared {
    fn record(&self, lateness: Duration) {
        self.lateness.lock().add(lateness);
    }

    fn stopped(&self) -> bool {
        self.stop.load(Ordering::Relaxed)
    }
}

impl StallMonitor {
    /// Starts the thread that measures delays.
    ///
    /// # Errors
    /// When the operating system cannot create a thread.
    pub fn start() -> std::io::Result<Self> {
        let shared = Arc::<Shared>::default();
        let probe = Arc::clone(&shared);
        let (_alive, dropped) = mpsc::channel();
        let _thread = OwnedThread::spawn("stall", move || {
            while !probe.stopped() {
                let due = Instant::now() + PERIOD;
                // The wait ends early when the monitor is dropped.
                let _ = dropped.recv_timeout(PERIOD);
                probe.record(due.elapsed());
            }
        })?;
        Ok(Self { shared, last: CpuTicks::read(), sampled: Instant::now(), _alive, _thread })
    }

    /// Returns the task that measures the runtime. It must be spawned on the runtime that the clients use, and ends
    /// when the monitor is dropped.
    pub fn probe(&self) -> impl Future<Output = ()> + Send + use<> {
        self.probe_with(|| ())
    }

    /// Like [`probe`](Self::probe), and calls `woken` after each delay has been recorded.
    pub fn probe_with<F: Fn() + Send>(&self, woken: F) -> impl Future<Output = ()> + Send + use<F> {
        let shared = Arc::clone(&self.shared);
        async move {
            // tokio's timer has a resolution of 1 ms, so shorter delays do not count.
            let grain = Duration::from_millis(1);
            while !shared.stopped() {
                let due = tokio::time::Instant::now() + PERIOD + grain;
                tokio::time::sleep(PERIOD).await;
                shared.record(due.elapsed());
                woken();
            }
        }
    }

    /// Returns the measurements since the last sample, or since the start.
    #[must_use]
    pub fn sample(&mut self) -> Stalls {
        let lateness = std::mem::take(&mut *self.shared.lateness.lock());
        // The p99 leaves out the two longest delays even in a small sample, so that one stall, which both the thread and
        // the task record, does not look like lasting load. It is never below the median.
        let all_but_two = 1.0 - 2.5 / lateness.count().max(5) as f64;
        let p99 = lateness.quantile(all_but_two.min(0.99));
        let p50 = lateness.quantile(0.5);
        let max = lateness.max();

        let length = std::mem::replace(&mut self.sampled, Instant::now()).elapsed();
        let ticks = CpuTicks::read();
        let used = match (self.last, ticks) {
            (Some(before), Some(now)) => Some(now.since(before)),
            _ => None,
        };
        let used = used.filter(|used| used.total >= MIN_TICKS);
        self.last = ticks;
        let idle = used.map(|used| used.share(used.idle));
        let steal = used.map(|used| used.share(used.steal));

        let has_lasting_delays = length >= MIN_LENGTH && p99 >= STARVED_P99;
        let has_long_stall = max >= STARVED_MAX;
        let has_much_steal = steal.is_some_and(|steal| steal >= STARVED_STEAL);

        Stalls {
            stall_p50_ms: millis(p50),
            stall_p99_ms: millis(p99),
            stall_max_ms: millis(max),
            cpu_idle: idle.map(round_to_thousandth),
            cpu_steal: steal.map(round_to_thousandth),
            starved: has_lasting_delays || has_long_stall || has_much_steal,
        }
    }
}

impl Drop for StallMonitor {
    fn drop(&mut self) {
        self.shared.stop.store(true, Ordering::Relaxed);
    }
}

/// The processor time since boot in clock ticks, from the first line of `/proc/stat`.
#[derive(Clone, Copy, Debug, PartialEq)]
struct CpuTicks {
    total: u64,
    idle: u64,
    steal: u64,
}

impl CpuTicks {
    fn read() -> Option<Self> {
        Self::parse(&fs::read_to_string("/proc/stat").ok()?)
    }

    /// Parses `cpu user nice system idle iowait irq softirq steal …` (proc_stat(5)). Waiting for a disk counts as
    /// idle.
    fn parse(text: &str) -> Option<Self> {
        let mut fields = text.lines().next()?.split_ascii_whitespace();
        if fields.next() != Some("cpu") {
            return None;
        }
        let ticks: Vec<u64> = fields.take(8).map_while(|field| field.parse().ok()).collect();
        let [_user, _nice, _system, idle, iowait, _irq, _softirq, steal] = ticks[..] else {
            return None;
        };
        Some(Self { total: ticks.iter().sum(), idle: idle + iowait, steal })
    }

    fn since(self, earlier: Self) -> Self {
        Self {
            total: self.total.saturating_sub(earlier.total),
            idle: self.idle.saturating_sub(earlier.idle),
            steal: self.steal.saturating_sub(earlier.steal),
        }
    }

    fn share(self, part: u64) -> f64 {
        if self.total == 0 { 0.0 } else { part as f64 / self.total as f64 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn proc_stat_is_read_field_by_field() {
        let from = CpuTicks::parse("cpu  10 0 10 70 10 0 0 0 0 0\ncpu0 1 2 3").unwrap();
        assert_eq!(
            from,
            CpuTicks { total: 100, idle: 80, steal: 0 },
            "waiting for I/O counts as idle"
        );

        let to = CpuTicks::parse("cpu  60 0 10 100 10 0 0 20 0 0").unwrap();
        let used = to.since(from);
        assert_eq!(
            (used.share(used.idle), used.share(used.steal)),
            (0.3, 0.2),
            "of 100 further ticks, 30 were idle and 20 were stolen"
        );

        assert_eq!(CpuTicks::parse("intr 1 2 3"), None);
        assert_eq!(CpuTicks::parse("cpu 1 2"), None, "the line has too few fields");
    }

    fn sample_of(delays_ms: &[u64]) -> Stalls {
        // Without the thread, whose punctual wake-ups would count too.
        let shared = Arc::new(Shared { stop: AtomicBool::new(true), lateness: Mutex::default() });
        let sampled = Instant::now().checked_sub(Duration::from_secs(2)).unwrap();
        let _thread = OwnedThread::spawn("idle", || ()).unwrap();
        let mut monitor =
            StallMonitor { shared, last: None, sampled, _alive: mpsc::channel().0, _thread };
        delays_ms.iter().for_each(|delay| monitor.shared.record(Duration::from_millis(*delay)));
        monitor.sample()
    }

    #[test]
    fn a_machine_that_wakes_up_rarely_is_starved() {
        assert!(sample_of(&[195; 10]).starved);
    }

    #[test]
    fn one_stall_among_few_wake_ups_is_no_lasting_load() {
        let seen = sample_of(&[[0; 80].as_slice(), &[600]].concat());
        assert!(seen.stall_p99_ms < 1.0 && seen.stall_max_ms == 600.0, "{seen:?}");
    }

    #[test]
    fn one_long_stall_of_a_host_starves_the_run() {
        let of_host =
            |stall_max_ms| Stalls::from_host(Stalls { stall_max_ms, ..Stalls::default() });
        assert_eq!(
            [of_host(499.0).starved, of_host(500.0).starved],
            [false, true],
            "a single stall starves the run from 500 ms on"
        );
        assert!(
            Stalls::from_host(sample_of(&[195; 10])).starved,
            "shorter delays starve the run if they last"
        );
    }

    #[test]
    fn only_a_long_silence_of_a_host_starves_the_run() {
        let own = Stalls { stall_max_ms: 7.0, cpu_idle: Some(0.5), ..Stalls::default() };
        let with = |millis| own.worst(Stalls::from_silence(Duration::from_millis(millis)));
        assert_eq!(with(1), own);
        assert_eq!(with(400), Stalls { stall_max_ms: 400.0, ..own });
        assert_eq!(with(900), Stalls { stall_max_ms: 900.0, starved: true, ..own });
    }
}

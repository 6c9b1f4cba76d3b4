//! Decides when the next operation of the run starts.
//!
//! Operations arrive as a Poisson process (exponential gaps, as from many independent users), so that operations of
//! different clients overlap in every possible way. A fixed interval would test the same interleaving again and again.
//! All workers share the arrivals, and the next free worker takes the next one. The planned rate is therefore kept even
//! while a fault makes some clients wait for their deadlines. Arrivals that no worker was free to take are dropped and
//! do not cause a burst later.

use clients::ballast::BallastSupply;
use faults::{LoadChange, LoadMix};
use parking_lot::Mutex;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::Rng;
use std::time::Duration;
use tokio::sync::{Notify, RwLock, RwLockWriteGuard};
use tokio::time::Instant;
use workloads::{Emphasis, WeightFactors};

/// The cap on a gap, as a multiple of the mean. One draw in 3,000 exceeds it.
const MAX_GAP: f64 = 8.0;
/// The mean number of operations in a burst.
const BURST: u32 = 4;
/// How many operations may start at a raised rate, besides one for each that started at the usual rate. The history of a
/// long run thus at most doubles.
const FAST_OPERATIONS: u64 = 500_000;
/// The pause of a read-only client while writes have priority at a raised rate.
const READER_PAUSE: Duration = Duration::from_millis(20);
/// How often a resting client looks whether its rest is over.
const REST_POLL: Duration = Duration::from_millis(10);

/// The times at which the operations of one run start, shared by its workers.
#[derive(Debug)]
pub(crate) struct ClientPace {
    /// The mean burst size.
    burst: u32,
    state: Mutex<PaceState>,
    /// Locked for writing while no operation may start.
    gate: RwLock<()>,
    rate_changed: Notify,
}

#[derive(Debug)]
struct PaceState {
    /// The mean time between two bursts.
    mean_seconds: f64,
    rng: ChaCha8Rng,
    /// The next start time that no worker has taken; `None` before the first operation.
    next: Option<Instant>,
    load: LoadChange,
    /// When the first rest of the load began.
    first_rest: Instant,
    ballast: BallastSupply,
    /// How many more operations may start at a raised rate.
    fast_operations: u64,
}

impl ClientPace {
    /// Creates start times at a mean rate of `rate_per_second`, over all workers together. If the
    /// rate is zero, operations start without pauses.
    #[must_use]
    pub(crate) fn new(rate_per_second: f64, rng: ChaCha8Rng) -> Self {
        let mean = if rate_per_second > 0.0 { rate_per_second.recip() } else { 0.0 };
        let state = Mutex::new(PaceState {
            mean_seconds: mean,
            rng,
            next: None,
            load: LoadChange::default(),
            first_rest: Instant::now(),
            ballast: BallastSupply::default(),
            fast_operations: FAST_OPERATIONS,
        });
        Self { burst: 1, state, gate: RwLock::new(()), rate_changed: Notify::new() }
    }

    /// Starts operations in bursts of random size, at the same mean rate. More operations then overlap, and nodes
    /// handle them in batches, which exercises other code paths and uses less CPU.
    #[must_use]
    pub(crate) fn in_bursts(self) -> Self {
        self.state.lock().mean_seconds *= f64::from(BURST);
        Self { burst: BURST, ..self }
    }

    /// Replaces the planned rate by a positive one. The workers give back the start times that they are waiting for.
    pub(crate) fn set_rate(&self, rate_per_second: u32) {
        let mut state = self.state.lock();
        state.mean_seconds = f64::from(self.burst) / f64::from(rate_per_second);
        state.next = None;
        self.rate_changed.notify_waiters();
    }

    /// Returns the mean time between two operations at the planned rate.
    pub(super) fn mean_gap(&self) -> Duration {
        Duration::from_secs_f64(self.state.lock().mean_seconds) / self.burst
    }

    /// Keeps the workers from taking start times until the result is dropped.
    pub(crate) async fn hold(&self) -> RwLockWriteGuard<'_, ()> {
        self.gate.write().await
    }

    /// Changes the load until the next call.
    pub(crate) fn change(&self, mut load: LoadChange) {
        let mut state = self.state.lock();
        // `fast_operations` is the budget for a raised rate. If too little is left for a round, keep the normal rate.
        if state.fast_operations < FAST_OPERATIONS / 10 {
            load.speedup = LoadChange::default().speedup;
        }
        if state.load.rest_ms != load.rest_ms {
            state.first_rest = Instant::now();
        }
        state.load = load;
    }

    /// Returns which operations the generator should prefer now.
    pub(super) fn emphasis(&self) -> Emphasis {
        match self.state.lock().load.mix {
            LoadMix::Contention => Emphasis::Contention,
            LoadMix::Growth => Emphasis::Growth,
            LoadMix::Drain => Emphasis::Drain,
            LoadMix::OneKey => Emphasis::OneKey,
            _ => Emphasis::Usual,
        }
    }

    pub(super) fn weight_factors(&self) -> WeightFactors {
        let weights = self.state.lock().load.weights.unwrap_or_default();
        WeightFactors {
            read: weights.read.into(),
            write: weights.write.into(),
            cas: weights.cas.into(),
            delete: weights.delete.into(),
        }
    }

    /// Performs an operation with the ballast that the load asks for.
    pub(super) fn under_load<F: Future>(&self, operation: F) -> impl Future<Output = F::Output> {
        let state = self.state.lock();
        state.ballast.clone().offer(state.load, operation)
    }

    /// Returns whether the clients rest now. Rest and work alternate every `rest_ms`, beginning with a rest.
    pub(super) fn is_resting(&self) -> bool {
        let state = self.state.lock();
        let rest_ms = state.load.rest_ms.unwrap_or(0);
        let period = state.first_rest.elapsed().as_millis().checked_div(rest_ms.into());
        period.is_some_and(|period| period.is_multiple_of(2))
    }

    /// Waits until the caller's next operation starts.
    pub(super) async fn await_turn(&self, reads_only: bool) {
        let load = self.state.lock().load;
        // A fast `Growth` load is meant to be mostly writes, so the readers are slowed down.
        if reads_only && load.mix == LoadMix::Growth && load.speedup.get() > 1 {
            tokio::time::sleep(READER_PAUSE).await;
        }
        // This waits for as long as the workers are held.
        drop(self.gate.read().await);
        loop {
            let rate_changed = self.rate_changed.notified();
            if tokio::time::timeout_at(self.take(Instant::now()), rate_changed).await.is_err() {
                break;
            }
        }
        while self.is_resting() {
            tokio::time::sleep(REST_POLL).await;
        }
    }

    /// Returns the time at which the caller's next operation starts.
    pub(crate) fn take(&self, now: Instant) -> Instant {
        let mut state = self.state.lock();
        // 53 random bits in (0, 1]: never zero, so the logarithm is finite.
        let uniform = ((state.rng.next_u64() >> 11) + 1) as f64 / (1_u64 << 53) as f64;
        let exponential = (-uniform.ln()).min(MAX_GAP);
        let gap = Duration::from_secs_f64(state.mean_seconds * exponential);
        let speedup = if state.fast_operations > 0 { state.load.speedup.get() } else { 1 };
        // Each operation at the normal rate earns one at a raised rate.
        if speedup > 1 {
            state.fast_operations -= 1;
        } else {
            state.fast_operations += 1;
        }
        let gap = gap / u32::from(speedup);
        let arrival = state.next.map_or(now, |next| next.max(now));
        // The operations of a burst arrive at the same time. Its mean length is `self.burst`.
        let ends_burst = self.burst == 1 || state.rng.next_u32().is_multiple_of(self.burst);
        state.next = Some(if ends_burst { arrival + gap } else { arrival });
        arrival
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand_chacha::rand_core::SeedableRng;

    fn pace(rate: f64) -> ClientPace {
        ClientPace::new(rate, ChaCha8Rng::seed_from_u64(7))
    }

    #[test]
    fn arrivals_keep_the_rate_whoever_takes_them() {
        let pace = pace(500.0);
        let start = Instant::now();
        let last = (0..10_000).map(|_| pace.take(start)).last().unwrap();
        let seconds = (last - start).as_secs_f64();
        // 10,000 operations at 500 a second take 20 s.
        assert!((19.0..21.0).contains(&seconds), "{seconds}");
    }

    #[test]
    fn bursts_keep_the_rate() {
        let pace = pace(500.0).in_bursts();
        let start = Instant::now();
        let mut times: Vec<Duration> = (0..10_000).map(|_| pace.take(start) - start).collect();

        // 10,000 operations at 500 a second take 20 s.
        assert!((18..22).contains(&times[9_999].as_secs()), "{:?}", times[9_999]);
        times.dedup();
        // A burst has about four operations, which share one start time.
        assert!((2_300..2_700).contains(&times.len()), "{}", times.len());
    }

    #[test]
    fn what_was_missed_is_not_made_up_for() {
        let pace = pace(500.0);
        let start = Instant::now();
        pace.take(start);

        // No worker is free for a minute. Then one operation starts at once, and the next only after a gap.
        let late = start + Duration::from_secs(60);
        assert_eq!(pace.take(late), late);
        assert!(pace.take(late) > late, "a burst");
    }

    #[test]
    fn a_raised_rate_at_most_doubles_a_long_history() {
        let pace = pace(500.0);
        let start = Instant::now();
        pace.change(serde_json::from_str(r#"{"speedup":10}"#).unwrap());
        // Takes `count` more start times, and returns the last one in seconds since `start`. The times add up.
        let seconds =
            |count: u64| ((0..count).map(|_| pace.take(start)).max().unwrap() - start).as_secs();

        // The budget of 500,000 operations lasts for 100 s at 5,000 a second.
        assert!(
            (95..105).contains(&seconds(FAST_OPERATIONS)),
            "the first operations come at ten times the rate"
        );

        // From then on, each operation at the usual rate earns one at the raised rate. So 50,000 take 100 s and 50,000
        // take 10 s, which ends at about 210 s. Without the budget, they would end at 120 s.
        assert!(seconds(100_000) > 200, "later, only every second operation comes sooner");
    }

    #[test]
    fn no_rate_is_no_wait() {
        let pace = pace(0.0);
        let start = Instant::now();
        assert_eq!((pace.take(start), pace.take(start)), (start, start));
    }
}

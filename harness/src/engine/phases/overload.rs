//! Lowers the default rate if the load alone keeps writes from succeeding.
//!
//! The clients work as usual, but the faults and the planned time wait. A system that keeps up shows that within a
//! fraction of a second. Otherwise the clients almost stop until a write succeeds again. That proves that the load was
//! the cause, and lets the system finish the requests that its clients have given up. Then a lower rate is tried.
//!
//! The rate never changes after the first fault, because a system that stays slow then has failed to recover.

use crate::engine::context::{RunContext, showing};
use crate::engine::rates::{self, RatePeriod};
use crate::engine::worker::Pace;
use records::event::Event;
use records::values::exit::Failure;
use runner::recording::recorder::Count;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The rates that are tried in turn.
const LOWER_RATES: [u32; 3] = [100, 20, 5];
/// The planned rate, and for each lower one a period to catch up and a period to try it.
const MOST_PERIODS: usize = 1 + 2 * LOWER_RATES.len();
/// The rate while the system catches up.
const IDLE_RATE: u32 = 2;
/// How long a rate is tried at most.
const TRIAL_LIMIT: Duration = Duration::from_secs(8);
/// How long the system may take to catch up.
const CATCH_UP_LIMIT: Duration = Duration::from_secs(12);
/// A healthy system may refuse so many writes for each that it accepts, as followers do.
const REFUSALS_PER_WRITE: u64 = 10;
const POLL: Duration = Duration::from_millis(10);

/// Sets the rate of the clients, and notes each change.
struct RecordedPace<'a> {
    run: &'a RunContext<'a>,
    pace: &'a Pace,
    periods: Vec<RatePeriod>,
}

impl RecordedPace<'_> {
    fn set_rate(&mut self, rate_per_second: u32) {
        self.pace.set_rate(rate_per_second);
        self.begin_period(rate_per_second);
    }

    fn begin_period(&mut self, rate_per_second: u32) {
        let now = self.end_period();
        self.periods.push(RatePeriod { rate_per_second, from: now, until: now });
    }

    /// Returns the time.
    fn end_period(&mut self) -> Duration {
        let now = Duration::from_millis(self.run.elapsed().as_millis() as u64);
        if let Some(last) = self.periods.last_mut() {
            last.until = now;
        }
        now
    }
}

/// Finds the rate for the rest of the run, and returns whether it is lower than the first. The workers must be running.
/// A replay plays the rates that its original has tried.
pub(super) async fn lower_rate(run: &RunContext<'_>, pace: &Pace) -> Result<bool, Failure> {
    let replayed = &run.options.replayed_rates;
    // The default rate was chosen for the systems whose timing the harness sets.
    let may_lower = run.options.may_lower_rate && !run.plan.system().profile().nodes.takes_settings;
    if !may_lower && replayed.is_empty() {
        return Ok(false);
    }

    let began = Instant::now();
    let show = || {
        let with = "for writes to succeed".to_owned();
        run.emit(Event::Busy { word: "Waiting", with, elapsed: began.elapsed() });
    };
    let mut pace = RecordedPace { run, pace, periods: Vec::new() };
    let search = async {
        if may_lower { find_rate(run, &mut pace).await } else { repeat(run, &mut pace).await }
    };
    let planned = run.plan.rate_per_second;
    let interrupted = run.signals.reached(1);
    let rate = tokio::select! {
        biased;
        () = interrupted => planned,
        rate = showing(search, show) => rate,
    };
    pace.end_period();
    // The plan of a replay has the lowered rate, so only the first period shows that it began with a higher one.
    let is_lowered = pace.periods.first().is_some_and(|first| first.rate_per_second > rate);
    rates::write(run.folder, pace.periods)?;
    if rate == planned {
        return Ok(is_lowered);
    }

    run.warn(format!(
        "the rate was lowered from {planned} to {rate} operations a second, because writes failed under that load; `--rate` sets a fixed rate"
    ));
    // Replays and `shrink` need the rate at which the faults were played.
    let mut plan = run.plan.clone();
    plan.rate_per_second = rate;
    plan.pacing.keeps_rate = true;
    plan.write_to(run.folder)?;
    Ok(true)
}

/// Tries lower rates while the system is overloaded. Returns the rate that `pace` has in the end.
async fn find_rate(run: &RunContext<'_>, pace: &mut RecordedPace<'_>) -> u32 {
    let planned = run.plan.rate_per_second;
    let mut rate = planned;
    pace.begin_period(planned);
    for lower in LOWER_RATES.into_iter().filter(|lower| *lower < planned) {
        if !is_overloaded(run).await {
            break;
        }
        pace.set_rate(IDLE_RATE);
        let has_caught_up = catches_up(run).await;
        // If even the idle rate does not help at the first attempt, the load was not shown to be the cause.
        if !has_caught_up && rate == planned {
            pace.set_rate(planned);
            run.warn(format!(
                "no write succeeded even at {IDLE_RATE} operations a second, so the rate was kept; a slow system needs a longer `--timeout`"
            ));
            break;
        }
        rate = lower;
        pace.set_rate(rate);
    }
    rate
}

/// Plays the periods of the replayed run, and returns the planned rate. The system gets the time that it needs to catch
/// up, which need not be the time that it took then.
async fn repeat(run: &RunContext<'_>, pace: &mut RecordedPace<'_>) -> u32 {
    for period in run.options.replayed_rates.iter().take(MOST_PERIODS) {
        pace.set_rate(period.rate_per_second.max(1));
        if period.rate_per_second == IDLE_RATE {
            catches_up(run).await;
        } else {
            sleep(period.until.saturating_sub(period.from).min(TRIAL_LIMIT)).await;
        }
    }
    let planned = run.plan.rate_per_second;
    pace.pace.set_rate(planned.max(1));
    planned
}

/// Returns the periods of a search that went from the `planned` rate to the `last`, if each rate had its full time.
pub(in crate::engine) fn longest_search(planned: u32, last: u32) -> Vec<RatePeriod> {
    let period =
        |rate_per_second| RatePeriod { rate_per_second, from: Duration::ZERO, until: TRIAL_LIMIT };
    let mut periods = vec![period(planned)];
    for lower in LOWER_RATES.into_iter().filter(|lower| (last..planned).contains(lower)) {
        periods.extend([period(IDLE_RATE), period(lower)]);
    }
    periods
}

/// Watches the writes at the present rate until their outcomes are clear.
async fn is_overloaded(run: &RunContext<'_>) -> bool {
    // The first write of each client may succeed before a queue has built up.
    let margin = run.plan.clients.total().clamp(5, 50) as u64;
    let before = writes(run);
    let end = Instant::now() + TRIAL_LIMIT;
    loop {
        sleep(POLL).await;
        let now = writes(run);
        let ok = now.ok - before.ok;
        let unknown = now.info - before.info;
        if ok >= 2 * margin || has_lost_node(run) {
            return false;
        }
        if unknown >= ok + margin {
            return true;
        }
        if Instant::now() >= end {
            return unknown > ok || now.fail - before.fail > ok * REFUSALS_PER_WRITE;
        }
    }
}

/// Returns whether a write succeeds in time.
async fn catches_up(run: &RunContext<'_>) -> bool {
    // The writes of the earlier rate say nothing about the present one.
    sleep(run.plan.deadline).await;
    let before = writes(run).ok;
    let end = Instant::now() + CATCH_UP_LIMIT;
    while writes(run).ok == before && Instant::now() < end && !has_lost_node(run) {
        sleep(POLL).await;
    }
    writes(run).ok > before
}

fn has_lost_node(run: &RunContext<'_>) -> bool {
    run.worker_context.recorder.recovery().has_lost_node()
}

/// Counts the outcomes of all writes so far. A function that may wait for other clients counts only if it succeeds.
fn writes(run: &RunContext<'_>) -> Count {
    let properties = run.workload.properties();
    let waiting = run.workload.waiting_functions().unwrap_or_default();
    let mut sum = Count::default();
    for (f, count) in run.worker_context.recorder.counts() {
        if properties.reads.contains(&f) || properties.subscriptions.contains(&f) {
            continue;
        }
        sum.ok += count.ok;
        if !waiting.contains(f) {
            sum.fail += count.fail;
            sum.info += count.info;
        }
    }
    sum
}

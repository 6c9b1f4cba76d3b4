//! Finds out whether the default rate alone keeps writes from succeeding.
//!
//! The clients work as usual, but the faults and the planned time wait. A system that keeps up shows that within a
//! fraction of a second. Otherwise the clients almost stop until a write succeeds again. That proves that the load was
//! the cause, and lets the system finish the requests that its clients have given up.
//!
//! The load is never blamed after the first fault, because a system that stays slow then has failed to recover.

use crate::attempts;
use crate::context::{RunContext, showing};
use crate::worker::ClientPace;
use recording::recorder::Count;
use records::Observed;
use records::event::Event;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The rate while the system catches up.
const IDLE_RATE: u32 = 2;
/// How long the planned rate is watched at most.
const TRIAL_LIMIT: Duration = Duration::from_secs(8);
/// How long the system may take to catch up.
const CATCH_UP_LIMIT: Duration = Duration::from_secs(12);
/// A healthy system may refuse so many writes for each that it accepts, as followers do.
const REFUSALS_PER_WRITE: u64 = 10;
const POLL: Duration = Duration::from_millis(10);

/// Returns whether the attempt must end, because its rate is too high. The workers must be running.
pub(super) async fn ends_attempt(run: &RunContext<'_>, pace: Option<&ClientPace>) -> bool {
    // A run of only the user's programs has no pace.
    let Some(pace) = pace else { return false };
    if !run.plan.load.watches_rate || attempts::lower_rate(run.plan).is_none() {
        return false;
    }

    let began = Instant::now();
    let show = || {
        let with = "for writes to succeed".to_owned();
        run.emit(Event::Busy { word: "Waiting", with, elapsed: began.elapsed() });
    };
    let interrupted = run.signals.reached(1);
    tokio::select! {
        biased;
        () = interrupted => false,
        is_cause = showing(is_load_the_cause(run, pace), show) => is_cause,
    }
}

async fn is_load_the_cause(run: &RunContext<'_>, pace: &ClientPace) -> bool {
    // A replay that must keep its rate waits too, so that its faults come as late as those of its original.
    if !is_overloaded(run).await || !run.options.may_lower_rate {
        return false;
    }

    let planned = run.plan.rate_per_second;
    pace.set_rate(IDLE_RATE);
    // An earlier attempt may have shown the cause already.
    if !catches_up(run).await && !run.plan.load.has_lower_rate {
        pace.set_rate(planned);
        run.warn(format!(
            "no write succeeded even at {IDLE_RATE} operations a second, so the rate was kept; a slow system needs a longer `--timeout`"
        ));
        return false;
    }

    // The check `recovery` forgives a stall before this mark.
    run.journal.record(Observed::Overloaded);
    run.warn(format!(
        "the work ended early, because writes failed at {planned} operations a second"
    ));
    true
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
            // A system that is known to be slow may fill its queue gradually, and stall only during the faults.
            let tolerated = if run.plan.load.has_lower_rate { 0 } else { ok };
            return unknown > tolerated || now.fail - before.fail > ok * REFUSALS_PER_WRITE;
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

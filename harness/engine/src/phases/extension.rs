//! Decides when the work ends. Without `--time`, a run that has tested too little goes on.
//!
//! After the planned time, the checks say which doubts the files of the run still leave. Each doubt gets a few turns: a
//! further round of faults, or more time for the clients. What these turns do not bring, more of them are unlikely to bring.
//! A run that has failed gets no turn. Any run, even one with `--time`, waits for its last roll call, and until a silence
//! of the nodes is decided.

use super::stop::are_links_unused;
use crate::context::RunContext;
use crate::nemesis::{Activity, SLOW_POLL};
use plans::Plan;
use records::event::Event;
use records::values::duration::text;
use std::collections::BTreeMap;
use std::pin::pin;
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};
use verdict::judging::shortfall;
use verdict::{Doubt, Turn};

/// How often one turn is taken. The time for the clients doubles each time.
const TURNS: u32 = 8;
/// How long the last round may take to end before the files are read anyway.
const ROUND_WAIT: Duration = Duration::from_secs(1);
/// The limit of [`schedule_wait`].
const SCHEDULE_WAIT: Duration = Duration::from_secs(10);
/// A silence is decided within so many times the limit: a brief fault, a recovery, a rest and a long fault, each of
/// which a busy machine may make four times as long.
const LIMITS_PER_DECISION: u32 = 16;
/// A history with more events is not read early, because that would take the memory of the final check.
const MAX_EVENTS: u64 = 1_000_000;

/// Returns whether the faults are played in rounds, and not at the times of the schedule.
pub(super) fn has_rounds(plan: &Plan) -> bool {
    plan.has_rounds() || !plan.timed_faults().is_empty()
}

/// Returns how long a written schedule may wait for the first writes. It is played only once, so no further turn could
/// make up for faults that came before there was something to lose.
pub(super) fn schedule_wait(plan: &Plan) -> Duration {
    let is_played_once = !has_rounds(plan) && !plan.schedule.entries.is_empty();
    let waits = is_played_once && plan.pacing.min_time.is_some() && !plan.has_only_programs();
    if waits { SCHEDULE_WAIT } else { Duration::ZERO }
}

/// Completes when the work that began at `start` should end.
pub(super) async fn await_end(run: &RunContext<'_>, start: Instant) {
    await_enough(run, start).await;
    // A replay with a limit only looks for a failure that came within it.
    if run.options.work_limit.is_none() {
        await_decision(run).await;
    }
}

/// Waits until the last roll call has ended, and the keys have been read under its last leader.
async fn await_roll_call(run: &RunContext<'_>, start: Instant) {
    let mut activity = run.nemesis_hooks.activity.subscribe();
    let rests = activity.wait_for(|activity| matches!(activity, Activity::Idle | Activity::Ended));
    drop(timeout_at(start + run.plan.time + run.plan.overtime(), rests).await);
}

/// Waits while the nemesis finds out whether the other nodes serve without a minority.
async fn await_decision(run: &RunContext<'_>) {
    let Some(limit) = run.plan.failover_limit() else { return };
    let mut flag = run.nemesis_hooks.is_undecided.subscribe();
    let mut decided = pin!(async { drop(flag.wait_for(|is_undecided| !is_undecided).await) });
    if timeout(ROUND_WAIT, &mut decided).await.is_ok() {
        return;
    }

    let limit_text = text(limit);
    run.emit(Event::Warning(format!(
        "writes have stopped during the loss of a minority, so the run goes on to see whether they resume within {limit_text}"
    )));
    // If the time runs out, the verdict says what is unproven.
    let _ = timeout((limit + run.plan.deadline) * LIMITS_PER_DECISION, decided).await;
}

/// Completes when the planned time has passed, and a run that may be extended has tested enough.
async fn await_enough(run: &RunContext<'_>, start: Instant) {
    let planned = start + run.plan.time;
    if let Some(limit) = run.options.work_limit {
        return sleep_until(start + limit.min(run.plan.time)).await;
    }
    // Only a run that may be extended has a `min_time`.
    let Some(least) = run.plan.pacing.min_time else {
        sleep_until(planned).await;
        return await_roll_call(run, start).await;
    };
    sleep_until(planned.min(start + least)).await;
    // Wait for the planned time, or less if the nemesis ends sooner. A written schedule may have started late.
    let mut activity = run.nemesis_hooks.activity.subscribe();
    let ended = activity.wait_for(|activity| *activity == Activity::Ended);
    drop(timeout_at(planned + schedule_wait(run.plan), ended).await);
    await_roll_call(run, start).await;
    // If the extension runs out of time, the verdict says what is still untested.
    let _ = timeout(Plan::LONGEST_EXTENSION, extend_work(run)).await;
}

/// Takes one turn after another, until the run has no doubt that a further one may clear.
async fn extend_work(run: &RunContext<'_>) {
    let hooks = &run.nemesis_hooks;
    let start = Instant::now();
    let mut taken = BTreeMap::<Turn, u32>::new();
    let mut is_announced = false;
    let mut activity = hooks.activity.subscribe();

    let mut has_asked_for_round = false;
    while !hooks.is_late(run.plan.recovery_limit) && hooks.recorder.len() <= MAX_EVENTS {
        let rests =
            activity.wait_for(|activity| matches!(activity, Activity::Idle | Activity::Ended));
        let is_nemesis_resting = timeout(ROUND_WAIT, rests).await.is_ok();
        let has_nemesis_ended = *activity.borrow() == Activity::Ended;
        if has_asked_for_round && !is_nemesis_resting {
            continue;
        }

        let doubts = shortfalls(run, is_nemesis_resting).await;
        let turns = doubts.into_iter().filter_map(|doubt| match doubt.turn? {
            Turn::Round(None) if !run.plan.has_rounds() => Some((Turn::Operations, doubt.text)),
            turn => Some((turn, doubt.text)),
        });
        let times = |turn: &Turn| taken.get(turn).copied().unwrap_or(0);
        let helpful = turns.filter(|(turn, _)| match turn {
            // Patience means waiting for the planned faults, which helps only while the nemesis still plays them.
            Turn::Patience => !is_nemesis_resting,
            Turn::Round(_) if has_nemesis_ended => false,
            turn => !is_nemesis_resting || times(turn) < TURNS,
        });
        let Some((turn, why)) = helpful.min_by_key(|(turn, _)| times(turn)) else { return };

        if (is_nemesis_resting || !is_announced) && has_failed(run).await {
            return;
        }
        if !is_announced {
            is_announced = true;
            announce_extension(run, &why);
        }
        if !is_nemesis_resting {
            continue;
        }

        let earlier_turns = times(&turn);
        taken.insert(turn.clone(), earlier_turns + 1);
        has_asked_for_round = matches!(turn, Turn::Round(_));
        if let Turn::Round(class) = turn {
            let class = class.unwrap_or_else(|| class_in_turn(run.plan, earlier_turns));
            let time_left = Plan::LONGEST_EXTENSION.saturating_sub(start.elapsed());
            hooks.activity.send_replace(Activity::Asked(class, time_left));
        } else {
            // The wait doubles with each turn.
            sleep(SLOW_POLL * (1 << earlier_turns)).await;
        }
    }
}

/// Returns the class of faults for a round in which any will do: those of the plan take turns.
fn class_in_turn(plan: &Plan, turn: u32) -> String {
    let classes = Vec::from_iter(plan.drawn_classes());
    classes.into_iter().cycle().nth(turn as usize).map(str::to_owned).unwrap_or_default()
}

/// Warns that the run goes on, because of the shortfall `why` or because a fault is still in effect.
fn announce_extension(run: &RunContext<'_>, why: &str) {
    let why = if run.nemesis_hooks.active().is_empty() { why } else { "a fault has not ended" };
    let most = text(Plan::LONGEST_EXTENSION);
    run.emit(Event::Warning(format!("{why} so far, so the run goes on for at most {most}")));
}

async fn has_failed(run: &RunContext<'_>) -> bool {
    let folder = run.folder.clone();
    let own = run.plan.own_workload;
    let clock = run.worker_context.recorder.clock();
    clock.spawn_blocking(move || shortfall::has_failed(&folder, own)).await.unwrap_or_default()
}

async fn shortfalls(run: &RunContext<'_>, is_resting: bool) -> Vec<Doubt> {
    let folder = run.folder.clone();
    let own = run.plan.own_workload;
    let waiting_since = run.nemesis_hooks.waiting_since();
    let are_links_unused = is_resting && are_links_unused(run).await;
    let find = move || shortfall::find(&folder, own, waiting_since, are_links_unused);
    run.worker_context.recorder.clock().spawn_blocking(find).await.unwrap_or_default()
}

//! Plays a schedule: waits for each trigger, resolves the target, injects the fault, waits, heals
//! the fault, and records what happened. The nemesis runs inside the harness during the work phase.
//!
//! Guarantees, whatever happens during the run:
//! - every fault that began has an end event in the history and a receipt;
//! - every fault is healed, even if the run stops early. Faults that could not be healed are listed in
//!   [`PlayedSchedule::unhealed`]. If the future is dropped, everything that can be undone without waiting is undone;
//! - no fault chooses a node that another fault has taken down, except for faults that also work on a stopped
//!   or dead process.
//!
//! The start event is written before the injection begins, and the end event after the heal has taken effect. The
//! time span between the two events therefore always covers the fault.
//!
//! The nemesis does not check that a schedule stays within the fault budget. That is the job of
//! the `generator`. It checks the budget only while nodes are down that the schedule expects to run
//! (`admission`).
//!
//! `injection` has the steps of one entry.

mod admission;
mod aim;
mod failover;
mod generator;
mod healing;
mod injection;
mod load;
mod quiet;
mod roll_call;
mod rounds;
mod scope;
mod sightings;
mod silence;

pub use rounds::Playback;

use crate::classes::{SmallForm, registry};
use crate::entry::LoadChange;
use crate::environment::{Cause, Environment, Receipt};
use crate::error::{BoxFuture, EnvironmentError, TryFuture};
use crate::fault::{ActivePlans, Fault, FaultEvidence, excludes};
use crate::join::run_all;
use crate::network::link::NetworkPlan;
use crate::schedule::Schedule;
use history::NodeId;
use parking_lot::Mutex;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::pin::pin;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

/// The random stream that chooses the nodes of an entry's target.
pub(crate) const TARGET_STREAM: u64 = 1;

/// Time limit for an injection.
const INJECT_LIMIT: Duration = Duration::from_secs(10);
/// Time limit for one attempt to heal a fault. A restart includes the recovery of the node's log.
const HEAL_LIMIT: Duration = Duration::from_secs(30);
/// How many times the nemesis tries to heal a fault.
const HEAL_ATTEMPTS: u32 = 3;
/// The pause between two attempts to heal.
const HEAL_PAUSE: Duration = Duration::from_millis(200);

/// The result of playing a schedule.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct PlayedSchedule {
    /// One receipt for each fault that began, in the order of their ids.
    pub receipts: Vec<Receipt>,
    /// The ids of the faults that could not be healed, with the reasons.
    pub unhealed: Vec<(u64, String)>,
}

/// Injects and heals the faults of a schedule.
#[derive(Clone, Copy, Debug)]
pub struct Nemesis;

impl Nemesis {
    /// The longest that [`play`](Self::play) may take to return after `stop` completes. It covers an injection that has
    /// just begun, one step of an active fault, all attempts to heal that fault, and the final heal of the network.
    pub const LONGEST_STOP: Duration = INJECT_LIMIT
        .saturating_add(INJECT_LIMIT)
        .saturating_add(HEAL_LIMIT.saturating_add(HEAL_PAUSE).saturating_mul(HEAL_ATTEMPTS))
        .saturating_add(HEAL_LIMIT);

    /// Returns what slow restarts can add to [`LONGEST_STOP`](Self::LONGEST_STOP), for an
    /// [`Processes::restart_limit`](crate::Processes::restart_limit) and a number of nodes.
    #[must_use]
    pub fn longest_restarts(restart_limit: Duration, nodes: usize) -> Duration {
        restart_time(restart_limit, nodes).saturating_mul(2 + HEAL_ATTEMPTS)
    }

    /// Plays `schedule`. Its times are measured from this call. When `stop` completes, all active
    /// faults are healed at once and no more faults are injected.
    pub async fn play(
        schedule: &Schedule,
        environment: Environment<'_>,
        stop: impl Future<Output = ()> + Send,
    ) -> PlayedSchedule {
        Self::play_with(schedule, &environment, Box::pin(stop)).await
    }

    /// Plays all entries concurrently. When `stop` completes, they heal their faults and end early.
    /// `stop` is boxed, so that this function is compiled once, and not for each caller.
    async fn play_with(
        schedule: &Schedule,
        environment: &Environment<'_>,
        stop: BoxFuture<'_, ()>,
    ) -> PlayedSchedule {
        let player = Player::new(environment);
        let (stopping, stopped) = watch::channel(false);
        let entries = schedule.entries.iter().map(|entry| {
            let played = Box::pin(player.play(entry, stopped.clone()));
            let entry: BoxFuture<'_, _> = Box::pin(player.under_load(entry, played));
            entry
        });

        let mut entries = pin!(run_all(entries.collect()));
        let ended = tokio::select! {
            ended = &mut entries => ended,
            () = stop => {
                stopping.send_replace(true);
                entries.await
            }
        };

        let mut played = PlayedSchedule::default();
        for (receipt, failure) in ended.into_iter().flatten() {
            played.unhealed.extend(failure.map(|reason| (receipt.id, reason)));
            played.receipts.push(receipt);
        }
        played.receipts.sort_by_key(|receipt| receipt.id);

        if let Err(error) = player.release_network().await {
            // The id 0 stands for no particular fault.
            played.unhealed.push((0, format!("the network could not be healed: {error}")));
        }
        played
    }
}

/// A schedule that is being played. If it is dropped early, it releases all active faults.
struct Player<'a> {
    environment: &'a Environment<'a>,
    start: Instant,
    plans: ActivePlans,
    active: Mutex<BTreeMap<u64, ActiveFault>>,
    /// Nodes that a fault took down and could not bring back. No other fault may choose them.
    unrecovered: Mutex<BTreeSet<NodeId>>,
    /// The nodes hit by each fault that has begun, keyed by entry id.
    hit: Mutex<BTreeMap<u64, Vec<NodeId>>>,
    /// The loads that entries ask for now, keyed by entry id.
    loads: Mutex<BTreeMap<u64, LoadChange>>,
}

/// A fault between its start event and its end event.
struct ActiveFault {
    receipt: Receipt,
    down: bool,
    /// Whether the nodes are only stopped, and not dead.
    only_stops: bool,
    /// Whether the nodes count as lost until the end of the fault; see [`counts_as_lost`].
    is_lost: bool,
    /// Whether the fault leaves room for no other.
    is_outage: bool,
    /// How many nodes the fault disables.
    load: usize,
    /// When the schedule expects the heal to be complete.
    expected_end: Instant,
}

impl ActiveFault {
    fn excludes(&self, fault: &dyn Fault) -> bool {
        registry::by_name(&self.receipt.fault).is_some_and(|active| excludes(active, fault))
    }
}

/// A fault's receipt, and the error if it could not be healed.
type EndedFault = (Receipt, Option<String>);
/// The evidence of a healed fault, or the error of the last attempt with its cause.
type HealResult = Result<FaultEvidence, (EnvironmentError, Cause)>;

impl<'a> Player<'a> {
    fn new(environment: &'a Environment<'a>) -> Self {
        let start = Instant::now();
        let plans = ActivePlans::default();
        let active = Mutex::default();
        let unrecovered = Mutex::default();
        let hit = Mutex::default();
        Self { environment, start, plans, active, unrecovered, hit, loads: Mutex::default() }
    }

    async fn release_network(&self) -> Result<(), EnvironmentError> {
        let network = self.environment.network;
        with_time_limit(HEAL_LIMIT, "the last heal", network.apply(NetworkPlan::default()))
            .await
            .map(drop)
    }
}

impl Drop for Player<'_> {
    fn drop(&mut self) {
        let active = self.active.get_mut();
        let active = std::mem::take(active);
        if active.is_empty() {
            return;
        }
        let stopped = active.values().filter(|fault| fault.only_stops);
        let paused: Vec<NodeId> = stopped.flat_map(|fault| fault.receipt.nodes.clone()).collect();
        self.environment.release(&paused);
        for ActiveFault { mut receipt, .. } in active.into_values() {
            receipt.reason = "the run was abandoned while it was in effect".to_owned();
            Cause::Other.store(&mut receipt.evidence);
            self.environment.run.record(&receipt.fault, event(&receipt, "end"));
            self.environment.run.receipt(&receipt);
        }
    }
}

/// Returns how long slow restarts may add to one step of a fault, which may restart its nodes one after the other.
fn restart_time(restart_limit: Duration, nodes: usize) -> Duration {
    restart_limit.saturating_mul(u32::try_from(nodes).unwrap_or(u32::MAX))
}

/// Returns the value of a nemesis event in the history.
fn event(receipt: &Receipt, phase: &str) -> Value {
    let mut value = json!({
        "id": receipt.id,
        "phase": phase,
        "target": receipt.target,
        "nodes": receipt.nodes,
    });
    if !receipt.cut.is_empty() {
        value["cut"] = json!(receipt.cut);
    }
    if let Some(form) = SmallForm::of(&receipt.fault, &receipt.how) {
        value["form"] = json!(form);
    }
    if let Some(shape) = receipt.shape {
        value["shape"] = json!(shape);
    }
    value
}

async fn wait_until_set(flag: &mut watch::Receiver<bool>) {
    // An error means that the sender was dropped, which only happens when the player is dropped.
    let _ = flag.wait_for(|&set| set).await;
}

async fn with_time_limit<T>(
    time: Duration,
    what: &str,
    doing: TryFuture<'_, T>,
) -> Result<T, EnvironmentError> {
    timeout(time, doing).await.unwrap_or_else(|_| {
        Err(EnvironmentError(format!("{what} took longer than {} s", time.as_secs())))
    })
}

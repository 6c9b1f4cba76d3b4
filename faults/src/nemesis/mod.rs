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

mod admission;
mod aim;
mod failover;
mod generator;
mod healing;
mod load;
mod quiet;
mod roll_call;
mod rounds;
mod scope;
mod sightings;
mod silence;

pub use rounds::Playback;

use crate::classes::{SmallForm, registry};
use crate::disk::WatchCommand;
use crate::entry::{Entry, LoadChange, Trigger};
use crate::environment::{Cause, Environment, Receipt};
use crate::error::{BoxFuture, EnvironmentError, TryFuture};
use crate::fault::{ActivePlans, Capability, Context, Evidence, Fault, Load, excludes};
use crate::join::run_all;
use crate::network::link::NetworkPlan;
use crate::random::Random;
use crate::schedule::Schedule;
use crate::schedule::budget::restarts_nodes;
use crate::target::{Target, resolve, resolve_again};
use admission::{Cluster, counts_as_lost, spared_from_damage};
use healing::heal;
use history::{Nanos, NodeId};
use parking_lot::Mutex;
use scope::Scope;
use serde_json::{Value, json};
use sightings::{Stage, watch_all};
use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::pin::pin;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until, timeout};

/// The random stream that chooses the nodes of an entry's target.
pub(crate) const TARGET_STREAM: u64 = 1;

/// How often to poll the observed leader while an entry waits for a leader change.
const LEADER_POLL: Duration = Duration::from_millis(2);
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
    /// [`Environment::restart_limit`] and a number of nodes.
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
type HealResult = Result<Evidence, (EnvironmentError, Cause)>;

impl<'a> Player<'a> {
    fn new(environment: &'a Environment<'a>) -> Self {
        let start = Instant::now();
        let plans = ActivePlans::default();
        let active = Mutex::default();
        let unrecovered = Mutex::default();
        let hit = Mutex::default();
        Self { environment, start, plans, active, unrecovered, hit, loads: Mutex::default() }
    }

    /// Waits until an entry is due, and plays it. Returns `None` if the fault never began.
    async fn play(&self, entry: &Entry, mut stopped: watch::Receiver<bool>) -> Option<EndedFault> {
        let fault = registry::by_name(&entry.fault)?;
        let event_seen = tokio::select! {
            biased;
            () = wait_until_set(&mut stopped) => return None,
            seen = self.wait_for(entry) => seen,
        };
        let inject = |ended| self.inject_and_heal(entry, fault, event_seen, ended);
        quiet::unless_quiet(self.environment.quiet.cloned(), stopped, inject).await.flatten()
    }

    /// Plays a fault that is due. It is healed early when `stopped` is set. Returns `None` if its moment did not come.
    async fn inject_and_heal(
        &self,
        entry: &Entry,
        fault: &dyn Fault,
        event_seen: Option<Nanos>,
        stopped: watch::Receiver<bool>,
    ) -> Option<EndedFault> {
        let aim = entry.aim();
        let reached = match aim.as_ref().filter(|aim| !aim.in_restart) {
            Some(aim) => Some(self.await_moment(entry, fault, aim, &stopped).await?),
            None => None,
        };
        let struck = reached.as_ref().map(|reached| reached.node);
        let (receipt, is_skipped) = self.begin(entry, fault, event_seen, struck);

        let context = Context {
            environment: self.environment,
            wiring: &self.plans,
            entry,
            nodes: &receipt.nodes,
            cut: &receipt.cut,
            stopped,
        };

        if is_skipped {
            let reason = receipt.note.clone().unwrap_or_default();
            let evidence = Evidence { effective: false, reason, evidence: Value::Null };
            if reached.is_some() {
                self.release_disks().await;
            }
            return Some(self.end(entry.id, None, Ok(evidence)));
        }

        let restarts =
            restart_time(self.environment.processes.restart_limit(), receipt.nodes.len());
        let inject: TryFuture<'_, Value> = match reached {
            Some(reached) => Box::pin(self.strike(fault, &context, reached)),
            None => fault.inject(&context),
        };
        let injected = with_time_limit(INJECT_LIMIT + restarts, "the injection", inject).await;
        let mut failure =
            injected.as_ref().err().map(|error| format!("could not be injected: {error}"));
        let mut seen = injected.unwrap_or_default();

        if failure.is_none() {
            let in_effect = self.environment.run.now();
            self.update(entry.id, |receipt| receipt.in_effect = Some(in_effect));
            let longest = entry.duration + INJECT_LIMIT + restarts;
            let sustained =
                with_time_limit(longest, "the fault", fault.sustain(&context, &mut seen)).await;
            failure = sustained.err().map(|error| format!("could not continue: {error}"));
        }

        let restarted = if restarts_nodes(fault) { context.nodes } else { &[] };
        watch_all(self.environment, restarted, WatchCommand::NewProcess, Stage::Running).await;
        let may_strike_again = failure.is_none() && !*context.stopped.borrow();
        if may_strike_again && let Some(aim) = aim.filter(|aim| aim.in_restart) {
            let again = Box::pin(self.strike_in_restart(fault, &context, &aim, &mut seen));
            let limit = HEAL_LIMIT + restarts + aim.within + entry.duration;
            match with_time_limit(limit, "the restart", again).await {
                Ok(Some(healed)) => return Some(self.end(entry.id, None, Ok(healed))),
                Ok(None) => {}
                Err(error) => failure = Some(format!("could not be injected again: {error}")),
            }
        }

        let healed = heal(fault, &context, &seen, HEAL_LIMIT + restarts).await;
        if healed.is_err()
            && let Some(proof) = fault.evidence_without_heal(&context, &seen)
        {
            self.update(entry.id, |receipt| {
                receipt.effective = proof.effective && failure.is_none();
                receipt.set_evidence(proof.evidence);
            });
        }

        watch_all(self.environment, restarted, WatchCommand::Report, Stage::Restart).await;
        Some(self.end(entry.id, failure, healed))
    }

    /// Waits until the entry is due. If the entry waited for an event and saw it, returns the time of the event.
    async fn wait_for(&self, entry: &Entry) -> Option<Nanos> {
        let trigger = entry.trigger;
        sleep_until(self.start + trigger.earliest()).await;
        let Trigger::OnLeaderChange { after, latest, .. } = trigger else { return None };
        let latest = self.start + latest;
        let scope = Scope::of(entry, self.environment);
        let before = scope.leader_changes();
        while scope.leader_changes() == before {
            if Instant::now() >= latest {
                return None;
            }
            sleep(LEADER_POLL).await;
        }
        let seen = self.environment.run.now();
        sleep_until((Instant::now() + after).min(latest)).await;
        Some(seen)
    }

    /// Resolves the target, writes the start event and reserves the nodes, all under one lock. Also returns whether the
    /// fault must be skipped. `struck` is the node that has reached the entry's moment.
    fn begin(
        &self,
        entry: &Entry,
        fault: &dyn Fault,
        event_seen: Option<Nanos>,
        struck: Option<NodeId>,
    ) -> (Receipt, bool) {
        let mut active = self.active.lock();
        let scope = Scope::of(entry, self.environment);
        let nodes = &scope.nodes;
        let cluster = self.cluster(&active, &scope);

        let mut excluded = self.unavailable_nodes(&active, fault, cluster.as_ref(), nodes);
        let spared = if let Some(cluster) = &cluster
            && fault.class().damages_files
        {
            let damaged: Vec<NodeId> = scope.among(self.environment.processes.damaged_nodes());
            spared_from_damage(nodes, &damaged, &cluster.budget)
        } else {
            Vec::new()
        };
        excluded.extend(&spared);
        let unchanged: Vec<NodeId> = scope.among(fault.unchanged_nodes(self.environment, entry));
        excluded.extend(&unchanged);

        // A fault that can hit a node which is down ignores the exclusions if it has no other choice.
        let has_no_choice = entry.same_as.is_some()
            || matches!(entry.target, Target::All | Target::Node(_))
            || excluded.len() == nodes.len();
        if has_no_choice && fault.class().can_target_down_node {
            excluded.clear();
        }

        let leader = self.leader_for(fault, &scope);
        let avoided = entry.target.avoided(nodes, &excluded, &self.environment.leaders.leaders());
        let mut random = Random::new(entry.seed, TARGET_STREAM);
        let mut hit = self.hit.lock();
        let mut resolved = entry
            .same_as
            .and_then(|earlier| resolve_again(entry.target, nodes, hit.get(&earlier)?, &excluded))
            .unwrap_or_else(|| resolve(entry.target, nodes, leader, &avoided, &mut random));
        resolved.include(struck.filter(|node| !excluded.contains(node)));

        let mut limit_note =
            cluster.as_ref().and_then(|cluster| cluster.admit(entry, fault, &mut resolved.nodes));
        if limit_note.is_none() && resolved.nodes.is_empty() {
            if !spared.is_empty() {
                limit_note =
                    Some("skipped: the system survives damage to no further node".to_owned());
            } else if !unchanged.is_empty() {
                limit_note =
                    Some("skipped: the target has no running node that it would change".to_owned());
            }
        }
        let is_skipped = resolved.nodes.is_empty()
            && (limit_note.is_some() || matches!(entry.target, Target::Node(_)));

        let load = cluster
            .map_or(Load::Nodes(0), |cluster| fault.load(entry, cluster.size, &cluster.budget));
        let is_lost = counts_as_lost(fault);
        let is_outage = load == Load::Outage && !is_skipped;
        // A fault that was shrunk or skipped counts only with the nodes that it still hits.
        let load = if limit_note.is_some() { resolved.nodes.len() } else { load.nodes() };
        hit.insert(entry.id, resolved.nodes.clone());

        let mut receipt = Receipt::begin(entry, self.environment.run.now());
        if !resolved.nodes.is_empty() {
            receipt.cut = scope.cut(fault, entry, &resolved.nodes);
        }
        receipt.nodes = resolved.nodes;
        receipt.event_seen = event_seen;
        receipt.note = limit_note.or(resolved.note);

        self.environment.run.record(&entry.fault, event(&receipt, "start"));
        let begun = ActiveFault {
            receipt: receipt.clone(),
            down: fault.class().takes_down,
            only_stops: fault.class().only_stops,
            is_lost,
            is_outage,
            load,
            expected_end: Instant::now() + entry.duration + fault.class().heal_time,
        };
        active.insert(entry.id, begun);
        (receipt, is_skipped)
    }

    /// Returns the node that `leader` means. With shards, only the group that keeps the map transfers its leadership.
    fn leader_for(&self, fault: &dyn Fault, scope: &Scope<'_>) -> Option<NodeId> {
        match self.environment.shards {
            Some(shards) if fault.class().power == Capability::Transfer => shards.map_leader(),
            _ => scope.leader(),
        }
    }

    /// Returns those of `nodes` that are lost, or that an active fault keeps `fault` from choosing.
    fn unavailable_nodes(
        &self,
        active: &BTreeMap<u64, ActiveFault>,
        fault: &dyn Fault,
        cluster: Option<&Cluster>,
        nodes: &[NodeId],
    ) -> BTreeSet<NodeId> {
        active
            .values()
            .filter(|other| other.excludes(fault))
            .flat_map(|other| other.receipt.nodes.iter().copied())
            .chain(self.unrecovered.lock().iter().copied())
            .chain(cluster.iter().flat_map(|cluster| cluster.lost.iter().copied()))
            .filter(|node| nodes.contains(node))
            .collect()
    }

    /// Returns the state of the nodes in a scope, or `None` if the environment has no budget.
    fn cluster(&self, active: &BTreeMap<u64, ActiveFault>, scope: &Scope<'_>) -> Option<Cluster> {
        let budget = scope.budget()?;
        let unrecovered = self.unrecovered.lock().clone();
        let mut lost: BTreeSet<NodeId> =
            scope.among(self.environment.processes.dead_nodes().into_iter().chain(unrecovered));

        let now = Instant::now();
        // A node is not lost while the schedule expects it to be down.
        for fault in active.values().filter(|fault| fault.down && now <= fault.expected_end) {
            lost.retain(|node| !fault.receipt.nodes.contains(node));
        }

        let counted =
            active.values().filter(|other| other.is_lost).flat_map(|other| &other.receipt.nodes);
        lost.extend(counted.filter(|node| scope.nodes.contains(node)));

        let has_outage = active.values().any(|other| other.is_outage);
        let already_lost = |fault: &ActiveFault| {
            fault.receipt.nodes.iter().filter(|node| lost.contains(node)).count()
        };
        let is_in_scope = |other: &&ActiveFault| {
            other.receipt.nodes.iter().any(|node| scope.nodes.contains(node))
        };
        let disabled = active
            .values()
            .filter(is_in_scope)
            .map(|other| other.load.saturating_sub(already_lost(other)))
            .sum();
        Some(Cluster { budget, size: scope.nodes.len(), lost, disabled, has_outage })
    }

    fn update(&self, id: u64, change: impl FnOnce(&mut Receipt)) {
        let mut active = self.active.lock();
        if let Some(active) = active.get_mut(&id) {
            change(&mut active.receipt);
        }
    }

    /// Writes the end event and the receipt, and releases the nodes. `play_error` says why the
    /// fault could not be injected or sustained. Returns the receipt, and the error if the heal
    /// failed.
    fn end(&self, id: u64, play_error: Option<String>, healed: HealResult) -> EndedFault {
        let mut active = self.active.lock();
        let ActiveFault { mut receipt, down, .. } =
            active.remove(&id).expect("it was active until now");

        let mut heal_error = None;
        match healed {
            Ok(proof) => {
                receipt.healed = Some(self.environment.run.now());
                receipt.set_evidence(proof.evidence);
                receipt.effective = proof.effective && play_error.is_none();
                receipt.reason = proof.reason;
                // The cause that the class has found counts only if the fault was in place.
                let cause =
                    if play_error.is_none() { Cause::stored(&receipt.evidence) } else { None };
                if !receipt.effective {
                    cause.unwrap_or(Cause::Other).store(&mut receipt.evidence);
                }
            }
            Err((error, cause)) => {
                cause.store(&mut receipt.evidence);
                receipt.reason = format!("could not be healed: {error}");
                heal_error = Some(receipt.reason.clone());
                if down {
                    self.unrecovered.lock().extend(&receipt.nodes);
                }
            }
        }

        if let Some(play_error) = play_error {
            receipt.reason = play_error;
        }

        self.environment.run.record(&receipt.fault, event(&receipt, "end"));
        self.environment.run.receipt(&receipt);
        (receipt, heal_error)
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

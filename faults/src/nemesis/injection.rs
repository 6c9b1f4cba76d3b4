//! Plays one entry of a schedule: waits until it is due, chooses its nodes, injects the fault and heals it.

use super::admission::{Cluster, counts_as_lost, spared_from_damage};
use super::healing::heal;
use super::scope::Scope;
use super::sightings::{Stage, watch_all};
use super::{
    ActiveFault, EndedFault, HEAL_LIMIT, HealResult, INJECT_LIMIT, Player, TARGET_STREAM, event,
    quiet, restart_time, wait_until_set, with_time_limit,
};
use crate::classes::registry;
use crate::disk::WatchCommand;
use crate::entry::{Entry, Trigger};
use crate::environment::{Cause, Receipt};
use crate::error::TryFuture;
use crate::fault::{Capability, Fault, FaultContext, FaultEvidence, Load};
use crate::random::Random;
use crate::schedule::budget::restarts_nodes;
use crate::target::{Target, resolve, resolve_again};
use history::{Nanos, NodeId};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};

/// How often to poll the observed leader while an entry waits for a leader change.
const LEADER_POLL: Duration = Duration::from_millis(2);

impl<'a> Player<'a> {
    /// Waits until an entry is due, and plays it. Returns `None` if the fault never began.
    pub(super) async fn play(
        &self,
        entry: &Entry,
        mut stopped: watch::Receiver<bool>,
    ) -> Option<EndedFault> {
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

        let context = FaultContext {
            environment: self.environment,
            wiring: &self.plans,
            entry,
            nodes: &receipt.nodes,
            cut: &receipt.cut,
            stopped,
        };

        if is_skipped {
            let reason = receipt.note.clone().unwrap_or_default();
            let evidence = FaultEvidence { effective: false, reason, evidence: Value::Null };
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
    pub(super) async fn wait_for(&self, entry: &Entry) -> Option<Nanos> {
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
    pub(super) fn begin(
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

    pub(super) fn update(&self, id: u64, change: impl FnOnce(&mut Receipt)) {
        let mut active = self.active.lock();
        if let Some(active) = active.get_mut(&id) {
            change(&mut active.receipt);
        }
    }

    /// Writes the end event and the receipt, and releases the nodes. `play_error` says why the
    /// fault could not be injected or sustained. Returns the receipt, and the error if the heal
    /// failed.
    pub(super) fn end(
        &self,
        id: u64,
        play_error: Option<String>,
        healed: HealResult,
    ) -> EndedFault {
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
}

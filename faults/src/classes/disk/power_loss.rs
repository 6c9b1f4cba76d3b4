//! Power loss: the machines of nodes end without a word, and lose all data that they have not synced.
//!
//! A sync is normally so fast that there is hardly ever unsynced data, and a power loss would be no worse than a kill.
//! The fault therefore slows down syncs for a moment first. Then the disks hang, so that nothing more becomes durable,
//! the machines fall silent, and all processes are killed. The unsynced data is dropped, in whole or in part, and after a while the nodes restart
//! with the remaining data. The data is dropped only after the processes are dead, because no real power loss changes
//! the files of a running process.
//!
//! With the option `after_rename_ms`, each disk instead stops by itself at a crash point (`disk/mount/crash_point.rs`).

use crate::class_name;
use crate::classes::disks::{
    NodeReply, check_crash_budget, command_all, crash_load, disks, first_not_running, heal_all,
    kill_together,
};
use crate::disk::{DiskCommand, LostData, Torn, WatchCommand};
use crate::entry::Entry;
use crate::environment::{ObservedProcess, PowerEffect, PowerStep, ProcessState, Receipt};
use crate::error::{EnvironmentError, TryFuture};
use crate::fault::{
    Budget, Capability, Claim, Class, Draft, Fault, FaultContext, FaultEvidence, Load,
    may_lose_several,
};
use crate::join::run_all;
use crate::moments::{Aim, Moment};
use crate::random::Random;
use crate::target::Target;
use history::NodeId;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The longest delay of syncs before the power loss, in milliseconds.
const MAX_SYNC_DELAY_MS: u64 = 1000;
/// The longest wait for a crash point, in milliseconds.
const MAX_RENAME_WAIT_MS: u64 = 1500;
/// How often to check whether the disks have reached their crash points.
const CRASH_POINT_POLL: Duration = Duration::from_millis(3);
/// How many syncs a disk carries out between the rename and its crash point, with weights. The first sync usually makes
/// the rename durable.
const SYNCS_AFTER_RENAME: [(u64, u8); 4] = [(10, 0), (45, 1), (30, 2), (15, 3)];
/// The share of drawn power losses that wait for a crash point.
const CRASH_POINT_PERCENT: u64 = 35;
/// How long such a power loss waits, in milliseconds.
const CRASH_POINT_WAIT_MS: u64 = 700;
/// The random stream that chooses the crash points.
const CRASH_POINT_STREAM: u64 = 2;
/// The random stream that chooses for how long syncs are slow.
const SLOW_TIME_STREAM: u64 = 3;

/// The fault class `power-loss`.
#[derive(Clone, Copy, Debug)]
pub struct PowerLoss;

/// The options of a power loss, from the `how` of a schedule entry.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct PowerLossOptions {
    /// The delay of each sync just before the power loss, in milliseconds. Syncs are slowed for one to three times this long.
    slow_ms: u64,
    /// Which unsynced bytes survive.
    torn: Torn,
    /// How long to wait for a crash point on every disk, in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    after_rename_ms: Option<u64>,
    /// Whether the run leaves unsynced what its servers wrote in their first start. The run reads this before the work.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    first_start: bool,
}

/// What was observed while the power loss was injected.
#[derive(Debug, Default, Serialize, Deserialize)]
struct SeenAtPowerLoss {
    killed: Vec<ObservedProcess>,
    lost: Vec<NodeReply>,
    /// The files of each node that lost unsynced bytes.
    files: BTreeMap<NodeId, Vec<String>>,
    /// The files of each node whose creation or rename was undone.
    names: BTreeMap<NodeId, Vec<String>>,
    /// The nodes that reached a crash point.
    crash_points: Vec<NodeId>,
    /// The effects that the loss had on each machine.
    effects: BTreeMap<NodeId, Vec<PowerEffect>>,
}

impl SeenAtPowerLoss {
    /// Carries out a step on all machines at the same time, continuing past errors.
    async fn switch_power(
        &mut self,
        context: &FaultContext<'_>,
        step: PowerStep,
    ) -> Result<(), EnvironmentError> {
        let network = context.environment.network;
        let steps = context.nodes.iter().map(|&node| -> TryFuture<'_, _> {
            Box::pin(async move { Ok((node, network.power(node, step).await?)) })
        });
        for done in run_all(steps.collect()).await {
            let (node, effects) = done?;
            self.effects.entry(node).or_default().extend(effects);
        }
        Ok(())
    }

    /// Notes in the evidence which effects of a real power loss were not simulated on every machine.
    fn admit_gaps(&self, mut found: FaultEvidence) -> FaultEvidence {
        let is_missing = |effect| self.effects.values().any(|had| !had.contains(&effect));
        let (missing, names): (Vec<_>, Vec<_>) =
            PowerEffect::ALL.into_iter().filter(|(effect, _)| is_missing(*effect)).unzip();
        if found.effective && !missing.is_empty() {
            found.reason = format!("{}; not simulated: {}", found.reason, names.join(", "));
        }
        found.evidence["not_simulated"] = json!(missing);
        found
    }
}

impl PowerLoss {
    /// Returns whether syncs are slow before the power fails.
    #[must_use]
    pub fn has_slow_syncs(how: &Value) -> bool {
        how["slow_ms"].as_u64().is_some_and(|delay| delay > 0)
    }

    /// Lets the power go after syncs with this delay, and not after a rename.
    pub(crate) fn cut_after(how: &mut Value, sync_delay: Duration) {
        how["slow_ms"] = json!(sync_delay.as_millis());
        crate::entry::remove_option(how, "after_rename_ms");
    }

    pub(crate) fn set_torn(how: &mut Value, torn: Torn) {
        how["torn"] = json!(torn);
    }

    /// Returns whether the files of the servers' first start can be lost too.
    #[must_use]
    pub fn includes_first_start(how: &Value) -> bool {
        how["first_start"] == true
    }

    /// Lets the files of the servers' first start be lost too.
    pub fn include_first_start(how: &mut Value) {
        how["first_start"] = json!(true);
    }

    /// Returns whether a power loss had no effect only because all data was synced, as after the fix of a missing sync.
    #[must_use]
    pub fn found_all_synced(receipt: &Receipt) -> bool {
        receipt.evidence["all_synced"] == true
    }

    /// Returns what each disk reported when it lost power. Empty for other faults.
    #[must_use]
    pub fn disk_replies(receipt: &Receipt) -> Vec<NodeReply> {
        Vec::deserialize(&receipt.evidence["lost"]).unwrap_or_default()
    }

    /// Returns the files of each node that lost unsynced bytes. Empty for other faults.
    #[must_use]
    pub fn lost_files(receipt: &Receipt) -> BTreeMap<NodeId, Vec<String>> {
        BTreeMap::deserialize(&receipt.evidence["files"]).unwrap_or_default()
    }

    /// Returns the files of each node whose creation or rename was undone. Empty for other faults.
    #[must_use]
    pub fn lost_names(receipt: &Receipt) -> BTreeMap<NodeId, Vec<String>> {
        BTreeMap::deserialize(&receipt.evidence["names"]).unwrap_or_default()
    }
}

const CLASS: Class = Class {
    about: "cuts the power of some or all nodes during slow syncs or after a rename: unsynced data, names and lengths \
         are lost, or survive in part; then they restart on what is left",
    reproduction_step: "cut the power of NODES, so that unsynced data is lost, and restart after TIME",
    claim: Some(Claim::Crashes),
    is_core: true,
    heal_time: Duration::from_millis(2000),
    takes_down: true,
    tests_crashes: true,
    ..Class::new(class_name::POWER_LOSS, Capability::Disk)
};

impl Fault for PowerLoss {
    fn class(&self) -> &Class {
        &CLASS
    }

    fn draw(&self, random: &mut Random, nodes: usize, budget: &Budget) -> Draft {
        let weight_within_budget =
            |target: Target, weight| if target.size(nodes) <= budget.crash { weight } else { 0 };
        let minority_weight = if may_lose_several(nodes, budget) { 15 } else { 0 };
        let choices = [
            (20, Target::One),
            (15, Target::Leader),
            (minority_weight, Target::LeaderMinority),
            (weight_within_budget(Target::Majority, 25), Target::Majority),
            (weight_within_budget(Target::All, 25), Target::All),
        ];
        let target = random.weighted(&choices).unwrap_or(Target::One);
        let duration = random.between(Duration::from_millis(200), Duration::from_millis(1500));
        let torn =
            [(40, Torn::Nothing), (20, Torn::Sectors), (20, Torn::Pages), (20, Torn::Subset)];
        let torn = random.weighted(&torn).unwrap_or_default();
        let slow_ms = 100 + random.below(301);
        let options = match random.chance(CRASH_POINT_PERCENT) {
            true => PowerLossOptions {
                after_rename_ms: Some(CRASH_POINT_WAIT_MS),
                ..PowerLossOptions::default()
            },
            false => PowerLossOptions { slow_ms, ..PowerLossOptions::default() },
        };
        let how = json!(PowerLossOptions { torn, ..options });
        let load = crash_load(target, nodes, budget);
        Draft { target, shape: None, heal: None, duration, load, how }
    }

    fn load(&self, entry: &Entry, nodes: usize, budget: &Budget) -> Load {
        crash_load(entry.target, nodes, budget)
    }

    fn check(&self, entry: &Entry, nodes: usize, budget: &Budget) -> Result<(), String> {
        let PowerLossOptions { slow_ms, after_rename_ms, .. } = entry.options_or_default()?;
        if let Some(wait) = after_rename_ms.filter(|wait| *wait > MAX_RENAME_WAIT_MS) {
            return Err(format!(
                "`after_rename_ms` may be at most {MAX_RENAME_WAIT_MS}, not {wait}"
            ));
        }
        if slow_ms > MAX_SYNC_DELAY_MS {
            return Err(format!(
                "a sync may take at most {MAX_SYNC_DELAY_MS} ms longer, not {slow_ms}"
            ));
        }
        check_crash_budget(entry.target, nodes, budget)
    }

    fn inject<'a>(&'a self, context: &'a FaultContext<'a>) -> TryFuture<'a, Value> {
        Box::pin(async move {
            let PowerLossOptions { slow_ms, torn, after_rename_ms, .. } =
                context.options_or_default()?;
            // At their usual speed, syncs would leave hardly any unsynced data to lose.
            command_all(context, DiskCommand::Slow { ms: slow_ms }).await?;

            let mut seen = SeenAtPowerLoss::default();
            match after_rename_ms.map(Duration::from_millis) {
                Some(wait) => seen.crash_points = await_crash_points(context, wait).await?,
                None => sleep(slow_time(slow_ms, context.entry.seed)).await,
            }

            // From here on nothing becomes durable. The data is dropped only when the processes are dead.
            command_all(context, DiskCommand::Hang).await?;
            seen.switch_power(context, PowerStep::Off).await?;
            seen.killed = kill_together(context).await?;
            seen.switch_power(context, PowerStep::Reset).await?;

            let disks = disks(context)?;
            let losses = context.nodes.iter().map(|&node| -> TryFuture<'_, NodeReply> {
                // Each disk has its own seed, so that the disks lose different data.
                let order =
                    DiskCommand::Lose { torn, seed: context.entry.seed ^ u64::from(node.0) };
                Box::pin(
                    async move { Ok(NodeReply { node, answer: disks.tell(node, order).await? }) },
                )
            });
            seen.lost = run_all(losses.collect()).await.into_iter().collect::<Result<_, _>>()?;
            seen.lost.sort_by_key(|reply| reply.node);

            for &node in context.nodes {
                let files = disks.watch(node, WatchCommand::LostFiles).await?.lost_files;
                let files = files.unwrap_or_default();
                if !files.data.is_empty() {
                    seen.files.insert(node, files.data);
                }
                if !files.names.is_empty() {
                    seen.names.insert(node, files.names);
                }
            }
            Ok(json!(seen))
        })
    }

    fn heal<'a>(
        &'a self,
        context: &'a FaultContext<'a>,
        seen: &'a Value,
    ) -> TryFuture<'a, FaultEvidence> {
        Box::pin(async move {
            // If the injection failed half-way, a disk may still hang.
            let healed = heal_all(context).await;
            let mut seen = SeenAtPowerLoss::deserialize(seen).unwrap_or_default();
            // The machines are switched on even if a disk could not be healed.
            seen.switch_power(context, PowerStep::On).await.and(healed)?;
            let restarted = context.restart_all().await?;
            Ok(seen.admit_gaps(prove(context, &seen, Some(&restarted))))
        })
    }

    /// A node may be unable to start just because of the data that it has lost.
    fn evidence_without_heal(
        &self,
        context: &FaultContext<'_>,
        seen: &Value,
    ) -> Option<FaultEvidence> {
        let seen = SeenAtPowerLoss::deserialize(seen).ok()?;
        Some(prove(context, &seen, None))
    }
}

/// Returns for how long syncs are slow before the power fails. A fixed multiple of the delay would always stop a busy
/// program in the same one of its syncs.
fn slow_time(slow_ms: u64, seed: u64) -> Duration {
    let ms = slow_ms + Random::new(seed, SLOW_TIME_STREAM).below(slow_ms * 2);
    Duration::from_millis(ms.min(MAX_SYNC_DELAY_MS * 2))
}

/// Sets a crash point on every disk, and waits until all have stopped there or `limit` has passed. Returns the
/// nodes that reached a crash point.
async fn await_crash_points(
    context: &FaultContext<'_>,
    limit: Duration,
) -> Result<Vec<NodeId>, EnvironmentError> {
    let disks = disks(context)?;
    let end = Instant::now() + limit;
    let mut random = Random::new(context.entry.seed, CRASH_POINT_STREAM);

    let mut held_before = Vec::new();
    for &node in context.nodes {
        let syncs = random.weighted(&SYNCS_AFTER_RENAME).unwrap_or(1);
        let reply = disks.tell(node, DiskCommand::HangAfterRename { syncs }).await?;
        held_before.push((node, reply.figures.held));
    }

    let mut reached = Vec::new();
    for (node, held) in held_before {
        loop {
            // A disk that has reached its crash point holds back a request.
            if disks.tell(node, DiskCommand::Look).await?.figures.held > held {
                reached.push(node);
                break;
            }
            if Instant::now() >= end {
                break;
            }
            sleep(CRASH_POINT_POLL).await;
        }
    }
    Ok(reached)
}

/// The fault is effective if all processes died, each disk reads back what should have survived,
/// something was lost or the fault aimed at a disk operation, and all nodes run again if they were `restarted`.
fn prove(
    context: &FaultContext<'_>,
    seen: &SeenAtPowerLoss,
    restarted: Option<&[ObservedProcess]>,
) -> FaultEvidence {
    let total = total_lost(seen);
    let alive = seen.killed.iter().find(|process| process.state != ProcessState::Gone);
    let mismatched_disk = seen.lost.iter().find(|reply| {
        reply.answer.digest.is_none() || reply.answer.digest != reply.answer.read_back
    });

    // A stop between two disk operations tests the recovery, even if nothing is lost.
    let aims_at_disk = |aim: Aim| aim.any_of.iter().all(Moment::is_on_disk);
    let mut is_all_synced = false;
    let (effective, reason) = if let Some(alive) = alive {
        (false, format!("process {} of {} was still there", alive.pid, alive.node))
    } else if let Some(reply) = mismatched_disk {
        (false, format!("the disk of {} does not match what should have survived", reply.node))
    } else if total.bytes + total.names == 0 && !context.entry.aim().is_some_and(aims_at_disk) {
        is_all_synced = true;
        (false, "no unsynced data was lost".to_owned())
    } else if let Some(node) = restarted.and_then(|all| first_not_running(context.nodes, all)) {
        (false, format!("{node} was not seen running again"))
    } else {
        (true, describe_loss(total, seen))
    };

    let evidence = json!({ "killed": seen.killed, "lost": seen.lost, "all_synced": is_all_synced, "files": seen.files, "names": seen.names, "crash_points": seen.crash_points, "restarted": restarted.unwrap_or_default() });
    FaultEvidence { effective, reason, evidence }
}

/// Returns the reason of an effective power loss: the totals, and the files that lost data or their names.
fn describe_loss(total: LostData, seen: &SeenAtPowerLoss) -> String {
    let LostData { bytes, names, torn_bytes } = total;
    let mut text = format!(
        "{bytes} bytes and {names} names were lost, {torn_bytes} unsynced bytes survived, and the disk reads back as expected"
    );
    for (node, paths) in &seen.files {
        text += &format!("; {node} lost data in {}", paths.join(", "));
    }
    for (node, paths) in &seen.names {
        text += &format!("; {node} lost the creation or rename of {}", paths.join(", "));
    }
    text
}

/// Adds up what the disks of all nodes have lost.
fn total_lost(seen: &SeenAtPowerLoss) -> LostData {
    let mut total = LostData::default();
    for lost in seen.lost.iter().filter_map(|reply| reply.answer.lost) {
        total.bytes += lost.bytes;
        total.torn_bytes += lost.torn_bytes;
        total.names += lost.names;
    }
    total
}

#[cfg(test)]
mod tests {
    use super::slow_time;

    #[test]
    fn the_power_fails_in_the_second_or_the_third_slow_sync() {
        let is_in_third = |seed: &u64| slow_time(100, *seed).as_millis() >= 200;
        assert!(
            (30..70).contains(&(0..100).filter(is_in_third).count()),
            "about half of the seeds choose the third sync"
        );
        assert!((0..100).all(|seed| (100..300).contains(&slow_time(100, seed).as_millis())));
    }
}

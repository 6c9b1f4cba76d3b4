//! Lets an entry wait for its [moment](Moment), and injects it while the disk holds the node there.

use super::scope::Scope;
use super::sightings::{Stage, watch, watch_all};
use super::{INJECT_LIMIT, Player, wait_until_set, with_time_limit};
use crate::classes::SmallForm;
use crate::disk::WatchCommand::{self, Release, Report, StopAt};
use crate::entry::{Entry, Trigger};
use crate::environment::Strike;
use crate::error::EnvironmentError;
use crate::fault::{Fault, FaultContext, FaultEvidence};
use crate::moments::{Aim, Moment, MomentRecord};
use crate::target::Target;
use history::{Nanos, NodeId};
use serde_json::Value;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::sync::watch::Receiver;
use tokio::time::{Instant, sleep};

/// How often the nodes are watched while an entry waits.
const POLL: Duration = Duration::from_millis(4);
/// How long a disk holds on for a fault that cannot take effect before the disk answers, such as a pause.
const BRIEF_HOLD: Duration = Duration::from_millis(20);
/// How long a fault for several nodes waits for the others to reach a moment too.
const OTHERS_WAIT: Duration = Duration::from_millis(40);
/// The least wait for a moment that is struck again, by a replay or while a failure is shrunk.
const LEAST_SECOND_WAIT: Duration = Duration::from_secs(2);

/// A moment that has come.
pub(super) struct Reached {
    pub(super) node: NodeId,
    /// The place of the moment in the aim.
    place: usize,
    /// The moment without wildcards.
    moment: Moment,
    /// The last time at which the moment was known not to have come.
    not_before: Nanos,
    /// How long the entry has waited.
    waited: Duration,
}

/// Returns the command that stops a disk at the moments of an entry that has waited for `waited`.
fn stop_at(aim: &Aim, waited: Duration, seed: u64) -> WatchCommand {
    let delays = (0..).map(|place| aim.delay(place).saturating_sub(waited));
    StopAt(aim.any_of.iter().cloned().zip(delays).collect(), seed)
}

impl Player<'_> {
    /// Waits until a node that the entry may hit reaches a moment. The disks then stay stopped.
    ///
    /// The nodes are polled. A node's disk is armed when the node becomes free to be hit, and
    /// released when it no longer is. Returns `None`, with all disks released, if no moment comes
    /// in time or `stopped` is set.
    pub(super) async fn await_moment(
        &self,
        entry: &Entry,
        fault: &dyn Fault,
        aim: &Aim,
        stopped: &Receiver<bool>,
    ) -> Option<Reached> {
        let environment = self.environment;
        let start = Instant::now();
        let mut last_looks = BTreeMap::new();

        while start.elapsed() < aim.within && !*stopped.borrow() {
            let free = self.free_nodes(entry, fault);
            let waited = start.elapsed();
            let due_moments =
                (0..aim.any_of.len()).take_while(|place| aim.delay(*place) <= waited).count();
            for node in environment.processes.nodes() {
                let last_look = last_looks.remove(&node);
                let now = environment.run.now();
                let command = match (free.contains(&node), last_look) {
                    (true, None) => stop_at(aim, waited, entry.seed),
                    (true, Some(_)) => Report,
                    (false, Some(_)) => Release,
                    (false, None) => continue,
                };
                if free.contains(&node) {
                    last_looks.insert(node, now);
                }

                let reached =
                    watch(environment, node, command, Stage::Running, &aim.any_of[..due_moments])
                        .await;
                // The first look at a node only arms its disk, and may report what came earlier.
                let Some(not_before) = last_look else { continue };
                let Some((place, moment)) = reached else { continue };

                // A fault for several nodes lets the others reach a moment too.
                if entry.target.size(free.len()) > 1 && moment.is_on_disk() {
                    sleep(OTHERS_WAIT).await;
                }
                // Another fault may have taken the node meanwhile.
                if self.free_nodes(entry, fault).contains(&node) {
                    return Some(Reached {
                        node,
                        place,
                        moment,
                        not_before,
                        waited: start.elapsed(),
                    });
                }
            }

            // A disk holds the node at its moment, so it can be asked less often.
            sleep(if aim.any_of.iter().all(Moment::is_on_disk) { POLL * 3 } else { POLL }).await;
        }

        self.release_disks().await;
        None
    }

    /// Returns the nodes that fit the entry's target, and that no other fault keeps from it.
    fn free_nodes(&self, entry: &Entry, fault: &dyn Fault) -> Vec<NodeId> {
        let scope = Scope::of(entry, self.environment);
        let leader = scope.leader();
        let dead = self.environment.processes.dead_nodes();
        let active = self.active.lock();
        let hit = self.hit.lock();
        let fits = |node: &NodeId| match (entry.same_as, entry.target) {
            (Some(earlier), _) => hit.get(&earlier).is_some_and(|nodes| nodes.contains(node)),
            (_, Target::Leader | Target::LeaderMinority) => {
                leader.is_none_or(|leader| leader == *node)
            }
            (_, Target::Follower | Target::Followers) => leader != Some(*node),
            (_, Target::Node(named)) => named == *node,
            _ => true,
        };
        let is_taken = |node: &NodeId| {
            dead.contains(node)
                || active
                    .values()
                    .any(|other| other.excludes(fault) && other.receipt.nodes.contains(node))
        };
        scope.nodes.iter().copied().filter(|node| fits(node) && !is_taken(node)).collect()
    }

    pub(super) async fn release_disks(&self) {
        watch_all(self.environment, &self.environment.processes.nodes(), Release, Stage::Running)
            .await;
    }

    /// Injects a fault at the moment that was `reached`, releases the disks, and records the
    /// strike.
    ///
    /// The disks of other nodes are released at once. Those of the fault's nodes are held until the
    /// injection ends, or only for [`BRIEF_HOLD`] if the fault may need the disk to answer.
    pub(super) async fn strike(
        &self,
        fault: &dyn Fault,
        context: &FaultContext<'_>,
        reached: Reached,
    ) -> Result<Value, EnvironmentError> {
        let mut others = self.environment.processes.nodes();
        others.retain(|node| !context.nodes.contains(node));

        let release_early = async {
            watch_all(self.environment, &others, Release, Stage::Running).await;
            let is_small = SmallForm::of(fault.name(), &context.entry.how).is_some();
            let works_on_held_disk =
                !is_small && (fault.class().tests_crashes || fault.class().has_shapes);
            if !works_on_held_disk {
                sleep(BRIEF_HOLD).await;
                self.release_disks().await;
            }
        };

        let inject = async { (fault.inject(context).await, self.environment.run.now()) };
        let ((injected, in_effect), ()) = tokio::join!(inject, release_early);
        self.release_disks().await;

        if injected.is_ok() && context.nodes.contains(&reached.node) {
            self.note_strike(context.entry, reached, in_effect);
        }
        injected
    }

    /// Heals a fault of one node, and injects it again if the node reaches a moment during its
    /// restart or within `aim.within` after it.
    ///
    /// Returns the evidence if the heal succeeded and no moment came. `None` means that the caller
    /// must still heal the fault, with `seen`, which a second injection replaces.
    pub(super) async fn strike_in_restart(
        &self,
        fault: &dyn Fault,
        context: &FaultContext<'_>,
        aim: &Aim,
        seen: &mut Value,
    ) -> Result<Option<FaultEvidence>, EnvironmentError> {
        let environment = self.environment;
        let &[node] = context.nodes else { return Ok(None) };
        let arm = stop_at(aim, Duration::ZERO, context.entry.seed);
        watch(environment, node, arm, Stage::Running, &[]).await;

        let mut healed = None;
        let mut stopped = context.stopped.clone();
        // If no moment comes, the fault was an ordinary one.
        let mut entry_without_aim = context.entry.clone();
        entry_without_aim.set_aim(None);
        let ordinary =
            FaultContext { entry: &entry_without_aim, stopped: stopped.clone(), ..*context };

        let heal_and_wait = async {
            healed = fault.heal(&ordinary, seen).await.ok();
            tokio::select! {
                () = sleep(aim.within), if healed.is_some() => {}
                () = wait_until_set(&mut stopped), if healed.is_some() => {}
                else => {}
            }
        };

        let moment = async {
            loop {
                let not_before = environment.run.now();
                sleep(POLL).await;
                if let Some((place, moment)) =
                    watch(environment, node, Report, Stage::Restart, &aim.any_of).await
                {
                    break Reached { node, place, moment, not_before, waited: Duration::ZERO };
                }
            }
        };

        let reached = tokio::select! {
            () = heal_and_wait => None,
            reached = moment => Some(reached),
        };
        let Some(reached) = reached else {
            watch(environment, node, Release, Stage::Restart, &[]).await;
            return Ok(healed);
        };

        *seen = with_time_limit(
            INJECT_LIMIT,
            "the injection",
            Box::pin(self.strike(fault, context, reached)),
        )
        .await?;
        context.sleep(context.entry.duration).await;
        watch(environment, node, WatchCommand::NewProcess, Stage::Restart, &[]).await;
        Ok(None)
    }

    /// Adds a strike to the receipt, the catalog and the recorded round.
    fn note_strike(&self, entry: &Entry, reached: Reached, in_effect: Nanos) {
        let Reached { node, place, moment, not_before, waited } = reached;
        let Some(aim) = entry.aim() else { return };
        let arming_delay = aim.delay(place);

        // `exact` waits only for the moment that came, so that a replay strikes there again.
        let mut exact = entry.clone();
        let within = if aim.in_restart { aim.within } else { aim.within.max(LEAST_SECOND_WAIT) };
        let any_of = vec![aim.any_of[place].clone()];
        exact.set_aim(Some(&Aim { any_of, within, awaited_count: 0, ..aim }));
        if let Trigger::At { time } = &mut exact.trigger {
            *time += arming_delay;
        }

        let reaction_ns = in_effect.0.saturating_sub(not_before.0);
        let strike = Strike {
            node,
            moment: moment.clone(),
            in_restart: aim.in_restart,
            waited: waited.saturating_sub(arming_delay),
            delay_ms: if moment.is_on_disk() {
                None
            } else {
                Some(reaction_ns.div_ceil(1_000_000))
            },
        };

        self.update(entry.id, |receipt| {
            receipt.how = exact.how.clone();
            receipt.planned = Some(exact.trigger);
            receipt.set_strike(&strike);
        });

        let Some(mut log) = self.environment.moments.map(|log| log.lock()) else { return };
        let class =
            SmallForm::of(&entry.fault, &entry.how).map_or(&*entry.fault, |form| form.name());
        log.catalog.update(&moment, |record| {
            *record.struck.entry(MomentRecord::key(class, aim.in_restart)).or_default() += 1
        });
        log.note_growth(in_effect);

        // The recorded round gets the exact entry, too.
        if let Some(round) = log.rounds.last_mut()
            && let Some(recorded) =
                round.schedule.entries.iter_mut().find(|candidate| candidate.seed == entry.seed)
        {
            recorded.how = exact.how;
            recorded.trigger = exact.trigger;
        }
    }
}

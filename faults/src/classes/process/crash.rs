//! Crash: nodes are killed with SIGKILL, in one of three patterns, and restarted with the data that they left.
//!
//! * `together`: all chosen nodes die at once and come back when the fault is healed. If more nodes die than the system
//!   can lose at once, operations need not complete meanwhile, but nothing that was acknowledged may be lost.
//! * `rolling`: the nodes die one after the other, and each is back before the next one dies, as in a rolling
//!   upgrade.
//! * `loop`: a node is killed again while it starts and recovers, so recovery has to deal with an interrupted
//!   recovery.
//!
//! As with `kill`, the kernel keeps everything that the process had written. The fault tests recovery, and not
//! whether writes were synced. A node counts as back when it serves requests, whether or not it knows a leader.

use crate::class_name;
use crate::entry::Entry;
use crate::environment::{Environment, ObservedProcess, ProcessState};
use crate::error::{BoxFuture, EnvironmentError, TryFuture};
use crate::fault::{
    Budget, Capability, Claim, Class, Draft, Fault, FaultContext, FaultEvidence, Load,
};
use crate::join::run_all;
use crate::random::Random;
use crate::target::Target;
use history::NodeId;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The random stream that chooses a node's uptime between kills in a crash loop.
const LOOP_STREAM: u64 = 3;
/// The longest time between a restart and the next kill in a loop.
const MAX_UPTIME: Duration = Duration::from_millis(15);
/// How long to retry a kill while the restarted process does not exist yet.
const KILL_RETRY_LIMIT: Duration = Duration::from_secs(2);
/// The pause between two attempts to kill a restarted process.
const KILL_RETRY_PAUSE: Duration = Duration::from_millis(2);
/// The maximum number of kills per node in a crash loop.
const MAX_KILLS: u32 = 20;

/// The fault class `crash`.
#[derive(Clone, Copy, Debug)]
pub struct Crash;

/// The options of a crash, from the `how` of a schedule entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct CrashOptions {
    kind: CrashPattern,
    /// How many times a crash loop kills each node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    times: Option<u32>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum CrashPattern {
    Together,
    Rolling,
    Loop,
}

impl CrashOptions {
    fn from_entry(entry: &Entry) -> Result<Self, String> {
        entry.options().map_err(|error| format!("the {error}"))
    }

    fn check(self) -> Result<(), String> {
        match (self.kind, self.times) {
            (CrashPattern::Loop, Some(times)) if (2..=MAX_KILLS).contains(&times) => Ok(()),
            (CrashPattern::Loop, _) => {
                Err(format!("a loop needs `times`, 2 to {MAX_KILLS}, in its `how`"))
            }
            (_, Some(_)) => Err("only a loop has `times`".to_owned()),
            (_, None) => Ok(()),
        }
    }

    fn load(self, chosen: usize, budget: &Budget) -> Load {
        match self.kind {
            CrashPattern::Together if chosen > budget.most_away() => Load::Outage,
            CrashPattern::Together | CrashPattern::Loop => Load::Nodes(chosen),
            // Only one node is down at a time. But the previous node may still be catching up, and
            // the next one may be any node, so the fault uses the whole budget.
            CrashPattern::Rolling => Load::Nodes(budget.most_away()),
        }
    }
}

/// The kills and restarts so far, in order.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct KillsAndRestarts {
    killed: Vec<ObservedProcess>,
    /// How many processes were killed before they served requests.
    in_recovery: usize,
    restarted: Vec<ObservedProcess>,
}

impl Crash {
    /// Returns the options of a crash that kills its nodes at once.
    #[must_use]
    pub fn together() -> Value {
        json!(CrashOptions { kind: CrashPattern::Together, times: None })
    }

    /// Returns whether each node is back before the next is killed.
    #[must_use]
    pub fn is_rolling(how: &Value) -> bool {
        matches!(CrashPattern::deserialize(&how["kind"]), Ok(CrashPattern::Rolling))
    }
}

const CLASS: Class = Class {
    about: "kills nodes with SIGKILL all at once, or one after the other with each back before the next, or again and \
         again while they recover; the kernel keeps what they had written, so it does not test fsync",
    reproduction_step: "kill NODES with SIGKILL, and restart on the same data within TIME",
    claim: Some(Claim::Crashes),
    heal_time: Duration::from_millis(1500),
    takes_down: true,
    tests_crashes: true,
    ..Class::new(class_name::CRASH, Capability::Kill)
};

impl Fault for Crash {
    fn class(&self) -> &Class {
        &CLASS
    }

    fn draw(&self, random: &mut Random, nodes: usize, budget: &Budget) -> Draft {
        let together_weight = if budget.crash >= nodes { 30 } else { 0 };
        let kinds = [
            (together_weight, CrashPattern::Together),
            (25, CrashPattern::Rolling),
            (45, CrashPattern::Loop),
        ];
        let kind = random.weighted(&kinds).unwrap_or(CrashPattern::Loop);

        let targets_leader = random.chance(60);
        let kills_in_loop = 2 + u32::try_from(random.below(4)).unwrap_or(0);
        let base_duration = random.between(Duration::from_millis(300), Duration::from_secs(1));

        let target = match kind {
            CrashPattern::Together | CrashPattern::Rolling => Target::All,
            CrashPattern::Loop if targets_leader => Target::Leader,
            CrashPattern::Loop => Target::One,
        };
        let duration = match kind {
            CrashPattern::Together => base_duration * 2,
            CrashPattern::Rolling => base_duration * u32::try_from(nodes).unwrap_or(1),
            CrashPattern::Loop => base_duration * 3,
        };

        let times = matches!(kind, CrashPattern::Loop).then_some(kills_in_loop);
        let how = CrashOptions { kind, times };
        let load = how.load(target.size(nodes), budget);
        Draft { target, shape: None, heal: None, duration, load, how: json!(how) }
    }

    fn load(&self, entry: &Entry, nodes: usize, budget: &Budget) -> Load {
        let chosen = entry.target.size(nodes);
        CrashOptions::from_entry(entry).map_or(Load::Nodes(chosen), |how| how.load(chosen, budget))
    }

    fn check(&self, entry: &Entry, nodes: usize, budget: &Budget) -> Result<(), String> {
        let how = CrashOptions::from_entry(entry)?;
        how.check()?;
        let chosen = entry.target.size(nodes);
        let most = budget.crash;
        if how.kind == CrashPattern::Together && chosen > most {
            return Err(format!(
                "{chosen} nodes crash at once; the system claims to survive {most}"
            ));
        }
        Ok(())
    }

    fn inject<'a>(&'a self, context: &'a FaultContext<'a>) -> TryFuture<'a, Value> {
        Box::pin(async move {
            let how = CrashOptions::from_entry(context.entry).map_err(EnvironmentError)?;
            context.require_nodes()?;
            let first =
                if how.kind == CrashPattern::Rolling { &context.nodes[..1] } else { context.nodes };
            let kills = first.iter().map(|&node| context.environment.processes.kill(node));
            let killed = run_all(kills.collect()).await.into_iter().collect::<Result<_, _>>()?;
            Ok(json!(KillsAndRestarts { killed, ..KillsAndRestarts::default() }))
        })
    }

    fn sustain<'a>(
        &'a self,
        context: &'a FaultContext<'a>,
        seen: &'a mut Value,
    ) -> TryFuture<'a, ()> {
        Box::pin(async move {
            let how = CrashOptions::from_entry(context.entry).map_err(EnvironmentError)?;
            match how.kind {
                CrashPattern::Together => {
                    context.sleep(context.entry.duration).await;
                    Ok(())
                }
                CrashPattern::Rolling => crash_one_by_one(context, seen).await,
                CrashPattern::Loop => {
                    crash_again(context, how.times.unwrap_or_default(), seen).await
                }
            }
        })
    }

    fn heal<'a>(
        &'a self,
        context: &'a FaultContext<'a>,
        seen: &'a Value,
    ) -> TryFuture<'a, FaultEvidence> {
        Box::pin(async move {
            let mut kills = KillsAndRestarts::deserialize(seen).unwrap_or_default();
            let restarts =
                context.nodes.iter().map(|&node| context.environment.processes.restart(node));
            // Restart all nodes before the first error is returned.
            for restarted in run_all(restarts.collect()).await {
                kills.restarted.push(restarted?);
            }
            let how = CrashOptions::from_entry(context.entry).map_err(EnvironmentError)?;
            Ok(prove(how, context.nodes, &kills))
        })
    }
}

/// Performs a rolling restart: each node is back before the next is killed. The first node is already down.
///
/// `seen` is updated after every step, because the fault may end at any of them.
async fn crash_one_by_one(
    context: &FaultContext<'_>,
    seen: &mut Value,
) -> Result<(), EnvironmentError> {
    let mut kills = KillsAndRestarts::deserialize(&*seen).unwrap_or_default();
    let turns = u32::try_from(context.nodes.len()).unwrap_or(1);
    // Each node is down for the first half of its turn, and up for the second.
    let half_turn = context.entry.duration / turns / 2;
    for (turn, &node) in context.nodes.iter().enumerate() {
        if turn > 0 {
            kills.killed.push(context.environment.processes.kill(node).await?);
            *seen = json!(kills);
        }
        if !context.sleep(half_turn).await {
            return Ok(());
        }
        kills.restarted.push(context.environment.processes.restart(node).await?);
        *seen = json!(kills);
        if !context.sleep(half_turn).await {
            return Ok(());
        }
    }
    Ok(())
}

/// Restarts and kills the nodes until each has been killed `times` times, counting the kill at injection.
/// Stops early if a sleep returns false, which means that the fault must be healed.
async fn crash_again(
    context: &FaultContext<'_>,
    times: u32,
    seen: &mut Value,
) -> Result<(), EnvironmentError> {
    let mut kills = KillsAndRestarts::deserialize(&*seen).unwrap_or_default();
    let mut random = Random::new(context.entry.seed, LOOP_STREAM);
    let pause = context.entry.duration / times.max(1);

    for _ in 1..times {
        if !context.sleep(pause).await {
            return Ok(());
        }

        let attempts = context.nodes.iter().map(|&node| {
            let uptime = random.between(Duration::ZERO, MAX_UPTIME);
            let attempt: BoxFuture<'_, _> =
                Box::pin(restart_and_kill(context.environment, node, uptime));
            attempt
        });
        for result in run_all(attempts.collect()).await {
            let (killed, has_served) = result?;
            kills.killed.push(killed);
            if !has_served {
                kills.in_recovery += 1;
            }
        }
        *seen = json!(kills);
    }

    context.sleep(pause).await;
    Ok(())
}

/// Starts a node, kills it `life` later, and returns whether it served requests by then. Waits for both the restart and
/// the kill to complete.
async fn restart_and_kill(
    environment: &Environment<'_>,
    node: NodeId,
    life: Duration,
) -> Result<(ObservedProcess, bool), EnvironmentError> {
    let kill = async {
        sleep(life).await;
        let deadline = Instant::now() + KILL_RETRY_LIMIT;
        loop {
            match environment.processes.kill(node).await {
                // The process may not have started yet.
                Err(_) if Instant::now() < deadline => sleep(KILL_RETRY_PAUSE).await,
                killed => return killed,
            }
        }
    };
    let (restarted, killed) = tokio::join!(environment.processes.restart(node), kill);
    let served = restarted.is_ok_and(|sighting| sighting.state == ProcessState::Running);
    Ok((killed?, served))
}

/// The fault is effective if each node was killed as often as requested and runs again as a new
/// process. A loop must also have killed some process during its recovery.
fn prove(how: CrashOptions, nodes: &[NodeId], kills: &KillsAndRestarts) -> FaultEvidence {
    let KillsAndRestarts { killed, in_recovery, restarted } = kills;
    let kills_of = |node: NodeId| killed.iter().filter(move |dead| dead.node == node);
    let runs_again = |node: NodeId| {
        let back = restarted.iter().rev().find(|back| back.node == node);
        let is_new = |back: &ObservedProcess| kills_of(node).all(|dead| dead.pid != back.pid);
        back.is_some_and(|back| back.state == ProcessState::Running && is_new(back))
    };
    let wanted = usize::try_from(how.times.unwrap_or(1)).unwrap_or(1);

    let (effective, reason) = if killed.is_empty() {
        (false, "no node was killed".to_owned())
    } else if let Some(alive) = killed.iter().find(|node| node.state != ProcessState::Gone) {
        (false, format!("process {} of {} was still there", alive.pid, alive.node))
    } else if let Some(node) = nodes.iter().find(|node| kills_of(**node).count() < wanted) {
        let kills = kills_of(*node).count();
        (
            false,
            format!("{node} should have been killed {wanted} times, but was killed {kills} times"),
        )
    } else if let Some(node) = nodes.iter().find(|node| !runs_again(**node)) {
        (false, format!("{node} was not seen running again as a new process"))
    } else if wanted > 1 && *in_recovery == 0 {
        (false, "no process was killed before it served again".to_owned())
    } else {
        let count = killed.len();
        (true, format!("{count} processes were gone, {in_recovery} of them before they served"))
    };
    FaultEvidence { effective, reason, evidence: json!(kills) }
}

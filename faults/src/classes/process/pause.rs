//! Pause: nodes are stopped with SIGSTOP and resumed with SIGCONT. A node keeps its connections and its memory and
//! only loses time, as in a long garbage collection or when a machine is suspended.
//!
//! A machine that wakes up often runs before its network works. The option `alone_percent` tests this: the links to the
//! other nodes are held during the whole fault, and the nodes are resumed before the links are released. A leader that
//! was replaced during the pause then cannot learn of the new leader. It still gets requests from its clients, because
//! client links are not held. With the option `together`, the affected nodes can reach each other. For instance, the
//! replaced leader can still reach one follower.

use crate::class_name;
use crate::classes::{partition, traffic};
use crate::entry::Entry;
use crate::environment::{ObservedProcess, ProcessState, Receipt};
use crate::error::{EnvironmentError, TryFuture};
use crate::fault::{
    Budget, Capability, Class, Draft, Fault, FaultContext, FaultEvidence, draw_target,
};
use crate::network::link::{Heal, Link, LinkRule};
use crate::random::Random;
use crate::target::Target;
use history::{Nanos, NodeId};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::time::Duration;

/// The fault class `pause`.
#[derive(Clone, Copy, Debug)]
pub struct Pause;

/// The highest allowed `alone_percent`.
const MAX_ALONE_PERCENT: u32 = 90;

/// The options of a pause, from the `how` of a schedule entry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct PauseOptions {
    /// The final percentage of the fault during which the nodes are running again but still cut off from the others. If
    /// 0, the nodes are never cut off.
    #[serde(default)]
    alone_percent: u32,
    /// Whether the affected nodes can reach each other while they are cut off from the rest.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    together: bool,
}

impl PauseOptions {
    /// Returns for how long the nodes run while they are cut off.
    fn alone(self, entry: &Entry) -> Duration {
        entry.duration * self.alone_percent / 100
    }
}

/// Observations from the start of the pause.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct SeenAtInjection {
    paused: Vec<ObservedProcess>,
    /// The counters of the held links; null if no links are held.
    links: Value,
}

impl Pause {
    /// Returns when the nodes were let run again, which may be before the heal. `None` for other faults.
    #[must_use]
    pub fn paused_until(receipt: &Receipt) -> Option<Nanos> {
        Nanos::deserialize(&receipt.evidence["paused_until"]).ok()
    }
}

const CLASS: Class = Class {
    about: "stops nodes with SIGSTOP and continues them with SIGCONT; their connections stay open and \
         their clocks go on; some run again for a while before they can reach the other nodes",
    reproduction_step: "stop NODES with SIGSTOP, and send SIGCONT after TIME",
    is_core: true,
    several_at_once: true,
    heal_time: Duration::from_millis(100),
    takes_down: true,
    only_stops: true,
    ..Class::new(class_name::PAUSE, Capability::Pause)
};

impl Fault for Pause {
    fn class(&self) -> &Class {
        &CLASS
    }

    fn draw(&self, random: &mut Random, nodes: usize, budget: &Budget) -> Draft {
        // The weights are for the leader, any one node, and a minority with the leader.
        let target = draw_target(random, nodes, budget, [50, 20, 30]);
        // Most pauses are longer than an election timeout. Some are so long that connections are closed.
        let duration = match random.below(100) {
            0..20 if target == Target::One => {
                random.between(Duration::from_millis(100), Duration::from_millis(300))
            }
            92.. => random.between(Duration::from_secs(4), Duration::from_secs(8)),
            0..35 => random.between(Duration::from_millis(300), Duration::from_millis(1500)),
            _ => random.between(Duration::from_millis(1500), Duration::from_secs(4)),
        };

        let plain_pause = Draft::new(target, nodes, duration);

        // Sometimes the leader also resumes without contact to its peers.
        let together = target == Target::LeaderMinority;
        let hits_leader_with_peers = target != Target::One && nodes >= 2;
        let resumes_cut_off =
            hits_leader_with_peers && random.chance(if together { 70 } else { 40 });
        if !resumes_cut_off {
            return plain_pause;
        }

        // The leader is stopped for longer than an election takes. After it resumes, it stays cut off for about as long
        // as a leader needs to step down by itself.
        let duration = random.between(Duration::from_millis(1500), Duration::from_secs(3));
        let alone_percent = 25 + u32::try_from(random.below(16)).unwrap_or(0);
        Draft { duration, how: json!(PauseOptions { alone_percent, together }), ..plain_pause }
    }

    fn check(&self, entry: &Entry, _nodes: usize, _budget: &Budget) -> Result<(), String> {
        let PauseOptions { alone_percent, .. } = entry.options_or_default()?;
        if alone_percent > MAX_ALONE_PERCENT {
            return Err(format!("an `alone_percent` of more than {MAX_ALONE_PERCENT}"));
        }
        Ok(())
    }

    fn cut(
        &self,
        _environment: &crate::Environment<'_>,
        entry: &Entry,
        nodes: &[NodeId],
        chosen: &[NodeId],
    ) -> Vec<Link> {
        let PauseOptions { alone_percent, together } =
            entry.options_or_default().unwrap_or_default();
        if alone_percent == 0 {
            return Vec::new();
        }
        let mut links = traffic::links_touching(nodes, chosen);
        if together {
            let is_internal =
                |link: &Link| chosen.contains(&link.from) && chosen.contains(&link.to);
            links.retain(|link| !is_internal(link));
        }
        links
    }

    fn inject<'a>(&'a self, context: &'a FaultContext<'a>) -> TryFuture<'a, Value> {
        Box::pin(async move {
            context.require_nodes()?;
            let links = hold(context).await?;
            let mut paused = Vec::new();
            for &node in context.nodes {
                paused.push(context.environment.processes.pause(node).await?);
            }
            Ok(json!(SeenAtInjection { paused, links }))
        })
    }

    fn sustain<'a>(
        &'a self,
        context: &'a FaultContext<'a>,
        seen: &'a mut Value,
    ) -> TryFuture<'a, ()> {
        Box::pin(async move {
            // The last part of the fault, in which the nodes run again but their links are still
            // held.
            let alone = context.options_or_default::<PauseOptions>()?.alone(context.entry);
            let may_continue = context.sleep(context.entry.duration.saturating_sub(alone)).await;
            // The time is taken first, because a node may answer before it is seen running.
            seen["paused_until"] = json!(context.environment.run.now());
            if may_continue && !alone.is_zero() {
                resume_all(context).await?;
                context.sleep(alone).await;
            }
            Ok(())
        })
    }

    fn heal<'a>(
        &'a self,
        context: &'a FaultContext<'a>,
        seen: &'a Value,
    ) -> TryFuture<'a, FaultEvidence> {
        Box::pin(async move {
            let resumed = resume_all(context).await;
            // Release the links even if a node did not resume, so that the other nodes do not stay cut off.
            let crossed = release(context, seen).await?;
            Ok(prove(seen, &resumed?, crossed))
        })
    }
}

/// Holds the links of the nodes if the entry asks for it. Returns the counters of these links at that moment.
async fn hold(context: &FaultContext<'_>) -> Result<Value, EnvironmentError> {
    if context.cut.is_empty() {
        return Ok(Value::Null);
    }
    let rule = LinkRule::hold(Heal::Deliver).seeded(context.entry.seed);
    traffic::hold_links(context, rule).await
}

/// Releases the held links. Returns evidence that the nodes were cut off, or `None` if no links were held.
async fn release(
    context: &FaultContext<'_>,
    seen: &Value,
) -> Result<Option<FaultEvidence>, EnvironmentError> {
    if context.cut.is_empty() {
        return Ok(None);
    }
    let before = SeenAtInjection::deserialize(seen).unwrap_or_default().links;
    let deltas = traffic::end_plan(context, &before).await?;
    let held = partition::prove(&deltas);
    // The nodes ran in isolation even if the held links were idle, so that case counts as effective too.
    Ok(Some(FaultEvidence { effective: held.effective || partition::are_unused(&deltas), ..held }))
}

/// Resumes every node. For a node that is already running, only reports its state.
async fn resume_all(context: &FaultContext<'_>) -> Result<Vec<ObservedProcess>, EnvironmentError> {
    context.for_each_node(|node| context.environment.processes.resume(node)).await
}

/// The fault is effective if each process was seen stopped, and then running. If links were held
/// too, `partition` is their evidence, which must also be effective.
fn prove(
    seen: &Value,
    resumed: &[ObservedProcess],
    partition: Option<FaultEvidence>,
) -> FaultEvidence {
    let paused = SeenAtInjection::deserialize(seen).unwrap_or_default().paused;
    let (effective, reason) = if paused.is_empty() {
        (false, "no node was paused".to_owned())
    } else if let Some(node) = paused.iter().find(|node| node.state != ProcessState::Stopped) {
        (false, format!("process {} of {} was not seen stopped", node.pid, node.node))
    } else if let Some(node) = resumed.iter().find(|node| node.state != ProcessState::Running) {
        (false, format!("process {} of {} did not run again", node.pid, node.node))
    } else {
        (true, "each process was seen stopped, and running afterwards".to_owned())
    };
    let mut evidence =
        json!({ "paused": paused, "paused_until": seen["paused_until"], "resumed": resumed });
    let Some(partition) = partition else { return FaultEvidence { effective, reason, evidence } };
    evidence["links"] = partition.evidence["links"].clone();
    let reason = if effective { format!("{reason}; {}", partition.reason) } else { reason };
    FaultEvidence { effective: effective && partition.effective, reason, evidence }
}

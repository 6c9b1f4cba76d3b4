//! Starve: nodes may run for only a part of every 100 ms.
//!
//! A starved node is late with everything, but no other node considers it dead. It answers heartbeats now and then, and
//! its timeouts expire while it is stopped. The process is alternately stopped with SIGSTOP and resumed with SIGCONT,
//! which needs no privileges and leaves nothing behind. All threads of the node stop together, as in a virtual machine
//! that gets no CPU time. Real CPU contention between processes would interleave them more finely.
//!
//! The fault counts as effective if the process was observed to be stopped for about the requested
//! share of the time. The processor time of the process is reported too, but proves nothing: an
//! idle node uses little of it even without the fault.

use crate::class_name;
use crate::entry::Entry;
use crate::environment::{CpuShare, ProcessUsage, Processors};
use crate::error::{EnvironmentError, TryFuture};
use crate::fault::{
    Budget, Capability, Class, Draft, Fault, FaultContext, FaultEvidence, draw_target,
};
use crate::join::run_all;
use crate::random::Random;
use history::NodeId;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::time::Duration;
use tokio::time::Instant;

/// How often to sample the process state. It is coprime with the period, so the samples spread over the whole period.
const OBSERVE_INTERVAL: Duration = Duration::from_millis(13);
/// The minimum number of samples needed for a proof.
const MIN_OBSERVATIONS: u64 = 5;
/// The length of a period in milliseconds. In each period, the process first runs and is then stopped.
const PERIOD_MS: u64 = 100;

/// The fault class `starve`.
#[derive(Clone, Copy, Debug)]
pub struct Starve;

/// The options of a starved node, from the `how` of a schedule entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct StarveOptions {
    /// The percentage of time that each node runs, from 1 to 99.
    run_percent: u64,
}

impl StarveOptions {
    fn from_entry(entry: &Entry) -> Result<Self, String> {
        let how: Self = entry.options().map_err(|error| format!("the {error}"))?;
        let percent = how.run_percent;
        let sensible = (1..=99).contains(&percent);
        sensible
            .then_some(how)
            .ok_or_else(|| format!("a `run_percent` of {percent}, not of 1 to 99"))
    }

    fn cpu_share(self) -> CpuShare {
        let run_ms = PERIOD_MS * self.run_percent / 100;
        CpuShare { run_ms, stop_ms: PERIOD_MS - run_ms }
    }
}

/// Observations of one node while the fault was in effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct ObservedNode {
    node: NodeId,
    pid: u32,
    looks: u64,
    stopped: u64,
    first_cpu_ms: u64,
    last_cpu_ms: u64,
    elapsed_ms: u64,
}

const CLASS: Class = Class {
    about: "lets nodes run for only a part of every 100 ms by stopping and continuing them in turns: all threads of a \
         node at once, which is coarser than competing for a processor",
    reproduction_step: "stop and continue NODES every 100 ms for TIME",
    heal_time: Duration::from_millis(200),
    // No other fault may stop the node at the same time, because this fault would resume it.
    takes_down: true,
    only_stops: true,
    ..Class::new(class_name::STARVE, Capability::Pause)
};

impl Fault for Starve {
    fn class(&self) -> &Class {
        &CLASS
    }

    fn draw(&self, random: &mut Random, nodes: usize, budget: &Budget) -> Draft {
        let target = draw_target(random, nodes, budget, [50, 35, 15]);
        let duration = random.between(Duration::from_secs(1), Duration::from_secs(4));
        let how = json!(StarveOptions { run_percent: 3 + random.below(38) });
        Draft { how, ..Draft::new(target, nodes, duration) }
    }

    fn check(&self, entry: &Entry, _nodes: usize, _budget: &Budget) -> Result<(), String> {
        StarveOptions::from_entry(entry).map(drop)
    }

    fn inject<'a>(&'a self, context: &'a FaultContext<'a>) -> TryFuture<'a, Value> {
        Box::pin(async move {
            let share =
                StarveOptions::from_entry(context.entry).map_err(EnvironmentError)?.cpu_share();
            context.require_nodes()?;
            let processors = processors(context)?;
            let mut watched = Vec::new();
            for &node in context.nodes {
                let ProcessUsage { pid, cpu_ms, .. } = processors.look(node).await?;
                processors.ration(node, Some(share)).await?;
                watched.push(ObservedNode {
                    node,
                    pid,
                    looks: 0,
                    stopped: 0,
                    first_cpu_ms: cpu_ms,
                    last_cpu_ms: cpu_ms,
                    elapsed_ms: 0,
                });
            }
            Ok(json!(watched))
        })
    }

    /// Samples each process until the fault ends, and counts in `seen` how often it was stopped.
    fn sustain<'a>(
        &'a self,
        context: &'a FaultContext<'a>,
        seen: &'a mut Value,
    ) -> TryFuture<'a, ()> {
        Box::pin(async move {
            let processors = processors(context)?;
            let mut watched = Vec::<ObservedNode>::deserialize(&*seen).unwrap_or_default();

            let start = Instant::now();
            while start.elapsed() < context.entry.duration && context.sleep(OBSERVE_INTERVAL).await
            {
                for observed in &mut watched {
                    let ProcessUsage { pid, cpu_ms, stopped } =
                        processors.look(observed.node).await?;
                    if pid != observed.pid {
                        let node = observed.node;
                        return Err(EnvironmentError(format!("{node} is another process now")));
                    }

                    observed.looks += 1;
                    observed.stopped += u64::from(stopped);
                    observed.last_cpu_ms = cpu_ms;
                    observed.elapsed_ms =
                        u64::try_from(start.elapsed().as_millis()).unwrap_or(u64::MAX);
                }
                *seen = json!(watched);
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
            let processors = processors(context)?;
            // A share of `None` lifts the limit.
            let releases = context.nodes.iter().map(|&node| processors.ration(node, None));
            // Restore all nodes, continuing past errors.
            let healed: Vec<Result<(), EnvironmentError>> = run_all(releases.collect()).await;
            healed.into_iter().collect::<Result<(), _>>()?;
            let how = StarveOptions::from_entry(context.entry).map_err(EnvironmentError)?;
            Ok(prove(how, seen))
        })
    }
}

fn processors<'a>(context: &FaultContext<'a>) -> Result<&'a dyn Processors, EnvironmentError> {
    let missing = || EnvironmentError("the nodes' processes cannot be starved".to_owned());
    context.environment.processors.ok_or_else(missing)
}

/// The fault is effective if each node was sampled often enough, and was stopped in at least half
/// of the requested share of the samples.
fn prove(how: StarveOptions, seen: &Value) -> FaultEvidence {
    let watched = Vec::<ObservedNode>::deserialize(seen).unwrap_or_default();
    let wanted = 100 - how.run_percent;
    let stopped_percent = |observed: &ObservedNode| 100 * observed.stopped / observed.looks.max(1);
    let rarely_sampled = watched.iter().find(|observed| observed.looks < MIN_OBSERVATIONS);
    let rarely_stopped = watched.iter().find(|observed| stopped_percent(observed) < wanted / 2);
    let (effective, reason) = if watched.is_empty() {
        (false, "no node was starved".to_owned())
    } else if let Some(observed) = rarely_sampled {
        (false, format!("{} was sampled only {} times", observed.node, observed.looks))
    } else if let Some(observed) = rarely_stopped {
        let seen = stopped_percent(observed);
        (false, format!("{} was seen stopped {seen} % of the time, not {wanted} %", observed.node))
    } else {
        let least = watched.iter().map(stopped_percent).min().unwrap_or_default();
        (
            true,
            format!(
                "each was seen stopped at least {least} % of the time, {wanted} % were asked for"
            ),
        )
    };
    FaultEvidence { effective, reason, evidence: json!({ "watched": watched }) }
}

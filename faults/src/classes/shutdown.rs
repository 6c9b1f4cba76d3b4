//! The orderly form of `kill`: nodes are stopped as an operator would stop them, and perhaps again while they start.
//!
//! A node that does not end in time is killed. That is within the claims, because the fault counts as a kill for them.

use crate::environment::{Environment, ObservedShutdown};
use crate::error::{EnvironmentError, TryFuture};
use crate::fault::{FaultContext, FaultEvidence};
use crate::join::run_all;
use history::NodeId;
use serde::Deserialize;
use serde_json::{Value, json};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// How long and how often a stop is tried while the restarted process does not exist yet.
const RETRY_LIMIT: Duration = Duration::from_secs(1);
const RETRY_PAUSE: Duration = Duration::from_millis(2);

pub(super) async fn stop_all(context: &FaultContext<'_>) -> Result<Value, EnvironmentError> {
    let stops = context.nodes.iter().map(|&node| context.environment.processes.shut_down(node));
    let stops: Result<Vec<_>, _> = run_all(stops.collect()).await.into_iter().collect();
    Ok(json!(stops?))
}

/// Starts the nodes, stops them after `uptime`, and adds these stops to `seen`.
pub(super) async fn stop_again(
    context: &FaultContext<'_>,
    uptime: Duration,
    seen: &mut Value,
) -> Result<(), EnvironmentError> {
    let again = context.nodes.iter().map(|&node| -> TryFuture<'_, ObservedShutdown> {
        Box::pin(start_and_stop(context.environment, node, uptime))
    });
    let mut stops = Vec::<ObservedShutdown>::deserialize(&*seen).unwrap_or_default();
    for stop in run_all(again.collect()).await {
        stops.push(stop?);
    }
    *seen = json!(stops);
    Ok(())
}

async fn start_and_stop(
    environment: &Environment<'_>,
    node: NodeId,
    uptime: Duration,
) -> Result<ObservedShutdown, EnvironmentError> {
    let stop = async {
        sleep(uptime).await;
        let deadline = Instant::now() + RETRY_LIMIT;
        loop {
            match environment.processes.shut_down(node).await {
                // The process may not have started yet.
                Err(_) if Instant::now() < deadline => sleep(RETRY_PAUSE).await,
                stopped => return stopped,
            }
        }
    };
    // The start fails if the stop interrupts it.
    let (_started, stopped) = tokio::join!(environment.processes.restart(node), stop);
    stopped
}

/// Restarts the nodes. A node that had to be killed has still been down, so the fault had an effect.
pub(super) async fn heal(
    context: &FaultContext<'_>,
    seen: &Value,
) -> Result<FaultEvidence, EnvironmentError> {
    let restarted = context.restart_all().await?;
    let stops = Vec::<ObservedShutdown>::deserialize(seen).unwrap_or_default();
    let missing = super::disks::first_not_running(context.nodes, &restarted);
    let reason = match missing {
        Some(node) => format!("{node} was not seen running again"),
        None if stops.is_empty() => "no node was stopped".to_owned(),
        None => Vec::from_iter(stops.iter().map(describe)).join("; "),
    };
    let evidence = json!({ "stopped": stops, "restarted": restarted });
    Ok(FaultEvidence { effective: missing.is_none() && !stops.is_empty(), reason, evidence })
}

fn describe(stop: &ObservedShutdown) -> String {
    let when = if stop.was_ready { "" } else { " during its start" };
    let outcome = if stop.was_killed { "but ended only by SIGKILL" } else { "and ended" };
    format!("{} was told to stop{when}, {outcome}", stop.process.node)
}

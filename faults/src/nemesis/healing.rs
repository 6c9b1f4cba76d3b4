//! Heals a fault, in several attempts if necessary.

use super::{HEAL_ATTEMPTS, HEAL_PAUSE, HealResult, with_time_limit};
use crate::environment::Cause;
use crate::fault::{Capability, Context, Fault};
use history::NodeId;
use serde_json::Value;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Each attempt may take `limit`. If all attempts fail, returns the last error.
pub(super) async fn heal(
    fault: &dyn Fault,
    context: &Context<'_>,
    seen: &Value,
    limit: Duration,
) -> HealResult {
    let changes_members = fault.power() == Capability::Membership;
    let administration = if changes_members { context.administration().ok() } else { None };
    let timeouts = || match administration {
        Some(administration) => administration.timed_out_changes(context.nodes),
        None => Some(0),
    };
    let mut attempt = 1;
    let node_wait_end = Instant::now() + limit;
    loop {
        let timeouts_before = timeouts();
        let cause =
            |now| if Some(now) > timeouts_before { Cause::MembersUnchanged } else { Cause::Other };
        match with_time_limit(limit, "the heal", fault.heal(context, seen)).await {
            Ok(evidence) => return Ok(evidence),
            Err(_) if attempt < HEAL_ATTEMPTS => attempt += 1,
            Err(error) => return Err((error, timeouts().map(cause))),
        }
        sleep(HEAL_PAUSE).await;
        // The command of an own fault may need a node that another fault has crashed meanwhile.
        let is_down = |node: &NodeId| context.environment.dead_nodes().contains(node);
        let needs_nodes = fault.is_own() && !fault.takes_down();
        while needs_nodes && context.nodes.iter().any(is_down) && Instant::now() < node_wait_end {
            sleep(HEAL_PAUSE).await;
        }
    }
}

//! Heals a fault, in several attempts if necessary.

use super::{HEAL_ATTEMPTS, HEAL_PAUSE, HealResult, with_time_limit};
use crate::environment::Cause;
use crate::fault::{Capability, Fault, FaultContext};
use history::NodeId;
use serde_json::Value;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Heals a fault in up to [`HEAL_ATTEMPTS`] attempts, each of which may take `limit`.
///
/// If all fail, returns the last error with its cause: `MembersUnchanged` if a membership change
/// timed out during that attempt.
pub(super) async fn heal(
    fault: &dyn Fault,
    context: &FaultContext<'_>,
    seen: &Value,
    limit: Duration,
) -> HealResult {
    let changes_members = fault.class().power == Capability::Membership;
    let administration = if changes_members { context.administration().ok() } else { None };
    let count_timeouts = || match administration {
        Some(administration) => administration.timed_out_changes(context.nodes),
        None => 0,
    };

    let mut attempt = 1;
    let node_wait_end = Instant::now() + limit;
    loop {
        let timeouts_before = count_timeouts();
        match with_time_limit(limit, "the heal", fault.heal(context, seen)).await {
            Ok(evidence) => return Ok(evidence),
            Err(_) if attempt < HEAL_ATTEMPTS => attempt += 1,
            Err(error) => {
                let has_timed_out = count_timeouts() > timeouts_before;
                let cause = if has_timed_out { Cause::MembersUnchanged } else { Cause::Other };
                return Err((error, cause));
            }
        }

        sleep(HEAL_PAUSE).await;
        // The command of an own fault may need a node that another fault has crashed meanwhile.
        let is_down = |node: &NodeId| context.environment.processes.dead_nodes().contains(node);
        let needs_nodes = fault.class().is_own && !fault.class().takes_down;
        while needs_nodes && context.nodes.iter().any(is_down) && Instant::now() < node_wait_end {
            sleep(HEAL_PAUSE).await;
        }
    }
}

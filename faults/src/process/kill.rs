//! Kill: nodes are killed with SIGKILL and restarted with the data that they left.
//!
//! The kernel keeps everything that the process had written (in the page cache). The fault
//! therefore tests recovery from the log, and not whether the log was synced: a node that never
//! calls fsync survives it.

use crate::claims::{Budget, Power};
use crate::error::{BoxFuture, EnvironmentError};
use crate::fault::{Context, Draft, Fault, Proof, draw_target, for_each_node};
use crate::process::control::{ObservedProcess, ProcessState};
use crate::random::Random;
use serde::Deserialize;
use serde_json::{Value, json};
use std::time::Duration;

/// The fault class `kill`.
#[derive(Clone, Copy, Debug)]
pub struct Kill;

impl Fault for Kill {
    fn name(&self) -> &'static str {
        "kill"
    }

    fn about(&self) -> &'static str {
        "kills nodes with SIGKILL and starts them again on the data they left; the kernel keeps what \
         they had written, so it does not test fsync"
    }

    fn power(&self) -> Power {
        Power::Kill
    }

    fn is_core(&self) -> bool {
        true
    }

    fn draw(&self, random: &mut Random, nodes: usize, budget: &Budget) -> Draft {
        let target = draw_target(random, nodes, budget, [50, 35, 15]);
        let duration = random.between(Duration::from_millis(500), Duration::from_secs(3));
        Draft::new(target, nodes, duration)
    }

    fn several_at_once(&self) -> bool {
        true
    }

    fn heal_time(&self) -> Duration {
        Duration::from_millis(600)
    }

    fn takes_down(&self) -> bool {
        true
    }

    fn inject<'a>(
        &'a self,
        context: &'a Context<'a>,
    ) -> BoxFuture<'a, Result<Value, EnvironmentError>> {
        Box::pin(async move {
            if context.nodes.is_empty() {
                return Err(EnvironmentError("every node was down already".to_owned()));
            }
            let mut killed = Vec::new();
            for &node in context.nodes {
                killed.push(context.environment.kill(node).await?);
            }
            Ok(json!(killed))
        })
    }

    fn heal<'a>(
        &'a self,
        context: &'a Context<'a>,
        seen: &'a Value,
    ) -> BoxFuture<'a, Result<Proof, EnvironmentError>> {
        Box::pin(async move {
            let restart = |node| context.environment.restart(node);
            Ok(prove(seen, &for_each_node(context.nodes, restart).await?))
        })
    }
}

fn prove(seen: &Value, restarted: &[ObservedProcess]) -> Proof {
    let killed = Vec::<ObservedProcess>::deserialize(seen).unwrap_or_default();
    let again = |before: &ObservedProcess| {
        restarted.iter().any(|after| {
            after.node == before.node
                && after.state == ProcessState::Running
                && after.pid != before.pid
        })
    };
    let (effective, reason) = if killed.is_empty() {
        (false, "no node was killed".to_owned())
    } else if let Some(alive) = killed.iter().find(|node| node.state != ProcessState::Gone) {
        (false, format!("process {} of {} was still there", alive.pid, alive.node))
    } else if let Some(same) = killed.iter().find(|node| !again(node)) {
        (false, format!("{} was not seen running again as a new process", same.node))
    } else {
        (true, "each process was gone, and a new one served afterwards".to_owned())
    };
    Proof { effective, reason, evidence: json!({ "killed": killed, "restarted": restarted }) }
}

//! Kill: nodes are killed with SIGKILL and restarted with the data that they left.
//!
//! The kernel keeps everything that the process had written (in the page cache). The fault
//! therefore tests recovery from the log, and not whether the log was synced: a node that never
//! calls fsync survives it.
//!
//! With the option `orderly`, the nodes are asked to stop instead; see `shutdown`.

use crate::class_name;
use crate::classes::disks::{crash_load, kill_together};
use crate::classes::shutdown;
use crate::entry::Entry;
use crate::environment::{ObservedProcess, ProcessState};
use crate::error::TryFuture;
use crate::fault::{
    Budget, Capability, Class, Draft, Fault, FaultContext, FaultEvidence, Load, draw_target,
};
use crate::random::Random;
use crate::target::Target;
use serde::Deserialize;
use serde_json::{Value, json};
use std::time::Duration;

/// The maximum of `again_ms`.
const MAX_UPTIME_MS: u64 = 2000;

/// The fault class `kill`.
#[derive(Clone, Copy, Debug)]
pub struct Kill;

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct KillOptions {
    orderly: bool,
    /// The nodes start at once, and are stopped again after this time.
    again_ms: Option<u64>,
}

pub(super) const CLASS: Class = Class {
    about: "kills nodes with SIGKILL and starts them again on the data they left; the kernel keeps what \
         they had written, so it does not test fsync",
    reproduction_step: "kill NODES with SIGKILL, and restart on the same data after TIME",
    is_core: true,
    several_at_once: true,
    heal_time: Duration::from_millis(600),
    takes_down: true,
    tests_crashes: true,
    ..Class::new(class_name::KILL, Capability::Kill)
};

impl Fault for Kill {
    fn class(&self) -> &Class {
        &CLASS
    }

    fn draw(&self, random: &mut Random, nodes: usize, budget: &Budget) -> Draft {
        let target = draw_target(random, nodes, budget, [50, 35, 15]);
        let duration = random.between(Duration::from_millis(500), Duration::from_secs(3));
        Draft::new(target, nodes, duration)
    }

    fn load(&self, entry: &Entry, nodes: usize, budget: &Budget) -> Load {
        match entry.target {
            Target::All if budget.crash >= nodes => crash_load(Target::All, nodes, budget),
            target => Load::Nodes(target.size(nodes)),
        }
    }

    fn check(&self, entry: &Entry, _nodes: usize, _budget: &Budget) -> Result<(), String> {
        let KillOptions { orderly, again_ms } = entry.options_or_default()?;
        match again_ms {
            Some(_) if !orderly => Err("only an `orderly` stop has `again_ms`".to_owned()),
            Some(ms) if !(1..=MAX_UPTIME_MS).contains(&ms) => {
                Err(format!("`again_ms` is 1 to {MAX_UPTIME_MS}"))
            }
            _ => Ok(()),
        }
    }

    fn inject<'a>(&'a self, context: &'a FaultContext<'a>) -> TryFuture<'a, Value> {
        Box::pin(async move {
            context.require_nodes()?;
            if options(context).orderly {
                return shutdown::stop_all(context).await;
            }
            Ok(json!(kill_together(context).await?))
        })
    }

    /// Waits for the end of the fault. With `again_ms`, first starts the nodes and stops them again
    /// after that time, unless the fault must end early.
    fn sustain<'a>(
        &'a self,
        context: &'a FaultContext<'a>,
        seen: &'a mut Value,
    ) -> TryFuture<'a, ()> {
        Box::pin(async move {
            let uptime = Duration::from_millis(options(context).again_ms.unwrap_or(0));
            if !uptime.is_zero() && !*context.stopped.borrow() {
                shutdown::stop_again(context, uptime, seen).await?;
            }
            context.sleep(context.entry.duration.saturating_sub(uptime)).await;
            Ok(())
        })
    }

    fn heal<'a>(
        &'a self,
        context: &'a FaultContext<'a>,
        seen: &'a Value,
    ) -> TryFuture<'a, FaultEvidence> {
        if options(context).orderly {
            return Box::pin(shutdown::heal(context, seen));
        }
        Box::pin(async move { Ok(prove(seen, &context.restart_all().await?)) })
    }
}

fn options(context: &FaultContext<'_>) -> KillOptions {
    context.options_or_default().unwrap_or_default()
}

fn prove(seen: &Value, restarted: &[ObservedProcess]) -> FaultEvidence {
    let killed = Vec::<ObservedProcess>::deserialize(seen).unwrap_or_default();
    let runs_again = |before: &ObservedProcess| {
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
    } else if let Some(same) = killed.iter().find(|node| !runs_again(node)) {
        (false, format!("{} was not seen running again as a new process", same.node))
    } else {
        (true, "each process was gone, and a new one served afterwards".to_owned())
    };
    FaultEvidence {
        effective,
        reason,
        evidence: json!({ "killed": killed, "restarted": restarted }),
    }
}

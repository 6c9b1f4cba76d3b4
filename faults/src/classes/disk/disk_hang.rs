//! Hung disk: the disk answers no request until the fault is healed.
//!
//! A node with a hung disk still communicates. It must not acknowledge anything that it cannot make
//! durable, and must not block the other nodes forever. A process can still be killed while its
//! disk hangs.
//!
//! With the option `only`, one operation hangs, so that the other threads of the node overtake it.

use crate::class_name;
use crate::classes::disks::{command_all, disks, heal_all, prove_by_counter};
use crate::disk::{DiskCommand, OperationKind, WatchCommand};
use crate::entry::Entry;
use crate::error::TryFuture;
use crate::fault::{
    Budget, Capability, Class, Draft, Fault, FaultContext, FaultEvidence, draw_target,
};
use crate::random::Random;
use serde::Deserialize;
use serde_json::{Value, json};
use std::time::Duration;

/// The fault class `disk-hang`.
#[derive(Clone, Copy, Debug)]
pub struct DiskHang;

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct DiskHangOptions {
    /// Only the next operation of this kind hangs.
    only: Option<OperationKind>,
}

const CLASS: Class = Class {
    about: "blocks every operation on the data folder of nodes until it heals; the nodes keep communicating, and nothing is lost",
    reproduction_step: "block all disk operations of NODES for TIME",
    heal_time: Duration::from_millis(400),
    takes_down: true,
    ..Class::new(class_name::DISK_HANG, Capability::Disk)
};

impl Fault for DiskHang {
    fn class(&self) -> &Class {
        &CLASS
    }

    fn draw(&self, random: &mut Random, nodes: usize, budget: &Budget) -> Draft {
        let target = draw_target(random, nodes, budget, [40, 25, 25]);
        let duration = random.between(Duration::from_millis(500), Duration::from_secs(3));
        Draft::new(target, nodes, duration)
    }

    fn check(&self, entry: &Entry, _nodes: usize, _budget: &Budget) -> Result<(), String> {
        entry.options_or_default::<DiskHangOptions>().map(drop)
    }

    fn inject<'a>(&'a self, context: &'a FaultContext<'a>) -> TryFuture<'a, Value> {
        Box::pin(async move {
            let DiskHangOptions { only: Some(kind) } = context.options_or_default()? else {
                return Ok(json!(command_all(context, DiskCommand::Hang).await?));
            };
            // `Look` only reads the counters, which the heal compares with later values.
            let before = command_all(context, DiskCommand::Look).await?;
            for &node in context.nodes {
                disks(context)?.watch(node, WatchCommand::HoldNext(kind)).await?;
            }
            Ok(json!(before))
        })
    }

    fn heal<'a>(
        &'a self,
        context: &'a FaultContext<'a>,
        seen: &'a Value,
    ) -> TryFuture<'a, FaultEvidence> {
        Box::pin(async move {
            let after = heal_all(context).await?;
            // The receipt's reason if the counter has grown, and if it has not.
            let words = match context.options_or_default() {
                Ok(DiskHangOptions { only: Some(_) }) => {
                    ("of the requests had to wait", "the disk got no request of that kind")
                }
                _ => ("requests were held back", "the disk got no request while it hung"),
            };
            Ok(prove_by_counter(seen, &after, |figures| figures.held, words))
        })
    }
}

//! Slow disk: every sync takes longer.
//!
//! The fault exposes what a program does between a write and the end of its sync: it must not
//! acknowledge or count data that is not durable yet. Reads and writes keep their speed.

use crate::class_name;
use crate::classes::disks::{command_all, heal_all, prove_by_counter};
use crate::disk::DiskCommand;
use crate::entry::Entry;
use crate::error::TryFuture;
use crate::fault::{
    Budget, Capability, Class, Draft, Fault, FaultContext, FaultEvidence, draw_target,
};
use crate::random::Random;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::time::Duration;

/// The longest delay of a sync, in milliseconds. Anything longer amounts to a hung disk.
const MAX_SYNC_DELAY_MS: u64 = 1000;

/// The fault class `disk-slow`.
#[derive(Clone, Copy, Debug)]
pub struct DiskSlow;

/// The options of a slow disk, from the `how` of a schedule entry.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct DiskSlowOptions {
    /// The delay of each sync, in milliseconds.
    ms: u64,
}

const CLASS: Class = Class {
    about: "makes every fsync of nodes take 100 to 400 ms longer; reads and writes stay fast, and nothing is lost",
    reproduction_step: "slow down every fsync of NODES for TIME",
    heal_time: Duration::from_millis(400),
    ..Class::new(class_name::DISK_SLOW, Capability::Disk)
};

impl Fault for DiskSlow {
    fn class(&self) -> &Class {
        &CLASS
    }

    fn draw(&self, random: &mut Random, nodes: usize, budget: &Budget) -> Draft {
        let target = draw_target(random, nodes, budget, [40, 25, 25]);
        let duration = random.between(Duration::from_millis(800), Duration::from_secs(4));
        let how = json!(DiskSlowOptions { ms: 100 + random.below(301) });
        Draft { how, ..Draft::new(target, nodes, duration) }
    }

    fn check(&self, entry: &Entry, _nodes: usize, _budget: &Budget) -> Result<(), String> {
        let DiskSlowOptions { ms } = entry.options()?;
        if (1..=MAX_SYNC_DELAY_MS).contains(&ms) {
            return Ok(());
        }
        Err(format!("a sync may take 1 to {MAX_SYNC_DELAY_MS} ms longer, not {ms}"))
    }

    fn inject<'a>(&'a self, context: &'a FaultContext<'a>) -> TryFuture<'a, Value> {
        Box::pin(async move {
            let DiskSlowOptions { ms } = context.options()?;
            Ok(json!(command_all(context, DiskCommand::Slow { ms }).await?))
        })
    }

    fn heal<'a>(
        &'a self,
        context: &'a FaultContext<'a>,
        seen: &'a Value,
    ) -> TryFuture<'a, FaultEvidence> {
        Box::pin(async move {
            let after = heal_all(context).await?;
            let words = ("syncs were slow", "nothing was synced while the disk was slow");
            Ok(prove_by_counter(seen, &after, |figures| figures.slow_syncs, words))
        })
    }
}

//! Full disk: for a while no more space can be allocated.
//!
//! A node must not acknowledge a write that failed for lack of space. It must also keep its earlier promises without
//! additional space. As on any full disk, files can still be removed and allocated space can be overwritten. With
//! `restart`, the nodes are killed while their disks are still full. Writes that a node acknowledged but did not store
//! are then lost.
//!
//! In most cases the fault fills all disks at once, because nodes that store the same data run out of space at about
//! the same time. A write that fails for lack of space is then stored on no node.

use crate::class_name;
use crate::classes::disks::{
    check_crash_budget, command_all, crash_load, heal_all, kill_all, prove_by_counter,
    restart_after,
};
use crate::disk::DiskCommand;
use crate::entry::Entry;
use crate::error::TryFuture;
use crate::fault::{Budget, Capability, Class, Draft, Fault, FaultContext, FaultEvidence, Load};
use crate::random::Random;
use crate::target::Target;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::time::Duration;

/// The fault class `disk-full`.
#[derive(Clone, Copy, Debug)]
pub struct DiskFull;

/// The options of a full disk, from the `how` of a schedule entry.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct DiskFullOptions {
    /// Whether the nodes are killed before space is available again, and restarted afterwards.
    restart: bool,
}

const CLASS: Class = Class {
    about: "fills the disks of some or all nodes for a while (ENOSPC); sometimes the nodes are killed \
         before there is space again",
    reproduction_step: "fill the disk of NODES for TIME",
    // The fault has no effect until the nodes have used up their preallocated space.
    shortest_duration: Duration::from_millis(2500),
    heal_time: Duration::from_secs(1),
    takes_down: true,
    ..Class::new(class_name::DISK_FULL, Capability::Disk)
};

impl Fault for DiskFull {
    fn class(&self) -> &Class {
        &CLASS
    }

    fn draw(&self, random: &mut Random, nodes: usize, budget: &Budget) -> Draft {
        let fits =
            |target: Target, weight| if target.size(nodes) <= budget.crash { weight } else { 0 };
        let choices = [
            (15, Target::One),
            (15, Target::Leader),
            (fits(Target::Majority, 20), Target::Majority),
            (fits(Target::All, 50), Target::All),
        ];
        let target = random.weighted(&choices).unwrap_or(Target::One);
        let duration = random.between(Duration::from_secs(4), Duration::from_secs(7));
        let how = json!(DiskFullOptions { restart: random.chance(70) });
        let load = crash_load(target, nodes, budget);
        Draft { target, shape: None, heal: None, duration, load, how }
    }

    fn load(&self, entry: &Entry, nodes: usize, budget: &Budget) -> Load {
        crash_load(entry.target, nodes, budget)
    }

    fn check(&self, entry: &Entry, nodes: usize, budget: &Budget) -> Result<(), String> {
        let DiskFullOptions { .. } = entry.options()?;
        check_crash_budget(entry.target, nodes, budget)
    }

    fn inject<'a>(&'a self, context: &'a FaultContext<'a>) -> TryFuture<'a, Value> {
        Box::pin(async move { Ok(json!(command_all(context, DiskCommand::Fill).await?)) })
    }

    fn heal<'a>(
        &'a self,
        context: &'a FaultContext<'a>,
        seen: &'a Value,
    ) -> TryFuture<'a, FaultEvidence> {
        Box::pin(async move {
            let DiskFullOptions { restart } = context.options()?;
            let killed = if restart { kill_all(context).await } else { Vec::new() };
            let after = heal_all(context).await?;
            // The receipt's reason if the counter has grown, and if it has not.
            let words = ("writes found no space", "nothing asked for space while there was none");
            let evidence = prove_by_counter(seen, &after, |figures| figures.refused, words);
            if restart { restart_after(context, &killed, evidence).await } else { Ok(evidence) }
        })
    }
}

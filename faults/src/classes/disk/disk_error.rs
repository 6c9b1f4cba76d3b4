//! Disk error: one sync fails without writing its data, and later syncs succeed without writing
//! that data either.
//!
//! Linux behaves like this on ext4 and XFS ("fsyncgate"): after a failed sync, the pages count as
//! clean. Processes still read the new bytes. The old bytes only come back when the pages are
//! evicted from memory. A node that retries the sync and trusts the result loses data without
//! noticing. A correct node stops instead. It may therefore exit with an error during this fault,
//! and the report lists the exit. When the fault is healed, every affected node is killed, its
//! pages are evicted, and it restarts with only the data that reached its disk (unless `stays_cached` is set).
//!
//! A log's next record usually rewrites the page that a single failed sync has lost, and so hides the loss. The option
//! `syncs` can therefore make every sync fail, or aim at a new file such as a snapshot.

use crate::class_name;
use crate::classes::disks::{
    command_all, evict_all, heal_all, kill_all, prove_by_counter, restart_after,
};
use crate::disk::DiskCommand;
use crate::entry::Entry;
use crate::error::TryFuture;
use crate::fault::{
    Budget, Capability, Class, Draft, Fault, FaultContext, FaultEvidence, draw_target,
};
use crate::random::Random;
use serde::Deserialize;
use serde_json::{Value, json};
use std::time::Duration;

/// The fault class `disk-error`.
#[derive(Clone, Copy, Debug)]
pub struct DiskError;

/// The options of a disk error, from the `how` of a schedule entry.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct DiskErrorOptions {
    syncs: FailingSyncs,
    /// Whether the unwritten pages stay in memory. The restarted nodes then read data that the next power loss takes.
    stays_cached: bool,
}

/// Which syncs of new data fail.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum FailingSyncs {
    /// The first sync of a file that has a durable name.
    #[default]
    First,
    /// Every sync of a file that has a durable name.
    Every,
    /// The first sync of a file that has no durable name yet.
    NewFile,
}

const CLASS: Class = Class {
    about: "fails an fsync of nodes with EIO and does not write its data, while a second one succeeds; a node may stop for \
         that, and is restarted to read what is on disk",
    reproduction_step: "make fsync fail on NODES with EIO, and restart after TIME",
    heal_time: Duration::from_millis(800),
    takes_down: true,
    ..Class::new(class_name::DISK_ERROR, Capability::Disk)
};

impl Fault for DiskError {
    fn class(&self) -> &Class {
        &CLASS
    }

    fn draw(&self, random: &mut Random, nodes: usize, budget: &Budget) -> Draft {
        let target = draw_target(random, nodes, budget, [40, 35, 20]);
        let duration = random.between(Duration::from_millis(500), Duration::from_secs(3));
        Draft::new(target, nodes, duration)
    }

    fn check(&self, entry: &Entry, _nodes: usize, _budget: &Budget) -> Result<(), String> {
        entry.options_or_default::<DiskErrorOptions>().map(drop)
    }

    fn inject<'a>(&'a self, context: &'a FaultContext<'a>) -> TryFuture<'a, Value> {
        Box::pin(async move {
            let DiskErrorOptions { syncs, .. } = context.options_or_default()?;
            let command = match syncs {
                FailingSyncs::First => DiskCommand::FailSync,
                FailingSyncs::Every => DiskCommand::FailEverySync,
                FailingSyncs::NewFile => DiskCommand::FailNewFileSync,
            };
            Ok(json!(command_all(context, command).await?))
        })
    }

    fn heal<'a>(
        &'a self,
        context: &'a FaultContext<'a>,
        seen: &'a Value,
    ) -> TryFuture<'a, FaultEvidence> {
        Box::pin(async move {
            let after = heal_all(context).await?;
            let killed = kill_all(context).await;
            let options: DiskErrorOptions = context.entry.options_or_default().unwrap_or_default();
            let evicted = if options.stays_cached { Ok(()) } else { evict_all(context).await };
            // The receipt's reason if the counter has grown, and if it has not.
            let words = ("syncs failed", "no new data was synced");
            let evidence = prove_by_counter(seen, &after, |figures| figures.failed_syncs, words);
            let evidence = restart_after(context, &killed, evidence).await?;
            // A failed eviction is reported only now, so that the nodes restart in any case.
            evicted.map(|()| evidence)
        })
    }
}

//! The plan of a run: everything that is decided before the run starts.
//!
//! All defaults, options and random choices in a plan are resolved. A plan holds no port, process id or clock
//! reading, and no path except those on the command line. The same seed and command line therefore give the same
//! `plan.json`, byte for byte, on every machine, and `harness run --replay RUN` repeats it. The exceptions are
//! distant hosts and a busy machine, which make the timeouts longer. A plan fixes the classes of faults, but
//! the nemesis draws the rounds while the run goes on.
//!
//! A plan only names its system. `built_in` has the few facts by which the runs of built-in systems are judged.
//!
//! During a `message` fault, which may duplicate a forwarded write, pinned clients record a refusal
//! as an unknown outcome.

pub mod built_in;
mod claims;
mod containers;
mod isolation;
mod kinds;
mod load;
pub mod model;
mod omission;
mod pacing;
mod shards_and_relays;
mod upgrade;
pub mod workload;

pub use claims::ClaimPlan;
pub use containers::{ImageRecord, ProjectRecord};
pub use isolation::Isolation;
pub use kinds::{KindProfile, Ports};
pub use load::LoadPlan;
pub use omission::{Omission, OmissionCause};
pub use pacing::Pacing;
pub use shards_and_relays::Layers;
pub use upgrade::{NodeVariant, UpgradePlan};
pub use workload::{OwnWorkload, PROGRAMS, Programs};

use crate::values::duration::as_text;
use crate::values::seed::Seed;
use faults::{Aim, Capability, Entry, Moment, Round, class_name};
use history::NodeId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;
use workloads::Workload;

/// A shorter run needs its time for the classes of its faults.
const SEARCHING_TIME: Duration = Duration::from_secs(20);

/// The plan of one run; `plan.json`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[expect(clippy::struct_excessive_bools, reason = "the fields of `plan.json`")]
pub struct PlanRecord {
    /// The format version.
    pub plan: u32,
    /// The system under test.
    pub system: String,
    /// The version of the system under test. `None` if the system is a part of the harness and has
    /// no version of its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// A caveat that users should know before they trust a verdict on this version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
    /// The program that the nodes run, as it was typed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub program: Option<PathBuf>,
    /// Additional arguments for every node.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub arguments: Vec<String>,
    /// The first of the `arguments`, which the seed has chosen.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub drawn_arguments: Vec<String>,
    /// The images and versions behind the nodes, if a compose file starts them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub containers: Option<ProjectRecord>,
    /// The variant to which nodes are upgraded during the run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upgrade: Option<UpgradePlan>,
    /// Why the nodes share this machine's network: the kernel's error when a network namespace was created. `None` if
    /// each node has its own namespace or does not need one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shared_network: Option<String>,
    /// What clients do.
    pub workload: String,
    /// The user's own programs that the command line names.
    #[serde(default, skip_serializing_if = "Programs::is_empty")]
    pub programs: Programs,
    /// The requests that the objects of the workload `api` get in turn. Empty if they are drawn.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub scripts: Vec<workloads::api::Script>,
    /// The subset of the workload's operations that the system supports. Empty if it supports all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub operations: Vec<String>,
    /// The isolation level that transactions request, if the system offers a choice.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub isolation: Option<Isolation>,
    /// The consistency model to check the history against. `None` means the workload's default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub consistency: Option<String>,
    /// The source of all random choices.
    pub seed: Seed,
    /// The number of nodes.
    pub nodes: u16,
    /// The kinds of node, the main one first. Empty if all nodes are alike.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub kinds: Vec<KindProfile>,
    /// The hosts that take one node each in turn. Empty if the nodes run on this machine.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub hosts: Vec<String>,
    /// The number of shards with which the cluster is founded, if it has shards.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shards: Option<u32>,
    /// The number of followers that pass entries on to the others, if there are any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub relays: Option<u32>,
    /// How many clients there are of each kind.
    pub clients: ClientCounts,
    /// Operations invoked per second, over all clients together.
    pub rate_per_second: u32,
    /// Length of the work phase.
    #[serde(with = "as_text")]
    pub time: Duration,
    /// Keys in use at once.
    pub keys: usize,
    /// A key is retired and replaced after this many operations.
    pub retire_operations: u64,
    /// A key is retired and replaced after this many unknown outcomes.
    pub retire_unknown: u64,
    /// The timeout of an operation, including all its attempts.
    #[serde(with = "as_text")]
    pub deadline: Duration,
    /// The timeout of a single attempt.
    #[serde(with = "as_text")]
    pub attempt: Duration,
    /// The leader's heartbeat interval.
    #[serde(with = "as_text")]
    pub heartbeat: Duration,
    /// The minimum election timeout. The maximum is twice that.
    #[serde(with = "as_text")]
    pub election: Duration,
    /// Size of a log segment of a node, in bytes.
    pub segment_bytes: u64,
    /// The snapshot interval, in log entries. If unset, only the log size triggers snapshots.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub snapshot_every: Option<u64>,
    /// Whether a node multiplies `snapshot_every` by a random factor each time it starts.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub varies_snapshots: bool,
    /// The maximum clock drift in parts per million, if lease reads are enabled. Read-only clients then use lease
    /// reads.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lease_drift_ppm: Option<u32>,
    /// Whether nodes use pre-vote; `None` if the system does not let the user choose.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pre_vote: Option<bool>,
    /// A node that is slow for the whole run, independent of any fault.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub slow_node: Option<NodeId>,
    /// The seeded bug that every node has.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bug: Option<String>,
    /// How long the system may take, after the last heal, to serve requests through every live node.
    #[serde(with = "as_text")]
    pub recovery_limit: Duration,
    /// Whether the recovery limit is the harness's default, because the system does not state one.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub recovery_unclaimed: bool,
    /// The faults that the system claims to survive at the same time.
    pub fault_budget: faults::Budget,
    /// Classes of faults that will be injected, sorted by name.
    pub faults: Vec<String>,
    /// The intensity of each fault class. Classes with the default intensity are omitted.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub intensities: BTreeMap<String, faults::Intensity>,
    /// With `--faults swarm`, the classes that the seed chose from.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub swarm: Vec<String>,
    /// The classes of faults that `--faults all` or `--faults swarm` left out, each with the reason. A class may be
    /// left out only for this seed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub omitted: Vec<Omission>,
    /// The claims that the run must test. Empty if the user has chosen the faults.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub claims: Vec<ClaimPlan>,
    /// The kinds of node that drawn faults hit. Empty if all nodes are alike.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub hit_kinds: Vec<String>,
    /// Whether the user has named these kinds, so that even a crash of all nodes spares the others.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub spares_kinds: bool,
    /// The faults of a schedule that is played once, with their times and targets.
    pub schedule: faults::Schedule,
    /// The rounds of a schedule that repeats, or those that an earlier release drew before the run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rounds: Vec<Round>,
    /// The rounds of the run that this one replays. They come before all others.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub replayed: Vec<Round>,
    /// How the rounds are fitted to the system while they are played.
    #[serde(default, skip_serializing_if = "Pacing::is_default")]
    pub pacing: Pacing,
    #[serde(default)]
    pub load: LoadPlan,
    /// Whether a power loss may take what the servers of a system file left unsynced in their first start.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub tests_first_start: bool,
    /// Whether the run has the system's default timers, because the machine was too busy for those of fast rounds.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_slower_timers: bool,
    /// The base directory for the plan's relative paths, if it is not the working directory. Not part of `plan.json`.
    #[serde(skip)]
    pub base_directory: Option<PathBuf>,
    /// The workload, if it is not a built-in one. Not part of `plan.json`.
    #[serde(skip)]
    pub own_workload: OwnWorkload,
}

impl PlanRecord {
    /// The format version that this version of the harness writes.
    pub const FORMAT: u32 = 4;
    /// The oldest format version that can be replayed. Fields added since then have defaults that preserve the old
    /// behaviour.
    pub const OLDEST_REPLAYABLE_VERSION: u32 = 2;

    /// Returns the workload, or `None` if this version of the harness does not know it.
    pub fn workload(&self) -> Option<&'static dyn Workload> {
        let workload = self.own_workload.get().or_else(|| workload::by_name(&self.workload))?;
        Some(workloads::under_model(workload, self.consistency.as_deref()))
    }

    /// Returns the base directory for relative paths on the command line, or `None` if the working directory no longer
    /// exists.
    #[must_use]
    pub fn directory(&self) -> Option<PathBuf> {
        self.base_directory.clone().or_else(|| std::env::current_dir().ok())
    }

    /// Returns the operations that clients invoke.
    #[must_use]
    pub fn functions(&self, workload: &dyn Workload) -> Vec<&'static str> {
        let is_asked =
            |f: &&str| self.operations.is_empty() || self.operations.iter().any(|name| name == f);
        workload.functions().iter().copied().filter(is_asked).collect()
    }

    /// Returns whether the schedule has disk faults or waits for a disk operation.
    /// The nodes' data must then be on disks that the
    /// harness serves.
    #[must_use]
    pub fn has_disk_faults(&self) -> bool {
        self.needs(Capability::Disk) || self.has_written_disk_moment()
    }

    /// Returns whether the schedule has clock faults.
    #[must_use]
    pub fn has_clock_faults(&self) -> bool {
        self.needs(Capability::Clock)
    }

    /// Returns whether a fault of the run needs this capability.
    pub fn needs(&self, capability: Capability) -> bool {
        self.classes().any(|class| faults::registry::needs(class, capability))
    }

    /// Returns the classes that the run draws or has in a schedule. A class may come several times.
    pub fn classes(&self) -> impl Iterator<Item = &str> {
        self.drawn_classes().chain(self.schedules().flat_map(faults::Schedule::classes))
    }

    /// Returns the classes from which the nemesis draws rounds. There are none if the user has written the faults.
    pub fn drawn_classes(&self) -> impl Iterator<Item = &str> {
        let is_played_once = !self.schedule.entries.is_empty() && self.timed_faults().is_empty();
        let is_written =
            is_played_once || self.rounds.iter().any(|round| round.name == Round::WRITTEN);
        // The steps of an upgrade are planned.
        self.faults
            .iter()
            .map(String::as_str)
            .filter(move |class| !is_written && *class != class_name::UPGRADE)
    }

    pub fn draws_rounds(&self) -> bool {
        self.drawn_classes().next().is_some()
    }

    /// Returns whether the faults come in rounds, drawn or written.
    pub fn has_rounds(&self) -> bool {
        self.draws_rounds() || !self.rounds.is_empty()
    }

    /// Returns whether some rounds change the work of the clients.
    pub fn varies_load(&self) -> bool {
        self.draws_rounds() && self.time >= SEARCHING_TIME && self.shards.is_none()
    }

    /// Returns how long the last roll call may go on after the planned time. A short run ends without one.
    pub fn overtime(&self) -> Duration {
        let has_roll_call = self.draws_rounds() && self.time >= SEARCHING_TIME;
        if has_roll_call { self.time / 6 } else { Duration::ZERO }
    }

    /// Returns whether some faults wait for the moments that the run learns. A single node has little else to fear, so
    /// its power losses always do.
    pub fn strikes_moments(&self) -> bool {
        let has = |class| self.drawn_classes().any(|drawn| drawn == class);
        let can_strike = has(class_name::KILL) || has(class_name::POWER_LOSS);
        (can_strike && self.varies_load()) || (self.nodes == 1 && has(class_name::POWER_LOSS))
    }

    /// Returns whether no new key ever replaces an old one.
    pub fn has_bounded_keys(&self) -> bool {
        self.retire_operations == workloads::Settings::NEVER
    }

    /// Returns the main schedule, followed by the schedule of each listed round.
    pub fn schedules(&self) -> impl Iterator<Item = &faults::Schedule> {
        let rounds = self.rounds.iter().chain(&self.replayed);
        std::iter::once(&self.schedule).chain(rounds.map(|round| &round.schedule))
    }

    /// Returns the entries of the user's schedule that wait for a moment.
    pub fn written_moments(&self) -> Vec<(&Entry, Aim)> {
        if self.draws_rounds() {
            return Vec::new();
        }
        let entries = self.schedules().flat_map(|schedule| &schedule.entries);
        entries.filter_map(|entry| Some((entry, entry.aim()?))).collect()
    }

    pub fn has_written_disk_moment(&self) -> bool {
        self.written_moments().iter().any(|(_, aim)| aim.any_of.iter().any(Moment::is_on_disk))
    }

    /// Returns each host with its nodes, as in `a: n1 n4`.
    pub fn placement(&self) -> Vec<String> {
        let describe = |(index, host)| {
            let nodes = placement(index, self.hosts.len(), self.nodes);
            format!("{host}: {}", Vec::from_iter(nodes.iter().map(ToString::to_string)).join(" "))
        };
        self.hosts.iter().enumerate().map(describe).collect()
    }
}

/// Returns the nodes of the host with this index. The hosts take one node each in turn.
pub fn placement(index: usize, hosts: usize, nodes: u16) -> Vec<NodeId> {
    (1..=nodes).skip(index).step_by(hosts.max(1)).map(NodeId).collect()
}

/// How many clients there are of each kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientCounts {
    /// Read-only clients, each pinned to one node, so that a deposed leader keeps receiving reads.
    pub pinned_readers: usize,
    /// Read-write clients, each pinned to one node.
    pub pinned: usize,
    /// Read-write clients that follow the leader.
    pub following: usize,
    /// How many of the read-write clients never retry, so that the history shows what the node answered.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub single_attempt: usize,
}

impl ClientCounts {
    /// Divides `total` clients over `nodes` nodes. There is one reader per node, but at most half of the clients are
    /// readers. Of the other clients, fewer than half are pinned, and at most half never retry.
    #[must_use]
    pub fn divide(total: usize, nodes: u16) -> Self {
        let pinned_readers = usize::from(nodes).min(total / 2);
        let rest = total - pinned_readers;
        let pinned = rest.saturating_sub(1) / 2;
        Self { pinned_readers, pinned, following: rest - pinned, single_attempt: rest / 2 }
    }

    /// Returns the total number of clients.
    #[must_use]
    pub fn total(&self) -> usize {
        self.pinned_readers + self.pinned + self.following
    }
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
fn is_zero(count: &usize) -> bool {
    *count == 0
}

#[cfg(test)]
mod tests {
    use super::ClientCounts;

    #[test]
    fn someone_always_writes() {
        for nodes in 1..=9 {
            for total in 1..=60 {
                let clients = ClientCounts::divide(total, nodes);
                assert_eq!(clients.total(), total);
                assert!(clients.following > 0, "{total} clients, {nodes} nodes");
            }
        }
        let usual = ClientCounts { pinned_readers: 5, pinned: 2, following: 3, single_attempt: 2 };
        assert_eq!(ClientCounts::divide(10, 5), usual);
    }

    #[test]
    fn in_an_old_plan_every_client_tries_again() {
        let old = r#"{"pinned_readers":5,"pinned":2,"following":3}"#;
        let clients: ClientCounts = serde_json::from_str(old).unwrap();
        assert_eq!(clients.single_attempt, 0, "an old plan has no such field");
        assert_eq!(serde_json::to_string(&clients).unwrap(), old);
    }
}

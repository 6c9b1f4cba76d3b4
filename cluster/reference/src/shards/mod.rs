//! The reference cluster with shards, as a system of its own: it offers and claims less than a single group.
//!
//! `keys` spreads the keys of a workload over the shards, and `calls` lists shards and starts handovers.
//! `monitor` watches the shards during a run.

pub mod calls;
pub(super) mod keys;
mod monitor;

use super::Reference;
use super::client::ReferenceClient;
use cluster::bug::LayerBug;
use faults::{Budget, class_name};
use std::net::SocketAddr;
use std::sync::LazyLock;
use std::time::Duration;
use systems::{
    ClientObservers, ClientSettings, NodeCommand, NodeSpec, Probe, Profile, System, Timing,
};
use workloads::KvClient;

/// The upper limit of `--shards`. It leaves room for splits among the 676 prefixes of [`keys`].
pub(super) const MAX_FOUNDING_SHARDS: u32 = 256;

pub(super) const UNSUPPORTED_WORKLOADS: &[(&str, &str)] = &[
    ("lock", "a cluster with shards refuses leases and locks"),
    ("watch", "a cluster with shards refuses watches"),
];

/// The reference cluster, started with `--shards`.
pub(super) struct ShardedReference;

impl System for ShardedReference {
    fn profile(&self) -> &Profile {
        static PROFILE: LazyLock<Profile> = LazyLock::new(profile);
        &PROFILE
    }

    fn command(&self, spec: &NodeSpec) -> NodeCommand {
        Reference.command(spec)
    }

    fn client(&self, settings: &ClientSettings, _: &ClientObservers) -> Box<dyn KvClient> {
        Box::new(ReferenceClient::new(settings).for_shards())
    }

    fn probe(&self, spec: Option<&NodeSpec>, address: SocketAddr) -> Box<dyn Probe> {
        Reference.probe(spec, address)
    }

    /// A shard has three replicas, so only one node may have damaged files. While two nodes are down, some shards stop
    /// and the others go on.
    fn fault_budget(&self, nodes: u16) -> Budget {
        let budget = Reference.fault_budget(nodes);
        Budget { damaged: budget.damaged.min(1), ..budget }
    }
}

fn profile() -> Profile {
    let mut profile = super::profile();
    // A node drives several groups, and a transaction takes several rounds of consensus.
    let heartbeat = Duration::from_millis(30);
    let election = Duration::from_millis(90);
    profile.nodes.fastest_timing = Some(Timing { heartbeat, election });
    profile.clients.has_leases = false;
    profile.faults.capabilities.push(faults::Capability::Shards);
    profile.faults.second_log = Some("shards-");
    profile.faults.impossible.push((class_name::RESTORE, "a cluster with shards refuses backups"));
    profile.groups = Some(monitor::ShardObserver::start);
    profile
}

/// Returns the workloads that show a bug of the shards, the most effective first. Empty for any other bug.
pub(super) fn workloads_for(bug: LayerBug) -> &'static [&'static str] {
    match bug {
        LayerBug::LockReleasedEarly | LayerBug::ReadPassesPrepare => &["append", "rw-register"],
        LayerBug::PrepareNotDurable
        | LayerBug::ShardAbortsAlone
        | LayerBug::HandoverSkipsLocks
        | LayerBug::PreparedStaysLocked => &["append", "rw-register", "bank", "bank-overdraft"],
        LayerBug::SplitDropsSessions => &["append", "kv", "register"],
        LayerBug::MovedRangeServes => {
            &["append", "rw-register", "kv", "register", "set", "counter"]
        }
        LayerBug::HandoverMissesChanges => {
            &["append", "rw-register", "bank", "bank-overdraft", "kv", "register", "set", "counter"]
        }
        _ => &[],
    }
}

//! The settings of a run with shards or relays, and what cannot be combined with them.

use super::key_bound::key_count;
use super::ranges::check_range;
use super::request::CHOSEN_KEYS;
use super::{Plan, Request};
use faults::{Capability, Entry, Fault, registry};
use records::values::exit::Failure;
use std::time::Duration;
use systems::{Layers, SharedSystem, System};

/// The default of `--rate` with shards. A transaction takes a round of consensus for each of its shards, and holds its
/// locks meanwhile.
const SHARDED_RATE: u32 = 100;
/// The default of `--nodes` with a layer. With fewer nodes, a shard has nearly all of them, and a relay no followers.
const LEAST_USUAL_NODES: u32 = 5;
const KEYS_PER_SHARD: usize = 3;

/// How clients are fitted to the groups of a cluster.
pub struct Tuning {
    /// Whether read-only clients mostly read a key that was just written.
    pub follows_writes: bool,
    /// Whether a further client probes each leader change for stale reads.
    pub follows_handovers: bool,
    /// How many deadlines of a read-only client fit into one attempt.
    pub reads_per_attempt: u32,
    /// Returns the timeout of an attempt, given the election timeout.
    pub(super) attempt: fn(Duration) -> Duration,
}

const ONE_GROUP: Tuning = Tuning {
    follows_writes: false,
    follows_handovers: true,
    reads_per_attempt: 2,
    attempt: |election| election * 5 / 3,
};

const SHARDED: Tuning = Tuning {
    follows_writes: true,
    follows_handovers: false,
    // A read across shards holds locks, so giving up early would only delay the writers.
    reads_per_attempt: 1,
    // A node finds the new leader by itself, and an attempt takes several rounds of consensus.
    attempt: |election| election * 5,
};

/// Returns the request with the shards or relays that its seeded bug needs. With shards or relays, also fills in their
/// defaults for the nodes, the rate and the keys. Refuses a bug or a `--lease-drift` that shards rule out.
pub(super) fn complete(request: &Request, system: &dyn System) -> Result<Request, Failure> {
    let mut request = request.clone();
    let Some(scaling) = system.profile().scaling else { return Ok(request) };

    if let Some(bug) = &request.bug {
        let needed = (scaling.layers_of_bug)(bug);
        let is_known = system.profile().bugs.iter().any(|known| known.name == bug);
        if is_known && request.shards.is_some() && needed.shards.is_none() {
            let message = format!("the bug `{bug}` is not in the shards, which hold all keys");
            return Err(Failure::usage(message).hint("leave `--shards` out"));
        }

        request.shards = request.shards.or(needed.shards);
        let max_relays = request.nodes.map_or(u32::MAX, most_relays).max(1);
        let relays_for_bug = needed.relays.map(|relays| relays.min(max_relays));
        request.relays = request.relays.or(relays_for_bug);
    }

    if request.shards.is_some() || request.relays.is_some() {
        let nodes = default_nodes(request.relays.unwrap_or(0));
        request.nodes.get_or_insert(nodes.min(system.profile().nodes.max_count));
    }

    if let Some(shards) = request.shards {
        request.rate.get_or_insert(SHARDED_RATE);
        // With shards, the default of `--keys` is the placeholder `CHOSEN_KEYS`.
        let has_default_keys = key_count(CHOSEN_KEYS) == Ok(request.keys);
        if has_default_keys {
            request.keys = Request::default().keys.max(KEYS_PER_SHARD * shards as usize);
        }
        if request.lease_drift.is_some() {
            let message =
                "`--lease-drift`: a cluster with shards confirms every read with a quorum";
            return Err(Failure::usage(message));
        }
    }

    Ok(request)
}

/// Returns the default size of a cluster with shards or relays. It has room for a leader, and two nodes for each relay.
fn default_nodes(relays: u32) -> u16 {
    let nodes_for_relays = relays.saturating_mul(2).saturating_add(1);
    u16::try_from(LEAST_USUAL_NODES.max(nodes_for_relays)).unwrap_or(u16::MAX)
}

/// Returns the upper limit of `--relays`. There must be a leader, and a follower that is no relay.
fn most_relays(nodes: u16) -> u32 {
    nodes.saturating_sub(2).into()
}

/// Returns the system as it behaves with these layers.
pub(super) fn with_layers(system: SharedSystem, layers: Layers) -> Result<SharedSystem, Failure> {
    match (system.profile().scaling, layers.shards) {
        (Some(scaling), Some(shards)) => {
            check_range("--shards", shards.into(), &(1..=scaling.max_shards.into()))?;
            Ok(system.with_layers(layers))
        }
        (None, _) if layers != Layers::default() => {
            let flag = if layers.shards.is_some() { "--shards" } else { "--relays" };
            let name = system.name();
            Err(Failure::usage(format!("`{flag}`: system `{name}` does not support this option")))
        }
        _ => Ok(system),
    }
}

/// Checks that the system has the layers on which a class of faults acts. The error says why not.
pub(super) fn check_fault(fault: &dyn Fault, system: &dyn System) -> Result<(), String> {
    let is_possible =
        fault.class().power != Capability::Shards || system.profile().groups.is_some();
    is_possible.then_some(()).ok_or_else(|| "the run has no `--shards`".to_owned())
}

impl Request {
    pub(super) fn layers(&self) -> Layers {
        Layers { shards: self.shards, relays: self.relays }
    }
}

impl Plan {
    pub fn tuning(&self) -> Tuning {
        let usual = if self.shards.is_some() { SHARDED } else { ONE_GROUP };
        // Each handover is probed on a new key.
        Tuning { follows_handovers: usual.follows_handovers && !self.has_bounded_keys(), ..usual }
    }

    /// Checks that the workload, the faults and the number of nodes fit the layers.
    pub(super) fn check_layers(&self) -> Result<(), Failure> {
        if let Some(relays) = self.relays {
            if most_relays(self.nodes) == 0 {
                return Err(Failure::usage("`--relays` needs at least 3 nodes"));
            }
            check_range("--relays", relays.into(), &(1..=most_relays(self.nodes).into()))?;
        }
        if self.shards.is_some()
            && let Some(scaling) = self.system().profile().scaling
            && let Some((name, why)) =
                scaling.unsharded_workloads.iter().find(|(name, _)| *name == self.workload)
        {
            return Err(Failure::usage(format!(
                "workload `{name}` cannot run with `--shards`: {why}"
            )));
        }
        for entry in self.schedules().flat_map(|schedule| &schedule.entries) {
            if let Some(why) = self.why_unfit(entry) {
                return Err(Failure::usage(format!("entry {}: {why}", entry.id)));
            }
        }
        Ok(())
    }

    /// Returns why an entry needs shards that the cluster lacks, or cannot be played with shards.
    fn why_unfit(&self, entry: &Entry) -> Option<&'static str> {
        if self.shards.is_none() {
            return faults::Partition::names_peer_scope(&entry.how)
                .then_some("`from` needs `--shards`");
        }
        let is_removal = registry::needs(&entry.fault, Capability::Membership);
        (is_removal && entry.target.size(self.nodes.into()) > 1)
            .then_some("a cluster with shards lets its members leave only one at a time")
    }
}

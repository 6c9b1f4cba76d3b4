//! The metrics of a node, in the text format of Prometheus. `cluster/docs/metrics.md` lists them.
//!
//! Only durations and errors are recorded when they happen (`requests`, and the log's
//! [`SyncTimer`]). Everything else is read when a scrape asks for it: the state of Raft from the
//! driver, as a [`Sample`], and the sizes on disk by `disk`. A scrape never waits long for the disk,
//! because it matters most when the disk hangs. `server::monitoring` serves the text over HTTP.
//!
//! A leader knows what each follower has stored, but not what it has committed or applied. No metric
//! guesses that: every node reports its own indexes, and `cluster/monitoring/rules.yml` compares them.

pub(super) mod disk;
pub(super) mod requests;

use std::collections::BTreeMap;

use prometheus_client::encoding::prometheus_text;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::{ConstGauge, Gauge};
use prometheus_client::registry::Registry;

use crate::proto::{Role, StatusResponse};
use crate::raft::{Index, NodeId, Term};
use crate::wal::SyncTimer;
use disk::DiskUsage;
use requests::RequestMetrics;

/// The state of the driver at one instant.
pub(crate) struct Sample {
    pub(crate) status: StatusResponse,
    /// The match index of each follower. Empty unless this node leads.
    pub(crate) matched: BTreeMap<NodeId, Index>,
    pub(crate) leader_changes: LeaderChanges,
    pub(crate) syncs: SyncTimer,
}

/// Counts the terms in which this node has known a leader.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct LeaderChanges {
    count: u64,
    last_term: Term,
}

impl LeaderChanges {
    /// Notes the leader that the node knows in `term`. Losing and finding the same leader is no change.
    pub(crate) fn observe(&mut self, term: Term, leader: Option<NodeId>) {
        if leader.is_some() && term != self.last_term {
            *self = LeaderChanges { count: self.count + 1, last_term: term };
        }
    }
}

/// Returns the text of all metrics.
pub(super) fn encode(sample: &Sample, requests: &RequestMetrics, disk: DiskUsage) -> String {
    let mut registry = Registry::with_prefix("cluster");
    register_role(&mut registry, sample);
    register_replication(&mut registry, sample);
    register_storage(&mut registry, sample, disk);
    requests.register(&mut registry);
    let pending = sample.status.pending;
    gauge(&mut registry, "requests_pending", "Requests that wait for their outcome", pending);
    let mut text = String::new();
    // Writing to a string cannot fail.
    let _ = prometheus_text::encode(&mut text, &registry);
    text
}

fn register_role(registry: &mut Registry, Sample { status, leader_changes, .. }: &Sample) {
    let roles = [
        ("follower", Role::Follower),
        ("pre_candidate", Role::PreCandidate),
        ("candidate", Role::Candidate),
        ("leader", Role::Leader),
    ];
    let roles = roles.map(|(name, role)| (name, u64::from(role == status.role())));
    registry.register("role", "1 for the current role, 0 for the others", labelled("role", roles));
    gauge(registry, "node_id", "The number of this node", status.id);
    gauge(registry, "term", "The current term", status.term);
    gauge(registry, "leader_id", "The leader that this node knows, or 0", status.leader);
    let help = "Terms in which this node has known a leader";
    registry.register("leader_changes", help, ConstCounter::new(leader_changes.count));
}

fn register_replication(registry: &mut Registry, Sample { status, matched, .. }: &Sample) {
    gauge(registry, "last_index", "The last entry in the log", status.last);
    gauge(registry, "durable_index", "The last entry on stable storage", status.durable);
    gauge(registry, "commit_index", "The last entry known to be committed", status.commit);
    gauge(registry, "applied_index", "The last entry that was applied", status.applied);
    let help = "The last entry that a follower has confirmed to this leader as stored";
    registry.register("follower_match_index", help, labelled("follower", matched.clone()));
    let lags = matched.iter().map(|(id, index)| (*id, status.commit.saturating_sub(*index)));
    let help = "Committed entries that a follower has not confirmed to this leader";
    registry.register("follower_lag_entries", help, labelled("follower", lags));
}

fn register_storage(registry: &mut Registry, sample: &Sample, disk: DiskUsage) {
    let Sample { status, syncs, .. } = sample;
    let help = "The time to write and sync one group commit of the log";
    registry.register("log_sync_duration_seconds", help, syncs.durations.clone());
    let help = "How long the running group commit has taken so far, or 0";
    let running = ConstGauge::new(syncs.running().as_secs_f64());
    registry.register("log_sync_running_seconds", help, running);
    let log = status.wal.unwrap_or_default();
    let snapshot = status.snapshot.unwrap_or_default();
    gauge(registry, "log_bytes", "The size of the log up to its last record", log.bytes);
    gauge(registry, "snapshot_index", "The last entry in the snapshot, or 0", snapshot.index);
    let help = "1 if there is no space for the next segment of the log";
    gauge(registry, "disk_full", help, status.disk_full.into());
    if let Some(bytes) = disk.snapshot_bytes {
        gauge(registry, "snapshot_bytes", "The size of the newest snapshot, or 0", bytes);
    }
    if let Some(space) = disk.space {
        gauge(registry, "disk_free_bytes", "Free space for the data directory", space.free_bytes);
        gauge(registry, "disk_size_bytes", "The size of its file system", space.size_bytes);
    }
}

fn gauge(registry: &mut Registry, name: &str, help: &str, value: u64) {
    // Prometheus stores every value as a float.
    registry.register(name, help, ConstGauge::new(value as f64));
}

/// Creates a gauge with one value for each value of `label`.
fn labelled(
    label: &'static str,
    values: impl IntoIterator<Item = (impl ToString, u64)>,
) -> Family<[(&'static str, String); 1], Gauge> {
    let family = Family::<_, Gauge>::default();
    for (name, value) in values {
        family.get_or_create(&[(label, name.to_string())]).set(value.cast_signed());
    }
    family
}

#[cfg(test)]
mod tests;

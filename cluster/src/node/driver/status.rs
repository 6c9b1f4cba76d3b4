//! The answer to `Status` requests, and the sample for the metrics.

use std::sync::atomic::{AtomicU64, Ordering};

use super::Driver;
use crate::kv::sessions::SESSIONS_MAX;
use crate::node::metrics::Sample;
use crate::proto::{self, SessionStatus, SnapshotStatus, StatusResponse, WalStatus};
use crate::raft::Role;

impl Driver {
    /// Returns what a scrape of the metrics needs.
    pub(super) fn sample(&self) -> Sample {
        Sample {
            status: self.status(),
            matched: self.raft.matched(),
            leader_changes: self.counters.leader_changes,
            syncs: self.wal.timer(),
        }
    }

    /// Returns the current state of the node, as the node itself sees it.
    pub(super) fn status(&self) -> StatusResponse {
        let raft = &self.raft;
        let role = match raft.role() {
            Role::Follower => proto::Role::Follower,
            Role::PreCandidate => proto::Role::PreCandidate,
            Role::Candidate => proto::Role::Candidate,
            Role::Leader => proto::Role::Leader,
        };
        let metrics = self.wal.metrics();
        let load = |value: &AtomicU64| value.load(Ordering::Relaxed);
        let sessions = self.responder.store.sessions();

        StatusResponse {
            id: raft.id(),
            role: role.into(),
            term: raft.term(),
            leader: raft.leader().unwrap_or(0),
            commit: raft.commit(),
            applied: self.responder.store.applied(),
            durable: raft.durable(),
            durable_term: self.hard_states.durable.term,
            durable_vote: self.hard_states.durable.vote.unwrap_or(0),
            commit_term: raft.term_at(raft.commit()).unwrap_or(0),
            last: raft.last().index,
            last_term: raft.last().term,
            vote: raft.hard_state().vote.unwrap_or(0),
            wal: Some(WalStatus {
                segments: load(&metrics.segments),
                bytes: load(&metrics.bytes),
                syncs: load(&metrics.syncs),
                batches: load(&metrics.batches),
                slowest_sync_us: load(&metrics.slowest_us),
            }),
            sessions: Some(SessionStatus {
                open: sessions.open_count() as u64,
                limit: SESSIONS_MAX as u64,
                evicted: sessions.evicted_count(),
            }),
            keys: self.responder.store.key_count() as u64,
            version: env!("CARGO_PKG_VERSION").to_owned(),
            members: raft.configuration().members().into_iter().collect(),
            voters: raft.configuration().voters.iter().copied().collect(),
            outgoing: raft.configuration().outgoing.iter().copied().collect(),
            learners: raft.configuration().learners.iter().copied().collect(),
            disk_full: self.is_disk_full(),
            identity: self.admission.identities().own(),
            configured: raft.configured_at(),
            truncations: self.counters.truncations,
            leaderless_elections: self.counters.leaderless_elections,
            pending: self.responder.count() as u64,
            first: raft.first(),
            snapshot: Some(SnapshotStatus {
                index: raft.snapshot().map_or(0, |snapshot| snapshot.last.index),
                ..self.snapshots.status()
            }),
        }
    }
}

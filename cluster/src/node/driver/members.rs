//! The answer to `Members.List`: who the members are, where they are, and whether they answer.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::time::Instant;

use super::Driver;
use crate::node::Addresses;
use crate::node::config::Config;
use crate::node::transport::addresses::AddressBook;
use crate::proto::{ListMembersResponse, MemberKind, MemberStatus};
use crate::raft::{Configuration, Limits, NodeId};

/// What operators are told about the members, beyond what the Raft core knows.
pub(crate) struct Roster {
    own: Addresses,
    addresses: AddressBook,
    cluster: u64,
    heartbeat: Duration,
    lease_drift_ppm: Option<u32>,
    /// When the last message of each member arrived.
    heard: BTreeMap<NodeId, Instant>,
    /// Whether this node has warned that it lacks entries which it had acknowledged.
    pub(super) has_warned_of_loss: bool,
}

impl Roster {
    pub(crate) fn new(config: &Config, own: Addresses, addresses: AddressBook) -> Roster {
        let Config { cluster, heartbeat, lease_drift_ppm, .. } = *config;
        Roster {
            own,
            addresses,
            cluster,
            heartbeat,
            lease_drift_ppm,
            heard: BTreeMap::new(),
            has_warned_of_loss: false,
        }
    }

    /// Checks whether a message of this member has arrived within the given time.
    pub(super) fn has_heard(&self, id: NodeId, within: Duration) -> bool {
        self.heard.get(&id).is_some_and(|heard| heard.elapsed() <= within)
    }

    /// Records that a message has arrived. Ignores nodes that are not members.
    pub(super) fn hear(&mut self, from: NodeId, now: Instant, configuration: &Configuration) {
        // The map grows only with a new sender, so that is when non-members are dropped.
        if self.heard.insert(from, now).is_none() {
            self.heard.retain(|id, _| configuration.contains(*id));
        }
    }
}

impl Driver {
    /// Returns the members, as this node sees them.
    pub(super) fn list_members(&self) -> ListMembersResponse {
        let raft = &self.raft;
        let microseconds = |time: Duration| u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
        let is_configuration_final =
            !raft.configuration().is_joint() && raft.commit() >= raft.configured_at();
        let has_committed_in_term = raft.term_at(raft.commit()) == Some(raft.term());
        ListMembersResponse {
            node: raft.id(),
            identity: self.admission.identities().own(),
            term: raft.term(),
            leader: raft.leader().unwrap_or(0),
            last: raft.last().index,
            last_term: raft.last().term,
            settled: is_configuration_final && has_committed_in_term,
            members: raft.configuration().members().into_iter().map(|id| self.member(id)).collect(),
            heartbeat_us: microseconds(self.roster.heartbeat),
            election_us: microseconds(self.election),
            lease_drift_ppm: self.roster.lease_drift_ppm,
            version: env!("CARGO_PKG_VERSION").to_owned(),
            cluster: self.roster.cluster,
            disk_full: self.is_disk_full(),
        }
    }

    /// Describes one member. Unknown numbers are 0, and unknown addresses are empty.
    fn member(&self, id: NodeId) -> MemberStatus {
        let raft = &self.raft;
        let roster = &self.roster;
        let identities = self.admission.identities();
        let kind = match raft.configuration() {
            configuration if configuration.voters.contains(&id) => MemberKind::Voter,
            configuration if configuration.learners.contains(&id) => MemberKind::Learner,
            _ => MemberKind::Leaving,
        };

        if id == raft.id() {
            return MemberStatus {
                id,
                kind: kind.into(),
                identity: identities.own(),
                peer_address: roster.own.peer.to_string(),
                client_address: roster.own.client.to_string(),
                stored: raft.durable(),
                caught_up: true,
                silent_ms: Some(0),
            };
        }

        let text = |address: Option<SocketAddr>| address.map_or(String::new(), |a| a.to_string());
        // 0 means unknown, so such a member does not count as caught up even if the log is short.
        let stored = raft.matched().get(&id).copied().unwrap_or(0);
        let silent = roster.heard.get(&id).map(|heard| heard.elapsed().as_millis());
        MemberStatus {
            id,
            kind: kind.into(),
            identity: identities.of_members().get(&id).copied().unwrap_or(0),
            peer_address: text(roster.addresses.get(id)),
            client_address: text(roster.addresses.client(id)),
            stored,
            caught_up: stored > 0
                && stored + Limits::default().catch_up_entries >= raft.last().index,
            silent_ms: silent.map(|silent| u64::try_from(silent).unwrap_or(u64::MAX)),
        }
    }
}

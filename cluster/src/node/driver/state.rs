//! Answers `ReadState` requests.
//!
//! The driver only copies the state, which is cheap. The digests are computed on another thread, so
//! that the node continues to work.
//!
//! Two running nodes are rarely at the same applied index. To compare them, a client picks an entry
//! that neither node has applied yet, and asks both nodes for the state right after that entry.

use std::sync::Arc;

use tokio::sync::oneshot;

use super::Driver;
use crate::kv::Store;
use crate::proto::{ReadStateResponse, StateContent, StateEntry};
use crate::raft::{Configuration, Index, NodeId};

/// The maximum size of the keys and values in an answer, in bytes.
const CONTENT_MAX: usize = 1 << 20;

/// Everything that must be equal on all nodes that have applied the same entries.
pub(crate) struct ReplicatedState {
    store: Store,
    /// `None` if the state after a specific entry was requested.
    configuration: Option<Arc<Configuration>>,
}

/// A request for the replicated state.
pub(crate) struct StateRequest {
    /// The index of the entry after which the state is read, or 0 for the current state.
    pub(crate) at: Index,
    /// Dropped without an answer if the node has skipped or already passed that index.
    pub(crate) reply: oneshot::Sender<ReplicatedState>,
}

/// Pending requests for the state at an index that is not applied yet.
#[derive(Default)]
pub(crate) struct AwaitedStates(Vec<StateRequest>);

impl AwaitedStates {
    fn add(&mut self, request: StateRequest) {
        self.0.retain(|waiting| !waiting.reply.is_closed());
        self.0.push(request);
    }

    /// Answers the requests for the current applied index. Drops requests for earlier indexes,
    /// which were skipped by restoring a snapshot.
    pub(crate) fn applied(&mut self, store: &Store) {
        for request in self.0.extract_if(.., |request| request.at <= store.applied()) {
            if request.at == store.applied() {
                let state = ReplicatedState { store: store.clone(), configuration: None };
                drop(request.reply.send(state));
            }
        }
    }
}

impl Driver {
    /// Handles a state request. Answers it now if it asks for the current state, queues it if it
    /// asks for a future index, and drops it if that index is already applied.
    pub(super) fn read_state(&mut self, request: StateRequest) {
        if request.at == 0 {
            drop(request.reply.send(self.replicated_state()));
        } else if request.at > self.responder.store.applied() {
            self.responder.awaited_states.add(request);
        }
    }

    /// Returns a copy of the replicated state as of the last applied entry.
    fn replicated_state(&self) -> ReplicatedState {
        let configuration = Some(self.raft.snapshot_at_applied().configuration);
        ReplicatedState { store: self.responder.store.clone(), configuration }
    }
}

impl ReplicatedState {
    /// Computes the answer of `node`.
    pub(crate) fn response(&self, node: NodeId) -> ReadStateResponse {
        let digests = self.store.digests();
        ReadStateResponse {
            node,
            applied: self.store.applied(),
            data: digests.data,
            sessions: digests.sessions,
            members: self.configuration.as_deref().map_or(0, digest),
            content: self.content(),
        }
    }

    /// Returns all keys and values, or `None` if they exceed [`CONTENT_MAX`].
    fn content(&self) -> Option<StateContent> {
        let mut bytes = 0;
        let mut entries = Vec::new();
        for (key, value) in self.store.iter() {
            bytes += key.len() + value.len();
            if bytes > CONTENT_MAX {
                return None;
            }
            entries.push(StateEntry { key: key.clone(), value: value.clone() });
        }
        Some(StateContent { entries })
    }
}

/// Computes the digest of the members and their roles. Addresses are left out, because they can
/// differ between nodes: until the first membership change, each node uses the addresses from its
/// own command line.
fn digest(configuration: &Configuration) -> u32 {
    let Configuration { voters, outgoing, learners, addresses: _ } = configuration;
    let mut digest = 0;
    for ids in [voters, outgoing, learners] {
        digest = crc32c::crc32c_append(digest, &(ids.len() as u64).to_le_bytes());
        for id in ids {
            digest = crc32c::crc32c_append(digest, &id.to_le_bytes());
        }
    }
    digest
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::bug::Bugs;
    use crate::kv::{Action, Command};

    #[test]
    fn a_role_changes_the_digest_of_the_members_and_an_address_does_not() {
        let three = Configuration::of([1, 2, 3]);
        let mut elsewhere = three.clone();
        elsewhere.addresses.insert(1, "127.0.0.1:4001".into());
        assert_eq!(digest(&elsewhere), digest(&three));

        let learner = Configuration { learners: [3].into(), ..Configuration::of([1, 2]) };
        let leaving = Configuration { outgoing: [3].into(), ..Configuration::of([1, 2]) };
        assert!(digest(&learner) != digest(&three) && digest(&learner) != digest(&leaving));
    }

    #[test]
    fn a_state_is_awaited_until_its_entry_is_applied() {
        let mut store = Store::new(Bugs::NONE);
        let mut states = AwaitedStates::default();
        let mut ask = |at| {
            let (reply, answer) = oneshot::channel();
            states.add(StateRequest { at, reply });
            answer
        };

        let mut second = ask(2);
        let mut third = ask(3);
        let mut skipped = ask(5);
        for index in [1, 2, 3, 6] {
            store.skip(index);
            states.applied(&store);
        }

        assert_eq!(second.try_recv().unwrap().store.applied(), 2);
        assert_eq!(third.try_recv().unwrap().store.applied(), 3);
        assert!(skipped.try_recv().is_err(), "the node never had that state");
    }

    #[test]
    fn content_is_complete_or_absent() {
        let mut state = ReplicatedState { store: Store::new(Bugs::NONE), configuration: None };
        let mut write = |key: &'static str, size| {
            let action = Action::Write { key: Bytes::from(key), value: vec![0; size].into() };
            let command = Command { session: 0, sequence: 0, acknowledged: 0, action };
            state.store.apply(state.store.applied() + 1, &command.encode());
            state.content().map(|content| content.entries.len())
        };

        assert_eq!(write("a", 10), Some(1));
        assert_eq!(write("b", CONTENT_MAX - 12), Some(2), "keys and values fill the limit exactly");
        assert_eq!(write("c", 0), None, "one more byte of a key is too much");
    }
}

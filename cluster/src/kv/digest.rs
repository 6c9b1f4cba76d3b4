//! Digests of the state machine, for comparing nodes.
//!
//! The digests cover the encoded records of a snapshot, that is, everything that later commands
//! depend on. The recent changes are left out, because their number can differ between nodes after
//! an upgrade. The digests are computed from scratch, not incrementally, so they also reveal
//! in-memory corruption.

use super::Store;
use super::export::{encode_lease, encode_pair, encode_session};

/// The digests of a state. They depend only on the applied entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Digests {
    /// The digest of all leases, and of all keys with their values, revisions and leases.
    pub data: u32,
    /// The digest of the session table.
    pub sessions: u32,
}

impl Store {
    /// Computes the digests. This reads the whole state, so it should not run on a
    /// latency-sensitive thread.
    pub fn digests(&self) -> Digests {
        let leases = self.keys.leases.table.iter().map(|(id, lease)| encode_lease(*id, lease));
        let pairs = self.keys.map.iter().map(|(key, stored)| encode_pair(key, stored));
        let evicted = self.sessions.evicted.to_le_bytes().to_vec();
        let sessions = self.sessions.table.iter().map(|(id, session)| encode_session(*id, session));
        let sessions = digest(std::iter::once(evicted).chain(sessions));
        Digests { data: digest(leases.chain(pairs)), sessions }
    }
}

fn digest(records: impl Iterator<Item = Vec<u8>>) -> u32 {
    records.fold(0, |digest, record| crc32c::crc32c_append(digest, &record))
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::bug::Bugs;
    use crate::kv::{Action, Command};

    fn write(key: &'static str, value: &'static str) -> Action {
        Action::Write { key: Bytes::from(key), value: Bytes::from(value) }
    }

    /// Opens session 1 and applies the actions in it, each given with its sequence number.
    fn state(actions: &[(u64, Action)]) -> Store {
        let mut store = Store::new(Bugs::NONE);
        let open =
            Command { session: 0, sequence: 0, acknowledged: 0, action: Action::OpenSession };
        store.apply(1, &open.encode());
        for (sequence, action) in actions {
            let action = action.clone();
            let command = Command { session: 1, sequence: *sequence, acknowledged: 0, action };
            store.apply(store.applied() + 1, &command.encode());
        }
        store
    }

    #[test]
    fn the_order_of_writes_is_part_of_the_data() {
        let original = state(&[(1, write("a", "1")), (2, write("b", "2"))]);
        let other = state(&[(1, write("b", "2")), (2, write("a", "1"))]);
        let original = original.digests();
        let other = other.digests();
        assert!(other.data != original.data && other.sessions == original.sessions);
    }

    #[test]
    fn another_value_key_or_boundary_between_them_changes_only_the_data() {
        let original = state(&[(1, write("ab", "c"))]).digests();
        for different in [write("ab", "d"), write("aa", "c"), write("a", "bc")] {
            let other = state(&[(1, different)]).digests();
            assert!(other.data != original.data && other.sessions == original.sessions);
        }
    }

    #[test]
    fn another_answer_or_eviction_changes_only_the_sessions() {
        let original = state(&[(1, write("a", "1"))]);
        let mut evicted = original.clone();
        evicted.sessions.evicted += 1;
        for other in [state(&[(2, write("a", "1"))]), evicted] {
            let original = original.digests();
            let other = other.digests();
            assert!(other.data == original.data && other.sessions != original.sessions);
        }
    }

    #[test]
    fn a_restored_snapshot_has_the_digests_of_its_state() {
        let store = state(&[(1, write("a", "1")), (3, Action::Delete { key: Bytes::from("a") })]);
        let restored = Store::import(Bugs::NONE, store.export().map(Ok)).unwrap();
        assert_eq!(restored.digests(), store.digests());
    }
}

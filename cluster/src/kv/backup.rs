//! The state of a cluster that is restored from a backup.
//!
//! Clients may have seen revisions, tokens, sessions and leases that are newer than the backup.
//! Nothing that they remember may become valid again, so a restore keeps only keys and values.

use super::Store;
use super::keys::Keys;
use super::recent::RecentChanges;
use super::stored_value::StoredValue;
use crate::raft::Index;

impl Store {
    /// Returns a state in which one entry, at `revision`, has created all keys that have no lease.
    ///
    /// * A key with a lease may be a lock that had a later holder. Its old token would be valid again.
    /// * A session lacks the answers after the backup, so its retries could be applied twice.
    /// * A watch cannot report the changes that the restore undoes, so older revisions are refused.
    pub(crate) fn restored_at(&self, revision: Index) -> Store {
        let kept = self.keys.map.iter().filter(|(_, stored)| stored.lease == 0);
        let map = kept.map(|(key, StoredValue { value, .. })| {
            (
                key.clone(),
                StoredValue { value: value.clone(), created: revision, revision, lease: 0 },
            )
        });
        let recent = RecentChanges::new(revision + 1);
        let keys = Keys { map: map.collect(), recent, ..Keys::default() };
        Store { keys, applied: revision, ..Store::default() }
    }

    /// Returns an estimate of the size of [`Store::export`] in bytes.
    pub(crate) fn export_size(&self) -> u64 {
        const OVERHEAD: usize = 33;
        self.iter().map(|(key, value)| (OVERHEAD + key.len() + value.len()) as u64).sum()
    }

    /// Implements the bug `backup-torn`: takes the keys of one piece from a `later` state. Returns
    /// whether that changed anything. A hash divides the keys into `pieces` pieces.
    pub(crate) fn read_piece_from(&mut self, later: &Store, piece: u32, pieces: u32) -> bool {
        let all = self.keys.map.keys().chain(later.keys.map.keys());
        let changed: Vec<_> = all
            .filter(|key| crc32c::crc32c(key) % pieces == piece && self.get(key) != later.get(key))
            .cloned()
            .collect();
        for key in &changed {
            // A key with a lease that this state lacks could not be imported.
            let stored = later.get(key).filter(|stored| self.keys.leases.exists(stored.lease));
            self.keys.replace(key, stored.cloned());
        }
        !changed.is_empty()
    }
}

//! The keys with their values, revisions and leases.
//!
//! The revision of a key is the index of the log entry that last changed it. Log entries written by
//! older versions set the revision to 0.
//!
//! Every change goes through this file, which keeps three things consistent: the map of keys, the
//! keys of each lease, and the recent changes for watches.

use bytes::Bytes;
use imbl::OrdMap;

use super::leases::Leases;
use super::recent::RecentChanges;
use super::stored_value::StoredValue;
use crate::raft::Index;

/// The keys, their leases and their recent changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Keys {
    pub(super) map: OrdMap<Bytes, StoredValue>,
    pub(super) leases: Leases,
    pub(super) recent: RecentChanges,
}

impl Default for Keys {
    fn default() -> Keys {
        Keys { map: OrdMap::new(), leases: Leases::default(), recent: RecentChanges::new(1) }
    }
}

impl Keys {
    /// Writes a value and records the change. A `lease` of 0 means none.
    pub(super) fn write(&mut self, revision: Index, key: Bytes, value: Bytes, lease: u64) {
        let mut new = StoredValue { value, created: revision, revision, lease };
        let stored = self.map.get_mut(&key);
        let old_lease = stored.as_ref().map_or(0, |stored| stored.lease);
        if old_lease != lease {
            self.leases.move_key(&key, old_lease, lease);
        }
        if let Some(stored) = stored {
            new.created = stored.created;
            self.recent.push(revision, &key, Some(&new));
            *stored = new;
        } else {
            self.recent.push(revision, &key, Some(&new));
            self.map.insert(key, new);
        }
    }

    /// Deletes a key and records the change.
    pub(super) fn delete(&mut self, revision: Index, key: Bytes) {
        if self.replace(&key, None).is_some() {
            self.recent.push(revision, &key, None);
        }
    }

    /// Sets or removes the value of a key without recording the change. Returns the old value.
    pub(super) fn replace(&mut self, key: &Bytes, new: Option<StoredValue>) -> Option<StoredValue> {
        let lease = new.as_ref().map_or(0, |stored| stored.lease);
        let old = match new {
            Some(new) => self.map.insert(key.clone(), new),
            None => self.map.remove(key),
        };
        let old_lease = old.as_ref().map_or(0, |stored| stored.lease);
        if old_lease != lease {
            self.leases.move_key(key, old_lease, lease);
        }
        old
    }
}

//! Leases: keys that are deleted unless a client keeps renewing them.
//!
//! The state machine has no clock, so it cannot know when a lease has expired. The leader measures
//! the time (`lease_timers`) and proposes the end of the lease as a log entry. That entry contains
//! the index of the last renewal that the leader has seen. If the lease was renewed after that, the
//! entry has no effect.

use bytes::Bytes;
use imbl::{OrdMap, OrdSet};

use super::keys::Keys;
use crate::raft::Index;

/// A lease.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Lease {
    pub(super) ttl_ms: u32,
    /// The index of the entry that granted the lease or last renewed it.
    pub(super) renewed: Index,
    /// The keys that are deleted with the lease.
    pub(super) keys: OrdSet<Bytes>,
}

impl Lease {
    /// Creates a lease without keys.
    pub(super) fn new(ttl_ms: u32, renewed: Index) -> Lease {
        Lease { ttl_ms, renewed, keys: OrdSet::new() }
    }
}

/// All leases, keyed by the index of the log entry that granted them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Leases {
    pub(super) table: OrdMap<u64, Lease>,
}

impl Leases {
    /// Checks whether a key may be attached to this lease. Also returns true for 0, which stands
    /// for no lease.
    pub(super) fn exists(&self, id: u64) -> bool {
        id == 0 || self.table.contains_key(&id)
    }

    /// Detaches a key from one lease and attaches it to another one. 0 stands for no lease.
    pub(super) fn move_key(&mut self, key: &Bytes, from: u64, to: u64) {
        if let Some(lease) = self.table.get_mut(&from) {
            lease.keys.remove(key);
        }
        if let Some(lease) = self.table.get_mut(&to) {
            lease.keys.insert(key.clone());
        }
    }

    /// Grants a lease. The lease ID is the index of its log entry.
    pub(super) fn grant(&mut self, index: Index, ttl_ms: u32) {
        self.table.insert(index, Lease::new(ttl_ms, index));
    }

    /// Renews a lease, and returns its time to live. Returns `None` if the lease does not exist.
    pub(super) fn renew(&mut self, index: Index, id: u64) -> Option<u32> {
        let lease = self.table.get_mut(&id)?;
        lease.renewed = index;
        Some(lease.ttl_ms)
    }
}

impl Keys {
    /// Ends a lease and deletes its keys. If `renewed` is given, the lease ends only if the entry
    /// at that index was its last renewal.
    pub(super) fn end_lease(&mut self, index: Index, id: u64, renewed: Option<Index>) {
        let is_due = |lease: &Lease| renewed.is_none_or(|renewed| renewed == lease.renewed);
        if !self.leases.table.get(&id).is_some_and(is_due) {
            return;
        }
        let keys = self.leases.table.remove(&id).map(|lease| lease.keys);
        for key in keys.into_iter().flatten() {
            self.delete(index, key);
        }
    }
}

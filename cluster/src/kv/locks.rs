//! Locks with fencing tokens.
//!
//! A lock is a key with a lease. It is held as long as the key exists, so it is also released when
//! the holder stops renewing its lease. The revision at which the key was created is the fencing
//! token. Revisions increase monotonically, so each holder has a greater token than the holders
//! before it.
//!
//! A holder that was paused cannot know whether its lease has ended in the meantime. It therefore
//! writes in transactions, on condition that the lock key's creation revision equals its token
//! ([`Test::Created`](super::Test::Created)).

use bytes::Bytes;

use super::stored_value::StoredValue;
use super::{Answer, Store};
use crate::bug::Bug;
use crate::raft::Index;

impl Store {
    /// Acquires a lock, unless another client holds it.
    pub(super) fn acquire(
        &mut self,
        index: Index,
        name: Bytes,
        value: Bytes,
        lease: u64,
    ) -> Answer {
        if lease == 0 || !self.keys.leases.exists(lease) {
            return Answer::LeaseNotFound;
        }
        if let Some(held) = self.keys.map.get(&name) {
            return Answer::Held(held.created);
        }
        let mut token = index;
        // Implements the bug `token-from-lease`: the token is the lease ID.
        if self.bugs.has(Bug::TokenFromLease) {
            token = lease;
            self.mark(Bug::TokenFromLease, true);
        }
        let stored = StoredValue { value, created: token, revision: index, lease };
        self.keys.replace(&name, Some(stored.clone()));
        self.keys.recent.push(index, &name, Some(&stored));
        Answer::Acquired(token)
    }

    /// Releases a lock if it is held with this token.
    pub(super) fn release(&mut self, index: Index, name: Bytes, token: u64) -> Answer {
        // The holder's token, or 0 if the lock is free.
        let holder = self.keys.map.get(&name).map_or(0, |held| held.created);
        let mut is_allowed = holder != 0 && holder == token;
        // Implements the bug `release-ignores-token`: any client can release the lock.
        if self.bugs.has(Bug::ReleaseIgnoresToken) {
            self.mark(Bug::ReleaseIgnoresToken, holder != 0 && !is_allowed);
            is_allowed = holder != 0;
        }
        if !is_allowed {
            return Answer::Held(holder);
        }
        self.keys.delete(index, name);
        Answer::Released
    }
}

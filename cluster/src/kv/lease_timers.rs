//! The leader's lease expiry timers.
//!
//! A leader measures how long ago it applied the last renewal of each lease. A new leader does not
//! know when its predecessor applied the renewals, so it restarts each lease's timer with the full
//! time to live. A lease may thus last longer after a leader change, but it never ends before its
//! time to live has passed since the last renewal.

use std::collections::BTreeMap;

use imbl::OrdMap;
use imbl::ordmap::DiffItem;

use super::Store;
use super::leases::Lease;
use crate::bug::Bug;
use crate::raft::Index;

/// How long to wait before proposing a lease's expiry again, in microseconds. The first proposal
/// may have been rejected or lost.
const RETRY: u64 = 1_000_000;

/// The deadlines of all leases on a leader. Times are in microseconds, on a monotonic clock.
#[derive(Clone, Debug, Default)]
pub(crate) struct LeaseTimers {
    /// For each lease, the index of its last renewal and its deadline.
    deadlines: BTreeMap<u64, (Index, u64)>,
    /// The leases at the last update; `None` if this node is not the leader.
    known: Option<OrdMap<u64, Lease>>,
    next: Option<u64>,
}

impl LeaseTimers {
    /// Clears all deadlines. Called when this node loses leadership.
    pub(crate) fn stop(&mut self) {
        *self = LeaseTimers::default();
    }

    /// Updates the deadlines after entries were applied on a leader.
    ///
    /// `now` is in microseconds. `self.known` holds the leases of the previous call, and is `None`
    /// on a new leader. A timer starts for each lease that was granted or renewed since then.
    pub(crate) fn update(&mut self, store: &mut Store, now: u64) {
        let leases = &store.keys.leases.table;
        if self.known.as_ref().is_some_and(|known| known.ptr_eq(leases)) {
            return;
        }
        let leases = leases.clone();

        // Implements the bug `lease-ends-at-election`: a new leader treats all leases as expired.
        let ends_all = self.known.is_none() && store.bugs.has(Bug::LeaseEndsAtElection);
        if ends_all {
            store.mark(Bug::LeaseEndsAtElection, !leases.is_empty());
        }

        let known = self.known.replace(leases.clone()).unwrap_or_default();
        for change in known.diff(&leases) {
            let (id, lease) = match change {
                DiffItem::Add(id, lease) | DiffItem::Update { new: (id, lease), .. } => (id, lease),
                DiffItem::Remove(id, _) => {
                    self.deadlines.remove(id);
                    continue;
                }
            };

            // Leases also change when keys are attached to them.
            let is_new_or_renewed =
                self.deadlines.get(id).is_none_or(|(renewed, _)| *renewed != lease.renewed);
            if is_new_or_renewed {
                let ttl_us = if ends_all { 0 } else { u64::from(lease.ttl_ms) * 1000 };
                self.deadlines.insert(*id, (lease.renewed, now + ttl_us));
            }
        }

        self.find_next();
    }

    fn find_next(&mut self) {
        self.next = self.deadlines.values().map(|(_, deadline)| *deadline).min();
    }

    /// Returns the time of the next deadline.
    pub(crate) fn next(&self) -> Option<u64> {
        self.next
    }

    /// Returns the leases that have expired, each with the index of its last renewal.
    pub(crate) fn take_due(&mut self, now: u64) -> Vec<(u64, Index)> {
        let mut due = Vec::new();
        if self.next.is_none_or(|next| next > now) {
            return due;
        }
        for (id, (renewed, deadline)) in &mut self.deadlines {
            if *deadline <= now {
                due.push((*id, *renewed));
                // The proposal that ends the lease may be lost, so the lease becomes due again.
                *deadline = now + RETRY;
            }
        }
        self.find_next();
        due
    }
}
